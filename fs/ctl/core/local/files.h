/* SPDX-License-Identifier: Apache-2.0
 *
 * Compares, copies and removes local files.
 *
 * A `root` is an open directory. A `path` below it has a slash before each name, and is "" for the root itself. No symbolic
 * link in such a path is followed. The functions block. On failure they return false or -1, and set errno.
 */
#pragma once

#include <limits.h>
#include <stdbool.h>
#include <sys/stat.h>

#include "common/base/buffer.h"
#include "fs/ctl/core/local/file_permissions.h"

/* Equal for two files with the same type, data, mode, owner, group and ACLs. All zeros for a missing file. */
struct fingerprint {
    uint64_t type; /* the S_IFMT bits */
    uint64_t hash;
    uint64_t content; /* a hash of the type and the data alone; 0 if it is unknown */
};

enum walk_step {
    WALK_ON,
    WALK_SKIP, /* leave out the content of this directory */
    WALK_FAIL, /* errno is set */
};

bool files_format(char out[static PATH_MAX], const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Like realpath(3). */
bool files_resolve(const char *path, char out[static PATH_MAX]);

int files_open_root(const char *root_path);

/* Creates the directory unless it exists. Missing ancestors get the mode 0755. */
bool files_make_root(const char *root_path, mode_t mode);

/* Creates an empty private file or directory. */
bool files_make_mount_point(int dir, const char *name, bool is_dir);

/* Opens the deepest directory that exists among the first *len bytes of the path, and sets *len to its length. */
int files_open_deepest(int root, const char *path, size_t *len);

/* Opens the directory whose path is the first `len` bytes. Anything else in its place gives ENOENT. */
int files_open_dir(int root, const char *path, size_t len);

/* These two split a path. The root is its own parent, and has the name "." there. */
size_t files_parent_len(const char *path);
const char *files_name(const char *path);

/* These two succeed for a missing name, with the type 0. A root of -1 has no names. */
bool files_fingerprint(int root, const char *path, struct fingerprint *out);
bool files_get_permissions(int root, const char *path, struct file_permissions *out);

bool files_are_same(struct fingerprint a, struct fingerprint b);

/* For a private file. Narrows the mode if this user cannot set the group. */
bool files_set_permissions(int root, const char *path, const struct file_permissions *permissions,
                           bool syncs);

/* Writes the rest of one open file to another. */
bool files_copy_data(int from, int to);

/* Creates `name` in the directory `to` as a copy with a new time. A directory gets no content, and may exist already.
 * The SELinux label and the user.* attributes come from the same path below the root `labels`, which may be -1. The
 * caller must sync `to`. */
bool files_clone(int root, int labels, const char *path, int to, const char *name, bool syncs);

/* Creates and opens the parent of `path` below a private directory. Removes what is in the way. */
int files_make_parent(const char *root_path, const char *path, bool syncs);

/* Clones a file to the same path below a private directory. Creates the directories, and removes what is in the way. */
bool files_copy(int root, const char *path, const char *root_path, bool syncs);

/* Visits `path` below the directory and all its content, each directory before its content, in the order of the names. */
bool files_walk(const char *root_path, const char *path,
                enum walk_step (*visit)(void *arg, const char *path, const struct stat *status),
                void *arg);

/* Copies all that is in the directory `from` into the private directory `to`, with new times. */
bool files_copy_all(const char *from, const char *to);

/* Returns a hash of all names and fingerprints in the directory, or 0. */
uint64_t files_hash_all(const char *root_path);
/* The same without the names for which `skips` is true, and without their content. */
uint64_t files_hash_some(const char *root_path,
                         bool (*skips)(const void *arg, const char *path, bool is_dir),
                         const void *arg);

/* Removes a private file or directory, as far as possible. Preserves errno. */
void files_remove_all(const char *name);

/* Appends the content of a file. If that exceeds bytes_max, appends nothing and fails with EFBIG. */
bool files_read_whole(const char *name, size_t bytes_max, struct buffer *out);

/* Writes a private file that is not synced, with a checksum. files_read_checked appends its bytes, and removes a file
 * that is damaged or exceeds bytes_max. */
bool files_write_checked(const char *name, const void *bytes, size_t len);
bool files_read_checked(const char *name, size_t bytes_max, struct buffer *out);
