/* SPDX-License-Identifier: Apache-2.0
 *
 * Extended attributes, including those that the tree interprets: POSIX ACLs (common/node/posix_acl.h) and file capabilities.
 * The rules are those of setxattr(2), xattr(7) and acl(5).
 *
 * All attributes of a node lie in one row: the format, then for each attribute be16 name length, be32 value length,
 * name and value, ascending by name.
 *
 * Invariant: a node has the row exactly while has_xattrs is set.
 */
#include "server/tree/nodes/xattr.h"
#include "common/node/posix_acl.h"
#include "server/tree/tree_internal.h"

#define XATTRS_FORMAT 1u

enum xattrs_offset {
    XATTRS_VERSION_OF_FORMAT = 0,
    XATTRS_FIRST = 1,
    XATTR_HEAD_BYTES = 6, /* size of the two lengths */
};

#define SPACE         "user."
#define SPACE_LEN     (sizeof(SPACE) - 1)
#define SPACE_OWN     "user.znode" /* reserved for the mount's own attributes */
#define SPACE_OWN_LEN (sizeof(SPACE_OWN) - 1)

#define SPACE_SECURITY  "security."
#define SPACE_TRUSTED   "trusted." /* seen by root alone */
#define NAME_CAPABILITY "security.capability"

struct xattr {
    struct node_name name;
    struct node_name value;
};

/* Reads the next attribute of a row. Returns false at the end. */
static bool next(const struct buffer *row, size_t *at, struct xattr *out)
{
    if (*at >= row->len) {
        return false;
    }
    const uint8_t *from = row->data + *at;
    CHECK_OP(row->len - *at, >=, XATTR_HEAD_BYTES);
    out->name = name_of(from + XATTR_HEAD_BYTES, get_be16(from));
    out->value = name_of(out->name.bytes + out->name.len, get_be32(from + 2));
    *at += XATTR_HEAD_BYTES + out->name.len + out->value.len;
    CHECK_OP(*at, <=, row->len);
    return true;
}

/* Loads the node's row of extended attributes into tree->scratch.large, or empties that buffer if there is no row. */
static void load(struct tree *tree, const struct node_attr *attr)
{
    if (!attr->has_xattrs) {
        buffer_clear(&tree->scratch.large);
        return;
    }
    CHECK(past_row_get(tree, attr, key_of(XATTRS_ROW, attr->ino), &tree->scratch.large));
    CHECK_OP(tree->scratch.large.len, >, XATTRS_FIRST);
    CHECK_OP(tree->scratch.large.data[XATTRS_VERSION_OF_FORMAT], ==, XATTRS_FORMAT);
}

static bool is_named(const struct xattr *xattr, const char *name)
{
    return name_equals(xattr->name, name_of(name, strlen(name)));
}

static bool is_in_space(const struct xattr *xattr, const char *space)
{
    return xattr->name.len > strlen(space) && memcmp(xattr->name.bytes, space, strlen(space)) == 0;
}

static bool is_acl(const struct xattr *xattr)
{
    return is_named(xattr, POSIX_ACL_ACCESS) || is_named(xattr, POSIX_ACL_DEFAULT);
}

static bool is_shown(const struct node_attr *attr, const struct xattr *xattr, enum xattr_view view)
{
    if (is_named(xattr, POSIX_ACL_DEFAULT)) {
        return node_shows_as_dir(attr); /* a PLAIN node shown as a file hides its default ACL */
    }
    return view == XATTRS_ALL || is_acl(xattr) ||
           (view == XATTRS_OPEN && !is_in_space(xattr, SPACE_TRUSTED));
}

/* If `xattr` is the access ACL, updates it in place from the node's current mode. The attribute must point into
 * tree->scratch.large. */
static void refresh(struct tree *tree, const struct node_attr *attr, const struct xattr *xattr)
{
    if (is_named(xattr, POSIX_ACL_ACCESS)) {
        posix_acl_show(tree->scratch.large.data + (xattr->value.bytes - tree->scratch.large.data),
                       xattr->value.len, attr->mode,
                       attr->kind == NODE_PLAIN && node_shows_as_dir(attr));
    }
}

void xattrs_each(struct tree *tree, const struct node_attr *attr, enum xattr_view view,
                 tree_xattr_fn *each, void *arg)
{
    struct xattr xattr;

    load(tree, attr);
    for (size_t at = XATTRS_FIRST; next(&tree->scratch.large, &at, &xattr);) {
        refresh(tree, attr, &xattr);
        if (is_shown(attr, &xattr, view)) {
            each(arg, xattr.name.bytes, xattr.name.len, xattr.value.bytes, xattr.value.len);
        }
    }
}

bool xattr_get(struct tree *tree, const struct node_attr *attr, const char *name,
               struct buffer *out)
{
    struct xattr xattr;

    buffer_clear(out);
    load(tree, attr);
    for (size_t at = XATTRS_FIRST; next(&tree->scratch.large, &at, &xattr);) {
        if (is_named(&xattr, name)) {
            refresh(tree, attr, &xattr);
            append(out, xattr.value.bytes, xattr.value.len);
            return true;
        }
    }
    return false;
}

static int compare(const struct xattr *a, const struct xattr *b)
{
    return omap_compare(a->name.bytes, a->name.len, b->name.bytes, b->name.len);
}

/* Summary of a rewritten row. */
struct change {
    bool was_there;
    size_t count;
    size_t bytes; /* total size of names and values */
};

static void add_counted(struct buffer *row, const struct xattr *xattr, struct change *change)
{
    append_number(row, xattr->name.len, 2);
    append_number(row, xattr->value.len, 4);
    append(row, xattr->name.bytes, xattr->name.len);
    append(row, xattr->value.bytes, xattr->value.len);
    change->count++;
    change->bytes += xattr->name.len + xattr->value.len;
}

/* Copies the node's row to tree->scratch.data, setting or removing one attribute. */
static struct change merge(struct tree *tree, const struct node_attr *attr, const struct xattr *new,
                           bool remove)
{
    struct change change = {.was_there = false};
    struct buffer *row = &tree->scratch.data;
    struct xattr old;
    bool is_placed = remove;

    load(tree, attr);
    buffer_clear(row);
    append_number(row, XATTRS_FORMAT, 1);
    for (size_t at = XATTRS_FIRST; next(&tree->scratch.large, &at, &old);) {
        int order = compare(&old, new);
        change.was_there = change.was_there || order == 0;
        if (!is_placed && order >= 0) {
            is_placed = true;
            add_counted(row, new, &change);
        }
        if (order != 0) {
            add_counted(row, &old, &change);
        }
    }
    if (!is_placed) {
        add_counted(row, new, &change);
    }
    return change;
}

/* Stores the row that merge() built. The caller must call node_store. */
static void replace(struct tree *tree, struct node_attr *attr, size_t count)
{
    struct row_key key = key_of(XATTRS_ROW, attr->ino);

    past_keep(tree, attr, key);
    if (count != 0) {
        row_put(tree, key, tree->scratch.data.data, tree->scratch.data.len);
    } else {
        row_remove(tree, key);
    }
    attr->has_xattrs = count != 0;
}

/* ---- attributes with a meaning ---- */

void xattr_drop_capability(struct tree *tree, struct node_attr *attr)
{
    if (attr->has_xattrs) {
        const struct xattr capability = {.name = name_of(NAME_CAPABILITY, strlen(NAME_CAPABILITY))};
        struct change change = merge(tree, attr, &capability, /* remove */ true);
        if (change.was_there) {
            replace(tree, attr, change.count);
        }
    }
}

static void set_named(struct tree *tree, struct node_attr *attr, const char *name,
                      const uint8_t *value, size_t len)
{
    const struct xattr new = {name_of(name, strlen(name)), name_of(value, len)};

    replace(tree, attr, merge(tree, attr, &new, /* remove */ false).count);
}

void xattr_give_acl(struct tree *tree, struct node_attr *attr, const uint8_t *acl, size_t len)
{
    bool has_more = false;

    (void)posix_acl_mode(acl, len, &has_more);
    if (has_more) {
        set_named(tree, attr, POSIX_ACL_ACCESS, acl, len);
    }
}

void xattr_inherit_acl(struct tree *tree, const struct node_attr *dir, uint32_t umasked,
                       struct node_attr *attr)
{
    const struct buffer *acl = &tree->scratch.acl;
    bool has_more = false;

    if (attr->kind == NODE_SYMLINK ||
        !xattr_get(tree, dir, POSIX_ACL_DEFAULT, &tree->scratch.acl)) {
        return;
    }
    uint32_t permissions = posix_acl_mode(acl->data, acl->len, &has_more);
    attr->mode = (attr->mode | umasked) & (permissions | ~MODE_PERMISSIONS);
    if (has_more) {
        set_named(tree, attr, POSIX_ACL_ACCESS, acl->data, acl->len);
    }
    if (node_may_have_children(attr)) {
        set_named(tree, attr, POSIX_ACL_DEFAULT, acl->data, acl->len);
    }
}

/* ---- rules ---- */

/* Checks permission to write a user attribute. Only files and directories can have such attributes, because the mode of
 * other nodes does not describe access to stored data (xattr(7)). */
static enum err check_user(const struct apply *apply, const struct node_attr *attr)
{
    return attr->kind != NODE_FILE && !node_may_have_children(attr)
               ? ERR_PERM
               : access_check(apply->tree, attr, &apply->who, ACCESS_WRITE);
}

static enum err check_acl(const struct apply *apply, const struct node_attr *attr,
                          const struct xattr *new, bool remove)
{
    if (attr->kind == NODE_SYMLINK) {
        return ERR_UNSUPPORTED;
    }
    if (!access_is_owner(attr, &apply->who)) {
        return ERR_PERM;
    }
    if (!remove && is_named(new, POSIX_ACL_DEFAULT) && !node_shows_as_dir(attr)) {
        return ERR_ACCESS;
    }
    return remove || posix_acl_is_valid(new->value.bytes, new->value.len) ? ERR_OK
                                                                          : ERR_ACL_INVALID;
}

static bool name_is_valid(const struct xattr *xattr)
{
    bool is_own = xattr->name.len >= SPACE_OWN_LEN &&
                  memcmp(xattr->name.bytes, SPACE_OWN, SPACE_OWN_LEN) == 0;

    return !is_own && xattr->name.len <= SPACE_LEN + XATTR_NAME_BYTES_MAX &&
           (xattr->name.len == 0 || memchr(xattr->name.bytes, '\0', xattr->name.len) == NULL);
}

static bool is_of_root(const struct xattr *xattr)
{
    return is_in_space(xattr, SPACE_SECURITY) || is_in_space(xattr, SPACE_TRUSTED);
}

static enum err check(const struct apply *apply, const struct node_attr *attr,
                      const Wire__XattrOp *op, const struct xattr *new)
{
    if (!name_is_valid(new)) {
        return ERR_INVALID;
    }
    if (is_in_space(new, SPACE)) {
        return check_user(apply, attr);
    }
    if (op->beyond_user && is_acl(new)) {
        return check_acl(apply, attr, new, op->remove);
    }
    if (op->beyond_user && is_of_root(new)) {
        return apply->who.trusted ? ERR_OK : ERR_PERM;
    }
    return ERR_INVALID;
}

/* ---- attributes of a new file ---- */

static struct xattr xattr_of(const Wire__XattrOp *op)
{
    return (struct xattr){name_from_wire(op->name), name_from_wire(op->value)};
}

bool xattrs_are_valid(Wire__XattrOp *const *ops, size_t count)
{
    size_t bytes = 0;

    for (size_t i = 0; i < count; i++) {
        const struct xattr new = xattr_of(ops[i]);
        bytes += new.name.len + new.value.len;
        if (!(is_in_space(&new, SPACE) || is_of_root(&new)) || !name_is_valid(&new) ||
            bytes > XATTRS_BYTES_MAX) {
            return false;
        }
    }
    return true;
}

enum err xattrs_check_new(const struct apply *apply, Wire__XattrOp *const *ops, size_t count)
{
    for (size_t i = 0; i < count && !apply->who.trusted; i++) {
        const struct xattr new = xattr_of(ops[i]);
        if (is_of_root(&new)) {
            return ERR_PERM;
        }
    }
    return ERR_OK;
}

/* An attribute of a new node, and its index in the request. */
struct given {
    struct xattr xattr;
    size_t number;
};

/* Orders by name, then by index. */
static int compare_given(const void *a, const void *b)
{
    const struct given *one = a;
    const struct given *other = b;
    int order = compare(&one->xattr, &other->xattr);

    return order != 0 ? order : (one->number > other->number) - (one->number < other->number);
}

/* Encodes all given attributes as one row in tree->scratch.data. Returns the number of attributes in the row. If a name
 * is repeated, its last value is used. */
static size_t merge_given(struct tree *tree, Wire__XattrOp *const *ops, size_t count)
{
    struct given *given = xcalloc(count, sizeof(*given));
    struct change change = {.was_there = false};

    for (size_t i = 0; i < count; i++) {
        given[i] = (struct given){.xattr = xattr_of(ops[i]), .number = i};
    }
    qsort(given, count, sizeof(*given), compare_given);
    buffer_clear(&tree->scratch.data);
    append_number(&tree->scratch.data, XATTRS_FORMAT, 1);
    for (size_t i = 0; i < count; i++) {
        if (i + 1 == count || compare(&given[i].xattr, &given[i + 1].xattr) != 0) {
            add_counted(&tree->scratch.data, &given[i].xattr, &change);
        }
    }
    free(given);
    return change.count;
}

void xattrs_give(struct tree *tree, struct node *node, Wire__XattrOp *const *ops, size_t count)
{
    CHECK(!node->attr.has_xattrs);
    if (count != 0 && tree->feature_level >= FEATURE_LARGE) {
        replace(tree, &node->attr, merge_given(tree, ops, count));
        return;
    }
    /* Below FEATURE_LARGE, write the row once per attribute, as older replicas do. Every write changes the digest. With
     * a single write, this replica's digest would differ from that of older replicas. */
    for (size_t i = 0; i < count; i++) {
        const struct xattr new = xattr_of(ops[i]);
        replace(tree, &node->attr, merge(tree, &node->attr, &new, /* remove */ false).count);
    }
}

/* ---- a change by a client ---- */

enum err xattr_change(const struct apply *apply, struct node_attr *attr, const Wire__XattrOp *op,
                      struct xattr_effect *out)
{
    struct tree *tree = apply->tree;
    struct xattr new = xattr_of(op);
    bool is_stored = !op->remove;
    enum err err = check(apply, attr, op, &new);

    if (err != ERR_OK) {
        return err;
    }
    *out = (struct xattr_effect){.is_acl = is_acl(&new),
                                 .sets_mode = !op->remove && is_named(&new, POSIX_ACL_ACCESS)};
    if (out->sets_mode) { /* an ACL that the mode can express is not stored */
        out->permissions = posix_acl_mode(op->value.data, op->value.len, &is_stored);
    }
    struct change change = merge(tree, attr, &new, !is_stored);
    if (op->create && change.was_there) {
        return ERR_EXISTS;
    }
    if ((op->remove || op->replace) && !change.was_there && !is_acl(&new)) {
        return ERR_XATTR_NONE;
    }
    if (is_stored && change.bytes > XATTRS_BYTES_MAX) {
        return ERR_XATTRS_FULL;
    }
    if (is_stored || change.was_there) {
        replace(tree, attr, change.count);
    }
    return ERR_OK;
}
