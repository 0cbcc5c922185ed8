/* SPDX-License-Identifier: Apache-2.0
 *
 * A client with fake replicas: the fixture of the tests of fs/client. A test program includes this file once.
 */
#pragma once

#include <inttypes.h>
#include <unistd.h>

#include "common/base/logging.h"
#include "fs/client/client_internal.h"
#include "tests/lib/fake_replica.h"
#include "tests/lib/files.h"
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

static struct bench {
    uv_loop_t loop;
    uv_timer_t limit;
    char dir[64];
    struct fake_replica fake[BENCH_FAKES];
    size_t compared[BENCH_FAKES];  /* the requests that expect_requests has seen */
    struct client_options options; /* A test may change these and the timers before bench_start. */
    struct client_timers timers;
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
} bench;

/* The replicas, in the order of the client's list. */
static struct fake_replica *const first = &bench.fake[0];
static struct fake_replica *const second = &bench.fake[1];
static struct fake_replica *const third = &bench.fake[2];

/* Runs the loop until the condition holds. */
#define RUN_UNTIL(condition)                                                               \
    do {                                                                                   \
        assert_int_equal(uv_timer_start(&bench.limit, bench_limit, BENCH_LIMIT_MS, 0), 0); \
        while (!(condition)) {                                                             \
            (void)uv_run(&bench.loop, UV_RUN_ONCE);                                        \
            if (!uv_is_active((uv_handle_t *)&bench.limit)) {                              \
                fail_msg("line %d: did not happen: %s", __LINE__, #condition);             \
            }                                                                              \
        }                                                                                  \
    } while (0)

/* Waits until the client has become ready `count` times in all. */
#define wait_ready(count) RUN_UNTIL(bench.states[CLIENT_READY] == (count))

/* Waits until the call ends, and checks its result. */
#define expect_end(call, result)                  \
    do {                                          \
        const struct bench_call *ending = (call); \
        RUN_UNTIL(ending->done);                  \
        assert_int_equal(ending->err, result);    \
    } while (0)

/* Waits for further requests at a replica, and compares all requests since the last comparison with `text`. A request
 * with a sequence number shows that number, as in "lookup; write 1; cancel 2 of 1". */
#define expect_requests(replica, text)                      \
    do {                                                    \
        RUN_UNTIL(bench_has_requests(replica, text));       \
        assert_string_equal(bench_requests(replica), text); \
    } while (0)

static inline bool bench_has_requests(const struct fake_replica *fake, const char *text)
{
    size_t count = text[0] != '\0' ? 1 : 0;
    for (const char *at = text; *at != '\0'; at++) {
        count += *at == ';' ? 1 : 0;
    }
    return fake->request_count >= bench.compared[fake - bench.fake] + count;
}

static inline const char *bench_requests(const struct fake_replica *fake)
{
    static char text[256];
    text[0] = '\0';
    for (size_t *i = &bench.compared[fake - bench.fake]; *i < fake->request_count; ++*i) {
        size_t len = strlen(text);
        (void)snprintf(text + len, sizeof text - len, "%s%s", len > 0 ? "; " : "",
                       fake->request[*i].text);
    }
    return text;
}

/* Only wakes the loop: RUN_UNTIL then sees that the timer has stopped. */
static inline void bench_limit(uv_timer_t *timer)
{
    (void)timer;
}

static inline void bench_event(void *arg, const Wire__Event *event)
{
    (void)arg;
    bench.events++;
    bench.last_event_zxid = event->zxid;
}

static inline void bench_state(void *arg, enum client_state state)
{
    (void)arg;
    bench.states[state]++;
}

static inline void bench_closed(void *arg)
{
    (void)arg;
    bench.closed = true;
}

static inline void bench_done(void *arg, enum err err, const Wire__Answer *answer)
{
    struct bench_call *call = arg;
    call->done++;
    call->err = err;
    call->has_answer = answer != NULL;
    call->grant = answer != NULL ? answer->grant : 0;
    call->order = ++bench.ended;
}

/* Makes a client whose list has the first `count` replicas, unless the options have a list. */
static inline void bench_start(size_t count)
{
    struct client_options options = bench.options;
    struct buffer servers = {0};
    struct buffer error = {0};
    for (size_t i = 0; i < count; i++) {
        buffer_printf(&servers, "%sunix:%s", i > 0 ? "," : "", bench.fake[i].path);
    }
    options.servers = options.servers != NULL ? options.servers : (const char *)servers.data;
    options.promises = options.session;
    bench.closed = false;
    assert_int_equal(client_new(&bench.loop, &options, &bench.client, &error), ERR_OK);
    bench.client->timers = bench.timers;
    buffer_done(&servers);
    buffer_done(&error);
}

/* Like bench_start, and waits for the session. */
static inline void bench_attach(size_t count)
{
    bench_start(count);
    wait_ready(1);
}

/* Like bench_attach, but the first replica then answers no request by itself. */
static inline void bench_attach_without_answers(size_t count)
{
    bench_attach(count);
    first->answering = false;
}

static inline void bench_close(void)
{
    client_close(bench.client, bench_closed, NULL);
    RUN_UNTIL(bench.closed);
}

static inline struct bench_call *bench_request(Wire__Request *request, uint32_t timeout_ms)
{
    assert_true(bench.call_count < BENCH_CALLS_MAX);
    struct bench_call *call = &bench.call[bench.call_count++];
    struct call_options options = {.timeout_ms = timeout_ms, .done = bench_done, .arg = call};
    enum err err = ERR_OK;
    call->call = client_call(bench.client, request, &options, &err);
    assert_int_equal(ERR_OK, err);
    assert_non_null(call->call);
    assert_int_equal(0, call->done); /* A call never ends inside client_call. */
    return call;
}

static inline struct bench_call *bench_write(uint32_t timeout_ms)
{
    return bench_request(REQUEST_WRITE(AT("/a"), .append = wire_text("data")), timeout_ms);
}

static inline struct bench_call *bench_read(uint32_t timeout_ms)
{
    return bench_request(REQUEST_LOOKUP(AT("/a")), timeout_ms);
}

static inline int bench_setup(void **state)
{
    (void)state;
    memset(&bench, 0, sizeof bench);
    bench.options = (struct client_options){
        .program = "test", .session = true, .event = bench_event, .state = bench_state};
    /* These timeouts are short enough for tests and long enough for a slow machine. */
    bench.timers = (struct client_timers){.connect_ms = 2000,
                                          .scout_ms = 600000,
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
                                          .close_ms = 1000};
    logging_set_level(LOG_LEVEL_ERROR);
    assert_int_equal(uv_loop_init(&bench.loop), 0);
    assert_int_equal(uv_timer_init(&bench.loop, &bench.limit), 0);
    (void)snprintf(bench.dir, sizeof bench.dir, "/tmp/quorumfs-client-XXXXXX");
    assert_non_null(mkdtemp(bench.dir));
    for (int i = 0; i < BENCH_FAKES; i++) {
        fake_start(&bench.fake[i], &bench.loop, bench.dir, i);
    }
    return 0;
}

static inline int bench_teardown(void **state)
{
    (void)state;
    if (bench.client != NULL && !bench.closed) {
        bench.client->timers.close_ms = 10; /* Not every replica answers. */
        bench_close();
    }
    for (size_t i = 0; i < bench.call_count; i++) {
        assert_int_equal(bench.call[i].done, 1); /* Every call ends exactly once. */
    }
    for (int i = 0; i < BENCH_FAKES; i++) {
        fake_stop(&bench.fake[i]);
    }
    uv_close((uv_handle_t *)&bench.limit, NULL);
    assert_int_equal(uv_run(&bench.loop, UV_RUN_DEFAULT), 0);
    assert_int_equal(uv_loop_close(&bench.loop), 0);
    test_dir_remove(bench.dir);
    return 0;
}

FIXTURE(void, bench_setup, bench_teardown);
