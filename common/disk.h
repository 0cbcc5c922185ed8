/* SPDX-License-Identifier: Apache-2.0
 *
 * Writes large files without stalling other users of the disk.
 */
#ifndef QUORUMFS_COMMON_DISK_H
#define QUORUMFS_COMMON_DISK_H

/* Waits for the previous writeback of the file, then starts writeback of the data written since. Call it every few
 * hundred KiB: one final fsync of a hundred MiB would delay all other fsyncs, including the log's, by a quarter of
 * a second. The final fsync is still needed.
 *
 * Returns 0, or -1 with errno like fsync; some or all earlier writes are then lost. The kernel reports each error
 * only once, so a later fsync may still succeed. Returns 0 for pipes and for file systems without support. */
int disk_flow(int fd) __attribute__((warn_unused_result));

#endif
