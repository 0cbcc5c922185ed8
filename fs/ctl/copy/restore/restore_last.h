/* SPDX-License-Identifier: Apache-2.0
 *
 * For `restore --missing --at`: the point in time only chooses the names. Each comes back as it was just before that name
 * was last removed or renamed away. So no edit or chmod is undone, and nothing shows that was written under another name later.
 *
 * Names become hard links only if they were links of each other, and ended with the same content and permissions. A removed
 * link joins its surviving name if those are still the same, root or its owner restores it to the same path, and no quota
 * lies between. Otherwise it becomes a copy.
 */
#pragma once

#include "fs/ctl/core/subtree.h"

/* Gives the nodes of `past` whose names `today` lacks their last state, and sets their `source` and `has_other_name`. A name
 * that has never ended keeps its state. attr.links becomes 1 where plan_match_missing must not link names. Fails like the read
 * requests, and then past->path names the cause. */
enum err restore_last_states(struct subtree *past, const struct subtree *today);
