/* SPDX-License-Identifier: Apache-2.0
 *
 * Run-time sessions: expiry, stalls of the leader, batches of touches and what they confirm.
 */
#include "server/clients/session.h"
#include "tests/lib/test.h"

static bool count_session(void *arg, struct session *session)
{
    (void)session;
    ++*(size_t *)arg;
    return true;
}

static size_t expired(struct sessions *sessions, uint64_t now_ms)
{
    size_t count = 0;
    sessions_expired(sessions, now_ms, count_session, &count);
    return count;
}

static void note_ping(void *arg, struct session *session, uint64_t ping)
{
    (void)session;
    *(uint64_t *)arg = ping;
}

static uint64_t confirmed_but(struct sessions *sessions, uint64_t batch, struct session_ids except)
{
    uint64_t ping = 0;
    sessions_confirm_batch(sessions, batch, except, note_ping, &ping);
    return ping;
}

static uint64_t confirmed(struct sessions *sessions, uint64_t batch)
{
    return confirmed_but(sessions, batch, (struct session_ids){.count = 0});
}

TEST(a_session_expires_when_its_timeout_has_passed_untouched)
{
    struct sessions *sessions = sessions_new();
    assert_int_equal(sessions_set(sessions, 1, 1, 1000, 0), ERR_OK);
    assert_int_equal(sessions_set(sessions, 2, 1, 1000, 0), ERR_OK);
    assert_true(sessions_extend(sessions, 2, 500));
    assert_int_equal(expired(sessions, 999), 0);
    assert_int_equal(expired(sessions, 1000), 1);
    assert_int_equal(expired(sessions, 1001), 0); /* The close was already requested. */
    assert_int_equal(expired(sessions, 2100), 2); /* The first session again, and the second. */
    sessions_free(sessions);
}

TEST(a_new_leader_gives_every_session_its_full_timeout)
{
    struct sessions *sessions = sessions_new();
    assert_int_equal(sessions_set(sessions, 1, 1, 1000, 0), ERR_OK);
    sessions_extend_all(sessions, 5000);
    assert_int_equal(expired(sessions, 5999), 0);
    assert_int_equal(expired(sessions, 6000), 1);
    sessions_free(sessions);
}

TEST(after_a_stall_of_the_leader_all_deadlines_move_by_the_gap)
{
    struct sessions *sessions = sessions_new();
    assert_int_equal(sessions_set(sessions, 1, 1, 1000, 0), ERR_OK);
    sessions_shift(sessions, 700);
    assert_int_equal(expired(sessions, 1699), 0);
    assert_int_equal(expired(sessions, 1700), 1);
    sessions_free(sessions);
}

TEST(a_confirmed_batch_confirms_only_its_own_pings)
{
    struct sessions *sessions = sessions_new();
    int client = 0; /* any address: the table only compares it with NULL */
    uint64_t ids[4];
    uint64_t first = 0;
    uint64_t second = 0;
    assert_int_equal(sessions_set(sessions, 1, 1, 1000, 0), ERR_OK);
    struct session *session = sessions_find(sessions, 1);
    session->client = (struct client *)(void *)&client;
    session->ping = 7;
    session_touch(sessions, session);
    assert_int_equal(sessions_take_batch(sessions, ids, 4, &first), 1);
    assert_int_equal(sessions_take_batch(sessions, ids, 4, &second), 0);
    session->ping = 8;
    session_touch(sessions, session);
    assert_int_equal(sessions_take_batch(sessions, ids, 4, &second), 1);
    assert_int_equal(confirmed(sessions, first), 7);
    assert_int_equal(confirmed(sessions, first), 0); /* A batch confirms only once. */
    assert_int_equal(confirmed(sessions, second), 8);
    assert_int_equal(confirmed(sessions, second + 1), 0);
    sessions_free(sessions);
}

TEST(a_batch_confirms_no_ping_of_an_earlier_attachment)
{
    struct sessions *sessions = sessions_new();
    int client = 0; /* any address: the table only compares it with NULL */
    uint64_t ids[4];
    uint64_t batch = 0;
    assert_int_equal(sessions_set(sessions, 1, 1, 1000, 0), ERR_OK);
    struct session *session = sessions_find(sessions, 1);
    session->client = (struct client *)(void *)&client;
    session->attachment = 1;
    session->ping = 7;
    session_touch(sessions, session);
    assert_int_equal(sessions_take_batch(sessions, ids, 4, &batch), 1);
    session->attachment = 2; /* Another connection: its pings begin at 1. */
    session->ping = 1;
    assert_int_equal(confirmed(sessions, batch), 0);
    sessions_free(sessions);
}

TEST(a_batch_is_confirmed_except_for_sessions_that_may_be_about_to_end)
{
    struct sessions *sessions = sessions_new();
    int client = 0; /* any address: the table only compares it with NULL */
    uint64_t ids[3];
    uint64_t batch = 0;
    for (int turn = 0; turn < 2; turn++) {
        for (uint64_t id = 1; id <= 3; id++) {
            assert_int_equal(sessions_set(sessions, id, 1, 1000, 0), ERR_OK);
            struct session *session = sessions_find(sessions, id);
            session->client = (struct client *)(void *)&client;
            session->ping = 1u << id;
            session_touch(sessions, session);
        }
        assert_int_equal(sessions_take_batch(sessions, ids, 3, &batch), 3);
        struct session_ids except = {.ids = turn == 0 ? &ids[1] : (uint64_t[]){ids[0], 77},
                                     .count = 2};
        /* The answer names a session that was not in the batch, so none of it can be trusted. */
        assert_int_equal(confirmed_but(sessions, batch, except), turn == 0 ? 1u << ids[0] : 0);
    }
    sessions_free(sessions);
}

TEST(a_session_whose_close_was_proposed_is_not_extended)
{
    struct sessions *sessions = sessions_new();
    assert_int_equal(sessions_set(sessions, 1, 1, 1000, 0), ERR_OK);
    assert_true(sessions_extend(sessions, 1, 100));
    assert_int_equal(expired(sessions, 1100), 1);
    assert_false(sessions_extend(sessions, 1, 1100));
    assert_false(sessions_extend(sessions, 2, 1100));                   /* There is no session 2. */
    assert_int_equal(sessions_set(sessions, 1, 2, 1000, 1200), ERR_OK); /* Attached anew. */
    assert_true(sessions_extend(sessions, 1, 1300));
    sessions_free(sessions);
}

TEST(a_batch_takes_no_more_than_asked_and_leaves_the_rest_touched)
{
    struct sessions *sessions = sessions_new();
    uint64_t ids[4];
    uint64_t batch = 0;
    for (uint64_t id = 1; id <= 6; id++) {
        assert_int_equal(sessions_set(sessions, id, 1, 1000, 0), ERR_OK);
        session_touch(sessions, sessions_find(sessions, id));
    }
    sessions_remove(sessions, 6);
    assert_int_equal(sessions_take_batch(sessions, ids, 4, &batch), 4);
    assert_int_equal(sessions_take_batch(sessions, ids, 4, &batch), 1);
    assert_int_equal(sessions_take_batch(sessions, ids, 4, &batch), 0);
    assert_int_equal(sessions_count(sessions), 5);
    sessions_free(sessions);
}

/* Busy clients are touched again before the next batch. */
TEST(each_touched_session_gets_its_turn)
{
    struct sessions *sessions = sessions_new();
    uint64_t taken = 0;
    uint64_t batch = 0;
    for (uint64_t id = 1; id <= 5; id++) {
        assert_int_equal(sessions_set(sessions, id, 1, 1000, 0), ERR_OK);
    }
    for (int turn = 0; turn < 3; turn++) {
        uint64_t ids[2];
        for (uint64_t id = 1; id <= 5; id++) {
            session_touch(sessions, sessions_find(sessions, id));
        }
        assert_int_equal(sessions_take_batch(sessions, ids, 2, &batch), 2);
        taken |= 1u << ids[0] | 1u << ids[1];
    }
    assert_int_equal(taken, 0x3e);
    for (uint64_t id = 1; id <= 5; id++) {
        /* including the session at which the next batch would begin */
        sessions_remove(sessions, id);
    }
    assert_int_equal(sessions_take_batch(sessions, (uint64_t[2]){0}, 2, &batch), 0);
    sessions_free(sessions);
}
