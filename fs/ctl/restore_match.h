/* SPDX-License-Identifier: Apache-2.0
 *
 * Matches each name of a past subtree with the current node that the restore will reuse for it. A node that still
 * exists is reused, wherever it is now. Otherwise the node that now has the name is reused, if it is of the same kind.
 * So a restore preserves watches, locks and open files where it can. Pure.
 */
#pragma once

#include "fs/ctl/subtree.h"

struct restore_match {
    size_t today; /* index among today's nodes; SUBTREE_NONE: the name must be created */
    /* Index of the primary name among the node's hard links, which may be this name. The primary name either is matched
     * with an existing node or is created before the other links. */
    size_t first;
    bool is_skipped; /* this name or an ancestor is taken by an unrecorded node (subtree.h) */
};

/* The user who restores. */
struct restore_user {
    bool is_root;
    uint32_t uid;
    uint32_t gid;
};

/* Fills `out`, which has an element for each past node. No node of today is used twice. ERR_MEMORY. */
enum err restore_match(const struct subtree *past, const struct subtree *today,
                       const struct restore_user *user, struct restore_match *out);

/* Looks in today's directory `dir` for a child with the same name as `past`. Sets *out to its index, or to
 * SUBTREE_NONE. ERR_MEMORY. */
enum err restore_match_child(const struct subtree *today, size_t dir,
                             const struct subtree_node *past, size_t *out);
