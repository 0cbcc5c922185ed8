/* SPDX-License-Identifier: Apache-2.0
 *
 * Parses zk://HOST:PORT[,HOST:PORT...]/PATH and queries its servers with srvr.
 */
#include <netdb.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/host/parse.h"
#include "common/node/path.h"
#include "fs/ctl/zookeeper/migrate.h"

#define SCHEME       "zk://"
#define PORT         2181u
#define ANSWER_BYTES 4096u

/* Parses the next host and port. Returns false for an invalid address, and at the end of the list (where *at is
 * NULL). */
static bool next_host(const char **at, char host[256], uint16_t *out_port)
{
    char word[256];
    size_t len = *at != NULL ? strcspn(*at, ",") : 0;

    if (len == 0 || len >= sizeof word) {
        return false;
    }
    memcpy(word, *at, len);
    word[len] = '\0';
    if (parse_address(word, PORT, host, 256, out_port) != ERR_OK || *out_port == 0) {
        return false;
    }
    *at = (*at)[len] == ',' ? *at + len + 1 : NULL;
    return true;
}

/* Formats the hosts with explicit ports, for ZooKeeper's library. */
static bool add_hosts(const char *text, struct buffer *out)
{
    while (text != NULL) {
        char host[256];
        uint16_t port = 0;
        if (!next_host(&text, host, &port)) {
            return false;
        }
        buffer_printf(out, strchr(host, ':') != NULL ? "%s[%s]:%u" : "%s%s:%u",
                      out->len > 0 ? "," : "", host, (unsigned)port);
    }
    return true;
}

bool migrate_place_parse(const struct ctl *ctl, const char *argument, struct migrate_place *out)
{
    const char *rest =
        strncmp(argument, SCHEME, strlen(SCHEME)) == 0 ? argument + strlen(SCHEME) : "";
    size_t hosts_len = strcspn(rest, "/");
    const char *path = rest[hosts_len] == '/' ? rest + hosts_len : "/";
    AUTO_FREE char *hosts = xstrndup(rest, hosts_len);

    if (!add_hosts(hosts, &out->hosts) ||
        path_check(path, strlen(path), NAME_BYTES_MAX) != ERR_OK) {
        return BAD_USAGE(ctl, "'%s' is not zk://HOST:PORT[,HOST:PORT]/PATH", argument);
    }
    buffer_printf(&out->path, "%s", path);
    return true;
}

/* ---- the newest zxid ---- */

static int connect_to(const char *host, uint16_t port, uint32_t timeout_ms)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    const struct timeval wait = {.tv_sec = timeout_ms / 1000, .tv_usec = timeout_ms % 1000 * 1000};
    struct addrinfo *found = NULL;
    char service[8];
    int fd = -1;

    (void)snprintf(service, sizeof service, "%u", (unsigned)port);
    if (getaddrinfo(host, service, &hints, &found) != 0) {
        return -1;
    }
    for (const struct addrinfo *at = found; at != NULL && fd < 0; at = at->ai_next) {
        fd = socket(at->ai_family, at->ai_socktype | SOCK_CLOEXEC, at->ai_protocol);
        /* The send timeout also applies to connect(). */
        (void)setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &wait, sizeof wait);
        (void)setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &wait, sizeof wait);
        if (fd >= 0 && connect(fd, at->ai_addr, at->ai_addrlen) != 0) {
            (void)close(fd);
            fd = -1;
        }
    }
    freeaddrinfo(found);
    return fd;
}

/* Sends ZooKeeper's "srvr" command and reads the answer, up to EOF, into a C string. Returns false if the server does
 * not answer or is still starting. */
static bool ask(const char *host, uint16_t port, uint32_t timeout_ms, char answer[ANSWER_BYTES])
{
    int fd = connect_to(host, port, timeout_ms);
    size_t len = 0;

    if (fd < 0) {
        return false;
    }
    ssize_t count = send(fd, "srvr", 4, MSG_NOSIGNAL);
    while (count > 0 && len + 1 < ANSWER_BYTES) {
        count = recv(fd, answer + len, ANSWER_BYTES - 1 - len, 0);
        len += count > 0 ? (size_t)count : 0;
    }
    (void)close(fd);
    answer[len] = '\0';
    return count >= 0 && answer[0] != '\0' && strstr(answer, "not currently serving") == NULL;
}

/* `Zxid: 0x100000002` */
static bool find_zxid(const char *answer, uint64_t *out)
{
    const char *at = strstr(answer, "Zxid: 0x");
    char *end = NULL;

    if (at == NULL) {
        return false;
    }
    *out = strtoull(at + sizeof "Zxid: 0x" - 1, &end, 16);
    return *end == '\n' && *out <= ZXID_ABOVE_MAX;
}

/* The number after `word`; 0 if there is none. */
static uint64_t find_number(const char *answer, const char *word)
{
    const char *at = strstr(answer, word);

    return at != NULL ? strtoull(at + strlen(word), NULL, 10) : 0;
}

/* Sets place->restarted_ms if server `i` has appeared, disappeared or restarted since the last query. A restart is
 * recognized by a drop in the server's packet counter. `answer` is NULL if the server did not answer. */
static void note_server(struct migrate_place *place, size_t i, const char *answer)
{
    uint64_t received = answer != NULL ? find_number(answer, "Received: ") + 1 : 0;

    if (i >= MIGRATE_HOSTS_MAX) {
        return;
    }
    if (place->was_asked && (received < place->received[i] || place->received[i] == 0) &&
        received != place->received[i]) {
        place->restarted_ms = clock_monotonic_ms();
    }
    place->received[i] = received;
}

enum err migrate_place_ask(struct migrate_place *place, uint32_t timeout_ms)
{
    const char *at = (const char *)place->hosts.data;
    char host[256];
    uint16_t port = 0;
    enum err err = ERR_CLOSED;

    place->zxid = 0;
    place->clients = 0;
    for (size_t i = 0; next_host(&at, host, &port); i++) {
        char answer[ANSWER_BYTES];
        uint64_t zxid = 0;
        bool is_there = ask(host, port, timeout_ms, answer);

        note_server(place, i, is_there ? answer : NULL);
        if (is_there && find_zxid(answer, &zxid)) {
            /* The count includes the connection of this query. */
            uint64_t connections = find_number(answer, "Connections: ");
            place->clients += connections > 0 ? connections - 1 : 0;
            place->zxid = MAX(place->zxid, zxid);
            bool is_quorumfs = strstr(answer, "-quorumfs-") != NULL; /* in the version */
            place->had_quorumfs = place->had_quorumfs || is_quorumfs;
            place->had_zookeeper = place->had_zookeeper || !is_quorumfs;
            err = ERR_OK;
        } else if (is_there && err != ERR_OK) {
            err = ERR_UNSUPPORTED; /* A server that forbids the "srvr" command sends no zxid. */
        }
    }
    place->was_asked = true;
    return err;
}
