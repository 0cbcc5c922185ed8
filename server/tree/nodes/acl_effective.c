/* SPDX-License-Identifier: Apache-2.0
 *
 * Expresses the rules of nodes/acl.h for one node as a plain ZooKeeper ACL, for getACL and for exports.
 *
 * Each line is judged as a client that has just this id, by the functions that judge real clients. For a file of mode
 * 644 without an ACL:
 *
 *     in a directory of mode 755                    world:anyone:r
 *     in a directory of mode 700                    world:anyone:
 *     in a directory with the ACL sasl:solr:cdrwa   sasl:solr:r
 *
 * So the names of one file can have different results. The kernel tells a mount no name, so user.znode.acl shows the result
 * for one of them. getACL and `quorumctl acl` take the name in their path.
 */
#include "server/tree/tree_internal.h"

struct derivation {
    struct tree *tree;
    struct tree_guard node;
    bool has_ancestors;
    uint64_t parent;
    const struct tree_identity *caller;
    struct buffer *out;
};

/* Finds the nearest ancestor that keeps a client from the node. Leaves that ancestor in tree->scratch.walker. */
static bool find_barrier(const struct derivation *work, const struct tree_identity *who)
{
    struct tree *tree = work->tree;
    const struct node_attr *dir = &tree->scratch.walker.attr;
    bool is_native = work->node.attr->native;
    bool has_more = work->has_ancestors;

    for (uint64_t ino = work->parent, steps = 0; has_more; ino = dir->parent, steps++) {
        CHECK_OP(steps, <=, tree->node_count); /* rename prevents cycles */
        CHECK(node_load(tree, ino, &tree->scratch.walker));
        if (acl_barrier_stops(acl_barrier_of(tree, dir, who), is_native)) {
            return true;
        }
        is_native = is_native || dir->native;
        has_more = ino != ROOT_INO;
    }
    return false;
}

/* Returns a client whose only id is that of the line between these offsets. */
static struct tree_identity client_of(const struct derivation *work, const struct buffer *list,
                                      size_t start, size_t end)
{
    return (struct tree_identity){.zookeeper = list->data + start,
                                  .zookeeper_len = end - start,
                                  .free_of_modes = work->caller->free_of_modes};
}

/* Returns the permissions that the node itself denies to a client. */
static uint32_t denied_to(const struct derivation *work, const struct tree_identity *who)
{
    uint32_t denied = 0;

    for (uint32_t perm = 1; perm <= ACL_ADMIN; perm <<= 1) {
        denied |= tree_guard_grants(work->tree, &work->node, who, perm) ? 0 : perm;
    }
    return denied;
}

/* A line that does not fit is left out, which only takes permissions away. */
static enum err add_line(const struct derivation *work, const struct acl_line *line)
{
    enum err err = acl_append(work->out, line);

    return err == ERR_TOO_BIG ? ERR_OK : err;
}

/* For a node that every client can reach: adds its own lines, without the permissions that its mode takes away. */
static enum err add_own_lines(const struct derivation *work, const struct buffer *own)
{
    enum err err = ERR_OK;
    struct acl_line line;

    for (size_t start = 0, at = 0; err == ERR_OK && acl_next(own->data, own->len, &at, &line);
         start = at) {
        const struct tree_identity who = client_of(work, own, start, at);
        uint32_t stored = line.perms;
        line.perms &= ~denied_to(work, &who);
        if (line.perms != 0 || stored == 0) {
            err = add_line(work, &line);
        }
    }
    return err;
}

static bool has_id(const struct buffer *list, const struct acl_line *wanted)
{
    struct acl_line line;

    for (size_t at = 0; acl_next(list->data, list->len, &at, &line);) {
        if (name_equals(name_of(line.scheme, line.scheme_len),
                        name_of(wanted->scheme, wanted->scheme_len)) &&
            name_equals(name_of(line.id, line.id_len), name_of(wanted->id, wanted->id_len))) {
            return true;
        }
    }
    return false;
}

/* For a node behind a barrier: adds each id of `list` that reaches the node, with all that it may do there. */
static enum err add_passing_ids(const struct derivation *work, const struct buffer *list)
{
    enum err err = ERR_OK;
    struct acl_line line;

    for (size_t start = 0, at = 0; err == ERR_OK && acl_next(list->data, list->len, &at, &line);
         start = at) {
        const struct tree_identity who = client_of(work, list, start, at);
        line.perms = ACL_ALL & ~denied_to(work, &who);
        if (line.perms != 0 && !has_id(work->out, &line) && !find_barrier(work, &who)) {
            err = add_line(work, &line);
        }
    }
    return err;
}

/* Copies the lines of an ancestor's ACL that the caller may learn. A digest id holds the hash of a password. */
static enum err copy_visible_lines(const struct derivation *work, const struct tree_guard *dir,
                                   struct buffer *out)
{
    const struct tree_identity *caller = work->caller;
    bool sees_all = caller->zookeeper_len != 0
                        ? tree_guard_grants(work->tree, dir, caller, ACL_ADMIN)
                        : caller->key == 0;
    struct acl_line line;

    for (size_t start = 0, at = 0; acl_next(dir->acl, dir->acl_len, &at, &line); start = at) {
        if (sees_all || tree_acl_grants(dir->acl + start, at - start, caller, ACL_ALL)) {
            buffer_append(out, dir->acl + start, at - start);
        }
    }
    return out->err;
}

static enum err derive(const struct derivation *work, const struct buffer *own)
{
    const struct tree_identity anyone = {.free_of_modes = work->caller->free_of_modes};
    struct buffer above = {0};

    if (!find_barrier(work, &anyone)) {
        return add_own_lines(work, own);
    }
    /* A client must pass every barrier, so the ACL of any one of them names all candidates. */
    const struct tree_guard barrier = acl_load(work->tree, &work->tree->scratch.walker.attr);
    enum err err = copy_visible_lines(work, &barrier, &above);
    if (err == ERR_OK) {
        err = add_passing_ids(work, own);
    }
    if (err == ERR_OK) {
        err = add_passing_ids(work, &above);
    }
    buffer_done(&above);
    return err;
}

enum err tree_effective_acl(struct tree *tree, const struct tree_address *at,
                            const struct tree_identity *who, struct node_attr *out_attr,
                            struct buffer *out)
{
    const struct place *place = &tree->scratch.at;
    struct buffer own = {0};
    bool is_of_mode = false;
    enum err err = tree_acl(tree, at, who, out_attr, &own, &is_of_mode);

    buffer_clear(out);
    out->max = ACL_BYTES_MAX;
    if (err == ERR_OK) {
        /* A file with several names is judged in the directory through which it was found. */
        const struct derivation work = {
            .tree = tree,
            .node = {.attr = out_attr, .acl = own.data, .acl_len = own.len},
            .has_ancestors = out_attr->ino != ROOT_INO && out_attr->past_zxid == 0,
            .parent = place->has_parent ? place->parent->attr.ino : out_attr->parent,
            .caller = who,
            .out = out};
        err = derive(&work, &own);
    }
    if (err == ERR_OK && out->len == 0) {
        struct acl_line nobody = acl_open;
        nobody.perms = 0;
        err = acl_append(out, &nobody);
    }
    buffer_done(&own);
    return err;
}
