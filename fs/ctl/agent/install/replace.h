/* SPDX-License-Identifier: Apache-2.0
 *
 * Replaces, creates and removes a list of files below a directory, durably.
 */
#pragma once

#include "fs/ctl/core/local/files.h"

/* New files wait in directories whose names begin like this. */
#define REPLACE_PREFIX ".quorumfs-new-"

struct replacement {
    const char *path;
    uint64_t old_type; /* as in struct fingerprint; 0: missing */
    uint64_t new_type;
    int source;    /* the root below which the new file has the same path */
    int labels;    /* as for files_clone */
    bool may_move; /* on a full disk, the source itself may take the place */
    /* For replace_all: */
    bool moves;
    size_t staging_len; /* the length of the ancestor in which the new file waits */
};

/* Carries out the list, which has each directory before its content. A directory that is not empty is not removed.
 * `staging` is a name with REPLACE_PREFIX that no other process uses. On failure, returns the entry at fault and sets
 * errno; some entries may be done. Returns NULL on success. */
const struct replacement *replace_all(int root, const char *staging, struct replacement *list,
                                      size_t count);

/* Removes what an interrupted replace_all has left in the directory whose path is the first `len` bytes. Preserves errno. */
void replace_clean(int root, const char *staging, const char *path, size_t len);
