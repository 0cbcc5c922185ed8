/* SPDX-License-Identifier: Apache-2.0
 *
 * Warms the page cache. After a reboot none of the tree is in memory, and most reads would block the loop. So a thread
 * reads the store's files once. The thread pauses for half of the time, so that the log's syncs can use the disk.
 */
#pragma once

struct store_warm;

/* Starts reading the files in this directory. Reads at most half as many bytes as there is free memory. Returns NULL on
 * failure; the store's first reads are then slower. */
struct store_warm *store_warm_begin(const char *dir);

/* Stops the thread and frees `warm`, which may be NULL. */
void store_warm_end(struct store_warm *warm);
