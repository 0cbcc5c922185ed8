/* SPDX-License-Identifier: Apache-2.0
 *
 * A load for any server that speaks ZooKeeper's protocol. It uses one thread and raw sockets, so it costs the same for
 * every server. Prints lines of key=value.
 *
 *     bench_zookeeper set|get|create   keeps requests in flight for some seconds: rate and latencies
 *     bench_zookeeper mix              like get, but every tenth request is a set
 *     bench_zookeeper multi            like create, but each request is a transaction of 20 creates
 *     bench_zookeeper pass             like get, but reads each node once
 *     bench_zookeeper fill             only creates the nodes that the other loads need
 *     bench_zookeeper heartbeat        sets one node of its own once a second
 *     bench_zookeeper gap              sets one node without a pause, also across reconnects: the longest time without
 *                                      a successful answer
 *     bench_zookeeper list             lists these nodes
 *     bench_zookeeper idle             keeps sessions that only ping
 *     bench_zookeeper watch            all sessions watch the same nodes: the time until a change has reached all
 *     bench_zookeeper return           a line on stdin says that a server was killed: the time until its sessions are
 *                                      back at other servers, and how many have expired
 *
 * --folders N spreads creates over N directories. --pids A,B,C adds the processor time that these processes spend on
 * one request. --ms replaces --seconds for short rounds.
 */
#include <arpa/inet.h>
#include <err.h>
#include <errno.h>
#include <inttypes.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/param.h>
#include <time.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/clock.h"
#include "common/host/parse.h"
#include "common/wire/jute.h"
#include "tests/lib/load.h"

#define HOSTS_MAX   8u
#define IN_FLIGHT   1024u /* most requests in flight per session; a power of two */
#define READ_BYTES  (64u * KIB)
#define BYTES_MAX   (1u * MIB)
#define NODES_MAX   100000000u
#define FILL_BYTES  (512u * KIB) /* size of a transaction that creates many nodes */
#define AGAIN_MS    20u          /* delay before retrying a refused connection */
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
#define DIR         "/bench"

enum state {
    STATE_CLOSED,
    STATE_CONNECTING,
    STATE_ASKED, /* a ConnectRequest has been sent */
    STATE_OPEN,
};

struct session {
    int fd;
    enum state state;
    size_t host;
    uint64_t id;
    uint8_t password[16];
    uint64_t again_ns; /* when a closed session reconnects */
    uint64_t ping_ns;
    struct buffer in;
    struct buffer out;
    size_t packet_start; /* in `out` */
    bool wants_out;
    int32_t xid;
    size_t in_flight;
    uint64_t sent_ns[IN_FLIGHT]; /* by xid */
};

static struct {
    struct sockaddr_in host[HOSTS_MAX];
    size_t host_count;
    const char *what;
    uint64_t session_count;
    uint64_t in_flight; /* requests in flight per session */
    uint64_t duration_ns;
    clockid_t clocks[HOSTS_MAX]; /* CPU-time clocks of the processes given by --pids */
    size_t clock_count;
    uint64_t nodes;
    uint64_t dirs; /* number of directories for creates; 0 uses DIR itself */
    uint64_t bytes;
    uint64_t opening_max; /* connections that are opened at once */
    uint64_t timeout_ms;
    int pid; /* makes new names unique */
    int epoll;
    struct session *sessions;
    size_t open;
    size_t opening;
    size_t asked; /* requests of the load so far */
    bool loads;   /* each answer triggers the next request */
    bool measures;
    uint64_t done;
    uint64_t events;
    uint64_t errors;
    int32_t code; /* error code of the last answer */
    uint64_t expired;
    uint64_t created;
    struct buffer latencies; /* u32 microseconds */
} bench = {.session_count = 1, .in_flight = 1, .nodes = 100, .bytes = 100, .timeout_ms = 30000};

/* ---- packets ---- */

/* Starts a packet in the session's output; packet_end fills in its length. */
static struct jute_out packet_begin(struct session *session)
{
    struct jute_out out = {.buffer = &session->out};

    session->packet_start = session->out.len;
    jute_put_int(&out, 0);
    return out;
}

static void packet_end(struct session *session, const struct jute_out *out)
{
    size_t start = session->packet_start;

    CHECK(out->err == ERR_OK);
    put_be32(session->out.data + start, (uint32_t)(session->out.len - start - 4));
}

static void watch_out(struct session *session, bool wants)
{
    struct epoll_event event = {.events = EPOLLIN | (wants ? EPOLLOUT : 0), .data.ptr = session};

    if (session->wants_out != wants) {
        session->wants_out = wants;
        (void)epoll_ctl(bench.epoll, EPOLL_CTL_MOD, session->fd, &event);
    }
}

static void flush(struct session *session)
{
    if (session->state == STATE_CLOSED || session->state == STATE_CONNECTING) {
        return;
    }
    ssize_t count = session->out.len == 0 ? 0
                                          : send(session->fd, session->out.data, session->out.len,
                                                 MSG_DONTWAIT | MSG_NOSIGNAL);
    if (count > 0) {
        buffer_consume(&session->out, (size_t)count);
    }
    watch_out(session, session->out.len != 0);
}

static void send_connect(struct session *session)
{
    struct jute_out out = packet_begin(session);

    jute_put_int(&out, 0);
    jute_put_long(&out, 0);
    jute_put_int(&out, (int32_t)bench.timeout_ms);
    jute_put_long(&out, (int64_t)session->id);
    jute_put_bytes(&out, session->password, sizeof(session->password));
    jute_put_bool(&out, false);
    packet_end(session, &out);
    session->state = STATE_ASKED;
    flush(session);
}

static void send_ping(struct session *session)
{
    struct jute_out out = packet_begin(session);

    jute_put_int(&out, XID_PING);
    jute_put_int(&out, TYPE_PING);
    packet_end(session, &out);
    session->ping_ns = clock_monotonic_ns() + bench.timeout_ms * 1000000u / 3;
    flush(session);
}

static const uint8_t data[BYTES_MAX];

static void put_create(struct jute_out *out, const char *path, size_t bytes)
{
    jute_put_bytes(out, path, strlen(path));
    jute_put_bytes(out, data, bytes);
    jute_put_int(out, 1); /* The ACL has one entry, with all permissions. */
    jute_put_int(out, 31);
    jute_put_bytes(out, "world", 5);
    jute_put_bytes(out, "anyone", 6);
    jute_put_int(out, 0);
}

/* `watches` applies only to reads. */
static void send_request(struct session *session, int32_t type, const char *path, bool watches)
{
    struct jute_out out = packet_begin(session);

    jute_put_int(&out, ++session->xid);
    jute_put_int(&out, type);
    if (type == TYPE_CREATE) {
        put_create(&out, path, bench.loads ? bench.bytes : 0); /* directories have no data */
    } else {
        jute_put_bytes(&out, path, strlen(path));
    }
    if (type == TYPE_SET) {
        jute_put_bytes(&out, data, bench.bytes);
        jute_put_int(&out, -1);
    } else if (type != TYPE_CREATE) {
        jute_put_bool(&out, watches);
    }
    packet_end(session, &out);
    session->sent_ns[(uint32_t)session->xid % IN_FLIGHT] = clock_monotonic_ns();
    session->in_flight++;
}

/* Sends a transaction that creates the nodes with these numbers. */
static void make_some(struct session *session, size_t from, size_t to)
{
    struct jute_out out = packet_begin(session);
    char path[64];

    jute_put_int(&out, ++session->xid);
    jute_put_int(&out, TYPE_MULTI);
    for (size_t i = from; i < to; i++) {
        jute_put_int(&out, TYPE_CREATE);
        jute_put_bool(&out, false);
        jute_put_int(&out, -1);
        (void)snprintf(path, sizeof(path), DIR "/n%zu", i);
        put_create(&out, path, bench.bytes);
    }
    jute_put_int(&out, -1);
    jute_put_bool(&out, true);
    jute_put_int(&out, -1);
    packet_end(session, &out);
    session->sent_ns[(uint32_t)session->xid % IN_FLIGHT] = clock_monotonic_ns();
    session->in_flight++;
    flush(session);
}

static void send_next(struct session *session)
{
    size_t node = bench.asked++ * 7919 % bench.nodes; /* The prime scatters the order. */
    char path[64];

    if (strcmp(bench.what, "multi") == 0) {
        size_t first = ((size_t)bench.pid << 32) + 20 * bench.created++;
        make_some(session, first, first + 20);
        return;
    }
    if (strcmp(bench.what, "create") == 0) {
        int len = bench.dirs == 0
                      ? snprintf(path, sizeof(path), DIR)
                      : snprintf(path, sizeof(path), DIR "/d%" PRIu64, bench.created % bench.dirs);
        (void)snprintf(path + len, sizeof(path) - (size_t)len, "/c%d-%" PRIu64, bench.pid,
                       bench.created++);
        send_request(session, TYPE_CREATE, path, false);
        return;
    }
    (void)snprintf(path, sizeof(path), DIR "/n%zu", node);
    bool writes =
        strcmp(bench.what, "set") == 0 || (strcmp(bench.what, "mix") == 0 && bench.asked % 10 == 0);
    send_request(session, writes ? TYPE_SET : TYPE_GET, path, false);
}

/* ---- connections ---- */

static void lose(struct session *session)
{
    if (session->state == STATE_OPEN) {
        bench.open--;
    } else {
        bench.opening--;
    }
    (void)close(session->fd);
    session->state = STATE_CLOSED;
    session->host = (session->host + 1) % bench.host_count;
    session->again_ns = clock_monotonic_ns() + AGAIN_MS * 1000000u;
    session->in_flight = 0;
    buffer_done(&session->in);
    buffer_done(&session->out);
}

static void dial(struct session *session)
{
    struct epoll_event event = {.events = EPOLLIN | EPOLLOUT, .data.ptr = session};
    int one = 1;

    session->fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
    if (session->fd < 0) {
        err(1, "socket");
    }
    (void)setsockopt(session->fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof(one));
    session->state = STATE_CONNECTING;
    session->wants_out = true;
    bench.opening++;
    if (connect(session->fd, (const struct sockaddr *)&bench.host[session->host],
                sizeof(bench.host[0])) != 0 &&
        errno != EINPROGRESS) {
        lose(session);
        return;
    }
    if (epoll_ctl(bench.epoll, EPOLL_CTL_ADD, session->fd, &event) != 0) {
        err(1, "epoll_ctl");
    }
}

static void take_opened(struct session *session, struct jute_in *in)
{
    (void)jute_int(in);
    int32_t timeout_ms = jute_int(in);
    session->id = (uint64_t)jute_long(in);
    struct jute_bytes password = jute_bytes(in);
    if (in->bad || timeout_ms <= 0) {
        bench.expired++;
        lose(session);
        session->again_ns = UINT64_MAX;
        return;
    }
    memcpy(session->password, password.data, sizeof(session->password));
    session->state = STATE_OPEN;
    bench.opening--;
    bench.open++;
    session->ping_ns = clock_monotonic_ns() + (uint64_t)timeout_ms * 1000000u / 3;
}

static void take_answer(struct session *session, struct jute_in *in)
{
    int32_t xid = jute_int(in);

    (void)jute_long(in);
    if (xid == XID_EVENT) {
        bench.events++;
        return;
    }
    if (xid < 0) {
        return;
    }
    int32_t code = jute_int(in);
    bench.code = code;
    bench.errors += code != 0 && code != NODE_EXISTS ? 1 : 0;
    bench.done++;
    session->in_flight--;
    if (bench.measures) {
        uint64_t sent_ns = session->sent_ns[(uint32_t)xid % IN_FLIGHT];
        uint32_t us = (uint32_t)((clock_monotonic_ns() - sent_ns) / 1000);
        buffer_append(&bench.latencies, &us, sizeof(us));
    }
    if (bench.loads) {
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

    CHECK(room != NULL);
    ssize_t count = recv(session->fd, room, READ_BYTES, MSG_DONTWAIT);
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

static void poll_sessions(int timeout_ms)
{
    struct epoll_event events[256];
    int count = epoll_wait(bench.epoll, events, 256, timeout_ms);

    for (int i = 0; i < count; i++) {
        ready(events[i].data.ptr, events[i].events);
    }
}

/* Sends the pings and opens the connections that are due. */
static void keep_up(void)
{
    uint64_t now = clock_monotonic_ns();

    for (size_t i = 0; i < bench.session_count; i++) {
        struct session *session = &bench.sessions[i];
        if (session->state == STATE_OPEN && session->ping_ns <= now) {
            send_ping(session);
        } else if (session->state == STATE_CLOSED && session->again_ns <= now &&
                   bench.opening < bench.opening_max) {
            dial(session);
        }
    }
}

/* Serves the sessions until the condition holds. `what` names the condition in the message of a timeout. */
#define RUN_UNTIL(condition, what)                                  \
    for (uint64_t since_ns = clock_monotonic_ns(); !(condition);) { \
        keep_up();                                                  \
        poll_sessions(10);                                          \
        if (load_ms_since(since_ns) > GIVE_UP_MS) {                 \
            errx(1, "%s: timed out", what);                         \
        }                                                           \
    }

/* ---- what is measured ---- */

static int compare_u32(const void *a, const void *b)
{
    uint32_t left = *(const uint32_t *)a;
    uint32_t right = *(const uint32_t *)b;

    return left < right ? -1 : left > right ? 1 : 0;
}

static uint32_t percentile(double part)
{
    const uint32_t *all = (const uint32_t *)(const void *)bench.latencies.data;
    size_t count = bench.latencies.len / sizeof(*all);

    return count == 0 ? 0 : all[(size_t)((double)(count - 1) * part)];
}

/* Sends a request in the first session, and waits for its answer. */
static void ask(int32_t type, const char *path)
{
    struct session *session = &bench.sessions[0];

    send_request(session, type, path, false);
    flush(session);
    RUN_UNTIL(session->in_flight == 0, path);
}

/* Returns how many nodes exist already, so that a tree can be enlarged and measured again. */
static size_t count_made(void)
{
    size_t made = 0;
    char path[64];

    for (size_t end = bench.nodes; made < end;) {
        size_t node = made + (end - made) / 2;
        (void)snprintf(path, sizeof(path), DIR "/n%zu", node);
        ask(TYPE_EXISTS, path);
        bench.errors -= bench.code == NO_NODE ? 1 : 0;
        made = bench.code == 0 ? node + 1 : made;
        end = bench.code == 0 ? end : node;
    }
    return made;
}

static void make_nodes(void)
{
    struct session *session = &bench.sessions[0];
    size_t page = FILL_BYTES / (bench.bytes + 100) + 1;

    ask(TYPE_CREATE, DIR);
    for (size_t i = 0; i < bench.dirs; i++) {
        char path[64];
        (void)snprintf(path, sizeof(path), DIR "/d%zu", i);
        send_request(session, TYPE_CREATE, path, false);
    }
    flush(session);
    RUN_UNTIL(session->in_flight == 0, "folders");
    for (size_t made = count_made(); made < bench.nodes; made += page) {
        RUN_UNTIL(session->in_flight < 4, "nodes");
        make_some(session, made, made + page < bench.nodes ? made + page : bench.nodes);
    }
    RUN_UNTIL(session->in_flight == 0, "nodes");
}

static void poll_for(uint64_t duration_ns)
{
    for (uint64_t end = clock_monotonic_ns() + duration_ns; clock_monotonic_ns() < end;) {
        if (!bench.loads) {
            keep_up(); /* Busy sessions need no pings. */
        }
        poll_sessions(10);
    }
}

/* Returns the processor time of the servers. Their clocks count nanoseconds, while /proc counts hundredths of a second. */
static uint64_t servers_cpu_ns(void)
{
    uint64_t sum = 0;

    for (size_t i = 0; i < bench.clock_count; i++) {
        struct timespec used;
        CHECK(clock_gettime(bench.clocks[i], &used) == 0);
        sum += (uint64_t)used.tv_sec * 1000000000u + (uint64_t)used.tv_nsec;
    }
    return sum;
}

static void run_load(void)
{
    bool is_pass = strcmp(bench.what, "pass") == 0;

    bench.loads = true;
    for (size_t i = 0; i < bench.session_count; i++) {
        for (size_t k = 0; k < bench.in_flight; k++) {
            send_next(&bench.sessions[i]);
        }
        flush(&bench.sessions[i]);
    }
    poll_for(is_pass ? 0 : bench.duration_ns / 4); /* warms up the client and the servers */
    bench.measures = true;
    bench.done = 0;
    uint64_t begun_ns = clock_monotonic_ns();
    uint64_t cpu_ns = servers_cpu_ns();
    if (is_pass) {
        RUN_UNTIL(bench.done >= bench.nodes, "the pass");
    } else {
        poll_for(bench.duration_ns);
    }
    cpu_ns = servers_cpu_ns() - cpu_ns;
    double seconds = (double)(clock_monotonic_ns() - begun_ns) / 1e9;

    qsort(bench.latencies.data, bench.latencies.len / 4, 4, compare_u32);
    (void)printf("what=%s in_flight=%zu ops_per_s=%.0f p50_us=%u p99_us=%u cpu_us=%.1f "
                 "errors=%" PRIu64 "\n",
                 bench.what, bench.session_count * bench.in_flight, (double)bench.done / seconds,
                 percentile(0.5), percentile(0.99),
                 bench.done != 0 ? (double)cpu_ns / 1e3 / (double)bench.done : 0, bench.errors);
}

static double list_ms(void)
{
    uint64_t begun = clock_monotonic_ns();

    ask(TYPE_CHILD, DIR);
    return load_ms_since(begun);
}

/* Measures the time to list all nodes: the first listing, a repeated listing, and a listing after one more node was
 * created. */
static void run_list(void)
{
    double first_ms = list_ms();
    double again_ms = list_ms();
    char path[64];

    (void)snprintf(path, sizeof(path), DIR "/more-%d", bench.pid);
    ask(TYPE_CREATE, path);
    (void)printf("nodes=%zu first_ms=%.1f again_ms=%.1f changed_ms=%.1f\n", bench.nodes, first_ms,
                 again_ms, list_ms());
}

/* Prints a line that tells the calling script to measure the server. */
static void tell(const char *what, uint64_t since_ns)
{
    (void)printf("%s ms=%.0f\n", what, load_ms_since(since_ns));
    (void)fflush(stdout);
}

static void run_heartbeat(void)
{
    ask(TYPE_CREATE, "/heartbeat");
    for (uint64_t end = clock_monotonic_ns() + bench.duration_ns; clock_monotonic_ns() < end;) {
        ask(TYPE_SET, "/heartbeat");
        poll_for(1000000000);
    }
}

/* Ends with a success, so that a pause at the end counts in full. */
static void run_gap(void)
{
    struct session *session = &bench.sessions[0];
    uint64_t begun_ns = clock_monotonic_ns();
    double gap_ms = 0;

    ask(TYPE_CREATE, "/gap");
    tell("writing", begun_ns);
    for (uint64_t last_ns = clock_monotonic_ns(); last_ns - begun_ns < bench.duration_ns;) {
        uint64_t done = bench.done;
        RUN_UNTIL(session->state == STATE_OPEN, "a reconnect");
        ask(TYPE_SET, "/gap");
        if (bench.done > done && bench.code == 0) {
            gap_ms = MAX(gap_ms, load_ms_since(last_ns));
            last_ns = clock_monotonic_ns();
        }
    }
    (void)printf("gap ms=%.1f\n", gap_ms);
}

static void run_idle(void)
{
    poll_for(bench.duration_ns);
    (void)printf("idle sessions=%zu expired=%" PRIu64 "\n", bench.open, bench.expired);
}

/* Waits until every server has the last node. A get of a missing node would set no watch. */
static void wait_for_nodes(void)
{
    char path[64];

    (void)snprintf(path, sizeof(path), DIR "/n%" PRIu64, bench.nodes - 1);
    for (size_t i = 0; i < bench.host_count && i < bench.session_count; i++) {
        struct session *session = &bench.sessions[i];
        do {
            send_request(session, TYPE_EXISTS, path, false);
            flush(session);
            RUN_UNTIL(session->in_flight == 0, path);
            bench.errors -= bench.code == NO_NODE ? 1 : 0;
        } while (bench.code == NO_NODE);
    }
}

/* Every session watches data and children of DIR, or the data of `nodes` nodes below it. */
static void run_watch(void)
{
    uint64_t begun = clock_monotonic_ns();
    size_t nodes = bench.nodes;
    char path[64];

    for (size_t i = 0; i < bench.session_count; i++) {
        for (size_t k = 0; k < nodes; k++) {
            (void)snprintf(path, sizeof(path), nodes == 1 ? DIR : DIR "/n%zu", k);
            send_request(&bench.sessions[i], TYPE_GET, path, true);
        }
        flush(&bench.sessions[i]);
        poll_sessions(0);
    }
    RUN_UNTIL(bench.done >= bench.session_count * nodes, "watches");
    tell("watching", begun);
    (void)getchar();
    begun = clock_monotonic_ns();
    for (size_t k = 0; k < nodes; k++) {
        (void)snprintf(path, sizeof(path), nodes == 1 ? DIR : DIR "/n%zu", k);
        send_request(&bench.sessions[0], TYPE_SET, path, false);
    }
    flush(&bench.sessions[0]);
    RUN_UNTIL(bench.events >= bench.session_count * nodes, "events");
    tell("fired", begun);
}

/* Measures how long sessions take to reconnect. The calling script kills the first server, and then writes a line to
 * stdin. */
static void run_return(void)
{
    (void)getchar();
    uint64_t begun = clock_monotonic_ns();
    RUN_UNTIL(bench.open < bench.session_count, "a lost connection");
    tell("lost", begun);
    RUN_UNTIL(bench.open + bench.expired == bench.session_count, "sessions");
    (void)printf("returned ms=%.0f sessions=%zu expired=%" PRIu64 " not_open=%zu\n",
                 load_ms_since(begun), bench.open, bench.expired, bench.session_count - bench.open);
}

/* ---- the command line ---- */

static void take_hosts(char *list)
{
    char *addresses[HOSTS_MAX];
    char host[256];
    uint16_t port = 0;

    bench.host_count = load_split(list, addresses, HOSTS_MAX);
    for (size_t i = 0; i < bench.host_count; i++) {
        if (parse_address(addresses[i], 2181, host, sizeof(host), &port) != ERR_OK ||
            inet_pton(AF_INET, host, &bench.host[i].sin_addr) != 1) {
            errx(2, "'%s' is not IP:PORT", addresses[i]);
        }
        bench.host[i].sin_family = AF_INET;
        bench.host[i].sin_port = htons(port);
    }
}

static void take_options(int argc, char **argv)
{
    uint64_t seconds = 3;
    uint64_t ms = 0;
    char *servers = NULL;
    char *pid_list = NULL;
    char *pids[HOSTS_MAX];
    const struct load_option options[] = {
        {"sessions", .number = &bench.session_count, 1, 60000},
        {"opening", .number = &bench.opening_max, 1, 60000},
        {"in-flight", .number = &bench.in_flight, 1, IN_FLIGHT},
        {"seconds", .number = &seconds, 1, 3600},
        {"ms", .number = &ms, 1, 3600000},
        {"nodes", .number = &bench.nodes, 1, NODES_MAX},
        {"bytes", .number = &bench.bytes, 1, BYTES_MAX},
        {"folders", .number = &bench.dirs, 1, 10000},
        {"timeout-ms", .number = &bench.timeout_ms, 1, 600000},
        {"server", .text = &servers},
        {"pids", .text = &pid_list},
        {0},
    };

    bench.opening_max = 128;
    bench.what = load_options(argc, argv, options, 1,
                              "usage: bench_zookeeper --server HOST:PORT,... WHAT\n");
    bench.duration_ns = (ms != 0 ? ms : seconds * 1000) * 1000000;
    if (servers == NULL) {
        errx(2, "--server is needed");
    }
    take_hosts(servers);
    bench.clock_count = load_split(pid_list, pids, HOSTS_MAX);
    for (size_t i = 0; i < bench.clock_count; i++) {
        if (clock_getcpuclockid((pid_t)load_number(pids[i], 1, INT32_MAX), &bench.clocks[i]) != 0) {
            errx(1, "there is no process %s", pids[i]);
        }
    }
}

static void open_sessions(void)
{
    uint64_t begun = clock_monotonic_ns();

    bench.sessions = calloc(bench.session_count, sizeof(*bench.sessions));
    bench.epoll = epoll_create1(0);
    if (bench.sessions == NULL || bench.epoll < 0) {
        err(1, "sessions");
    }
    for (size_t i = 0; i < bench.session_count; i++) {
        bench.sessions[i].host = i % bench.host_count;
    }
    RUN_UNTIL(bench.open == bench.session_count, "sessions");
    tell("opened", begun);
}

int main(int argc, char **argv)
{
    bench.pid = (int)getpid();
    take_options(argc, argv);
    CHECK(bench.what != NULL);
    load_raise_file_limit();
    open_sessions();
    if (strcmp(bench.what, "idle") == 0) {
        run_idle();
    } else if (strcmp(bench.what, "return") == 0) {
        run_return();
    } else if (strcmp(bench.what, "heartbeat") == 0) {
        run_heartbeat();
    } else if (strcmp(bench.what, "gap") == 0) {
        run_gap();
    } else {
        make_nodes();
        wait_for_nodes();
        bench.done = 0;
        if (strcmp(bench.what, "watch") == 0) {
            run_watch();
        } else if (strcmp(bench.what, "list") == 0) {
            run_list();
        } else if (strcmp(bench.what, "fill") != 0) {
            run_load();
        }
    }
    return bench.errors == 0 ? 0 : 1;
}
