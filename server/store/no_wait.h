/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads of files that do not wait for the disk.
 */
#pragma once

#include <stdbool.h>

/* From now on, pread() on this thread fails with EAGAIN unless the data is in the page cache. On file systems that do
 * not support such reads, pread() still blocks. */
void no_wait_begin(void);

/* Call before an operation that always blocks. Returns true if this thread is in non-blocking mode. The caller must
 * then skip the operation, and no_wait_end will report that a read would have blocked. */
bool no_wait_refuses(void);

/* Ends the non-blocking mode. True if a read failed because it would have blocked. */
bool no_wait_end(void);
