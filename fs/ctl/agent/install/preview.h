/* SPDX-License-Identifier: Apache-2.0
 *
 * Shows a check the future content at the place of an installation, in a mount namespace of its own.
 *
 * The private copy is mounted over the place, so the files that the check renders appear there at once. The host's own
 * files belong to the future content too. The copy borrows them for the time of the check. So the check writes
 * to the copy, and never to a live file. A large directory or a large excluded file is not copied, but gets an
 * overlay. Where that is impossible it is mounted read-only, as is a device, FIFO or socket.
 */
#pragma once

#include "fs/ctl/agent/install/install.h"
#include "fs/ctl/agent/install/stand_in.h"

/* The caller sets the first two fields and zeroes the rest. The copy has been through install_prepare. */
struct preview {
    struct install *install;
    const char *copy;         /* the private directory or file */
    struct manifest borrowed; /* what was added to the copy */
    /* The part of it that has only a mount point there. An entry that is OWNED gets an overlay. */
    struct manifest mounted;
    char scratch[PATH_MAX]; /* a private directory for the stand-in and the overlays */
    struct stand_in stand_in;
};

/* True if this process may make a mount namespace. */
bool preview_is_possible(void);

/* These three take a struct preview. On failure they return false and set errno. The child process calls preview_enter.
 * Call preview_end in any case; it leaves the borrowed files that the check has written. It lists those that are
 * still the same in install->ignored. */
bool preview_begin(void *arg);
bool preview_enter(void *arg);
bool preview_end(void *arg);
