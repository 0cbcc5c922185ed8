/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads a point-in-time list of the names in a directory of any size. Include it through zk_internal.h.
 */
#pragma once

#include "common/jute.h"
#include "server/tree/tree.h"

/* With only `ino` set, the read counts. At its end, `count` and `bytes` describe the directory at that moment. */
struct zk_names {
    uint64_t ino;    /* the directory; UINT64_MAX: no read in progress */
    uint64_t cookie; /* cookie of the last name that was read */
    uint64_t count;  /* counting: names read so far; writing: names still to write */
    uint64_t bytes;  /* counting: their size in a packet */
    bool is_writing;
    struct tree_moment moment; /* writing: the point in time to list */
    struct jute_out out;
};

/* Starts writing exactly the directory's current names into `to`, in any order. The caller may empty `to` at
 * any time. */
void zk_names_write(struct zk_names *names, const struct tree *tree, const struct node_attr *dir,
                    struct buffer *to);

/* Reads up to *left more names and subtracts them from *left. Sets *out_end when the read has ended. ERR_MEMORY,
 * ERR_TOO_BIG: a name did not fit into `to`; ERR_STALE: the directory was removed during a count. */
enum err zk_names_read(struct zk_names *names, struct tree *tree, size_t *left, bool *out_end);

/* Must be called for every change while a read is in progress. */
void zk_names_changed(struct zk_names *names, const struct tree_change *change);

/* A name that was added to a directory or removed from it. */
struct zk_name_step {
    uint64_t dir;
    struct node_name name;
    bool is_added;
    uint64_t ino;   /* if removed: the node */
    uint64_t moved; /* if removed: when the node got the name (node_attr) */
};

/* Lists the names that a change added and removed, in order. Returns the number of steps. */
#define ZK_NAME_STEPS_MAX 4u
size_t zk_name_steps(const struct tree_change *change,
                     struct zk_name_step out[static ZK_NAME_STEPS_MAX]);
