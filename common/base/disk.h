/* SPDX-License-Identifier: Apache-2.0
 *
 * Durable writes of files and directories. The functions block, and return 0, or -1 with errno.
 */
#pragma once

#include <stddef.h>

#include "common/base/err.h"

/* Converts the result of another function of this file, and errno, to an enum err. */
enum err disk_err(int result);

/* Writes all bytes. Continues after a short or interrupted write. */
int disk_write_all(int fd, const void *bytes, size_t len) __attribute__((warn_unused_result));

/* Writes all bytes and syncs the file. Closes `fd` in any case. */
int disk_write_and_close(int fd, const void *bytes, size_t len) __attribute__((warn_unused_result));

/* Replaces the file `path` atomically and durably, by way of `path`.new. The new file has the mode 600. After a failure,
 * `path` has its old content, unless only the sync of its directory has failed. */
int disk_replace(const char *path, const void *bytes, size_t len)
    __attribute__((warn_unused_result));

/* The two halves of disk_replace, for a caller that has a step between them, or needs another name than `path`.new. Paths
 * are relative to `dir_fd`. Both remove `next` if they fail. */

/* Creates and syncs the file `next`. Replaces a file or link that a crash has left there, and never follows it. */
int disk_prepare(int dir_fd, const char *next, const void *bytes, size_t len)
    __attribute__((warn_unused_result));

/* Renames `next` to `path` within their directory, and syncs the directory. */
int disk_switch(int dir_fd, const char *next, const char *path) __attribute__((warn_unused_result));

/* Makes the content of a file, or the entries of a directory, durable. */
int disk_sync(const char *path) __attribute__((warn_unused_result));

/* Syncs the parent of `dir`, so that the directory's name is durable. If the parent cannot be opened, syncs the whole
 * file system instead. That happens, for example, if the parent has mode 0711. */
int disk_sync_parent(const char *dir) __attribute__((warn_unused_result));

/* Calls each() for every name in the directory except "." and "..". Stops as soon as each() returns a nonzero value.
 * Returns the result of the last call. `dir_fd` is the open directory. */
int disk_for_each(const char *dir, int (*each)(void *arg, int dir_fd, const char *name), void *arg);

/* Closes `fd` unless it is negative. Returns `result` and preserves errno. */
int disk_close(int fd, int result);

/* Removes a directory and its files; it must have no subdirectories. A missing directory is no error. */
int disk_remove_dir(const char *dir);

/* Waits until the file's previous writeback has finished, then starts the writeback of the newer data. Call this every
 * few hundred KiB while writing a large file. Otherwise the final fsync has to write all the data. For 100 MiB, that
 * delays all other fsyncs by a quarter of a second, including those of the log. The final fsync is still needed.
 *
 * An error means that earlier writes were lost. The caller must not ignore it. The kernel reports each error only once,
 * so a later fsync might succeed. Returns 0 for pipes and for file systems that lack sync_file_range. */
int disk_flow(int fd) __attribute__((warn_unused_result));
