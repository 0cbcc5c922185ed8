/* SPDX-License-Identifier: Apache-2.0
 *
 * State and functions private to server/tree. This header also includes the headers that all its files need.
 *
 * A function that returns an error has written nothing. If memory runs out, a CHECK ends the process, because this
 * replica would otherwise diverge from the other replicas.
 */
#pragma once

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/check.h"
#include "common/version.h"
#include "server/tree/nodes/access.h"
#include "server/tree/nodes/history_rows.h"
#include "server/tree/nodes/link.h"
#include "server/tree/nodes/place.h"
#include "server/tree/tree_memory.h"
#include "server/tree/tree_space.h"
#include "server/tree/update/patch.h"
#include "server/tree/update/zk_quota.h"

/* Maps log indexes to the zxids that ZooKeeper clients see. If an index is at least `from`, its zxid is the index plus
 * `added`. */
struct zxid_base {
    uint64_t from;
    uint64_t added;
};

/* Caches the start position for scanning one lock set, so that a scan need not skip tombstones. No row of the set sorts
 * before `from` (locks/lock_row.c). */
struct lock_front {
    struct row_key from;
    size_t prefix_len; /* length of the set's key prefix, or 0 if nothing is cached */
};

/* Records how far the nodes of an ending session have been removed. All its nodes with an ino less than `ino` are
 * gone. */
struct ending_cursor {
    uint64_t session; /* 0 if the cursor is not set */
    uint64_t ino;
};

struct tree {
    struct kv kv;
    struct absent *absent;                 /* owned */
    struct tree_removal_hook removal_hook; /* all fields are NULL if no hook is set */
    uint64_t index;
    uint64_t term;
    int64_t time_ns;
    uint64_t digest;
    uint64_t next_ino;
    uint64_t node_count;
    uint64_t data_bytes;
    uint64_t owned_count; /* nodes with an owner; counted from FEATURE_ZOOKEEPER on */
    uint64_t lock_count;  /* held and waiting locks; counted at startup */
    uint64_t session_count;
    uint64_t zookeeper_session_count; /* sessions of ZooKeeper clients; counted at startup */
    uint64_t ending_session;          /* one of the sessions that are ending, or 0 */
    struct ending_cursor ending_cursor;
    uint32_t feature_level;
    bool has_vacated;            /* false only if no 'B' row exists (update/inherit.c) */
    uint64_t quotas[QUOTAS_MAX]; /* inos of the directories with a quota, ascending */
    size_t quota_count;
    struct histories histories;
    struct omap *watched; /* copy of the 'Y' 'w' rows (rollout/watched.c); owned */
    struct tree_zk_quota zk_quota;
    struct lock_front locks_held; /* start position for scanning the lock set that was used last */
    struct lock_front locks_waiting;
    struct zxid_base zxid_bases[ZXID_BASES_MAX]; /* copy of the 'M' 'z' row, ascending */
    size_t zxid_base_count;

    struct tree_scratch scratch;
    struct tree_output output;
    struct link_memory links;
    struct zk_quota_memory zk_quota_memory;
    struct path_cache path_cache;
    struct key_scope scope;
    bool is_refused_by_mode; /* the result of tree_refused_by_mode */
    uint64_t refused_by;

    struct omap *draft;   /* rows of the transaction that is being applied, or NULL */
    uint64_t draft_bytes; /* size of the rows in `draft` that exceed DATA_INLINE_BYTES_MAX */
    struct tree_staged staged;
    uint64_t put_bytes; /* bytes of the rows that this entry wrote, as a measure of work */
    uint64_t scans;     /* number of scans so far, likewise */
    /* The state of an entry that continues in the next turn. All three are NULL if there is no such entry. */
    Wire__Command *command;
    struct patch *patch; /* the entry's write (update/patch.c) */
    struct multi *multi; /* the entry's transaction (ops/multi.c) */
};

/* The command that is being applied. */
struct apply {
    struct tree *tree;
    uint64_t zxid;
    int64_t now_ns;
    uint64_t session;
    struct tree_identity who;
    bool enforces_limits; /* hard limits of ZooKeeper's quotas are enforced */
    struct tree_result *out;
    struct node_name note; /* extra bytes to save with the answer (ops/subtree.c) */
};

/* ---- update/event.c: the changes and the result that an entry reports ---- */

/* Discards the changes and names of the previous entry. */
void tree_event_clear(struct tree *tree);
void tree_event_done(struct tree *tree);
/* Reserves room for `count` changes in advance, because growing a long list later would copy it and stall the event
 * loop. */
void tree_event_reserve(struct tree *tree, size_t count);
/* Copies a name into the memory for this entry's results. The copy is valid until the next entry. */
struct node_name tree_event_name(struct tree *tree, struct node_name name);
/* Appends a change that describes the node. Fields that do not come from the node are zero. */
struct tree_change *tree_event_add(struct apply *apply, enum change_kind kind,
                                   const struct node *node);
/* Appends a change of data or attributes for each name of the node. */
void tree_event_add_each(struct apply *apply, enum change_kind kind, const struct node *node,
                         bool truncated);
/* Finds the node's newest change in tree->output.changes. Copies the current attributes of `node` and `parent` into
 * that change. */
void tree_event_amend(struct tree *tree, const struct node *node, const struct node *parent);
/* Makes a node the result of the command, and returns ERR_OK. */
enum err result_set_node(const struct apply *apply, const struct node_attr *attr);

/* ---- rows/absent.c ---- */

/* Creates the negative lookup cache, or returns NULL if out of memory. Release it with free(). */
struct absent *absent_new(void);
/* True if the child with this row key certainly does not exist. */
bool absent_is(struct tree *tree, const struct row_key *key);
/* Records that the store was asked for this child and did not have it. */
void absent_missed(struct tree *tree, const struct row_key *key);
/* Records that the row of this child is being written. */
void absent_note_created(struct tree *tree, const struct row_key *key);

/* ---- ops/zookeeper.c ---- */

void zxid_bases_load(struct tree *tree);
/* Creates /zookeeper and the children that clients expect, where they are missing. */
void zookeeper_nodes_make(const struct apply *apply);

/* ---- update/dir.c ---- */

enum dir_step {
    DIR_ADDED,
    DIR_REMOVED,
    DIR_REPLACED
};
/* Advances the directory's mtime, because make(1) and the kernel's readdir cache use the mtime to detect changes. From
 * FEATURE_GUARDS on, an mtime that is far in the future is set back to the current time instead. */
void dir_time_moves(const struct apply *apply, struct node_attr *attr);
/* Updates a directory's attributes after a name was added, removed, or given to another node. */
void dir_changed(const struct apply *apply, struct node *dir, enum dir_step what, bool node_was_dir,
                 bool node_is_dir);
/* Completes a create or a link: updates the directory, reports the change and fills in the result. `name` must point
 * into the memory for this entry's results. */
void dir_add_child(struct apply *apply, struct node *dir, const struct node *node,
                   struct node_name name);
/* Removes the name at this place and reports the change. The node must have no children. */
void tree_dir_drop(struct apply *apply, struct place *at);
/* Like tree_dir_drop, for a child that a scan has found. Overwrites tree->scratch.at. */
void tree_dir_drop_child(struct apply *apply, const struct child *child);
/* Removes the node `ino` and its subtree, children first. Does nothing if the node does not exist. */
void tree_dir_drop_all(struct apply *apply, uint64_t ino);

/* ---- update/ephemeral.c ---- */

/* Returns the session that owns `dir` or an ephemeral ancestor of `dir`. A new node in `dir` ends with that session.
 * Returns 0 if there is no such session, or if `dir` is a staging directory. */
uint64_t ephemeral_session(const struct tree *tree, const struct node_attr *dir);
/* Checks that the session may have one more ephemeral node, and fails with ERR_EPHEMERALS_FULL if not. Session 0 always
 * passes. A ZooKeeper session has no limit, because its nodes have no children and can be removed one by one. */
enum err ephemeral_check_room(struct tree *tree, uint64_t session);
/* Call these functions when a node with `owner` or `within` is created or removed. They update the session's rows and
 * the counts of ephemeral nodes. */
void ephemeral_added(struct tree *tree, const struct node_attr *attr);
void ephemeral_removed(struct tree *tree, const struct node_attr *attr);
/* Checks that a node may move into the directory `to`. Fails with ERR_CROSS_EPHEMERAL if the move would change the
 * session with which the node ends. That change is allowed only for a node with no owner, no children and one name. Can
 * also fail with ERR_EPHEMERAL_CHILDREN or ERR_EPHEMERALS_FULL. */
enum err ephemeral_check_move(struct tree *tree, const struct node_attr *node,
                              const struct node_attr *to);
/* Call when the node moves into the directory `to`. Updates node->attr.within and the counts of ephemeral nodes. Call
 * node_store next. */
void ephemeral_moved(struct tree *tree, struct node *node, const struct node_attr *to);
/* Checks that a node may get another name in the directory `to`. Fails with ERR_CROSS_EPHEMERAL if the node's lifetime
 * differs from that of new nodes in `to`. Can also fail with ERR_EPHEMERAL_CHILDREN or ERR_EPHEMERALS_FULL. */
enum err ephemeral_check_link(struct tree *tree, const struct node_attr *node,
                              const struct node_attr *to);
/* Updates the session's count of ephemeral nodes. `more` is 1 if the node gains a name, and -1 if it loses one of
 * several names. */
void ephemeral_count_name(struct tree *tree, const struct node_attr *attr, int more);
/* Removes a node and its subtree. Fails with ERR_NO_NODE unless the node exists and the command's session owns it. */
enum err ephemeral_remove(struct apply *apply, uint64_t ino);
/* Call on the upgrade to FEATURE_ZOOKEEPER. Counts the existing ephemeral nodes. Also sets attr.within for the nodes
 * inside ephemeral directories. */
void ephemerals_count(struct tree *tree);

/* ---- update/quota.c ---- */

void quotas_load(struct tree *tree);
/* True if this node has a quota of its own. */
bool quota_is_on(const struct tree *tree, uint64_t ino);
/* Fails with ERR_QUOTA if this growth would exceed a quota at or above `ino`. Always passes if nothing grows. */
enum err quota_check(struct tree *tree, uint64_t ino, int64_t nodes, int64_t bytes);
/* Adds this usage, which may be negative, to all quotas at or above the directory `dir`. */
void quota_charge(struct tree *tree, uint64_t dir, int64_t nodes, int64_t bytes);
/* Charges `bytes` to the quotas when the node's data grows by that amount. */
void quota_charge_data(struct tree *tree, const struct node_attr *attr, int64_t bytes);
/* Counts the subtree of a node. out->nodes excludes the node itself, but out->bytes includes its data. A hard-linked
 * file counts once per name. If `linked` is not NULL, such a file's ino is appended to `linked` once per name. Fails
 * with ERR_LIMIT if there are too many nodes to count in one log entry. */
enum err quota_count_below(struct tree *tree, const struct node_attr *attr, struct tree_quota *out,
                           struct buffer *linked);
/* Removes a directory's quota, if it has one. */
void quota_remove(struct tree *tree, uint64_t ino);
/* Checks that a rename or link between these directories stays under the same quotas. Fails with ERR_CROSS_QUOTA if
 * not. */
enum err quota_check_move(struct tree *tree, uint64_t from_dir, uint64_t to_dir);

/* ---- update/reap.c ---- */

/* Raises the recorded age of the ensemble to at least `age_ms`, and returns the recorded age. */
uint64_t age_raise(struct tree *tree, uint64_t age_ms);
/* True if a log entry should update the recorded age of the ensemble, because that age lags far behind `age_ms`. */
bool age_is_due(struct tree *tree, uint64_t age_ms);
/* Registers or unregisters a container or a node with a time to live. Ignores other nodes. */
void reapable_added(struct tree *tree, const struct node_attr *attr);
void reapable_removed(struct tree *tree, const struct node_attr *attr);
/* Restarts the node's time to live, if any, after its data was written or its mtime set. */
void reapable_renew(struct tree *tree, const struct node_attr *attr);

/* ---- ops/file.c, update/attr.c ---- */

/* True if the node can hold file data. */
bool file_may_be_written(const struct node *node);
/* Replaces the node's data with at most FILE_BYTES_MAX bytes, regardless of quotas. */
void tree_file_replace(struct apply *apply, struct node *node, const struct buffer *bytes);
/* Sets the ctime and the azxid of a node to those of the current entry. Call this when its attributes change. */
void attr_touch(const struct apply *apply, struct node_attr *attr);
/* Call after changing a node's attributes. Advances azxid, stores the node, reports the change and sets the command's
 * result. Returns ERR_OK. */
enum err attr_commit(struct apply *apply, struct node *node);
/* Call when the node's mode, owner, group or ACL is set. Increments aversion. If the node is a file that was never
 * written, also adds `rights` to attr->rights_set. `rights` is a sum of RIGHTS_SET_* bits. */
void attr_note_rights(const struct tree *tree, struct node_attr *attr, unsigned rights);

/* ---- ops/multi.c ---- */

/* Discards a transaction that is suspended until the next turn. */
void multi_drop(struct tree *tree);
/* Runs `change` atomically: all its writes are kept, or none. */
enum err multi_as_one(struct apply *apply,
                      enum err (*change)(struct apply *apply, const void *message),
                      const void *message);
/* Returns memory for the results of `count` parts. The tree owns it; it is valid until the next call. */
struct tree_part *tree_parts_reserve(struct tree *tree, size_t count);

/* ---- ops/session.c, ops/subtree.c, tree.c ---- */

/* Counts the ZooKeeper sessions and finds a session that is ending. */
void sessions_load(struct tree *tree);
/* Removes the contents of a staging directory. Stops when the current log entry has made `changes_max` changes. Returns
 * true if the directory is now empty, or if the node is not a staging directory. */
bool staging_drop(struct apply *apply, uint64_t ino, size_t changes_max);
void tree_state_store(struct tree *tree);
