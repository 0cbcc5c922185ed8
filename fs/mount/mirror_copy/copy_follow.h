/* SPDX-License-Identifier: Apache-2.0
 *
 * Makes the copy that a mount shows equal to the next copy. The two share their contents.
 */
#pragma once

#include "fs/mount/mirror_copy/copy.h"

/* Returns a copy that can follow `next` from now on. */
struct copy *copy_clone(struct copy *next);

/* Repeats the changes of `next` since the last call or the clone. Calls before() for each node of `shown` that is about
 * to change or to leave. */
void copy_follow(struct copy *shown, struct copy *next,
                 void (*before)(void *arg, const struct copy_node *node), void *arg);
