/* SPDX-License-Identifier: Apache-2.0
 *
 * Compares the free space with what a start needs. The needs are upper bounds, because they depend on the filesystem
 * and on the version of RocksDB. Space that is reserved for root does not count: root checks, but the service starts.
 */
#include "server/host/preflight_space.h"

#include <libgen.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include "common/base/limits.h"
#include "server/host/identity.h"

#define START_MIB         2u
#define START_INODES      8u           /* RocksDB makes new files before it removes the old ones */
#define FIRST_INODES      32u          /* all files and directories of a new replica */
#define RESERVE_BYTES_MIN (128u * KIB) /* a smaller reserve does not open the store */

static uint64_t allocated_bytes(const char *data, const char *name)
{
    struct stat attr;

    return stat(data_path(data, name).text, &attr) == 0 ? (uint64_t)attr.st_blocks * 512 : 0;
}

/* Checks the disk that holds DATA/name, or would hold it. A filesystem reports 0 for a total that it does not limit. */
static enum err check_disk(const char *data, const char *name, unsigned mib, unsigned inodes,
                           struct buffer *error)
{
    struct data_path path = data_path(data, name);
    struct statvfs disk;
    const char *dir = path.text;

    for (int depth = 0; statvfs(dir, &disk) != 0; depth++) {
        if (depth == 2) {
            return ERR_OK; /* The directory above the data directory has passed the other checks. */
        }
        dir = dirname(path.text);
    }
    if (disk.f_blocks != 0 && (uint64_t)disk.f_bavail * disk.f_frsize < (uint64_t)mib * MIB) {
        return EXPLAIN(error, ERR_NO_SPACE, "the disk of %s is full: free %u MiB there", dir, mib);
    }
    if (disk.f_files != 0 && disk.f_favail < inodes) {
        return EXPLAIN(error, ERR_NO_SPACE,
                       "the disk of %s has too few free inodes: remove %u files there", dir,
                       inodes);
    }
    return ERR_OK;
}

enum err preflight_space(const char *data, struct buffer *error)
{
    bool is_new = !data_has(data, "store");
    /* A start rewrites the lock file in the space that the file had. */
    bool has_reserve = allocated_bytes(data, "store/reserve") >= RESERVE_BYTES_MIN &&
                       allocated_bytes(data, "lock") != 0;
    enum err err = check_disk(data, "store", has_reserve ? 0 : START_MIB,
                              is_new ? FIRST_INODES : START_INODES, error);

    /* The log may be a link to another disk. An existing log can start without any space. */
    if (err != ERR_OK || !is_new) {
        return err;
    }
    return check_disk(data, "log", START_MIB, FIRST_INODES, error);
}
