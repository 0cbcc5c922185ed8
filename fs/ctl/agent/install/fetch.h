/* SPDX-License-Identifier: Apache-2.0
 *
 * Downloads the data of a copy's files, many at once, and keeps it on disk for the next copy. Commands never see the kept
 * data. If some of it is missing or damaged, that costs only a download.
 */
#pragma once

#include "fs/ctl/agent/install/workdir.h"
#include "fs/ctl/core/subtree.h"

/* The downloads of one copy. A zeroed struct keeps nothing, and reads each file by itself. */
struct fetch {
    char dir[PATH_MAX];
    struct omap *needed; /* the names in `dir` that this copy uses */
};

/* All functions but fetch_missing block. */
void fetch_begin(struct fetch *fetch, struct workdir *workdir);

/* Downloads the data of the subtree that is not kept yet, except for open files. Leaves the errors of single nodes to the caller. */
enum err fetch_missing(struct fetch *fetch, struct subtree *subtree);

/* Sets `out` to the data of a node. Returns false if it is not kept. */
bool fetch_read(const struct fetch *fetch, const struct subtree_node *node, struct buffer *out);

/* Removes the data that the copy has not used, or all data. Zeroes the struct. */
void fetch_end(struct fetch *fetch, bool removes_all);
