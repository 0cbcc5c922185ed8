/* SPDX-License-Identifier: Apache-2.0
 *
 * Plans the operations (parts) that create one node and restore its content. See plan.h.
 *
 * The order is data, kind, owner, attributes, ACL, mode. Data and owner come first, because a write or a chown clears set-user-ID
 * and file capabilities. The mode comes last, because setting an ACL changes the mode.
 *
 * plan_content restores no times, so that make and rsync notice the change.
 */
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/node/acl.h"
#include "common/node/word.h"
#include "fs/ctl/copy/plan/plan.h"

#define SET_ID_BITS (uint32_t)(S_ISUID | S_ISGID)
#define CAPABILITY  "security.capability"

/* A transaction holds the data that it writes in a replica's memory, and writes each file in one iteration. So it writes only
 * small files itself, and only so much in all. Other data is uploaded first. */
#define CARRIED_FILE_BYTES_MAX UPLOAD_BYTES_MIN
#define CARRIED_BYTES_MAX      (4u * MIB)

/* One node that is being restored. */
struct content {
    struct plan *plan;
    size_t index;
    struct plan_node *node;
    const struct subtree_node *wanted;
    const struct subtree_node *current; /* NULL if the plan creates the node */
    /* True if a planned write or chown will clear the node's set-user-ID bit and file capabilities. */
    bool loses_privileges;
    bool changes_kind;              /* the node becomes another kind of node */
    struct permissions permissions; /* the wanted ones, narrowed if the group cannot be restored */
};

static bool is_new(const struct content *content)
{
    return content->current == NULL;
}

/* True if the user has the permissions of the node's owner. */
static bool is_own(const struct content *content)
{
    return content->plan->user.is_root || content->node->uid == content->plan->user.uid;
}

/* Returns the node's address. An existing node is addressed by inode number. So if another file has replaced the node
 * meanwhile, that file is not changed. */
static Wire__Address address_of(const struct content *content)
{
    return is_new(content) ? *PLAN_AT(content->plan, content->index, 0)
                           : *AT_INO(content->current->attr.ino);
}

static void add_setattr(const struct content *content, Wire__SetattrOp *op)
{
    Wire__Address at = address_of(content);

    op->at = &at;
    plan_add(content->plan, content->index,
             WIRE(Part, part, .body_case = WIRE__PART__BODY_SETATTR, .setattr = op));
    op->at = NULL;
}

/* True if the replicas recreate a past node themselves (CreateOp.from). */
static bool copies_nodes(const struct plan *plan)
{
    return plan->local == NULL;
}

/* Sets `path` to the node's path in the past, and returns its address. */
static Wire__Address past_address(struct plan *plan, size_t index, struct buffer *path)
{
    const struct subtree_node *wanted = &plan->wanted->nodes[plan->nodes[index].wanted];

    subtree_source(plan->wanted, wanted, path);
    return *AT_PAST(path->data, path->len, subtree_source_zxid(plan->wanted, wanted));
}

/* ---- the source of data ---- */

/* Where an operation gets the wanted data of a node. If neither field is set, it copies the data from the history. */
struct source {
    uint32_t chunks;     /* if not 0, the data is in the upload of the wanted node */
    struct buffer bytes; /* the data of a local file */
};

static struct source choose_source(struct plan *plan, size_t index, bool may_upload)
{
    struct plan_node *node = &plan->nodes[index];
    struct subtree_node *wanted = &plan->wanted->nodes[node->wanted];
    uint64_t bytes = wanted->attr.kind <= WIRE__KIND__KIND_DIR ? wanted->attr.data_bytes : 0;
    struct source source = {.chunks = 0};

    node->needs_upload =
        may_upload && bytes > DATA_INLINE_BYTES_MAX &&
        (bytes > CARRIED_FILE_BYTES_MAX || plan->carried_bytes + bytes > CARRIED_BYTES_MAX);
    if (node->needs_upload) {
        source.chunks = (uint32_t)howmany(bytes, DATA_CHUNK_BYTES);
        wanted->upload = wanted->upload != 0 ? wanted->upload : ++plan->current->ctl->last_upload;
        plan->uploaded_bytes += bytes;
        (void)plan_check(plan, SUBTREE_NONE,
                         plan->uploaded_bytes > COPY_BYTES_MAX ? ERR_TOO_BIG : ERR_OK);
        return source;
    }
    plan->carried_bytes += bytes;
    if (plan->local != NULL && bytes != 0) {
        (void)uv_run(&plan->current->ctl->loop, UV_RUN_NOWAIT); /* keeps the session alive */
        (void)plan_check(plan, index, local_tree_chunk(plan->local, wanted, 0, &source.bytes));
    }
    return source;
}

/* ---- new nodes ---- */

/* True if the operation that creates the node also gives it its data. A new directory cannot take an upload. */
static bool is_created_with_data(const struct plan *plan, const struct subtree_node *wanted)
{
    return copies_nodes(plan) || (plan->local != NULL && wanted->attr.kind != WIRE__KIND__KIND_DIR);
}

/* Predicts the owner and mode that the replicas will assign to a new node. Stores both in the plan's model. */
static void predict_permissions(const struct plan *plan, const struct subtree_node *wanted,
                                struct plan_node *node)
{
    const struct plan_user *user = &plan->user;
    const struct plan_node *dir = node->parent != SUBTREE_NONE ? &plan->nodes[node->parent] : NULL;

    node->uid = user->is_root ? wanted->attr.uid : user->uid;
    node->gid = user->is_root ? wanted->attr.gid : user->gid;
    node->mode = wanted->attr.mode & ~SET_ID_BITS;
    if (!user->is_root && wanted->attr.kind <= WIRE__KIND__KIND_DIR) {
        node->mode |= subtree_is_dir(wanted) ? S_IRWXU : S_IRUSR | S_IWUSR;
    }
    bool passes_group = ((dir != NULL ? dir->mode : plan->above.mode) & S_ISGID) != 0;
    if (passes_group) {
        node->gid = dir != NULL ? dir->gid : plan->above.gid;
    }
    if (!copies_nodes(plan)) {
        node->passes_acl = dir != NULL ? dir->passes_acl : plan->above.has_xattrs;
        node->is_mode_uncertain = wanted->attr.kind == WIRE__KIND__KIND_PLAIN;
    }
    if (passes_group && wanted->attr.kind == WIRE__KIND__KIND_DIR) {
        node->mode |= S_ISGID;
    }
}

static void add_create(struct plan *plan, size_t index, Wire__CreateOp *op)
{
    plan_add(plan, index, WIRE(Part, part, .body_case = WIRE__PART__BODY_CREATE, .create = op));
}

static void add_create_with_data(struct plan *plan, size_t index, Wire__CreateOp op)
{
    const struct subtree_node *wanted = &plan->wanted->nodes[plan->nodes[index].wanted];
    struct source source = choose_source(plan, index, op.kind != WIRE__KIND__KIND_DIR);
    AUTO(buffer_done) struct buffer path = {0};
    Wire__Address from = past_address(plan, index, &path);

    op.from = copies_nodes(plan) ? &from : NULL;
    op.upload = source.chunks != 0 ? wanted->upload : 0;
    op.upload_parts = source.chunks;
    op.data = source.bytes.len != 0 ? wire_bytes(source.bytes.data, source.bytes.len) : op.data;
    add_create(plan, index, &op);
    buffer_done(&source.bytes);
}

void plan_create(struct plan *plan, size_t index)
{
    struct plan_node *node = &plan->nodes[index];
    const struct subtree_node *wanted = &plan->wanted->nodes[node->wanted];
    const Wire__Attr *attr = &wanted->attr;
    const char *target = wanted->target != NULL ? wanted->target : "";

    predict_permissions(plan, wanted, node);
    Wire__CreateOp *op = WIRE(
        CreateOp, create_op, .at = PLAN_AT(plan, index, 0), .kind = attr->kind, .mode = node->mode,
        .uid = node->uid, .gid = node->gid, .rdev = attr->rdev, .data = wire_text(target),
        .container = attr->container, .ttl_ms = attr->ttl_ms, .null_data = attr->null_data);
    if (is_created_with_data(plan, wanted)) {
        add_create_with_data(plan, index, *op);
    } else {
        add_create(plan, index, op);
    }
    plan_describe(plan, index, "created");
    if (attr->kind > WIRE__KIND__KIND_DIR) {
        plan_describe(plan, index, "%s", word_of_kind(attr->kind));
    } else if (!subtree_is_dir(wanted)) {
        plan_describe(plan, index, "%" PRIu64 " byte%s", attr->data_bytes,
                      attr->data_bytes == 1 ? "" : "s");
    }
    if (plan->shows_modes && wanted->target == NULL) {
        plan_describe(plan, index, "mode %04o", (unsigned)attr->mode);
    }
}

/* ---- data ---- */

/* True if sizes and versions do not tell whether the node has its wanted data. `put` has compared the data already. */
static bool must_compare_data(const struct content *content)
{
    uint64_t bytes = content->wanted->attr.data_bytes;

    return !is_new(content) && content->plan->local == NULL && bytes != 0 &&
           bytes == content->current->attr.data_bytes &&
           !subtree_is_same_version(content->wanted, content->current);
}

/* True if the node already has its wanted data. A file counts as different if the user lacks read permission. */
static bool has_wanted_data(const struct content *content)
{
    struct plan *plan = content->plan;
    AUTO(buffer_done) struct buffer old = {0};
    AUTO(buffer_done) struct buffer now = {0};
    uint64_t bytes = content->wanted->attr.data_bytes;

    if (is_new(content)) {
        return bytes == 0 || is_created_with_data(plan, content->wanted);
    }
    /* If its writer has died, only a write makes agents take the file. */
    if (content->current->attr.stays_open && !content->wanted->attr.stays_open) {
        return false;
    }
    if (!must_compare_data(content)) {
        return bytes == content->current->attr.data_bytes &&
               (bytes == 0 || subtree_is_same_version(content->wanted, content->current));
    }
    enum err err = subtree_data(plan->wanted, content->wanted, &old);
    if (err == ERR_OK) {
        err = subtree_data(plan->current, content->current, &now);
    }
    bool is_equal = err == ERR_OK && old.len == now.len && memcmp(old.data, now.data, old.len) == 0;
    (void)plan_check(plan, content->index, err == ERR_ACCESS ? ERR_OK : err);
    return is_equal;
}

static void restore_data(struct content *content)
{
    struct plan *plan = content->plan;
    const Wire__Attr *attr = &content->wanted->attr;
    AUTO(buffer_done) struct buffer path = {0};

    if (attr->kind > WIRE__KIND__KIND_DIR || has_wanted_data(content)) {
        return;
    }
    plan_permit(plan, content->index, S_IWUSR);
    struct source source = choose_source(plan, content->index, /* may_upload */ true);
    bool is_copied = attr->data_bytes != 0 && source.chunks == 0 && plan->local == NULL;
    /* Data makes a plain node show as a file. An empty one may have shown as a directory so far. */
    bool fills_file = attr->data_bytes != 0 && !subtree_is_dir(content->wanted);
    bool checks_version = !is_new(content) && !content->node->is_exchanged;
    Wire__Address at = address_of(content);
    Wire__Address from = past_address(plan, content->index, &path);
    plan_add(plan, content->index,
             PART(WRITE, Write, write, .at = &at, .truncate = true,
                  .from = is_copied ? &from : NULL,
                  .append = wire_bytes(source.bytes.data, source.bytes.len),
                  .upload = source.chunks != 0 ? content->wanted->upload : 0,
                  .upload_parts = source.chunks, .null_data = attr->null_data,
                  .same_face = plan->local != NULL && !fills_file, .if_version = checks_version,
                  .version = checks_version ? content->current->attr.version : 0));
    buffer_done(&source.bytes);
    content->loses_privileges = true;
    if (!is_new(content)) {
        plan->lost_bytes += content->current->attr.data_bytes;
        plan_describe(plan, content->index, "%" PRIu64 " -> %" PRIu64 " bytes",
                      content->current->attr.data_bytes, attr->data_bytes);
    }
}

/* A file that was only written in part returns as a part, so that agents do not install it. */
static void restore_open_mark(struct content *content)
{
    struct plan *plan = content->plan;
    const struct subtree_node *current = content->current;

    if (plan->local != NULL || !content->wanted->attr.stays_open) {
        return;
    }
    bool is_written = is_new(content) || content->loses_privileges;
    /* The same version without the mark is whole, because its writer has closed it. */
    if (!is_written &&
        (current->attr.stays_open || subtree_is_same_version(content->wanted, current))) {
        return;
    }
    plan_permit(plan, content->index, S_IWUSR);
    Wire__Address at = address_of(content);
    plan_add(plan, content->index,
             PART(WRITE, Write, write, .at = &at, .stays_open = true, .same_face = true,
                  .if_version = !is_written, .version = is_written ? 0 : current->attr.version));
    content->loses_privileges = true;
    content->node->is_part = true;
    plan_describe(plan, content->index, "only a part");
}

/* ---- kind and counters ---- */

/* True if the node differs in a way that decides what ZooKeeper clients can do with it, or how mounts show it. */
static bool is_other_kind(const struct content *content)
{
    const Wire__Attr *wanted = &content->wanted->attr;
    const Wire__Attr *current = &content->current->attr;

    return wanted->kind != current->kind || wanted->container != current->container ||
           wanted->ttl_ms != current->ttl_ms ||
           (subtree_is_dir(content->wanted) != subtree_is_dir(content->current) &&
            wanted->face != current->face);
}

/* True if the node has taken the place of the wanted node, and might repeat its version or sequence numbers. */
static bool has_lower_counters(const struct content *content)
{
    const Wire__Attr *wanted = &content->wanted->attr;
    const Wire__Attr *current = &content->current->attr;

    return wanted->ino != current->ino &&
           (content->node->gets_children ||
            (wanted->kind == WIRE__KIND__KIND_PLAIN &&
             (content->loses_privileges || node_creates(current) < node_creates(wanted))));
}

static void restore_kind(struct content *content)
{
    struct plan *plan = content->plan;
    AUTO(buffer_done) struct buffer path = {0};

    if (is_new(content) || !copies_nodes(plan)) {
        return;
    }
    content->changes_kind =
        is_other_kind(content) && is_own(content) && content->wanted->attr.links <= 1;
    if (!content->changes_kind && !has_lower_counters(content)) {
        return;
    }
    Wire__Address from = past_address(plan, content->index, &path);
    add_setattr(content, WIRE(SetattrOp, setattr_op, .from = &from));
    if (content->changes_kind) {
        plan_describe(plan, content->index, "kind of node");
    } else if (node_creates(&content->current->attr) < node_creates(&content->wanted->attr) &&
               !content->node->gets_children) {
        plan_describe(plan, content->index, "sequence counter");
    }
}

/* If the node takes the path of another directory, continues the sequence numbers of that directory. */
static void continue_displaced(const struct content *content)
{
    const struct plan *plan = content->plan;
    size_t displaced = subtree_find(plan->current, content->wanted->path);

    if (displaced == SUBTREE_NONE || displaced == content->index || !copies_nodes(plan) ||
        !subtree_is_dir(content->wanted) || !is_own(content)) {
        return;
    }
    uint32_t creates = node_creates(&plan->current->nodes[displaced].attr);
    if (creates > node_creates(&(is_new(content) ? content->wanted : content->current)->attr)) {
        add_setattr(content, WIRE(SetattrOp, setattr_op, .creates_min = creates));
    }
}

/* ---- owner ---- */

/* Restores the owner and the group if the user is allowed to set them. cp -p does the same. */
static void restore_owner(struct content *content)
{
    const struct plan_user *user = &content->plan->user;
    const Wire__Attr *attr = &content->wanted->attr;
    struct plan_node *node = content->node;
    bool may_set_gid =
        user->is_root || (is_own(content) && posix_user_is_member(POSIX_USER(user), attr->gid));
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
                      content->current->attr.uid, content->current->attr.gid, node->uid, node->gid);
    }
    if (content->plan->local == NULL && (node->uid != attr->uid || node->gid != attr->gid)) {
        plan_describe(content->plan, content->index, "only root can restore the owner %u:%u",
                      attr->uid, attr->gid);
    }
    if (attr->kind != WIRE__KIND__KIND_SYMLINK &&
        permissions_change_group(&content->permissions, node->gid)) {
        plan_describe(content->plan, content->index, "narrower mode without the group %u",
                      attr->gid);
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

static bool is_access_acl(const Wire__Xattr *xattr)
{
    return ctl_is_equal(xattr->name, wire_text(POSIX_ACL_ACCESS));
}

/* Like add_xattr, but obeys plan.keeps_closed. A default ACL decides who can read the files of later deploys. */
static bool restore_xattr(const struct content *content, ProtobufCBinaryData name,
                          const ProtobufCBinaryData *value)
{
    if (content->plan->keeps_closed && !is_new(content) &&
        ctl_is_equal(name, wire_text(POSIX_ACL_DEFAULT))) {
        content->node->kept_acl = "default ACL";
        return false;
    }
    return add_xattr(content, name, value);
}

/* Adds the operations that restore the extended attributes, except the access ACL. Returns true if at least one
 * attribute is changed. `current` is NULL for a new node. */
static bool add_xattrs(const struct content *content, const Wire__Answer *wanted,
                       const Wire__Answer *current)
{
    bool changes = false;

    for (size_t i = 0; current != NULL && i < current->n_xattrs; i++) {
        const Wire__Xattr *xattr = current->xattrs[i];
        if (subtree_find_xattr(wanted, xattr->name) == NULL && !is_cleared(content, xattr) &&
            !is_access_acl(xattr)) {
            changes = restore_xattr(content, xattr->name, NULL) || changes;
        }
    }
    for (size_t i = 0; i < wanted->n_xattrs; i++) {
        const Wire__Xattr *xattr = wanted->xattrs[i];
        if ((current == NULL || !subtree_has_xattr(current, xattr) || is_cleared(content, xattr)) &&
            !is_access_acl(xattr)) {
            changes = restore_xattr(content, xattr->name, &xattr->value) || changes;
        }
    }
    return changes;
}

/* A key may have no access to the directory above its path, which then counts as having one. */
static bool dir_has_zookeeper_acl(const struct plan *plan, const struct subtree_node *node)
{
    const struct subtree *current = plan->current;
    const Wire__Attr *dir =
        node != current->nodes ? &current->nodes[node->parent].attr : &plan->above;
    AUTO_ANSWER Wire__Answer *answer = NULL;
    enum err err = ctl_ask(current->ctl, REQUEST_XATTRS(AT_INO(dir->ino)), &answer);

    return err != ERR_OK || !acl_is_open(answer->acl.data, answer->acl.len);
}

/* Gives a file of `put` the attributes that the replaced file would have kept through a write, if the user can read
 * them. The rename brings that file's ZooKeeper ACL. If it has none, the ACL of the directory must not open the new file. */
static void keep_xattrs(const struct content *content)
{
    const struct subtree_node *replaced = content->node->replaced;
    AUTO_ANSWER Wire__Answer *old = NULL;

    if (replaced == NULL) {
        return;
    }
    enum err err = subtree_xattrs(content->plan->current, replaced, &old);
    (void)plan_check(content->plan, content->index, err == ERR_ACCESS ? ERR_OK : err);
    for (size_t i = 0; old != NULL && i < old->n_xattrs; i++) {
        const Wire__Xattr *xattr = old->xattrs[i];
        if (!is_access_acl(xattr) && !ctl_is_equal(xattr->name, wire_text(CAPABILITY))) {
            (void)add_xattr(content, xattr->name, &xattr->value);
        }
    }
    if (old != NULL && old->acl_of_mode && dir_has_zookeeper_acl(content->plan, replaced)) {
        add_setattr(content, WIRE(SetattrOp, setattr_op, .set_acl = true));
    }
}

static void restore_zookeeper_acl(const struct content *content, const Wire__Answer *wanted,
                                  const Wire__Answer *current)
{
    const ProtobufCBinaryData then = wanted->effective_acl;
    const ProtobufCBinaryData now = current->effective_acl;

    if (content->plan->keeps_closed && !subtree_has_same_acl(wanted, current) &&
        !acl_covers(now.data, now.len, then.data, then.len)) {
        content->node->kept_acl = "ZooKeeper ACL";
        return;
    }
    add_setattr(content, WIRE(SetattrOp, setattr_op, .set_acl = true,
                              .acl = wanted->acl_of_mode ? wire_bytes(NULL, 0) : wanted->acl));
    content->node->is_mode_uncertain = true;
    if (!content->changes_kind) {
        plan_describe(content->plan, content->index, "ZooKeeper ACL");
    }
}

/* True if the node's attributes show that it has its wanted ACLs and extended attributes. */
static bool has_wanted_xattrs(const struct content *content)
{
    const Wire__Attr *wanted = &content->wanted->attr;

    if (is_new(content)) {
        return !wanted->has_xattrs;
    }
    const Wire__Attr *current = &content->current->attr;
    /* A renamed file can inherit a ZooKeeper ACL without a new aversion. */
    bool has_same_acl = wanted->ino == current->ino && wanted->aversion == current->aversion &&
                        !content->changes_kind &&
                        strcmp(content->wanted->path, content->current->path) == 0;
    return subtree_is_unchanged(content->wanted, content->current) ||
           (has_same_acl && !wanted->has_xattrs && !current->has_xattrs);
}

static enum err copy_xattrs(const struct content *content)
{
    struct plan *plan = content->plan;
    AUTO_ANSWER Wire__Answer *wanted = NULL;
    AUTO_ANSWER Wire__Answer *current = NULL;

    TRY(subtree_xattrs(plan->wanted, content->wanted, &wanted));
    if (is_new(content)) {
        (void)add_xattrs(content, wanted, NULL);
        return ERR_OK;
    }
    enum err err = subtree_xattrs(plan->current, content->current, &current);
    /* The current mode might deny even the owner read access to the node's attributes. The plan must still work,
     * because the owner is allowed to change the mode. So set all wanted attributes without comparing them. */
    if (err == ERR_ACCESS && is_own(content)) {
        (void)add_xattrs(content, wanted, NULL);
        return ERR_OK;
    }
    TRY(err);
    if (add_xattrs(content, wanted, current)) {
        plan_describe(plan, content->index, "attributes");
    }
    if (content->changes_kind || !subtree_has_same_acl(wanted, current)) {
        restore_zookeeper_acl(content, wanted, current);
    }
    return ERR_OK;
}

static void restore_xattrs(const struct content *content)
{
    if (content->plan->local != NULL) {
        keep_xattrs(content);
        return;
    }
    if (is_new(content) && content->node->passes_acl && subtree_is_dir(content->wanted)) {
        (void)add_xattr(content, wire_text(POSIX_ACL_DEFAULT), NULL);
    }
    if (!has_wanted_xattrs(content)) {
        (void)plan_check(content->plan, content->index, copy_xattrs(content));
    }
}

/* ---- ACL and mode ---- */

/* True if the node lacks its ACL, or might have inherited another one. */
static bool needs_acl(const struct content *content)
{
    struct permissions current;

    if (content->wanted->attr.kind == WIRE__KIND__KIND_SYMLINK) {
        return false;
    }
    if (is_new(content)) {
        return content->node->passes_acl || permissions_has_acl(&content->permissions);
    }
    permissions_init(&current, content->current);
    return !permissions_has_same_acl(&current, &content->permissions);
}

/* Call this after restore_xattrs, because the ACL can remove the write permission that `user.*` attributes need. */
static void restore_acl(const struct content *content)
{
    const struct permissions *permissions = &content->permissions;
    const ProtobufCBinaryData acl = wire_bytes(permissions->acl, permissions->acl_len);

    if (!needs_acl(content)) {
        return;
    }
    (void)add_xattr(content, wire_text(POSIX_ACL_ACCESS), &acl);
    content->node->mode =
        (content->node->mode & ~(uint32_t)ACCESSPERMS) | (permissions->mode & ACCESSPERMS);
    if (!is_new(content)) {
        plan_describe(content->plan, content->index, "ACL");
    }
}

static void restore_mode(const struct content *content)
{
    const Wire__Attr *attr = &content->wanted->attr;
    const struct plan_node *node = content->node;
    uint32_t mode = attr->mode;

    if (attr->kind == WIRE__KIND__KIND_SYMLINK) {
        return;
    }
    /* Drop the set-ID bits if the owner or the group could not be restored. Otherwise the file would run as a different
     * user or group than wanted. */
    if (!subtree_is_dir(content->wanted) && (node->uid != attr->uid || node->gid != attr->gid)) {
        mode &= ~SET_ID_BITS;
    }
    if (!is_new(content) && !content->changes_kind &&
        content->current->attr.kind == WIRE__KIND__KIND_DIR) {
        mode = subtree_shown_mode(content->wanted);
    }
    mode &= content->permissions.mode;
    bool is_uncertain =
        node->is_mode_uncertain || (content->loses_privileges && (mode & SET_ID_BITS) != 0);
    if (mode != node->mode || (is_uncertain && is_own(content))) {
        add_setattr(content, WIRE(SetattrOp, setattr_op, .set_mode = true, .mode = mode));
    }
    if (!is_new(content) && mode != content->current->attr.mode) {
        plan_describe(content->plan, content->index, "mode %04o -> %04o",
                      content->current->attr.mode, mode);
    }
}

/* Restores the lifetime of a directory that exists. A new one gets that of the node that it copies. */
static void restore_lifetime(const struct content *content)
{
    Wire__Lifetime lifetime = wire_lifetime(&content->wanted->attr);

    if (!subtree_is_dir(content->wanted) || content->plan->local != NULL || is_new(content) ||
        lifetime == wire_lifetime(&content->current->attr)) {
        return;
    }
    add_setattr(content, WIRE(SetattrOp, setattr_op, .set_lifetime = true, .lifetime = lifetime));
    plan_describe(content->plan, content->index, "lifetime %s", word_of_lifetime(lifetime));
}

static struct content content_of(struct plan *plan, size_t index)
{
    struct plan_node *node = &plan->nodes[index];

    return (struct content){
        .plan = plan,
        .index = index,
        .node = node,
        .wanted = &plan->wanted->nodes[node->wanted],
        .current = index < plan->current->count ? &plan->current->nodes[index] : NULL,
    };
}

static void expect_both(const struct content *content, enum subtree_part part)
{
    subtree_expect(content->plan->wanted, content->wanted, part);
    if (!is_new(content)) {
        subtree_expect(content->plan->current, content->current, part);
    }
}

void plan_expect_content(struct plan *plan, size_t index)
{
    const struct content content = content_of(plan, index);

    if (must_compare_data(&content)) {
        expect_both(&content, SUBTREE_DATA);
    }
    if (plan->local == NULL && !has_wanted_xattrs(&content)) {
        expect_both(&content, SUBTREE_XATTRS);
    }
    if (plan->local != NULL && content.node->replaced != NULL) {
        subtree_expect(plan->current, content.node->replaced, SUBTREE_XATTRS);
    }
}

void plan_content(struct plan *plan, size_t index)
{
    struct content content = content_of(plan, index);

    permissions_init(&content.permissions, content.wanted);
    restore_data(&content);
    restore_open_mark(&content);
    restore_kind(&content);
    continue_displaced(&content);
    restore_owner(&content);
    restore_xattrs(&content);
    restore_acl(&content);
    restore_lifetime(&content);
    restore_mode(&content);
}

void plan_times(struct plan *plan, size_t index)
{
    const struct subtree_node *wanted = &plan->wanted->nodes[plan->nodes[index].wanted];
    const Wire__Attr *attr = &wanted->attr;

    plan_add(plan, index,
             PART(SETATTR, Setattr, setattr, .at = PLAN_AT(plan, index, 0), .set_atime = true,
                  .atime_ns = attr->atime_ns, .set_mtime = true,
                  .mtime_ns = subtree_is_dir(wanted) ? attr->children_mtime_ns : attr->mtime_ns));
    if (subtree_is_dir(wanted) && attr->data_bytes != 0) {
        plan_add(plan, index,
                 PART(SETATTR, Setattr, setattr, .at = PLAN_AT(plan, index, 0), .set_mtime = true,
                      .mtime_ns = attr->mtime_ns, .of_data = true));
    }
}
