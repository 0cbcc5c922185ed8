/* SPDX-License-Identifier: Apache-2.0
 *
 * Matches each name of a past subtree with the current node that the restore will reuse for it. If the past node still
 * exists, it is reused, even if it has moved. Otherwise the node that now has the name is reused, if it is of the same
 * kind. Reusing nodes preserves their watches, locks and open files. This module does no I/O.
 */
#pragma once

#include "fs/ctl/subtree.h"

struct restore_match {
    size_t today; /* index of the current node to reuse; SUBTREE_NONE if one must be created */
    /* Index of the primary name of this past node. A node with one name has its own index here. If the node has several
     * names (hard links), the primary name is the first one that was matched with a current node. If none was matched,
     * it is the name that the restore creates first. */
    size_t first;
    /* True if this name is not restored, because it or an ancestor is now taken by a node that the history does not
     * record (subtree.h). */
    bool is_skipped;
};

/* The user who restores. */
struct restore_user {
    bool is_root;
    uint32_t uid;
    uint32_t gid;
};

/* Matches past nodes to current nodes. `out` has one element for each past node. No current node is matched twice.
 * Fails with ERR_MEMORY. */
enum err restore_match(const struct subtree *past, const struct subtree *today,
                       const struct restore_user *user, struct restore_match *out);

/* Looks in the current directory node `dir` for a child with the same name as `past`. Sets *out to the child's index,
 * or to SUBTREE_NONE. Fails with ERR_MEMORY. */
enum err restore_match_child(const struct subtree *today, size_t dir,
                             const struct subtree_node *past, size_t *out);
