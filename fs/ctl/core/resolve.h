/* SPDX-License-Identifier: Apache-2.0
 *
 * Follows the symbolic links in a path, as the kernel does for a file in a mount. Replicas follow none.
 *
 * A link must not lead out of the tree, out of the mount through which the user named the path, or out of the directory
 * of the client's key. An absolute target is a path on this host, so it must lie in the mount that the user named.
 */
#pragma once

#include "fs/ctl/core/ctl.h"

enum follow {
    FOLLOW_NONE,    /* sends no request, and only removes ".." */
    FOLLOW_PARENTS, /* a link at the end of the path is the result, as for lstat(2) */
    FOLLOW_ALL,     /* as for open(2) */
};

struct resolve_options {
    enum follow follow;
    /* If not 0, follows the links of the state at this zxid. Where no history reaches that far, today's links count. */
    uint64_t zxid;
    /* If not NULL, is set to the other paths whose change can alter the result: each link that was followed, and the first
     * name that is missing or no directory. Each path ends with a NUL. They are valid after an error too. */
    struct buffer *out_hops;
};

/* Resolves the last argument of ctl_path, and stores the path in `out` as a C string. Call after ctl_connect, as often as
 * needed. The node need not exist. A name that cannot be looked up counts as no link, so the command's own request fails.
 *
 * Fails with ERR_ACCESS if a link leads out, and with ERR_TOO_MANY_LINKS for a loop; ctl_fail then names the link. Also
 * fails with ERR_NAME_TOO_LONG and the errors of the connection. An error leaves `out` unchanged. */
enum err resolve_path(struct ctl *ctl, const struct resolve_options *options, struct buffer *out);

/* Like resolve_path, for today's links. `changes` is true if the command is about to change the tree: a timeout is then
 * reported as ERR_NO_LEADER, because nothing was changed. */
enum err resolve_now(struct ctl *ctl, enum follow follow, bool changes, struct buffer *out);

/* Calls ctl_path and resolve_now with FOLLOW_PARENTS, for a command that changes several paths. */
enum err resolve_argument(struct ctl *ctl, const char *argument, struct buffer *out);

/* How the running command treats a link at the end of its path (command.follows_link). */
enum follow resolve_default(const struct ctl *ctl);

/* One argument of resolve_all. The caller sets the first field, and zeroes the rest. */
struct resolution {
    const char *argument;
    enum err err;       /* as resolve_argument would return it */
    struct buffer path; /* the result, as a C string; empty after an error */
    uint64_t children;  /* of that node, with `counts_children`; 0 if it cannot be looked up */
    /* Private. */
    struct buffer unresolved;
    bool is_in_mount;
    struct buffer seen;    /* the paths that were looked up, each with a NUL */
    struct buffer problem; /* the message for a refused link */
};

/* Like resolve_argument for each item, but they share their round trips. So each sees the tree as it is before the command
 * has changed any of them. */
void resolve_all(struct ctl *ctl, struct resolution *items, size_t count, bool counts_children);

/* True if the removal of `path`, with all that is below it, could change the result of `item`. */
bool resolution_depends_on(const struct resolution *item, const struct buffer *path);

/* Makes `item` the last resolved argument: sets ctl->path, and lets ctl_fail name its link. */
void resolution_select(struct ctl *ctl, const struct resolution *item);

void resolution_done(struct resolution *item);
