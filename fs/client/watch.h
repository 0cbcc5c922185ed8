/* SPDX-License-Identifier: Apache-2.0
 *
 * The stream of changes at and below a path, in commit order. When the client moves to another
 * replica, the stream resumes after the last delivered change: none is missed or repeated. Changes
 * that the replica no longer has are reported as a gap.
 *
 * Thread and callbacks as in client.h: callbacks come from the loop, never from within a function
 * of this header. They may call any of these functions, even client_watch_end on their own watch.
 */
#pragma once

#include "fs/client/client.h"

struct client_watch;

struct client_watch_options {
    const char *path; /* absolute path in the tree (path_check), copied; need not exist */
    size_t path_len;
    bool recursive; /* path itself and all below; false: path itself and its direct children */
    bool rollouts;  /* also deliver a change with `rollout` set when a pin of the path changes */
    bool has_since; /* false: start at the first call of `progress` */
    uint64_t since_zxid; /* deliver all changes with a greater zxid */
    uint32_t since_skip; /* but skip this many changes of entry since_zxid + 1 */
    /* Delivers the next changes, at least one, in commit order; valid during the callback. A rename
     * is included if either of its paths matches, or if it moves an ancestor of the watched path.
     * Until the next client_watch_more, only `progress` and `failed` are called. */
    void (*changes)(void *arg, Wire__Change *const *changes, size_t count);
    /* The replica lacks changes of the entries from..to: it was started later, or the client was too slow. If the
     * replica still has some changes of entry `to`, they may follow. Call client_watch_more, as after `changes`. */
    void (*gap)(void *arg, uint64_t from, uint64_t to);
    /* All changes up to `zxid` have been delivered. Called at the start, after each batch, and about once a second
     * while other paths change. A stream that starts at `zxid` misses nothing. May be NULL. */
    void (*progress)(void *arg, uint64_t zxid);
    /* The watch has ended; only client_watch_end may follow. ERR_LIMIT: too many on this
     * connection; ERR_UNSUPPORTED: an old replica; ERR_MEMORY. May be NULL. */
    void (*failed)(void *arg, enum err err);
    void *arg;
};

/* Starts a watch, which waits for a replica if none is connected. ERR_BAD_NAME, ERR_NAME_TOO_LONG,
 * ERR_MEMORY: no watch was created. */
enum err client_watch(struct client *client, const struct client_watch_options *options,
                      struct client_watch **out);

/* Requests the next batch (at most about WATCH_BYTES_MAX). Also needed for the first batch. Several
 * calls before a batch count as one. */
void client_watch_more(struct client_watch *watch);

/* Ends and frees the watch; no callback follows. The owner must end each watch before the client is
 * freed, at the latest between client_close and its `done`. No callback comes during that time. */
void client_watch_end(struct client_watch *watch);

/* The zxid up to which all changes have been delivered; 0: not known yet. */
uint64_t client_watch_zxid(const struct client_watch *watch);
