/* SPDX-License-Identifier: Apache-2.0
 *
 * State and functions private to server/tree. This header also includes the headers that all its files need.
 *
 * A function that returns an error has written nothing.
 */
#pragma once

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/version.h"
#include "server/tree/nodes/access.h"
#include "server/tree/nodes/history_rows.h"
#include "server/tree/nodes/link.h"
#include "server/tree/nodes/place.h"
#include "server/tree/nodes/recent_names.h"
#include "server/tree/ops/scrub_mark.h"
#include "server/tree/removal_hook.h"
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
    struct guard *guard;                   /* the innermost (rows/guard.h), or NULL */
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
    uint64_t lapsed_count;            /* lapsed sessions; counted at startup */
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
    char import_target[SHORT_PATH_BYTES_MAX +
                       1]; /* copy of the 'M' 'i' row; empty if there is none */
    bool has_move;
    /* The last import that has kept sessions (ops/move.c). */
    struct move {
        uint64_t began;       /* its first entry */
        uint64_t importer;    /* its session; 0 once the copy is whole */
        uint64_t logged_zxid; /* as in wire.proto's Move */
        uint64_t epoch_zxid;
    } move;
    struct scrub_mark scrub_mark; /* copy of the 'M' 'v' row */

    struct tree_scratch scratch;
    struct tree_output output;
    struct link_memory links;
    struct zk_quota_memory zk_quota_memory;
    struct path_cache path_cache;
    struct recent_names recent_names;
    struct key_scope scope;
    bool is_refused_by_mode; /* the result of tree_refused_by_mode */
    uint64_t refused_by;

    struct omap *draft;   /* rows of the transaction that is being applied, or NULL */
    uint64_t draft_bytes; /* size of the rows in `draft` that exceed DATA_INLINE_BYTES_MAX */
    struct tree_uploaded uploaded;
    uint64_t put_bytes; /* bytes of the rows that this entry wrote, as a measure of work */
    uint64_t scans;     /* number of scans so far, likewise */
    /* The state of an entry that continues in the next iteration. All three are NULL if there is no such entry. */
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
