/* SPDX-License-Identifier: Apache-2.0
 *
 * The file `reserve` in the folder of the store holds space for a start (docs/consensus.md, "Disk
 * space"). RocksDB writes a new MANIFEST and some small files each time it is opened, and removes
 * those of earlier starts afterwards. So the same space serves any number of starts.
 *
 * The reserve of the log cannot do this job: entries use it up.
 */
#include "server/store/start_room.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <unistd.h>

#include "common/limits.h"

#define RESERVED_BYTES (2u * MIB) /* a MANIFEST of some thousand table files */
#define STEP_BYTES     (64u * KIB)
/* RocksDB is not opened with less free space: it aborts the process if its first log lines find the disk full. */
#define NEEDED_BYTES (128u * KIB)

static bool name_reserve(const char *folder, char path[static PATH_MAX])
{
    int len = snprintf(path, PATH_MAX, "%s/reserve", folder);

    return len > 0 && len < PATH_MAX;
}

/* Allocates `bytes` for the file, or all free space. False if the disk is full. Other failures are left to RocksDB,
 * which hits them too and reports them. */
static bool take_space(const char *path, size_t bytes)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    int code = fd >= 0 ? 0 : errno;

    /* Allocate in steps, because some file systems allocate all or nothing. */
    for (size_t at = 0; at < bytes && code == 0; at += STEP_BYTES) {
        code = fallocate(fd, 0, (off_t)at, STEP_BYTES) == 0 ? 0 : errno;
    }
    if (fd >= 0) {
        (void)close(fd);
    }
    return code != ENOSPC && code != EDQUOT;
}

enum err start_room_release(const char *folder, struct buffer *error)
{
    char path[PATH_MAX];

    if (!name_reserve(folder, path)) {
        return ERR_OK;
    }
    if (!take_space(path, NEEDED_BYTES)) {
        (void)buffer_printf(error,
                            "cannot open the data folder %s: its disk is full; free %u MiB there "
                            "and start again",
                            folder, (unsigned)(RESERVED_BYTES / MIB));
        return ERR_NO_SPACE;
    }
    (void)unlink(path);
    return ERR_OK;
}

void start_room_keep(const char *folder)
{
    char path[PATH_MAX];

    if (name_reserve(folder, path)) {
        (void)take_space(path, RESERVED_BYTES);
    }
}
