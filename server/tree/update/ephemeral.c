/* SPDX-License-Identifier: Apache-2.0
 *
 * Nodes that end with a session: those that it owns, and the contents of its ephemeral directories
 * (docs/reference/locks.md, "Lifetimes").
 *
 * This applies from FEATURE_ZOOKEEPER on. Below that level only a node's owner determines its session.
 *
 * Invariants:
 *   1. A node without an owner has `within` equal to ephemeral_session() of its directory.
 *   2. If a node with an owner is in an ephemeral directory, both belong to the same session. (The exception is a node
 *      that was put there below FEATURE_ZOOKEEPER.)
 *   3. tree->owned_count is the number of nodes with an owner.
 *   4. The row 'E' be64(session) counts the nodes that have the session as `owner` or `within`. A hard-linked file
 *      counts once per name. The row is absent if the count is 0.
 */
#include "server/tree/update/ephemeral.h"
#include "server/tree/tree_internal.h"
#include "server/tree/update/dir.h"

static bool is_counted(const struct tree *tree)
{
    return tree->feature_level >= FEATURE_ZOOKEEPER;
}

uint64_t ephemeral_session(const struct tree *tree, const struct node_attr *dir)
{
    if (!is_counted(tree) || dir->staging) {
        return 0;
    }
    return dir->owner != 0 ? dir->owner : dir->within;
}

/* ---- counts ---- */

uint64_t tree_session_ephemerals(struct tree *tree, uint64_t session)
{
    return row_number(tree, key_of(EPHEMERAL_ROW, session));
}

static void count(struct tree *tree, uint64_t session, int more)
{
    if (session != 0 && is_counted(tree)) {
        row_add_count(tree, key_of(EPHEMERAL_ROW, session), more);
    }
}

enum err ephemeral_check_room(struct tree *tree, uint64_t session)
{
    bool is_full = session != 0 && is_counted(tree) &&
                   tree_session_ephemerals(tree, session) >= EPHEMERALS_PER_SESSION_MAX;
    struct tree_session found;

    return is_full && !(tree_session_get(tree, session, &found) && found.in_order)
               ? ERR_EPHEMERALS_FULL
               : ERR_OK;
}

/* ---- creating, removing and moving nodes ---- */

static uint64_t owning_session(const struct node_attr *attr)
{
    return attr->owner != 0 ? attr->owner : attr->within;
}

void ephemeral_added(struct tree *tree, const struct node_attr *attr)
{
    CHECK(attr->owner == 0 || attr->within == 0);
    if (attr->owner != 0) {
        row_put(tree, key_of_pair(EPHEMERAL_ROW, attr->owner, attr->ino), "", 0);
        tree->owned_count += is_counted(tree) ? 1 : 0;
    }
    count(tree, owning_session(attr), 1);
}

void ephemeral_removed(struct tree *tree, const struct node_attr *attr)
{
    if (attr->owner != 0) {
        row_remove(tree, key_of_pair(EPHEMERAL_ROW, attr->owner, attr->ino));
        CHECK(!is_counted(tree) || tree->owned_count > 0);
        tree->owned_count -= is_counted(tree) ? 1 : 0;
    }
    count(tree, owning_session(attr), -1);
}

void ephemeral_make_persistent(struct tree *tree, struct node_attr *attr)
{
    CHECK(attr->owner != 0 && attr->children == 0);
    ephemeral_removed(tree, attr);
    if (node_is_linked(attr)) {
        count(tree, attr->owner, 1 - (int)attr->links);
    }
    attr->owner = 0;
    attr->lifetime = LIFE_PERSISTENT;
}

void ephemeral_count_name(struct tree *tree, const struct node_attr *attr, int more)
{
    count(tree, owning_session(attr), more);
}

/* True if `node` has the lifetime that a new node in `dir` would get. */
static bool has_lifetime_of(const struct tree *tree, const struct node_attr *dir,
                            const struct node_attr *node)
{
    uint64_t session = ephemeral_session(tree, dir);
    bool is_owned = node->owner != 0;

    if (session != 0 || node->within != 0) {
        return session == owning_session(node);
    }
    if (is_owned) {
        return dir->lifetime == node->lifetime;
    }
    /* A directory of locks also has persistent files, such as those of flock(1). */
    return dir->lifetime == LIFE_PERSISTENT || dir->lifetime == LIFE_LOCK;
}

enum err ephemeral_check_link(struct tree *tree, const struct node_attr *node,
                              const struct node_attr *to)
{
    uint64_t session = owning_session(node);
    struct tree_session found;
    /* Refuse a hard link to an ephemeral node of a ZooKeeper session. The reason is that closing such a session removes
     * a fixed number of nodes per log entry. Every name of a node must be removed, so hard links would make the work
     * per entry unbounded. */
    bool is_in_order = session != 0 && tree_session_get(tree, session, &found) && found.in_order;

    if (ephemeral_session(tree, to) != 0 && to->owner != 0 && to->kind != NODE_DIR) {
        return ERR_EPHEMERAL_CHILDREN;
    }
    if (is_in_order || node->container || node->ttl_ms != 0 || !has_lifetime_of(tree, to, node)) {
        return ERR_CROSS_EPHEMERAL;
    }
    return ephemeral_check_room(tree, session);
}

enum err ephemeral_check_move(struct tree *tree, const struct node_attr *node,
                              const struct node_attr *to)
{
    uint64_t session = ephemeral_session(tree, to);

    if (to->ino == node->parent) {
        return ERR_OK;
    }
    if (session != 0 && to->owner != 0 && to->kind != NODE_DIR) {
        return ERR_EPHEMERAL_CHILDREN;
    }
    if (node->owner != 0) {
        return session == 0 || session == node->owner ? ERR_OK : ERR_CROSS_EPHEMERAL;
    }
    if (session == node->within) {
        return ERR_OK;
    }
    return node->children != 0 || node_is_linked(node) ? ERR_CROSS_EPHEMERAL
                                                       : ephemeral_check_room(tree, session);
}

void ephemeral_moved(struct tree *tree, struct node *node, const struct node_attr *to)
{
    uint64_t session = ephemeral_session(tree, to);

    if (node->attr.owner != 0 || session == node->attr.within) {
        return;
    }
    count(tree, node->attr.within, -1);
    count(tree, session, 1);
    node->attr.within = session;
}

enum err ephemeral_remove(struct apply *apply, uint64_t ino)
{
    struct place *at = &apply->tree->scratch.at;

    if (!place_load(apply->tree, ino, at) || at->node->attr.owner != apply->session) {
        return ERR_NO_NODE;
    }
    tree_dir_drop_all(apply, ino);
    /* tree_dir_drop_all removes the top node last, so `at` still describes it. */
    CHECK_OP(at->node->attr.ino, ==, ino);
    apply->out->ino = ino;
    apply->out->removed = true;
    apply->out->has_parent_attr = true;
    apply->out->parent_attr = at->parent->attr;
    return ERR_OK;
}

/* ---- upgrade to FEATURE_ZOOKEEPER ---- */

/* Takes the ino out of the key of an 'E' row. */
static bool gather_owned(void *arg, const struct row *row)
{
    CHECK_OP(row->key_len, ==, NUMBER_PREFIX_BYTES + 8);
    append(arg, row->key + NUMBER_PREFIX_BYTES, 8);
    return true;
}

static bool gather_unowned(void *arg, const struct row *row)
{
    struct node_attr attr;

    node_attr_decode(row->value, row->value_len, ROOT_INO, &attr);
    if (attr.owner == 0) {
        append_number(arg, attr.ino, 8);
    }
    return true;
}

/* Sets attr.within to `session` for each descendant of a directory, and adds the descendants to the session's count. A
 * node that has an owner is skipped together with its subtree. */
static void count_below(struct tree *tree, uint64_t ino, uint64_t session)
{
    struct buffer *inos = &tree->scratch.list;
    struct node *node = &tree->scratch.walker;

    buffer_clear(inos);
    append_number(inos, ino, 8);
    for (size_t i = 0; i < inos->len; i += 8) {
        uint64_t at = get_be64(inos->data + i);
        if (at != ino) {
            CHECK(node_load(tree, at, node));
            node->attr.within = session;
            node_store(tree, node);
            count(tree, session, 1);
        }
        row_scan_children(tree, at, 0, gather_unowned, inos);
    }
}

void ephemerals_count(struct tree *tree)
{
    struct buffer owned = {0};

    CHECK(is_counted(tree));
    row_scan(tree, key_of(EPHEMERAL_ROW, 0), 1, gather_owned, &owned);
    tree->owned_count = owned.len / 8;
    for (size_t i = 0; i < owned.len; i += 8) {
        uint64_t ino = get_be64(owned.data + i);
        CHECK(node_load(tree, ino, &tree->scratch.walker));
        uint64_t session = tree->scratch.walker.attr.owner;
        count(tree, session, 1);
        count_below(tree, ino, session);
    }
    buffer_done(&owned);
}
