/* SPDX-License-Identifier: Apache-2.0
 *
 * RocksDB's C API has no options for these two things and no hook for file I/O. So the functions below interpose those
 * of the C library for the whole process. Outside of an ingestion they change nothing.
 */
#include "server/store/ingest_guard.h"

#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <unistd.h>

static atomic_uint failed_syncs;
static _Thread_local unsigned failed_syncs_before;
static _Thread_local bool is_on;

void ingest_guard_begin(void)
{
    failed_syncs_before = atomic_load(&failed_syncs);
    is_on = true;
}

void ingest_guard_end(void)
{
    is_on = false;
}

void ingest_guard_note_failed_sync(void)
{
    atomic_fetch_add(&failed_syncs, 1);
}

/* RocksDB drops a new table from the page cache after each MiB, although the newest rows are the most likely to be
 * read. We start to write that MiB instead, because one large sync at the end would stall the syncs of the log. */
int posix_fadvise(int fd, off_t offset, off_t len, int advise)
{
    if (is_on && advise == POSIX_FADV_DONTNEED) {
        /* The sync at the end reports any error. */
        (void)sync_file_range(fd, offset, len, SYNC_FILE_RANGE_WRITE);
        return 0;
    }
    return posix_fadvise64(fd, offset, len, advise);
}

/* RocksDB deletes the table if it cannot sync the MANIFEST. But the MANIFEST may name the table all the same, and then a
 * crash would leave a store that lacks a file. So the table stays, until RocksDB has a new MANIFEST and removes the files
 * that it does not name. */
int unlink(const char *name)
{
    if (is_on && atomic_load(&failed_syncs) != failed_syncs_before) {
        errno = EBUSY;
        return -1;
    }
    return unlinkat(AT_FDCWD, name, 0);
}
