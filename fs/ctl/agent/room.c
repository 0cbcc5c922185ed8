/* SPDX-License-Identifier: Apache-2.0
 *
 * See room.h.
 */
#include "fs/ctl/agent/room.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>
#include <sys/statvfs.h>

#include "common/base/limits.h"
#include "fs/ctl/agent/install/blocking.h"

/* Few checks need more than this. On a small disk, a quarter of it counts as enough. */
#define ENOUGH_BYTES  (64u * MIB)
#define ENOUGH_INODES 1024u
#define ENOUGH_PART   4u

static bool is_nearly_full(const char *path)
{
    struct statvfs disk;

    if (path == NULL || statvfs(path, &disk) != 0 || (disk.f_flag & ST_RDONLY) != 0) {
        return false;
    }
    uint64_t free_bytes = (uint64_t)disk.f_bavail * disk.f_frsize;
    uint64_t all_bytes = (uint64_t)disk.f_blocks * disk.f_frsize;
    return free_bytes < MIN(all_bytes / ENOUGH_PART, ENOUGH_BYTES) ||
           disk.f_favail < MIN(disk.f_files / ENOUGH_PART, ENOUGH_INODES);
}

static bool has_full_disk(void *arg)
{
    const struct context *context = arg;

    return is_nearly_full(context->workdir.temporary) ||
           is_nearly_full(context->options->install) || is_nearly_full(ctl_temporary_dir("/tmp"));
}

bool room_is_short(struct context *context)
{
    return blocking_call(context->ctl, has_full_disk, context);
}

static bool has_text_of(const struct buffer *output, int error)
{
    const char *text = strerror(error) + 1; /* Go begins it with a small letter. */

    return output->len != 0 && memmem(output->data, output->len, text, strlen(text)) != NULL;
}

bool room_is_blamed_in(const struct buffer *output)
{
    return has_text_of(output, ENOSPC) || has_text_of(output, EDQUOT);
}
