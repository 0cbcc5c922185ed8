/* SPDX-License-Identifier: Apache-2.0
 *
 * The last changes at and below a path, in the lines of `quorumctl log`. A change is included only if anonymous clients
 * had permission to list its directory when the change was made. They must also still have access to the directory.
 */
#pragma once

#include <jansson.h>

#include "common/node/log_lines.h"
#include "server/tree/nodes/history.h"

#define PUBLIC_LOG_CHANGES_MAX  48u   /* public changes; one save takes about five */
#define PUBLIC_LOG_EXAMINED_MAX 1024u /* changes, including hidden ones */

/* Must start zeroed. */
struct public_log {
    struct log_line *lines; /* oldest first */
    size_t line_count;
    size_t examined;
    bool is_complete; /* the history has no older change */
    /* Private. */
    struct tree *tree;
    struct node_name dir; /* the history's directory; empty for the root */
    size_t count;
    Wire__LoggedChange changes[PUBLIC_LOG_CHANGES_MAX];
    struct buffer texts[PUBLIC_LOG_CHANGES_MAX]; /* each change's paths, writer and note */
};

/* Checks that an anonymous client may list the directory as of `zxid`; 0 means now. */
enum err public_check_listable(struct tree *tree, const uint8_t *path, size_t len, uint64_t zxid);

/* Reads the lines of an absolute path, which must be a C string. Fails like tree_history_find. Call
 * public_log_done in any case. */
enum err public_log_read(struct tree *tree, const struct buffer *path, struct public_log *out);
void public_log_done(struct public_log *log);

/* Returns the JSON form of a line. */
json_t *public_log_line_json(const struct log_line *line);

/* Returns the last failed deploy among the changes, or JSON null. */
json_t *public_log_failure_json(const struct public_log *log);

/* Returns the versions of an absolute path that hosts run, as a JSON list. `zxids` is as for versions_list. A version has a
 * time and texts only if its change is public. Adds the number of reads of the history to *reads. */
json_t *public_log_versions_json(struct tree *tree, const struct buffer *path, uint64_t *zxids,
                                 size_t count, size_t *reads);
