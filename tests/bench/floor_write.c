/* SPDX-License-Identifier: Apache-2.0
 *
 * The baseline for writes: the fastest ensemble that this machine's disk and processors allow. A leader and two
 * followers, each a process, replicate and sync every write, and answer once two of them have it. They speak just
 * enough of ZooKeeper's protocol for bench_zookeeper. There are no elections, no tree, no encryption and no checksums.
 *
 *     floor_write DIR PORT PORT PORT     the first port is the leader's; prints the pids, and serves until killed
 */
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/buffer.h"
#include "common/base/check.h"
#include "common/base/limits.h"
#include "common/host/parse.h"
#include "common/wire/jute.h"

#define SERVERS      3u
#define LEADER       0u
#define CONNS_MAX    64u /* the first SERVERS slots are for the other servers */
#define READ_BYTES   (256u * KIB)
#define SECTOR_BYTES 512u
#define FILE_BYTES   (64 * (off_t)MIB)
#define STAT_BYTES   68u
#define TYPE_CREATE  1
#define TYPE_SET     5

enum kind {
    KIND_WRITE,    /* a write forwarded to the leader, or the leader's next entry */
    KIND_PROGRESS, /* the sender's durable index and commit index */
};

/* A message between servers. The request follows it. */
struct message {
    enum kind kind;
    uint32_t len;
    uint32_t origin; /* the server that will answer the client */
    uint32_t conn;   /* the client's connection on that server */
    uint64_t durable;
    uint64_t commit;
};

/* An answer that waits for the commit of its entry. */
struct pending {
    uint64_t index;
    uint32_t conn;
    int32_t xid;
};

struct conn {
    int fd; /* -1: free */
    bool has_session;
    struct buffer in;
    struct buffer out;
};

struct server {
    uint32_t self;
    int listener;
    int log;
    off_t log_end;
    struct buffer group;   /* entries that are not written yet */
    struct buffer pending; /* array of struct pending, sorted by index */
    uint64_t last;
    uint64_t commit;
    uint64_t durable[SERVERS];
    struct message reported;
    struct conn conns[CONNS_MAX];
};

static const uint8_t zeros[MIB];

static void append(struct buffer *to, const void *bytes, size_t len)
{
    buffer_append(to, bytes, len);
}

static uint64_t smaller(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t larger(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

/* ---- clients ---- */

static void answer_connect(struct conn *conn)
{
    struct jute_out out = {.buffer = &conn->out};

    jute_put_int(&out, 36);    /* length */
    jute_put_int(&out, 0);     /* protocol */
    jute_put_int(&out, 30000); /* timeout */
    jute_put_long(&out, 1);    /* session */
    jute_put_bytes(&out, zeros, 16);
    conn->has_session = true;
}

/* Every answer reports success and is as long as that of a set. */
static void answer(struct conn *conn, int32_t xid)
{
    struct jute_out out = {.buffer = &conn->out};

    jute_put_int(&out, 16 + STAT_BYTES);
    jute_put_int(&out, xid);
    append(&conn->out, zeros, 12 + STAT_BYTES);
}

static void answer_committed(struct server *server)
{
    const struct pending *all = (const struct pending *)(const void *)server->pending.data;
    size_t count = 0;

    for (; count < server->pending.len / sizeof(*all) && all[count].index <= server->commit;
         count++) {
        if (server->conns[all[count].conn].has_session) {
            answer(&server->conns[all[count].conn], all[count].xid);
        }
    }
    buffer_consume(&server->pending, count * sizeof(*all));
}

/* ---- replication ---- */

/* Sends from the leader to both followers, or from a follower to the leader. */
static void send_to_peers(struct server *server, const struct message *message, const void *request)
{
    for (size_t i = 0; i < SERVERS; i++) {
        if (server->conns[i].fd >= 0) {
            append(&server->conns[i].out, message, sizeof(*message));
            append(&server->conns[i].out, request, message->len);
        }
    }
}

static void add_entry(struct server *server, const struct message *message, const uint8_t *request)
{
    server->last++;
    append(&server->group, message, sizeof(*message));
    append(&server->group, request, message->len);
    if (message->origin == server->self) {
        struct pending pending = {server->last, message->conn, (int32_t)get_be32(request)};
        append(&server->pending, &pending, sizeof(pending));
    }
    if (server->self == LEADER) {
        send_to_peers(server, message, request);
    }
}

/* Overwrites space that was written before, so that the sync needs no change of metadata. */
static void sync_group(struct server *server)
{
    struct buffer *group = &server->group;

    append(group, zeros, (SECTOR_BYTES - group->len % SECTOR_BYTES) % SECTOR_BYTES);
    if (server->log_end + (off_t)group->len > FILE_BYTES) {
        server->log_end = 0;
    }
    CHECK(pwrite(server->log, group->data, group->len, server->log_end) == (ssize_t)group->len);
    CHECK(fdatasync(server->log) == 0);
    server->log_end += (off_t)group->len;
    server->durable[server->self] = server->last;
    buffer_clear(group);
}

/* Commits the entries that two servers have. Only the leader knows the progress of all three. */
static void commit(struct server *server)
{
    const uint64_t *durable = server->durable;
    struct message progress = {.kind = KIND_PROGRESS, .durable = durable[server->self]};

    for (size_t i = 0; i < SERVERS; i++) {
        server->commit = larger(server->commit, smaller(durable[i], durable[(i + 1) % SERVERS]));
    }
    /* Send the commit index only if it exceeds the leader's durable index. Up to that index, followers compute the
     * commit index themselves. */
    progress.commit =
        server->self == LEADER && server->commit > progress.durable ? server->commit : 0;
    if (progress.durable > server->reported.durable || progress.commit > server->reported.commit) {
        server->reported = progress;
        send_to_peers(server, &progress, NULL);
    }
    answer_committed(server);
}

/* ---- input ---- */

/* take_request and the next function each handle the frame at the start of `bytes`. They return its length, or 0 if it
 * is incomplete. */
static size_t take_request(struct server *server, uint32_t from, const uint8_t *bytes, size_t len)
{
    if (len < 12 || len - 4 < get_be32(bytes)) {
        return 0;
    }
    struct message write = {
        .kind = KIND_WRITE, .len = get_be32(bytes), .origin = server->self, .conn = from};
    uint32_t type = get_be32(bytes + 8);

    if (!server->conns[from].has_session) {
        answer_connect(&server->conns[from]);
    } else if (type != TYPE_CREATE && type != TYPE_SET) {
        answer(&server->conns[from], (int32_t)get_be32(bytes + 4));
    } else if (server->self == LEADER) {
        add_entry(server, &write, bytes + 4);
    } else {
        send_to_peers(server, &write, bytes + 4);
    }
    return 4 + (size_t)write.len;
}

static size_t take_message(struct server *server, uint32_t from, const uint8_t *bytes, size_t len)
{
    struct message message;

    if (len < sizeof(message)) {
        return 0;
    }
    memcpy(&message, bytes, sizeof(message));
    if (len - sizeof(message) < message.len) {
        return 0;
    }
    if (message.kind == KIND_WRITE) {
        add_entry(server, &message, bytes + sizeof(message));
    } else {
        server->durable[from] = message.durable;
        server->commit = larger(server->commit, message.commit);
    }
    return sizeof(message) + message.len;
}

/* ---- sockets ---- */

static void drop(struct conn *conn)
{
    (void)close(conn->fd);
    buffer_done(&conn->in);
    buffer_done(&conn->out);
    *conn = (struct conn){.fd = -1};
}

static void receive(struct server *server, uint32_t from)
{
    struct conn *conn = &server->conns[from];
    uint8_t *room = buffer_reserve(&conn->in, READ_BYTES);
    size_t at = 0;

    CHECK(room != NULL);
    ssize_t count = recv(conn->fd, room, READ_BYTES, MSG_DONTWAIT);
    if (count <= 0) {
        drop(conn);
        return;
    }
    conn->in.len += (size_t)count;
    for (size_t used = 1; used != 0; at += used) {
        used = from < SERVERS ? take_message(server, from, conn->in.data + at, conn->in.len - at)
                              : take_request(server, from, conn->in.data + at, conn->in.len - at);
    }
    buffer_consume(&conn->in, at);
}

static void flush(struct server *server)
{
    for (size_t i = 0; i < CONNS_MAX; i++) {
        struct conn *conn = &server->conns[i];
        if (conn->out.len != 0) {
            ssize_t count =
                send(conn->fd, conn->out.data, conn->out.len, MSG_DONTWAIT | MSG_NOSIGNAL);
            buffer_consume(&conn->out, count > 0 ? (size_t)count : 0);
        }
    }
}

static int without_delay(int fd)
{
    const int is_on = 1;

    CHECK(setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &is_on, sizeof(is_on)) == 0);
    return fd;
}

static void accept_client(struct server *server)
{
    size_t i = SERVERS;

    while (i < CONNS_MAX && server->conns[i].fd >= 0) {
        i++;
    }
    CHECK_OP(i, <, CONNS_MAX);
    server->conns[i].fd = without_delay(accept(server->listener, NULL, NULL));
}

static void wait_for_input(struct server *server)
{
    struct pollfd fds[CONNS_MAX + 1] = {[CONNS_MAX] = {.fd = server->listener, .events = POLLIN}};

    for (size_t i = 0; i < CONNS_MAX; i++) {
        fds[i].fd = server->conns[i].fd;
        fds[i].events = server->conns[i].out.len != 0 ? POLLIN | POLLOUT : POLLIN;
    }
    CHECK(poll(fds, CONNS_MAX + 1, /* for ever */ -1) > 0 || errno == EINTR);
    for (uint32_t i = 0; i < CONNS_MAX; i++) {
        if ((fds[i].revents & ~POLLOUT) != 0) {
            receive(server, i);
        }
    }
    if (fds[CONNS_MAX].revents != 0) {
        accept_client(server);
    }
}

_Noreturn static void serve(struct server *server)
{
    CHECK(prctl(PR_SET_PDEATHSIG, SIGKILL) == 0);
    for (;;) {
        wait_for_input(server);
        commit(server);
        flush(server);
        if (server->group.len != 0) {
            sync_group(server);
            commit(server);
            flush(server);
        }
    }
}

/* ---- start ---- */

/* Port 0: any. */
static int listen_at(uint16_t port)
{
    struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK), .sin_port = htons(port)};
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    const int is_on = 1;

    CHECK(fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &is_on, sizeof(is_on)) == 0);
    if (bind(fd, (struct sockaddr *)&address, sizeof(address)) != 0 || listen(fd, CONNS_MAX) != 0) {
        (void)fprintf(stderr, "floor_write: port %u: %s\n", port, strerror(errno));
        exit(1);
    }
    return fd;
}

static void connect_to_leader(struct server *follower, struct server *leader)
{
    struct sockaddr_in address;
    socklen_t len = sizeof(address);
    int listener = listen_at(0);
    int fd = socket(AF_INET, SOCK_STREAM, 0);

    CHECK(fd >= 0 && getsockname(listener, (struct sockaddr *)&address, &len) == 0);
    CHECK(connect(fd, (struct sockaddr *)&address, len) == 0);
    follower->conns[LEADER].fd = without_delay(fd);
    leader->conns[follower->self].fd = without_delay(accept(listener, NULL, NULL));
    (void)close(listener);
}

static int open_log(const char *dir)
{
    int fd = open(dir, O_TMPFILE | O_RDWR | O_CLOEXEC, S_IRUSR | S_IWUSR);

    if (fd < 0) {
        (void)fprintf(stderr, "floor_write: %s: %s\n", dir, strerror(errno));
        exit(1);
    }
    for (off_t at = 0; at < FILE_BYTES; at += (off_t)sizeof(zeros)) {
        CHECK(pwrite(fd, zeros, sizeof(zeros), at) == (ssize_t)sizeof(zeros));
    }
    CHECK(fsync(fd) == 0);
    return fd;
}

int main(int argc, char **argv)
{
    static struct server servers[SERVERS];

    for (uint32_t i = 0; i < SERVERS; i++) {
        uint64_t port = 0;
        if (argc != 2 + SERVERS || parse_u64(argv[2 + i], 1, UINT16_MAX, &port) != ERR_OK) {
            (void)fprintf(stderr, "usage: floor_write FOLDER PORT PORT PORT\n");
            return 2;
        }
        servers[i].self = i;
        servers[i].listener = listen_at((uint16_t)port);
        servers[i].log = open_log(argv[1]);
        for (size_t k = 0; k < CONNS_MAX; k++) {
            servers[i].conns[k].fd = -1;
        }
        if (i != LEADER) {
            connect_to_leader(&servers[i], &servers[LEADER]);
        }
    }
    for (size_t i = 0; i < SERVERS; i++) {
        pid_t pid = fork();
        CHECK(pid >= 0);
        if (pid == 0) {
            serve(&servers[i]);
        }
        (void)printf("%d%c", (int)pid, i + 1 < SERVERS ? ' ' : '\n');
        (void)fflush(stdout);
    }
    (void)wait(NULL);
    return 1;
}
