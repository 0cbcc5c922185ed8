/* SPDX-License-Identifier: Apache-2.0
 *
 * Lists of members: their encoding, their majorities, and which list may follow another (dissertation 4.1, 4.3;
 * docs/internals/consensus.md, "Members").
 */
#include "server/raft/raft_internal.h"
#include "tests/lib/asserts.h"
#include "tests/lib/raft_ensemble.h"

static const char *describe(const struct raft_member *m)
{
    return formatted("%ju/%ju %s%s%s%s%s", (uintmax_t)m->id, (uintmax_t)m->incarnation, m->address,
                     m->voter ? " voter" : "", m->was_voter ? " was_voter" : "",
                     m->leaving ? " leaving" : "", m->joining ? " joining" : "");
}

TEST(members_are_decoded_as_they_were_encoded)
{
    struct raft_members members = ensemble_members(MEMBERS_MAX);
    struct raft_members back;
    struct buffer bytes = {0};

    members.member[2].voter = false;
    members.member[2].was_voter = true;
    members.member[6].joining = true;
    members.member[6].leaving = true;
    members.member[3].address[0] = 0;
    memset(members.member[4].address, 'a', ADDRESS_BYTES_MAX);
    members.member[15].id = UINT64_MAX;
    raft_members_encode(&members, &bytes);
    assert_ok(raft_members_decode(bytes.data, bytes.len, &back));
    assert_int_equal(back.count, MEMBERS_MAX);
    for (size_t i = 0; i < MEMBERS_MAX; i++) {
        assert_string_equal(describe(&back.member[i]), describe(&members.member[i]));
    }
    assert_ptr_equal(raft_members_find(&back, 3), &back.member[2]);
    assert_null(raft_members_find(&back, 99));
    buffer_done(&bytes);
}

TEST(malformed_members_are_refused)
{
    static const struct {
        size_t at;
        uint8_t value;
        const char *name;
    } rows[] = {
        {0, 1, "another format"},
        {8, 2, "last_id below the highest id"},
        {9, 0, "no members"},
        {9, 17, "too many members"},
        {9, 4, "a count above the members that follow"},
        {17, 0, "id 0"},
        {17, 2, "the same id as the next member"},
        {26, 16, "an unknown flag"},
        {28, 0, "NUL in an address"},
    };
    struct raft_members members = ensemble_members(3);
    struct buffer bytes = {0};

    raft_members_encode(&members, &bytes);
    size_t whole = bytes.len;
    buffer_append_u8(&bytes, 0);
    for (size_t len = 0; len <= bytes.len; len++) {
        assert_int_equal(raft_members_decode(exact_copy(bytes.data, len), len, &members),
                         len == whole ? ERR_OK : ERR_MALFORMED);
    }
    for (size_t i = 0; i < COUNT(rows); i++) {
        uint8_t good = bytes.data[rows[i].at];
        bytes.data[rows[i].at] = rows[i].value;
        assert_row_equal(rows[i].name, raft_members_decode(bytes.data, whole, &members),
                         ERR_MALFORMED);
        bytes.data[rows[i].at] = good;
    }
    buffer_done(&bytes);
}

TEST(a_majority_is_more_than_half)
{
    assert_int_equal(raft_quorum((uint64_t[]){0}, 0), 0);
    assert_int_equal(raft_quorum((uint64_t[]){7}, 1), 7);
    assert_int_equal(raft_quorum((uint64_t[]){7, 9}, 2), 7);
    assert_int_equal(raft_quorum((uint64_t[]){1, 9, 7}, 3), 7);
    assert_int_equal(raft_quorum((uint64_t[]){9, 1, 7, 8}, 4), 7);
    assert_int_equal(raft_quorum((uint64_t[]){5, 4, 1, 2, 3}, 5), 3);
}

TEST(new_members_must_have_voters_of_known_incarnations)
{
    struct raft_members now = ensemble_members(3);
    struct raft_members wanted = ensemble_members(5);

    assert_true(raft_members_can_follow(&now, &wanted));
    wanted.member[0].incarnation = 999; /* This replaces a voter under the same id. */
    assert_false(raft_members_can_follow(&now, &wanted));
    /* This is refused too, because the old incarnation would still vote during joint consensus. */
    wanted.member[0].voter = false;
    assert_false(raft_members_can_follow(&now, &wanted));
    now.member[0].voter = false; /* A learner may be replaced. */
    assert_true(raft_members_can_follow(&now, &wanted));
    wanted.member[0].incarnation = 0;
    assert_true(raft_members_can_follow(&now, &wanted));
    wanted.member[0].voter = true;
    assert_false(raft_members_can_follow(&now, &wanted));
    wanted = ensemble_members(1);
    wanted.member[0].voter = false; /* No voter would be left. */
    assert_false(raft_members_can_follow(&now, &wanted));
    wanted = ensemble_members(3);
    wanted.member[1].was_voter = true;
    assert_false(raft_members_can_follow(&now, &wanted));
    wanted = ensemble_members(3);
    wanted.member[1].id = 1;
    assert_false(raft_members_can_follow(&now, &wanted));
    wanted.count = 0;
    assert_false(raft_members_can_follow(&now, &wanted));
}

TEST(joint_members_lie_between_two_sets_of_voters)
{
    static const char *const expected[] = {"1/100 host:2888 was_voter leaving",
                                           "2/101 host:2888 was_voter",
                                           "3/102 host:2888 voter",
                                           "4/103 host:2888 voter",
                                           "5/104 host:2888 voter",
                                           "6/105 host:2888 voter"};
    struct raft_members now = ensemble_members(3);
    struct raft_members wanted = ensemble_members(6);
    struct raft_members joint;

    now.member[2].voter = false;
    wanted.member[1].voter = false;
    ensemble_members_remove(&wanted, 0);
    assert_ok(raft_members_between(&now, &wanted, &joint));
    assert_true(raft_members_is_joint(&joint));
    assert_int_equal(joint.count, 6);
    for (size_t i = 0; i < 6; i++) {
        assert_string_equal(describe(&joint.member[i]), expected[i]);
    }
    struct raft_members final = raft_members_final(&joint);
    assert_int_equal(final.count, 5);
    assert_memory_equal(final.member, wanted.member, 5 * sizeof(wanted.member[0]));
    /* If the voters do not change, no joint members are needed. */
    wanted = now;
    wanted.member[2].incarnation = 0;
    wanted.last_id = 1;
    now.last_id = 9;
    assert_ok(raft_members_between(&now, &wanted, &joint));
    assert_false(raft_members_is_joint(&joint));
    assert_int_equal(joint.last_id, 9);
}
