/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/client: connection, session, pings, lease and promises. test_client_calls.c tests the calls.
 */
#include <arpa/inet.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include "common/base/clock.h"
#include "tests/lib/client_bench.h"

static struct client_status status(void)
{
    struct client_status now;
    client_status(bench.client, &now);
    return now;
}

static void on_reclaimed(void *arg, enum err err)
{
    (void)arg;
    bench.reclaim_err = err;
    bench.reclaims_ended++;
}

static enum err reclaim(const struct client_promise *promises, size_t count)
{
    return client_reclaim(bench.client, promises, count, on_reclaimed, NULL);
}

TEST_F(bad_server_lists_are_refused_with_a_sentence)
{
    static const char *const bad[] = {"", "a,,b", "unix:relative", "host:0", "host:99999", "a b"};
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        struct client_options options = {.servers = bad[i], .program = "test"};
        struct client *client = NULL;
        struct buffer error = {0};
        assert_int_equal(client_new(&bench.loop, &options, &client, &error), ERR_INVALID);
        assert_null(client);
        assert_true(error.len > 0);
        buffer_done(&error);
    }
}

TEST(reasons_are_given_in_the_words_of_the_user)
{
    struct server server = {.address = NULL};
    server_note(&server, uv_strerror(UV_EAI_NONAME));
    assert_string_equal(server.reason, "unknown host");
    server_note(&server, uv_strerror(UV_EAI_AGAIN));
    assert_string_equal(server.reason, "unknown host, or no name server answers");
    server_note(&server, uv_strerror(UV_ENOENT));
    assert_string_equal(server.reason, "no such socket");
    server_note(&server, uv_strerror(UV_ECONNREFUSED));
    assert_string_equal(server.reason, "connection refused");
}

TEST_F(the_error_says_why_each_server_cannot_be_used)
{
    struct buffer text = {0};
    struct buffer wanted = {0};
    bench.timers.connect_ms = 50;
    first->mute = true;
    second->leader = 0;
    third->ensemble = 9;
    bench_start(3);
    RUN_UNTIL(bench.client->attach.met == MET_OTHER_ENSEMBLE);
    client_explain(bench.client, &text);
    buffer_printf(&wanted,
                  "unix:%s: no answer; unix:%s: the replica has no leader; "
                  "unix:%s: the replica belongs to another ensemble",
                  first->path, second->path, third->path);
    assert_string_equal((const char *)wanted.data, (const char *)text.data);
    buffer_done(&text);
    buffer_done(&wanted);
}

TEST_F(replicas_that_refuse_a_client_are_retried_slowly)
{
    struct buffer text = {0};
    bench.timers.refused_min_ms = 100;
    bench.timers.refused_max_ms = 200;
    first->hello_err = second->hello_err = ERR_ACCESS;
    bench_start(2);
    uint64_t begin_ms = uv_now(&bench.loop);
    RUN_UNTIL(second->hellos == 3);
    /* A pause follows each of the first two rounds. */
    assert_true(uv_now(&bench.loop) - begin_ms >= 300);
    client_explain(bench.client, &text);
    assert_non_null(strstr((const char *)text.data, "0.sock: permission denied; unix:"));
    buffer_done(&text);

    /* Once the replica stops refusing, the long pause no longer applies, and the client retries at its normal rate. */
    second->hello_err = 0;
    wait_ready(1);
    bench.timers.refused_min_ms = bench.timers.refused_max_ms = BENCH_LIMIT_MS;
    bench.client->timers = bench.timers;
    second->mute = true;
    fake_break(second);
    RUN_UNTIL(second->hellos > 4);
}

TEST_F(replicas_that_do_not_answer_get_more_time_each_time)
{
    bench.timers.connect_ms = 20;
    /* The replicas behave as if thousands of clients overloaded them. */
    first->mute = second->mute = true;
    bench_start(2);
    uint64_t begin_ms = uv_now(&bench.loop);
    RUN_UNTIL(first->hellos == 4);
    assert_true(uv_now(&bench.loop) - begin_ms >= 2 * (20 + 40 + 80));
    first->mute = second->mute = false;
    wait_ready(1);
}

/* Each move counts as a failure, and three of them make the client eight times as patient. The times are a hundred times
 * the real ones, so that none passes by itself. */
static void attach_and_move_three_times(void)
{
    bench.timers.good_ms = UINT32_MAX;
    bench.timers.connect_ms = bench.timers.open_ms = 100000;
    first->timeout_ms = second->timeout_ms = third->timeout_ms = 1000000;
    bench_attach(3);
    for (size_t i = 0; i < 3; i++) {
        fake_break(&bench.fake[i]);
        wait_ready(i + 2);
    }
}

/* The time until the client gives up its present attempt. */
static uint64_t patience_ms(void)
{
    return bench.client->attach.deadline_ms - uv_now(&bench.loop);
}

TEST_F(after_a_rolling_restart_a_replica_that_sends_no_welcome_does_not_use_up_the_lease)
{
    attach_and_move_three_times();
    second->mute = true;
    fake_break(first);
    RUN_UNTIL(second->hellos == 2);
    assert_in_range(patience_ms(), 3 * bench.timers.connect_ms, 4 * bench.timers.connect_ms);
    attach_tick(bench.client, attach_due_ms(bench.client));
    wait_ready(5);
    assert_int_equal(third->opens, 2);
}

TEST_F(after_a_rolling_restart_a_replica_that_does_not_attach_does_not_use_up_the_lease)
{
    attach_and_move_three_times();
    second->ignores_opens = true;
    size_t pings = second->pings;
    fake_break(first);
    RUN_UNTIL(second->opens == 2 && second->pings > pings + 2);
    assert_in_range(patience_ms(), 3 * bench.timers.open_ms, 4 * bench.timers.open_ms);
}

TEST_F(a_client_whose_lease_has_ended_is_patient_again)
{
    attach_and_move_three_times();
    second->mute = true;
    bench.client->session.lease_until_ms = 1;
    attach_leave(bench.client, "a test", LEAVE_FOR_NEXT);
    RUN_UNTIL(second->hellos == 2);
    assert_in_range(patience_ms(), 7 * bench.timers.connect_ms, 9 * bench.timers.connect_ms);
}

/* Returns a loopback port whose queue is full. It takes no connection, as if its host were switched off. */
static uint16_t make_dead_port(int fds[2])
{
    struct sockaddr_in address = {.sin_family = AF_INET};
    socklen_t len = sizeof address;
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    fds[0] = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    fds[1] = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    assert_int_equal(bind(fds[0], (const struct sockaddr *)&address, len), 0);
    assert_int_equal(listen(fds[0], 0), 0);
    assert_int_equal(getsockname(fds[0], (struct sockaddr *)&address, &len), 0);
    assert_int_equal(connect(fds[1], (const struct sockaddr *)&address, len), 0);
    return ntohs(address.sin_port);
}

TEST_F(hosts_that_do_not_answer_get_no_more_time_than_at_first)
{
    char servers[32];
    int fds[2];
    (void)snprintf(servers, sizeof servers, "127.0.0.1:%u", (unsigned)make_dead_port(fds));
    bench.options =
        (struct client_options){.servers = servers, .program = "test", .state = bench_state};
    bench.timers.connect_ms = 10;
    bench_start(0);
    const struct attach *attach = &bench.client->attach;
    RUN_UNTIL(attach->failures >= 4 && bench.client->phase == PHASE_CONNECTING);
    assert_int_equal(attach_due_ms(bench.client),
                     attach->deadline_ms - 7 * bench.timers.connect_ms);
    (void)close(fds[0]);
    (void)close(fds[1]);
}

TEST_F(a_session_is_opened_and_its_status_is_reported)
{
    bench_attach(1);
    assert_int_equal(status().state, CLIENT_READY);
    assert_int_equal(status().session, 7);
    assert_int_equal(status().epoch, 1);
    assert_int_equal(status().leader, 1);
    assert_true(status().lease_valid);
    uint64_t now_ms = clock_boottime_ms();
    assert_in_range(status().lease_until_ms, now_ms + 1, now_ms + 7500);
    assert_int_equal(status().timeout_ms, 10000);
    assert_int_equal(status().stale_since_ms, 0);
    assert_true(strstr(status().server, first->path) != NULL);
}

TEST_F(a_lost_connection_is_followed_by_an_attach_to_the_same_session)
{
    bench_attach(2);
    fake_break(first);
    wait_ready(2);
    assert_int_equal(bench.states[CLIENT_CONNECTING], 1);
    assert_int_equal(second->opens, 1);
    assert_int_equal(second->open_session, 7);
    assert_int_equal(status().session, 7);
    assert_int_equal(status().reconnects, 1);
}

TEST_F(the_client_leaves_a_replica_that_does_not_answer_the_hello)
{
    bench.timers.connect_ms = 300;
    first->mute = true;
    bench_attach(2);
    assert_int_equal(first->hellos, 1);
    assert_int_equal(second->opens, 1);
}

TEST_F(the_client_leaves_a_replica_that_answers_pings_but_does_not_open_the_session)
{
    bench.timers.open_ms = 300;
    first->ignores_opens = true;
    bench_attach(2);
    assert_true(first->opens > 0 && second->opens > 0);
}

TEST_F(the_client_leaves_a_silent_replica_after_the_pong_limit)
{
    bench.timers.pong_limit_ms = 500;
    bench_attach(2);
    first->mute = true; /* Like a stopped process, it keeps the connection open. */
    expect_end(bench_read(0), ERR_OK);
    assert_int_equal(second->request_count, 1);
    assert_int_equal(second->open_session, 7);
}

/* The replica may be overloaded by thousands of new clients. If those clients moved away, they would only overload the
 * other replicas too. */
TEST_F(a_replica_that_answers_late_is_kept_if_no_other_one_answers_sooner)
{
    bench.timers.pong_limit_ms = 500;
    bench_attach(2);
    first->mute = true;
    second->mute = true;
    /* The client probes the other replica meanwhile. */
    RUN_UNTIL(second->hellos == 1);
    uint64_t until_ms = bench.client->probe.due_ms;
    attach_shift(bench.client, 1000); /* This process stood still: that time does not count. */
    assert_int_equal(until_ms + 1000, bench.client->probe.due_ms);
    first->mute = false;
    fake_pong(first);
    RUN_UNTIL(bench.client->pings.pong != PONG_OVERDUE);
    assert_int_equal(bench.states[CLIENT_READY], 1);
    assert_int_equal(bench.client->status.reconnects, 0);
    assert_null(bench.client->probe.link);
}

TEST_F(the_client_leaves_a_silent_replica_before_the_session_expires)
{
    bench.timers.pong_limit_ms = BENCH_LIMIT_MS; /* as if the replica had become slow */
    first->timeout_ms = 400;
    bench_attach(2);
    first->mute = second->mute = true;
    RUN_UNTIL(bench.client->pings.pong == PONG_OVERDUE);
    bench.client->probe.due_ms = UINT64_MAX;
    assert_int_equal(bench.client->pings.silent_since_ms + 200, attach_due_ms(bench.client));
}

TEST_F(a_client_without_calls_pings_as_seldom_as_the_replica_asks)
{
    first->ping_ms = BENCH_LIMIT_MS;
    first->timeout_ms = 1200; /* The client pings at least six times per timeout. */
    bench_start(1);
    RUN_UNTIL(bench.client->pings.asked_ms != 0 && bench.states[CLIENT_READY] == 1);
    size_t before = first->pings;
    uint64_t begin_ms = uv_now(&bench.loop);
    RUN_UNTIL(first->pings >= before + 2);
    assert_true(uv_now(&bench.loop) - begin_ms >= 200);
}

TEST(mounts_spread_over_the_servers_but_begin_with_one_of_their_host)
{
    struct servers servers;
    struct buffer error = {0};
    size_t counts[3] = {0};
    for (size_t i = 0; i < 300; i++) {
        assert_int_equal(servers_parse("db1.invalid,db2.invalid,db3.invalid", &servers, &error),
                         ERR_OK);
        servers_spread(&servers);
        counts[servers.list[0].address[2] - '1']++;
        servers_done(&servers);
    }
    assert_true(counts[0] > 50 && counts[1] > 50 && counts[2] > 50);
    assert_int_equal(
        servers_parse("db1.invalid,db2.invalid,127.0.0.1:1,unix:/run/q", &servers, &error), ERR_OK);
    servers_spread(&servers);
    assert_string_equal(servers.list[0].address, "127.0.0.1:1");
    assert_string_equal(servers.list[1].address, "unix:/run/q");
    assert_int_equal(servers.count, 4);
    servers_learn(&servers, "DB1.invalid:2181", 16, 0);
    assert_int_equal(servers.count, 4);
    servers_learn(&servers, "db1.invalid:2182", 16, 0);
    assert_int_equal(servers.count, 5);
    servers_done(&servers);
    buffer_done(&error);
}

TEST_F(the_client_leaves_a_replica_that_sends_garbage)
{
    bench_attach(2);
    fake_bytes(first, "this is no frame at all.", 24);
    wait_ready(2);
    assert_int_equal(second->opens, 1);
}

TEST_F(an_expired_session_is_reported_and_a_new_one_is_opened)
{
    bench_attach_without_answers(1);
    struct bench_call *write = bench_write(0);
    struct bench_call *read = bench_read(0);
    expect_requests(first, "write 1; lookup");
    first->open_err = ERR_SESSION_EXPIRED;
    first->session = 8;
    fake_break(first);
    RUN_UNTIL(bench.states[CLIENT_LOST] == 1);
    expect_end(write, ERR_SESSION_EXPIRED);
    wait_ready(2);
    assert_int_equal(status().session, 8);
    /* The new session repeats only the read, and numbers its writes from one. */
    expect_requests(first, "lookup");
    fake_answer(first, 2, ERR_OK);
    expect_end(read, ERR_OK);
    bench_write(0);
    expect_requests(first, "write 1");
}

TEST_F(an_answer_that_the_session_expired_ends_all_writes)
{
    bench_attach_without_answers(1);
    struct bench_call *writes[] = {bench_write(0), bench_write(0)};
    expect_requests(first, "write 1; write 2");
    first->session = 9;
    fake_answer(first, 0, ERR_SESSION_EXPIRED);
    expect_end(writes[0], ERR_SESSION_EXPIRED);
    expect_end(writes[1], ERR_SESSION_EXPIRED);
    wait_ready(2);
    assert_int_equal(bench.states[CLIENT_LOST], 1);
    assert_int_equal(first->open_session, 0);
    expect_requests(first, "");
}

TEST_F(a_restore_stops_all_writes_until_the_promises_are_reclaimed)
{
    bench_attach(1);
    first->open_err = ERR_SESSION_EXPIRED;
    first->restored = true;
    fake_break(first);
    RUN_UNTIL(bench.states[CLIENT_LOST] == 1);
    struct bench_call *waits = bench_write(0); /* This write waits for the new session. */
    wait_ready(2);
    struct bench_call *early = bench_write(0);
    expect_end(waits, ERR_SESSION_EXPIRED);
    expect_end(early, ERR_SESSION_EXPIRED);
    assert_int_equal(first->request_count, 0);

    const struct client_promise promise = {.ino = 5};
    assert_int_equal(reclaim(&promise, 1), ERR_OK);
    RUN_UNTIL(first->reclaim_messages == 1);
    fake_reclaimed(first, first->reclaim_batch);
    RUN_UNTIL(bench.reclaims_ended == 1);
    expect_end(bench_write(0), ERR_OK);
}

TEST_F(a_moved_session_is_attached_again_and_the_write_repeated)
{
    bench_attach_without_answers(1);
    struct bench_call *write = bench_write(0);
    RUN_UNTIL(first->request_count == 1);
    fake_answer(first, 0, ERR_SESSION_MOVED);
    expect_requests(first, "write 1; write 1");
    assert_int_equal(first->opens, 2);
    fake_answer(first, 1, ERR_OK);
    expect_end(write, ERR_OK);
}

static Wire__ToClient *held;

static bool hold_first_answer(void *arg, Wire__ToClient *message)
{
    bool holds = held == NULL && message->body_case == WIRE__TO_CLIENT__BODY_ANSWER;
    (void)arg;
    held = holds ? message : held;
    return holds;
}

TEST_F(a_write_whose_answer_is_held_back_does_not_time_out_and_is_repeated_after_a_break)
{
    bench_attach(1);
    bench.client->options.holds = hold_first_answer;
    struct bench_call *write = bench_write(BENCH_LIMIT_MS);
    RUN_UNTIL(held != NULL);
    calls_expire(bench.client, UINT64_MAX - 1);
    assert_null(write->call->cancel);
    fake_break(first);
    RUN_UNTIL(bench.states[CLIENT_CONNECTING] == 1);
    assert_int_equal(write->done, 0);
    expect_requests(first, "write 1; write 1");
    expect_end(write, ERR_OK);
    wire_free(&held->base);
}

TEST_F(the_lease_grows_only_with_confirmed_pings_and_is_revived_by_an_attach)
{
    first->timeout_ms = 2000; /* The lease lasts 1500 ms. */
    bench_attach(1);
    uint64_t begin_ms = uv_now(&bench.loop);
    RUN_UNTIL(uv_now(&bench.loop) >= begin_ms + 2500);
    assert_true(status().lease_valid); /* Confirmed pings kept the lease valid. */
    assert_int_equal(first->opens, 1);

    first->confirming = false;
    RUN_UNTIL(!status().lease_valid);
    assert_int_equal(status().state, CLIENT_READY); /* Reads go on. */
    assert_int_equal(first->opens, 1);

    first->confirming = true;
    wait_ready(2);
    assert_int_equal(first->opens, 2);
    assert_true(status().lease_valid);
}

/* Runs the client's timer for the time `now_ms`, just after an event has arrived. */
static void tick_in_flood(uint64_t now_ms)
{
    attach_message(bench.client, WIRE_TO_CLIENT(EVENT, .event = WIRE(Event, event, .zxid = 5000)));
    bench.client->pings.silent_since_ms = now_ms;
    attach_tick(bench.client, now_ms);
}

TEST_F(a_client_whose_pong_is_behind_events_attaches_again_before_its_lease_ends)
{
    first->timeout_ms = 600000;
    bench_attach(1);
    first->mute = true;
    RUN_UNTIL(bench.client->pings.pong != PONG_RECEIVED);
    uint64_t lease_until_ms = status().lease_until_ms;
    uint64_t sent_boot_ms = bench.client->pings.sent_boot_ms[bench.client->pings.last % PING_TIMES];
    uint64_t lease_end_ms = bench.client->pings.sent_ms + lease_until_ms - sent_boot_ms;

    tick_in_flood(lease_end_ms - first->timeout_ms / 4 - 1);
    assert_int_equal(status().reconnects, 0);
    tick_in_flood(lease_end_ms - first->timeout_ms / 4);
    assert_int_equal(status().reconnects, 1);
    first->mute = false;
    wait_ready(2);
    assert_int_equal(first->open_session, first->session);
    assert_true(status().lease_valid);
}

TEST_F(the_client_corrects_its_view_of_the_ensembles_clock_only_as_far_as_answers_prove)
{
    const int64_t hour_ns = INT64_C(3600000000000);
    bench_attach(1);
    assert_int_equal(status().clock_offset_ns, 0);

    uint64_t asked_ns = clock_monotonic_ns();
    int64_t time_ns = clock_realtime_ns() - hour_ns;
    client_note_time(bench.client, time_ns, asked_ns);
    assert_int_equal(status().clock_offset_ns, time_ns - (int64_t)asked_ns);
    client_note_time(bench.client, time_ns - 1000, asked_ns - 2000); /* a slower answer */
    assert_int_equal(status().clock_offset_ns, time_ns - (int64_t)asked_ns);
    client_note_time(bench.client, time_ns + 2 * hour_ns, asked_ns);
    assert_in_range(status().clock_offset_ns - (time_ns - (int64_t)asked_ns), hour_ns, 2 * hour_ns);
}

TEST_F(the_session_of_a_process_that_is_gone_is_ended_by_its_key)
{
    bench_attach(1);
    struct client_key key;
    client_get_key(bench.client, &key);
    assert_int_equal(key.session, 7);
    bench.client->timers.close_ms = 0; /* as if the client were killed */
    bench_close();

    bench.options.resume = &key;
    (void)bench_requests(first);
    bench_start(1);
    wait_ready(2);
    assert_int_equal(first->opens, 2);
    assert_int_equal(first->open_session, 7);
    bench_close();
    expect_requests(first, "session_close 0");
}

TEST_F(resuming_a_session_that_is_gone_reports_the_loss)
{
    const struct client_key key = {.session = 9, .password = "0123456789abcde"};
    first->open_err = ERR_SESSION_EXPIRED;
    bench.options.resume = &key;
    bench_start(1);
    RUN_UNTIL(bench.states[CLIENT_LOST] == 1);
    assert_int_equal(bench.states[CLIENT_READY], 0);
}

TEST_F(reads_go_on_without_a_leader_and_may_be_cached)
{
    bench_attach(1);
    first->leader = 0;
    fake_break(first);
    RUN_UNTIL(first->hellos == 2);
    struct bench_call *read = bench_read(0);
    struct bench_call *write = bench_write(0);
    expect_end(read, ERR_OK);
    assert_int_equal(read->grant, 1);
    assert_int_equal(write->done, 0);
    assert_int_equal(first->opens, 1);
    /* The client reports READY again, because its old session can still read without a leader. */
    assert_int_equal(bench.states[CLIENT_READY], 2);
    assert_int_equal(status().leader, 0);
    assert_true(status().stale_since_ms > 0);

    first->leader = 3; /* The next pong reports the leader. */
    expect_end(write, ERR_OK);
    assert_int_equal(first->opens, 2);
    assert_int_equal(bench.states[CLIENT_READY], 3);
    assert_int_equal(status().stale_since_ms, 0);
}

TEST_F(a_new_mount_reads_without_a_leader_and_gets_its_session_later)
{
    first->leader = 0;
    first->mark = 5;
    bench.timers.alone_ms = 30;
    bench_start(1);
    wait_ready(1);
    assert_false(status().is_attached);
    assert_true(status().stale_since_ms > 0);
    expect_end(bench_read(0), ERR_OK);
    struct bench_call *write = bench_write(0);

    first->leader = 3;
    expect_end(write, ERR_OK);
    assert_true(status().is_attached);
    assert_int_equal(bench.states[CLIENT_READY], 2);
    assert_int_equal(first->open_mark, 5);
}

TEST_F(a_new_mount_first_looks_for_a_replica_with_a_leader)
{
    first->leader = 0;
    bench.timers.alone_ms = BENCH_LIMIT_MS;
    bench_attach(2);
    assert_true(status().is_attached);
    assert_int_equal(second->opens, 1);
}

TEST_F(a_server_that_worked_is_tried_before_each_learned_one)
{
    static struct servers servers;
    struct buffer error = {0};
    char order[8] = "";
    size_t at = 0;

    assert_int_equal(servers_parse("a", &servers, &error), ERR_OK);
    servers_learn(&servers, "b", 1, 0);
    servers_learn(&servers, "c", 1, 0);
    for (size_t i = 0; i < 6; i++) {
        at = servers_next(&servers, at);
        servers.list[at].is_tried = true;
        order[i] = servers.list[at].host[0];
    }
    assert_string_equal(order, "abacab");
    servers_done(&servers);
}

TEST(a_former_member_is_tried_only_after_all_other_servers_have_failed)
{
    static struct servers servers;
    char roster[ROSTER_BYTES];
    char order[5] = "";
    size_t at = 0;

    assert_int_equal(servers_parse("a,b", &servers, &(struct buffer){0}), ERR_OK);
    roster_write(roster_read("7,1,c,d,-a,-b,-x", &servers), &servers, roster);
    assert_string_equal(roster, "7,1,c,d,-a,-b");
    for (size_t i = 0; i < 4; i++) {
        at = servers_next(&servers, at);
        servers.list[at].is_tried = true;
        servers.list[at].is_away = true;
        order[i] = servers.list[at].host[0];
    }
    assert_string_equal(order, "cdab");
    server_note_welcome(&servers.list[0], 1);
    assert_int_equal(servers_next(&servers, at), 0);
    servers_done(&servers);
}

TEST_F(the_client_moves_to_a_replica_that_knows_a_leader)
{
    bench_attach(3);
    first->leader = 0;
    second->leader = 0;
    wait_ready(2);
    assert_int_equal(third->opens, 1);
    assert_int_equal(third->open_session, 7);
}

TEST_F(a_replica_of_another_ensemble_is_skipped)
{
    bench_attach(3);
    second->ensemble = 2;
    fake_break(first);
    wait_ready(2);
    assert_int_equal(second->hellos, 1);
    assert_int_equal(second->opens, 0);
    assert_int_equal(third->open_session, 7);
}

TEST_F(the_leader_of_another_ensemble_does_not_take_the_client_over)
{
    bench_attach(3);
    second->ensemble = 2;
    first->leader = 0;
    third->leader = 0;
    RUN_UNTIL(second->hellos >= 2 && third->hellos >= 2);
    assert_int_equal(second->opens, 0);
    assert_int_equal(first->connections, 1);
    expect_end(bench_read(0), ERR_OK);
}

TEST_F(a_replica_that_knows_no_leader_keeps_the_attach_waiting)
{
    bench_attach(1);
    first->open_err = ERR_NO_LEADER;
    fake_break(first);
    RUN_UNTIL(first->opens == 2);
    RUN_UNTIL(first->opens == 3); /* The next pong names a leader. */
    first->open_err = 0;
    RUN_UNTIL(bench.states[CLIENT_READY] >= 2 && bench.client->phase == PHASE_OPENED);
    assert_int_equal(first->connections, 2);
}

/* A mark is the hash of a log entry. The client keeps its old mark until it is attached, because the replica compares
 * that mark with its own log to detect a restore to older data. */
TEST_F(marks_are_learned_only_while_attached)
{
    bench_attach(1);
    first->mark = 5;
    RUN_UNTIL(bench.client->session.mark == 5);
    first->mark = 6;
    first->leader = 0;
    fake_break(first);
    RUN_UNTIL(first->hellos == 2);
    size_t pings = first->pings;
    RUN_UNTIL(first->pings > pings + 1);
    first->leader = 3; /* The next pong reports the leader. */
    RUN_UNTIL(first->opens == 2);
    assert_int_equal(first->open_mark, 5);
    RUN_UNTIL(bench.client->session.mark == 6);
}

TEST_F(events_are_delivered_in_order_and_advance_zxid_seen)
{
    bench_attach(1);
    fake_event(first, 900, 1);
    fake_event(first, 901, 2);
    RUN_UNTIL(bench.events == 2);
    assert_int_equal(bench.last_event_zxid, 901);
    expect_end(bench_read(0), ERR_OK);
    assert_int_equal(first->request[0].zxid_seen, 901);
    fake_break(first);
    wait_ready(2);
    assert_int_equal(first->open_zxid_seen, 901);
}

TEST_F(the_forgets_of_an_iteration_are_sent_in_one_message)
{
    bench_attach(1);
    for (uint64_t ino = 1; ino <= 5; ino++) {
        client_forget(bench.client, ino, 3);
    }
    RUN_UNTIL(first->forget_nodes == 5);
    assert_int_equal(first->forget_messages, 1);
}

TEST_F(forgets_do_not_outlive_their_connection)
{
    bench_attach(1);
    fake_break(first);
    RUN_UNTIL(bench.states[CLIENT_CONNECTING] == 1);
    client_forget(bench.client, 1, 3);
    wait_ready(2);
    expect_end(bench_read(0), ERR_OK);
    assert_int_equal(first->forget_messages, 0);
}

TEST_F(a_reclaim_ends_when_all_its_parts_are_answered)
{
    bench_attach(1);
    size_t count = NODES_PER_MESSAGE * 5 + 1;
    struct client_promise *promises = calloc(count, sizeof *promises);
    assert_non_null(promises);
    assert_int_equal(reclaim(promises, count), ERR_OK);
    assert_int_equal(reclaim(promises, count), ERR_BUSY);
    free(promises); /* client_reclaim has copied them. */
    RUN_UNTIL(first->reclaim_messages == RECLAIMS_IN_FLIGHT);
    for (uint64_t batch = 1; batch <= 6; batch++) {
        assert_int_equal(bench.reclaims_ended, 0);
        RUN_UNTIL(first->reclaim_batch >= batch);
        fake_reclaimed(first, batch);
    }
    RUN_UNTIL(bench.reclaims_ended == 1);
    assert_int_equal(bench.reclaim_err, ERR_OK);
    assert_int_equal(count, first->reclaim_nodes);
}

TEST_F(a_reclaim_ends_with_the_connection)
{
    bench_attach(1);
    struct client_promise promise = {.ino = 4, .zxid = 2};
    assert_int_equal(reclaim(&promise, 1), ERR_OK);
    RUN_UNTIL(first->reclaim_messages == 1);
    fake_break(first);
    RUN_UNTIL(bench.reclaims_ended == 1);
    assert_int_equal(bench.reclaim_err, ERR_CLOSED);
    assert_int_equal(reclaim(&promise, 1), ERR_CLOSED);
}

TEST_F(a_reclaim_that_is_answered_during_the_close_fails)
{
    bench_attach_without_answers(1);
    struct client_promise promise = {.ino = 4, .zxid = 2};
    assert_int_equal(reclaim(&promise, 1), ERR_OK);
    RUN_UNTIL(first->reclaim_messages == 1);
    client_close(bench.client, bench_closed, NULL);
    expect_requests(first, "session_close 0");
    fake_reclaimed(first, first->reclaim_batch);
    RUN_UNTIL(bench.reclaims_ended == 1);
    assert_int_equal(bench.reclaim_err, ERR_CLOSED);
    fake_answer(first, 0, ERR_OK);
    RUN_UNTIL(bench.closed);
}
