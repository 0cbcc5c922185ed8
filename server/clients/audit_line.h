/* SPDX-License-Identifier: Apache-2.0
 *
 * The lines of the audit log (docs/using/audit.md, "The lines"): their format, and the limit on the rate of failures.
 * audit.h decides which changes get a line. Event loop thread only.
 *
 * Blanks, quotation marks, backslashes and unprintable bytes appear as \xNN. Up to 8 MiB of lines wait for a slow reader, of
 * which the changes of audit_path get 6 MiB. journald drops what exceeds 10,000 lines in 30 s, or a few times that on a disk
 * with much free space. The metrics refused_requests_total and refused_logins_total also count the refusals that get no
 * line.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buffer.h"
#include "common/base/err.h"

struct client;
struct replica;
struct tree_address;

#define AUDIT_NO_USER UINT32_MAX /* a ZooKeeper client has no uid */

struct audit_line {
    const char *event;
    struct client *client; /* NULL: the replica itself */
    uint32_t uid;
    enum err err;     /* ERR_TIMEOUT: the outcome is unknown */
    uint64_t zxid;    /* 0: the request has no log entry, or that is unknown */
    bool is_repeated; /* the client has sent the request again, so it may have an earlier line */
    bool is_bulk;     /* only audit_path asks for the line */
};

/* The state of this module, in struct replica. It starts zeroed. */
struct audit_lines {
    struct buffer text;
    struct buffer path;     /* the result of audit_path_of */
    uint64_t window_end_ms; /* of the limit on failures */
    uint32_t window_lines;
    uint64_t left_out; /* failures without a line since the last one with a line */
    uint64_t refused_requests;
    uint64_t refused_logins;
};

void audit_lines_done(struct audit_lines *lines);

/* True if the error says that the client may not do this. */
bool audit_is_refusal(enum err err);

/* Begins a line, and counts a refusal. The caller appends the fields of the operation to the result, and then calls
 * audit_line_end. Returns NULL if the request has failed and too many others have. */
struct buffer *audit_line_begin(struct replica *replica, const struct audit_line *line);
void audit_line_end(struct replica *replica, const struct audit_line *line);

/* These append ` name=value`. A text is escaped so that it stays one word; an empty one becomes `-`. */
void audit_put_text(struct buffer *text, const char *name, const void *bytes, size_t len);
void audit_put_number(struct buffer *text, const char *name, uint64_t number);

/* Returns the present path of the address, valid until the next call. If the node is gone, the path begins with its inode
 * number instead of a slash, as in `#17/name`. */
const struct buffer *audit_path_of(struct replica *replica, const struct tree_address *at);

/* Describes the client in client->audit.who, unless that is done already. */
void audit_describe_client(struct client *client);

/* Logs a read that has failed with `err`, if that is a refusal. `at` is NULL if the read names no node. */
void audit_failed_read(struct replica *replica, const struct audit_line *line,
                       const struct tree_address *at);
/* Counts and logs a client that has not proved who it is. `client` may be NULL, and is then ignored. */
void audit_refused_login(struct replica *replica, struct client *client, const char *reason);
