/* SPDX-License-Identifier: Apache-2.0
 *
 * Staging directories: a session builds a subtree in one and then moves it out, so that it appears at once
 * (fs/ctl/restore_copy.h). The directory is ephemeral and has an owner. Its contents belong to no session, so a subtree
 * of any size can be moved out. Any remaining contents are removed with the session. They may be a million nodes, so
 * each entry removes a batch.
 *
 * Invariant: the rows alone determine each batch, so all replicas remove the same nodes.
 */
#include "server/tree/tree_internal.h"

/* A node to remove after its children. */
struct leaving {
    struct child child; /* has_children: the children are not collected yet */
    bool is_begun;      /* some children were collected */
};

struct gathering {
    struct buffer *list; /* array of struct leaving */
    size_t left;         /* remaining budget of nodes */
};

static bool gather(void *arg, const struct row *row)
{
    struct gathering *gathering = arg;

    append(gathering->list, &(struct leaving){.child = child_of(row)}, sizeof(struct leaving));
    return --gathering->left > 0;
}

/* Collects the first children of a directory. A row records where the last batch began, because rescanning the
 * tombstones would get slower each time. If that scan finds nothing, it restarts at the first child, because newer
 * children may sort before the recorded position. */
static void gather_children(struct tree *tree, uint64_t dir, size_t count_max)
{
    struct buffer *list = &tree->scratch.list;
    struct gathering gathering = {.list = list, .left = count_max};
    const struct buffer *known = row_read(tree, DROPPED_KEY);
    uint64_t cookie = known != NULL && get_be64(known->data) == dir ? get_be64(known->data + 8) : 0;
    size_t before = list->len;

    row_scan_children(tree, dir, cookie, gather, &gathering);
    if (list->len == before && cookie != 0) {
        row_scan_children(tree, dir, 0, gather, &gathering);
    }
    if (gathering.left == 0) {
        uint8_t row[16];
        put_be64(row, dir);
        put_be64(row + 8, ((struct leaving *)(void *)(list->data + before))->child.cookie);
        row_put(tree, DROPPED_KEY, row, sizeof(row));
    }
}

bool staging_drop(struct apply *apply, uint64_t ino, size_t changes_max)
{
    struct tree *tree = apply->tree;
    struct buffer *list = &tree->scratch.list;
    struct node *node = &tree->scratch.walker;

    if (!node_load(tree, ino, node) || !node->attr.staging) {
        return true;
    }
    const struct leaving top = {.child = {.ino = ino, .has_children = node->attr.children != 0}};
    buffer_clear(list);
    append(list, &top, sizeof(top));
    /* Depth-first, with the list as a stack: the children of the top node are pushed after it. */
    while (tree->output.change_count < changes_max) {
        struct leaving *next = (struct leaving *)(void *)(list->data + list->len) - 1;
        struct child child = next->child;
        if (child.has_children) {
            next->child.has_children = false;
            next->is_begun = true;
            gather_children(tree, child.ino, changes_max);
        } else if (next->is_begun && node_load(tree, child.ino, node) && node->attr.children != 0) {
            next->child.has_children = true; /* The node has more children. */
        } else if (child.ino == ino) {
            if (row_read(tree, DROPPED_KEY) != NULL) {
                row_remove(tree, DROPPED_KEY);
            }
            return true;
        } else {
            list->len -= sizeof(*next);
            tree_dir_drop_child(apply, &child);
        }
    }
    return false;
}
