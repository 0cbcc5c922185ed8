/* SPDX-License-Identifier: Apache-2.0
 *
 * Removes a name of a node, and with its last name the node and all that refers to it.
 */
#include "server/tree/update/drop.h"
#include "server/tree/locks/lock.h"
#include "server/tree/nodes/data.h"
#include "server/tree/update/attr.h"
#include "server/tree/update/ephemeral.h"
#include "server/tree/update/event.h"
#include "server/tree/update/inherit.h"
#include "server/tree/update/quota.h"
#include "server/tree/update/reap.h"

/* Removes all rows of a node that has one name. */
static void node_remove(struct tree *tree, const struct node *node)
{
    CHECK(node->attr.children == 0 && !node_is_linked(&node->attr));
    node_unlink(tree, node);
    row_remove(tree, key_of(PATH_ROW, node->attr.ino));
    data_remove(tree, node);
    ephemeral_removed(tree, &node->attr);
    reapable_removed(tree, &node->attr);
    quota_remove(tree, node->attr.ino);
    inherit_forget_vacated(tree, &node->attr);
    quota_charge(tree, node->attr.parent, -1, -(int64_t)node->attr.data_bytes);
    if (node->attr.has_xattrs) {
        past_remove(tree, &node->attr, key_of(XATTRS_ROW, node->attr.ino));
    }
    if (node->attr.has_acl) {
        past_remove(tree, &node->attr, key_of(ACL_ROW, node->attr.ino));
    }
    CHECK(tree->node_count > 1 && tree->data_bytes >= node->attr.data_bytes);
    tree->node_count--;
    tree->data_bytes -= node->attr.data_bytes;
}

/* Moves a file's row back from its 'F' key to the key of its only remaining name. */
static void move_back(struct tree *tree, struct node *node)
{
    uint64_t ino = node->attr.ino;
    struct link_name last = link_first_name(tree, ino);
    const struct buffer *row = row_read(tree, key_of_child(last.parent, last.name));
    struct link_row link;

    CHECK(row != NULL && link_row_decode(row->data, row->len, &link));
    row_remove(tree, key_of_link(ino, last.parent, last.name));
    past_remove(tree, &node->attr, key_of(LINKED_ROW, ino));
    node->attr.parent = last.parent;
    node->attr.moved = link.moved;
    node_set_name(node, last.name);
    node_store_path(tree, node);
}

void link_drop(struct apply *apply, struct node *node)
{
    struct tree *tree = apply->tree;
    uint64_t parent = node->attr.parent;
    uint64_t moved = node->attr.moved;

    if (!node_is_linked(&node->attr)) {
        node_remove(tree, node);
        node->attr.links = 0;
        return;
    }
    struct node_name name =
        tree_event_name(tree, node->name); /* a copy, to restore the name at the end */
    node_unlink(tree, node);
    ephemeral_count_name(tree, &node->attr, -1);
    locks_note_lost_name(tree, node->attr.ino);
    node->attr.links--;
    attr_touch(apply, &node->attr);
    if (!node_is_linked(&node->attr)) {
        move_back(tree, node);
    }
    node_store(tree, node);
    node->attr.parent = parent;
    node->attr.moved = moved;
    node_set_name(node, name);
}
