/* SPDX-License-Identifier: Apache-2.0
 *
 * Plans the operations (parts) that create one node and restore its content. See restore_plan.h.
 *
 * The order is data, owner, attributes, mode. Data and owner come first, because a write or a chown clears set-user-ID
 * and file capabilities. The mode comes last, because setting an ACL changes the mode.
 *
 * Times are not restored, so that make and rsync notice the change.
 */
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/word.h"
#include "fs/ctl/restore_plan.h"

#define SET_ID_BITS (uint32_t)(S_ISUID | S_ISGID)
#define ACL_ACCESS  "system.posix_acl_access"
#define ACL_DEFAULT "system.posix_acl_default"
#define CAPABILITY  "security.capability"

/* One node that is being restored. */
struct content {
    struct plan *plan;
    size_t index;
    struct plan_node *node;
    const struct subtree_node *past;
    const struct subtree_node *today; /* NULL if the plan creates the node */
    /* True if a planned write or chown will clear the node's set-user-ID bit and file capabilities. */
    bool loses_privileges;
};

static bool is_new(const struct content *content)
{
    return content->today == NULL;
}

/* True if the user has the rights of the node's owner. */
static bool is_own(const struct content *content)
{
    return content->plan->user.is_root || content->node->uid == content->plan->user.uid;
}

/* Returns the node's address. An existing node is addressed by inode number. So if another file has replaced the node
 * meanwhile, that file is not changed. */
static Wire__Address address_of(const struct content *content)
{
    return is_new(content) ? *PLAN_AT(content->plan, content->index, 0)
                           : *AT_INO(content->today->attr.ino);
}

static void add_setattr(const struct content *content, Wire__SetattrOp *op)
{
    Wire__Address at = address_of(content);

    op->at = &at;
    plan_add(content->plan, content->index,
             WIRE(Part, part, .body_case = WIRE__PART__BODY_SETATTR, .setattr = op));
    op->at = NULL;
}

/* ---- new nodes ---- */

/* Predicts the owner and mode that the replicas will assign to a new node. Stores both in the plan's model. */
static void predict_rights(const struct plan *plan, const struct subtree_node *past,
                           struct plan_node *node)
{
    const struct restore_user *user = &plan->user;
    const struct plan_node *dir = node->parent != SUBTREE_NONE ? &plan->nodes[node->parent] : NULL;

    node->uid = user->is_root ? past->attr.uid : user->uid;
    node->gid = user->is_root ? past->attr.gid : user->gid;
    node->mode = past->attr.mode & ~SET_ID_BITS;
    if (!user->is_root && past->attr.kind <= WIRE__KIND__KIND_DIR) {
        node->mode |= subtree_is_dir(past) ? S_IRWXU : S_IRUSR | S_IWUSR;
    }
    bool passes_group = ((dir != NULL ? dir->mode : plan->above.mode) & S_ISGID) != 0;
    if (passes_group) {
        node->gid = dir != NULL ? dir->gid : plan->above.gid;
    }
    node->passes_acl = dir != NULL ? dir->passes_acl : plan->above.has_xattrs;
    node->is_mode_uncertain = node->passes_acl || past->attr.kind == WIRE__KIND__KIND_PLAIN;
    if (passes_group && past->attr.kind == WIRE__KIND__KIND_DIR) {
        node->mode |= S_ISGID;
    }
}

void plan_create(struct plan *plan, size_t index)
{
    struct plan_node *node = &plan->nodes[index];
    const struct subtree_node *past = &plan->past->nodes[node->past];
    const Wire__Attr *attr = &past->attr;
    /* A mount would show a new KIND_PLAIN node without data as a directory. An empty file is therefore created as
     * KIND_FILE. */
    bool is_empty_file =
        attr->kind == WIRE__KIND__KIND_PLAIN && !subtree_is_dir(past) && attr->data_bytes == 0;
    const char *target = past->target != NULL ? past->target : "";
    Wire__Answer *xattrs = NULL;

    if (!plan_check(plan, index, subtree_xattrs(plan->past, past, &xattrs))) {
        ctl_free(xattrs);
        return;
    }
    predict_rights(plan, past, node);
    plan_add(plan, index,
             PART(CREATE, Create, create, .at = PLAN_AT(plan, index, 0),
                  .kind = is_empty_file ? WIRE__KIND__KIND_FILE : attr->kind, .mode = node->mode,
                  .uid = node->uid, .gid = node->gid, .rdev = attr->rdev,
                  .data = wire_bytes(target, strlen(target)),
                  .container = attr->container && !is_empty_file,
                  .ttl_ms = is_empty_file ? 0 : attr->ttl_ms, .null_data = attr->null_data,
                  .acl = xattrs->acl_of_mode ? wire_bytes(NULL, 0) : xattrs->acl));
    ctl_free(xattrs);
    plan_describe(plan, index, "created");
    if (attr->kind > WIRE__KIND__KIND_DIR) {
        plan_describe(plan, index, "%s", word_of_kind(attr->kind));
    } else if (!subtree_is_dir(past)) {
        plan_describe(plan, index, "%" PRIu64 " byte%s", attr->data_bytes,
                      attr->data_bytes == 1 ? "" : "s");
    }
}

/* ---- data ---- */

/* True if the node already has its past data. Compares the data itself only if sizes and versions are inconclusive. A
 * file counts as different if the user lacks read permission. */
static bool has_past_data(const struct content *content)
{
    struct plan *plan = content->plan;
    struct buffer old = {0};
    struct buffer now = {0};
    uint64_t bytes = content->past->attr.data_bytes;

    if (is_new(content)) {
        return bytes == 0;
    }
    if (bytes != content->today->attr.data_bytes) {
        return false;
    }
    if (bytes == 0 || subtree_is_same_version(content->past, content->today)) {
        return true;
    }
    enum err err = subtree_data(plan->past, content->past, &old);
    if (err == ERR_OK) {
        err = subtree_data(plan->today, content->today, &now);
    }
    bool is_equal = err == ERR_OK && old.len == now.len && memcmp(old.data, now.data, old.len) == 0;
    (void)plan_check(plan, content->index, err == ERR_ACCESS ? ERR_OK : err);
    buffer_done(&old);
    buffer_done(&now);
    return is_equal;
}

static void restore_data(struct content *content)
{
    struct plan *plan = content->plan;
    const Wire__Attr *attr = &content->past->attr;
    struct buffer path = {0};

    if (attr->kind > WIRE__KIND__KIND_DIR || has_past_data(content)) {
        return;
    }
    plan_permit(plan, content->index, S_IWUSR);
    (void)plan_check(plan, content->index,
                     subtree_join(plan->past->top, content->past->path, &path));
    Wire__Address at = address_of(content);
    Wire__Address *from = AT_PAST(path.data, path.len, plan->past->zxid);
    plan_add(plan, content->index,
             PART(WRITE, Write, write, .at = &at, .truncate = true,
                  .from = attr->data_bytes != 0 ? from : NULL, .null_data = attr->null_data,
                  .if_version = !is_new(content),
                  .version = is_new(content) ? 0 : content->today->attr.version));
    buffer_done(&path);
    content->loses_privileges = true;
    if (!is_new(content)) {
        plan_describe(plan, content->index, "%" PRIu64 " -> %" PRIu64 " bytes",
                      content->today->attr.data_bytes, attr->data_bytes);
    }
}

/* ---- owner ---- */

/* Restores the owner and the group if the user is allowed to set them. cp -p does the same. */
static void restore_owner(struct content *content)
{
    const struct restore_user *user = &content->plan->user;
    const Wire__Attr *attr = &content->past->attr;
    struct plan_node *node = content->node;
    bool may_set_gid = user->is_root || (is_own(content) &&
                                         (attr->gid == user->gid || group_member(attr->gid) != 0));
    bool sets_uid = node->uid != attr->uid && user->is_root;
    bool sets_gid = node->gid != attr->gid && may_set_gid;

    if (sets_uid || sets_gid) {
        add_setattr(content, WIRE(SetattrOp, setattr_op, .set_uid = sets_uid, .uid = attr->uid,
                                  .set_gid = sets_gid, .gid = attr->gid));
        content->loses_privileges = true;
        node->uid = sets_uid ? attr->uid : node->uid;
        node->gid = sets_gid ? attr->gid : node->gid;
    }
    if ((sets_uid || sets_gid) && !is_new(content)) {
        plan_describe(content->plan, content->index, "owner %u:%u -> %u:%u",
                      content->today->attr.uid, content->today->attr.gid, node->uid, node->gid);
    }
    if (node->uid != attr->uid || node->gid != attr->gid) {
        plan_describe(content->plan, content->index, "only root can restore the owner %u:%u",
                      attr->uid, attr->gid);
    }
}

/* ---- attributes ---- */

static bool begins_with(ProtobufCBinaryData name, const char *text)
{
    return name.len >= strlen(text) && memcmp(name.data, text, strlen(text)) == 0;
}

/* Sets an attribute, or removes it if `value` is NULL. Returns false if the user is not permitted to do so. */
static bool add_xattr(const struct content *content, ProtobufCBinaryData name,
                      const ProtobufCBinaryData *value)
{
    struct plan *plan = content->plan;

    if (!plan->user.is_root && begins_with(name, "security.")) {
        plan_describe(plan, content->index, "only root can restore a security attribute");
        return false;
    }
    if (begins_with(name, "user.")) {
        plan_permit(plan, content->index, S_IWUSR);
    }
    content->node->is_mode_uncertain =
        content->node->is_mode_uncertain || begins_with(name, ACL_ACCESS);
    Wire__Address at = address_of(content);
    plan_add(plan, content->index,
             PART(XATTR, Xattr, xattr, .at = &at, .name = name, .remove = value == NULL,
                  .value = value != NULL ? *value : wire_bytes(NULL, 0), .beyond_user = true));
    return true;
}

/* True if this attribute holds the file capabilities, and the plan has already cleared them. A write or a change of
 * owner clears capabilities as a side effect. */
static bool is_cleared(const struct content *content, const Wire__Xattr *xattr)
{
    return content->loses_privileges && xattr->name.len == strlen(CAPABILITY) &&
           begins_with(xattr->name, CAPABILITY);
}

/* Adds the operations that restore the extended attributes. Returns true if at least one attribute is changed. `today`
 * is NULL for a new node. The attributes are set in reverse order of their names, so that `user.*` comes before the
 * access ACL (`system.*`). Setting `user.*` needs write permission, and the ACL could remove that permission. */
static bool add_xattrs(const struct content *content, const Wire__Answer *past,
                       const Wire__Answer *today)
{
    bool changes = false;

    for (size_t i = 0; today != NULL && i < today->n_xattrs; i++) {
        const Wire__Xattr *xattr = today->xattrs[i];
        if (subtree_find_xattr(past, xattr->name) == NULL && !is_cleared(content, xattr)) {
            changes = add_xattr(content, xattr->name, NULL) || changes;
        }
    }
    for (size_t i = past->n_xattrs; i-- > 0;) {
        const Wire__Xattr *xattr = past->xattrs[i];
        if (today == NULL || !subtree_has_xattr(today, xattr) || is_cleared(content, xattr)) {
            changes = add_xattr(content, xattr->name, &xattr->value) || changes;
        }
    }
    return changes;
}

static void drop_inherited_acls(const struct content *content)
{
    if (!content->node->passes_acl || content->past->attr.kind == WIRE__KIND__KIND_SYMLINK) {
        return;
    }
    (void)add_xattr(content, wire_bytes(ACL_ACCESS, strlen(ACL_ACCESS)), NULL);
    if (subtree_is_dir(content->past)) {
        (void)add_xattr(content, wire_bytes(ACL_DEFAULT, strlen(ACL_DEFAULT)), NULL);
    }
}

static void restore_zookeeper_acl(const struct content *content, const Wire__Answer *past)
{
    add_setattr(content, WIRE(SetattrOp, setattr_op, .set_acl = true,
                              .acl = past->acl_of_mode ? wire_bytes(NULL, 0) : past->acl));
    content->node->is_mode_uncertain = true;
    plan_describe(content->plan, content->index, "ZooKeeper ACL");
}

static void restore_xattrs(const struct content *content)
{
    struct plan *plan = content->plan;
    Wire__Answer *past = NULL;
    Wire__Answer *today = NULL;

    if (is_new(content)) {
        drop_inherited_acls(content);
    }
    if (is_new(content) ? !content->past->attr.has_xattrs
                        : subtree_is_unchanged(content->past, content->today)) {
        return;
    }
    enum err err = subtree_xattrs(plan->past, content->past, &past);
    if (err == ERR_OK && !is_new(content)) {
        err = subtree_xattrs(plan->today, content->today, &today);
    }
    if (err == ERR_OK && add_xattrs(content, past, today) && !is_new(content)) {
        plan_describe(plan, content->index, "ACL or attributes");
    }
    if (err == ERR_OK && today != NULL && !subtree_has_same_acl(past, today)) {
        restore_zookeeper_acl(content, past);
    }
    /* The current mode might deny even the owner read access to the node's attributes. The restore must still work,
     * because the owner is allowed to change the mode. So set all past attributes without comparing them. */
    if (err == ERR_ACCESS && past != NULL && is_own(content)) {
        err = ERR_OK;
        (void)add_xattrs(content, past, NULL);
    }
    (void)plan_check(plan, content->index, err);
    ctl_free(past);
    ctl_free(today);
}

/* ---- mode ---- */

static void restore_mode(const struct content *content)
{
    const Wire__Attr *attr = &content->past->attr;
    const struct plan_node *node = content->node;
    uint32_t mode = attr->mode;

    if (attr->kind == WIRE__KIND__KIND_SYMLINK) {
        return;
    }
    /* Drop the set-ID bits if the owner or the group could not be restored. Otherwise the file would run as a different
     * user or group than it did in the past. */
    if (!subtree_is_dir(content->past) && (node->uid != attr->uid || node->gid != attr->gid)) {
        mode &= ~SET_ID_BITS;
    }
    bool is_uncertain =
        node->is_mode_uncertain || (content->loses_privileges && (mode & SET_ID_BITS) != 0);
    if (mode != node->mode || (is_uncertain && is_own(content))) {
        add_setattr(content, WIRE(SetattrOp, setattr_op, .set_mode = true, .mode = mode));
    }
    if (!is_new(content) && mode != content->today->attr.mode) {
        plan_describe(content->plan, content->index, "mode %04o -> %04o", content->today->attr.mode,
                      mode);
    }
}

/* Restores a directory's lifetime. A new directory would inherit the lifetime of its parent, so the plan always sets
 * the lifetime of a new directory explicitly. */
static void restore_lifetime(const struct content *content)
{
    Wire__Lifetime lifetime = content->past->attr.lifetime;

    if (!subtree_is_dir(content->past) ||
        (!is_new(content) && lifetime == content->today->attr.lifetime)) {
        return;
    }
    add_setattr(content, WIRE(SetattrOp, setattr_op, .set_lifetime = true, .lifetime = lifetime));
    if (!is_new(content)) {
        plan_describe(content->plan, content->index, "lifetime %s", word_of_lifetime(lifetime));
    }
}

void plan_content(struct plan *plan, size_t index)
{
    struct plan_node *node = &plan->nodes[index];
    struct content content = {
        .plan = plan,
        .index = index,
        .node = node,
        .past = &plan->past->nodes[node->past],
        .today = index < plan->today->count ? &plan->today->nodes[index] : NULL,
    };

    restore_data(&content);
    restore_owner(&content);
    restore_xattrs(&content);
    restore_lifetime(&content);
    restore_mode(&content);
}
