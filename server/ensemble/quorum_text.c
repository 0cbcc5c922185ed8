/* SPDX-License-Identifier: Apache-2.0
 *
 * Converts the members of an ensemble to and from ZooKeeper's text format.
 */
#include "server/ensemble/quorum_text.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/host/parse.h"

#define LINE_BYTES_MAX 1024u /* two addresses and the rest of a line */
#define BLANKS         " \t\r"
#define SERVER_KEY     "server."
#define VERSION_KEY    "version="
#define EVERYWHERE     "0.0.0.0" /* the host of a client address that has only a port */

const struct quorum_server *quorum_servers_find(const struct quorum_servers *servers, uint64_t id)
{
    for (size_t i = 0; i < servers->count; i++) {
        if (servers->server[i].id == id) {
            return &servers->server[i];
        }
    }
    return NULL;
}

void quorum_text_put(struct buffer *out, const struct quorum_server *server)
{
    buffer_printf(out, SERVER_KEY "%" PRIu64 "=%s:0:%s%s%s\n", server->id, server->address,
                  server->voter ? "participant" : "observer", server->clients[0] != '\0' ? ";" : "",
                  server->clients);
}

/* ---- reading ---- */

static enum err bad(struct buffer *error, const char *what, const char *why)
{
    buffer_printf(error, "'%s': %s", what, why);
    return ERR_INVALID;
}

/* A text being split into pieces. */
struct pieces {
    const uint8_t *text;
    size_t len;
    const char *ends; /* the separator characters */
    size_t at;
};

static bool is_one_of(uint8_t c, const char *set)
{
    return c != '\0' && strchr(set, c) != NULL;
}

/* Copies the next piece to `out` as a string, without the blanks around it. A piece that does not fit is truncated.
 * Returns false if there is no further piece. */
static bool next_piece(struct pieces *pieces, char *out, size_t out_bytes, bool *out_fits)
{
    if (pieces->at >= pieces->len) {
        return false;
    }
    const uint8_t *begin = pieces->text + pieces->at;
    const uint8_t *end = begin;
    while (end < pieces->text + pieces->len && !is_one_of(*end, pieces->ends)) {
        end++;
    }
    pieces->at = (size_t)(end - pieces->text) + 1;
    while (begin < end && is_one_of(*begin, BLANKS)) {
        begin++;
    }
    while (end > begin && is_one_of(end[-1], BLANKS)) {
        end--;
    }
    size_t len = (size_t)(end - begin);
    *out_fits = len < out_bytes && memchr(begin, '\0', len) == NULL;
    (void)snprintf(out, out_bytes, "%.*s", (int)(*out_fits ? len : out_bytes), (const char *)begin);
    return true;
}

/* Copies the leading host:port to `out` unchanged. The host can be in brackets. Returns the rest of the text, or
 * NULL. */
static const char *take_address(const char *text, char *out)
{
    const char *host_end = text[0] == '[' ? strchr(text, ']') : text;
    const char *colon = host_end != NULL ? strchr(host_end, ':') : NULL;
    size_t len = colon != NULL ? (size_t)(colon - text) + 1 + strcspn(colon + 1, ":") : 0;
    char host[ADDRESS_BYTES_MAX + 1];
    uint16_t port = 0;

    if (len == 0 || len > ADDRESS_BYTES_MAX) {
        return NULL;
    }
    memcpy(out, text, len);
    out[len] = '\0';
    return parse_address(out, 0, host, sizeof host, &port) == ERR_OK && port != 0 ? text + len
                                                                                  : NULL;
}

/* Parses HOST:PORT:PORT and an optional :ROLE. The default role is participant. */
static enum err take_server(const char *text, struct quorum_server *out, struct buffer *error)
{
    const char *rest = take_address(text, out->address);
    char port[8];
    uint64_t number = 0;

    if (rest == NULL) {
        return bad(error, text, "does not begin with HOST:PORT");
    }
    size_t len = rest[0] == ':' ? strcspn(rest + 1, ":") : 0;
    if (len == 0 || len >= sizeof port) {
        return bad(error, text, "the second port (for elections) is missing");
    }
    memcpy(port, rest + 1, len);
    port[len] = '\0';
    if (parse_u64(port, 0, UINT16_MAX, &number) != ERR_OK) {
        return bad(error, text, "the second port is not a valid port");
    }
    rest += 1 + len;
    out->voter = rest[0] == '\0' || strcmp(rest, ":participant") == 0;
    if (!out->voter && strcmp(rest, ":observer") != 0) {
        return bad(error, text, "the role must be participant or observer");
    }
    return ERR_OK;
}

/* Parses the client address, which is PORT or HOST:PORT. */
static enum err take_clients(const char *text, struct quorum_server *out, struct buffer *error)
{
    uint64_t port = 0;

    if (parse_u64(text, 1, UINT16_MAX, &port) == ERR_OK) {
        (void)snprintf(out->clients, sizeof out->clients, EVERYWHERE ":%" PRIu64, port);
        return ERR_OK;
    }
    const char *rest = take_address(text, out->clients);
    return rest != NULL && rest[0] == '\0'
               ? ERR_OK
               : bad(error, text, "the client address must be PORT or HOST:PORT");
}

/* Parses one line. The line is modified in place. */
static enum err take_line(char *line, struct quorum_server *out, struct buffer *error)
{
    char *equals = strchr(line, '=');
    char *clients = equals != NULL ? strchr(equals, ';') : NULL;

    *out = (struct quorum_server){.id = 0};
    if (equals == NULL || strncmp(line, SERVER_KEY, strlen(SERVER_KEY)) != 0) {
        return bad(error, line, "expected server.ID=HOST:PORT:PORT:ROLE;HOST:PORT");
    }
    *equals = '\0';
    if (parse_u64(line + strlen(SERVER_KEY), 1, INT64_MAX, &out->id) != ERR_OK) {
        return bad(error, line, "the id must be a positive number");
    }
    if (clients != NULL) {
        *clients = '\0';
    }
    enum err err = clients != NULL ? take_clients(clients + 1, out, error) : ERR_OK;
    return err == ERR_OK ? take_server(equals + 1, out, error) : err;
}

static enum err add(struct quorum_servers *to, const struct quorum_server *server,
                    struct buffer *error)
{
    for (size_t i = 0; i < to->count; i++) {
        if (to->server[i].id == server->id || strcmp(to->server[i].address, server->address) == 0) {
            return bad(error, server->address, "this id or address is given twice");
        }
    }
    if (to->count == MEMBERS_MAX) {
        return bad(error, server->address, "too many servers for one ensemble");
    }
    to->server[to->count++] = *server;
    return ERR_OK;
}

enum err quorum_text_read(const uint8_t *text, size_t len, struct quorum_servers *out,
                          struct buffer *error)
{
    struct pieces pieces = {.text = text, .len = len, .ends = ",\n"};
    char line[LINE_BYTES_MAX];
    struct quorum_server server;
    bool fits = false;
    enum err err = ERR_OK;

    out->count = 0;
    while (err == ERR_OK && next_piece(&pieces, line, sizeof line, &fits)) {
        if (!fits) {
            return bad(error, line, "is too long, or has a zero byte");
        }
        if (line[0] == '\0' || strncmp(line, VERSION_KEY, strlen(VERSION_KEY)) == 0) {
            continue;
        }
        err = take_line(line, &server, error);
        if (err == ERR_OK) {
            err = add(out, &server, error);
        }
    }
    return err;
}

enum err quorum_text_read_ids(const uint8_t *text, size_t len, uint64_t *out, size_t *out_count,
                              struct buffer *error)
{
    struct pieces pieces = {.text = text, .len = len, .ends = ","};
    char piece[32];
    bool fits = false;

    *out_count = 0;
    while (next_piece(&pieces, piece, sizeof piece, &fits)) {
        if (!fits) {
            return bad(error, piece, "the id is too long");
        }
        if (*out_count == MEMBERS_MAX) {
            _Static_assert(MEMBERS_MAX == 16, "the message names the limit");
            return bad(error, piece, "more than 16 ids");
        }
        if (parse_u64(piece, 1, INT64_MAX, &out[*out_count]) != ERR_OK) {
            return bad(error, piece, "is not the id of a server");
        }
        (*out_count)++;
    }
    return ERR_OK;
}
