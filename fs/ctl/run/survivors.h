/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds and names the processes of a family that this user may not signal, such as the command of sudo. They can outlive the
 * lock, and only their owner or root can end them.
 */
#pragma once

#include <stddef.h>

#include "fs/ctl/core/local/descendants.h"

#define SURVIVORS_MAX 8u /* as many as one message can name */

struct survivors {
    pid_t pids[SURVIVORS_MAX]; /* children before their parents, because they do the work */
    size_t count;
    bool has_more;
};

/* Only reads /proc, so it does not delay a kill as a message could. */
struct survivors survivors_find(const struct family *family);

/* Warns of the survivors, unless *named has the same ones, and then stores them there. `path` may be NULL.
 * `is_guarded` says that a mount would stop them before the lock moves on. */
void survivors_warn(const struct survivors *found, const char *path, bool is_guarded,
                    struct survivors *named);
