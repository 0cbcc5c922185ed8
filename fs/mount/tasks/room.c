/* SPDX-License-Identifier: Apache-2.0
 *
 * Compares a write with the room on the replicas' disks.
 */
#include "fs/mount/tasks/room.h"

#include <sys/param.h>

#define FRESH_MS 1000u /* a first write relies on the checks of its open for this long */

/* Full disks refuse any data, also if the file does not grow. */
static uint64_t bytes_needed(const struct handle *handle, uint64_t end)
{
    uint64_t committed = handle->inode->attr.data_bytes;
    return end > committed ? end - committed : 1;
}

void room_take(struct mount *mount, const Wire__Answer *answer)
{
    /* A replica that cannot measure its disk sends no size. */
    mount->tasks->room_bytes = answer->disk_bytes_total != 0 ? answer->disk_bytes_free : UINT64_MAX;
    mount->tasks->room_ms = uv_now(mount->loop);
}

bool room_is_in_doubt(const struct mount *mount, const struct handle *handle, uint64_t end)
{
    uint64_t needed = bytes_needed(handle, end);
    uint64_t age_ms = uv_now(mount->loop) - MIN(handle->opened_ms, mount->tasks->room_ms);
    return needed > handle->room_bytes && (age_ms > FRESH_MS || needed > mount->tasks->room_bytes);
}

bool room_admit(const struct mount *mount, struct handle *handle, uint64_t end)
{
    if (bytes_needed(handle, end) > MAX(handle->room_bytes, mount->tasks->room_bytes)) {
        return false;
    }
    if (handle->room_bytes == 0) {
        handle->inode->quota_length =
            0; /* The quota may have filled up since it was last checked. */
    }
    handle->room_bytes = MAX(handle->room_bytes, mount->tasks->room_bytes);
    return true;
}
