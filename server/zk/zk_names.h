/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads a point-in-time list of the names in a directory of any size. Include it through zk_internal.h.
 */
#pragma once

#include "common/wire/jute.h"
#include "server/tree/tree.h"

/* The state of a read of a directory's names. A read either counts the names or writes them out. To start counting, set
 * `ino` and zero the rest. When the count ends, `count` and `bytes` describe the directory as it is then. */
struct zk_names {
    uint64_t ino;    /* the directory, or UINT64_MAX if no read is in progress */
    uint64_t cookie; /* cookie of the last name that was read */
    uint64_t count;  /* counting: names read so far; writing: names still to write */
    uint64_t bytes;  /* counting: bytes that the names will take in the answer */
    bool is_writing;
    struct tree_moment moment; /* writing: the point in time to list */
    struct jute_out out;
};

/* Starts a read that appends the directory's current names to `to`, in any order. Later changes of the directory do not
 * affect the result. The caller may empty `to` at any time. */
void zk_names_write(struct zk_names *names, const struct tree *tree, const struct node_attr *dir,
                    struct buffer *to);

/* Reads up to *left more names, and subtracts the number read from *left. Sets *out_end when the read is complete.
 * Fails with ERR_TOO_BIG if a name does not fit into the output buffer. Fails with ERR_STALE if the
 * directory was removed during a count. */
enum err zk_names_read(struct zk_names *names, struct tree *tree, size_t *left, bool *out_end);

/* Must be called for every change while a read is in progress. */
void zk_names_changed(struct zk_names *names, const struct tree_change *change);

/* A name that was added to a directory or removed from it. */
struct zk_name_step {
    uint64_t dir;
    struct node_name name;
    bool is_added;
    uint64_t ino;   /* the node, if the name was removed */
    uint64_t moved; /* the node's attr.moved, if the name was removed */
};

/* Lists the names that a change added and removed, in order. Returns the number of steps. */
#define ZK_NAME_STEPS_MAX 4u
size_t zk_name_steps(const struct tree_change *change,
                     struct zk_name_step out[static ZK_NAME_STEPS_MAX]);
