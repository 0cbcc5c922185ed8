/* SPDX-License-Identifier: Apache-2.0
 *
 * A load for any server that speaks ZooKeeper's protocol, from one thread over raw sockets, so that
 * it costs the same whoever answers. Prints one line of key=value.
 *
 *     bench_zookeeper set|get|create   requests in flight for some seconds: rate and latencies
 *     bench_zookeeper fill             makes the nodes that the others need, as they do if some are missing
 *     bench_zookeeper list             lists them
 *     bench_zookeeper idle             sessions that only ping
 *     bench_zookeeper watch            every session watches the same node, or some each: time until
 *                                      a change has reached all
 *     bench_zookeeper return           sessions, whose server ends when "go" is read: time until all
 *                                      are back at others, how many were expired
 *
 * --folders N spreads creates over N directories. --pids A,B,C adds the processor time that these processes spend on
 * one request. --ms replaces --seconds for short rounds.
 */
#include <arpa/inet.h>
#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <unistd.h>

#include "common/buffer.h"
#include "common/check.h"
#include "common/clock.h"
#include "common/jute.h"
#include "common/limits.h"
#include "common/parse.h"
#include "tests/lib/cpu_time.h"

#define HOSTS_MAX   8u
#define IN_FLIGHT   1024u /* of one session; a power of two */
#define READ_BYTES  (64u * KIB)
#define BYTES_MAX   (1u * MIB)
#define NODES_MAX   100000000u
#define FILL_BYTES  (512u * KIB) /* of a transaction that makes many nodes */
#define OPENING_MAX 128u         /* connections that are opened at once */
#define AGAIN_MS    20u          /* a refused connection is tried again */
#define GIVE_UP_MS  120000u
#define TYPE_CREATE 1
#define TYPE_EXISTS 3
#define TYPE_GET    4
#define TYPE_SET    5
#define TYPE_CHILD  8
#define TYPE_PING   11
#define TYPE_MULTI  14
#define XID_EVENT   (-1)
#define XID_PING    (-2)
#define NO_NODE     (-101)
#define NODE_EXISTS (-110)
#define FOLDER      "/bench"

enum state {
    STATE_CLOSED,
    STATE_CONNECTING,
    STATE_ASKED, /* a ConnectRequest is out */
    STATE_OPEN,
};

struct bench;

struct session {
    struct bench *bench;
    int fd;
    enum state state;
    size_t host;
    uint64_t id;
    uint8_t password[16];
    uint64_t again_ns; /* closed: connects then */
    uint64_t ping_ns;
    struct buffer in;
    struct buffer out;
    bool wants_out;
    int32_t xid;
    size_t in_flight;
    size_t events;
    uint64_t sent_ns[IN_FLIGHT]; /* by xid */
};

struct bench {
    struct sockaddr_in host[HOSTS_MAX];
    size_t host_count;
    const char *what;
    uint64_t session_count;
    uint64_t in_flight; /* of each session */
    uint64_t duration_ns;
    struct cpu_time servers;
    uint64_t nodes;
    uint64_t folders; /* for creates; 0: they go to FOLDER itself */
    uint64_t bytes;
    uint64_t timeout_ms;
    int pid; /* makes new names unique */
    int epoll;
    struct session *sessions;
    size_t open;
    size_t opening;
    bool loads; /* requests go on their way as others are answered */
    bool measures;
    uint64_t done;
    uint64_t events;
    uint64_t errors;
    int32_t code; /* of the last answer */
    uint64_t expired;
    uint64_t created;
    struct buffer latencies; /* u32 microseconds */
};

_Noreturn static void die(const char *what)
{
    (void)fprintf(stderr, "bench_zookeeper: %s: %s\n", what, strerror(errno));
    exit(1);
}

/* ---- packets ---- */

static struct jute_out packet_begin(struct session *session, size_t *out_start)
{
    struct jute_out out = {.buffer = &session->out};

    *out_start = session->out.len;
    jute_put_int(&out, 0);
    return out;
}

static void packet_end(struct session *session, const struct jute_out *out, size_t start)
{
    CHECK(out->err == ERR_OK);
    put_be32(session->out.data + start, (uint32_t)(session->out.len - start - 4));
}

static void watch_out(struct session *session, bool wants)
{
    struct epoll_event event = {.events = EPOLLIN | (wants ? EPOLLOUT : 0), .data.ptr = session};

    if (session->wants_out != wants) {
        session->wants_out = wants;
        (void)epoll_ctl(session->bench->epoll, EPOLL_CTL_MOD, session->fd, &event);
    }
}

static void flush(struct session *session)
{
    ssize_t count = 0;

    if (session->state == STATE_CLOSED || session->state == STATE_CONNECTING) {
        return;
    }
    count = session->out.len == 0 ? 0
                                  : send(session->fd, session->out.data, session->out.len,
                                         MSG_DONTWAIT | MSG_NOSIGNAL);
    if (count > 0) {
        buffer_consume(&session->out, (size_t)count);
    }
    watch_out(session, session->out.len != 0);
}

static void send_connect(struct session *session)
{
    size_t start = 0;
    struct jute_out out = packet_begin(session, &start);

    jute_put_int(&out, 0);
    jute_put_long(&out, 0);
    jute_put_int(&out, (int32_t)session->bench->timeout_ms);
    jute_put_long(&out, (int64_t)session->id);
    jute_put_bytes(&out, session->password, sizeof(session->password));
    jute_put_bool(&out, false);
    packet_end(session, &out, start);
    session->state = STATE_ASKED;
    flush(session);
}

static void send_ping(struct session *session)
{
    size_t start = 0;
    struct jute_out out = packet_begin(session, &start);

    jute_put_int(&out, XID_PING);
    jute_put_int(&out, TYPE_PING);
    packet_end(session, &out, start);
    session->ping_ns = clock_monotonic_ns() + session->bench->timeout_ms * 1000000u / 3;
    flush(session);
}

static void put_acl(struct jute_out *out)
{
    jute_put_int(out, 1);
    jute_put_int(out, 31);
    jute_put_bytes(out, "world", 5);
    jute_put_bytes(out, "anyone", 6);
}

static const uint8_t data[BYTES_MAX];

static void put_create(struct jute_out *out, const char *path, size_t bytes)
{
    jute_put_bytes(out, path, strlen(path));
    jute_put_bytes(out, data, bytes);
    put_acl(out);
    jute_put_int(out, 0);
}

/* A request of a type on a path, with a watch if it reads. */
static void send_request(struct session *session, int32_t type, const char *path, bool watches)
{
    size_t start = 0;
    CHECK(session != NULL && session->bench != NULL);
    const struct bench *bench = session->bench;
    struct jute_out out = packet_begin(session, &start);

    jute_put_int(&out, ++session->xid);
    jute_put_int(&out, type);
    if (type == TYPE_CREATE) {
        put_create(&out, path, bench->loads ? bench->bytes : 0); /* directories have no data */
    } else {
        jute_put_bytes(&out, path, strlen(path));
    }
    if (type == TYPE_SET) {
        jute_put_bytes(&out, data, bench->bytes);
        jute_put_int(&out, -1);
    } else if (type != TYPE_CREATE) {
        jute_put_bool(&out, watches);
    }
    packet_end(session, &out, start);
    session->sent_ns[(uint32_t)session->xid % IN_FLIGHT] = clock_monotonic_ns();
    session->in_flight++;
}

/* The next request of the load. */
static void send_next(struct session *session)
{
    struct bench *bench = session->bench;
    size_t node = (size_t)(session->xid * 7919 + (session - bench->sessions) * 31) % bench->nodes;
    char path[64];

    if (strcmp(bench->what, "create") == 0) {
        int len = bench->folders == 0 ? snprintf(path, sizeof(path), FOLDER)
                                      : snprintf(path, sizeof(path), FOLDER "/d%" PRIu64,
                                                 bench->created % bench->folders);
        (void)snprintf(path + len, sizeof(path) - (size_t)len, "/c%d-%" PRIu64, bench->pid,
                       bench->created++);
        send_request(session, TYPE_CREATE, path, false);
        return;
    }
    (void)snprintf(path, sizeof(path), FOLDER "/n%zu", node);
    send_request(session, strcmp(bench->what, "set") == 0 ? TYPE_SET : TYPE_GET, path, false);
}

/* ---- connections ---- */

static void lose(struct session *session)
{
    struct bench *bench = session->bench;

    if (session->state == STATE_OPEN) {
        bench->open--;
    } else {
        bench->opening--;
    }
    (void)close(session->fd);
    session->state = STATE_CLOSED;
    session->host = (session->host + 1) % bench->host_count;
    session->again_ns = clock_monotonic_ns() + AGAIN_MS * 1000000u;
    session->in_flight = 0;
    buffer_done(&session->in);
    buffer_done(&session->out);
}

static void dial(struct session *session)
{
    struct bench *bench = session->bench;
    struct epoll_event event = {.events = EPOLLIN | EPOLLOUT, .data.ptr = session};
    int one = 1;

    session->fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
    if (session->fd < 0) {
        die("socket");
    }
    (void)setsockopt(session->fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof(one));
    session->state = STATE_CONNECTING;
    session->wants_out = true;
    bench->opening++;
    if (connect(session->fd, (const struct sockaddr *)&bench->host[session->host],
                sizeof(bench->host[0])) != 0 &&
        errno != EINPROGRESS) {
        lose(session);
        return;
    }
    if (epoll_ctl(bench->epoll, EPOLL_CTL_ADD, session->fd, &event) != 0) {
        die("epoll_ctl");
    }
}

static void take_opened(struct session *session, struct jute_in *in)
{
    struct bench *bench = session->bench;
    struct jute_bytes password;
    int32_t timeout_ms = 0;

    (void)jute_int(in);
    timeout_ms = jute_int(in);
    session->id = (uint64_t)jute_long(in);
    password = jute_bytes(in);
    if (in->bad || timeout_ms <= 0) {
        bench->expired++;
        lose(session);
        session->again_ns = UINT64_MAX;
        return;
    }
    memcpy(session->password, password.data, sizeof(session->password));
    session->state = STATE_OPEN;
    bench->opening--;
    bench->open++;
    session->ping_ns = clock_monotonic_ns() + (uint64_t)timeout_ms * 1000000u / 3;
}

static void take_answer(struct session *session, struct jute_in *in)
{
    struct bench *bench = session->bench;
    int32_t xid = jute_int(in);
    uint32_t us = 0;

    (void)jute_long(in);
    if (xid == XID_EVENT) {
        session->events++;
        bench->events++;
        return;
    }
    if (xid < 0) {
        return;
    }
    int32_t code = jute_int(in);
    bench->code = code;
    bench->errors += code != 0 && code != NODE_EXISTS ? 1 : 0;
    bench->done++;
    session->in_flight--;
    if (bench->measures) {
        us =
            (uint32_t)((clock_monotonic_ns() - session->sent_ns[(uint32_t)xid % IN_FLIGHT]) / 1000);
        CHECK(buffer_append(&bench->latencies, &us, sizeof(us)) == ERR_OK);
    }
    if (bench->loads) {
        send_next(session);
    }
}

static void take_packets(struct session *session)
{
    size_t at = 0;

    while (session->state != STATE_CLOSED && session->in.len - at >= 4) {
        size_t len = get_be32(session->in.data + at);
        struct jute_in in = jute_in(session->in.data + at + 4, len);
        if (session->in.len - at - 4 < len) {
            break;
        }
        at += 4 + len;
        if (session->state == STATE_ASKED) {
            take_opened(session, &in);
        } else {
            take_answer(session, &in);
        }
    }
    if (session->state != STATE_CLOSED) {
        buffer_consume(&session->in, at);
        flush(session);
        if (session->in.len == 0) {
            buffer_done(&session->in);
        }
    }
}

static void readable(struct session *session)
{
    uint8_t *room = buffer_reserve(&session->in, READ_BYTES);
    ssize_t count = 0;

    CHECK(room != NULL);
    count = recv(session->fd, room, READ_BYTES, MSG_DONTWAIT);
    if (count > 0) {
        session->in.len += (size_t)count;
        take_packets(session);
    } else if (count == 0 || (errno != EAGAIN && errno != EINTR)) {
        lose(session);
    }
}

static void ready(struct session *session, uint32_t events)
{
    if (session->state == STATE_CLOSED) {
        return;
    }
    if ((events & (EPOLLERR | EPOLLHUP)) != 0) {
        lose(session);
        return;
    }
    if (session->state == STATE_CONNECTING && (events & EPOLLOUT) != 0) {
        send_connect(session);
    } else if ((events & EPOLLOUT) != 0) {
        flush(session);
    }
    if ((events & EPOLLIN) != 0 && session->state != STATE_CLOSED) {
        readable(session);
    }
}

static void poll_sessions(struct bench *bench, int timeout_ms)
{
    struct epoll_event events[256];
    int count = epoll_wait(bench->epoll, events, 256, timeout_ms);

    for (int i = 0; i < count; i++) {
        ready(events[i].data.ptr, events[i].events);
    }
}

/* Pings and connections that are due. */
static void keep_up(struct bench *bench)
{
    uint64_t now = clock_monotonic_ns();

    for (size_t i = 0; i < bench->session_count; i++) {
        struct session *session = &bench->sessions[i];
        if (session->state == STATE_OPEN && session->ping_ns <= now) {
            send_ping(session);
        } else if (session->state == STATE_CLOSED && session->again_ns <= now &&
                   bench->opening < OPENING_MAX) {
            dial(session);
        }
    }
}

/* Until the condition holds; die says what did not come. */
#define RUN_UNTIL(bench, condition, what)                                          \
    do {                                                                           \
        uint64_t limit_ns = clock_monotonic_ns() + GIVE_UP_MS * (uint64_t)1000000; \
        while (!(condition)) {                                                     \
            keep_up(bench);                                                        \
            poll_sessions(bench, 10);                                              \
            if (clock_monotonic_ns() > limit_ns) {                                 \
                errno = ETIMEDOUT;                                                 \
                die(what);                                                         \
            }                                                                      \
        }                                                                          \
    } while (0)

/* ---- what is measured ---- */

static int compare_u32(const void *a, const void *b)
{
    uint32_t left = *(const uint32_t *)a;
    uint32_t right = *(const uint32_t *)b;

    return left < right ? -1 : left > right ? 1 : 0;
}

static uint32_t percentile(const struct bench *bench, double part)
{
    const uint32_t *all = (const uint32_t *)(const void *)bench->latencies.data;
    size_t count = bench->latencies.len / sizeof(*all);

    return count == 0 ? 0 : all[(size_t)((double)(count - 1) * part)];
}

/* One request of the first session, waited for. */
static void ask(struct bench *bench, int32_t type, const char *path)
{
    struct session *session = &bench->sessions[0];

    send_request(session, type, path, false);
    flush(session);
    RUN_UNTIL(bench, session->in_flight == 0, path);
}

/* So many are there already: a tree can be made larger, and measured again. */
static size_t count_made(struct bench *bench)
{
    size_t made = 0;
    char path[64];

    for (size_t end = bench->nodes; made < end;) {
        size_t node = made + (end - made) / 2;
        (void)snprintf(path, sizeof(path), FOLDER "/n%zu", node);
        ask(bench, TYPE_EXISTS, path);
        bench->errors -= bench->code == NO_NODE ? 1 : 0;
        made = bench->code == 0 ? node + 1 : made;
        end = bench->code == 0 ? end : node;
    }
    return made;
}

/* Sends a transaction that makes some of them. */
static void make_some(struct session *session, size_t from, size_t to)
{
    size_t start = 0;
    struct jute_out out = packet_begin(session, &start);
    char path[64];

    jute_put_int(&out, ++session->xid);
    jute_put_int(&out, TYPE_MULTI);
    for (size_t i = from; i < to; i++) {
        jute_put_int(&out, TYPE_CREATE);
        jute_put_bool(&out, false);
        jute_put_int(&out, -1);
        (void)snprintf(path, sizeof(path), FOLDER "/n%zu", i);
        put_create(&out, path, session->bench->bytes);
    }
    jute_put_int(&out, -1);
    jute_put_bool(&out, true);
    jute_put_int(&out, -1);
    packet_end(session, &out, start);
    session->in_flight++;
    flush(session);
}

static void make_nodes(struct bench *bench)
{
    struct session *session = &bench->sessions[0];
    size_t page = FILL_BYTES / (bench->bytes + 100) + 1;
    size_t made = 0;

    ask(bench, TYPE_CREATE, FOLDER);
    for (size_t i = 0; i < bench->folders; i++) {
        char path[64];
        (void)snprintf(path, sizeof(path), FOLDER "/d%zu", i);
        send_request(session, TYPE_CREATE, path, false);
    }
    flush(session);
    RUN_UNTIL(bench, session->in_flight == 0, "folders");
    for (made = count_made(bench); made < bench->nodes; made += page) {
        RUN_UNTIL(bench, session->in_flight < 4, "nodes");
        make_some(session, made, made + page < bench->nodes ? made + page : bench->nodes);
    }
    RUN_UNTIL(bench, session->in_flight == 0, "nodes");
}

static void poll_for(struct bench *bench, uint64_t duration_ns)
{
    for (uint64_t end = clock_monotonic_ns() + duration_ns; clock_monotonic_ns() < end;) {
        if (!bench->loads) {
            keep_up(bench); /* Busy sessions need no pings. */
        }
        poll_sessions(bench, 10);
    }
}

static void run_load(struct bench *bench)
{
    bench->loads = true;
    for (size_t i = 0; i < bench->session_count; i++) {
        for (size_t k = 0; k < bench->in_flight; k++) {
            send_next(&bench->sessions[i]);
        }
        flush(&bench->sessions[i]);
    }
    poll_for(bench, bench->duration_ns / 4); /* warms up both sides */
    bench->measures = true;
    bench->done = 0;
    uint64_t begun_ns = clock_monotonic_ns();
    uint64_t cpu_ns = cpu_time_ns(&bench->servers);
    poll_for(bench, bench->duration_ns);
    cpu_ns = cpu_time_ns(&bench->servers) - cpu_ns;
    double seconds = (double)(clock_monotonic_ns() - begun_ns) / 1e9;

    qsort(bench->latencies.data, bench->latencies.len / 4, 4, compare_u32);
    (void)printf("what=%s in_flight=%zu ops_per_s=%.0f p50_us=%u p99_us=%u cpu_us=%.1f "
                 "errors=%" PRIu64 "\n",
                 bench->what, bench->session_count * bench->in_flight,
                 (double)bench->done / seconds, percentile(bench, 0.5), percentile(bench, 0.99),
                 bench->done != 0 ? (double)cpu_ns / 1e3 / (double)bench->done : 0, bench->errors);
}

static double list_ms(struct bench *bench)
{
    uint64_t begun = clock_monotonic_ns();

    ask(bench, TYPE_CHILD, FOLDER);
    return (double)(clock_monotonic_ns() - begun) / 1e6;
}

/* How long a client waits for the names of all nodes: at first, again, and when there is one more. */
static void run_list(struct bench *bench)
{
    double first_ms = list_ms(bench);
    double again_ms = list_ms(bench);
    char path[64];

    (void)snprintf(path, sizeof(path), FOLDER "/more-%d", bench->pid);
    ask(bench, TYPE_CREATE, path);
    (void)printf("nodes=%zu first_ms=%.1f again_ms=%.1f changed_ms=%.1f\n", bench->nodes, first_ms,
                 again_ms, list_ms(bench));
}

/* A line for the script, which looks at the server then. */
static void tell(const char *what, uint64_t since_ns)
{
    (void)printf("%s ms=%.0f\n", what, (double)(clock_monotonic_ns() - since_ns) / 1e6);
    (void)fflush(stdout);
}

static void run_idle(struct bench *bench)
{
    poll_for(bench, bench->duration_ns);
    (void)printf("idle sessions=%zu expired=%" PRIu64 "\n", bench->open, bench->expired);
}

/* Every session watches data and children of FOLDER, or the data of `nodes` nodes below it. */
static void run_watch(struct bench *bench)
{
    uint64_t begun = clock_monotonic_ns();
    size_t nodes = bench->nodes;
    char path[64];

    for (size_t i = 0; i < bench->session_count; i++) {
        for (size_t k = 0; k < nodes; k++) {
            (void)snprintf(path, sizeof(path), nodes == 1 ? FOLDER : FOLDER "/n%zu", k);
            send_request(&bench->sessions[i], TYPE_GET, path, true);
        }
        flush(&bench->sessions[i]);
        poll_sessions(bench, 0);
    }
    RUN_UNTIL(bench, bench->done >= bench->session_count * nodes, "watches");
    tell("watching", begun);
    (void)getchar();
    begun = clock_monotonic_ns();
    for (size_t k = 0; k < nodes; k++) {
        (void)snprintf(path, sizeof(path), nodes == 1 ? FOLDER : FOLDER "/n%zu", k);
        send_request(&bench->sessions[0], TYPE_SET, path, false);
    }
    flush(&bench->sessions[0]);
    RUN_UNTIL(bench, bench->events >= bench->session_count * nodes, "events");
    tell("fired", begun);
}

/* The script has ended the server of those that are at the first host. */
static void run_return(struct bench *bench)
{
    uint64_t begun = 0;
    size_t lost = 0;

    (void)getchar();
    begun = clock_monotonic_ns();
    RUN_UNTIL(bench, bench->open < bench->session_count, "a lost connection");
    tell("lost", begun);
    RUN_UNTIL(bench, bench->open + bench->expired == bench->session_count, "sessions");
    for (size_t i = 0; i < bench->session_count; i++) {
        lost += bench->sessions[i].state != STATE_OPEN ? 1 : 0;
    }
    (void)printf("returned ms=%.0f sessions=%zu expired=%" PRIu64 " not_open=%zu\n",
                 (double)(clock_monotonic_ns() - begun) / 1e6, bench->open, bench->expired, lost);
}

/* ---- the command line ---- */

static void take_hosts(struct bench *bench, char *text)
{
    char host[256];
    uint16_t port = 0;

    for (char *one = strsep(&text, ","); one != NULL; one = strsep(&text, ",")) {
        struct sockaddr_in *to = &bench->host[bench->host_count];
        if (bench->host_count == HOSTS_MAX ||
            parse_address(one, 2181, host, sizeof(host), &port) != ERR_OK ||
            inet_pton(AF_INET, host, &to->sin_addr) != 1) {
            errno = EINVAL;
            die("--server");
        }
        to->sin_family = AF_INET;
        to->sin_port = htons(port);
        bench->host_count++;
    }
}

static uint64_t number(const char *text, uint64_t max)
{
    uint64_t value = 0;

    if (parse_u64(text, 1, max, &value) != ERR_OK) {
        errno = EINVAL;
        die(text);
    }
    return value;
}

static void take_options(struct bench *bench, int argc, char **argv)
{
    uint64_t seconds = 3;
    uint64_t ms = 0;
    const struct {
        const char *name;
        uint64_t *to;
        uint64_t max;
    } numbers[] = {
        {"sessions", &bench->session_count, 60000},
        {"in-flight", &bench->in_flight, IN_FLIGHT},
        {"seconds", &seconds, 3600},
        {"ms", &ms, 3600000},
        {"nodes", &bench->nodes, NODES_MAX},
        {"bytes", &bench->bytes, BYTES_MAX},
        {"folders", &bench->folders, 10000},
        {"timeout-ms", &bench->timeout_ms, 600000},
    };
    enum {
        NUMBERS = sizeof(numbers) / sizeof(numbers[0])
    };
    struct option options[NUMBERS + 3] = {[NUMBERS] = {"server", required_argument, NULL, 's'},
                                          {"pids", required_argument, NULL, 'p'}};

    for (int i = 0; i < NUMBERS; i++) {
        options[i] = (struct option){numbers[i].name, required_argument, NULL, i};
    }
    for (int option; (option = getopt_long(argc, argv, "", options, NULL)) != -1;) {
        if (option == 's') {
            take_hosts(bench, optarg);
        } else if (option == 'p') {
            if (!cpu_time_add(&bench->servers, optarg)) {
                die("--pids");
            }
        } else if (option < NUMBERS) {
            *numbers[option].to = number(optarg, numbers[option].max);
        } else {
            exit(2);
        }
    }
    bench->duration_ns = (ms != 0 ? ms : seconds * 1000) * 1000000;
    if (bench->host_count == 0 || optind != argc - 1) {
        (void)fprintf(stderr, "usage: bench_zookeeper --server HOST:PORT,... WHAT\n");
        exit(2);
    }
    bench->what = argv[optind];
}

static void open_sessions(struct bench *bench)
{
    uint64_t begun = clock_monotonic_ns();

    bench->sessions = calloc(bench->session_count, sizeof(*bench->sessions));
    bench->epoll = epoll_create1(0);
    if (bench->sessions == NULL || bench->epoll < 0) {
        die("sessions");
    }
    for (size_t i = 0; i < bench->session_count; i++) {
        bench->sessions[i].bench = bench;
        bench->sessions[i].host = i % bench->host_count;
    }
    RUN_UNTIL(bench, bench->open == bench->session_count, "sessions");
    tell("opened", begun);
}

int main(int argc, char **argv)
{
    static struct bench bench = {.what = "",
                                 .session_count = 1,
                                 .in_flight = 1,
                                 .nodes = 100,
                                 .bytes = 100,
                                 .timeout_ms = 30000};
    struct rlimit files = {0};

    bench.pid = (int)getpid();
    take_options(&bench, argc, argv);
    if (getrlimit(RLIMIT_NOFILE, &files) == 0) {
        files.rlim_cur = files.rlim_max;
        (void)setrlimit(RLIMIT_NOFILE, &files);
    }
    open_sessions(&bench);
    if (strcmp(bench.what, "idle") == 0) {
        run_idle(&bench);
    } else if (strcmp(bench.what, "return") == 0) {
        run_return(&bench);
    } else {
        make_nodes(&bench);
        bench.done = 0;
        if (strcmp(bench.what, "watch") == 0) {
            run_watch(&bench);
        } else if (strcmp(bench.what, "list") == 0) {
            run_list(&bench);
        } else if (strcmp(bench.what, "fill") != 0) {
            run_load(&bench);
        }
    }
    return bench.errors == 0 ? 0 : 1;
}
