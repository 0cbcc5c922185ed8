/* SPDX-License-Identifier: Apache-2.0
 *
 * Confines a client to the scope of its key (nodes/client_key.h). Every operation and every read passes this check.
 *
 * The check covers the addresses in a message. The table of operations says how each operation uses them. Address
 * fields are found by their protobuf type, so none can be forgotten.
 *
 * Invariant: tree->scope, which caches the directory of the most recently used key, is never stale. The cache is
 * cleared for each log entry. Within an entry, a command cannot move the directory of its own key.
 */
#include "common/node/path.h"
#include "server/tree/ops/operation.h"

/* ---- the directory of a key ---- */

/* Resolves the key's path without permission checks. Returns false if the path does not exist. */
static bool find_top(struct tree *tree, const struct tree_client_key *key, uint64_t *out)
{
    struct node_name name;

    *out = ROOT_INO;
    for (size_t offset = 0; path_next_name(name_of(key->path, key->path_len), &offset, &name);) {
        if (!node_load_child(tree, *out, name, &tree->scratch.walker)) {
            return false;
        }
        *out = tree->scratch.walker.attr.ino;
    }
    return true;
}

/* Returns the scope of the key `id`, or NULL if the client has no key. */
static const struct key_scope *scope_of(struct tree *tree, uint64_t id)
{
    struct key_scope *scope = &tree->scope;

    if (id == 0) {
        return NULL;
    }
    if (scope->id != id) {
        scope->id = id;
        scope->exists = tree_client_key_get(tree, id, &scope->key);
        scope->is_unbound = scope->exists && scope->key.path_len == 1;
        scope->has_top = scope->exists && find_top(tree, &scope->key, &scope->top);
    }
    return scope;
}

/* ---- nodes ---- */

/* True if the node is `top` or lies below it. For a hard-linked file, only the first name is considered. */
static bool is_within(struct tree *tree, uint64_t ino, uint64_t top)
{
    for (uint64_t steps = 0; ino != top; steps++) {
        CHECK_OP(steps, <=, tree->node_count); /* rename prevents cycles */
        if (ino == ROOT_INO || !node_parent(tree, ino, &ino)) {
            return false;
        }
    }
    return true;
}

/* True if any name of the node is the key's directory or lies below it. */
static bool is_inside(struct tree *tree, const struct key_scope *scope, uint64_t ino)
{
    size_t count = 0;

    if (!scope->has_top) {
        return false;
    }
    if (is_within(tree, ino, scope->top)) {
        return true;
    }
    if (node_load(tree, ino, &tree->scratch.walker)) {
        count = link_names(tree, &tree->scratch.walker);
    }
    for (size_t i = 1; i < count; i++) {
        if (is_within(tree, link_name_at(tree, i)->parent, scope->top)) {
            return true;
        }
    }
    return false;
}

static bool path_is_inside(const struct key_scope *scope, const uint8_t *path, size_t len)
{
    return path_is_within(path, len, scope->key.path, scope->key.path_len);
}

/* Checks that an address is within the key's scope. If `is_below` is set, the key's directory itself is refused. */
static enum err check_address(struct tree *tree, const struct key_scope *scope,
                              const struct tree_address *at, bool is_below)
{
    if (scope->is_unbound) {
        return ERR_OK;
    }
    if (at->path_len != 0) {
        return path_is_inside(scope, at->path, at->path_len) &&
                       !(is_below && at->path_len == scope->key.path_len)
                   ? ERR_OK
                   : ERR_ACCESS;
    }
    if (!is_inside(tree, scope, at->ino)) {
        return ERR_STALE;
    }
    return is_below && at->name_len == 0 && at->ino == scope->top ? ERR_ACCESS : ERR_OK;
}

/* Checks all address fields of the message. */
static enum err check_addresses(struct tree *tree, const struct key_scope *scope,
                                const ProtobufCMessage *message, bool is_below)
{
    const ProtobufCMessageDescriptor *type = message->descriptor;

    for (unsigned i = 0; i < type->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &type->fields[i];
        if (field->type != PROTOBUF_C_TYPE_MESSAGE ||
            field->descriptor != &wire__address__descriptor) {
            continue;
        }
        CHECK(field->label != PROTOBUF_C_LABEL_REPEATED);
        const Wire__Address *wire =
            *(Wire__Address *const *)(const void *)((const char *)message + field->offset);
        /* The source of a copy is optional, and is only read. */
        bool is_source = type != &wire__rename_op__descriptor && strcmp(field->name, "from") == 0;
        if (wire == NULL && is_source) {
            continue;
        }
        const struct tree_address at =
            wire != NULL ? address_from_wire(wire) : (struct tree_address){.ino = ROOT_INO};
        enum err err = check_address(tree, scope, &at, is_below && !is_source);
        if (err != ERR_OK) {
            return err;
        }
    }
    return ERR_OK;
}

/* ---- reads ---- */

enum err tree_scope_check(struct tree *tree, uint64_t key, const struct tree_address *at)
{
    const struct key_scope *scope = scope_of(tree, key);

    if (scope == NULL) {
        return ERR_OK;
    }
    return scope->exists ? check_address(tree, scope, at, /* is_below */ false) : ERR_KEY_REMOVED;
}

enum err tree_scope_check_all(struct tree *tree, uint64_t key, const ProtobufCMessage *message)
{
    const struct key_scope *scope = scope_of(tree, key);

    if (scope == NULL) {
        return ERR_OK;
    }
    return scope->exists ? check_addresses(tree, scope, message, /* is_below */ false)
                         : ERR_KEY_REMOVED;
}

bool tree_scope_has(struct tree *tree, uint64_t key, uint64_t ino)
{
    const struct tree_address at = {.ino = ino};

    return tree_scope_check(tree, key, &at) == ERR_OK;
}

bool tree_scope_is_top(struct tree *tree, uint64_t key, uint64_t ino)
{
    const struct key_scope *scope = scope_of(tree, key);

    return scope != NULL && !scope->is_unbound && scope->has_top && scope->top == ino;
}

bool tree_scope_cut(struct tree *tree, uint64_t key, const uint8_t **path, size_t *len)
{
    const struct key_scope *scope = scope_of(tree, key);

    if (scope == NULL || (scope->exists && path_is_inside(scope, *path, *len))) {
        return true;
    }
    if (!scope->exists || !path_is_within(scope->key.path, scope->key.path_len, *path, *len)) {
        return false;
    }
    *path = (const uint8_t *)scope->key.path;
    *len = scope->key.path_len;
    return true;
}

/* ---- operations ---- */

/* True if the operation releases the session's own lock or node. A release is allowed even outside the key's directory,
 * because ending the session would have the same effect. */
static bool is_release(const ProtobufCMessage *message)
{
    if (message->descriptor == &wire__lock_op__descriptor) {
        const Wire__LockOp *op = (const void *)message;
        return op->cancel != 0 || op->type == WIRE__LOCK_TYPE__LOCK_TYPE_NONE;
    }
    return message->descriptor == &wire__remove_op__descriptor &&
           ((const Wire__RemoveOp *)(const void *)message)->owned;
}

/* True for a recursive removal. A recursive removal is allowed to address the key's own directory, so that a client can
 * empty that directory. This is safe because ops/subtree.c never removes the key's directory itself. */
static bool is_recursive(const ProtobufCMessage *message)
{
    return message->descriptor == &wire__remove_op__descriptor &&
           ((const Wire__RemoveOp *)(const void *)message)->recursive;
}

/* A read-only key may take read locks. */
static enum err check_lock(struct tree *tree, const struct key_scope *scope, const Wire__LockOp *op)
{
    const struct tree_address at = {.ino = op->ino};

    if (scope->key.read_only && op->type != WIRE__LOCK_TYPE__LOCK_TYPE_READ) {
        return ERR_KEY_READ_ONLY;
    }
    return check_address(tree, scope, &at, /* is_below */ false);
}

enum err scope_check_operation(struct tree *tree, uint64_t key, enum operation_scope what,
                               const ProtobufCMessage *message)
{
    const struct key_scope *scope = scope_of(tree, key);

    if (scope == NULL) {
        return ERR_OK;
    }
    if (!scope->exists) {
        return ERR_KEY_REMOVED;
    }
    if (what == ADDRESSES_NOTHING || is_release(message)) {
        return ERR_OK;
    }
    if (what == MANAGES) {
        return scope->key.admin ? ERR_OK : ERR_NOT_ADMIN;
    }
    if (what == LOCKS) {
        return check_lock(tree, scope, (const void *)message);
    }
    if (what != READS && scope->key.read_only) {
        return ERR_KEY_READ_ONLY;
    }
    return check_addresses(tree, scope, message,
                           /* is_below */ what == CHANGES_BELOW && !is_recursive(message));
}
