/* SPDX-License-Identifier: Apache-2.0
 *
 * Creates and destroys those modules of a mount that need neither the kernel nor a replica.
 */
#pragma once

#include "fs/mount/base/mount.h"

/* Fails with ERR_DESCRIPTORS_FULL if no file descriptor is available. After an error the program must exit. */
enum err modules_new(struct mount *mount);

/* Ends all waiting work. Call after all calls to the replica have ended. */
void modules_end(struct mount *mount);

/* Call after the kernel has released the mount. Closes all handles that are left on the loop, which has to run
 * once more afterwards. */
void modules_free(struct mount *mount);
