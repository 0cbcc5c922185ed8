/* SPDX-License-Identifier: Apache-2.0
 *
 * The list of the files that an installation owns or changes, in memory and on disk. On failure, the functions return
 * false, and set errno.
 */
#pragma once

#include "common/base/limits.h"
#include "fs/ctl/agent/install/takeover.h"
#include "fs/ctl/core/local/files.h"

#define MANIFEST_BYTES_MAX (256u * MIB) /* of its file; enough for a million names */

enum ownership {
    OWNED_BY_HOST, /* the file is removed, or left or given back to the host */
    OWNED,
    OWNED_NEWLY, /* only in format 1: this installation has taken the name over */
};

struct manifest_entry {
    char *path; /* below the root, as in files.h */
    enum ownership ownership;
    struct fingerprint before;
    struct fingerprint after;
    struct takeover takeover; /* outlasts the removal of the name */
    struct tree_share share;
    bool is_rendered; /* the check has made or changed the file */
    uint32_t tree_mode;

    /* The other fields are not saved. */
    bool stays_closed;   /* the tree opens this directory, but it has files of the host */
    uint32_t shown_mode; /* the mode that the check has seen */
    /* is_edited is valid while the file's inode and times have the hash `stamp`. */
    uint64_t stamp;
    bool is_edited;
};

/* Starts zeroed. */
struct manifest {
    char root[PATH_MAX];
    uint64_t watched; /* a hash of the path in the tree; 0 in format 1 */
    struct versions versions;
    struct manifest_entry *entries;
    size_t count;
    /* so many entries at the start are in order, each directory before its content */
    size_t sorted;
    size_t capacity;
};

/* Appends an entry, which is valid until the next one is added. */
struct manifest_entry *manifest_add(struct manifest *manifest, const char *path,
                                    enum ownership ownership);
void manifest_sort(struct manifest *manifest);

/* These search the sorted entries. manifest_get returns an entry of zeros for a missing path. */
const struct manifest_entry *manifest_get(const struct manifest *manifest, const char *path);
struct manifest_entry *manifest_find(const struct manifest *manifest, const char *path);
bool manifest_owns(const struct manifest *manifest, const char *path);

/* True if the next installation can take one entry for the other. */
bool manifest_has_same_result(const struct manifest_entry *a, const struct manifest_entry *b);

/* Replaces the file atomically and durably. Fails with EFBIG beyond MANIFEST_BYTES_MAX. */
bool manifest_save(const struct manifest *manifest, const char *file);

/* Fills an empty manifest with the content of such a file. Fails with EBADMSG, also for a path that leaves the root. */
bool manifest_parse(const uint8_t *bytes, size_t len, struct manifest *out);

void manifest_done(struct manifest *manifest);
