/* SPDX-License-Identifier: Apache-2.0
 *
 * Declarations that the handlers of reads share.
 */
#pragma once

#include "server/base/state.h"
#include "server/native/native.h"

/* The state of a read while it is being answered. Every request counts as a read, except an operation (a change of the
 * tree). */
struct read {
    struct replica *replica;
    struct tree *tree;
    struct client *client;
    const Wire__Request *request;
    struct tree_address at; /* the node that the request names, if any */
    struct tree_identity who;
    /* The caller has already set `call` and `zxid`. If this kind of read grants promises, the caller has also set
     * `grant` and `past`. */
    Wire__Answer answer;
    Wire__Attr attr;   /* storage that answer.attr points to */
    Wire__Quota quota; /* storage that answer.quota points to */
};

/* Executes a read against the current state of the tree. Sends the Answer, which can grant promises. */
void answer_read(struct replica *replica, struct client *client, const Wire__Request *request);
/* Proposes the end of the lapsed sessions that keep a LockRead from its answer. Returns one of them, or 0 if there is none. */
uint64_t answer_end_lapsed(struct replica *replica, struct client *client,
                           const Wire__Request *request);
/* True if the read would not block on the disk (nodes/cached.h). */
bool answer_is_cached(struct replica *replica, const Wire__Request *request);

/* The same, only for the rows that answer_is_large reads. */
bool answer_node_is_cached(struct replica *replica, const Wire__Request *request);

/* True if the answer will probably be longer than SEND_PIECE_BYTES. */
bool answer_is_large(struct replica *replica, const Wire__Request *request);

/* Like answer_is_cached, for a read with Request.for_mirror. Returns false if the read must wait for another iteration. */
bool answer_is_due(struct replica *replica, struct client *client, const Wire__Request *request);

/* Appends data[from, to) of the node to `out`. Returns false and appends nothing if that is more than
 * SMALL_DATA_BYTES_MAX, if it is not in memory, or if the data has changed since `attr`. Checks no permission. */
bool read_small_data(struct tree *tree, const struct node_attr *attr, uint64_t from, uint64_t to,
                     struct buffer *out);

/* Like request_identity, but for a read. The result points into `claimed`. */
struct tree_identity read_identity(const struct client *client, const Wire__Identity *claimed);
/* Sets answer.attr. If this kind of read grants promises, also grants one on the node. */
void read_set_node(struct read *read, const struct node_attr *attr);
/* Sets answer.quota if a quota applies to the node. */
void read_set_quota(struct read *read, uint64_t ino);
/* Sends the answer with `outcome` in its field `err`. Returns ERR_OK, for the handler to return. */
enum err read_send(struct read *read, enum err outcome);

/* The read handlers. ERR_OK means that the handler has sent the answer, or that the answer will follow later. If a
 * handler returns an error, answer_read sends an answer that contains only that error. */

/* read_lists.c */
enum err read_xattrs(struct read *read);
enum err read_children(struct read *read);
enum err read_keys(struct read *read);
enum err read_locks(struct read *read);
enum err read_slow(struct read *read);

/* read_history.c, read_rollout.c */
enum err read_history(struct read *read);
enum err read_log(struct read *read);
enum err read_rollout(struct read *read);

/* status.c */
enum err read_status(struct read *read);
enum err read_members(struct read *read);
enum err read_sessions(struct read *read);
enum err read_hosts(struct read *read);
enum err read_scrubs(struct read *read);
/* Requests a membership change. The answer follows when the change has begun or is refused. */
enum err admin_change_members(struct read *read);
/* Starts, polls or finishes the saving of a snapshot. */
enum err admin_save(struct read *read);
/* Ends a session. The answer follows when the close is applied. */
enum err admin_kill_session(struct read *read);
