/* SPDX-License-Identifier: Apache-2.0
 *
 * Removes a subtree depth-first, one batch of nodes per log entry. There are two uses. A client repeats a recursive
 * RemoveOp until the subtree is gone. The staging directory of an ended session is also removed in batches.
 *
 * For a RemoveOp, the caller needs the same permissions as for listing each directory and removing each node by itself.
 *
 * A scan from the start of a directory would get slower with each batch, because the store has to skip the rows that
 * are already removed. So each answer saves a cursor, and the session's next command continues there.
 *
 * The note in the saved answer is be64(removed nodes), followed by
 *     if nodes were removed:  be64(ino) be64(cookie) for each directory from the top down to the current one;
 *     else:                   the path of the refused node, relative to the top.
 *
 * Invariants:
 *   1. A batch that has removed a node succeeds, even if it then stops at a node that the caller is not allowed to
 *      remove. The next batch reaches that node again and returns the error.
 *   2. The cursor never causes a node to be missed: if a scan finds nothing after the cursor, it starts again at the
 *      first child.
 */
#include "server/tree/ops/subtree.h"
#include "common/base/array.h"
#include "server/tree/ops/exactly_once.h"
#include "server/tree/ops/operation.h"
#include "server/tree/update/dir.h"
#include "server/tree/update/event.h"

#define COUNT_BYTES  8u
#define CURSOR_BYTES 16u /* size of one directory's ino and cookie in the cursor */
/* Removing a node costs 1 extra unit of work for every LEVELS_PER_WORK levels of depth. */
#define LEVELS_PER_WORK 8u

/* A directory that is being emptied. */
struct level {
    uint64_t ino;
    uint64_t cookie; /* the next scan begins here */
    size_t path_len;
};

struct removal {
    struct apply *apply;
    ARRAY(struct level) levels; /* from the top down */
    struct buffer path;         /* path of the current node, relative to the top */
    /* result of the last scan: be64(cookie) be64(length) name for each child */
    struct buffer children;
    struct buffer cursor; /* cursor of the previous batch */
    uint64_t nodes;
    uint64_t work; /* cost so far; the batch ends when it reaches REMOVE_NODES_MAX */
};

static size_t depth_of(const struct removal *removal)
{
    return removal->levels.count;
}

static struct level *level_at(const struct removal *removal, size_t depth)
{
    return &removal->levels.items[depth];
}

static struct level *deepest(const struct removal *removal)
{
    return level_at(removal, depth_of(removal) - 1);
}

static struct place *load(const struct removal *removal, uint64_t ino)
{
    struct place *at = &removal->apply->tree->scratch.at;

    CHECK(place_load(removal->apply->tree, ino, at));
    return at;
}

/* ---- the note ---- */

static void cursor_load(struct removal *removal)
{
    const struct apply *apply = removal->apply;
    struct saved_answer saved = {.in_order = false};
    bool found = false;

    (void)tree_answer_find(apply->tree, apply->session, apply->out->sequence - 1, &saved, &found);
    if (found && saved.err == ERR_OK && saved.note.len > COUNT_BYTES) {
        append(&removal->cursor, saved.note.bytes + COUNT_BYTES, saved.note.len - COUNT_BYTES);
    }
}

static uint64_t cursor_cookie(const struct removal *removal, size_t depth, uint64_t ino)
{
    const struct buffer *cursor = &removal->cursor;
    size_t at = depth * CURSOR_BYTES;

    return at + CURSOR_BYTES <= cursor->len && get_be64(cursor->data + at) == ino
               ? get_be64(cursor->data + at + 8)
               : 0;
}

static void note_write(const struct removal *removal, enum err err)
{
    struct apply *apply = removal->apply;
    struct buffer note = {0};

    append_number(&note, removal->nodes, 8);
    if (err != ERR_OK) {
        append(&note, removal->path.data, removal->path.len);
    }
    for (size_t i = 0; removal->nodes != 0 && i < depth_of(removal); i++) {
        append_number(&note, level_at(removal, i)->ino, 8);
        append_number(&note, level_at(removal, i)->cookie, 8);
    }
    apply->note = tree_event_name(apply->tree, name_of(note.data, note.len));
    subtree_note_read(apply->note, apply->out);
    buffer_done(&note);
}

void subtree_note_read(struct node_name note, struct tree_result *out)
{
    CHECK_OP(note.len, >=, COUNT_BYTES);
    out->removed_nodes = get_be64(note.bytes);
    if (out->removed_nodes == 0) {
        out->name = name_of(note.bytes + COUNT_BYTES, note.len - COUNT_BYTES);
    }
}

/* ---- scanning ---- */

struct scan {
    struct buffer *children;
    uint64_t left;
};

/* Collects one child. Stops the scan after a child that has children, because the removal descends there next. */
static bool gather(void *arg, const struct row *row)
{
    struct scan *scan = arg;
    struct child child = child_of(row);
    struct node_name name = row_name(row);

    append_number(scan->children, child.cookie, 8);
    append_number(scan->children, name.len, 8);
    append(scan->children, name.bytes, name.len);
    return --scan->left > 0 && !child.has_children;
}

/* Collects the next batch of children from the deepest directory, which has `count` children. The batch is never
 * empty. */
static void scan_children(struct removal *removal, uint64_t count)
{
    const struct level *level = deepest(removal);
    struct scan scan = {.children = &removal->children,
                        .left = MIN(count, REMOVE_NODES_MAX - removal->work)};

    buffer_clear(&removal->children);
    row_scan_children(removal->apply->tree, level->ino, level->cookie, gather, &scan);
    if (removal->children.len == 0) {
        row_scan_children(removal->apply->tree, level->ino, 0, gather, &scan);
    }
    CHECK(removal->children.len != 0);
}

/* ---- removing ---- */

static enum err drop(struct removal *removal, struct place *at)
{
    struct apply *apply = removal->apply;
    const struct node_attr *attr = &at->node->attr;

    place_load_parent(apply->tree, at);
    enum err err = access_check_removal(apply->tree, &at->parent->attr, attr, &apply->who);
    if (err == ERR_OK) {
        err = tree_scope_is_top(apply->tree, apply->who.key, attr->ino)
                  ? ERR_ACCESS
                  : history_check_removal(apply->tree, attr->ino);
    }
    if (err == ERR_OK) {
        removal->work +=
            1 + attr->data_bytes / DATA_CHUNK_BYTES + depth_of(removal) / LEVELS_PER_WORK;
        removal->nodes++;
        tree_dir_drop(apply, at);
    }
    return err;
}

static enum err descend(struct removal *removal, const struct node_attr *dir)
{
    struct apply *apply = removal->apply;
    struct level level = {
        .ino = dir->ino,
        .cookie = cursor_cookie(removal, depth_of(removal), dir->ino),
        .path_len = removal->path.len,
    };
    enum err err = access_check(apply->tree, dir, &apply->who, ACCESS_READ);

    if (err == ERR_OK && removal->path.len > tree_path_bytes_max(apply->tree)) {
        /* Limiting the path length also limits the depth, and therefore the work of one log entry. */
        err = ERR_NAME_TOO_LONG;
    }
    if (err == ERR_OK) {
        ARRAY_APPEND(&removal->levels, level);
    }
    return err;
}

/* Removes a child of the deepest directory, or descends into it. */
static enum err remove_child(struct removal *removal, struct node_name name)
{
    struct apply *apply = removal->apply;
    struct place *at = load(removal, deepest(removal)->ino);

    removal->path.len = deepest(removal)->path_len;
    append_number(&removal->path, '/', 1);
    append(&removal->path, name.bytes, name.len);
    enum err err = place_step(apply->tree, &apply->who, at, name);
    if (err != ERR_OK) {
        return err;
    }
    CHECK(at->has_node);
    return at->node->attr.children != 0 ? descend(removal, &at->node->attr) : drop(removal, at);
}

static enum err remove_children(struct removal *removal, uint64_t count)
{
    const struct buffer *children = &removal->children;
    enum err err = ERR_OK;

    scan_children(removal, count);
    for (size_t i = 0; err == ERR_OK && i < children->len && removal->work < REMOVE_NODES_MAX;) {
        struct node_name name = {.len = get_be64(children->data + i + 8),
                                 .bytes = children->data + i + 16};
        deepest(removal)->cookie = get_be64(children->data + i);
        err = remove_child(removal, name);
        i += 16 + name.len;
    }
    return err;
}

/* Removes descendants of the top directory. Stops when the directory is empty, the batch is full, or a removal is
 * refused. */
static enum err empty_top(struct removal *removal)
{
    enum err err = ERR_OK;

    while (err == ERR_OK && depth_of(removal) > 0 && removal->work < REMOVE_NODES_MAX) {
        struct place *at = load(removal, deepest(removal)->ino);
        if (at->node->attr.children != 0) {
            err = remove_children(removal, at->node->attr.children);
            continue;
        }
        removal->path.len = deepest(removal)->path_len;
        removal->levels.count--;
        if (depth_of(removal) > 0) {
            err = drop(removal, at);
        }
    }
    return err;
}

static enum err remove_batch(struct removal *removal, const struct tree_address *top)
{
    struct apply *apply = removal->apply;
    struct place *at = &apply->tree->scratch.at;
    enum err err = place_find(apply->tree, top, &apply->who, at);

    if (err == ERR_OK && at->node->attr.children != 0) {
        err = descend(removal, &at->node->attr);
    }
    if (err == ERR_OK) {
        err = empty_top(removal);
    }
    if (err != ERR_OK || depth_of(removal) > 0) {
        return err;
    }
    err = place_find(apply->tree, top, &apply->who, at);
    if (err != ERR_OK || at->node->attr.ino == ROOT_INO) {
        return err;
    }
    err = drop(removal, at);
    if (err == ERR_OK) {
        apply->out->ino = at->node->attr.ino;
        apply->out->removed = true;
    }
    return err;
}

enum err subtree_remove(struct apply *apply, const Wire__Address *at)
{
    struct removal removal = {.apply = apply};
    struct tree_address top = address_from_wire(at);

    if (apply->who.zookeeper_len != 0) {
        /* Refuse ZooKeeper clients, because ops/subtree.c does not check ZooKeeper ACLs. ZooKeeper's protocol has no
         * recursive delete anyway. */
        return ERR_UNSUPPORTED;
    }
    cursor_load(&removal);
    enum err err = remove_batch(&removal, &top);
    if (removal.nodes != 0) {
        err = ERR_OK;
    }
    note_write(&removal, err);
    ARRAY_DONE(&removal.levels);
    buffer_done(&removal.path);
    buffer_done(&removal.children);
    buffer_done(&removal.cursor);
    return err;
}

/* ---- staging directories ---- */

/* A session builds a subtree in a staging directory and then moves the subtree out, so that all its nodes appear at
 * once. The session owns the directory, but the nodes inside are not marked as ephemeral. So the move changes none of
 * these nodes and works for a subtree of any size. If the session ends first, the nodes are removed together with the
 * directory. There can be a million nodes, so each log entry removes only one batch. The choice of a batch depends only
 * on the stored rows, so all replicas remove the same nodes. */

/* A node to remove after its children. */
struct stacked {
    struct child child; /* child.has_children means that its children must be pushed next */
    bool is_begun;      /* some of its children have already been pushed */
};

struct pushing {
    struct buffer *list; /* array of struct stacked */
    size_t left;         /* remaining budget of nodes */
};

static bool push_child(void *arg, const struct row *row)
{
    struct pushing *pushing = arg;

    append(pushing->list, &(struct stacked){.child = child_of(row)}, sizeof(struct stacked));
    return --pushing->left > 0;
}

/* Pushes up to count_max children of a directory onto the stack. The DROPPED_KEY row records where the previous batch
 * began. The scan starts there to avoid the growing number of tombstones. Newer children can sort before that position.
 * So if the scan finds nothing, it is repeated from the first child. */
static void push_children(struct tree *tree, uint64_t dir, size_t count_max)
{
    struct buffer *list = &tree->scratch.list;
    struct pushing pushing = {.list = list, .left = count_max};
    const struct buffer *known = row_read(tree, DROPPED_KEY);
    uint64_t cookie = known != NULL && get_be64(known->data) == dir ? get_be64(known->data + 8) : 0;
    size_t before = list->len;

    row_scan_children(tree, dir, cookie, push_child, &pushing);
    if (list->len == before && cookie != 0) {
        row_scan_children(tree, dir, 0, push_child, &pushing);
    }
    if (pushing.left == 0) {
        uint8_t row[16];
        put_be64(row, dir);
        put_be64(row + 8, ((struct stacked *)(void *)(list->data + before))->child.cookie);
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
    const struct stacked top = {.child = {.ino = ino, .has_children = node->attr.children != 0}};
    buffer_clear(list);
    append(list, &top, sizeof(top));
    /* Walk depth-first and use `list` as the stack. A node stays on the stack while its children are removed. */
    while (tree->output.change_count < changes_max) {
        struct stacked *next = (struct stacked *)(void *)(list->data + list->len) - 1;
        struct child child = next->child;
        if (child.has_children) {
            next->child.has_children = false;
            next->is_begun = true;
            push_children(tree, child.ino, changes_max);
        } else if (next->is_begun && node_load(tree, child.ino, node) && node->attr.children != 0) {
            next->child.has_children = true; /* Not all children were pushed, so push more. */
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
