/* SPDX-License-Identifier: Apache-2.0
 *
 * Chooses, for each name of a past subtree, the current node that the restore will reuse. The first choice is the past
 * node itself, even if it has moved. The second choice is the node that now has the name, provided that its kind is the
 * same. Reusing nodes preserves their watches, locks and open files. This module does no I/O.
 */
#pragma once

#include "fs/ctl/core/permissions.h"

struct restore_match {
    size_t today; /* index of the current node to reuse; SUBTREE_NONE if one must be created */
    /* Index of the primary name of this past node. A node with one name has its own index here. For a node with hard
     * links, the primary name is the first name that was matched with a current node. If no name was matched, the
     * primary name is the name that the restore creates first. */
    size_t first;
    /* True if the restore skips this name. That happens if an unrecorded node (subtree.h) now occupies the name or one
     * of its ancestors. */
    bool is_skipped;
};

/* The user who restores, as the replicas see that user. */
struct restore_user {
    bool is_root;
    uint32_t uid;
    uint32_t gid;
    size_t group_count;
    uint32_t groups[GROUPS_MAX];
};

/* A pointer to the struct posix_user of a struct restore_user, as an expression. */
#define POSIX_USER(user) \
    (&(const struct posix_user){(user)->uid, (user)->gid, (user)->groups, (user)->group_count})

/* Matches past nodes to current nodes. `out` has one element for each past node. No current node is matched twice,
 * and none with is_replaced. Also sets that flag on each file that would get new data while somebody loses access to it,
 * because that user might have the file open. Fails with ERR_MEMORY. */
enum err restore_match(const struct subtree *past, struct subtree *today,
                       const struct restore_user *user, struct restore_match *out);

/* Looks in the current directory node `dir` for a child with the same name as `past`. Sets *out to the child's index,
 * or to SUBTREE_NONE. Fails with ERR_MEMORY. */
enum err restore_match_child(const struct subtree *today, size_t dir,
                             const struct subtree_node *past, size_t *out);
