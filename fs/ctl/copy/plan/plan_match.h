/* SPDX-License-Identifier: Apache-2.0
 *
 * Chooses, for each name of a wanted subtree, the current node that the plan will reuse. The first choice is the wanted
 * node itself, even if it has moved. The second choice is the node that now has the name, provided that its kind is the
 * same. Reusing nodes preserves their watches, locks and open files. This module does no I/O.
 */
#pragma once

#include "fs/ctl/core/permissions.h"

struct plan_match {
    size_t current; /* index of the current node to reuse; SUBTREE_NONE if one must be created */
    /* Index of the primary name of this wanted node. A node with one name has its own index here. For a node with hard
     * links, the primary name is the first name that was matched with a current node. If no name was matched, the
     * primary name is the name that the plan creates first. */
    size_t first;
    /* True if the plan skips this name. That happens if an unrecorded node (subtree.h) now occupies the name or one
     * of its ancestors. */
    bool is_skipped;
};

/* The user who restores, as the replicas see that user. */
struct plan_user {
    bool is_root;
    uint32_t uid;
    uint32_t gid;
    size_t group_count;
    uint32_t groups[GROUPS_MAX];
};

/* A pointer to the struct posix_user of a struct plan_user, as an expression. */
#define POSIX_USER(user) \
    (&(const struct posix_user){(user)->uid, (user)->gid, (user)->groups, (user)->group_count})

/* Matches wanted nodes to current nodes. `out` has one element for each wanted node. No current node is matched twice,
 * and none with is_replaced. Also sets that flag on each file that would get new data while somebody loses access to it,
 * because that user might have the file open. With `edits`, a directory stays at its path if a file in it is to be edited. */
void plan_match(const struct subtree *wanted, struct subtree *current, const struct plan_user *user,
                bool edits, struct plan_match *out);

/* Matches by path alone, for a plan that only adds names. A missing name gets `first`. A directory that both subtrees have
 * gets `current`. All other names are skipped. */
void plan_match_missing(const struct subtree *wanted, const struct subtree *current,
                        struct plan_match *out);

/* True if `old` in the subtree `current` and `wanted` are files, so that one can take the other's name as an edit. */
bool plan_match_is_edit(const struct subtree_node *wanted, const struct subtree_node *old);

/* Returns the index of the child of the current directory node `dir` that has the same name as `wanted`, or SUBTREE_NONE. */
size_t plan_match_child(const struct subtree *current, size_t dir,
                        const struct subtree_node *wanted);

/* Identifies a node with its data, mode and owner. plan_match_missing links the names that have the same state and more than one link. */
struct plan_state {
    uint64_t fields[5];
};
struct plan_state plan_match_state(const Wire__Attr *attr);
