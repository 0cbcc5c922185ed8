/* SPDX-License-Identifier: Apache-2.0
 *
 * The directory of a mirror on the host's disk. It holds the file, and is locked while a mount uses it. A thread does the
 * writing, so that a slow disk never delays the mount. Call all functions from one thread.
 */
#pragma once

#include <stdbool.h>

#include "common/base/array.h"
#include "common/base/buffer.h"

struct mirror_dir;

struct mirror_dir_range {
    uint64_t offset;
    uint64_t len;
};

/* One write to the file. */
struct mirror_dir_change {
    struct buffer bytes;
    bool is_whole; /* `bytes` replace the file; otherwise they are appended */
    ARRAY(struct mirror_dir_range) erased; /* overwritten with zeros once `bytes` are durable */
    char kept_as[48]; /* with is_whole: "", or the name under which the former file stays */
};

static inline void mirror_dir_change_done(struct mirror_dir_change *change)
{
    buffer_done(&change->bytes);
    ARRAY_DONE(&change->erased);
}

/* Opens the directory, creates it if it is missing, and gives it the mode 700. It must not lie below `mountpoint`. If
 * `is_required` is set, fails with a message in `error` if the directory is unsuitable, or another mount keeps it locked.
 * Otherwise, and if the disk is full or faulty, only the writes fail while that is so. Both strings must outlive the directory. */
enum err mirror_dir_open(const char *path, const char *mountpoint, bool is_required,
                         struct mirror_dir **out, struct buffer *error);

/* Waits for the running write, and frees the directory. `dir` may be NULL. */
void mirror_dir_close(struct mirror_dir *dir);

/* Appends the content of the file to `out`. Returns 0, or an errno. */
int mirror_dir_load(struct mirror_dir *dir, struct buffer *out);

/* Starts to make the change durable. Takes over its memory. No other write may be running. */
void mirror_dir_write(struct mirror_dir *dir, const struct mirror_dir_change *change);

/* True, once, if somebody else has changed, replaced or removed the file since it was last read or written. No write
 * may be running. */
bool mirror_dir_has_lost_file(struct mirror_dir *dir);

/* Removes the file. Returns 0, or -1. No write may be running. */
int mirror_dir_remove(struct mirror_dir *dir);

/* Returns true once for each write, when it has ended. *out_errno is then 0, or the reason for its failure. If `waits`
 * is set, waits for the end. */
bool mirror_dir_write_ended(struct mirror_dir *dir, bool waits, int *out_errno);
bool mirror_dir_is_writing(const struct mirror_dir *dir);
