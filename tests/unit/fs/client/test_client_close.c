/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of client_close, which ends the calls and the session.
 */
#include "tests/lib/client_bench.h"

TEST_F(a_close_ends_the_session_and_all_calls)
{
    bench_attach_without_answers(1);
    struct bench_call *write = bench_write(0);
    struct bench_call *read = bench_read(0);
    expect_requests(first, "write 1; lookup");
    client_close(bench.client, bench_closed, NULL);
    expect_requests(first, "session_close 0");
    assert_false(bench.closed);
    fake_answer(first, 2, ERR_OK);
    RUN_UNTIL(bench.closed);
    assert_int_equal(write->err, ERR_CLOSED);
    assert_int_equal(read->err, ERR_CLOSED);
}

/* The time limit is too long to end the close. */
static void begin_patient_close(void)
{
    bench.client->timers.close_ms = 600000;
    client_close(bench.client, bench_closed, NULL);
}

TEST_F(a_close_is_repeated_after_a_broken_link_and_after_an_error)
{
    bench_attach_without_answers(1);
    begin_patient_close();
    expect_requests(first, "session_close 0");
    fake_break(first);
    expect_requests(first, "session_close 0");
    fake_answer(first, 1, ERR_NO_LEADER);
    expect_requests(first, "session_close 0");
    assert_int_equal(first->open_session, 7);
    fake_answer(first, 2, ERR_OK);
    RUN_UNTIL(bench.closed);
}

TEST_F(a_close_waits_for_an_election)
{
    bench_attach(1);
    first->leader = 0;
    RUN_UNTIL(bench.client->leader == 0);
    begin_patient_close();
    first->leader = 1;
    RUN_UNTIL(bench.closed);
    expect_requests(first, "session_close 0");
}

TEST_F(a_close_leaves_a_replica_that_has_no_leader)
{
    bench_attach(2);
    first->leader = 0;
    RUN_UNTIL(bench.client->leader == 0);
    begin_patient_close();
    RUN_UNTIL(bench.closed);
    expect_requests(second, "session_close 0");
}

TEST_F(a_close_waits_no_longer_for_a_replica_after_recent_failures)
{
    bench.timers.good_ms = 600000;
    bench_attach(1);
    fake_break(first);
    wait_ready(2);
    assert_int_equal(attach_scaled_ms(bench.client, 500), 1000);
    begin_patient_close();
    assert_int_equal(attach_scaled_ms(bench.client, 500), 500);
    RUN_UNTIL(bench.closed);
}

TEST_F(a_close_whose_answer_is_lost_opens_no_new_session)
{
    bench_attach_without_answers(1);
    begin_patient_close();
    expect_requests(first, "session_close 0");
    first->open_err = ERR_SESSION_EXPIRED;
    fake_break(first);
    RUN_UNTIL(bench.closed);
    assert_int_equal(first->opens, 2);
}

TEST_F(a_close_does_not_wait_for_a_silent_replica)
{
    bench.timers.close_ms = 30;
    bench_attach(1);
    first->mute = true;
    bench_close();
}

TEST_F(a_close_works_while_connecting)
{
    first->mute = true;
    bench_start(1);
    RUN_UNTIL(first->hellos == 1);
    bench_close();
}
