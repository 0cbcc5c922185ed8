/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of streams that dial host names while the name server is slow. This file replaces getaddrinfo:
 * names that begin with "slow" wait until the test lets them go, names that end with "gone" are
 * unknown, and all others have the addresses in `hosts`, in another order each time.
 */
#include <netdb.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <sys/stat.h>

#include "common/base/limits.h"

#include "tests/lib/stream_fixture.h"

struct attempt {
    struct stream *stream; /* NULL: closed */
    bool is_connected;
    char reason[80];
};

struct answer {
    struct addrinfo info[3];
    struct sockaddr_in address[3];
};

static int listener;
static uint16_t port;
static nlink_t threads; /* before the test */
static sem_t may_answer;
/* The addresses of an answer: a digit N stands for 127.0.0.N. Only 1 listens. "" means that all names are unknown. */
static const char *_Atomic hosts;
static atomic_uint calls;   /* calls of getaddrinfo */
static atomic_uint waiting; /* calls that wait for `may_answer` */
static atomic_uint answers; /* results that are not freed yet */

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
int getaddrinfo(const char *host, const char *service, UNUSED const struct addrinfo *hints,
                struct addrinfo **out)
{
    const char *digits = hosts;
    size_t count = strstr(host, "gone") == NULL ? strlen(digits) : 0;
    struct answer *answer = count > 0 ? calloc(1, sizeof(*answer)) : NULL;

    answers += answer != NULL ? 1 : 0;
    unsigned call = calls++;
    if (strncmp(host, "slow", 4) == 0) {
        waiting++;
        (void)sem_wait(&may_answer);
        waiting--;
    }
    if (answer == NULL) {
        return EAI_NONAME;
    }
    for (size_t i = 0; i < count; i++) {
        uint32_t number = (uint32_t)(digits[(call + i) % count] - '0');
        answer->address[i] = loopback((uint16_t)strtoul(service, NULL, 10));
        answer->address[i].sin_addr.s_addr = htonl(INADDR_LOOPBACK - 1 + number);
        answer->info[i] = (struct addrinfo){.ai_addr = (struct sockaddr *)&answer->address[i],
                                            .ai_addrlen = sizeof(answer->address[i]),
                                            .ai_next = i + 1 < count ? &answer->info[i + 1] : NULL};
    }
    *out = answer->info;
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
    /* Tests dial until a lookup thread has run. On a busy machine they would fill the backlog. */
    (void)close(accept(listener, NULL, NULL));
    stream_note_worked(attempt->stream);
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
    ITERATION_UNTIL(attempt.stream == NULL);
    return attempt;
}

/* Dials, and times out while `count` lookups wait for the name server. */
static void dial_and_give_up(const char *host, unsigned count)
{
    struct attempt attempt;

    dial(&attempt, host);
    ITERATION_UNTIL(waiting == count);
    stream_close(attempt.stream);
    ITERATION_UNTIL(attempt.stream == NULL);
}

static void answer_all(void)
{
    for (unsigned count = waiting; count > 0; count--) {
        assert_int_equal(sem_post(&may_answer), 0);
    }
    ITERATION_UNTIL(waiting == 0);
}

static nlink_t count_threads(void)
{
    struct stat tasks;

    assert_int_equal(stat("/proc/self/task", &tasks), 0);
    return tasks.st_nlink;
}

static int setup(UNUSED void **state)
{
    threads = count_threads();
    calls = 0;
    hosts = "1";
    listener = reserve_port(&port);
    assert_int_equal(listen(listener, 64), 0);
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
    ITERATION_UNTIL(answers == 0 && count_threads() <= threads);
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
    ITERATION_UNTIL(attempts[0].stream == NULL && attempts[1].stream == NULL);
    assert_true(attempts[0].is_connected && attempts[1].is_connected);
    assert_int_equal(calls, 1);
}

TEST_F(a_known_address_is_used_while_the_name_server_is_silent)
{
    dial_and_give_up("slow", 1);
    answer_all();
    ITERATION_UNTIL(dial_to_the_end("slow").is_connected && waiting == 1);
    assert_true(dial_to_the_end("slow").is_connected);
}

TEST_F(the_address_that_worked_outlives_missing_and_wrong_answers)
{
    assert_true(dial_to_the_end("name").is_connected);
    hosts = "";
    for (int i = 0; i < 3; i++) {
        assert_true(dial_to_the_end("name").is_connected);
    }
    hosts = "2";
    ITERATION_UNTIL(!dial_to_the_end("name").is_connected);
    assert_true(dial_to_the_end("name").is_connected);
}

TEST_F(all_addresses_are_tried_whatever_their_order_and_the_one_that_works_stays_first)
{
    hosts = "231";
    assert_false(dial_to_the_end("name").is_connected);
    assert_false(dial_to_the_end("name").is_connected);
    for (int i = 0; i < 4; i++) {
        assert_true(dial_to_the_end("name").is_connected);
    }
}

TEST_F(a_name_that_has_moved_is_followed)
{
    hosts = "2";
    assert_false(dial_to_the_end("name").is_connected);
    hosts = "1";
    ITERATION_UNTIL(dial_to_the_end("name").is_connected);
}

TEST_F(kept_addresses_serve_the_next_process)
{
    static struct lookup_record kept[LOOKUPS_MAX];

    hub.lookups.kept = kept;
    assert_true(dial_to_the_end("name").is_connected);
    lookup_list_done(&hub.lookups);
    hosts = "";
    assert_true(dial_to_the_end("name").is_connected);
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
