/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the table of live sessions: expiry, stalls of the leader, and the pings that a batch of touches confirms.
 */
#include "server/clients/session.h"
#include "tests/lib/asserts.h"

static struct sessions *sessions;

static int setup(UNUSED void **state)
{
    sessions = sessions_new();
    return 0;
}

static int teardown(UNUSED void **state)
{
    sessions_free(sessions);
    return 0;
}

FIXTURE(void, setup, teardown);

/* Adds a session at time 0, with a timeout of 1000 ms. */
static void add(uint64_t id)
{
    sessions_set(sessions, id, 1, 1000, 0);
}

static struct session *add_attached(uint64_t id)
{
    add(id);
    struct session *session = sessions_find(sessions, id);
    session->renewer = (struct client *)(void *)&sessions; /* It is only compared with NULL. */
    return session;
}

static void send_ping(struct session *session, uint64_t ping)
{
    session->ping = ping;
    session_touch(sessions, session);
}

static bool count_session(void *arg, UNUSED struct session *session)
{
    ++*(size_t *)arg;
    return true;
}

static size_t expired(uint64_t now_ms)
{
    size_t count = 0;
    sessions_expired(sessions, now_ms, count_session, &count);
    return count;
}

static void note_ping(void *arg, UNUSED struct session *session, uint64_t ping)
{
    *(uint64_t *)arg = ping;
}

static uint64_t confirmed_but(uint64_t batch, struct session_ids except)
{
    uint64_t ping = 0;
    sessions_confirm_batch(sessions, batch, except, note_ping, &ping);
    return ping;
}

static uint64_t confirmed(uint64_t batch)
{
    return confirmed_but(batch, (struct session_ids){.count = 0});
}

TEST_F(a_session_expires_when_its_timeout_has_passed_untouched)
{
    add(1);
    add(2);
    assert_true(sessions_extend(sessions, 2, 500));
    assert_int_equal(expired(999), 0);
    assert_int_equal(expired(1000), 1);
    assert_int_equal(expired(1001), 0); /* The close was already requested. */
    /* The first session is reported again, together with the second. */
    assert_int_equal(expired(2100), 2);
}

TEST_F(a_new_leader_gives_every_session_its_full_timeout)
{
    add(1);
    sessions_extend_all(sessions, 5000);
    assert_int_equal(expired(5999), 0);
    assert_int_equal(expired(6000), 1);
}

TEST_F(after_a_stall_of_the_leader_all_deadlines_move_by_the_gap)
{
    add(1);
    sessions_shift(sessions, 700);
    assert_int_equal(expired(1699), 0);
    assert_int_equal(expired(1700), 1);
}

TEST_F(a_confirmed_batch_confirms_only_its_own_pings)
{
    uint64_t ids[4];
    uint64_t first = 0;
    uint64_t second = 0;
    struct session *session = add_attached(1);
    send_ping(session, 7);
    assert_int_equal(sessions_take_batch(sessions, ids, 4, &first), 1);
    assert_int_equal(sessions_take_batch(sessions, ids, 4, &second), 0);
    send_ping(session, 8);
    assert_int_equal(sessions_take_batch(sessions, ids, 4, &second), 1);
    assert_int_equal(confirmed(first), 7);
    assert_int_equal(confirmed(first), 0); /* A batch confirms only once. */
    assert_int_equal(confirmed(second), 8);
    assert_int_equal(confirmed(second + 1), 0);
}

TEST_F(a_batch_confirms_no_ping_of_an_earlier_attachment)
{
    uint64_t ids[4];
    uint64_t batch = 0;
    struct session *session = add_attached(1);
    session->renewer_number = 1;
    send_ping(session, 7);
    assert_int_equal(sessions_take_batch(sessions, ids, 4, &batch), 1);
    session->renewer_number = 2; /* Another connection: its pings begin at 1. */
    session->ping = 1;
    assert_int_equal(confirmed(batch), 0);
}

TEST_F(a_batch_is_confirmed_except_for_sessions_that_may_be_about_to_end)
{
    uint64_t ids[3];
    uint64_t batch = 0;
    for (int iteration = 0; iteration < 2; iteration++) {
        for (uint64_t id = 1; id <= 3; id++) {
            send_ping(add_attached(id), 1u << id);
        }
        assert_int_equal(sessions_take_batch(sessions, ids, 3, &batch), 3);
        struct session_ids except = {.ids = iteration == 0 ? &ids[1] : (uint64_t[]){ids[0], 77},
                                     .count = 2};
        /* The answer names a session that was not in the batch, so none of it can be trusted. */
        assert_int_equal(confirmed_but(batch, except), iteration == 0 ? 1u << ids[0] : 0);
    }
}

TEST_F(a_session_whose_close_was_proposed_is_not_extended)
{
    add(1);
    assert_true(sessions_extend(sessions, 1, 100));
    assert_int_equal(expired(1100), 1);
    assert_false(sessions_extend(sessions, 1, 1100));
    assert_false(sessions_extend(sessions, 2, 1100)); /* There is no session 2. */
    sessions_set(sessions, 1, 2, 1000, 1200);         /* Attached anew. */
    assert_true(sessions_extend(sessions, 1, 1300));
}

TEST_F(a_batch_takes_no_more_than_asked_and_leaves_the_rest_touched)
{
    uint64_t ids[4];
    uint64_t batch = 0;
    for (uint64_t id = 1; id <= 6; id++) {
        add(id);
        session_touch(sessions, sessions_find(sessions, id));
    }
    sessions_remove(sessions, 6);
    assert_int_equal(sessions_take_batch(sessions, ids, 4, &batch), 4);
    assert_int_equal(sessions_take_batch(sessions, ids, 4, &batch), 1);
    assert_int_equal(sessions_take_batch(sessions, ids, 4, &batch), 0);
    assert_int_equal(sessions_count(sessions), 5);
}

/* All sessions are touched again before each batch, as those of busy clients are. The first sessions must not fill
 * every batch. */
TEST_F(each_touched_session_gets_its_turn)
{
    uint64_t taken = 0;
    uint64_t batch = 0;
    for (uint64_t id = 1; id <= 5; id++) {
        add(id);
    }
    for (int iteration = 0; iteration < 3; iteration++) {
        uint64_t ids[2];
        for (uint64_t id = 1; id <= 5; id++) {
            session_touch(sessions, sessions_find(sessions, id));
        }
        assert_int_equal(sessions_take_batch(sessions, ids, 2, &batch), 2);
        taken |= 1u << ids[0] | 1u << ids[1];
    }
    assert_int_equal(taken, 0x3e);
    for (uint64_t id = 1; id <= 5; id++) {
        sessions_remove(sessions, id);
    }
    assert_int_equal(sessions_take_batch(sessions, (uint64_t[2]){0}, 2, &batch), 0);
}

static void fail_if_overdue(UNUSED void *arg, UNUSED struct session *session)
{
    fail();
}

static size_t touches_sent_at(uint64_t now_ms)
{
    uint64_t id = 0;
    uint64_t batch = 0;
    sessions_await(sessions, now_ms, fail_if_overdue, NULL);
    return sessions_take_batch(sessions, &id, 1, &batch);
}

TEST_F(a_lost_touch_is_repeated_soon_even_for_a_long_session)
{
    struct session *session = add_attached(1);
    session->timeout_ms = 40000;
    send_ping(session, 1);
    assert_int_equal(touches_sent_at(100), 1);
    assert_int_equal(touches_sent_at(500), 0);
    assert_int_equal(touches_sent_at(600), 1);
}
