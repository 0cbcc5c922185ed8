/* SPDX-License-Identifier: Apache-2.0
 *
 * For `restore --missing --at`: the point in time only chooses the names. Each comes back in the last state of the last node
 * that had it, so that neither a later edit nor a later chmod is undone.
 */
#pragma once

#include "fs/ctl/core/subtree.h"

/* Gives the nodes of `past` whose names `today` lacks their last state, and sets their `source` and `has_other_name`. If the
 * two subtrees have different tops, only nodes that were removed get a later state. Fails like the read requests, and then
 * past->path names the cause. */
enum err restore_last_states(struct subtree *past, const struct subtree *today);
