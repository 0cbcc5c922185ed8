/* SPDX-License-Identifier: Apache-2.0
 *
 * Formats the lines of the audit log. With audit_path this runs for every change, so it avoids printf.
 *
 * Invariant: no value contains a blank, a quotation mark or a control character, so a client cannot forge a field.
 */
#include "server/clients/audit_line.h"

#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/logging.h"
#include "common/base/text.h"
#include "server/base/state.h"
#include "server/clients/audit.h"
#include "server/clients/client.h"
#include "server/tree/nodes/guarded.h"

/* Anybody who reaches the port can cause failures. This many get a line in each window. */
#define WINDOW_LINES_MAX 100u
#define WINDOW_MS        60000u

void audit_lines_done(struct audit_lines *lines)
{
    buffer_done(&lines->text);
    buffer_done(&lines->path);
}

bool audit_is_refusal(enum err err)
{
    return err == ERR_ACCESS || err == ERR_ACCESS_NOW || err == ERR_PERM || err == ERR_NOT_ADMIN ||
           err == ERR_KEY_READ_ONLY || err == ERR_KEY_REMOVED;
}

/* ---- fields ---- */

static void put(struct buffer *text, const char *word)
{
    buffer_append(text, word, strlen(word));
}

static void put_name(struct buffer *text, const char *name)
{
    buffer_append_u8(text, ' ');
    put(text, name);
    buffer_append_u8(text, '=');
}

static bool is_plain(const uint8_t *bytes, size_t len)
{
    for (size_t i = 0; i < len; i++) {
        if (bytes[i] <= ' ' || bytes[i] >= 0x7f || bytes[i] == '"' || bytes[i] == '\\') {
            return false;
        }
    }
    return true;
}

static void put_escaped(struct buffer *text, const uint8_t *bytes, size_t len)
{
    const uint8_t *quote = NULL;

    while ((quote = memchr(bytes, '"', len)) != NULL) {
        text_escape(text, bytes, (size_t)(quote - bytes), /* blanks too */ true);
        put(text, "\\x22");
        len -= (size_t)(quote - bytes) + 1;
        bytes = quote + 1;
    }
    text_escape(text, bytes, len, /* blanks too */ true);
}

void audit_put_text(struct buffer *text, const char *name, const void *bytes, size_t len)
{
    size_t shown = MIN(len, PATH_BYTES_MAX); /* Only a request that fails has a longer value. */

    put_name(text, name);
    if (len == 0) {
        put(text, "-");
    } else if (is_plain(bytes, shown)) {
        buffer_append(text, bytes, shown);
    } else {
        put_escaped(text, bytes, shown);
    }
}

void audit_put_number(struct buffer *text, const char *name, uint64_t number)
{
    char digits[20];
    size_t count = 0;

    do {
        digits[sizeof digits - ++count] = (char)('0' + number % 10);
        number /= 10;
    } while (number != 0);
    put_name(text, name);
    buffer_append(text, digits + sizeof digits - count, count);
}

static void put_string(struct buffer *text, const char *name, const char *value)
{
    audit_put_text(text, name, value, strlen(value));
}

/* ---- paths ---- */

struct path_search {
    struct tree *tree;
    uint64_t ino;
    struct buffer *out;
};

static enum err find_path(void *arg)
{
    const struct path_search *search = arg;

    return tree_path(search->tree, search->ino, search->out);
}

const struct buffer *audit_path_of(struct replica *replica, const struct tree_address *at)
{
    struct buffer *path = &replica->audit->lines.path;

    buffer_clear(path);
    if (at->path_len != 0) {
        buffer_append(path, at->path, MIN(at->path_len, PATH_BYTES_MAX));
        return path;
    }
    if (tree_try(replica->tree, find_path, &(struct path_search){replica->tree, at->ino, path}) !=
        ERR_OK) {
        buffer_clear(path);
        buffer_printf(path, "#%" PRIu64, at->ino);
    }
    if (at->name_len != 0) {
        put(path, at->ino != ROOT_INO ? "/" : "");
        buffer_append(path, at->name, MIN(at->name_len, PATH_BYTES_MAX));
    }
    return path;
}

/* ---- lines ---- */

void audit_describe_client(struct client *client)
{
    struct buffer *who = &client->audit.who;

    if (who->len != 0) {
        return;
    }
    buffer_clear(who);
    put_string(who, "key", client->origin.key_name);
    audit_put_text(who, "login", client->audit.login.data, client->audit.login.len);
    if (client->origin.subject[0] != '\0') {
        put_string(who, "certificate", client->origin.subject);
    }
    put_string(who, "client", client->origin.address);
    put_string(who, "host", client->name.host);
}

static bool has_failed(const struct audit_line *line)
{
    return line->err != ERR_OK && line->err != ERR_TIMEOUT;
}

static bool admit_failure(struct audit_lines *lines, uint64_t now_ms)
{
    if (now_ms >= lines->window_end_ms) {
        lines->window_end_ms = now_ms + WINDOW_MS;
        lines->window_lines = 0;
    }
    if (lines->window_lines == WINDOW_LINES_MAX) {
        lines->left_out++;
        return false;
    }
    lines->window_lines++;
    return true;
}

static struct buffer *begin(struct replica *replica, const struct audit_line *line)
{
    struct audit_lines *lines = &replica->audit->lines;
    struct buffer *text = &lines->text;

    if (has_failed(line) && !admit_failure(lines, replica->now_ms)) {
        return NULL;
    }
    buffer_clear(text);
    logging_begin_record(text, "audit", line->event);
    if (line->client == NULL) {
        return text;
    }
    audit_describe_client(line->client);
    buffer_append(text, line->client->audit.who.data, line->client->audit.who.len);
    if (line->uid == AUDIT_NO_USER) {
        put_string(text, "uid", "");
    } else {
        audit_put_number(text, "uid", line->uid);
    }
    return text;
}

struct buffer *audit_line_begin(struct replica *replica, const struct audit_line *line)
{
    replica->audit->lines.refused_requests += audit_is_refusal(line->err) ? 1 : 0;
    return begin(replica, line);
}

void audit_line_end(struct replica *replica, const struct audit_line *line)
{
    struct audit_lines *lines = &replica->audit->lines;
    struct buffer *text = &lines->text;

    put_string(text, "result", line->err == ERR_TIMEOUT ? "UNKNOWN" : err_name(line->err));
    audit_put_number(text, "zxid", line->zxid);
    if (line->is_repeated) {
        audit_put_number(text, "repeated", 1);
    }
    if (has_failed(line) && lines->left_out != 0) {
        audit_put_number(text, "left_out", lines->left_out);
        lines->left_out = 0;
    }
    logging_end_record(text, line->is_bulk ? LINE_BULK : LINE_URGENT);
}

/* ---- refusals ---- */

void audit_failed_read(struct replica *replica, const struct audit_line *line,
                       const struct tree_address *at)
{
    struct buffer *text = audit_is_refusal(line->err) ? audit_line_begin(replica, line) : NULL;

    if (text == NULL) {
        return;
    }
    if (at != NULL) {
        const struct buffer *path = audit_path_of(replica, at);
        audit_put_text(text, "path", path->data, path->len);
    }
    audit_line_end(replica, line);
}

void audit_refused_login(struct replica *replica, struct client *client, const char *reason)
{
    const struct audit_line line = {
        .event = "login", .client = client, .uid = AUDIT_NO_USER, .err = ERR_ACCESS};
    char plain[256];

    if (client == NULL) {
        return;
    }
    replica->audit->lines.refused_logins++;
    struct buffer *text = begin(replica, &line);
    if (text != NULL) {
        text_plain(plain, sizeof plain, reason, strlen(reason));
        buffer_printf(text, " reason=\"%s\"", plain);
        audit_line_end(replica, &line);
    }
}
