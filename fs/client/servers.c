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
#include <unistd.h>
#include <uv.h>

#include "common/parse.h"
#include "fs/client/jitter.h"
#include "fs/client/link.h"

/* ERR_INVALID: not an address, with a message in `error`. ERR_MEMORY. */
static enum err add(struct servers *servers, const char *address, size_t len, struct buffer *error)
{
    char *copy = strndup(address, len);
    enum err err = copy != NULL ? link_check(copy, error) : ERR_MEMORY;

    if (err != ERR_OK) {
        free(copy);
        return err;
    }
    servers->list[servers->count++] = (struct server){.address = copy};
    return ERR_OK;
}

enum err servers_parse(const char *text, struct servers *out, struct buffer *error)
{
    struct servers servers = {.count = 0};
    const char *comma = text;
    enum err err = ERR_OK;

    while (comma != NULL && err == ERR_OK) {
        comma = strchr(text, ',');
        if (servers.count == SERVERS_NAMED_MAX) {
            (void)buffer_printf(error, "more than %u servers", SERVERS_NAMED_MAX);
            err = ERR_INVALID;
        } else {
            err = add(&servers, text, strcspn(text, ","), error);
        }
        text = comma != NULL ? comma + 1 : text;
    }
    if (err != ERR_OK) {
        servers_done(&servers);
        return err;
    }
    *out = servers;
    return ERR_OK;
}

void servers_done(struct servers *servers)
{
    for (size_t i = 0; i < servers->count; i++) {
        free(servers->list[i].address);
    }
    *servers = (struct servers){.count = 0};
}

/* ---- order ---- */

/* True if `host`, as parse_address returns it, is this host's name or one of its IP addresses. */
static bool is_own(const char *host)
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
    char host[LINK_HOST_BYTES];
    uint16_t port = 0;

    return parse_address(server->address, LINK_PORT, host, sizeof host, &port) == ERR_OK &&
           (host[0] == '/' || parse_is_loopback(host) || is_own(host));
}

static void swap(struct server *a, struct server *b)
{
    struct server kept = *a;

    *a = *b;
    *b = kept;
}

void servers_spread(struct servers *servers)
{
    size_t here = 0;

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

/* True if the addresses are equal, even if one omits the default port. */
static bool is_same(const char *a, const char *b)
{
    char hosts[2][LINK_HOST_BYTES];
    uint16_t ports[2] = {0};

    return parse_address(a, LINK_PORT, hosts[0], sizeof hosts[0], &ports[0]) == ERR_OK &&
           parse_address(b, LINK_PORT, hosts[1], sizeof hosts[1], &ports[1]) == ERR_OK &&
           ports[0] == ports[1] && strcasecmp(hosts[0], hosts[1]) == 0;
}

void servers_learn(struct servers *servers, const char *address, size_t len)
{
    struct buffer error = {0};

    if (len == 0 || servers->count == SERVERS_MAX || add(servers, address, len, &error) != ERR_OK) {
        buffer_done(&error);
        return;
    }
    struct server *last = &servers->list[servers->count - 1];
    for (const struct server *known = servers->list; known < last; known++) {
        if (is_same(known->address, last->address)) {
            free(last->address);
            servers->count--;
            return;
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
    /* These messages of libc and libuv mean little to a user who has mistyped an address. */
    static const struct {
        const char *said;
        const char *meant;
    } texts[] = {
        {"no such file or directory", "no such socket"},
        {"unknown node or service", "unknown host"},
        {"temporary failure", "unknown host, or no name server answers"},
    };

    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        reason = strcmp(reason, texts[i].said) == 0 ? texts[i].meant : reason;
    }
    (void)snprintf(server->reason, sizeof server->reason, "%s", reason);
}

void servers_explain(const struct servers *servers, struct buffer *out)
{
    for (size_t i = 0; i < servers->count; i++) {
        const struct server *server = &servers->list[i];
        const char *reason = server->health[0] != '\0' ? server->health : server->reason;
        (void)buffer_printf(out, "%s%s: %s", i > 0 ? "; " : "", server->address,
                            reason[0] != '\0' ? reason : "no answer");
    }
}
