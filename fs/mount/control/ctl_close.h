/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides what a close of `.quorumfs/ctl` means for a line that has no newline yet.
 *
 * The kernel sends a FLUSH for each copy of a descriptor that is closed, and a shell closes one after each `printf >&3`. So
 * a FLUSH ends the line only if /proc shows no other copy. Otherwise the RELEASE does, for which no program waits.
 */
#pragma once

#include "fs/mount/base/mount.h"

/* The processes that have used an open file. A pid is 0 if the mount cannot see the process. */
struct ctl_users {
    pid_t opener;
    pid_t writer; /* of the last write */
};

enum ctl_close {
    CTL_CLOSE_KEEPS,   /* the line may still get its end */
    CTL_CLOSE_ENDS,    /* this is the last close */
    CTL_CLOSE_DROPS,   /* the line's author was killed */
    CTL_CLOSE_REFUSES, /* the mount could not tell whether the author was killed */
};

/* `closer` is the thread of the FLUSH. */
enum ctl_close ctl_close_effect(const struct mount *mount, uint64_t nodeid, struct ctl_users users,
                                pid_t closer);
