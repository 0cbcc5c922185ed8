/* SPDX-License-Identifier: Apache-2.0
 *
 * Parses, orders and extends the list of servers.
 *
 * Invariant: a list that was parsed has 1..SERVERS_MAX servers.
 */
#include "fs/client/servers.h"

#include <arpa/inet.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/un.h>
#include <unistd.h>
#include <uv.h>

#include "common/host/parse.h"
#include "fs/client/jitter.h"

#define DEFAULT_PORT 2181u /* the same as ZooKeeper's client port */

/* Fills in host and port from the address. On failure, writes a message to `error` and returns false. */
static bool parse(struct server *server, struct buffer *error)
{
    if (server->address[0] == '\0') {
        buffer_printf(error, "an address in the list of servers is empty");
    } else if (parse_address(server->address, DEFAULT_PORT, server->host, sizeof server->host,
                             &server->port) != ERR_OK) {
        buffer_printf(error, "'%s' is not an address (HOST, HOST:PORT or unix:/PATH)",
                      server->address);
    } else if (server->host[0] == '/' &&
               strlen(server->host) >= sizeof((struct sockaddr_un *)NULL)->sun_path) {
        /* libuv would silently truncate the path and connect to another socket. */
        buffer_printf(error, "the path of the socket '%s' is too long", server->host);
    } else {
        return true;
    }
    return false;
}

/* Fails with ERR_INVALID and a message in `error` if the address is malformed. */
static enum err make_server(const char *address, size_t len, struct buffer *error,
                            struct server *out)
{
    struct server server = {.address = xstrndup(address, len)};

    if (!parse(&server, error)) {
        free(server.address);
        return ERR_INVALID;
    }
    *out = server;
    return ERR_OK;
}

enum err servers_parse(const char *text, struct servers *out, struct buffer *error)
{
    out->count = 0;
    while (out->count < SERVERS_NAMED_MAX) {
        text += strspn(text, " \t");
        size_t len = strcspn(text, ",");
        size_t name_len = len;
        while (name_len > 0 && strchr(" \t", text[name_len - 1]) != NULL) {
            name_len--;
        }
        enum err err = make_server(text, name_len, error, &out->list[out->count]);
        if (err != ERR_OK) {
            servers_done(out);
            return err;
        }
        out->list[out->count++].kind = SERVER_NAMED;
        if (text[len] == '\0') {
            return ERR_OK;
        }
        text += len + 1;
    }
    buffer_printf(error, "more than %u servers", SERVERS_NAMED_MAX);
    servers_done(out);
    return ERR_INVALID;
}

void servers_add_relay(struct servers *servers, const char *path)
{
    servers->list[servers->count++] =
        (struct server){.address = xstrdup(path), .kind = SERVER_RELAY};
}

void servers_done(struct servers *servers)
{
    for (size_t i = 0; i < servers->count; i++) {
        free(servers->list[i].address);
    }
    servers->count = 0;
}

/* ---- order ---- */

/* True if `host`, as parse_address returns it, is this host's name or one of its IP addresses. */
static bool is_this_host(const char *host)
{
    char name[HOST_NAME_MAX + 1] = "";
    char text[INET6_ADDRSTRLEN];
    uv_interface_address_t *own = NULL;
    int count = 0;
    bool is_found = gethostname(name, sizeof name - 1) == 0 && strcasecmp(name, host) == 0;

    if (!is_found && uv_interface_addresses(&own, &count) == 0) {
        for (int i = 0; i < count && !is_found; i++) {
            is_found =
                uv_ip_name((const struct sockaddr *)&own[i].address, text, sizeof text) == 0 &&
                strcmp(text, host) == 0;
        }
        uv_free_interface_addresses(own, count);
    }
    return is_found;
}

static bool is_here(const struct server *server)
{
    return server->host[0] == '/' || parse_is_loopback(server->host) || is_this_host(server->host);
}

static void swap(struct server *a, struct server *b)
{
    struct server first = *a;

    *a = *b;
    *b = first;
}

void servers_spread(struct servers *servers)
{
    size_t here = 0; /* servers on this host found so far */

    for (size_t i = 0; i < servers->count; i++) {
        if (is_here(&servers->list[i])) {
            for (size_t to = i; to > here; to--) {
                swap(&servers->list[to], &servers->list[to - 1]);
            }
            here++;
        }
    }
    for (size_t left = servers->count - here; left > 1; left--) {
        swap(&servers->list[here + left - 1], &servers->list[here + jitter_below(left)]);
    }
}

void servers_begin_round(struct servers *servers)
{
    for (size_t i = 0; i < servers->count; i++) {
        servers->list[i].is_tried = false;
    }
}

static bool are_only_former_left(const struct servers *servers)
{
    for (size_t i = 0; i < servers->count; i++) {
        if (!servers->list[i].is_former && !servers->list[i].is_away) {
            return false;
        }
    }
    return true;
}

static bool is_candidate(const struct servers *servers, size_t i, bool is_preferred)
{
    if (servers->list[i].is_former) {
        return !is_preferred && are_only_former_left(servers);
    }
    return (servers->list[i].kind != SERVER_LEARNED) == is_preferred;
}

/* Finds the first untried server of one kind after `from`. `from` itself comes last. */
static bool find_untried(const struct servers *servers, size_t from, bool is_preferred, size_t *out)
{
    for (size_t step = 1; step <= servers->count; step++) {
        size_t i = (from + step) % servers->count;
        if (is_candidate(servers, i, is_preferred) && !servers->list[i].is_tried) {
            *out = i;
            return true;
        }
    }
    return false;
}

size_t servers_next(struct servers *servers, size_t current)
{
    size_t next = (current + 1) % servers->count;

    if (!find_untried(servers, current, true /* is_preferred */, &next)) {
        servers_begin_round(servers);
        if (find_untried(servers, servers->last_other, false /* is_preferred */, &next)) {
            servers->last_other = next;
        }
    }
    return next;
}

void servers_scatter(struct servers *servers)
{
    size_t named = 0;

    while (named < servers->count && servers->list[named].kind == SERVER_NAMED) {
        named++;
    }
    if (named < servers->count) {
        servers->last_other = named + jitter_below(servers->count - named);
    }
}

enum server_merit servers_compare(const struct servers *servers, size_t server, size_t in_use)
{
    const struct server *other = &servers->list[server];
    const struct server *own = &servers->list[in_use];

    if (other->kind != SERVER_NAMED || own->kind == SERVER_RELAY) {
        return SERVER_WORSE;
    }
    if (server == in_use) {
        return own->is_pool ? SERVER_EQUAL : SERVER_WORSE;
    }
    if (own->kind != SERVER_NAMED) {
        return SERVER_BETTER;
    }
    if (other->host[0] != '/' && own->host[0] != '/' && is_here(other) == is_here(own)) {
        return SERVER_EQUAL;
    }
    return server < in_use && is_here(other) ? SERVER_BETTER : SERVER_WORSE;
}

void server_note_welcome(struct server *server, uint64_t replica)
{
    server->is_pool = server->is_pool || (server->replica != 0 && server->replica != replica);
    server->replica = replica;
    server->is_away = false;
    server->is_former = false;
}

/* Returns an unused entry, or NULL. A full list forgets a learned address that is no longer a member's. */
static struct server *make_room(struct servers *servers, size_t in_use)
{
    if (servers->count < SERVERS_MAX) {
        return &servers->list[servers->count++];
    }
    for (size_t i = 0; i < servers->count; i++) {
        struct server *old = &servers->list[i];
        if ((old->kind == SERVER_LEARNED || old->kind == SERVER_PROVEN) && !old->is_member &&
            i != in_use) {
            free(old->address);
            return old;
        }
    }
    return NULL;
}

bool servers_learn(struct servers *servers, const char *address, size_t len, size_t in_use)
{
    struct buffer error = {0};
    struct server server;

    if (len == 0 || make_server(address, len, &error, &server) != ERR_OK) {
        buffer_done(&error);
        return false;
    }
    for (struct server *known = servers->list; known < servers->list + servers->count; known++) {
        if (known->port == server.port && strcasecmp(known->host, server.host) == 0) {
            known->is_member = true;
            known->is_former = false;
            free(server.address);
            return false;
        }
    }
    struct server *entry = make_room(servers, in_use);
    if (entry == NULL) {
        free(server.address);
        return false;
    }
    *entry = server;
    entry->is_member = true;
    return true;
}

void servers_note_former(struct servers *servers, const char *address, size_t len)
{
    for (struct server *known = servers->list; known < servers->list + servers->count; known++) {
        if (strlen(known->address) == len && memcmp(known->address, address, len) == 0) {
            known->is_former = true;
        }
    }
}

bool servers_all_refuse(const struct servers *servers)
{
    size_t refusing = 0;

    while (refusing < servers->count && servers->list[refusing].is_refusing) {
        refusing++;
    }
    return refusing == servers->count;
}

void server_note(struct server *server, const char *reason)
{
    /* Replace some messages of libc and libuv, because they would mean little to a user who has mistyped an address. */
    static const struct {
        const char *library;
        const char *plain;
    } texts[] = {
        {"no such file or directory", "no such socket"},
        {"unknown node or service", "unknown host"},
        {"temporary failure", "unknown host, or no name server answers"},
    };

    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        reason = strcmp(reason, texts[i].library) == 0 ? texts[i].plain : reason;
    }
    (void)snprintf(server->reason, sizeof server->reason, "%s", reason);
}

void servers_explain(const struct servers *servers, struct buffer *out)
{
    for (size_t i = 0; i < servers->count; i++) {
        const struct server *server = &servers->list[i];
        const char *reason = server->health[0] != '\0' ? server->health : server->reason;
        buffer_printf(out, "%s%s: %s", i > 0 ? "; " : "", server->address,
                      reason[0] != '\0' ? reason : "no answer");
    }
}
