/* SPDX-License-Identifier: Apache-2.0
 *
 * State and functions private to server/tree. This header also includes the headers that all its files need.
 *
 * A function that returns an error has written nothing. Running out of memory would make this replica diverge from the
 * others, so it ends the process (CHECK).
 */
#pragma once

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/check.h"
#include "common/version.h"
#include "server/tree/tree_access.h"
#include "server/tree/tree_link.h"
#include "server/tree/tree_memory.h"
#include "server/tree/tree_past.h"
#include "server/tree/tree_patch.h"
#include "server/tree/tree_place.h"
#include "server/tree/tree_zk_quota.h"

/* From entry `from` on, ZooKeeper clients see zxids increased by `added`. */
struct zxid_base {
    uint64_t from;
    uint64_t added;
};

/* The start for scans of a set of locks. No row with the set's key prefix sorts before `from` (tree_lock_row.c). */
struct lock_front {
    struct row_key from;
    size_t prefix_len; /* 0: nothing is known */
};

/* The progress of an ending session: its nodes below this ino have been removed. */
struct ending_cursor {
    uint64_t session; /* 0: nothing is known */
    uint64_t ino;
};

struct tree {
    struct kv kv;
    struct absent *absent;                 /* owned */
    struct tree_removal_hook removal_hook; /* all NULL: there is none */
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
    uint64_t ending_session;          /* any session that is ending; 0: none */
    struct ending_cursor ending_cursor;
    uint32_t feature_level;
    bool has_vacated;            /* there may be 'B' rows */
    uint64_t quotas[QUOTAS_MAX]; /* the inos with a 'Q' row, ascending */
    size_t quota_count;
    struct histories histories;
    struct tree_zk_quota zk_quota;
    struct lock_front locks_held; /* for the most recently scanned sets */
    struct lock_front locks_waiting;
    struct zxid_base zxid_bases[ZXID_BASES_MAX]; /* content of the row 'M' 'z', ascending */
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
    uint64_t draft_bytes; /* size of the long rows in `draft` */
    uint64_t put_bytes;   /* total of all rows ever put: a measure of work */
    /* State of an entry that continues in the next turn; else all NULL. */
    Wire__Command *command;
    struct patch *patch; /* the entry's write (tree_patch.c) */
    struct multi *multi; /* the entry's transaction (tree_multi.c) */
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
    struct node_name note; /* saved with the answer (tree_subtree.c) */
};

/* ---- tree_event.c: the changes and the result that an entry reports ---- */

/* Discards the changes and names of the previous entry. */
void tree_event_clear(struct tree *tree);
void tree_event_done(struct tree *tree);
/* Reserves room for `count` changes in advance: copying a long list later would take more than a turn. */
void tree_event_reserve(struct tree *tree, size_t count);
/* A copy of the name for the results of this entry. */
struct node_name tree_event_name(struct tree *tree, struct node_name name);
/* Appends a change with the fields of the node; all other fields are zero. */
struct tree_change *tree_event_add(struct apply *apply, enum change_kind kind,
                                   const struct node *node);
/* Appends a change of data or attributes for each name of the node. */
void tree_event_add_each(struct apply *apply, enum change_kind kind, const struct node *node,
                         bool truncated);
/* Updates the newest change of the node with the current attributes of the node and its parent. */
void tree_event_amend(struct tree *tree, const struct node *node, const struct node *parent);
/* Makes a node the result of the command, and returns ERR_OK. */
enum err result_set_node(const struct apply *apply, const struct node_attr *attr);

/* ---- tree_absent.c ---- */

/* Creates the negative lookup cache; release it with free(). NULL: no memory. */
struct absent *absent_new(void);
/* True if the child with this row key certainly does not exist. */
bool absent_is(struct tree *tree, const struct row_key *key);
/* Records that the store was asked for this child and did not have it. */
void absent_missed(struct tree *tree, const struct row_key *key);
/* Records that the row of this child is being written. */
void absent_note_created(struct tree *tree, const struct row_key *key);

/* ---- tree_zookeeper.c ---- */

void zxid_bases_load(struct tree *tree);
/* Creates /zookeeper and the children that clients expect, where they are missing. */
void zookeeper_nodes_make(const struct apply *apply);

/* ---- tree_dir.c ---- */

enum dir_step {
    DIR_ADDED,
    DIR_REMOVED,
    DIR_REPLACED
};
/* Advances the directory's mtime, which make(1) and the kernel's readdir cache compare. Before FEATURE_GUARDS it
 * strictly increases. */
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

/* ---- tree_ephemeral.c ---- */

/* Returns the session with whose end new nodes in this directory are removed; 0: they persist. */
uint64_t ephemeral_session(const struct tree *tree, const struct node_attr *dir);
/* Checks that the session (0: none) may have one more ephemeral node. ERR_EPHEMERALS_FULL. A ZooKeeper session has no
 * limit, because its nodes have no children and can be removed one by one. */
enum err ephemeral_check_room(struct tree *tree, uint64_t session);
/* Updates rows and counts when a node with `owner` or `within` is created or removed. */
void ephemeral_added(struct tree *tree, const struct node_attr *attr);
void ephemeral_removed(struct tree *tree, const struct node_attr *attr);
/* Checks that a node may move into `to`. ERR_CROSS_EPHEMERAL if the node or a descendant would then end with another
 * session. Only a node without owner and children may change its session. Also ERR_EPHEMERAL_CHILDREN,
 * ERR_EPHEMERALS_FULL. */
enum err ephemeral_check_move(struct tree *tree, const struct node_attr *node,
                              const struct node_attr *to);
/* Updates node->attr.within and the counts for a move into `to`. Call node_store next. */
void ephemeral_moved(struct tree *tree, struct node *node, const struct node_attr *to);
/* Checks that a node may get another name in `to`. ERR_CROSS_EPHEMERAL if a node created in `to` would not have the
 * same lifetime as this node. Also ERR_EPHEMERAL_CHILDREN, ERR_EPHEMERALS_FULL. */
enum err ephemeral_check_link(struct tree *tree, const struct node_attr *node,
                              const struct node_attr *to);
/* Updates the session's count when a node gains a name (1), or loses a name other than its last (-1). */
void ephemeral_count_name(struct tree *tree, const struct node_attr *attr, int more);
/* Removes a node and its subtree, if the command's session owns it. ERR_NO_NODE. */
enum err ephemeral_remove(struct apply *apply, uint64_t ino);
/* On the upgrade to FEATURE_ZOOKEEPER, counts the existing ephemeral nodes and sets their `within`. */
void ephemerals_count(struct tree *tree);

/* ---- tree_quota.c ---- */

/* Loads tree->quotas. */
void quotas_load(struct tree *tree);
/* Checks that the quotas at and above `ino` allow this growth. ERR_QUOTA; never when both are <= 0. */
enum err quota_check(struct tree *tree, uint64_t ino, int64_t nodes, int64_t bytes);
/* Adds this usage, which may be negative, to all quotas at or above the directory `dir`. */
void quota_charge(struct tree *tree, uint64_t dir, int64_t nodes, int64_t bytes);
/* Charges the growth of a node's data by `bytes`. */
void quota_charge_data(struct tree *tree, const struct node_attr *attr, int64_t bytes);
/* Counts the subtree of a node: out->nodes excludes the node, out->bytes includes it. A hard-linked file counts once
 * per name, and its ino is appended to `linked` (may be NULL) each time. ERR_LIMIT: too many nodes for one entry. */
enum err quota_count_below(struct tree *tree, const struct node_attr *attr, struct tree_quota *out,
                           struct buffer *linked);
/* Removes a directory's quota, if it has one. */
void quota_remove(struct tree *tree, uint64_t ino);
/* Checks that a name may move between these directories, or that a file may have a name in each. ERR_CROSS_QUOTA. */
enum err quota_check_move(struct tree *tree, uint64_t from_dir, uint64_t to_dir);

/* ---- tree_reap.c ---- */

/* Raises the recorded age of the ensemble to at least `age_ms`, and returns the recorded age. */
uint64_t age_raise(struct tree *tree, uint64_t age_ms);
/* True if a log entry should record `age_ms` as the ensemble's age, because the recorded age is too far behind. */
bool age_is_due(struct tree *tree, uint64_t age_ms);
/* Registers or unregisters a container or a node with a time to live. Ignores other nodes. */
void reapable_added(struct tree *tree, const struct node_attr *attr);
void reapable_removed(struct tree *tree, const struct node_attr *attr);
/* Restarts the node's time to live, if any, after its data was written or its mtime set. */
void reapable_renew(struct tree *tree, const struct node_attr *attr);

/* ---- tree_file.c, tree_attr.c ---- */

/* True if the node can hold file data. */
bool file_may_be_written(const struct node *node);
/* Replaces the node's data with at most FILE_BYTES_MAX bytes, regardless of quotas. */
void tree_file_replace(struct apply *apply, struct node *node, const struct buffer *bytes);
/* Sets the ctime and the azxid of a node whose attributes the entry changes. */
void attr_touch(const struct apply *apply, struct node_attr *attr);
/* Stores a node with changed attributes and a new azxid, reports the change and sets the result. Returns ERR_OK. */
enum err attr_commit(struct apply *apply, struct node *node);
/* Records that these rights (RIGHTS_SET_*) of the node are being set. */
void attr_note_rights(const struct tree *tree, struct node_attr *attr, unsigned rights);

/* ---- tree_multi.c ---- */

/* Forgets a transaction that waits for its next turn. */
void multi_drop(struct tree *tree);
/* Runs `change` atomically: all its writes are kept, or none. */
enum err multi_as_one(struct apply *apply,
                      enum err (*change)(struct apply *apply, const void *message),
                      const void *message);
/* Returns memory for the results of `count` parts. The tree owns it; it is valid until the next call. */
struct tree_part *tree_parts_reserve(struct tree *tree, size_t count);

/* ---- tree_session.c, tree_subtree.c, tree.c ---- */

/* Counts the ZooKeeper sessions and finds a session that is ending. */
void sessions_load(struct tree *tree);
/* Removes the contents of a staging directory until the entry has `changes_max` changes. Returns true if the directory
 * is empty now, and for every other kind of node. */
bool staging_drop(struct apply *apply, uint64_t ino, size_t changes_max);
void tree_state_store(struct tree *tree);
