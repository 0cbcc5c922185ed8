/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of proposals: they are offered in order, offered again after a change of leader, and dropped with their
 * client.
 */
#include "common/base/limits.h"
#include "server/clients/client.h"
#include "server/clients/proposal.h"
#include "server/raft/raft.h"
#include "tests/lib/asserts.h"

static struct client first;
static struct client second;
static struct proposals *proposals;

static int setup(UNUSED void **state)
{
    proposals = proposals_new(/* seed */ 1);
    return 0;
}

static int teardown(UNUSED void **state)
{
    proposals_drop_client(proposals, &first);
    proposals_drop_client(proposals, &second);
    proposals_free(proposals);
    return 0;
}

FIXTURE(void, setup, teardown);

#define KEY(sequence) ((struct proposal_key){.kind = PROPOSAL_COMMAND, .a = 1, .b = (sequence)})

static void add(uint64_t sequence, struct client *client)
{
    struct raft_entry *entry = raft_entry_new(RAFT_ENTRY_COMMAND, "x", 1);
    struct proposal proposal = {
        .key = KEY(sequence), .client = client, .call = sequence, .entry = entry};

    proposals_add(proposals, &proposal);
    raft_entry_unref(entry);
}

static char taken[9]; /* one digit for each proposal */

static bool take(void *room, const struct proposal *proposal)
{
    size_t count = strlen(taken);

    if (count == *(size_t *)room) {
        return false;
    }
    taken[count] = (char)('0' + proposal->key.b);
    return true;
}

/* Offers the proposals to a leader with room for `room` of them. Returns the sequence numbers that it took. */
static const char *offer(uint64_t now_ms, size_t room)
{
    memset(taken, 0, sizeof taken);
    proposals_offer(proposals, now_ms, 1000, take, &room);
    return taken;
}

TEST_F(each_proposal_is_offered_once_in_order_of_admission)
{
    add(3, &first);
    add(1, &first);
    add(2, &first);
    assert_string_equal(offer(100, 8), "312");
    assert_string_equal(offer(101, 8), "");
}

TEST_F(a_proposal_that_the_leader_had_no_room_for_is_offered_in_the_next_iteration)
{
    add(1, &first);
    add(2, &first);
    assert_string_equal(offer(100, 1), "1");
    assert_string_equal(offer(100, 8), "2");
}

TEST_F(proposals_are_offered_again_after_a_change_of_leader_and_after_a_while)
{
    add(1, &first);
    assert_string_equal(offer(100, 8), "1");
    proposals_unsend(proposals, 0);
    assert_string_equal(offer(101, 8), "1");
    assert_string_equal(offer(1101, 8), "1");
}

TEST_F(proposals_end_with_their_client_and_a_resend_replaces_the_original)
{
    add(1, &second);
    add(1, &second);
    add(2, &first);
    assert_int_equal(proposals_count(proposals), 2);
    proposals_drop_client(proposals, &second);
    assert_int_equal(proposals_count(proposals), 1);
    proposals_remove(proposals, proposals_find(proposals, &KEY(2)));
    assert_null(proposals_find(proposals, &KEY(2)));
}

/* This would take minutes if the end of each client visited all proposals. */
TEST_F(the_end_of_a_client_does_not_look_at_the_writes_of_others)
{
    for (uint64_t i = 1; i <= PROPOSALS_MAX; i++) {
        add(i, &first);
    }
    for (size_t i = 0; i < 300000; i++) {
        proposals_drop_client(proposals, &second);
    }
    assert_int_equal(proposals_count(proposals), PROPOSALS_MAX);
    add(7, &second); /* another connection repeats the command */
    proposals_drop_client(proposals, &first);
    assert_int_equal(proposals_count(proposals), 1);
    proposals_drop_client(proposals, &second);
    assert_int_equal(proposals_count(proposals), 0);
}

TEST_F(bytes_are_counted_and_a_removed_proposal_is_not_offered)
{
    for (uint64_t i = 1; i <= 4; i++) {
        add(i, &first);
    }
    add(4, &first); /* A repeated command counts once. */
    assert_int_equal(proposals_bytes(proposals), 4);
    assert_string_equal(offer(100, 1), "1");
    proposals_remove(proposals, proposals_find(proposals, &KEY(2)));
    assert_int_equal(proposals_bytes(proposals), 3);
    assert_string_equal(offer(100, 8), "34");
    add(3, &first);
    assert_string_equal(offer(101, 8), "3");
}
