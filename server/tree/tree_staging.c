/* SPDX-License-Identifier: Apache-2.0
 *
 * Staging directories: a session builds a subtree in one and then moves it out, so that it appears at once
 * (fs/ctl/restore_copy.h). The directory is ephemeral and has an owner. Its contents belong to no session, so a subtree
 * of any size can be moved out. Any remaining contents are removed with the session. They may be a million nodes, so
 * each entry removes a batch.
 *
 * Invariant: the rows alone determine each batch, so all replicas remove the same nodes.
 */
#include "server/tree/tree_staging.h"

#include "common/check.h"

/* A node to remove after its children. */
struct leaving {
    uint64_t ino;
    uint64_t parent;
    uint64_t cookie;
    bool has_children; /* children not collected yet */
    bool is_begun;     /* some children were collected */
};

struct gathering {
    struct buffer *list; /* array of struct leaving */
    size_t left;         /* remaining budget of nodes */
};

static void add(struct buffer *list, const struct leaving *leaving)
{
    CHECK(buffer_append(list, leaving, sizeof(*leaving)) == ERR_OK);
}

static struct leaving *last_of(const struct buffer *list)
{
    return (struct leaving *)(void *)(list->data + list->len) - 1;
}

static bool gather(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                   size_t value_len)
{
    struct gathering *gathering = arg;
    struct leaving child = {.parent = get_be64(key + 1), .cookie = key_cookie(key, key_len)};
    struct node_attr attr;
    struct link_row link;

    if (link_row_decode(value, value_len, &link)) {
        child.ino = link.ino;
    } else {
        node_attr_decode(value, value_len, child.parent, &attr);
        child.ino = attr.ino;
        child.has_children = attr.children != 0;
    }
    add(gathering->list, &child);
    return --gathering->left > 0;
}

/* Collects the first children of a directory. A row records where the last batch began, because rescanning the
 * tombstones would get slower each time. If that scan finds nothing, it restarts at the first child, because newer
 * children may sort before the recorded position. */
static void gather_children(struct tree *tree, uint64_t dir, size_t count_max)
{
    struct gathering gathering = {.list = &tree->scratch.list, .left = count_max};
    struct row_key known = key_of_dropped();
    size_t before = tree->scratch.list.len;
    struct row_key from;
    uint64_t cookie = 0;
    uint8_t row[16];

    if (row_get(tree, &known, &tree->scratch.value) && get_be64(tree->scratch.value.data) == dir) {
        cookie = get_be64(tree->scratch.value.data + 8);
    }
    from = key_of_children(dir, cookie);
    row_scan(tree, &from, 9, gather, &gathering);
    if (tree->scratch.list.len == before && cookie != 0) {
        from = key_of_children(dir, 0);
        row_scan(tree, &from, 9, gather, &gathering);
    }
    if (gathering.left == 0) {
        put_be64(row, dir);
        put_be64(row + 8, ((struct leaving *)(void *)(tree->scratch.list.data + before))->cookie);
        row_put(tree, &known, row, sizeof(row));
    }
}

/* Removes a childless node and updates its directory. */
static void drop(struct apply *apply, const struct leaving *leaving)
{
    struct place *at = &apply->tree->scratch.at;

    place_init(at);
    at->has_node = link_load_in(apply->tree, leaving->ino, leaving->parent, at->node);
    CHECK(at->has_node);
    place_load_parent(apply->tree, at);
    tree_dir_drop(apply, at->node, at->parent);
}

static bool has_children(struct tree *tree, uint64_t ino)
{
    return node_load(tree, ino, &tree->scratch.walker) && tree->scratch.walker.attr.children != 0;
}

bool staging_drop(struct apply *apply, uint64_t ino, size_t changes_max)
{
    struct tree *tree = apply->tree;
    struct buffer *list = &tree->scratch.list;
    struct row_key known = key_of_dropped();

    if (!node_load(tree, ino, &tree->scratch.walker) || !tree->scratch.walker.attr.staging) {
        return true;
    }
    buffer_clear(list);
    add(list,
        &(struct leaving){.ino = ino, .has_children = tree->scratch.walker.attr.children != 0});
    /* Depth-first, with the list as a stack: the children of the top node are pushed after it. */
    while (tree->output.change_count < changes_max) {
        struct leaving *next = last_of(list);
        struct leaving leaving = *next;
        if (leaving.has_children) {
            next->has_children = false;
            next->is_begun = true;
            gather_children(tree, leaving.ino, changes_max);
        } else if (leaving.is_begun && has_children(tree, leaving.ino)) {
            next->has_children = true; /* The node has more children. */
        } else if (leaving.ino == ino) {
            if (row_get(tree, &known, &tree->scratch.value)) {
                row_remove(tree, &known);
            }
            return true;
        } else {
            list->len -= sizeof(leaving);
            drop(apply, &leaving);
        }
    }
    return false;
}
