/* SPDX-License-Identifier: Apache-2.0
 *
 * Durable writes of files and folders. The functions block, and return 0, or -1 with errno.
 */
#pragma once

#include <stddef.h>

#include "common/err.h"

/* Converts the result of another function of this file, and errno, to an enum err. */
enum err disk_err(int result);

/* Writes all bytes, also after short or interrupted writes. */
int disk_write_all(int fd, const void *bytes, size_t len) __attribute__((warn_unused_result));

/* Writes all bytes and syncs the file. Closes `fd` in any case. */
int disk_write_and_close(int fd, const void *bytes, size_t len) __attribute__((warn_unused_result));

/* Makes the content of a file, or the entries of a folder, durable. */
int disk_sync(const char *path) __attribute__((warn_unused_result));

/* Makes a folder's own entry in its parent durable. If the parent cannot be opened, for example because its mode is
 * 0711, syncs the whole file system instead. */
int disk_sync_parent(const char *folder) __attribute__((warn_unused_result));

/* Calls each() for every name in the folder except "." and "..", until a call returns other than 0. Returns the result
 * of the last call. `folder_fd` is the open folder. */
int disk_for_each(const char *folder, int (*each)(void *arg, int folder_fd, const char *name),
                  void *arg);

/* Closes `fd` unless it is negative. Returns `result` and preserves errno. */
int disk_close(int fd, int result);

/* Removes a folder and its files; it must have no subfolders. A missing folder is no error. */
int disk_remove_folder(const char *folder);

/* Waits for the previous writeback of the file, then starts writeback of the data written since. Call this every few
 * hundred KiB while writing a large file. Otherwise the final fsync has to write all the data, and for 100 MiB that
 * delays all other fsyncs, including the log's, by a quarter of a second. The final fsync is still needed.
 *
 * An error means that earlier writes were lost. It must not be ignored, because the kernel reports each error only once
 * and a later fsync may succeed. Returns 0 for pipes and for file systems that lack sync_file_range. */
int disk_flow(int fd) __attribute__((warn_unused_result));
