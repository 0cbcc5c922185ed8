/* SPDX-License-Identifier: Apache-2.0
 *
 * The folder of a mirror on the host's disk. It holds the file, and is locked while a mount uses it. A thread does the
 * writing, so that a slow disk never delays the mount. Call all functions from one thread.
 */
#pragma once

#include <stdbool.h>

#include "common/base/buffer.h"

struct folder;

struct folder_range {
    uint64_t offset;
    uint64_t len;
};

/* One write to the file. */
struct folder_change {
    struct buffer bytes;
    bool is_whole;        /* `bytes` replace the file; otherwise they are appended */
    struct buffer erased; /* struct folder_range: overwritten with zeros once `bytes` are durable */
    char kept_as[48];     /* with is_whole: "", or the name under which the former file stays */
};

static inline void folder_change_done(struct folder_change *change)
{
    buffer_done(&change->bytes);
    buffer_done(&change->erased);
}

/* Opens the folder, creates it if it is missing, and gives it the mode 700. It must not lie below `mountpoint`. If
 * `is_required` is set, fails with a message in `error` if the folder is unsuitable, or another mount keeps it locked.
 * Otherwise, and if the disk is full or faulty, only the writes fail while that is so. Both strings must outlive the folder. */
enum err folder_open(const char *path, const char *mountpoint, bool is_required,
                     struct folder **out, struct buffer *error);

/* Waits for the running write, and frees the folder. `folder` may be NULL. */
void folder_close(struct folder *folder);

/* Appends the content of the file to `out`. Returns 0, or an errno. */
int folder_load(struct folder *folder, struct buffer *out);

/* Starts to make the change durable. Takes over its memory. No other write may be running. */
void folder_write(struct folder *folder, const struct folder_change *change);

/* True, once, if somebody else has changed, replaced or removed the file since it was last read or written. No write
 * may be running. */
bool folder_has_lost_file(struct folder *folder);

/* Removes the file. Returns 0, or -1. No write may be running. */
int folder_remove(struct folder *folder);

/* Returns true once for each write, when it has ended. *out_errno is then 0, or the reason for its failure. If `waits`
 * is set, waits for the end. */
bool folder_write_ended(struct folder *folder, bool waits, int *out_errno);
bool folder_is_writing(const struct folder *folder);
