/* SPDX-License-Identifier: Apache-2.0
 *
 * The trial of a reload. The supervisor runs the installed program with the mount's command line, while the old program
 * still serves. The old program gives up the mount only if the new one has reached the ensemble.
 */
#pragma once

#include "fs/mount/base/mount_options.h"

/* Reads the key, opens a session and looks up the mounted directory, which the key must not change. Returns the exit
 * code; a failure is logged. */
int trial_run(const struct mount_options *options);
