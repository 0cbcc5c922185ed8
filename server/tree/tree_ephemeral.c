/* SPDX-License-Identifier: Apache-2.0
 *
 * Nodes that end with a session: those that it owns, and the contents of its ephemeral directories (docs/filesystem.md,
 * "Lifetimes").
 *
 * This applies from FEATURE_ZOOKEEPER on. Below that level only a node's owner determines its session.
 *
 * Invariants:
 *   1. A node without an owner has `within` equal to ephemeral_session() of its directory.
 *   2. If a node with an owner is in an ephemeral directory, both belong to the same session. (The exception is a node
 *      that was put there below FEATURE_ZOOKEEPER.)
 *   3. tree->owned_count is the number of nodes with an owner.
 *   4. A session's count covers the nodes that have the session as owner or `within`. Each name of a node counts once.
 *      A count of 0 has no row.
 */
#include "common/check.h"
#include "common/version.h"
#include "server/tree/tree_internal.h"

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
    struct row_key key = key_of_ephemerals(session);

    return row_count(tree, &key);
}

static void set_count(struct tree *tree, uint64_t session, uint64_t count)
{
    struct row_key key = key_of_ephemerals(session);

    row_count_set(tree, &key, count);
}

static void count_one_more(struct tree *tree, uint64_t session)
{
    if (session != 0 && is_counted(tree)) {
        set_count(tree, session, tree_session_ephemerals(tree, session) + 1);
    }
}

static void count_one_less(struct tree *tree, uint64_t session)
{
    if (session != 0 && is_counted(tree)) {
        uint64_t count = tree_session_ephemerals(tree, session);
        CHECK(count > 0);
        set_count(tree, session, count - 1);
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
        struct row_key key = key_of_ephemeral(attr->owner, attr->ino);
        row_put(tree, &key, "", 0);
        tree->owned_count += is_counted(tree) ? 1 : 0;
    }
    count_one_more(tree, owning_session(attr));
}

void ephemeral_removed(struct tree *tree, const struct node_attr *attr)
{
    if (attr->owner != 0) {
        struct row_key key = key_of_ephemeral(attr->owner, attr->ino);
        row_remove(tree, &key);
        CHECK(!is_counted(tree) || tree->owned_count > 0);
        tree->owned_count -= is_counted(tree) ? 1 : 0;
    }
    count_one_less(tree, owning_session(attr));
}

void ephemeral_name_added(struct tree *tree, const struct node_attr *attr)
{
    count_one_more(tree, owning_session(attr));
}

void ephemeral_name_removed(struct tree *tree, const struct node_attr *attr)
{
    count_one_less(tree, owning_session(attr));
}

/* True if a node created in `dir` would have the same lifetime as `node`. */
static bool has_lifetime_of(const struct tree *tree, const struct node_attr *dir,
                            const struct node_attr *node)
{
    uint64_t session = ephemeral_session(tree, dir);
    bool is_owned = node->owner != 0;

    if (session != 0 || node->within != 0) {
        return session == owning_session(node);
    }
    return dir->lifetime == (is_owned ? node->lifetime : LIFE_PERSISTENT);
}

enum err ephemeral_check_link(struct tree *tree, const struct node_attr *node,
                              const struct node_attr *to)
{
    uint64_t session = owning_session(node);
    struct tree_session found;
    /* The ephemeral nodes of a ZooKeeper session cannot have hard links. The end of such a session removes a fixed
     * number of nodes per entry, and does not allow for links. */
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
    count_one_less(tree, node->attr.within);
    count_one_more(tree, session);
    node->attr.within = session;
}

enum err ephemeral_remove(struct apply *apply, uint64_t ino)
{
    struct place *at = &apply->tree->scratch.at;

    place_init(at);
    at->has_node = node_load(apply->tree, ino, at->node);
    if (!at->has_node || at->node->attr.owner != apply->session) {
        return ERR_NO_NODE;
    }
    tree_dir_drop_all(apply, ino);
    /* The node itself was removed last. */
    CHECK_OP(at->node->attr.ino, ==, ino);
    apply->out->ino = ino;
    apply->out->removed = true;
    apply->out->has_parent_attr = true;
    apply->out->parent_attr = at->parent->attr;
    return ERR_OK;
}

/* ---- upgrade to FEATURE_ZOOKEEPER ---- */

/* Takes the ino out of the key of an 'E' row. */
static bool gather_owned(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                         size_t value_len)
{
    (void)value;
    (void)value_len;
    CHECK_OP(key_len, ==, 17);
    CHECK(buffer_append_be64(arg, get_be64(key + 9)) == ERR_OK);
    return true;
}

static bool gather_unowned(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                           size_t value_len)
{
    struct node_attr attr;

    (void)key;
    (void)key_len;
    node_attr_decode(value, value_len, ROOT_INO, &attr);
    if (attr.owner == 0) {
        CHECK(buffer_append_be64(arg, attr.ino) == ERR_OK);
    }
    return true;
}

/* Assigns the unowned descendants of an owned directory to its session. */
static void count_below(struct tree *tree, uint64_t ino, uint64_t session)
{
    struct buffer *inos = &tree->scratch.list;
    struct node *node = &tree->scratch.walker;

    buffer_clear(inos);
    CHECK(buffer_append_be64(inos, ino) == ERR_OK);
    for (size_t i = 0; i < inos->len; i += 8) {
        uint64_t at = get_be64(inos->data + i);
        struct row_key key = key_of_children(at, 0);
        if (at != ino) {
            CHECK(node_load(tree, at, node));
            node->attr.within = session;
            node_store(tree, node);
            count_one_more(tree, session);
        }
        row_scan(tree, &key, 9, gather_unowned, inos);
    }
}

void ephemerals_count(struct tree *tree)
{
    struct row_key key = key_of_ephemerals(0);
    struct buffer owned = {0};

    CHECK(is_counted(tree));
    row_scan(tree, &key, 1, gather_owned, &owned);
    tree->owned_count = owned.len / 8;
    for (size_t i = 0; i < owned.len; i += 8) {
        uint64_t ino = get_be64(owned.data + i);
        CHECK(node_load(tree, ino, &tree->scratch.walker));
        uint64_t session = tree->scratch.walker.attr.owner;
        count_one_more(tree, session);
        count_below(tree, ino, session);
    }
    buffer_done(&owned);
}
