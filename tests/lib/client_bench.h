/* SPDX-License-Identifier: Apache-2.0
 *
 * A client with fake replicas, for the tests of fs/client. A test program includes this file once.
 */
#pragma once

#include <unistd.h>

#include "common/logging.h"
#include "fs/client/client_internal.h"
#include "tests/lib/fake_replica.h"
#include "tests/lib/messages.h"
#include "tests/lib/test.h"

#define BENCH_FAKES     3
#define BENCH_CALLS_MAX 512u
#define BENCH_LIMIT_MS  10000u

/* The outcome of one call. */
struct bench_call {
    struct call *call;
    size_t done; /* how often the call has ended; must reach 1 */
    enum err err;
    bool has_answer;
    uint64_t grant;
    size_t order; /* its place in the order of endings, from 1 */
};

struct bench {
    uv_loop_t loop;
    uv_timer_t limit;
    bool too_late;
    char folder[64];
    struct fake_replica fake[BENCH_FAKES];
    int fakes;
    struct client *client;
    struct bench_call call[BENCH_CALLS_MAX];
    size_t call_count;
    size_t ended;
    size_t states[3]; /* how often each state was reported */
    size_t events;
    uint64_t last_event_zxid;
    enum err reclaim_err;
    size_t reclaims_ended;
    bool closed;
};

/* Runs the loop until the condition holds. */
#define RUN_UNTIL(bench, condition)                                            \
    do {                                                                       \
        bench_limit(bench);                                                    \
        while (!(condition)) {                                                 \
            (void)uv_run(&(bench)->loop, UV_RUN_ONCE);                         \
            if ((bench)->too_late) {                                           \
                fail_msg("line %d: did not happen: %s", __LINE__, #condition); \
            }                                                                  \
        }                                                                      \
    } while (0)

/* These timeouts are short enough for tests and long enough for a slow machine. */
static const struct client_timers bench_timers = {
    .connect_ms = 2000,
    .open_ms = 2000,
    .ping_ms = 20,
    .ping_busy_ms = 10,
    .pong_limit_ms = 2000,
    .backoff_min_ms = 1,
    .backoff_max_ms = 10,
    .refused_min_ms = 1,
    .refused_max_ms = 10,
    .probe_after_ms = 10,
    .probe_ms = 10,
    .cancel_ms = 2000,
    .close_ms = 1000,
};

static inline void bench_too_late(uv_timer_t *timer)
{
    struct bench *bench = timer->data;
    bench->too_late = true;
}

static inline void bench_limit(struct bench *bench)
{
    assert_int_equal(0, uv_timer_start(&bench->limit, bench_too_late, BENCH_LIMIT_MS, 0));
}

static inline void bench_event(void *arg, const Wire__Event *event)
{
    struct bench *bench = arg;
    bench->events++;
    bench->last_event_zxid = event->zxid;
}

static inline void bench_state(void *arg, enum client_state state)
{
    struct bench *bench = arg;
    bench->states[state]++;
}

static inline void bench_closed(void *arg)
{
    struct bench *bench = arg;
    bench->closed = true;
}

static inline void bench_reclaimed(void *arg, enum err err)
{
    struct bench *bench = arg;
    bench->reclaim_err = err;
    bench->reclaims_ended++;
}

/* Only one bench exists at a time, so calls need no pointer to it. */
static struct bench *the_bench;

static inline void bench_done(void *arg, enum err err, const Wire__Answer *answer)
{
    struct bench_call *call = arg;
    call->done++;
    call->err = err;
    call->has_answer = answer != NULL;
    call->grant = answer != NULL ? answer->grant : 0;
    call->order = ++the_bench->ended;
}

/* Makes `fakes` replicas. The test configures them and then calls bench_client. */
static inline struct bench *bench_new(int fakes)
{
    struct bench *bench = calloc(1, sizeof *bench);
    assert_non_null(bench);
    logging_set_level(LOG_LEVEL_ERROR);
    assert_int_equal(0, uv_loop_init(&bench->loop));
    assert_int_equal(0, uv_timer_init(&bench->loop, &bench->limit));
    bench->limit.data = bench;
    (void)snprintf(bench->folder, sizeof bench->folder, "/tmp/quorumfs-client-XXXXXX");
    assert_non_null(mkdtemp(bench->folder));
    for (bench->fakes = 0; bench->fakes < fakes; bench->fakes++) {
        fake_start(&bench->fake[bench->fakes], &bench->loop, bench->folder, bench->fakes);
    }
    the_bench = bench;
    return bench;
}

static inline void bench_client_resumes(struct bench *bench, bool session,
                                        const struct client_timers *timers,
                                        const struct client_key *resume)
{
    struct buffer servers = {0};
    struct buffer error = {0};
    for (int i = 0; i < bench->fakes; i++) {
        assert_int_equal(
            ERR_OK, buffer_printf(&servers, "%sunix:%s", i > 0 ? "," : "", bench->fake[i].path));
    }
    struct client_options options = {.servers = (const char *)servers.data,
                                     .program = "test",
                                     .session = session,
                                     .promises = session,
                                     .resume = resume,
                                     .event = bench_event,
                                     .state = bench_state,
                                     .arg = bench};
    assert_int_equal(ERR_OK, client_new(&bench->loop, &options, &bench->client, &error));
    client_set_timers(bench->client, timers != NULL ? timers : &bench_timers);
    buffer_done(&servers);
    buffer_done(&error);
}

static inline void bench_client(struct bench *bench, bool session,
                                const struct client_timers *timers)
{
    bench_client_resumes(bench, session, timers, /* resume */ NULL);
}

static inline struct bench_call *bench_request(struct bench *bench, Wire__Request *request,
                                               uint32_t timeout_ms)
{
    assert_true(bench->call_count < BENCH_CALLS_MAX);
    struct bench_call *call = &bench->call[bench->call_count++];
    struct call_options options = {.timeout_ms = timeout_ms, .done = bench_done, .arg = call};
    enum err err = ERR_OK;
    call->call = client_call(bench->client, request, &options, &err);
    assert_int_equal(ERR_OK, err);
    assert_non_null(call->call);
    assert_int_equal(0, call->done); /* A call never ends inside client_call. */
    return call;
}

static inline struct bench_call *bench_write(struct bench *bench, uint32_t timeout_ms)
{
    return bench_request(bench, REQUEST_WRITE(AT("/a"), .append = wire_bytes("data", 4)),
                         timeout_ms);
}

static inline struct bench_call *bench_read(struct bench *bench, uint32_t timeout_ms)
{
    return bench_request(bench, REQUEST_LOOKUP(AT("/a")), timeout_ms);
}

/* A client with a session at the first replica. */
static inline struct bench *bench_attached(int fakes)
{
    struct bench *bench = bench_new(fakes);
    bench_client(bench, true, NULL);
    RUN_UNTIL(bench, bench->states[CLIENT_READY] == 1);
    return bench;
}

static inline void bench_free(struct bench *bench)
{
    if (bench->client != NULL && !bench->closed) {
        bench->client->timers.close_ms = 10; /* Not every fake answers. */
        client_close(bench->client, bench_closed, bench);
        RUN_UNTIL(bench, bench->closed);
    }
    for (size_t i = 0; i < bench->call_count; i++) {
        assert_int_equal(1, bench->call[i].done); /* Every call ends exactly once. */
    }
    for (int i = 0; i < bench->fakes; i++) {
        fake_stop(&bench->fake[i]);
    }
    uv_close((uv_handle_t *)&bench->limit, NULL);
    assert_int_equal(0, uv_run(&bench->loop, UV_RUN_DEFAULT));
    assert_int_equal(0, uv_loop_close(&bench->loop));
    for (int i = 0; i < bench->fakes; i++) {
        (void)unlink(bench->fake[i].path);
    }
    assert_int_equal(0, rmdir(bench->folder));
    free(bench);
}
