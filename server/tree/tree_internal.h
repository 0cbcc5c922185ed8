/* SPDX-License-Identifier: Apache-2.0
 *
 * State and functions private to server/tree.
 *
 * A function that returns an error has written nothing. Running out of memory would make this replica diverge from the
 * others, so it ends the process (CHECK).
 */
#pragma once

#include "common/wire.h"
#include "server/tree/tree.h"
#include "server/tree/tree_event.h"
#include "server/tree/tree_link.h"
#include "server/tree/tree_memory.h"
#include "server/tree/tree_node.h"
#include "server/tree/tree_past.h"
#include "server/tree/tree_place.h"
#include "server/tree/tree_reap.h"
#include "server/tree/tree_scope.h"
#include "server/tree/tree_stage.h"
#include "server/tree/tree_zk_quota.h"

#define MODE_SETUID      04000u
#define MODE_SETGID      02000u
#define MODE_STICKY      01000u
#define MODE_GROUP_EXECS 00010u
#define MODE_PERMISSIONS 00777u
#define MODE_MASK        07777u

/* Where to start scanning a set of locks. No row with the set's key prefix sorts before `from` (tree_lock_row.c). */
struct lock_front {
    struct row_key from;
    size_t prefix_len; /* 0: nothing is known */
};

/* The nodes of an ending session have been removed up to this ino. */
struct ending_place {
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
    struct ending_place ending_place;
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

/* ---- tree_access.c ---- */

enum access {
    ACCESS_READ = 4,
    ACCESS_WRITE = 2,
    ACCESS_SEARCH = 1
};

bool access_in_group(const struct tree_identity *who, uint32_t gid);
bool access_is_owner(const struct node_attr *attr, const struct tree_identity *who);
/* ERR_OK or ERR_ACCESS; `wanted` is a sum of enum access, and `perms` is a sum of enum acl_perm. */
enum err access_check_node(struct tree *tree, const struct node_attr *attr,
                           const struct tree_identity *who, unsigned wanted, uint32_t perms);
/* Checks search permission on a node. ERR_ACCESS. */
enum err access_check_search(struct tree *tree, const struct node_attr *attr,
                             const struct tree_identity *who);
/* Checks only the mode and the POSIX ACL. */
enum err access_check(struct tree *tree, const struct node_attr *attr,
                      const struct tree_identity *who, unsigned wanted);
/* Checks that a name may be removed from `parent`. ERR_ACCESS, ERR_PERM (sticky directory). */
enum err access_check_removal(struct tree *tree, const struct node_attr *parent,
                              const struct node_attr *node, const struct tree_identity *who);
/* Checks search permission on all ancestors of `ino`, as a path lookup would. For a hard-linked file, one accessible
 * name is enough. */
enum err access_check_ancestors(struct tree *tree, uint64_t ino, const struct tree_identity *who);

/* ---- tree_absent.c ---- */

/* Creates the negative lookup cache; release it with free(). NULL: no memory. */
struct absent *absent_new(void);
/* True if the child with this row key certainly does not exist. */
bool absent_is(struct tree *tree, const struct row_key *key);
/* Records that the store was asked for this child and did not have it. */
void absent_missed(struct tree *tree, const struct row_key *key);
/* Records that the row of this child is being written. */
void absent_note_created(struct tree *tree, const struct row_key *key);

/* ---- tree_acl.c ---- */

/* True if tree_guard_opens holds for every ZooKeeper client, at every feature level. */
bool acl_opens_to_all(const struct node_attr *attr);
/* As tree_guard_opens. ERR_ACCESS. */
enum err acl_check_search(struct tree *tree, const struct node_attr *attr,
                          const struct tree_identity *who);
/* Checks that a ZooKeeper client with DELETE permission on `parent` may remove this node. ERR_ACCESS. */
enum err acl_check_removal(struct tree *tree, const struct node_attr *parent,
                           const struct node_attr *node, const struct tree_identity *who);
/* Saves the ACL of a node that is being removed. `change` reports the removal and gets the position of the copy. */
void acl_keep(struct tree *tree, const struct node_attr *attr, struct tree_change *change);
/* Sets the node's ACL, or removes it if `list` is empty. A node that is not native also gets the matching mode. Call
 * node_store next. */
void acl_store(struct tree *tree, struct node_attr *attr, const uint8_t *list, size_t len);

/* ---- tree_zookeeper.c ---- */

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
/* Removes a node without children and reports the change. */
void tree_dir_drop(struct apply *apply, struct node *node, struct node *parent);
/* Removes the node `ino` and its subtree, children first. Does nothing if the node does not exist. */
void tree_dir_drop_all(struct apply *apply, uint64_t ino);

/* ---- tree_ephemeral.c ---- */

/* New nodes in this directory are removed when the returned session ends; 0: they persist. */
uint64_t ephemeral_session(const struct tree *tree, const struct node_attr *dir);
/* Checks that the session (0 is fine) may have one more ephemeral node. ERR_EPHEMERALS_FULL. A ZooKeeper session has no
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
/* Removes a node and its subtree, if the command's session owns it. ERR_NO_NODE. */
enum err ephemeral_remove(struct apply *apply, uint64_t ino);
/* On the upgrade to FEATURE_ZOOKEEPER, counts the existing ephemeral nodes and sets their `within`. */
void ephemerals_count(struct tree *tree);

/* ---- tree_quota.c ---- */

/* Finds out which directories have a quota. */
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

/* ---- tree_file.c, tree_xattr.c ---- */

/* True if the node can hold file data. */
bool file_may_be_written(const struct node *node);
/* Replaces the node's data with at most FILE_BYTES_MAX bytes, regardless of quotas. */
void tree_file_replace(struct apply *apply, struct node *node, const struct buffer *bytes);
enum xattr_view {
    XATTRS_ACLS, /* POSIX ACLs only, which a kernel needs for its access checks */
    XATTRS_OPEN, /* all but trusted.* */
    XATTRS_ALL,
};
/* Calls each() for the extended attributes visible in `view`, ascending by name. */
void xattrs_each(struct tree *tree, const struct node_attr *attr, enum xattr_view view,
                 tree_xattr_fn *each, void *arg);
/* Replaces *out with the value of an attribute. False: it does not exist. */
bool xattr_get(struct tree *tree, const struct node_attr *attr, const char *name,
               struct buffer *out);
/* Drops security.capability, because the node's content or owner has changed. Call node_store after this function, and
 * also after xattr_give_acl. */
void xattr_drop_capability(struct tree *tree, struct node_attr *attr);
/* Gives a new node this valid POSIX ACL; its mode stays. */
void xattr_give_acl(struct tree *tree, struct node_attr *attr, const uint8_t *acl, size_t len);
/* Records that these rights (RIGHTS_SET_*) of the node are being set (tree_attr.c). */
void attr_note_rights(const struct tree *tree, struct node_attr *attr, unsigned rights);
/* Applies the directory's default ACL, if any, to a new node. A default ACL overrides the umask, so `umasked` holds the
 * permissions that the umask removed. */
void xattr_inherit_acl(struct tree *tree, const struct node_attr *dir, uint32_t umasked,
                       struct node_attr *attr);
/* True if a new node may be created with these extended attributes. ACLs are not accepted here. */
bool xattrs_are_valid(Wire__XattrOp *const *ops, size_t count);
/* Checks that the creator may set the attributes (ERR_PERM). xattrs_give sets them; call node_store next. */
enum err xattrs_check_new(const struct apply *apply, Wire__XattrOp *const *ops, size_t count);
void xattrs_give(struct tree *tree, struct node *node, Wire__XattrOp *const *ops, size_t count);

/* ---- tree_multi.c ---- */

/* Forgets a transaction that waits for its next turn. */
void multi_drop(struct tree *tree);
/* Runs `change` atomically: all its writes are kept, or none. */
enum err multi_as_one(struct apply *apply,
                      enum err (*change)(struct apply *apply, const void *message),
                      const void *message);
/* Returns memory for the results of `count` parts. The tree owns it; it is valid until the next call. */
struct tree_part *tree_parts_reserve(struct tree *tree, size_t count);

/* ---- tree_session.c ---- */

/* Counts the ZooKeeper sessions and finds a session that is ending. */
void sessions_load(struct tree *tree);

/* ---- tree_command.c, tree.c ---- */

/* Unpacks a command and runs all checks that need only the feature level. ERR_MALFORMED. *out is set even after an
 * error if the command's session is known; otherwise it is NULL. Release it with wire_free. */
enum err tree_command_decode(const uint8_t *bytes, size_t len, uint32_t feature_level,
                             Wire__Command **out);
void tree_state_store(struct tree *tree);
