/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads of files that do not wait for the disk.
 */
#pragma once

#include <stdbool.h>

/* From now on, open() on this thread fails with EAGAIN, and so does pread() unless the data is in the page cache. On
 * file systems that do not support such reads, pread() still blocks. */
void no_wait_begin(void);

/* Ends the non-blocking mode. True if a read failed because it would have blocked. */
bool no_wait_end(void);
