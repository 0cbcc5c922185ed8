/* SPDX-License-Identifier: Apache-2.0
 *
 * Simulates thousands of mounts in one process. Each is a client of fs/client with a key, a session and a lock, and all
 * have the same file open. tests/bench/mounts.sh starts each step with a line on stdin. Each step prints a line of
 * key=value pairs:
 *
 *   open       all clients open the file and take their locks
 *   told       the file is changed 21 times; measures the time until the last client is notified
 *   returned   a replica was just killed; measures the time until all clients have a confirmed answer and their cache
 *              promises again
 *
 * With --mirrors 1, each client holds a subtree promise on the root instead of a promise on the file.
 * With --lapse-after MS, the sessions have that timeout and may lapse, and the step `told` is left out.
 */
#include <err.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/logging.h"
#include "tests/lib/load.h"

#define MOUNTS_MAX 20000u
/* Most clients per event loop. The number is limited because each iteration of a loop runs all its clients. */
#define IN_LOOP_MAX   250u
#define LOOPS_MAX     (MOUNTS_MAX / IN_LOOP_MAX)
#define COMING_MAX    200u /* most clients that connect at once; real hosts start gradually */
#define LOCKS_IN_FILE 100u /* clients that share a file, each locking one byte */
#define CHANGES       21u
#define SERVERS       3u
#define PATIENCE_MS   120000

struct group {
    uv_loop_t loop;
    uint64_t due_ns;
};

struct mount {
    struct group *group;
    struct client *client;
    uint64_t lock_ino;
    uint32_t file_version; /* the newest that this client knows */
    uint64_t file_zxid;
};

static struct {
    struct group groups[LOOPS_MAX];
    struct pollfd wakes[LOOPS_MAX + 1]; /* element 0 is standard input */
    size_t group_count;
    uint64_t lines;        /* read from standard input */
    char *server[SERVERS]; /* their addresses */
    const struct tls_psk *key;
    uint64_t count;
    uint64_t mirrors;        /* 0 or 1 */
    uint64_t lapse_after_ms; /* 0: no session lapses */
    struct mount mounts[MOUNTS_MAX];
    uint64_t file;       /* ino */
    uint64_t answer_ino; /* of the newest answer with a node */
    uint64_t ready;      /* connections so far */
    uint64_t answered;
    uint32_t version; /* the file's version after the current change */
    uint64_t told;    /* number of clients that have seen this version */
    uint64_t reclaimed;
    uint64_t sessions_lost;
    uint64_t locks_lost;
} bench;

/* ---- waiting ---- */

static void read_line(void)
{
    char line[64];

    /* After the end of stdin the remaining steps run without waiting. */
    bench.lines = read(STDIN_FILENO, line, sizeof line) > 0 ? bench.lines + 1 : UINT64_MAX;
    bench.wakes[0].fd = bench.lines == UINT64_MAX ? -1 : STDIN_FILENO;
}

/* Waits for any event, and runs the loops that have work. */
static void iteration(void)
{
    uint64_t now_ns = uv_hrtime();
    uint64_t due_ns = now_ns + 1000000000u;

    for (size_t i = 0; i < bench.group_count; i++) {
        due_ns = bench.groups[i].due_ns < due_ns ? bench.groups[i].due_ns : due_ns;
    }
    (void)poll(bench.wakes, bench.group_count + 1,
               due_ns > now_ns ? (int)((due_ns - now_ns) / 1000000u) + 1 : 0);
    now_ns = uv_hrtime();
    if (bench.wakes[0].revents != 0) {
        read_line();
    }
    for (size_t i = 0; i < bench.group_count; i++) {
        struct group *group = &bench.groups[i];
        if (bench.wakes[i + 1].revents != 0 || group->due_ns <= now_ns) {
            (void)uv_run(&group->loop, UV_RUN_NOWAIT);
            int wait_ms = uv_backend_timeout(&group->loop);
            group->due_ns = now_ns + (uint64_t)(wait_ms >= 0 ? wait_ms : 1000) * 1000000u;
        }
    }
}

/* Runs until the counter reaches `wanted`; exits on a timeout. */
static void run_until(const uint64_t *counter, uint64_t wanted, const char *what)
{
    uint64_t begin_ns = uv_hrtime();

    while (*counter < wanted) {
        iteration();
        if (load_ms_since(begin_ns) > PATIENCE_MS) {
            errx(1, "%s: timed out at %" PRIu64 " of %" PRIu64, what, *counter, wanted);
        }
    }
}

static void on_answer(void *arg, enum err err, const Wire__Answer *answer)
{
    (void)arg;
    load_check(err);
    bench.answer_ino = answer->attr != NULL ? answer->attr->ino : 0;
    bench.answered++;
}

static void ask(struct mount *mount, Wire__Request *request, client_answer_fn *done)
{
    load_call(mount->client, request, done, mount);
    mount->group->due_ns = 0; /* The request is sent in the next iteration. */
}

/* ---- connecting ---- */

/* Handles an event. After a change of replica, the events of the RESYNC arrive here too. */
static void on_event(void *arg, const Wire__Event *event)
{
    struct mount *mount = arg;
    const Wire__Attr *attr = event->attr;

    if (attr != NULL && attr->ino == bench.file && attr->azxid > mount->file_zxid && !event->own) {
        bench.told += mount->file_version < bench.version && attr->version >= bench.version;
        mount->file_version = attr->version;
        mount->file_zxid = attr->azxid;
    }
}

static void on_reclaimed(void *arg, enum err err)
{
    (void)arg;
    bench.reclaimed += err == ERR_OK ? 1 : 0; /* an error means that the connection broke again */
}

static void on_state(void *arg, enum client_state state)
{
    struct mount *mount = arg;
    const struct client_promise promise = {.ino = bench.file, .zxid = mount->file_zxid};

    bench.ready += state == CLIENT_READY ? 1 : 0;
    bench.sessions_lost += state == CLIENT_LOST ? 1 : 0;
    if (state == CLIENT_READY && bench.file != 0) {
        (void)client_reclaim(mount->client, &promise, 1, on_reclaimed, mount);
    }
}

/* Connects one client. The clients are spread evenly over all orderings of the replica list, as mounts on different
 * hosts would be (servers_spread). */
static void connect_one(size_t number)
{
    struct mount *mount = &bench.mounts[number];
    char *const *server = bench.server;
    char *const orders[][SERVERS] = {{server[0], server[1], server[2]},
                                     {server[0], server[2], server[1]}};
    struct client_options options = {.key = bench.key,
                                     .promises = true,
                                     .may_lapse = bench.lapse_after_ms != 0,
                                     .timeout_ms = (uint32_t)bench.lapse_after_ms,
                                     .event = on_event,
                                     .state = on_state,
                                     .arg = mount};

    mount->group = &bench.groups[number / IN_LOOP_MAX];
    mount->group->due_ns = 0;
    mount->client =
        load_connect(&mount->group->loop, options, orders[number / SERVERS % 2], SERVERS, number);
}

/* ---- the steps ---- */

/* Sends a request through the first client, and waits for the answer. */
static uint64_t ask_one(Wire__Request *request)
{
    ask(&bench.mounts[0], request, on_answer);
    run_until(&bench.answered, bench.answered + 1, "one answer");
    return bench.answer_ino;
}

static uint64_t make_file(const char *name, uint64_t number)
{
    char path[64];
    int len = snprintf(path, sizeof path, "/%s-%" PRIu64, name, number);

    return ask_one(
        REQUEST_CREATE(AT_PATH(path, (size_t)len), .kind = WIRE__KIND__KIND_FILE, .mode = 0644));
}

static void open_all(void)
{
    uint64_t begin_ns = uv_hrtime();

    for (uint64_t i = 0; i < bench.count; i++) {
        connect_one(i);
        run_until(&bench.ready, i < COMING_MAX ? 0 : i - COMING_MAX, "connected");
    }
    run_until(&bench.ready, bench.count, "connected");
    double connected_ms = load_ms_since(begin_ns);
    for (uint64_t i = 0; i < bench.count; i++) {
        bench.mounts[i].lock_ino =
            i % LOCKS_IN_FILE != 0 ? bench.mounts[i - 1].lock_ino : make_file("locks", i);
    }
    bench.file = make_file("file", 0);
    bench.answered = 0;
    for (uint64_t i = 0; i < bench.count; i++) {
        ask(&bench.mounts[i],
            REQUEST_LOCK(bench.mounts[i].lock_ino, .space = WIRE__LOCK_SPACE__LOCK_SPACE_RANGE,
                         .owner = 1, .type = WIRE__LOCK_TYPE__LOCK_TYPE_WRITE, .start = i,
                         .end = i),
            on_answer);
    }
    run_until(&bench.answered, bench.count, "locked");
    for (uint64_t i = 0; i < bench.count; i++) {
        Wire__Request *request = bench.mirrors != 0
                                     ? REQUEST_MIRROR(AT_INO(0))
                                     : REQUEST_DATA(AT_INO(bench.file), .bytes_max = 100);
        request->for_mirror = bench.mirrors != 0;
        ask(&bench.mounts[i], request, on_answer);
    }
    run_until(&bench.answered, 2 * bench.count, "opened");
    (void)printf("open mounts=%" PRIu64 " connected_ms=%.0f ms=%.0f\n", bench.count, connected_ms,
                 load_ms_since(begin_ns));
}

static int compare(const void *a, const void *b)
{
    double difference = *(const double *)a - *(const double *)b;
    return difference < 0 ? -1 : difference > 0;
}

/* The writer learns of the change from its answer, all other clients from an event. */
static void change(void)
{
    double ms[CHANGES];

    for (size_t i = 0; i < CHANGES; i++) {
        uint64_t begin_ns = uv_hrtime();
        bench.told = 0;
        bench.version++;
        (void)ask_one(REQUEST_WRITE(AT_INO(bench.file), .truncate = true,
                                    .append = wire_bytes("changed", 7)));
        run_until(&bench.told, bench.count - 1, "told");
        ms[i] = load_ms_since(begin_ns);
    }
    qsort(ms, CHANGES, sizeof ms[0], compare);
    (void)printf("told median_ms=%.1f max_ms=%.1f\n", ms[CHANGES / 2], ms[CHANGES - 1]);
}

static void on_lock(void *arg, enum err err, const Wire__Answer *answer)
{
    struct mount *mount = arg;
    struct client_status status;

    client_status(mount->client, &status);
    bool is_held = err == ERR_OK && answer->lock != NULL && answer->lock->session == status.session;
    bench.locks_lost += is_held ? 0 : 1;
    on_answer(arg, err, answer);
}

static void come_back(void)
{
    uint64_t begin_ns = uv_hrtime();

    bench.answered = 0;
    bench.reclaimed = 0;
    for (uint64_t i = 0; i < bench.count; i++) {
        ask(&bench.mounts[i], REQUEST_SYNC(), on_answer);
    }
    run_until(&bench.answered, bench.count, "answered again");
    double ms = load_ms_since(begin_ns);
    bench.answered = 0;
    for (uint64_t i = 0; i < bench.count; i++) {
        ask(&bench.mounts[i],
            REQUEST_LOCK_READ(bench.mounts[i].lock_ino, .space = WIRE__LOCK_SPACE__LOCK_SPACE_RANGE,
                              .owner = 2, .type = WIRE__LOCK_TYPE__LOCK_TYPE_WRITE, .start = i,
                              .end = i),
            on_lock);
    }
    run_until(&bench.answered, bench.count, "locks");
    (void)printf("returned ms=%.0f reconnected=%" PRIu64 " sessions_lost=%" PRIu64
                 " locks_lost=%" PRIu64 "\n",
                 ms, bench.reclaimed, bench.sessions_lost, bench.locks_lost);
}

int main(int argc, char **argv)
{
    static const char usage[] =
        "Usage: bench_mounts --server ADDR,ADDR,ADDR --key FILE [--mounts N] [--mirrors 0|1]\n"
        "                    [--lapse-after MS]\n";
    static void (*const usual_steps[])(void) = {open_all, change, come_back, NULL};
    static void (*const lapse_steps[])(void) = {open_all, come_back, NULL};
    char *servers = NULL;
    char *key = NULL;
    const struct load_option options[] = {
        {"server", .text = &servers},
        {"key", .text = &key},
        {"mounts", .number = &bench.count, 2, MOUNTS_MAX},
        {"mirrors", .number = &bench.mirrors, 0, 1},
        {"lapse-after", .number = &bench.lapse_after_ms, 0, SESSION_TIMEOUT_MS_MAX},
        {0}};

    bench.count = 1000;
    (void)load_options(argc, argv, options, 0, usage);
    if (key == NULL || load_split(servers, bench.server, SERVERS) != SERVERS) {
        errx(2, "a key and three servers are needed");
    }
    logging_set_level(LOG_LEVEL_ERROR);
    bench.key = load_key(key);
    bench.group_count = (bench.count - 1) / IN_LOOP_MAX + 1;
    bench.wakes[0] = (struct pollfd){.fd = STDIN_FILENO, .events = POLLIN};
    for (size_t i = 0; i < bench.group_count; i++) {
        CHECK(uv_loop_init(&bench.groups[i].loop) == 0);
        bench.wakes[i + 1] =
            (struct pollfd){.fd = uv_backend_fd(&bench.groups[i].loop), .events = POLLIN};
    }
    void (*const *steps)(void) = bench.lapse_after_ms != 0 ? lapse_steps : usual_steps;
    for (uint64_t i = 0; steps[i] != NULL; i++) {
        /* Keep the clients pinging while waiting for the next input line. */
        while (bench.lines < i) {
            iteration();
        }
        steps[i]();
        (void)fflush(stdout);
    }
    return bench.sessions_lost + bench.locks_lost == 0 ? 0 : 1;
}
