/* SPDX-License-Identifier: Apache-2.0
 *
 * Incremental writeback for large files such as snapshots.
 */
#include "common/disk.h"

#include <errno.h>
#include <fcntl.h>

int disk_flow(int fd)
{
    if (sync_file_range(fd, 0, 0 /* to the end */,
                        SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE) == 0) {
        return 0;
    }
    return errno == ESPIPE || errno == EINVAL || errno == ENOSYS ? 0 : -1;
}
