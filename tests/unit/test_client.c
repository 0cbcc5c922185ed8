/* SPDX-License-Identifier: Apache-2.0
 *
 * fs/client: connection, session, pings, lease, promises. The calls are in test_client_calls.c.
 */
#include <arpa/inet.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include "common/clock.h"
#include "tests/lib/client_bench.h"
#include "tests/lib/test.h"

TEST(bad_server_lists_are_refused_with_a_sentence)
{
    static const char *const bad[] = {"", "a,,b", "unix:relative", "host:0", "host:99999", "a b"};
    uv_loop_t loop;
    assert_int_equal(0, uv_loop_init(&loop));
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        struct client_options options = {.servers = bad[i], .program = "test"};
        struct client *client = NULL;
        struct buffer error = {0};
        assert_int_equal(ERR_INVALID, client_new(&loop, &options, &client, &error));
        assert_null(client);
        assert_true(error.len > 0);
        buffer_done(&error);
    }
    assert_int_equal(0, uv_loop_close(&loop));
}

TEST(reasons_are_given_in_the_words_of_the_user)
{
    struct server server = {.address = NULL};
    server_note(&server, uv_strerror(UV_EAI_NONAME));
    assert_string_equal("unknown host", server.reason);
    server_note(&server, uv_strerror(UV_EAI_AGAIN));
    assert_string_equal("unknown host, or no name server answers", server.reason);
    server_note(&server, uv_strerror(UV_ENOENT));
    assert_string_equal("no such socket", server.reason);
    server_note(&server, uv_strerror(UV_ECONNREFUSED));
    assert_string_equal("connection refused", server.reason);
}

TEST(the_error_says_why_each_server_cannot_be_used)
{
    struct bench *bench = bench_new(3);
    struct client_timers timers = bench_timers;
    struct buffer text = {0};
    struct buffer wanted = {0};
    timers.connect_ms = 50;
    bench->fake[0].mute = true;
    bench->fake[1].leader = 0;
    bench->fake[2].ensemble = 9;
    bench_client(bench, true, &timers);
    RUN_UNTIL(bench, bench->client->other_ensemble_logged);
    client_explain(bench->client, &text);
    assert_int_equal(ERR_OK,
                     buffer_printf(&wanted,
                                   "unix:%s: no answer; unix:%s: the replica has no leader; "
                                   "unix:%s: the replica belongs to another ensemble",
                                   bench->fake[0].path, bench->fake[1].path, bench->fake[2].path));
    assert_string_equal((const char *)wanted.data, (const char *)text.data);
    buffer_done(&text);
    buffer_done(&wanted);
    bench_free(bench);
}

TEST(replicas_that_refuse_a_client_are_retried_slowly)
{
    struct bench *bench = bench_new(2);
    struct client_timers timers = bench_timers;
    struct buffer text = {0};
    timers.refused_min_ms = 100;
    timers.refused_max_ms = 200;
    bench->fake[0].hello_err = bench->fake[1].hello_err = ERR_ACCESS;
    bench_client(bench, true, &timers);
    uint64_t begin_ms = uv_now(&bench->loop);
    RUN_UNTIL(bench, bench->fake[1].hellos == 3);
    /* a pause follows each of the first two rounds */
    assert_true(uv_now(&bench->loop) - begin_ms >= 300);
    client_explain(bench->client, &text);
    assert_non_null(strstr((const char *)text.data, "0.sock: permission denied; unix:"));
    buffer_done(&text);

    /* A replica that does not refuse is retried as often as before. */
    bench->fake[1].hello_err = 0;
    RUN_UNTIL(bench, bench->states[CLIENT_READY] == 1);
    timers.refused_min_ms = timers.refused_max_ms = BENCH_LIMIT_MS;
    client_set_timers(bench->client, &timers);
    bench->fake[1].mute = true;
    fake_break(&bench->fake[1]);
    RUN_UNTIL(bench, bench->fake[1].hellos > 4);
    bench_free(bench);
}

TEST(replicas_that_do_not_answer_get_more_time_each_time)
{
    struct bench *bench = bench_new(2);
    struct client_timers timers = bench_timers;
    timers.connect_ms = 20;
    /* like replicas overloaded by thousands of clients */
    bench->fake[0].mute = bench->fake[1].mute = true;
    bench_client(bench, true, &timers);
    uint64_t begin_ms = uv_now(&bench->loop);
    RUN_UNTIL(bench, bench->fake[0].hellos == 4);
    assert_true(uv_now(&bench->loop) - begin_ms >= 2 * (20 + 40 + 80));
    bench->fake[0].mute = bench->fake[1].mute = false;
    RUN_UNTIL(bench, bench->states[CLIENT_READY] == 1);
    bench_free(bench);
}

/* A port of the loopback that takes no connection, as if its host were switched off: its queue is full. */
static uint16_t make_dead_port(int fds[2])
{
    struct sockaddr_in address = {.sin_family = AF_INET};
    socklen_t len = sizeof address;
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    fds[0] = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    fds[1] = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    assert_int_equal(0, bind(fds[0], (const struct sockaddr *)&address, len));
    assert_int_equal(0, listen(fds[0], 0));
    assert_int_equal(0, getsockname(fds[0], (struct sockaddr *)&address, &len));
    assert_int_equal(0, connect(fds[1], (const struct sockaddr *)&address, len));
    return ntohs(address.sin_port);
}

TEST(hosts_that_do_not_answer_get_no_more_time_than_at_first)
{
    struct bench *bench = bench_new(0);
    struct client_timers timers = bench_timers;
    struct buffer error = {0};
    char servers[32];
    int fds[2];
    (void)snprintf(servers, sizeof servers, "127.0.0.1:%u", (unsigned)make_dead_port(fds));
    struct client_options options = {
        .servers = servers, .program = "test", .state = bench_state, .arg = bench};
    timers.connect_ms = 10;
    assert_int_equal(ERR_OK, client_new(&bench->loop, &options, &bench->client, &error));
    client_set_timers(bench->client, &timers);
    RUN_UNTIL(bench,
              (assert_false(bench->client->is_deadline_extended), bench->client->failures == 5));
    bench_free(bench);
    (void)close(fds[0]);
    (void)close(fds[1]);
}

TEST(a_session_is_opened_and_its_status_is_reported)
{
    struct bench *bench = bench_attached(1);
    struct client_status status;
    client_status(bench->client, &status);
    assert_int_equal(CLIENT_READY, status.state);
    assert_int_equal(7, status.session);
    assert_int_equal(1, status.epoch);
    assert_int_equal(1, status.leader);
    assert_true(status.lease_valid);
    assert_int_equal(0, status.stale_since_ms);
    assert_true(strstr(status.server, bench->fake[0].path) != NULL);
    bench_free(bench);
}

TEST(lost_connection_is_followed_by_an_attach_to_the_same_session)
{
    struct bench *bench = bench_attached(2);
    struct client_status status;
    fake_break(&bench->fake[0]);
    RUN_UNTIL(bench, bench->states[CLIENT_READY] == 2);
    assert_int_equal(1, bench->states[CLIENT_CONNECTING]);
    assert_int_equal(1, bench->fake[1].opens);
    assert_int_equal(7, bench->fake[1].open_session);
    client_status(bench->client, &status);
    assert_int_equal(7, status.session);
    assert_int_equal(1, status.reconnects);
    bench_free(bench);
}

TEST(the_client_leaves_a_replica_that_does_not_answer_the_hello)
{
    struct bench *bench = bench_new(2);
    struct client_timers timers = bench_timers;
    timers.connect_ms = 300;
    bench->fake[0].mute = true;
    bench_client(bench, true, &timers);
    RUN_UNTIL(bench, bench->states[CLIENT_READY] == 1);
    assert_int_equal(1, bench->fake[0].hellos);
    assert_int_equal(1, bench->fake[1].opens);
    bench_free(bench);
}

TEST(the_client_leaves_a_silent_replica_after_the_pong_limit)
{
    struct bench *bench = bench_new(2);
    struct client_timers timers = bench_timers;
    timers.pong_limit_ms = 500;
    bench_client(bench, true, &timers);
    RUN_UNTIL(bench, bench->states[CLIENT_READY] == 1);
    bench->fake[0].mute = true; /* Like a stopped process, it keeps the connection open. */
    struct bench_call *read = bench_read(bench, 0);
    RUN_UNTIL(bench, read->done);
    assert_int_equal(ERR_OK, read->err);
    assert_int_equal(1, bench->fake[1].request_count);
    assert_int_equal(7, bench->fake[1].open_session);
    bench_free(bench);
}

/* The replica may be overloaded by thousands of new clients. Clients that leave it would only slow the others down
 * too. */
TEST(replica_that_answers_late_is_kept_if_no_other_one_answers_sooner)
{
    struct bench *bench = bench_new(2);
    struct client_timers timers = bench_timers;
    timers.pong_limit_ms = 500;
    bench_client(bench, true, &timers);
    RUN_UNTIL(bench, bench->states[CLIENT_READY] == 1);
    bench->fake[0].mute = true;
    bench->fake[1].mute = true;
    /* the client probes the other replica meanwhile */
    RUN_UNTIL(bench, bench->fake[1].hellos == 1);
    uint64_t until_ms = bench->client->probe_next_ms;
    attach_shift(bench->client, 1000); /* This process stood still: that time does not count. */
    assert_int_equal(until_ms + 1000, bench->client->probe_next_ms);
    bench->fake[0].mute = false;
    fake_pong(&bench->fake[0]);
    RUN_UNTIL(bench, !bench->client->is_pong_overdue);
    assert_int_equal(1, bench->states[CLIENT_READY]);
    assert_int_equal(0, bench->client->reconnects);
    assert_null(bench->client->probe);
    bench_free(bench);
}

TEST(the_client_leaves_a_silent_replica_before_the_session_expires)
{
    struct bench *bench = bench_new(2);
    struct client_timers timers = bench_timers;
    timers.pong_limit_ms = BENCH_LIMIT_MS; /* as if the replica had become slow */
    bench->fake[0].timeout_ms = 400;
    bench_client(bench, true, &timers);
    RUN_UNTIL(bench, bench->states[CLIENT_READY] == 1);
    bench->fake[0].mute = bench->fake[1].mute = true;
    RUN_UNTIL(bench, bench->client->is_pong_overdue);
    bench->client->probe_next_ms = UINT64_MAX;
    assert_int_equal(bench->client->silent_since_ms + 200, attach_due_ms(bench->client));
    bench_free(bench);
}

TEST(client_without_calls_pings_as_seldom_as_the_replica_asks)
{
    struct bench *bench = bench_new(1);
    bench->fake[0].ping_ms = BENCH_LIMIT_MS;
    bench->fake[0].timeout_ms = 1200; /* the client pings at least six times per timeout */
    bench_client(bench, true, NULL);
    RUN_UNTIL(bench, bench->client->asked_ping_ms != 0 && bench->states[CLIENT_READY] == 1);
    size_t before = bench->fake[0].pings;
    uint64_t begin_ms = uv_now(&bench->loop);
    RUN_UNTIL(bench, bench->fake[0].pings >= before + 2);
    assert_true(uv_now(&bench->loop) - begin_ms >= 200);
    bench_free(bench);
}

TEST(mounts_spread_over_the_servers_but_begin_with_one_of_their_host)
{
    struct servers servers;
    struct buffer error = {0};
    size_t first[3] = {0};
    for (size_t i = 0; i < 300; i++) {
        assert_int_equal(ERR_OK,
                         servers_parse("db1.invalid,db2.invalid,db3.invalid", &servers, &error));
        servers_spread(&servers);
        first[servers.list[0].address[2] - '1']++;
        servers_done(&servers);
    }
    assert_true(first[0] > 50 && first[1] > 50 && first[2] > 50);
    assert_int_equal(
        ERR_OK, servers_parse("db1.invalid,db2.invalid,127.0.0.1:1,unix:/run/q", &servers, &error));
    servers_spread(&servers);
    assert_string_equal("127.0.0.1:1", servers.list[0].address);
    assert_string_equal("unix:/run/q", servers.list[1].address);
    assert_int_equal(4, servers.count);
    servers_learn(&servers, "DB1.invalid:2181", 16);
    assert_int_equal(4, servers.count);
    servers_learn(&servers, "db1.invalid:2182", 16);
    assert_int_equal(5, servers.count);
    servers_done(&servers);
    buffer_done(&error);
}

TEST(the_client_leaves_a_replica_that_sends_garbage)
{
    struct bench *bench = bench_attached(2);
    fake_bytes(&bench->fake[0], "this is no frame at all.", 24);
    RUN_UNTIL(bench, bench->states[CLIENT_READY] == 2);
    assert_int_equal(1, bench->fake[1].opens);
    bench_free(bench);
}

TEST(an_expired_session_is_reported_and_a_new_one_is_opened)
{
    struct bench *bench = bench_attached(1);
    bench->fake[0].answering = false;
    struct bench_call *sent = bench_write(bench, 0);
    struct bench_call *read = bench_read(bench, 0);
    RUN_UNTIL(bench, bench->fake[0].request_count == 2);
    bench->fake[0].open_err = ERR_SESSION_EXPIRED;
    bench->fake[0].session = 8;
    fake_break(&bench->fake[0]);
    RUN_UNTIL(bench, bench->states[CLIENT_LOST] == 1);
    RUN_UNTIL(bench, sent->done);
    assert_int_equal(ERR_SESSION_EXPIRED, sent->err);
    RUN_UNTIL(bench, bench->states[CLIENT_READY] == 2);
    struct client_status status;
    client_status(bench->client, &status);
    assert_int_equal(8, status.session);
    /* The write is not sent under the new session, the read is asked again. */
    RUN_UNTIL(bench, bench->fake[0].request_count == 3);
    assert_int_equal(WIRE__REQUEST__BODY_LOOKUP, bench->fake[0].request[2].body);
    fake_answer(&bench->fake[0], bench->fake[0].request[2].call, ERR_OK);
    RUN_UNTIL(bench, read->done);
    assert_int_equal(ERR_OK, read->err);
    /* Numbering starts anew. */
    bench_write(bench, 0);
    RUN_UNTIL(bench, bench->fake[0].request_count == 4);
    assert_int_equal(1, bench->fake[0].request[3].sequence);
    bench_free(bench);
}

TEST(answer_that_the_session_expired_ends_all_writes)
{
    struct bench *bench = bench_attached(1);
    bench->fake[0].answering = false;
    struct bench_call *first = bench_write(bench, 0);
    struct bench_call *second = bench_write(bench, 0);
    RUN_UNTIL(bench, bench->fake[0].request_count == 2);
    bench->fake[0].session = 9;
    fake_answer(&bench->fake[0], bench->fake[0].request[0].call, ERR_SESSION_EXPIRED);
    RUN_UNTIL(bench, first->done && second->done);
    assert_int_equal(ERR_SESSION_EXPIRED, first->err);
    assert_int_equal(ERR_SESSION_EXPIRED, second->err);
    RUN_UNTIL(bench, bench->states[CLIENT_READY] == 2);
    assert_int_equal(1, bench->states[CLIENT_LOST]);
    assert_int_equal(0, bench->fake[0].open_session);
    assert_int_equal(2, bench->fake[0].request_count);
    bench_free(bench);
}

TEST(after_a_restore_nothing_is_written_until_the_promises_are_reclaimed)
{
    struct bench *bench = bench_attached(1);
    bench->fake[0].open_err = ERR_SESSION_EXPIRED;
    bench->fake[0].restored = true;
    fake_break(&bench->fake[0]);
    RUN_UNTIL(bench, bench->states[CLIENT_LOST] == 1);
    struct bench_call *waits = bench_write(bench, 0); /* waits for the new session */
    RUN_UNTIL(bench, bench->states[CLIENT_READY] == 2);
    struct bench_call *early = bench_write(bench, 0);
    RUN_UNTIL(bench, waits->done && early->done);
    assert_int_equal(ERR_SESSION_EXPIRED, waits->err);
    assert_int_equal(ERR_SESSION_EXPIRED, early->err);
    assert_int_equal(0, bench->fake[0].request_count);

    const struct client_promise promise = {.ino = 5};
    assert_int_equal(ERR_OK, client_reclaim(bench->client, &promise, 1, bench_reclaimed, bench));
    RUN_UNTIL(bench, bench->fake[0].reclaim_messages == 1);
    fake_reclaimed(&bench->fake[0], bench->fake[0].reclaim_batch);
    RUN_UNTIL(bench, bench->reclaims_ended == 1);
    const struct bench_call *write = bench_write(bench, 0);
    RUN_UNTIL(bench, write->done);
    assert_int_equal(ERR_OK, write->err);
    bench_free(bench);
}

TEST(moved_session_is_attached_again_and_the_write_repeated)
{
    struct bench *bench = bench_attached(1);
    bench->fake[0].answering = false;
    struct bench_call *write = bench_write(bench, 0);
    RUN_UNTIL(bench, bench->fake[0].request_count == 1);
    fake_answer(&bench->fake[0], bench->fake[0].request[0].call, ERR_SESSION_MOVED);
    RUN_UNTIL(bench, bench->fake[0].request_count == 2);
    assert_int_equal(2, bench->fake[0].opens);
    assert_int_equal(1, bench->fake[0].request[1].sequence);
    fake_answer(&bench->fake[0], bench->fake[0].request[1].call, ERR_OK);
    RUN_UNTIL(bench, write->done);
    assert_int_equal(ERR_OK, write->err);
    bench_free(bench);
}

TEST(lease_grows_only_with_confirmed_pings_and_is_revived_by_an_attach)
{
    struct bench *bench = bench_new(1);
    struct client_status status;
    bench->fake[0].timeout_ms = 2000; /* Lease: 1500 ms. */
    bench_client(bench, true, NULL);
    RUN_UNTIL(bench, bench->states[CLIENT_READY] == 1);
    uint64_t begin_ms = uv_now(&bench->loop);
    RUN_UNTIL(bench, uv_now(&bench->loop) >= begin_ms + 2500);
    client_status(bench->client, &status);
    assert_true(status.lease_valid); /* Confirmed pings kept the lease valid. */
    assert_int_equal(1, bench->fake[0].opens);

    bench->fake[0].confirming = false;
    RUN_UNTIL(bench, (client_status(bench->client, &status), !status.lease_valid));
    assert_int_equal(CLIENT_READY, status.state); /* Reads go on. */
    assert_int_equal(1, bench->fake[0].opens);

    bench->fake[0].confirming = true;
    RUN_UNTIL(bench, bench->states[CLIENT_READY] == 2);
    assert_int_equal(2, bench->fake[0].opens);
    client_status(bench->client, &status);
    assert_true(status.lease_valid);
    bench_free(bench);
}

TEST(session_of_a_process_that_is_gone_is_ended_by_its_key)
{
    struct bench *bench = bench_attached(1);
    struct client_key key;
    client_get_key(bench->client, &key);
    assert_int_equal(7, key.session);
    bench->client->timers.close_ms = 0; /* as if the client were killed */
    client_close(bench->client, bench_closed, bench);
    RUN_UNTIL(bench, bench->closed);

    bench->closed = false;
    size_t requests = bench->fake[0].request_count;
    bench_client_resumes(bench, true, NULL, &key);
    RUN_UNTIL(bench, bench->states[CLIENT_READY] == 2);
    assert_int_equal(2, bench->fake[0].opens);
    assert_int_equal(7, bench->fake[0].open_session);
    client_close(bench->client, bench_closed, bench);
    RUN_UNTIL(bench, bench->closed);
    assert_int_equal(requests + 1, bench->fake[0].request_count);
    assert_int_equal(WIRE__OP__BODY_SESSION_CLOSE, bench->fake[0].request[requests].op);
    bench_free(bench);
}

TEST(resuming_a_session_that_is_gone_reports_the_loss)
{
    struct bench *bench = bench_new(1);
    const struct client_key key = {.session = 9, .password = "0123456789abcde"};
    bench->fake[0].open_err = ERR_SESSION_EXPIRED;
    bench_client_resumes(bench, true, NULL, &key);
    RUN_UNTIL(bench, bench->states[CLIENT_LOST] == 1);
    assert_int_equal(0, bench->states[CLIENT_READY]);
    bench_free(bench);
}

TEST(the_end_of_the_lease_is_reported)
{
    struct bench *bench = bench_attached(1);
    struct client_status status;
    uint64_t now_ms = clock_boottime_ms();
    client_status(bench->client, &status);
    assert_int_equal(10000, status.timeout_ms);
    assert_in_range(status.lease_until_ms, now_ms + 1, now_ms + 7500);
    bench_free(bench);
}

TEST(reads_go_on_without_a_leader_and_grant_nothing)
{
    struct bench *bench = bench_attached(1);
    struct client_status status;
    bench->fake[0].leader = 0;
    fake_break(&bench->fake[0]);
    RUN_UNTIL(bench, bench->fake[0].hellos == 2);
    struct bench_call *read = bench_read(bench, 0);
    struct bench_call *write = bench_write(bench, 0);
    RUN_UNTIL(bench, read->done);
    assert_int_equal(ERR_OK, read->err);
    assert_int_equal(0, read->grant);
    assert_int_equal(0, write->done);
    assert_int_equal(1, bench->fake[0].opens);
    assert_int_equal(2, bench->states[CLIENT_READY]); /* The old session may read. */
    client_status(bench->client, &status);
    assert_int_equal(0, status.leader);
    assert_true(status.stale_since_ms > 0);

    bench->fake[0].leader = 3; /* The next pong reports the leader. */
    RUN_UNTIL(bench, write->done);
    assert_int_equal(ERR_OK, write->err);
    assert_int_equal(2, bench->fake[0].opens);
    assert_int_equal(3, bench->states[CLIENT_READY]);
    client_status(bench->client, &status);
    assert_int_equal(0, status.stale_since_ms);
    bench_free(bench);
}

TEST(client_moves_to_a_replica_that_knows_a_leader)
{
    struct bench *bench = bench_attached(3);
    bench->fake[0].leader = 0;
    bench->fake[1].leader = 0;
    RUN_UNTIL(bench, bench->states[CLIENT_READY] == 2);
    assert_int_equal(1, bench->fake[2].opens);
    assert_int_equal(7, bench->fake[2].open_session);
    bench_free(bench);
}

TEST(a_replica_of_another_ensemble_is_skipped)
{
    struct bench *bench = bench_attached(3);
    bench->fake[1].ensemble = 2;
    fake_break(&bench->fake[0]);
    RUN_UNTIL(bench, bench->states[CLIENT_READY] == 2);
    assert_int_equal(1, bench->fake[1].hellos);
    assert_int_equal(0, bench->fake[1].opens);
    assert_int_equal(7, bench->fake[2].open_session);
    bench_free(bench);
}

TEST(leader_of_another_ensemble_does_not_take_the_client_over)
{
    struct bench *bench = bench_attached(3);
    bench->fake[1].ensemble = 2;
    bench->fake[0].leader = 0;
    bench->fake[2].leader = 0;
    RUN_UNTIL(bench, bench->fake[1].hellos >= 2 && bench->fake[2].hellos >= 2);
    assert_int_equal(0, bench->fake[1].opens);
    assert_int_equal(1, bench->fake[0].connections);
    struct bench_call *read = bench_read(bench, 0);
    RUN_UNTIL(bench, read->done);
    assert_int_equal(ERR_OK, read->err);
    bench_free(bench);
}

TEST(replica_that_knows_no_leader_keeps_the_attach_waiting)
{
    struct bench *bench = bench_attached(1);
    bench->fake[0].open_err = ERR_NO_LEADER;
    fake_break(&bench->fake[0]);
    RUN_UNTIL(bench, bench->fake[0].opens == 2);
    RUN_UNTIL(bench, bench->fake[0].opens == 3); /* The next pong names a leader. */
    bench->fake[0].open_err = 0;
    RUN_UNTIL(bench, bench->states[CLIENT_READY] >= 2 && bench->client->phase == PHASE_OPENED);
    assert_int_equal(2, bench->fake[0].connections);
    bench_free(bench);
}

/* The replica may have been restored to older data, so it must check against the client's earlier knowledge. */
TEST(marks_are_learned_only_while_attached)
{
    struct bench *bench = bench_attached(1);
    bench->fake[0].mark = 5;
    RUN_UNTIL(bench, bench->client->mark == 5);
    bench->fake[0].mark = 6;
    bench->fake[0].leader = 0;
    fake_break(&bench->fake[0]);
    RUN_UNTIL(bench, bench->fake[0].hellos == 2);
    size_t pings = bench->fake[0].pings;
    RUN_UNTIL(bench, bench->fake[0].pings > pings + 1);
    bench->fake[0].leader = 3; /* The next pong reports the leader. */
    RUN_UNTIL(bench, bench->fake[0].opens == 2);
    assert_int_equal(5, bench->fake[0].open_mark);
    RUN_UNTIL(bench, bench->client->mark == 6);
    bench_free(bench);
}

TEST(events_are_delivered_in_order_and_advance_zxid_seen)
{
    struct bench *bench = bench_attached(1);
    fake_event(&bench->fake[0], 900, 1);
    fake_event(&bench->fake[0], 901, 2);
    RUN_UNTIL(bench, bench->events == 2);
    assert_int_equal(901, bench->last_event_zxid);
    struct bench_call *read = bench_read(bench, 0);
    RUN_UNTIL(bench, read->done);
    assert_int_equal(901, bench->fake[0].request[0].zxid_seen);
    fake_break(&bench->fake[0]);
    RUN_UNTIL(bench, bench->states[CLIENT_READY] == 2);
    assert_int_equal(901, bench->fake[0].open_zxid_seen);
    bench_free(bench);
}

TEST(the_forgets_of_a_turn_are_sent_in_one_message)
{
    struct bench *bench = bench_attached(1);
    for (uint64_t ino = 1; ino <= 5; ino++) {
        client_forget(bench->client, ino, 3);
    }
    RUN_UNTIL(bench, bench->fake[0].forget_nodes == 5);
    assert_int_equal(1, bench->fake[0].forget_messages);
    bench_free(bench);
}

TEST(forgets_do_not_outlive_their_connection)
{
    struct bench *bench = bench_attached(1);
    fake_break(&bench->fake[0]);
    RUN_UNTIL(bench, bench->states[CLIENT_CONNECTING] == 1);
    client_forget(bench->client, 1, 3);
    RUN_UNTIL(bench, bench->states[CLIENT_READY] == 2);
    struct bench_call *read = bench_read(bench, 0);
    RUN_UNTIL(bench, read->done);
    assert_int_equal(0, bench->fake[0].forget_messages);
    bench_free(bench);
}

TEST(reclaim_ends_when_all_its_parts_are_answered)
{
    struct bench *bench = bench_attached(1);
    size_t count = NODES_PER_MESSAGE * 5 + 1;
    struct client_promise *promises = calloc(count, sizeof *promises);
    assert_non_null(promises);
    assert_int_equal(ERR_OK,
                     client_reclaim(bench->client, promises, count, bench_reclaimed, bench));
    assert_int_equal(ERR_BUSY,
                     client_reclaim(bench->client, promises, count, bench_reclaimed, bench));
    free(promises); /* client_reclaim has copied them. */
    RUN_UNTIL(bench, bench->fake[0].reclaim_messages == RECLAIMS_IN_FLIGHT);
    for (uint64_t batch = 1; batch <= 6; batch++) {
        assert_int_equal(0, bench->reclaims_ended);
        RUN_UNTIL(bench, bench->fake[0].reclaim_batch >= batch);
        fake_reclaimed(&bench->fake[0], batch);
    }
    RUN_UNTIL(bench, bench->reclaims_ended == 1);
    assert_int_equal(ERR_OK, bench->reclaim_err);
    assert_int_equal(count, bench->fake[0].reclaim_nodes);
    bench_free(bench);
}

TEST(reclaim_ends_with_the_connection)
{
    struct bench *bench = bench_attached(1);
    struct client_promise promise = {.ino = 4, .zxid = 2};
    assert_int_equal(ERR_OK, client_reclaim(bench->client, &promise, 1, bench_reclaimed, bench));
    RUN_UNTIL(bench, bench->fake[0].reclaim_messages == 1);
    fake_break(&bench->fake[0]);
    RUN_UNTIL(bench, bench->reclaims_ended == 1);
    assert_int_equal(ERR_CLOSED, bench->reclaim_err);
    assert_int_equal(ERR_CLOSED,
                     client_reclaim(bench->client, &promise, 1, bench_reclaimed, bench));
    bench_free(bench);
}

TEST(close_ends_the_session_and_all_calls)
{
    struct bench *bench = bench_attached(1);
    bench->fake[0].answering = false;
    struct bench_call *write = bench_write(bench, 0);
    struct bench_call *read = bench_read(bench, 0);
    RUN_UNTIL(bench, bench->fake[0].request_count == 2);
    client_close(bench->client, bench_closed, bench);
    RUN_UNTIL(bench, bench->fake[0].request_count == 3);
    assert_int_equal(WIRE__OP__BODY_SESSION_CLOSE, bench->fake[0].request[2].op);
    assert_int_equal(0, bench->fake[0].request[2].sequence);
    assert_false(bench->closed);
    fake_answer(&bench->fake[0], bench->fake[0].request[2].call, ERR_OK);
    RUN_UNTIL(bench, bench->closed);
    assert_int_equal(ERR_CLOSED, write->err);
    assert_int_equal(ERR_CLOSED, read->err);
    bench_free(bench);
}

TEST(close_does_not_wait_for_a_silent_replica)
{
    struct bench *bench = bench_new(1);
    struct client_timers timers = bench_timers;
    timers.close_ms = 30;
    bench_client(bench, true, &timers);
    RUN_UNTIL(bench, bench->states[CLIENT_READY] == 1);
    bench->fake[0].mute = true;
    client_close(bench->client, bench_closed, bench);
    RUN_UNTIL(bench, bench->closed);
    bench_free(bench);
}

TEST(close_works_while_connecting)
{
    struct bench *bench = bench_new(1);
    bench->fake[0].mute = true;
    bench_client(bench, true, NULL);
    RUN_UNTIL(bench, bench->fake[0].hellos == 1);
    client_close(bench->client, bench_closed, bench);
    RUN_UNTIL(bench, bench->closed);
    bench_free(bench);
}
