/* SPDX-License-Identifier: Apache-2.0
 *
 * The ordered list of changes that an entry made. The replica uses it to notify clients.
 *
 * Invariant: the list is empty at the start of an entry, and its content stays valid until the next entry.
 */
#include "server/tree/update/event.h"
#include "common/base/arena.h"
#include "server/tree/tree_internal.h"
#include "server/tree/update/history_journal.h"

#define CHANGES_MIN 16u
/* The change list keeps this capacity between log entries, which is enough for an ordinary transaction. Otherwise each
 * transaction would allocate a new list, and the page faults would cost more than the transaction itself. */
#define CHANGES_KEPT MULTI_PARTS_MAX

void tree_event_reserve(struct tree *tree, size_t count)
{
    if (count > tree->output.change_capacity) {
        tree->output.changes =
            xreallocarray(tree->output.changes, count, sizeof(struct tree_change));
        tree->output.change_capacity = count;
    }
}

void tree_event_clear(struct tree *tree)
{
    if (tree->output.names_start == NULL) {
        obstack_init(&tree->output.names);
    } else {
        obstack_free(&tree->output.names, tree->output.names_start);
    }
    tree->output.names_start = arena_alloc(&tree->output.names, 0);
    tree->output.change_count = 0;
    tree->output.indexed_count = 0;
    /* Free the array if one log entry has made it very large. Closing a large session can do that. */
    if (tree->output.change_capacity > CHANGES_KEPT) {
        free(tree->output.changes);
        tree->output.changes = NULL;
        tree->output.change_capacity = 0;
    }
}

void tree_event_done(struct tree *tree)
{
    if (tree->output.names_start != NULL) {
        obstack_free(&tree->output.names, NULL);
    }
    free(tree->output.changes);
}

struct node_name tree_event_name(struct tree *tree, struct node_name name)
{
    uint8_t *bytes = arena_alloc(&tree->output.names, name.len);

    if (name.len != 0) {
        memcpy(bytes, name.bytes, name.len);
    }
    return name_of(bytes, name.len);
}

/* Appends a change under one name of the node. */
static struct tree_change *add(struct apply *apply, enum change_kind kind, const struct node *node,
                               const struct link_name *name)
{
    struct tree *tree = apply->tree;

    if (tree->output.change_count == tree->output.change_capacity) {
        tree_event_reserve(tree, tree->output.change_count != 0 ? tree->output.change_count * 2
                                                                : CHANGES_MIN);
    }
    struct tree_change *change = &tree->output.changes[tree->output.change_count++];
    *change = (struct tree_change){
        .kind = kind,
        .zxid = apply->zxid,
        .parent = name->parent,
        .name = tree_event_name(tree, name->name),
        .ino = node->attr.ino,
        .attr = node->attr,
        .moved = node->attr.moved,
    };
    change->attr.parent = name->parent;
    journal_note(tree, change);
    return change;
}

struct tree_change *tree_event_add(struct apply *apply, enum change_kind kind,
                                   const struct node *node)
{
    return add(apply, kind, node, &(struct link_name){node->attr.parent, node->name});
}

void tree_event_add_each(struct apply *apply, enum change_kind kind, const struct node *node,
                         bool truncated)
{
    size_t count = link_names(apply->tree, node);

    for (size_t i = 0; i < count; i++) {
        add(apply, kind, node, link_name_at(apply->tree, i))->truncated = truncated;
    }
}

void tree_event_amend(struct tree *tree, const struct node *node, const struct node *parent)
{
    size_t at = tree->output.change_count;
    struct tree_change *change = NULL;

    /* The node's change is not always the last in the list, because an update of quota counts can follow it. */
    do {
        CHECK(at > 0);
        change = &tree->output.changes[--at];
    } while (change->ino != node->attr.ino);
    change->attr = node->attr;
    change->parent_attr = parent->attr;
}

enum err result_set_node(const struct apply *apply, const struct node_attr *attr)
{
    apply->out->ino = attr->ino;
    apply->out->has_attr = true;
    apply->out->attr = *attr;
    return ERR_OK;
}
