/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of streams that dial host names while the name server is slow. This file replaces getaddrinfo:
 * names that begin with "slow" wait until the test lets them go, names that end with "gone" are
 * unknown, and all others have the address 127.0.0.1.
 */
#include <netdb.h>
#include <semaphore.h>
#include <stdatomic.h>

#include "common/limits.h"

#include "tests/lib/stream_fixture.h"

struct attempt {
    struct stream *stream; /* NULL: closed */
    bool is_connected;
    char reason[80];
};

struct answer {
    struct addrinfo info;
    struct sockaddr_in address;
};

static int listener;
static uint16_t port;
static sem_t may_answer;
static atomic_uint calls;   /* calls of getaddrinfo */
static atomic_uint waiting; /* calls that wait for `may_answer` */
static atomic_uint answers; /* results that are not freed yet */

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
int getaddrinfo(const char *host, const char *service, UNUSED const struct addrinfo *hints,
                struct addrinfo **out)
{
    struct answer *answer = strstr(host, "gone") == NULL ? calloc(1, sizeof(*answer)) : NULL;

    answers += answer != NULL ? 1 : 0;
    calls++;
    if (strncmp(host, "slow", 4) == 0) {
        waiting++;
        (void)sem_wait(&may_answer);
        waiting--;
    }
    if (answer == NULL) {
        return EAI_NONAME;
    }
    answer->address = loopback((uint16_t)strtoul(service, NULL, 10));
    answer->info.ai_addr = (struct sockaddr *)&answer->address;
    *out = &answer->info;
    return 0;
}

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
void freeaddrinfo(struct addrinfo *list)
{
    free(list);
    answers--;
}

static void on_connected(void *arg)
{
    struct attempt *attempt = arg;

    attempt->is_connected = true;
    stream_close(attempt->stream);
}

static void on_broken(void *arg, enum stream_break what, const char *reason)
{
    struct attempt *attempt = arg;

    assert_int_equal(what, STREAM_CONNECT_FAILED);
    (void)snprintf(attempt->reason, sizeof(attempt->reason), "%s", reason);
    stream_close(attempt->stream);
}

static void on_closed(void *arg)
{
    struct attempt *attempt = arg;

    attempt->stream = NULL;
}

static void dial(struct attempt *attempt, const char *host)
{
    static const struct stream_events events = {
        .connected = on_connected, .broken = on_broken, .closed = on_closed};
    const struct stream_target target = {.host = host, .port = port};

    *attempt = (struct attempt){.stream = stream_dial(&hub, &target, &events, attempt)};
    assert_non_null(attempt->stream);
}

static struct attempt dial_to_the_end(const char *host)
{
    struct attempt attempt;

    dial(&attempt, host);
    TURN_UNTIL(attempt.stream == NULL);
    return attempt;
}

/* Dials, and times out while `count` lookups wait for the name server. */
static void dial_and_give_up(const char *host, unsigned count)
{
    struct attempt attempt;

    dial(&attempt, host);
    TURN_UNTIL(waiting == count);
    stream_close(attempt.stream);
    TURN_UNTIL(attempt.stream == NULL);
}

static void answer_all(void)
{
    for (unsigned count = waiting; count > 0; count--) {
        assert_int_equal(sem_post(&may_answer), 0);
    }
    TURN_UNTIL(waiting == 0);
}

static int setup(UNUSED void **state)
{
    calls = 0;
    listener = reserve_port(&port);
    assert_int_equal(listen(listener, 8), 0);
    assert_int_equal(sem_init(&may_answer, 0, 0), 0);
    streams_init();
    return 0;
}

/* The hub ends without waiting for the name server, and late answers are freed. */
static int teardown(UNUSED void **state)
{
    stream_hub_done(&hub);
    assert_false(uv_loop_alive(&loop));
    answer_all();
    TURN_UNTIL(answers == 0);
    assert_int_equal(uv_loop_close(&loop), 0);
    (void)close(listener);
    return 0;
}

FIXTURE(void, setup, teardown);

TEST_F(slow_names_do_not_delay_another_name)
{
    dial_and_give_up("slow1", 1);
    dial_and_give_up("slow2", 2);
    dial_and_give_up("slow3", 3);
    assert_true(dial_to_the_end("quick").is_connected);
}

TEST_F(later_attempts_wait_for_the_running_lookup)
{
    struct attempt attempts[2];

    dial_and_give_up("slow", 1);
    dial(&attempts[0], "slow");
    dial(&attempts[1], "slow");
    answer_all();
    TURN_UNTIL(attempts[0].stream == NULL && attempts[1].stream == NULL);
    assert_true(attempts[0].is_connected && attempts[1].is_connected);
    assert_int_equal(calls, 1);
}

TEST_F(an_answer_between_two_attempts_is_used_once)
{
    dial_and_give_up("slow", 1);
    answer_all();
    assert_true(dial_to_the_end("quick").is_connected);
    assert_true(dial_to_the_end("slow").is_connected);
    assert_int_equal(calls, 2);
    dial_and_give_up("slow", 1);
    assert_int_equal(calls, 3);
}

TEST_F(an_unknown_name_is_resolved_again_by_each_attempt)
{
    for (unsigned i = 1; i <= 2 * LOOKUPS_MAX; i++) {
        assert_string_equal(dial_to_the_end("gone").reason, uv_strerror(UV_EAI_NONAME));
        assert_int_equal(calls, i);
    }
}

TEST_F(a_lookup_above_the_maximum_is_refused)
{
    for (unsigned i = 1; i <= LOOKUPS_MAX; i++) {
        dial_and_give_up(formatted("slow%u", i), i);
    }
    assert_string_equal(dial_to_the_end("quick").reason, uv_strerror(UV_EAI_AGAIN));
}
