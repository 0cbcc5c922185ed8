/* SPDX-License-Identifier: Apache-2.0
 *
 * A "keyless" caller cannot read the key of its mount or host. Its commands that only look go through the mount's relay,
 * with the caller's own permissions (docs/using/security.md, "Users without the key"). This module only chooses the way, and words
 * the errors; the mount is the guard.
 */
#pragma once

#include "fs/ctl/core/ctl.h"

/* Chooses the relay if the caller is keyless, and then sets ctl->is_keyless. Call after ctl_path, and before the client is
 * made. If the command needs the key or the relay is unusable, prints an error and returns false. */
bool keyless_choose(struct ctl *ctl, bool needs_session);

/* Checks that a chosen relay reaches a replica, and passes on reads. If not, prints why and returns false. */
bool keyless_check(struct ctl *ctl);

/* Tells a keyless caller on stderr what is wrong with its mount, after `status` has shown a replica. Returns false if the mount
 * does not work and the caller has reached the replica through it. */
bool keyless_report_mount(const struct ctl *ctl);
