/* SPDX-License-Identifier: Apache-2.0
 *
 * A load for an ensemble over the native protocol: several sessions, each with several requests in flight, from one
 * thread. Prints one line of key=value. Also fills a tree for start tests.
 */
#include <err.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/logging.h"
#include "tests/lib/load.h"
#include "tests/lib/messages.h"

#define CLIENTS_MAX     1024u
#define ADDRESSES_MAX   64u
#define DIRECTORY_NODES 1000u /* nodes in one directory */

/* Latencies are counted in histogram classes, 32 for each power of two of nanoseconds. */
#define CLASSES_PER_POWER 32u
#define CLASSES           (64u * CLASSES_PER_POWER)

enum op {
    OP_SET,
    OP_GET,
    OP_CREATE,
    OP_FILL,
    OP_REMOVE,
};
static const char *const op_names[] = {"set", "get", "create", "fill", "remove"};
static const char *const dirs[] = {"/bench", "/bench", "/create", "/fill", "/fill"};

/* One request in flight; the slot is the argument of its callback. */
struct slot {
    struct client *client;
    uint64_t begun_ns;
};

static struct {
    const char *dir;
    uint64_t sessions;
    uint64_t outstanding;
    uint64_t nodes;
    uint64_t bytes;
    uint64_t parts;    /* creates in one transaction; 0: no transactions */
    uint64_t pause_ms; /* before each request that is measured */
    uint64_t seconds;  /* 0: until `ops` */
    uint64_t ops;      /* 0: until `seconds` */

    uv_loop_t loop;
    struct slot *slots;
    bool is_ready[CLIENTS_MAX];
    uint8_t *data;

    /* The other fields belong to one call of run(). */
    enum op op;
    uint64_t next; /* number of the next operation */
    uint64_t limit;
    uint64_t deadline_ns;
    uint64_t in_flight;
    uint64_t done;
    uint64_t errors;
    enum err first_err;
    uint64_t classes[CLASSES];
} bench = {.sessions = 1, .outstanding = 1, .nodes = 1000, .bytes = 100};

/* ---- latencies ---- */

static unsigned class_of(uint64_t ns)
{
    unsigned power = 0;

    while (power < 58 && ns >> power >= 2 * CLASSES_PER_POWER) {
        power++;
    }
    return power * CLASSES_PER_POWER + (unsigned)(ns >> power);
}

/* Returns the upper bound of a latency histogram class, in microseconds. */
static double class_us(unsigned number)
{
    if (number < 2 * CLASSES_PER_POWER) {
        return (double)number / 1000.0;
    }
    unsigned power = number / CLASSES_PER_POWER - 1;
    uint64_t base = number - power * CLASSES_PER_POWER;
    return (double)((base + 1) << power) / 1000.0;
}

static double percentile_us(unsigned per_mille)
{
    uint64_t wanted = (bench.done * per_mille + 999) / 1000;
    uint64_t count = 0;

    for (unsigned i = 0; i < CLASSES; i++) {
        count += bench.classes[i];
        if (count >= wanted && count > 0) {
            return class_us(i);
        }
    }
    return 0;
}

/* ---- the load ---- */

static void send_next(struct slot *slot);

static void on_answer(void *arg, enum err err, const Wire__Answer *answer)
{
    struct slot *slot = arg;
    (void)answer;

    bench.in_flight--;
    bench.done++;
    bench.classes[class_of(uv_hrtime() - slot->begun_ns)]++;
    /* Nodes that a killed run has already created or removed count as done. */
    bool is_fine = err == ERR_OK || (err == ERR_EXISTS && bench.op == OP_FILL) ||
                   (err == ERR_NO_NODE && bench.op == OP_REMOVE);
    if (!is_fine && bench.errors++ == 0) {
        bench.first_err = err;
    }
    send_next(slot);
}

static void send_request(struct slot *slot, Wire__Request *request)
{
    slot->begun_ns = uv_hrtime();
    load_call(slot->client, request, on_answer, slot);
    bench.in_flight++;
}

/* Writes the path of the next node. */
static ProtobufCBinaryData next_path(char *path, size_t size)
{
    uint64_t node = bench.op <= OP_GET ? bench.next++ % bench.nodes : bench.next++;
    int len = snprintf(path, size, "%s/%06" PRIu64 "/%06" PRIu64, bench.dir, node / DIRECTORY_NODES,
                       node % DIRECTORY_NODES);

    CHECK(len > 0 && (size_t)len < size);
    return wire_bytes(path, (size_t)len);
}

static void send_transaction(struct slot *slot)
{
    static struct {
        char path[256];
        Wire__Address at;
        Wire__CreateOp create;
        Wire__Part part;
    } rows[MULTI_PARTS_MAX];
    static Wire__Part *parts[MULTI_PARTS_MAX];
    size_t count = 0;

    for (; count < bench.parts && bench.next < bench.limit; count++) {
        rows[count].at =
            *WIRE(Address, address, .path = next_path(rows[count].path, sizeof rows[count].path));
        rows[count].create = *CREATE_OP(.at = &rows[count].at, .kind = WIRE__KIND__KIND_FILE,
                                        .mode = 0644, .data = wire_bytes(bench.data, bench.bytes));
        rows[count].part = *PART(CREATE, create, &rows[count].create);
        parts[count] = &rows[count].part;
    }
    send_request(slot, REQUEST_MULTI(parts, count));
}

static void send_next(struct slot *slot)
{
    if (bench.next >= bench.limit || uv_hrtime() >= bench.deadline_ns) {
        return;
    }
    if (bench.pause_ms != 0 && bench.op != OP_FILL) {
        uv_sleep((unsigned)bench.pause_ms);
    }
    if (bench.parts != 0 && bench.op == OP_CREATE) {
        send_transaction(slot);
        return;
    }
    char path[PATH_BYTES_MAX];
    Wire__Address *at = WIRE(Address, address, .path = next_path(path, sizeof path));
    ProtobufCBinaryData data = wire_bytes(bench.data, bench.bytes);

    if (bench.op == OP_SET) {
        Wire__Range *range = WIRE(Range, range, .data = data);
        send_request(slot, REQUEST_WRITE(at, .truncate = true, .n_ranges = 1, .ranges = &range));
    } else if (bench.op == OP_GET) {
        send_request(slot, REQUEST_DATA(at, .bytes_max = FILE_BYTES_MAX));
    } else if (bench.op == OP_REMOVE) {
        send_request(slot, REQUEST_REMOVE(at));
    } else {
        send_request(slot,
                     REQUEST_CREATE(at, .kind = WIRE__KIND__KIND_FILE, .mode = 0644, .data = data));
    }
}

static void wait_for_answers(void)
{
    while (bench.in_flight > 0) {
        (void)uv_run(&bench.loop, UV_RUN_ONCE);
    }
}

/* Runs `limit` operations, for at most `seconds` unless that is 0. Returns the seconds that they took. */
static double run(enum op op, uint64_t limit, uint64_t seconds)
{
    uint64_t begin_ns = uv_hrtime();

    bench.op = op;
    bench.next = bench.done = bench.errors = 0;
    bench.limit = limit;
    bench.deadline_ns = seconds == 0 ? UINT64_MAX : begin_ns + seconds * 1000000000u;
    memset(bench.classes, 0, sizeof bench.classes);
    for (uint64_t i = 0; i < bench.sessions * bench.outstanding; i++) {
        send_next(&bench.slots[i]);
    }
    wait_for_answers();
    return (double)(uv_hrtime() - begin_ns) / 1e9;
}

/* ---- before and after ---- */

static void on_state(void *arg, enum client_state state)
{
    *(bool *)arg = state == CLIENT_READY;
}

static void on_closed(void *arg)
{
    (void)arg;
}

static void connect_all(char *list, const struct tls_psk *key, bool spread)
{
    char *servers[ADDRESSES_MAX];
    size_t count = load_split(list, servers, ADDRESSES_MAX);

    for (uint64_t i = 0; i < bench.sessions; i++) {
        struct client_options options = {.key = key, .state = on_state, .arg = &bench.is_ready[i]};
        bench.slots[i].client = load_connect(&bench.loop, options, servers, count, spread ? i : 0);
    }
    for (uint64_t i = 0; i < bench.sessions * bench.outstanding; i++) {
        bench.slots[i].client = bench.slots[i % bench.sessions].client;
        while (!bench.is_ready[i % bench.sessions]) {
            (void)uv_run(&bench.loop, UV_RUN_ONCE);
        }
    }
}

/* Creates the directory unless it exists. */
static void make_directory(const char *path)
{
    bench.op = OP_FILL;
    send_request(&bench.slots[0], REQUEST_CREATE(AT_PATH(path, strlen(path)),
                                                 .kind = WIRE__KIND__KIND_DIR, .mode = 0755));
    wait_for_answers();
    load_check(bench.first_err);
}

/* Creates the directories and nodes that the operation needs. */
static void prepare(enum op op)
{
    uint64_t nodes = op > OP_GET && bench.ops > bench.nodes ? bench.ops : bench.nodes;
    char path[PATH_BYTES_MAX];

    make_directory(bench.dir);
    for (uint64_t i = 0; i * DIRECTORY_NODES < nodes; i++) {
        (void)snprintf(path, sizeof path, "%s/%06" PRIu64, bench.dir, i);
        make_directory(path);
    }
    if (op <= OP_GET) {
        (void)run(OP_FILL, bench.nodes, 0);
        load_check(bench.first_err);
    }
}

static void measure(enum op op)
{
    /* Only set and get can run without a limit on the number of operations. */
    uint64_t limit = bench.ops != 0 ? bench.ops : op > OP_GET ? bench.nodes : UINT64_MAX;
    double seconds = run(op, limit, bench.seconds == 0 && limit == UINT64_MAX ? 5 : bench.seconds);

    (void)printf("op=%s sessions=%" PRIu64 " outstanding=%" PRIu64 " nodes=%" PRIu64
                 " bytes=%" PRIu64 " ops=%" PRIu64 " errors=%" PRIu64
                 " seconds=%.3f ops_per_s=%.0f p50_us=%.1f p99_us=%.1f p999_us=%.1f\n",
                 op_names[op], bench.sessions, bench.outstanding, bench.nodes, bench.bytes,
                 bench.done, bench.errors, seconds, (double)bench.done / seconds,
                 percentile_us(500), percentile_us(990), percentile_us(999));
}

/* ---- command line ---- */

static const char help[] =
    "Usage: bench_native [OPTION]... set|get|create|fill|remove\n"
    "Load an ensemble over the native protocol and print what it did.\n"
    "\n"
    "  --server ADDR[,ADDR]  replicas (default 127.0.0.1:2181)\n"
    "  --key FILE            connect with this key, encrypted\n"
    "  --spread              each session begins with another of them\n"
    "  --sessions N          sessions (default 1)\n"
    "  --outstanding N       requests in flight of each session (default 1)\n"
    "  --nodes N             nodes (default 1000)\n"
    "  --bytes N             data of a node (default 100)\n"
    "  --parts N             create makes N nodes in each transaction\n"
    "  --pause N             sleep N ms before each request; for one request in flight\n"
    "  --folder PATH         where they lie (default /bench, /create or /fill)\n"
    "  --seconds N           stop after N seconds\n"
    "  --ops N               stop after N operations\n"
    "\n"
    "set and get work on --nodes nodes, which are made first, for 5 seconds unless told\n"
    "otherwise. create and fill make --nodes (or --ops) new ones in directories of 1000;\n"
    "fill takes those that are there. remove takes them away again.\n";

int main(int argc, char **argv)
{
    char local[] = "127.0.0.1:2181";
    char *servers = local;
    char *dir = NULL;
    char *key = NULL;
    bool spread = false;
    const struct load_option options[] = {
        {"sessions", .number = &bench.sessions, 1, CLIENTS_MAX},
        {"outstanding", .number = &bench.outstanding, 1, SESSION_WINDOW},
        {"nodes", .number = &bench.nodes, 1, 1000000000},
        {"bytes", .number = &bench.bytes, 0, FILE_BYTES_MAX},
        {"parts", .number = &bench.parts, 1, MULTI_PARTS_MAX},
        {"pause", .number = &bench.pause_ms, 1, 1000},
        {"seconds", .number = &bench.seconds, 1, 86400},
        {"ops", .number = &bench.ops, 1, 1000000000},
        {"server", .text = &servers},
        {"folder", .text = &dir},
        {"key", .text = &key},
        {"spread", .flag = &spread},
        {0},
    };
    const char *name = load_options(argc, argv, options, 1, help);
    enum op op = OP_SET;

    while (strcmp(name, op_names[op]) != 0) {
        if (op++ == OP_REMOVE) {
            errx(2, "set, get, create, fill or remove is needed");
        }
    }
    logging_set_level(LOG_LEVEL_WARN);
    bench.dir = dir != NULL ? dir : dirs[op];
    bench.slots = calloc(bench.sessions * bench.outstanding, sizeof *bench.slots);
    bench.data = malloc(bench.bytes + 1);
    CHECK(bench.slots != NULL && bench.data != NULL && uv_loop_init(&bench.loop) == 0);
    memset(bench.data, 'x', bench.bytes + 1);

    connect_all(servers, load_key(key), spread);
    if (op != OP_REMOVE) {
        prepare(op);
    }
    measure(op);
    for (uint64_t i = 0; i < bench.sessions; i++) {
        client_close(bench.slots[i].client, on_closed, NULL);
    }
    (void)uv_run(&bench.loop, UV_RUN_DEFAULT);
    load_check(bench.first_err);
    return 0;
}
