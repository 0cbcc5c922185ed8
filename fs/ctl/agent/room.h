/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells whether a full disk may have failed a check. An exit status does not say so, and the check may have removed its files by
 * then. So these functions are generous: a wrong yes only repeats the check, but a wrong no leaves the host on old files.
 */
#pragma once

#include "fs/ctl/agent/context.h"

/* True if the disk of the private copies, of `install` or of TMPDIR is nearly full. Runs the loop. */
bool room_is_short(struct context *context);

/* True if a command's output has the text of ENOSPC or EDQUOT. That also covers quotas and other disks. */
bool room_is_blamed_in(const struct buffer *output);
