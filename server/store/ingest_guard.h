/* SPDX-License-Identifier: Apache-2.0
 *
 * Changes two things that RocksDB does to a table file while it writes and ingests that file.
 */
#pragma once

/* Between these two calls, on this thread:
 *   - A file that is being written stays in the page cache, and goes to the disk in small steps.
 *   - No file is deleted after a sync has failed. */
void ingest_guard_begin(void);
void ingest_guard_end(void);

/* Call when a sync has failed, on any thread. */
void ingest_guard_note_failed_sync(void);
