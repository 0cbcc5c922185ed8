/* SPDX-License-Identifier: Apache-2.0
 *
 * Each lookup of `ctl` gets an inode of its own, so all descriptors of that inode are copies of one open file.
 */
#include "fs/mount/control/ctl_close.h"

#include <fcntl.h>

#include "fs/mount/base/process_files.h"
#include "fs/mount/kernel/device.h"

static bool may_have_copy(const struct mount *mount, uint64_t nodeid, pid_t tgid)
{
    const struct descriptor_filter filter = {.st_ino = nodeid,
                                             .access_modes =
                                                 ACCESS_MODE(O_WRONLY) | ACCESS_MODE(O_RDWR),
                                             .device = device_number(mount->device)};
    return process_family_has_descriptors(tgid, filter, 0) != ANSWER_NO;
}

enum ctl_close ctl_close_effect(const struct mount *mount, uint64_t nodeid, struct ctl_users users,
                                pid_t closer)
{
    if (users.writer == 0) {
        return CTL_CLOSE_REFUSES;
    }
    pid_t tgid = process_tgid(closer);
    bool is_author = tgid != 0 && (tgid == users.writer || tgid == users.opener);
    if (is_author && process_is_killed(closer)) {
        return CTL_CLOSE_DROPS;
    }
    /* Only the opener's own close shows that the file has not gone to processes that we do not know. */
    if (tgid != users.opener || may_have_copy(mount, nodeid, users.opener) ||
        (users.writer != users.opener && may_have_copy(mount, nodeid, users.writer))) {
        return CTL_CLOSE_KEEPS;
    }
    return CTL_CLOSE_ENDS;
}
