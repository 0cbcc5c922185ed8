/* SPDX-License-Identifier: Apache-2.0
 *
 * Thousands of mounts as the ensemble sees them, in one process: each is a client of fs/client with a key, a session,
 * an open file that all have, and a lock. Each line on stdin, from tests/bench/mounts.sh, starts one step. Prints a
 * line of key=value for each step:
 *
 *   open       all have the file and their lock
 *   told       a file was changed 21 times: when the last client knew it
 *   returned   (a replica was just killed) all have a confirmed answer and their promises again
 */
#include <getopt.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <uv.h>

#include "common/check.h"
#include "common/key_file.h"
#include "common/logging.h"
#include "common/parse.h"
#include "fs/client/client.h"

#define MOUNTS_MAX       20000u
#define IN_LOOP_MAX      250u /* each client looks at every turn of its loop */
#define LOOPS_MAX        (MOUNTS_MAX / IN_LOOP_MAX)
#define COMING_MAX       200u /* that connect at the same time: hosts do not start all at once */
#define LOCKS_IN_FILE    100u /* of bytes, one each */
#define CHANGES          21u
#define SERVERS          3u
#define SERVERS_BYTES    1024u
#define CALLS_TIMEOUT_MS 60000u
#define PATIENCE_NS      120000000000u

struct bench;

struct group {
    uv_loop_t loop;
    uint64_t due_ns;
};

struct mount {
    struct bench *bench;
    struct group *group;
    struct client *client;
    uint64_t lock_ino;
    uint32_t file_version; /* of the file as it knows it */
    uint64_t file_zxid;
};

struct bench {
    struct group groups[LOOPS_MAX];
    struct pollfd wakes[LOOPS_MAX + 1]; /* the first one: standard input */
    size_t group_count;
    uint64_t lines;        /* that came there */
    char *server[SERVERS]; /* their addresses */
    struct tls_psk key;
    uint64_t count;
    struct mount *mounts;
    uint64_t file;       /* ino */
    uint64_t answer_ino; /* of the newest answer with a node */
    uint64_t ready;      /* how often one was connected */
    uint64_t answered;
    uint32_t version; /* of the file, after the change at hand */
    uint64_t told;    /* how many know of it */
    uint64_t reclaimed;
    uint64_t sessions_lost;
    uint64_t locks_lost;
    enum err err; /* the first one */
};

/* ---- waiting ---- */

static void read_line(struct bench *bench)
{
    char line[64];

    /* After the end of stdin the remaining steps run without waiting. */
    bench->lines = read(STDIN_FILENO, line, sizeof line) > 0 ? bench->lines + 1 : UINT64_MAX;
    bench->wakes[0].fd = bench->lines == UINT64_MAX ? -1 : STDIN_FILENO;
}

/* Waits for any event, and runs the loops that have work. */
static void turn(struct bench *bench)
{
    uint64_t now_ns = uv_hrtime();
    uint64_t due_ns = now_ns + 1000000000u;

    for (size_t i = 0; i < bench->group_count; i++) {
        due_ns = bench->groups[i].due_ns < due_ns ? bench->groups[i].due_ns : due_ns;
    }
    (void)poll(bench->wakes, bench->group_count + 1,
               due_ns > now_ns ? (int)((due_ns - now_ns) / 1000000u) + 1 : 0);
    now_ns = uv_hrtime();
    if (bench->wakes[0].revents != 0) {
        read_line(bench);
    }
    for (size_t i = 0; i < bench->group_count; i++) {
        struct group *group = &bench->groups[i];
        if (bench->wakes[i + 1].revents != 0 || group->due_ns <= now_ns) {
            (void)uv_run(&group->loop, UV_RUN_NOWAIT);
            int wait_ms = uv_backend_timeout(&group->loop);
            group->due_ns = now_ns + (uint64_t)(wait_ms >= 0 ? wait_ms : 1000) * 1000000u;
        }
    }
}

/* Runs until the counter reaches `wanted`; exits on a timeout. */
static void run_until(struct bench *bench, const uint64_t *counter, uint64_t wanted,
                      const char *what)
{
    uint64_t begin_ns = uv_hrtime();

    while (*counter < wanted) {
        turn(bench);
        if (bench->err != ERR_OK || uv_hrtime() - begin_ns > PATIENCE_NS) {
            (void)fprintf(stderr, "bench_mounts: %s: %llu of %llu: %s\n", what,
                          (unsigned long long)*counter, (unsigned long long)wanted,
                          err_text(bench->err != ERR_OK ? bench->err : ERR_TIMEOUT));
            exit(1);
        }
    }
}

static double ms_since(uint64_t begin_ns)
{
    return (double)(uv_hrtime() - begin_ns) / 1e6;
}

static void on_answer(void *arg, enum err err, const Wire__Answer *answer)
{
    struct bench *bench = ((struct mount *)arg)->bench;

    bench->err = bench->err == ERR_OK ? err : bench->err;
    bench->answer_ino = answer != NULL && answer->attr != NULL ? answer->attr->ino : 0;
    bench->answered++;
}

static void ask(struct mount *mount, Wire__Request *request, client_answer_fn *done)
{
    struct call_options options = {.timeout_ms = CALLS_TIMEOUT_MS, .done = done, .arg = mount};
    enum err err = ERR_OK;

    if (client_call(mount->client, request, &options, &err) == NULL) {
        mount->bench->err = err;
    }
    mount->group->due_ns = 0; /* It is sent in the next turn. */
}

/* ---- connecting ---- */

/* Also gets the events of a RESYNC, after a change of the replica. */
static void on_event(void *arg, const Wire__Event *event)
{
    struct mount *mount = arg;
    struct bench *bench = mount->bench;
    const Wire__Attr *attr = event->attr;

    if (attr != NULL && attr->ino == bench->file && attr->azxid > mount->file_zxid) {
        bench->told += mount->file_version < bench->version && attr->version >= bench->version;
        mount->file_version = attr->version;
        mount->file_zxid = attr->azxid;
    }
}

static void on_reclaimed(void *arg, enum err err)
{
    const struct mount *mount = arg;

    mount->bench->reclaimed += err == ERR_OK ? 1 : 0; /* else the connection broke again */
}

static void on_state(void *arg, enum client_state state)
{
    struct mount *mount = arg;
    const struct client_promise promise = {.ino = mount->bench->file, .zxid = mount->file_zxid};

    mount->bench->ready += state == CLIENT_READY ? 1 : 0;
    mount->bench->sessions_lost += state == CLIENT_LOST ? 1 : 0;
    if (state == CLIENT_READY && mount->bench->file != 0) {
        (void)client_reclaim(mount->client, &promise, 1, on_reclaimed, mount);
    }
}

/* The clients use all orders of the replicas equally, like mounts of different hosts (servers_spread), although all run
 * on this host. */
static enum err connect_one(struct bench *bench, struct mount *mount)
{
    static const uint8_t orders[6][SERVERS] = {{0, 1, 2}, {1, 2, 0}, {2, 0, 1},
                                               {0, 2, 1}, {1, 0, 2}, {2, 1, 0}};
    const uint8_t *order = orders[(mount - bench->mounts) % 6];
    char *const *server = bench->server;
    char servers[SERVERS_BYTES];
    struct buffer error = {0};

    (void)snprintf(servers, sizeof servers, "%s,%s,%s", server[order[0]], server[order[1]],
                   server[order[2]]);
    struct client_options options = {.servers = servers,
                                     .program = "bench_mounts",
                                     .key = &bench->key,
                                     .session = true,
                                     .promises = true,
                                     .event = on_event,
                                     .state = on_state,
                                     .arg = mount};
    mount->bench = bench;
    mount->group = &bench->groups[(size_t)(mount - bench->mounts) / IN_LOOP_MAX];
    mount->group->due_ns = 0;
    enum err err = client_new(&mount->group->loop, &options, &mount->client, &error);
    buffer_done(&error);
    return err;
}

/* ---- the steps ---- */

/* Asks as the first client and waits. */
static uint64_t ask_one(struct bench *bench, Wire__Request *request)
{
    ask(&bench->mounts[0], request, on_answer);
    run_until(bench, &bench->answered, bench->answered + 1, "one answer");
    return bench->answer_ino;
}

static uint64_t make_file(struct bench *bench, const char *name, uint64_t number)
{
    char path[64];
    int len = snprintf(path, sizeof path, "/%s-%llu", name, (unsigned long long)number);

    return ask_one(bench, REQUEST_CREATE(AT_PATH(path, (size_t)len), .kind = WIRE__KIND__KIND_FILE,
                                         .mode = 0644));
}

static void open_all(struct bench *bench)
{
    uint64_t begin_ns = uv_hrtime();

    for (uint64_t i = 0; i < bench->count; i++) {
        CHECK(connect_one(bench, &bench->mounts[i]) == ERR_OK);
        run_until(bench, &bench->ready, i < COMING_MAX ? 0 : i - COMING_MAX, "connected");
    }
    run_until(bench, &bench->ready, bench->count, "connected");
    double connected_ms = ms_since(begin_ns);
    for (uint64_t i = 0; i < bench->count; i++) {
        bench->mounts[i].lock_ino =
            i % LOCKS_IN_FILE != 0 ? bench->mounts[i - 1].lock_ino : make_file(bench, "locks", i);
    }
    bench->file = make_file(bench, "file", 0);
    bench->answered = 0;
    for (uint64_t i = 0; i < bench->count; i++) {
        ask(&bench->mounts[i],
            REQUEST_LOCK(bench->mounts[i].lock_ino, .space = WIRE__LOCK_SPACE__LOCK_SPACE_RANGE,
                         .owner = 1, .type = WIRE__LOCK_TYPE__LOCK_TYPE_WRITE, .start = i,
                         .end = i),
            on_answer);
    }
    run_until(bench, &bench->answered, bench->count, "locked");
    for (uint64_t i = 0; i < bench->count; i++) {
        ask(&bench->mounts[i], REQUEST_DATA(AT_INO(bench->file), .bytes_max = 100), on_answer);
    }
    run_until(bench, &bench->answered, 2 * bench->count, "opened");
    (void)printf("open mounts=%llu connected_ms=%.0f ms=%.0f\n", (unsigned long long)bench->count,
                 connected_ms, ms_since(begin_ns));
}

static int compare(const void *a, const void *b)
{
    double difference = *(const double *)a - *(const double *)b;
    return difference < 0 ? -1 : difference > 0;
}

/* The writer learns of the change from its answer, all other clients from an event. */
static void change(struct bench *bench)
{
    double ms[CHANGES];

    for (size_t i = 0; i < CHANGES; i++) {
        uint64_t begin_ns = uv_hrtime();
        bench->told = 0;
        bench->version++;
        (void)ask_one(bench, REQUEST_WRITE(AT_INO(bench->file), .truncate = true,
                                           .append = wire_bytes("changed", 7)));
        run_until(bench, &bench->told, bench->count - 1, "told");
        ms[i] = ms_since(begin_ns);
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
    mount->bench->locks_lost += is_held ? 0 : 1;
    on_answer(arg, err, answer);
}

static void come_back(struct bench *bench)
{
    uint64_t begin_ns = uv_hrtime();

    bench->answered = 0;
    bench->reclaimed = 0;
    for (uint64_t i = 0; i < bench->count; i++) {
        ask(&bench->mounts[i], REQUEST_SYNC(), on_answer);
    }
    run_until(bench, &bench->answered, bench->count, "answered again");
    double ms = ms_since(begin_ns);
    bench->answered = 0;
    for (uint64_t i = 0; i < bench->count; i++) {
        ask(&bench->mounts[i],
            REQUEST_LOCK_READ(bench->mounts[i].lock_ino,
                              .space = WIRE__LOCK_SPACE__LOCK_SPACE_RANGE, .owner = 2,
                              .type = WIRE__LOCK_TYPE__LOCK_TYPE_WRITE, .start = i, .end = i),
            on_lock);
    }
    run_until(bench, &bench->answered, bench->count, "locks");
    (void)printf("returned ms=%.0f reconnected=%llu sessions_lost=%llu locks_lost=%llu\n", ms,
                 (unsigned long long)bench->reclaimed, (unsigned long long)bench->sessions_lost,
                 (unsigned long long)bench->locks_lost);
}

/* ---- command line ---- */

static int run(struct bench *bench)
{
    static void (*const steps[])(struct bench * bench) = {open_all, change, come_back};

    bench->group_count = (bench->count - 1) / IN_LOOP_MAX + 1;
    bench->wakes[0] = (struct pollfd){.fd = STDIN_FILENO, .events = POLLIN};
    for (size_t i = 0; i < bench->group_count; i++) {
        CHECK(uv_loop_init(&bench->groups[i].loop) == 0);
        bench->wakes[i + 1] =
            (struct pollfd){.fd = uv_backend_fd(&bench->groups[i].loop), .events = POLLIN};
    }
    for (uint64_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        while (bench->lines < i) { /* The clients go on pinging. */
            turn(bench);
        }
        steps[i](bench);
        (void)fflush(stdout);
    }
    return bench->sessions_lost + bench->locks_lost == 0 ? 0 : 1;
}

static enum err take_servers(struct bench *bench, char *list)
{
    size_t count = 0;

    if (strlen(list) >= SERVERS_BYTES) {
        return ERR_INVALID;
    }
    for (char *rest = list; rest != NULL && count < SERVERS; count++) {
        bench->server[count] = strsep(&rest, ",");
    }
    return count == SERVERS ? ERR_OK : ERR_INVALID;
}

int main(int argc, char **argv)
{
    static const struct option options[] = {{"server", required_argument, NULL, 's'},
                                            {"key", required_argument, NULL, 'k'},
                                            {"mounts", required_argument, NULL, 'm'},
                                            {0}};
    static struct bench bench = {.count = 1000};
    struct buffer error = {0};
    int option = 0;
    enum err err = ERR_OK;

    logging_set_level(LOG_LEVEL_ERROR);
    while ((option = getopt_long(argc, argv, "", options, NULL)) != -1 && err == ERR_OK) {
        if (option == 's') {
            err = take_servers(&bench, optarg);
        } else if (option == 'k') {
            err = key_file_read(optarg, bench.key.name, bench.key.secret, &error);
        } else {
            err = option == 'm' ? parse_u64(optarg, 2, MOUNTS_MAX, &bench.count) : ERR_INVALID;
        }
    }
    bench.mounts = calloc(bench.count, sizeof *bench.mounts);
    if (err != ERR_OK || bench.key.name[0] == '\0' || bench.server[0] == NULL ||
        bench.mounts == NULL) {
        (void)fprintf(stderr,
                      "Usage: bench_mounts --server ADDR,ADDR,ADDR --key FILE [--mounts N]\n");
        return 2;
    }
    return run(&bench);
}
