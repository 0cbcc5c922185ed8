/* SPDX-License-Identifier: Apache-2.0
 *
 * Types for the nodes, changes and results of the replicated tree. Include it through tree.h.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/limits.h"

#define ROOT_INO 0u

/* The node in which ZooKeeper clients find the members of the ensemble. */
#define ZOOKEEPER_CONFIG_PATH "/zookeeper/config"

enum node_kind { /* the numbers of wire.proto's Kind */
    NODE_NONE = 0,
    NODE_PLAIN = 1,
    NODE_FILE = 2,
    NODE_DIR = 3,
    NODE_SYMLINK = 4,
    NODE_FIFO = 5,
    NODE_SOCKET = 6,
    NODE_CHAR_DEVICE = 7,
    NODE_BLOCK_DEVICE = 8,
};

/* Whether a PLAIN node appears as a directory or a file; the numbers of wire.proto's Face, which explains them. */
enum node_face {
    FACE_BY_CONTENT = 0,
    FACE_AS_DIR = 1,
    FACE_AS_FILE = 2,
};

enum node_lifetime { /* the numbers of wire.proto's Lifetime */
    LIFE_PERSISTENT = 0,
    LIFE_SESSION = 1,
    LIFE_FD = 2,
    LIFE_PROCESS = 3,
    LIFE_PARENT = 4,
    LIFE_GROUP = 5,
};

/* Everything about a node except its data: the fields of wire.proto's Attr, and some more. */
struct node_attr {
    uint64_t ino;
    uint64_t parent;
    enum node_kind kind;
    uint32_t mode;
    uint32_t uid;
    uint32_t gid;
    uint32_t rdev;
    uint64_t data_bytes;
    int64_t atime_ns;
    int64_t mtime_ns;
    int64_t children_mtime_ns;
    int64_t ctime_ns;
    int64_t birth_ns;
    uint64_t czxid;
    uint64_t mzxid;
    uint64_t pzxid;
    uint64_t azxid;
    uint64_t moved;     /* zxid of the newest rename or link that gave the node its name; 0: none */
    uint64_t past_zxid; /* not 0: the node was read as it was after this entry */
    uint32_t version;
    uint32_t cversion;
    uint32_t aversion;
    uint64_t creates; /* children ever made: the next sequence number */
    uint64_t children;
    uint64_t subdirs;
    uint64_t links; /* number of names; 0 for a removed node */
    uint64_t owner;
    uint64_t within; /* session owning an ephemeral ancestor; 0: none, or `owner` is set */
    enum node_lifetime lifetime;
    bool staging; /* owned directory whose contents belong to no session (tree_subtree.c) */
    bool container;
    uint64_t ttl_ms; /* at most one of owner, container and ttl_ms is set */
    bool has_xattrs;
    bool counts;         /* a zookeeper_stats (tree_zk_quota.c): its data changes without mzxid */
    bool has_acl;        /* has an ACL for ZooKeeper clients */
    bool mode_binds_too; /* root only: a ZooKeeper client set its ACL, so the mode still applies */
    bool null_data;      /* a ZooKeeper client set the data to null, which differs from empty */
    bool native; /* made by a mount or quorumctl: with no ACL, its mode limits ZooKeeper clients */
    enum node_face face;
    bool unfinished;    /* as in wire.proto */
    uint8_t rights_set; /* RIGHTS_SET_* bits, as in wire.proto */
};

enum change_kind { /* the numbers of wire.proto's EventKind */
    CHANGE_CREATED = 1,
    CHANGE_DATA = 2,
    CHANGE_ATTR = 3,
    CHANGE_REMOVED = 4,
    CHANGE_RENAMED = 5,
};

/* Does not own its bytes. The names in a result are valid until the next tree_apply. */
struct node_name {
    size_t len;
    const uint8_t *bytes;
};

/* A moment between two entries. */
struct tree_moment {
    uint64_t zxid;     /* the last entry before the moment */
    uint64_t next_ino; /* nodes created later have at least this ino */
};

/* One change of the tree. For the fields by kind see Event in wire.proto. A rename over an existing node is one RENAMED
 * with replaced_ino, without a REMOVED. A new name of a file is CREATED; a DATA or ATTR change of a hard-linked file is
 * reported once for each name. */
struct tree_change {
    enum change_kind kind;
    uint64_t zxid;
    uint64_t parent;
    struct node_name name;
    uint64_t ino;
    /* After the change; for a removed node, before. `links` is not 0 if other names remain. */
    struct node_attr attr;
    struct node_attr parent_attr; /* the parent after the change */
    uint64_t moved;               /* node_attr.moved before the change */
    uint64_t to_parent;
    struct node_name to_name;
    uint64_t to_moved; /* `moved` of the replaced or exchanged node before the change */
    struct node_attr to_parent_attr;
    bool replaced;
    bool exchanged;
    bool only_finished;             /* ATTR: as in wire.proto */
    bool only_times;                /* ATTR: no permission and no extended attribute was set */
    bool only_xattr;                /* ATTR: an extended attribute other than an ACL was set */
    bool closed;                    /* ATTR: as in wire.proto */
    bool truncated;                 /* DATA: the length was set first */
    struct node_attr replaced_attr; /* exchanged node: after the change; replaced node: before */
    size_t acl_at;         /* REMOVED, or replaced: offset of its ACL in tree_result.acls */
    size_t acl_len;        /* 0: the node had no ACL */
    bool is_logged;        /* a history applies, and the next three are set (tree_journal.c) */
    uint64_t history;      /* ino of the directory with the history */
    struct node_name path; /* relative to that directory */
    struct node_name to_path;
};

/* True if the change is an automatic update of a zookeeper_stats node (tree_zk_quota.c), not a client's write. */
static inline bool tree_change_is_count(const struct tree_change *change)
{
    return change->kind == CHANGE_DATA && change->attr.mzxid != change->zxid;
}

/* The result of one part of a transaction. */
struct tree_part {
    enum err err;
    uint64_t ino; /* node made, changed or removed */
    bool has_attr;
    bool created;
    bool removed;
    struct node_attr attr; /* after this part (replayed: as it is now) */
    struct node_name name; /* create: the name, with its sequence number */
    struct node_name path; /* create by a ZooKeeper client: the requested path */
    uint32_t kind;         /* number in Part of wire.proto; replayed: 0 */
};

/* A waiting lock request that has been granted. */
struct tree_grant {
    uint64_t session;
    uint64_t ino;
    uint64_t ticket;
};

/* A limit of one of ZooKeeper's quotas is exceeded, or would have been. */
struct tree_quota_excess {
    uint64_t limits; /* ino of the zookeeper_limits node; 0: no limit exceeded */
    bool is_hard;    /* the command was refused */
    bool is_bytes;   /* the limit is on bytes; false: on nodes */
    int64_t max;
    int64_t wanted;
};

/* The outcome of one command. */
struct tree_result {
    enum err err;
    uint64_t session; /* the command's session; for open and attach, the resulting session */
    uint64_t epoch;
    uint64_t sequence;
    bool replayed; /* the command had been applied before: this is its saved answer */
    uint64_t zxid; /* the entry that applied the command (replayed: the original entry) */
    bool has_attr;
    bool has_parent_attr;
    bool has_to_parent_attr;
    bool has_replaced_attr; /* rename: the node that had the name still exists */
    uint64_t ino;           /* node made, changed, removed */
    struct node_attr attr;  /* as it is after this entry (replayed: as it is now, if it is there) */
    struct node_attr parent_attr;
    struct node_attr to_parent_attr;
    struct node_attr replaced_attr;
    struct node_name name;  /* create: the name, with its sequence number */
    bool created;           /* `ino` was created, and nothing else was done */
    bool removed;           /* remove: the node `ino` was removed */
    uint64_t removed_nodes; /* recursive remove; after an error `name` is the refused path */
    uint8_t lock_space;     /* lock: the requested enum lock_space, else 0 */
    uint32_t timeout_ms;    /* open, attach */
    uint8_t password[PASSWORD_BYTES];
    uint8_t nonce[16];   /* open, attach: lets the sender recognise its answer */
    bool session_open;   /* the command was an open or attach, even if refused */
    bool session_opened; /* this and the next two tell how the set of sessions changed */
    bool session_attached;
    bool session_closed;           /* `session` is gone (but see tree_session_ending) */
    bool session_close;            /* the command was a close, even if refused */
    uint64_t key;                  /* open, attach: the session's key; 0: none */
    uint64_t key_removed;          /* this key was removed; its clients are refused from now on */
    size_t part_count;             /* parts of a transaction, else 0 */
    const struct tree_part *parts; /* valid until the next tree_apply */
    size_t change_count;
    const struct tree_change *changes; /* in order; valid until the next tree_apply */
    const uint8_t *acls;               /* ACLs of removed nodes; valid until the next tree_apply */
    struct tree_quota_excess over;     /* the last limit that this entry exceeded */
    bool queued;               /* lock: waiting (replayed: still waiting); zxid is its ticket */
    struct node_name pin_path; /* rollout: the pin of this path has changed; empty: none has */
    size_t expired_rows;       /* rows that histories have dropped: a measure of work */
    size_t grant_count;
    const struct tree_grant *grants; /* valid until the next tree_apply */
};
