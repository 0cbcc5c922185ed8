/* SPDX-License-Identifier: Apache-2.0
 *
 * The memory that a tree reuses instead of allocating it for each request. Buffers with the same lifetime share a
 * struct. Private to server/tree.
 */
#pragma once

#include "common/base/arena.h"
#include "common/base/buffer.h"
#include "server/tree/nodes/node.h"
#include "server/tree/nodes/place.h"

/* Working memory that all source files in server/tree share. A function call can overwrite any field that the called
 * function uses. The caller must not rely on that field afterwards. */
struct tree_scratch {
    uint8_t key[PAST_KEY_BYTES_MAX]; /* a full key, including its name */
    struct buffer value;             /* value of a small row that was just read */
    struct buffer large;             /* value of a 'D' or 'X' row that was just read */
    struct buffer data;              /* the current window of a patch, or a node's new xattrs */
    struct buffer part;              /* one part of an uploaded write */
    struct buffer acl;               /* ACL of the node just checked */
    struct buffer list;              /* the inos, children or keys that a scan has collected */
    struct place at;                 /* the node that a request addresses */
    struct place to;                 /* second node: a rename or link target, or a copy source */
    struct node walker;              /* the current node of a walk through the tree */
};

/* The memory that struct tree_result points into. It is filled while one entry is applied, and stays valid until the
 * next entry begins. */
struct tree_output {
    struct tree_change *changes;
    size_t change_count;
    size_t change_capacity;
    size_t indexed_count;    /* changes that journal_index has handled */
    struct obstack names;    /* names in the changes and the result */
    void *names_start;       /* first object in `names`; NULL before the first log entry */
    struct buffer gone_acls; /* ACLs of the removed nodes */
    struct buffer grants;    /* array of struct tree_grant */
    struct buffer ended;     /* array of uint64_t: see tree_result.ended */
    struct tree_part *parts; /* results of the parts of a transaction */
    size_t part_capacity;
    struct tree_quota_excess over;
};

/* The names of one hard-linked file (nodes/link.c). Valid until the next call that lists or searches names. */
struct link_memory {
    struct buffer names; /* array of struct link_name */
    struct buffer bytes; /* the bytes of these names */
    struct buffer row;   /* row of a hard-linked file that a scan has found */
};

/* Buffers whose content is used only during one call into update/zk_quota.c. */
struct zk_quota_memory {
    struct buffer names;   /* the components of a path */
    struct buffer charges; /* the quota charges of one change */
};

/* Caches the most recently used client key and its directory (nodes/scope.c). Each log entry invalidates the cache. */
struct key_scope {
    uint64_t id; /* id of the key; 0: the cache is empty */
    bool exists;
    bool is_unbound; /* the key is bound to no directory */
    bool has_top;    /* the key's directory exists */
    uint64_t top;    /* ino of the key's directory */
    struct tree_client_key key;
};
