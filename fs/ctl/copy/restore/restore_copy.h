/* SPDX-License-Identifier: Apache-2.0
 *
 * Recreates a node of a snapshot in the running ensemble, with its subtree and all
 * metadata.
 */
#pragma once

#include "fs/ctl/copy/restore/snapshot_rows.h"
#include "fs/ctl/core/ctl.h"

struct restore_copy_counts {
    uint64_t nodes; /* nodes created */
    uint64_t bytes; /* total data of the nodes created */
    /* Ephemeral nodes and locks are not restored, because their sessions no longer exist. These fields count them. */
    uint64_t ephemerals; /* ephemeral nodes, skipped with their subtrees */
    uint64_t locked;     /* nodes that were created without their locks */
};

struct restore_copy {
    struct ctl *ctl;   /* connected, with a session */
    struct tree *tree; /* the snapshot's tree */
    struct restore_copy_counts counts;
    bool has_secrets; /* a directory of the copy has a .qsecrets */
};

/* The snapshot's node `from` is to be copied to `name` in the directory with inode number `to`. */
struct restore_copy_top {
    struct node_attr from;
    uint64_t to;
    char name[24];
};

/* Copies the nodes with their subtrees, and with the hard links between them. After an error, the nodes created so far
 * remain. */
enum err restore_copy_run(struct restore_copy *copy, const struct restore_copy_top *tops,
                          size_t count);

/* Prints the result of a restore from a snapshot. */
void restore_copy_print(const struct ctl *ctl, const struct restore_copy_counts *counts);
