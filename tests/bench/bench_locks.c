/* SPDX-License-Identifier: Apache-2.0
 *
 * bench_locks SERVERS flock|range COUNT [PID]...: many locks of one session, over the native protocol.
 *
 * Creates COUNT nodes and locks each with its own owner. Then as many owners wait for one more lock. Each releases it
 * at once, and they must get it in the order in which they asked. Finally all wait for a read lock and get it together.
 * Prints one line of key=value: the times, and the memory of the replicas with these pids at the start, with the locks
 * held, and with the owners waiting. Exits with 1 if the order was wrong or a call failed.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <uv.h>

#include "common/check.h"
#include "common/logging.h"
#include "common/parse.h"
#include "fs/client/client.h"

#define COUNT_MAX       60000u /* below LOCKS_PER_SESSION_MAX */
#define OUTSTANDING     200u   /* calls in flight */
#define CALL_TIMEOUT_MS 60000u
#define NO_NUMBER       UINT64_MAX /* for an unlock: events report its effect */
#define STILL_MS        60000u     /* without an answer: it hangs */

enum phase {
    PHASE_CREATE,
    PHASE_HOLD,
    PHASE_QUEUE, /* item 0 gets the lock, the others wait */
    PHASE_PASS,
    PHASE_READERS, /* the last one has it, the others wait to read */
    PHASE_SHARE,
    PHASE_CLOSE,
};

struct locks {
    uv_loop_t loop;
    uv_timer_t still;
    struct client *client;
    Wire__LockSpace space;
    uint64_t count;
    char *const *pids;
    enum phase phase;
    uint64_t sent;
    uint64_t answered;
    uint64_t granted;
    uint64_t begun_ns;
    double seconds[PHASE_CLOSE];
    double slowest_ms; /* from one grant to the next, in PHASE_PASS */
    uint64_t granted_ns;
    double mib[3];
    uint64_t *inos;    /* count + 1: the last one is waited for */
    uint64_t *tickets; /* in the order in which they asked */
};

static struct locks locks;

static void die(const char *what)
{
    (void)fprintf(stderr, "bench_locks: %s\n", what);
    exit(1);
}

static void check(enum err err)
{
    if (err != ERR_OK) {
        die(err_name(err));
    }
}

/* The sum of VmRSS of the replicas, in MiB. */
static double memory_mib(void)
{
    double sum = 0;
    for (char *const *pid = locks.pids; *pid != NULL; pid++) {
        char text[64];
        (void)snprintf(text, sizeof text, "/proc/%.20s/status", *pid);
        FILE *file = fopen(text, "r");
        while (file != NULL && fgets(text, sizeof text, file) != NULL) {
            if (strncmp(text, "VmRSS:", 6) == 0) {
                sum += (double)strtoul(text + 6, NULL, 10) / 1024.0;
            }
        }
        if (file == NULL) {
            die("no such replica");
        }
        (void)fclose(file);
    }
    return sum;
}

/* ---- calls ---- */

static void answered(void *arg, enum err err, const Wire__Answer *answer);

/* `number` comes back with the answer. */
static void send_op(Wire__Op *op, uint64_t number)
{
    Wire__Request request = WIRE__REQUEST__INIT;
    struct call_options options = {
        .timeout_ms = CALL_TIMEOUT_MS, .done = answered, .arg = (void *)(uintptr_t)number};
    enum err err = ERR_OK;
    request.body_case = WIRE__REQUEST__BODY_OP;
    request.op = op;
    (void)client_call(locks.client, &request, &options, &err);
    check(err);
}

static void send_create(uint64_t number)
{
    char name[64];
    Wire__Address at = WIRE__ADDRESS__INIT;
    Wire__CreateOp create = WIRE__CREATE_OP__INIT;
    Wire__Op op = WIRE__OP__INIT;
    int len = snprintf(name, sizeof name, "/lock-%d-%06" PRIu64, (int)uv_os_getpid(), number);
    at.path = wire_bytes(name, (size_t)len);
    create.at = &at;
    create.kind = WIRE__KIND__KIND_FILE;
    create.mode = 0644;
    create.ephemeral = false;
    op.body_case = WIRE__OP__BODY_CREATE;
    op.create = &create;
    send_op(&op, number);
}

static void send_lock(uint64_t ino, Wire__LockType type, uint64_t owner)
{
    Wire__LockOp lock = WIRE__LOCK_OP__INIT;
    Wire__Op op = WIRE__OP__INIT;
    lock.ino = ino;
    lock.space = locks.space;
    lock.type = type;
    lock.owner = owner;
    lock.end = UINT64_MAX;
    lock.wait = type != WIRE__LOCK_TYPE__LOCK_TYPE_NONE;
    op.body_case = WIRE__OP__BODY_LOCK;
    op.lock = &lock;
    send_op(&op, type != WIRE__LOCK_TYPE__LOCK_TYPE_NONE ? owner - 1 : NO_NUMBER);
}

/* Owners are numbered from 1; those of the second lock after those of the first. */
static void send_next(void)
{
    uint64_t number = locks.sent++;
    switch (locks.phase) {
    case PHASE_CREATE:
        send_create(number);
        break;
    case PHASE_HOLD:
        send_lock(locks.inos[number], WIRE__LOCK_TYPE__LOCK_TYPE_WRITE, number + 1);
        break;
    case PHASE_QUEUE:
        send_lock(locks.inos[locks.count], WIRE__LOCK_TYPE__LOCK_TYPE_WRITE,
                  locks.count + 1 + number);
        break;
    case PHASE_READERS:
        send_lock(locks.inos[locks.count], WIRE__LOCK_TYPE__LOCK_TYPE_READ,
                  locks.count + 1 + number);
        break;
    case PHASE_PASS:
    case PHASE_SHARE:
    case PHASE_CLOSE:
        break;
    }
}

static void give_back(uint64_t number)
{
    send_lock(locks.inos[locks.count], WIRE__LOCK_TYPE__LOCK_TYPE_NONE, locks.count + 1 + number);
}

/* Returns the number of calls in this phase. The contended lock adds one node and one owner. */
static uint64_t wanted(void)
{
    return locks.phase == PHASE_HOLD || locks.phase == PHASE_READERS ? locks.count
                                                                     : locks.count + 1;
}

static bool is_to_wait(uint64_t number)
{
    return locks.phase == PHASE_READERS || (locks.phase == PHASE_QUEUE && number != locks.count);
}

static void begin(enum phase phase)
{
    locks.phase = phase;
    locks.begun_ns = uv_hrtime();
    locks.sent = 0;
    locks.answered = 0;
    if (phase == PHASE_PASS || phase == PHASE_SHARE) {
        locks.granted = 0;
        locks.granted_ns = locks.begun_ns;
        give_back(phase == PHASE_PASS ? 0 : locks.count);
        return;
    }
    while (locks.sent < OUTSTANDING && locks.sent < wanted()) {
        send_next();
    }
}

static void closed(void *arg)
{
    (void)arg;
    uv_close((uv_handle_t *)&locks.still, NULL);
}

static void end_phase(void)
{
    locks.seconds[locks.phase] = (double)(uv_hrtime() - locks.begun_ns) * 1e-9;
    switch (locks.phase) {
    case PHASE_CREATE:
        locks.mib[0] = memory_mib();
        begin(PHASE_HOLD);
        break;
    case PHASE_HOLD:
        locks.mib[1] = memory_mib();
        begin(PHASE_QUEUE);
        break;
    case PHASE_QUEUE:
        locks.mib[2] = memory_mib();
        begin(PHASE_PASS);
        break;
    case PHASE_PASS:
        begin(PHASE_READERS);
        break;
    case PHASE_READERS:
        begin(PHASE_SHARE);
        break;
    case PHASE_SHARE:
        locks.phase = PHASE_CLOSE;
        client_close(locks.client, closed, NULL);
        break;
    case PHASE_CLOSE:
        break;
    }
}

static void answered(void *arg, enum err err, const Wire__Answer *answer)
{
    uint64_t number = (uint64_t)(uintptr_t)arg;
    if (locks.phase == PHASE_CLOSE) {
        return;
    }
    check(err);
    uv_update_time(&locks.loop);
    (void)uv_timer_again(&locks.still);
    if (number == NO_NUMBER) {
        return;
    }
    if (locks.phase == PHASE_CREATE) {
        locks.inos[number] = answer->attr->ino;
    } else if (answer->queued != is_to_wait(number)) {
        die("a free lock made its caller wait, or a held lock did not");
    }
    if (answer->queued && locks.phase == PHASE_QUEUE) {
        locks.tickets[number - locks.count] = answer->zxid;
    }
    if (++locks.answered == wanted()) {
        end_phase();
    } else if (locks.sent < wanted()) {
        send_next();
    }
}

static void on_event(void *arg, const Wire__Event *event)
{
    (void)arg;
    if (event->kind != WIRE__EVENT_KIND__EVENT_LOCK_GRANTED) {
        return;
    }
    if (locks.phase == PHASE_SHARE) {
        if (++locks.granted == locks.count) {
            end_phase();
        }
        return;
    }
    uint64_t now_ns = uv_hrtime();
    double ms = (double)(now_ns - locks.granted_ns) * 1e-6;
    locks.slowest_ms = ms > locks.slowest_ms ? ms : locks.slowest_ms;
    locks.granted_ns = now_ns;
    locks.granted++;
    if (event->ticket != locks.tickets[locks.granted]) {
        die("a lock was granted out of order");
    }
    if (locks.granted == locks.count) {
        end_phase();
    } else {
        give_back(locks.granted);
    }
}

static void on_state(void *arg, enum client_state state)
{
    (void)arg;
    if (state == CLIENT_READY && locks.inos[0] == 0 && locks.sent == 0) {
        begin(PHASE_CREATE);
    }
}

static void on_still(uv_timer_t *timer)
{
    (void)timer;
    die("no answer for a long time");
}

static void report(void)
{
    double count = (double)locks.count;
    for (uint64_t i = 2; i <= locks.count; i++) {
        if (locks.tickets[i] <= locks.tickets[i - 1]) {
            die("tickets do not grow");
        }
    }
    (void)printf("locks=%" PRIu64 " space=%s hold_per_s=%.0f queue_per_s=%.0f pass_s=%.2f "
                 "pass_us=%.0f pass_slowest_ms=%.1f share_s=%.3f rss_mib=%.0f rss_held_mib=%.0f "
                 "rss_waiting_mib=%.0f\n",
                 locks.count, locks.space == WIRE__LOCK_SPACE__LOCK_SPACE_FLOCK ? "flock" : "range",
                 count / locks.seconds[PHASE_HOLD], count / locks.seconds[PHASE_QUEUE],
                 locks.seconds[PHASE_PASS], locks.seconds[PHASE_PASS] / count * 1e6,
                 locks.slowest_ms, locks.seconds[PHASE_SHARE], locks.mib[0], locks.mib[1],
                 locks.mib[2]);
}

int main(int argc, char **argv)
{
    struct buffer error = {0};
    if (argc < 4 || parse_u64(argv[3], 1, COUNT_MAX / 2, &locks.count) != ERR_OK) {
        (void)fprintf(stderr, "usage: bench_locks SERVERS flock|range COUNT [PID]...\n");
        return 2;
    }
    locks.space = strcmp(argv[2], "flock") == 0 ? WIRE__LOCK_SPACE__LOCK_SPACE_FLOCK
                                                : WIRE__LOCK_SPACE__LOCK_SPACE_RANGE;
    locks.pids = argv + 4;
    locks.inos = calloc(locks.count + 1, sizeof *locks.inos);
    locks.tickets = calloc(locks.count + 1, sizeof *locks.tickets);
    CHECK(locks.inos != NULL && locks.tickets != NULL);
    logging_set_level(LOG_LEVEL_WARN);
    CHECK(uv_loop_init(&locks.loop) == 0);
    CHECK(uv_timer_init(&locks.loop, &locks.still) == 0);
    CHECK(uv_timer_start(&locks.still, on_still, STILL_MS, STILL_MS) == 0);
    struct client_options options = {.servers = argv[1],
                                     .program = "bench_locks",
                                     .session = true,
                                     .event = on_event,
                                     .state = on_state};
    check(client_new(&locks.loop, &options, &locks.client, &error));
    (void)uv_run(&locks.loop, UV_RUN_DEFAULT);
    CHECK(uv_loop_close(&locks.loop) == 0);
    report();
    buffer_done(&error);
    free(locks.inos);
    free(locks.tickets);
    return 0;
}
