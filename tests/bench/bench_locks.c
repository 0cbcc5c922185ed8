/* SPDX-License-Identifier: Apache-2.0
 *
 * bench_locks SERVERS flock|range COUNT [PID]...: measures many locks of one session, over the native protocol.
 *
 * Creates COUNT nodes and locks each with its own owner. Then COUNT owners queue for one further lock, and each
 * releases it as soon as it is granted. The grants must come in request order. Finally all owners wait for a read lock
 * and get it together. Prints one line of key=value pairs with the times and the memory of the replicas PID. The memory
 * is measured at the start, while the locks are held, and while the owners wait. Exits with 1 if the order was wrong or
 * a call failed.
 */
#include <err.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/logging.h"
#include "tests/lib/load.h"

#define COUNT_MAX   30000u /* twice this number is below LOCKS_PER_SESSION_MAX */
#define OUTSTANDING 200u   /* calls in flight */
#define SILENCE_MS  60000u /* the program gives up after this long without an answer */

/* Owners 1 to count hold a lock each. The contenders, numbered from 0 to count, share one more lock. */
static struct {
    uv_loop_t loop;
    uv_timer_t silence;
    struct client *client;
    Wire__LockSpace space;
    uint64_t count;
    uint64_t inos[COUNT_MAX + 1];    /* the last node has the contended lock */
    uint64_t tickets[COUNT_MAX + 1]; /* by contender */

    /* The state of call_all(). */
    void (*send)(uint64_t number);
    uint64_t wanted;
    uint64_t sent;
    uint64_t answered;

    /* The state of grant_all(). */
    bool is_shared;
    uint64_t granted;
    uint64_t granted_ns;
    double slowest_ms; /* longest time between two exclusive grants */
} locks;

static double memory_mib(char *const *pids)
{
    uint64_t sum = 0;

    for (; *pids != NULL; pids++) {
        sum += load_resident_bytes(*pids);
    }
    return (double)sum / MIB;
}

/* ---- calls ---- */

static void on_unlocked(void *arg, enum err err, const Wire__Answer *answer)
{
    (void)arg;
    (void)answer;
    if (locks.client != NULL) { /* the close may cancel the last unlock */
        load_check(err);
        uv_update_time(&locks.loop);
        (void)uv_timer_again(&locks.silence);
    }
}

static void continue_calls(enum err err)
{
    on_unlocked(NULL, err, NULL);
    locks.answered++;
    if (locks.sent < locks.wanted) {
        locks.send(locks.sent++);
    }
}

static void on_created(void *ino, enum err err, const Wire__Answer *answer)
{
    continue_calls(err);
    *(uint64_t *)ino = answer->attr->ino;
}

/* Handles the answer to a lock request. `ticket` is NULL if the request must be granted at once. Otherwise the request
 * must wait, and its ticket is stored there. */
static void on_locked(void *ticket, enum err err, const Wire__Answer *answer)
{
    continue_calls(err);
    if (answer->queued != (ticket != NULL)) {
        errx(1, "a free lock made its caller wait, or a held lock did not");
    }
    if (ticket != NULL) {
        *(uint64_t *)ticket = answer->zxid;
    }
}

static void send_lock(uint64_t node, uint64_t owner, Wire__LockType type, uint64_t *ticket)
{
    bool waits = type != WIRE__LOCK_TYPE__LOCK_TYPE_NONE;

    load_call(locks.client,
              REQUEST_LOCK(locks.inos[node], .space = locks.space, .type = type, .owner = owner,
                           .end = UINT64_MAX, .wait = waits),
              waits ? on_locked : on_unlocked, ticket);
}

static void create(uint64_t number)
{
    char name[64];
    int len = snprintf(name, sizeof name, "/lock-%d-%06" PRIu64, (int)uv_os_getpid(), number);

    load_call(
        locks.client,
        REQUEST_CREATE(AT_PATH(name, (size_t)len), .kind = WIRE__KIND__KIND_FILE, .mode = 0644),
        on_created, &locks.inos[number]);
}

static void hold(uint64_t number)
{
    send_lock(number, number + 1, WIRE__LOCK_TYPE__LOCK_TYPE_WRITE, NULL);
}

/* Contender 0 gets the lock, and the others wait. */
static void queue_writer(uint64_t contender)
{
    send_lock(locks.count, locks.count + 1 + contender, WIRE__LOCK_TYPE__LOCK_TYPE_WRITE,
              contender != 0 ? &locks.tickets[contender] : NULL);
}

static void queue_reader(uint64_t contender)
{
    send_lock(locks.count, locks.count + 1 + contender, WIRE__LOCK_TYPE__LOCK_TYPE_READ,
              &locks.tickets[contender]);
}

static void unlock(uint64_t contender)
{
    send_lock(locks.count, locks.count + 1 + contender, WIRE__LOCK_TYPE__LOCK_TYPE_NONE, NULL);
}

static void on_event(void *arg, const Wire__Event *event)
{
    (void)arg;
    if (event->kind != WIRE__EVENT_KIND__EVENT_LOCK_GRANTED) {
        return;
    }
    locks.granted++;
    if (locks.is_shared) {
        return;
    }
    uint64_t now_ns = uv_hrtime();
    double ms = (double)(now_ns - locks.granted_ns) / 1e6;
    locks.slowest_ms = ms > locks.slowest_ms ? ms : locks.slowest_ms;
    locks.granted_ns = now_ns;
    if (event->ticket != locks.tickets[locks.granted] ||
        event->ticket <= locks.tickets[locks.granted - 1]) {
        errx(1, "a lock was granted out of order");
    }
    if (locks.granted < locks.count) {
        unlock(locks.granted);
    }
}

/* ---- steps, which return their seconds ---- */

static double call_all(void (*send)(uint64_t number), uint64_t count)
{
    uint64_t begin_ns = uv_hrtime();

    locks.send = send;
    locks.wanted = count;
    locks.sent = locks.answered = 0;
    while (locks.sent < OUTSTANDING && locks.sent < count) {
        send(locks.sent++);
    }
    while (locks.answered < count) {
        (void)uv_run(&locks.loop, UV_RUN_ONCE);
    }
    return load_ms_since(begin_ns) / 1e3;
}

/* Releases the holder's lock and waits until all waiters have got the lock: together if `is_shared`, else one after
 * another. */
static double grant_all(uint64_t holder, bool is_shared)
{
    uint64_t begin_ns = uv_hrtime();

    locks.is_shared = is_shared;
    locks.granted = 0;
    locks.granted_ns = begin_ns;
    unlock(holder);
    while (locks.granted < locks.count) {
        (void)uv_run(&locks.loop, UV_RUN_ONCE);
    }
    return load_ms_since(begin_ns) / 1e3;
}

static void on_silence(uv_timer_t *timer)
{
    (void)timer;
    errx(1, "no answer for a long time");
}

static void on_closed(void *arg)
{
    uv_close(arg, NULL);
}

int main(int argc, char **argv)
{
    if (argc < 4) {
        errx(2, "usage: bench_locks SERVERS flock|range COUNT [PID]...");
    }
    bool is_flock = strcmp(argv[2], "flock") == 0;
    uint64_t count = load_number(argv[3], 1, COUNT_MAX);
    locks.space =
        is_flock ? WIRE__LOCK_SPACE__LOCK_SPACE_FLOCK : WIRE__LOCK_SPACE__LOCK_SPACE_RANGE;
    locks.count = count;
    logging_set_level(LOG_LEVEL_WARN);
    CHECK(uv_loop_init(&locks.loop) == 0 && uv_timer_init(&locks.loop, &locks.silence) == 0);
    CHECK(uv_timer_start(&locks.silence, on_silence, SILENCE_MS, SILENCE_MS) == 0);
    struct client *client =
        load_connect(&locks.loop, (struct client_options){.event = on_event}, &argv[1], 1, 0);
    locks.client = client;

    (void)call_all(create, count + 1);
    double idle_mib = memory_mib(argv + 4);
    double hold_s = call_all(hold, count);
    double held_mib = memory_mib(argv + 4);
    double queue_s = call_all(queue_writer, count + 1);
    double waiting_mib = memory_mib(argv + 4);
    double pass_s = grant_all(0, false);
    (void)call_all(queue_reader, count);
    double share_s = grant_all(count, true);

    locks.client = NULL;
    client_close(client, on_closed, &locks.silence);
    (void)uv_run(&locks.loop, UV_RUN_DEFAULT);
    (void)printf("locks=%" PRIu64 " space=%s hold_per_s=%.0f queue_per_s=%.0f pass_s=%.2f "
                 "pass_us=%.0f pass_slowest_ms=%.1f share_s=%.3f rss_mib=%.0f rss_held_mib=%.0f "
                 "rss_waiting_mib=%.0f\n",
                 count, is_flock ? "flock" : "range", (double)count / hold_s,
                 (double)count / queue_s, pass_s, pass_s / (double)count * 1e6, locks.slowest_ms,
                 share_s, idle_mib, held_mib, waiting_mib);
    return 0;
}
