/* SPDX-License-Identifier: Apache-2.0
 *
 * Makes a node the successor of another node, which is normally a node of the past (CreateOp.from, SetattrOp.from). A
 * restore needs this for the properties that no client can set: the counters, and how mounts and ZooKeeper clients see
 * the node.
 *
 * Invariant: a successor's data version and create counter are at least the last ones of its predecessor. So a queue
 * gives out no number twice, and a write that expects an old version fails.
 */
#include "server/tree/update/successor.h"
#include "server/tree/ops/operation.h"
#include "server/tree/update/attr.h"
#include "server/tree/update/quota.h"
#include "server/tree/update/reap.h"

/* Gets the attributes of a node, with the highest counters that it has had under this path. */
static enum err find(struct apply *apply, const Wire__Address *address, struct node_attr *out)
{
    struct place *from = &apply->tree->scratch.to;
    enum err err = place_find_wire(apply, address, from);

    if (err != ERR_OK) {
        return err;
    }
    *out = past_with_last_counters(apply->tree, from->node);
    /* This search costs more, so it skips the many PLAIN nodes that serve as files. */
    if (node_shows_as_dir(out) || out->creates != 0) {
        const struct tree_address at = address_from_wire(address);
        uint64_t creates = past_highest_creates(apply->tree, &at, from);
        out->creates = MAX(out->creates, creates);
    }
    return ERR_OK;
}

static void continue_counters(struct node_attr *attr, const struct node_attr *from)
{
    attr->creates = node_may_have_children(attr) ? MAX(attr->creates, from->creates) : 0;
    attr->version = MAX(attr->version, from->version + 1);
    attr->aversion = MAX(attr->aversion, from->aversion);
}

/* ---- new nodes ---- */

enum err successor_find(struct apply *apply, const Wire__CreateOp *op, struct node_attr *out)
{
    enum err err = find(apply, op->from, out);

    return err == ERR_OK && out->kind != (enum node_kind)op->kind ? ERR_INVALID : err;
}

void successor_init(struct tree *tree, struct node_attr *attr, const struct node_attr *from)
{
    struct buffer *acl = &tree->scratch.acl;

    continue_counters(attr, from);
    attr->native = from->native;
    attr->face = from->face;
    if (node_may_have_children(attr)) {
        attr->lifetime = from->lifetime;
    }
    if (from->has_acl) {
        CHECK(past_row_get(tree, from, key_of(ACL_ROW, from->ino), acl));
        row_put(tree, key_of(ACL_ROW, attr->ino), acl->data, acl->len);
        attr->has_acl = true;
    }
}

/* ---- existing nodes ---- */

static bool is_same_kind(const struct node_attr *a, const struct node_attr *b)
{
    return a->kind == b->kind && a->face == b->face && a->native == b->native &&
           a->container == b->container && a->ttl_ms == b->ttl_ms;
}

/* True if the node can become the same kind of node as `from`, and then shows as the same type. */
static bool may_become(struct tree *tree, const struct node_attr *attr,
                       const struct node_attr *from)
{
    struct node_attr wanted = *attr;

    wanted.kind = from->kind;
    wanted.face = from->face;
    if (attr->kind > NODE_DIR || from->kind > NODE_DIR || attr->ino == ROOT_INO ||
        attr->owner != 0 || attr->within != 0 || node_is_linked(attr) ||
        node_shows_as_dir(&wanted) != node_shows_as_dir(from)) {
        return false;
    }
    if (history_has_setting(tree, attr->ino) &&
        (!node_shows_as_dir(from) || from->container || from->ttl_ms != 0)) {
        return false;
    }
    return node_shows_as_dir(from) ||
           (attr->children == 0 && (from->kind != NODE_FILE || !quota_is_on(tree, attr->ino)));
}

/* Changes the number of subdirectories in the node's parent, which mounts show in its link count. */
static void count_subdir(struct apply *apply, struct place *at, bool is_added)
{
    struct tree *tree = apply->tree;

    place_load_parent(tree, at);
    struct node_attr *dir = &at->parent->attr;
    CHECK(is_added || dir->subdirs > 0);
    dir->subdirs = is_added ? dir->subdirs + 1 : dir->subdirs - 1;
    attr_commit(apply, at->parent);
    tree->output.changes[tree->output.change_count - 1].only_times = true;
}

static void become(struct apply *apply, struct place *at, const struct node_attr *from)
{
    struct node_attr *attr = &at->node->attr;

    if ((attr->kind == NODE_DIR) != (from->kind == NODE_DIR)) {
        count_subdir(apply, at, from->kind == NODE_DIR);
    }
    path_cache_clear(apply->tree);
    reapable_removed(apply->tree, attr);
    attr->kind = from->kind;
    attr->face = from->face;
    attr->native = from->native;
    attr->container = from->container;
    attr->ttl_ms = from->ttl_ms;
    attr->lifetime = node_may_have_children(attr) ? attr->lifetime : LIFE_PERSISTENT;
    attr->unfinished = false;
    attr->permissions_set = 0;
    reapable_added(apply->tree, attr);
}

enum err successor_set(struct apply *apply, struct place *at, const Wire__Address *address)
{
    struct tree *tree = apply->tree;
    struct node_attr *attr = &at->node->attr;
    bool is_owner = access_is_owner(attr, &apply->who);
    struct node_attr from;
    enum err err = is_owner ? ERR_OK : access_check(tree, attr, &apply->who, ACCESS_WRITE);

    if (err == ERR_OK) {
        err = find(apply, address, &from);
    }
    if (err != ERR_OK) {
        return err;
    }
    bool changes_kind = is_owner && !is_same_kind(attr, &from) && may_become(tree, attr, &from);
    if (changes_kind) {
        become(apply, at, &from);
    }
    continue_counters(attr, &from);
    attr_touch(apply, attr);
    size_t first = tree->output.change_count;
    attr_commit(apply, at->node);
    for (size_t i = first; i < tree->output.change_count; i++) {
        tree->output.changes[i].only_times = !changes_kind;
    }
    return ERR_OK;
}
