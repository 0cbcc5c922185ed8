/* SPDX-License-Identifier: Apache-2.0
 *
 * The list of the files that an installation owns or changes, in memory and on disk. On failure, the functions return
 * false or NULL, and set errno.
 */
#pragma once

#include "fs/ctl/local/files.h"

enum ownership {
    OWNED_BY_HOST, /* the file is removed, or left or given back to the host */
    OWNED,
    OWNED_NEWLY, /* this installation has taken the name over from the host */
};

struct manifest_entry {
    char *path; /* below the root, as in files.h */
    enum ownership ownership;
    struct fingerprint before;
    struct fingerprint after;
    /* These two are not saved. is_edited is valid while the file's inode and times have the hash `stamp`. */
    uint64_t stamp;
    bool is_edited;
};

/* Starts zeroed. */
struct manifest {
    char root[PATH_MAX];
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

/* These two search the sorted entries. */
const struct manifest_entry *manifest_find(const struct manifest *manifest, const char *path);
bool manifest_owns(const struct manifest *manifest, const char *path);

/* Replaces the file atomically. The caller must sync its folder. */
bool manifest_save(const struct manifest *manifest, const char *file);

/* Fills an empty manifest with the content of such a file. Fails with EBADMSG, also for a path that leaves the root. */
bool manifest_parse(const uint8_t *bytes, size_t len, struct manifest *out);

void manifest_done(struct manifest *manifest);
