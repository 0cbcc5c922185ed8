/* SPDX-License-Identifier: Apache-2.0
 *
 * Stores, adds and removes the keys of clients.
 *
 * Invariants:
 *   1. Each key has a 'V' row that maps its name to its 'U' row. There are no other 'V' rows.
 *   2. A key never changes: a new key with the same name has a different id.
 */
#include <string.h>

#include "common/check.h"
#include "common/path.h"
#include "server/tree/tree_operation.h"

#define KEY_FORMAT 1u

enum client_key_offset {
    KEY_VERSION_OF_FORMAT = 0,
    KEY_FLAGS = 1,
    KEY_ADDED = 2,
    KEY_SECRET = 10,
    KEY_NAME_LEN = KEY_SECRET + KEY_SECRET_BYTES,
    KEY_NAME, /* followed by the path */
};

enum client_key_flag {
    FLAG_READ_ONLY = 1,
    FLAG_NO_ROOT = 2,
    FLAG_ADMIN = 4,
};

/* ---- rows ---- */

static struct row_key key_of_count(void)
{
    return (struct row_key){.len = 1, .bytes = {'U'}};
}

bool tree_row_is_secret(const uint8_t *key, size_t len)
{
    return len != 0 && (key[0] == 'U' || key[0] == 'V');
}

static struct row_key key_of_id(uint64_t id)
{
    struct row_key key = key_of_count();

    key_append_be64(&key, id);
    return key;
}

static struct row_key key_of_name(const char *name, size_t len)
{
    struct row_key key = {.len = 1 + len, .bytes = {'V'}};

    CHECK_OP(len, <=, KEY_NAME_BYTES_MAX);
    memcpy(key.bytes + 1, name, len);
    return key;
}

static void decode(uint64_t id, const uint8_t *row, size_t len, struct tree_client_key *out)
{
    CHECK_OP(len, >, KEY_NAME);
    CHECK_OP(row[KEY_VERSION_OF_FORMAT], ==, KEY_FORMAT);
    size_t name_len = row[KEY_NAME_LEN];
    CHECK(name_len <= KEY_NAME_BYTES_MAX && KEY_NAME + name_len < len);
    out->id = id;
    out->read_only = (row[KEY_FLAGS] & FLAG_READ_ONLY) != 0;
    out->no_root = (row[KEY_FLAGS] & FLAG_NO_ROOT) != 0;
    out->admin = (row[KEY_FLAGS] & FLAG_ADMIN) != 0;
    out->added_ns = (int64_t)get_be64(row + KEY_ADDED);
    memcpy(out->secret, row + KEY_SECRET, KEY_SECRET_BYTES);
    memcpy(out->name, row + KEY_NAME, name_len);
    out->name[name_len] = '\0';
    out->path_len = len - KEY_NAME - name_len;
    CHECK_OP(out->path_len, <=, PATH_BYTES_MAX);
    memcpy(out->path, row + KEY_NAME + name_len, out->path_len);
    out->path[out->path_len] = '\0';
}

bool tree_client_key_get(struct tree *tree, uint64_t id, struct tree_client_key *out)
{
    struct row_key key = key_of_id(id);

    if (id == 0 || !row_get(tree, &key, &tree->scratch.value)) {
        return false;
    }
    decode(id, tree->scratch.value.data, tree->scratch.value.len, out);
    return true;
}

bool tree_client_key_find(struct tree *tree, const char *name, struct tree_client_key *out)
{
    size_t len = strnlen(name, KEY_NAME_BYTES_MAX + 1);
    struct row_key key;

    if (len == 0 || len > KEY_NAME_BYTES_MAX) {
        return false;
    }
    key = key_of_name(name, len);
    if (!row_get(tree, &key, &tree->scratch.value)) {
        return false;
    }
    CHECK_OP(tree->scratch.value.len, ==, 8);
    CHECK(tree_client_key_get(tree, get_be64(tree->scratch.value.data), out));
    return true;
}

struct listing {
    bool (*each)(void *arg, const struct tree_client_key *key);
    void *arg;
};

static bool list_one(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                     size_t value_len)
{
    const struct listing *listing = arg;
    struct tree_client_key found;

    CHECK_OP(key_len, ==, 9);
    decode(get_be64(key + 1), value, value_len, &found);
    return listing->each(listing->arg, &found);
}

void tree_client_keys(struct tree *tree, uint64_t after,
                      bool (*each)(void *arg, const struct tree_client_key *key), void *arg)
{
    struct listing listing = {.each = each, .arg = arg};
    struct row_key key = key_of_id(after + 1);

    row_scan(tree, &key, 1, list_one, &listing);
}

static void store(struct tree *tree, const struct tree_client_key *add)
{
    struct row_key key = key_of_id(add->id);
    size_t name_len = strlen(add->name);
    uint8_t fixed[KEY_NAME] = {KEY_FORMAT};
    uint8_t id[8];

    fixed[KEY_FLAGS] = (uint8_t)((add->read_only ? FLAG_READ_ONLY : 0) |
                                 (add->no_root ? FLAG_NO_ROOT : 0) | (add->admin ? FLAG_ADMIN : 0));
    put_be64(fixed + KEY_ADDED, (uint64_t)add->added_ns);
    memcpy(fixed + KEY_SECRET, add->secret, KEY_SECRET_BYTES);
    fixed[KEY_NAME_LEN] = (uint8_t)name_len;
    buffer_clear(&tree->scratch.value);
    CHECK(buffer_append(&tree->scratch.value, fixed, sizeof(fixed)) == ERR_OK);
    CHECK(buffer_append(&tree->scratch.value, add->name, name_len) == ERR_OK);
    CHECK(buffer_append(&tree->scratch.value, add->path, add->path_len) == ERR_OK);
    row_put(tree, &key, tree->scratch.value.data, tree->scratch.value.len);
    put_be64(id, add->id);
    key = key_of_name(add->name, name_len);
    row_put(tree, &key, id, sizeof(id));
}

/* ---- the operation ---- */

static bool name_is_valid(const ProtobufCBinaryData *name)
{
    static const char allowed[] = KEY_NAME_CHARACTERS;

    for (size_t i = 0; i < name->len; i++) {
        if (memchr(allowed, name->data[i], sizeof(allowed) - 1) == NULL) {
            return false;
        }
    }
    return name->len != 0 && name->len <= KEY_NAME_BYTES_MAX;
}

bool key_is_valid(const void *message)
{
    const Wire__KeyOp *op = message;

    if (!name_is_valid(&op->name)) {
        return false;
    }
    if (op->remove) {
        return true;
    }
    /* An admin key cannot have limits: its holder could create a key without them. */
    return op->secret.len == KEY_SECRET_BYTES &&
           path_check((const char *)op->path.data, op->path.len, NAME_BYTES_OLD) == ERR_OK &&
           !(op->admin && (op->read_only || op->no_root || op->path.len != 1));
}

static enum err add(struct apply *apply, const Wire__KeyOp *op, struct tree_client_key *key)
{
    const struct tree_address at = {.path = op->path.data, .path_len = op->path.len};
    struct tree *tree = apply->tree;
    struct row_key count = key_of_count();
    uint64_t before = row_count(tree, &count);
    enum err err = place_find(tree, &at, &apply->who, &tree->scratch.at);

    if (err != ERR_OK) {
        return err;
    }
    if (!node_shows_as_dir(&tree->scratch.at.node->attr)) {
        return ERR_NOT_DIR;
    }
    if (before >= KEYS_MAX) {
        return ERR_LIMIT;
    }
    *key = (struct tree_client_key){
        .id = apply->zxid,
        .added_ns = apply->now_ns,
        .read_only = op->read_only,
        .no_root = op->no_root,
        .admin = op->admin,
        .path_len = op->path.len,
    };
    memcpy(key->name, op->name.data, op->name.len);
    memcpy(key->secret, op->secret.data, KEY_SECRET_BYTES);
    memcpy(key->path, op->path.data, op->path.len);
    store(tree, key);
    row_count_set(tree, &count, before + 1);
    return ERR_OK;
}

/* Removes a key. The leader later ends the key's sessions one by one (server/clients/leases.c). */
static enum err drop(struct apply *apply, const struct tree_client_key *key)
{
    struct tree *tree = apply->tree;
    struct row_key count = key_of_count();
    struct row_key row = key_of_id(key->id);

    row_remove(tree, &row);
    row = key_of_name(key->name, strlen(key->name));
    row_remove(tree, &row);
    row_count_set(tree, &count, row_count(tree, &count) - 1);
    apply->out->key_removed = key->id;
    return ERR_OK;
}

enum err tree_key_change(struct apply *apply, const void *message)
{
    const Wire__KeyOp *op = message;
    struct tree_client_key key;
    char name[KEY_NAME_BYTES_MAX + 1] = "";
    bool is_there = false;

    if (!apply->who.trusted) {
        return ERR_NOT_ADMIN;
    }
    memcpy(name, op->name.data, op->name.len);
    is_there = tree_client_key_find(apply->tree, name, &key);
    if (op->remove) {
        return is_there ? drop(apply, &key) : ERR_KEY_NONE;
    }
    return is_there ? ERR_KEY_EXISTS : add(apply, op, &key);
}
