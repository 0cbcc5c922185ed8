/* SPDX-License-Identifier: Apache-2.0
 *
 * Clients write and read registers while a test kills, stops or partitions replicas. At the end their history must be
 * linearizable, every acknowledged append must be present, and no append may be present twice.
 *
 *     history --server ADDR[,ADDR] [--clients N] [--registers N] [--seconds N] [--seed N]
 *             [--timeout MS]
 *
 * Prints `began` when all clients have a session. Each client starts with a different address. --timeout is the session
 * timeout. SIGTERM ends the run early. A run with fewer than OPS_MIN operations goes on until it has them, because it
 * would prove nothing. tests/lib/pace.h describes when the clients pause.
 *
 * Exits with status 1 and a message if the history is invalid. Prints one line of key=value pairs, including:
 *
 *     failed    writes that certainly had no effect
 *     unknown   writes whose outcome is unknown
 *     unread    reads that failed
 *     gap_ms    the longest time in which no write of any client was answered
 *     lost      sessions that expired
 */
#include <getopt.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <uv.h>

#include "common/base/check.h"
#include "common/base/limits.h"
#include "common/base/logging.h"
#include "common/host/parse.h"
#include "fs/client/client.h"
#include "tests/lib/linear.h"
#include "tests/lib/messages.h"
#include "tests/lib/pace.h"

#define CLIENTS_MAX     64u
#define REGISTERS_MAX   64u
#define WRITE_MS        5000u
#define READ_MS         5000u
#define OPS_MIN         100u
#define APPENDS_MIN     3u
#define SETTLE_MS       30000u /* longest wait for pending requests at the end */
#define APPENDS_MAX     60000u /* lines of the log, which must fit into one node */
#define APPEND_PER_CENT 10
#define LINE_BYTES      32u

enum step {
    STEP_WRITE,
    STEP_SYNC, /* first step of a strict read: the barrier */
    STEP_READ, /* second step of a strict read */
    STEP_APPEND,
};

enum fate {
    FATE_NONE, /* the operation certainly had no effect */
    FATE_DONE,
    FATE_UNKNOWN,
};

struct worker {
    struct client *client;
    bool was_ready;
    bool busy;
    bool closed;
    enum step step;
    size_t at; /* the register, or the number of the line */
    uint64_t value;
    uint64_t begin;
};

struct record {
    size_t at;
    struct linear_op op;
};

struct history {
    const char *servers;
    uint64_t clients;
    uint64_t registers;
    uint64_t seconds;
    uint64_t seed;
    uint64_t timeout_ms; /* session timeout; 0 selects the default */
    char dir[32];        /* the directory of this run */
    char log[40];        /* the path of the node that gets the appends */
    uv_loop_t loop;
    uv_signal_t stop;
    uv_timer_t turn;
    struct worker worker[CLIENTS_MAX];
    uint64_t end_ns;
    uint64_t value; /* newest written */
    struct record *records;
    size_t count;
    size_t capacity;
    enum fate append[APPENDS_MAX];
    size_t appends;
    uint64_t answered_ns; /* when the newest write was answered */
    uint64_t gap_ns;
    uint64_t unknown;
    uint64_t failed;
    uint64_t unread;
    uint64_t lost;
};

static struct history history;

/* ---- requests ---- */

static void ask(struct worker *worker, Wire__Request *request, uint32_t timeout_ms,
                client_answer_fn *done)
{
    struct call_options options = {.timeout_ms = timeout_ms, .done = done, .arg = worker};
    enum err err = ERR_OK;

    worker->busy = true;
    CHECK(client_call(worker->client, request, &options, &err) != NULL);
}

/* Returns the path of a register. It is valid until the next call. */
static const char *register_path(size_t number)
{
    static char path[64];

    (void)snprintf(path, sizeof(path), "%s/%zu", history.dir, number);
    return path;
}

static void ask_data(struct worker *worker, const char *path, uint32_t timeout_ms,
                     client_answer_fn *done)
{
    ask(worker, REQUEST_DATA(AT(path), .bytes_max = FILE_BYTES_MAX), timeout_ms, done);
}

/* ---- outcomes ---- */

static void record(size_t at, struct linear_op op)
{
    if (history.count == history.capacity) {
        history.capacity = history.capacity == 0 ? 65536 : history.capacity * 2;
        history.records =
            reallocarray(history.records, history.capacity, sizeof(history.records[0]));
        CHECK(history.records != NULL);
    }
    history.records[history.count++] = (struct record){.at = at, .op = op};
}

static enum fate fate_of(enum err err)
{
    if (err == ERR_OK) {
        return FATE_DONE;
    }
    if (err == ERR_NO_LEADER || err == ERR_CANCELED || err == ERR_DISK_LOW) {
        history.failed++;
        return FATE_NONE;
    }
    CHECK(err == ERR_TIMEOUT || err == ERR_SESSION_EXPIRED || err == ERR_CLOSED ||
          err == ERR_ANSWER_LOST);
    history.unknown++;
    return FATE_UNKNOWN;
}

static void write_was_answered(void)
{
    uint64_t now_ns = uv_hrtime();

    if (history.answered_ns != 0 && now_ns - history.answered_ns > history.gap_ns) {
        history.gap_ns = now_ns - history.answered_ns;
    }
    history.answered_ns = now_ns;
}

static void next(struct worker *worker);

static void on_answer(void *arg, enum err err, const Wire__Answer *answer)
{
    struct worker *worker = arg;
    struct linear_op op = {.value = worker->value, .begin = worker->begin, .end = uv_hrtime()};
    enum fate fate = FATE_NONE;
    char text[LINE_BYTES] = "";

    worker->busy = false;
    switch (worker->step) {
    case STEP_APPEND:
        history.append[worker->at] = fate_of(err);
        break;
    case STEP_WRITE:
        fate = fate_of(err);
        op.is_write = true;
        op.end = fate == FATE_UNKNOWN ? LINEAR_NEVER : op.end;
        if (fate != FATE_NONE) {
            record(worker->at, op);
        }
        break;
    case STEP_SYNC:
        history.unread += err == ERR_OK ? 0 : 1;
        if (err == ERR_OK) {
            worker->step = STEP_READ;
            ask_data(worker, register_path(worker->at), READ_MS, on_answer);
            return;
        }
        break;
    case STEP_READ:
        history.unread += err == ERR_OK ? 0 : 1;
        if (err == ERR_OK) {
            CHECK(answer->data.len < sizeof(text));
            if (answer->data.len > 0) {
                memcpy(text, answer->data.data, answer->data.len);
                CHECK(parse_u64(text, 1, UINT64_MAX, &op.value) == ERR_OK);
            } else {
                op.value = 0;
            }
            record(worker->at, op);
        }
        break;
    }
    if (err == ERR_OK && (worker->step == STEP_WRITE || worker->step == STEP_APPEND)) {
        write_was_answered();
    }
    next(worker);
}

/* ---- the load ---- */

static uint64_t random_below(uint64_t limit)
{
    /* xorshift64*, so that the operations depend on the seed and not on the C library. */
    history.seed ^= history.seed >> 12;
    history.seed ^= history.seed << 25;
    history.seed ^= history.seed >> 27;
    return history.seed * UINT64_C(0x2545F4914F6CDD1D) % limit;
}

static void send_append(struct worker *worker)
{
    char text[LINE_BYTES];

    worker->step = STEP_APPEND;
    worker->at = history.appends++;
    history.append[worker->at] = FATE_UNKNOWN;
    int len = snprintf(text, sizeof(text), "%zu\n", worker->at);
    ask(worker, REQUEST_WRITE(AT(history.log), .append = wire_bytes(text, (size_t)len)), WRITE_MS,
        on_answer);
}

static void send_write(struct worker *worker)
{
    const char *path = register_path(worker->at);
    char text[LINE_BYTES];

    worker->step = STEP_WRITE;
    worker->value = ++history.value;
    int len = snprintf(text, sizeof(text), "%" PRIu64, worker->value);
    Wire__Range *range = WIRE(Range, range, .data = wire_bytes(text, (size_t)len));
    ask(worker, REQUEST_WRITE(AT(path), .truncate = true, .n_ranges = 1, .ranges = &range),
        WRITE_MS, on_answer);
}

static bool has_enough(void)
{
    return history.count >= OPS_MIN && history.appends >= APPENDS_MIN;
}

static bool is_over(void)
{
    return uv_hrtime() >= history.end_ns + (has_enough() ? 0 : SETTLE_MS * UINT64_C(1000000));
}

static void next(struct worker *worker)
{
    if (is_over() || !pace_ask()) {
        return;
    }
    worker->begin = uv_hrtime();
    worker->at = random_below(history.registers);
    if (random_below(100) < APPEND_PER_CENT && history.appends < APPENDS_MAX) {
        send_append(worker);
    } else if (random_below(2) == 0) {
        send_write(worker);
    } else {
        worker->step = STEP_SYNC;
        ask(worker, REQUEST_SYNC(), READ_MS, on_answer);
    }
}

static void on_turn(uv_timer_t *timer)
{
    (void)timer;
    for (uint64_t i = 0; i < history.clients; i++) {
        if (!history.worker[i].busy) {
            next(&history.worker[i]);
        }
    }
}

/* ---- before and after ---- */

static void on_state(void *arg, enum client_state state)
{
    struct worker *worker = arg;

    worker->was_ready = worker->was_ready || state == CLIENT_READY;
    history.lost += state == CLIENT_LOST ? 1 : 0;
}

static void on_closed(void *arg)
{
    struct worker *worker = arg;

    worker->closed = true;
}

static void on_made(void *arg, enum err err, const Wire__Answer *answer)
{
    struct worker *worker = arg;

    (void)answer;
    CHECK(err == ERR_OK || err == ERR_EXISTS);
    worker->busy = false;
}

/* Writes the list of servers to `out`, rotated so that it starts at server number `by`. */
static void rotate(const char *servers, uint64_t by, struct buffer *out)
{
    const char *first = servers;

    for (; by > 0; by--) {
        const char *comma = strchr(first, ',');
        first = comma != NULL ? comma + 1 : servers;
    }
    buffer_printf(out, "%s", first);
    if (first != servers) {
        buffer_printf(out, ",%.*s", (int)(first - servers - 1), servers);
    }
}

static bool all_are(bool (*is)(const struct worker *worker))
{
    for (uint64_t i = 0; i < history.clients; i++) {
        if (!is(&history.worker[i])) {
            return false;
        }
    }
    return true;
}

static bool is_ready(const struct worker *worker)
{
    return worker->was_ready;
}

static bool is_idle(const struct worker *worker)
{
    return !worker->busy;
}

static bool is_closed(const struct worker *worker)
{
    return worker->closed;
}

/* Runs the loop until `is` holds for all workers. Returns false after SETTLE_MS. */
static bool run_until_all(bool (*is)(const struct worker *worker))
{
    uint64_t limit_ns = uv_hrtime() + SETTLE_MS * UINT64_C(1000000);

    while (!all_are(is) && uv_hrtime() < limit_ns) {
        (void)uv_run(&history.loop, UV_RUN_ONCE);
    }
    return all_are(is);
}

static void make_node(const char *path, Wire__Kind kind)
{
    ask(&history.worker[0], REQUEST_CREATE(AT(path), .kind = kind, .mode = 0755), WRITE_MS,
        on_made);
    CHECK(run_until_all(is_idle));
}

static void begin(void)
{
    CHECK(uv_loop_init(&history.loop) == 0);
    for (uint64_t i = 0; i < history.clients; i++) {
        struct worker *worker = &history.worker[i];
        struct buffer servers = {0};
        struct buffer error = {0};
        rotate(history.servers, i, &servers);
        const struct client_options options = {.servers = (const char *)servers.data,
                                               .program = "history",
                                               .session = true,
                                               .timeout_ms = (uint32_t)history.timeout_ms,
                                               .state = on_state,
                                               .arg = worker};
        CHECK(client_new(&history.loop, &options, &worker->client, &error) == ERR_OK);
        buffer_done(&servers);
    }
    CHECK(run_until_all(is_ready));
    make_node(history.dir, WIRE__KIND__KIND_DIR);
    make_node(history.log, WIRE__KIND__KIND_FILE);
    for (size_t i = 0; i < history.registers; i++) {
        make_node(register_path(i), WIRE__KIND__KIND_FILE);
    }
}

/* ---- the verdict ---- */

static bool check_registers(void)
{
    struct linear_op *ops = calloc(history.count + 1, sizeof(*ops));
    bool good = true;

    CHECK(ops != NULL);
    for (size_t at = 0; at < history.registers && good; at++) {
        size_t count = 0;
        char why[256] = "";
        for (size_t i = 0; i < history.count; i++) {
            if (history.records[i].at == at) {
                ops[count++] = history.records[i].op;
            }
        }
        good = linear_check(ops, count, why, sizeof(why));
        if (!good) {
            (void)fprintf(stderr, "history: register %zu is not linearizable: %s\n", at, why);
        }
    }
    free(ops);
    return good;
}

/* Counts the lines of the log. Returns false if an acknowledged line is missing or a forbidden one is present. */
static bool check_lines(const char *text, size_t len)
{
    static unsigned seen[APPENDS_MAX];
    const char *end = text + len;

    while (text < end) {
        char line[LINE_BYTES] = "";
        const char *newline = memchr(text, '\n', (size_t)(end - text));
        uint64_t number = 0;
        CHECK(newline != NULL && newline - text < (ptrdiff_t)sizeof(line));
        memcpy(line, text, (size_t)(newline - text));
        CHECK(parse_u64(line, 0, APPENDS_MAX - 1, &number) == ERR_OK);
        seen[number]++;
        text = newline + 1;
    }
    for (size_t i = 0; i < history.appends; i++) {
        bool good = (history.append[i] == FATE_DONE && seen[i] == 1) ||
                    (history.append[i] == FATE_NONE && seen[i] == 0) ||
                    (history.append[i] == FATE_UNKNOWN && seen[i] <= 1);
        if (!good) {
            (void)fprintf(stderr, "history: append %zu is there %u times, its fate was %s\n", i,
                          seen[i],
                          history.append[i] == FATE_DONE   ? "done"
                          : history.append[i] == FATE_NONE ? "not done"
                                                           : "unknown");
            return false;
        }
    }
    return true;
}

static bool log_is_good;

static void on_log(void *arg, enum err err, const Wire__Answer *answer)
{
    struct worker *worker = arg;

    CHECK(err == ERR_OK);
    log_is_good = check_lines((const char *)answer->data.data, answer->data.len);
    worker->busy = false;
}

static bool check_log(void)
{
    struct worker *worker = &history.worker[0];

    ask(worker, REQUEST_SYNC(), 0, on_made);
    CHECK(run_until_all(is_idle));
    ask_data(worker, history.log, 0, on_log);
    CHECK(run_until_all(is_idle));
    return log_is_good;
}

static bool finish(void)
{
    bool good = run_until_all(is_idle);

    if (!good) {
        (void)fputs("history: some operations never ended\n", stderr);
        return false;
    }
    if (!has_enough()) {
        (void)fputs("history: too few operations have succeeded\n", stderr);
    }
    good = check_registers() && check_log() && has_enough();
    (void)printf("ops=%zu appends=%zu unknown=%" PRIu64 " failed=%" PRIu64 " unread=%" PRIu64
                 " lost=%" PRIu64 " gap_ms=%" PRIu64 "\n",
                 history.count, history.appends, history.unknown, history.failed, history.unread,
                 history.lost, history.gap_ns / 1000000);
    for (uint64_t i = 0; i < history.clients; i++) {
        client_close(history.worker[i].client, on_closed, &history.worker[i]);
    }
    CHECK(run_until_all(is_closed));
    uv_close((uv_handle_t *)&history.stop, NULL);
    uv_close((uv_handle_t *)&history.turn, NULL);
    (void)uv_run(&history.loop, UV_RUN_DEFAULT);
    CHECK(uv_loop_close(&history.loop) == 0);
    free(history.records);
    return good;
}

static bool parse_arguments(int argc, char **argv)
{
    static const struct option options[] = {
        {"server", required_argument, NULL, 's'},
        {"clients", required_argument, NULL, 'c'},
        {"registers", required_argument, NULL, 'r'},
        {"seconds", required_argument, NULL, 't'},
        {"seed", required_argument, NULL, 'e'},
        {"timeout", required_argument, NULL, 'o'},
        {NULL, 0, NULL, 0},
    };
    int letter = 0;
    bool good = true;

    history.clients = 6;
    history.registers = 8;
    history.seconds = 10;
    history.seed = uv_hrtime() | 1;
    while (good && (letter = getopt_long(argc, argv, "", options, NULL)) != -1) {
        switch (letter) {
        case 's':
            history.servers = optarg;
            break;
        case 'c':
            good = parse_u64(optarg, 1, CLIENTS_MAX, &history.clients) == ERR_OK;
            break;
        case 'r':
            good = parse_u64(optarg, 1, REGISTERS_MAX, &history.registers) == ERR_OK;
            break;
        case 't':
            good = parse_u64(optarg, 1, 3600, &history.seconds) == ERR_OK;
            break;
        case 'o':
            good = parse_u64(optarg, SESSION_TIMEOUT_MS_MIN, SESSION_TIMEOUT_MS_MAX,
                             &history.timeout_ms) == ERR_OK;
            break;
        case 'e':
            good = parse_u64(optarg, 1, UINT64_MAX, &history.seed) == ERR_OK;
            break;
        default:
            good = false;
        }
    }
    return good && optind == argc && history.servers != NULL;
}

static void on_stop(uv_signal_t *stop, int number)
{
    (void)stop;
    (void)number;
    history.end_ns = uv_hrtime();
}

int main(int argc, char **argv)
{
    if (!parse_arguments(argc, argv)) {
        (void)fputs("usage: history --server ADDR[,ADDR] [--clients N] [--registers N] "
                    "[--seconds N] [--seed N] [--timeout MS]\n",
                    stderr);
        return 2;
    }
    logging_set_level(LOG_LEVEL_ERROR);
    (void)printf("SEED=%" PRIu64 "\n", history.seed);
    (void)snprintf(history.dir, sizeof(history.dir), "/history-%" PRIx64, history.seed);
    (void)snprintf(history.log, sizeof(history.log), "%s/log", history.dir);
    begin();
    CHECK(uv_signal_init(&history.loop, &history.stop) == 0);
    CHECK(uv_signal_start(&history.stop, on_stop, SIGTERM) == 0);
    (void)puts("began");
    (void)fflush(stdout);
    history.end_ns = uv_hrtime() + history.seconds * UINT64_C(1000000000);
    CHECK(uv_timer_init(&history.loop, &history.turn) == 0);
    CHECK(uv_timer_start(&history.turn, on_turn, 0, PACE_LOOK_MS) == 0);
    while (!is_over()) {
        (void)uv_run(&history.loop, UV_RUN_ONCE);
    }
    return finish() ? 0 : 1;
}
