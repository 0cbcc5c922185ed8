/* SPDX-License-Identifier: Apache-2.0
 *
 * The modules of a mount that can be created without kernel or replica.
 */
#pragma once

#include "fs/mount/base/mount.h"

/* ERR_MEMORY; ERR_LIMIT: out of descriptors. After an error the program has to exit. */
enum err modules_new(struct mount *mount);

/* Ends all waiting work. Call after all calls to the replica have ended. */
void modules_end(struct mount *mount);

/* Call after the kernel has released the mount. The loop has to run once more afterwards. */
void modules_free(struct mount *mount);
