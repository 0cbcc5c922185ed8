/* SPDX-License-Identifier: Apache-2.0
 *
 * The replicated tree: applies committed commands to nodes, sessions and saved answers, and reads them. Pure and
 * deterministic: results depend only on the rows in the kv and on the entry, which supplies times, ids and identities
 * (docs/consensus.md, "Applying entries"). A "saved answer" is the stored result of a command, for its retries. A
 * "turn" is one iteration of the event loop.
 * Call all functions from one thread. Names are bytes, not NUL-terminated.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/buffer.h"
#include "common/client_name.h"
#include "common/err.h"
#include "common/limits.h"
#include "common/wire.h"
#include "server/tree/kv.h"
#include "server/tree/tree_acl.h"
#include "server/tree/tree_client_key.h"
#include "server/tree/tree_types.h"
#include "server/tree/tree_zookeeper.h"

struct tree_entry {
    uint64_t index; /* the zxid; must be applied index + 1, CHECKed */
    uint64_t term;
    int64_t time_ns;
    bool command; /* false: a no-op or members entry, which only advances the applied index */
    const uint8_t *data; /* struct Command of wire.proto, packed */
    size_t len;
};

struct tree;

/* A tree over the rows in `kv` (copied; its context outlives the tree). An empty kv gets the root
 * directory (ino 0, mode 0755, uid 0). NULL: no memory. */
struct tree *tree_new(const struct kv *kv);

/* Keeps the data of removed nodes, outside the replicated state. */
struct tree_removal_hook {
    void *context;
    /* Offers a removed node; returns true to keep it. `small_data` is valid during the call. If it is NULL, the data
     * stays in the kv until tree_removed_drop. Must not call into the tree. */
    bool (*take)(void *context, const struct node_attr *attr, const uint8_t *small_data);
};
void tree_set_removal_hook(struct tree *tree, const struct tree_removal_hook *removal_hook);
/* Appends data[offset, offset + len) of a removed node whose data stayed in the kv. The whole range must exist.
 * ERR_MEMORY. */
enum err tree_removed_read(struct tree *tree, const struct node_attr *attr, uint64_t offset,
                           size_t len, struct buffer *out);
/* Drops a removed node's data; call between entries. Does nothing if none was kept or the removal was rolled back. */
void tree_removed_drop(struct tree *tree, uint64_t ino);
void tree_free(struct tree *tree);

/* Applies one committed entry: writes rows, applied index, term and digest to the kv, and the outcome to *out. A
 * malformed or refused command sets out->err and changes only the applied index and the saved answer. Order of checks:
 * session (SESSION_EXPIRED), epoch (SESSION_MOVED), saved answer (replayed), then the operation.
 * Returns false if the entry needs more than one turn. Readers then see no change yet, and the caller must apply the
 * same entry again, before any other, until the function returns true. */
bool tree_apply(struct tree *tree, const struct tree_entry *entry, struct tree_result *out);

/* True while an entry that needs more than one turn is in progress. */
bool tree_waits(const struct tree *tree);

/* The last applied entry in the kv; 0 if the kv is empty. */
uint64_t tree_applied_index(const struct tree *tree);
uint64_t tree_applied_term(const struct tree *tree);
int64_t tree_applied_time_ns(const struct tree *tree);
uint64_t tree_digest(const struct tree *tree); /* equal on all replicas */

/* The feature level that all replicas support (common/version.h). */
uint32_t tree_feature_level(const struct tree *tree);

/* True if this feature level (common/version.h) defines every field of a packed command, which must be well-formed.
 * Otherwise a tree at that level refuses the command. */
bool tree_command_is_known(const uint8_t *bytes, size_t len, uint32_t level);

/* True if commands with this operation belong to a session. */
bool tree_op_has_session(const Wire__Op *op);
/* True if the operation, or one of its parts, uses more space. */
bool tree_op_grows(const Wire__Op *op);
/* True if is_meant() accepts a name given to a node by the operation or by one of its parts. */
bool tree_op_makes_name(const Wire__Op *op, bool (*is_meant)(const Wire__Address *name));

/* The applied index that the kv would hold after a crash now. */
uint64_t tree_durable_index(struct tree *tree);

/* True if the row belongs to the keys of hosts. Their secrets must stay out of backup snapshots. */
bool tree_row_is_secret(const uint8_t *key, size_t len);

/* The newest members entry is kept beside the applied index, as opaque bytes. */
void tree_members_set(struct tree *tree, uint64_t index, const uint8_t *data, size_t len);
bool tree_members_get(struct tree *tree, uint64_t *out_index, struct buffer *out);

/* ---- reading ---- */

/* How a node is named; wire.proto's Address. path_len > 0: by path. */
struct tree_address {
    const uint8_t *path;
    size_t path_len;
    uint64_t ino;
    const uint8_t *name; /* name_len 0: the node `ino` itself */
    size_t name_len;
    uint64_t zxid; /* not 0: the node that had the path after this entry (tree_history.h) */
};

/* The caller's identity: `trusted`, a ZooKeeper client (tree_acl.h), or a user whom the mode bits restrict. */
struct tree_identity {
    bool trusted;
    /* the ids of a ZooKeeper client, as an ACL; empty for other clients */
    const uint8_t *zookeeper;
    size_t zookeeper_len;
    bool free_of_modes; /* a ZooKeeper client restricted by ACLs only */
    /* the connection's key, 0: none; checked for operations only (tree_scope.c) */
    uint64_t key;
    const uint8_t *writer; /* name to record as the writer of data; operations only */
    size_t writer_len;
    uint32_t uid;
    uint32_t gid;
    size_t group_count;
    const uint32_t *groups;
};

/* ERR_OK; ERR_NO_NODE (no such name), ERR_STALE (no such ino), ERR_NOT_DIR, ERR_ACCESS (search permission on the way),
 * ERR_BAD_NAME, ERR_NAME_TOO_LONG. parent_attr may be NULL. It is also set with ERR_NO_NODE, so that a mount can cache
 * the missing name. Its ino is UINT64_MAX if no parent was found. */
enum err tree_lookup(struct tree *tree, const struct tree_address *at,
                     const struct tree_identity *who, struct node_attr *out,
                     struct node_attr *parent_attr);

/* Like tree_lookup, for a path. *out_moved is the zxid of the newest rename that gave the node this path. That may be
 * the rename of an ancestor. 0: there was none. */
enum err tree_lookup_moved(struct tree *tree, const struct tree_address *at,
                           const struct tree_identity *who, struct node_attr *out,
                           uint64_t *out_moved);

/* Appends data[offset, offset + bytes_max) to *out, stopping at the end of the data. Also ERR_ACCESS. */
enum err tree_read(struct tree *tree, const struct tree_address *at,
                   const struct tree_identity *who, uint64_t offset, uint64_t bytes_max,
                   struct node_attr *out_attr, struct buffer *out);

/* Calls each() for the extended attributes, ascending by name, and replaces *out_holder with the holder (the creating
 * process). The pointers given to each() are valid during the call. Errors as tree_read. */
typedef void tree_xattr_fn(void *arg, const uint8_t *name, size_t name_len, const uint8_t *value,
                           size_t value_len);
enum err tree_xattrs(struct tree *tree, const struct tree_address *at,
                     const struct tree_identity *who, tree_xattr_fn *each, void *arg,
                     struct node_attr *out_attr, struct buffer *out_holder);

/* Replaces *out with the last writer of the data (empty: unknown) and gives the time. Errors as tree_read. */
enum err tree_writer(struct tree *tree, const struct tree_address *at,
                     const struct tree_identity *who, struct buffer *out, int64_t *out_time_ns);

/* Calls each() for the nodes that a session owns, in ino order, until it returns false. Starts after `ino` (0: all).
 * Returns true if it reached the end. */
bool tree_ephemerals(struct tree *tree, uint64_t session, uint64_t ino,
                     bool (*each)(void *arg, uint64_t ino), void *arg);

/* Calls each() for the children with a cookie above `cookie`, ascending, until it returns false. A cookie is a 63-bit
 * hash of the name, >= 16, and stable as long as the name exists. Children with equal cookies must stay in one page:
 * `same` is set if the cookie equals the previous one, and each() must then accept the child. Sets *out_end if it
 * reached the end. */
typedef bool tree_child_fn(void *arg, const uint8_t *name, size_t name_len, uint64_t cookie,
                           bool same, const struct node_attr *attr);
enum err tree_children(struct tree *tree, const struct tree_address *at,
                       const struct tree_identity *who, uint64_t cookie, tree_child_fn *each,
                       void *arg, struct node_attr *out_attr, bool *out_end);
uint64_t tree_cookie(struct node_name name);

/* Like tree_children, for names only and without access checks. Returns true if it reached the end. */
typedef bool tree_child_name_fn(void *arg, struct node_name name, uint64_t cookie);
bool tree_child_names(struct tree *tree, uint64_t dir, uint64_t cookie, tree_child_name_fn *each,
                      void *arg);

/* Writes the short form of a name longer than NAME_BYTES_OLD, and returns its length. All clients except ZooKeeper's
 * may use the short form to address the node. */
size_t tree_short_name(struct node_name name, char out[static SHORT_NAME_BYTES_MAX + 1]);
/* The maximum name length at the current feature level. */
size_t tree_name_bytes_max(const struct tree *tree);

struct tree_moment tree_now(const struct tree *tree);
/* True if the node already had its name at the moment `then`. Pass the node's node_attr.moved. */
bool tree_was_named(const struct tree_moment *then, uint64_t ino, uint64_t moved);

/* Calls each() for the names that a hard-linked file has at the start of the call. `moved` is the zxid of the entry
 * that gave the file this name; 0: the file was created with this name. */
typedef void tree_name_fn(void *arg, uint64_t parent, struct node_name name, uint64_t moved);
void tree_names(struct tree *tree, uint64_t ino, tree_name_fn *each, void *arg);

/* The absolute path of a node, with a NUL after out->len bytes. ERR_STALE. */
enum err tree_path(struct tree *tree, uint64_t ino, struct buffer *out);

enum lock_space { /* the numbers of wire.proto's LockSpace */
    LOCK_FLOCK = 1,
    LOCK_RANGE = 2,
    LOCK_SLOTS = 3, /* always WRITE from 0; `end`: how many owners may hold it at once */
};

enum lock_type { /* the numbers of wire.proto's LockType */
    LOCK_NONE = 0,
    LOCK_READ = 1,
    LOCK_WRITE = 2,
};

struct tree_lock {
    enum lock_type type;
    uint64_t session;
    uint64_t owner;
    uint64_t start;
    uint64_t end;     /* last byte */
    uint64_t zxid;    /* zxid of the grant; for a waiting request, its ticket */
    uint64_t asked;   /* held: the entry that requested exactly this range; 0: merged or split */
    int64_t since_ns; /* the time of `zxid`; 0: below FEATURE_CLIENTS */
    uint32_t pid;
};

/* True if another owner's lock conflicts with `wanted`, or in LOCK_SLOTS if all slots are taken. *out is one of the
 * conflicting locks. */
bool tree_lock_conflict(struct tree *tree, uint64_t ino, enum lock_space space,
                        const struct tree_lock *wanted, struct tree_lock *out);
bool tree_lock_waits(struct tree *tree, uint64_t ino, enum lock_space space, uint64_t ticket);
/* Calls each() for the locks on a node until it returns false: in each space the held locks, then the waiting requests
 * in queue order. each() must not call into the tree. */
typedef bool tree_node_lock_fn(void *arg, enum lock_space space, bool waits,
                               const struct tree_lock *lock);
void tree_locks_of_node(struct tree *tree, uint64_t ino, tree_node_lock_fn *each, void *arg);
/* The number of held locks and waiting requests in the whole tree. */
uint64_t tree_lock_count(const struct tree *tree);
/* Calls each() for a session's held and waiting locks until it returns false. It must not call into the tree. */
typedef bool tree_lock_fn(void *arg, uint64_t ino, enum lock_space space, bool waits);
void tree_locks_of_session(struct tree *tree, uint64_t session, tree_lock_fn *each, void *arg);
/* True if the session holds a lock on the node, or waits for one. */
bool tree_lock_involves(struct tree *tree, uint64_t ino, uint64_t session);
/* The zxid of the newest lock held on the node; 0: none is. */
uint64_t tree_lock_fence(struct tree *tree, uint64_t ino);

/* The age of the ensemble: the total time in ms that it has had a leader, as of the last ReapOp. From FEATURE_GUARDS
 * on, times to live are measured against it. */
uint64_t tree_age_ms(struct tree *tree);

/* Calls each() for the nodes that a ReapOp would find due. `now` is the age of the ensemble, or before FEATURE_GUARDS
 * the date in ns. Examines at most count_max containers and nodes with a time to live, in ino order, starting above
 * `after`. Returns the `after` for the next call; 0: none are left. */
uint64_t tree_due(struct tree *tree, uint64_t after, size_t count_max, int64_t now,
                  void (*each)(void *arg, uint64_t ino), void *arg);

/* The limits and the usage of a directory's subtree. */
struct tree_quota {
    uint64_t ino;       /* the directory with the quota */
    uint64_t nodes_max; /* 0: no limit */
    uint64_t bytes_max;
    uint64_t nodes; /* nodes in use, not counting the directory */
    uint64_t bytes; /* data bytes in use, including the directory's own */
};

/* Gets the quota of the node or of its nearest ancestor with one. False: there is none. */
bool tree_quota_get(struct tree *tree, uint64_t ino, struct tree_quota *out);

/* True if any directory has a quota. */
bool tree_has_quotas(const struct tree *tree);

uint64_t tree_node_count(const struct tree *tree);
uint64_t tree_data_bytes(const struct tree *tree);
/* The number of nodes owned by any session; 0 below FEATURE_ZOOKEEPER. */
uint64_t tree_owned_count(const struct tree *tree);

struct tree_session {
    uint64_t id;
    uint64_t epoch;
    uint32_t timeout_ms;
    bool in_order; /* the session belongs to a ZooKeeper client */
    uint64_t key;  /* removing this key ends the session; 0: none */
    struct client_name client;
};

/* The number of nodes that end with the session: its own and those in its ephemeral directories. 0 below
 * FEATURE_ZOOKEEPER. */
uint64_t tree_session_ephemerals(struct tree *tree, uint64_t session);

/* The number of locks that the session holds or waits for. */
uint64_t tree_session_locks(struct tree *tree, uint64_t session);

/* Finds a session that has ended for its client but has more nodes or locks than one entry can remove. Each further
 * SessionCloseOp with its epoch removes the next batch. False: there is none. */
bool tree_session_ending(struct tree *tree, struct tree_session *out);

/* False: no such session. */
bool tree_session_get(struct tree *tree, uint64_t id, struct tree_session *out);

/* Calls each() for the sessions with an id above `after`, ascending, until it returns false. each() must not call into
 * the tree. */
void tree_sessions(struct tree *tree, uint64_t after,
                   bool (*each)(void *arg, const struct tree_session *session), void *arg);
