/* SPDX-License-Identifier: Apache-2.0
 *
 * Stores, adds, replaces and removes the keys of clients.
 *
 * Invariants:
 *   1. Each key has a 'V' row that maps its name to its 'U' row. There are no other 'V' rows.
 *   2. Only the secrets of a key change, and added_ns if it awaited one (key_rows.h). A new key with the same name has a different id.
 */
#include "common/node/path.h"
#include "server/tree/key_rows.h"
#include "server/tree/ops/operation.h"

#define KEY_FORMAT 1u
#define COUNT_KEY  ((struct row_key){.len = 1, .bytes = {CLIENT_KEY_ROW}}) /* the number of keys */

enum client_key_offset {
    KEY_VERSION_OF_FORMAT = 0,
    KEY_FLAGS = 1,
    KEY_ADDED = 2,
    KEY_SECRET = 10,
    KEY_NAME_LEN = KEY_SECRET + KEY_SECRET_BYTES,
    KEY_NAME, /* followed by the path, and by the tail if the key has FLAG_TAIL */
};

/* A key gets a tail when it is first replaced. */
enum tail_offset {
    TAIL_ZXID = 0,
    TAIL_NEXT_SECRET = 8,
    TAIL_BYTES = TAIL_NEXT_SECRET + KEY_SECRET_BYTES,
};

enum client_key_flag {
    FLAG_READ_ONLY = 1,
    FLAG_NO_ROOT = 2,
    FLAG_ADMIN = 4,
    FLAG_TAIL = 8,
    FLAG_NEXT_SECRET = 16,
};

/* ---- rows ---- */

bool tree_row_is_secret(const uint8_t *key, size_t len)
{
    return len != 0 && (key[0] == 'U' || key[0] == 'V');
}

static bool is_row_of_key(const uint8_t *key, size_t key_len, const uint8_t *value,
                          size_t value_len)
{
    return key_len == 9 && key[0] == CLIENT_KEY_ROW && value_len > KEY_NAME &&
           value_len - KEY_NAME > value[KEY_NAME_LEN];
}

bool tree_key_row_has_name(const uint8_t *key, size_t key_len, const uint8_t *value,
                           size_t value_len, const char *name)
{
    return is_row_of_key(key, key_len, value, value_len) && value[KEY_NAME_LEN] == strlen(name) &&
           memcmp(value + KEY_NAME, name, value[KEY_NAME_LEN]) == 0;
}

void tree_key_row_drop_secret(const uint8_t *key, size_t key_len, uint8_t *value, size_t value_len,
                              const uint8_t filler[static KEY_SECRET_BYTES])
{
    if (!is_row_of_key(key, key_len, value, value_len)) {
        return;
    }
    put_be64(value + KEY_ADDED, UINT64_MAX);
    memcpy(value + KEY_SECRET, filler, KEY_SECRET_BYTES);
    if ((value[KEY_FLAGS] & FLAG_TAIL) != 0 && value_len - KEY_NAME > TAIL_BYTES) {
        memcpy(value + value_len - TAIL_BYTES + TAIL_NEXT_SECRET, filler, KEY_SECRET_BYTES);
    }
    value[KEY_FLAGS] &= (uint8_t)~FLAG_NEXT_SECRET;
}

static struct row_key key_of_name(struct node_name name)
{
    return (struct row_key){.len = 1, .bytes = {'V'}, .name = name};
}

static void decode(uint64_t id, const uint8_t *row, size_t len, struct tree_client_key *out)
{
    CHECK_OP(len, >, KEY_NAME);
    CHECK_OP(row[KEY_VERSION_OF_FORMAT], ==, KEY_FORMAT);
    size_t name_len = row[KEY_NAME_LEN];
    size_t tail_len = (row[KEY_FLAGS] & FLAG_TAIL) != 0 ? TAIL_BYTES : 0;
    CHECK(name_len <= KEY_NAME_BYTES_MAX && KEY_NAME + name_len + tail_len < len);
    len -= tail_len;
    out->id = id;
    out->read_only = (row[KEY_FLAGS] & FLAG_READ_ONLY) != 0;
    out->no_root = (row[KEY_FLAGS] & FLAG_NO_ROOT) != 0;
    out->admin = (row[KEY_FLAGS] & FLAG_ADMIN) != 0;
    out->added_ns = (int64_t)get_be64(row + KEY_ADDED);
    out->secrets =
        (struct tree_secrets){.zxid = id, .has_next = (row[KEY_FLAGS] & FLAG_NEXT_SECRET) != 0};
    memcpy(out->secrets.current, row + KEY_SECRET, KEY_SECRET_BYTES);
    if (tail_len != 0) {
        out->secrets.zxid = get_be64(row + len + TAIL_ZXID);
        memcpy(out->secrets.next, row + len + TAIL_NEXT_SECRET, KEY_SECRET_BYTES);
    }
    memcpy(out->name, row + KEY_NAME, name_len);
    out->name[name_len] = '\0';
    out->path_len = len - KEY_NAME - name_len;
    CHECK_OP(out->path_len, <=, SHORT_PATH_BYTES_MAX);
    memcpy(out->path, row + KEY_NAME + name_len, out->path_len);
    out->path[out->path_len] = '\0';
}

static void store(struct tree *tree, const struct tree_client_key *key)
{
    const struct tree_secrets *secrets = &key->secrets;
    struct buffer *row = &tree->scratch.value;
    bool has_tail = secrets->zxid != key->id;
    uint8_t head[KEY_NAME] = {KEY_FORMAT};

    head[KEY_FLAGS] =
        (uint8_t)((key->read_only ? FLAG_READ_ONLY : 0) | (key->no_root ? FLAG_NO_ROOT : 0) |
                  (key->admin ? FLAG_ADMIN : 0) | (has_tail ? FLAG_TAIL : 0) |
                  (secrets->has_next ? FLAG_NEXT_SECRET : 0));
    put_be64(head + KEY_ADDED, (uint64_t)key->added_ns);
    memcpy(head + KEY_SECRET, secrets->current, KEY_SECRET_BYTES);
    head[KEY_NAME_LEN] = (uint8_t)strlen(key->name);
    buffer_clear(row);
    append(row, head, sizeof(head));
    append(row, key->name, head[KEY_NAME_LEN]);
    append(row, key->path, key->path_len);
    if (has_tail) {
        append_number(row, secrets->zxid, 8);
        append(row, secrets->next, KEY_SECRET_BYTES);
    }
    row_put(tree, key_of(CLIENT_KEY_ROW, key->id), row->data, row->len);
}

bool tree_client_key_get(struct tree *tree, uint64_t id, struct tree_client_key *out)
{
    const struct buffer *row = id != 0 ? row_read(tree, key_of(CLIENT_KEY_ROW, id)) : NULL;

    if (row != NULL) {
        decode(id, row->data, row->len, out);
    }
    return row != NULL;
}

bool tree_client_key_find(struct tree *tree, const char *name, struct tree_client_key *out)
{
    size_t len = strnlen(name, KEY_NAME_BYTES_MAX + 1);
    uint64_t id = len != 0 && len <= KEY_NAME_BYTES_MAX
                      ? row_number(tree, key_of_name(name_of(name, len)))
                      : 0;

    CHECK(id == 0 || tree_client_key_get(tree, id, out));
    return id != 0;
}

struct listing {
    bool (*each)(void *arg, const struct tree_client_key *key);
    void *arg;
};

static bool list_one(void *arg, const struct row *row)
{
    const struct listing *listing = arg;
    struct tree_client_key found;

    CHECK_OP(row->key_len, ==, 9);
    decode(get_be64(row->key + 1), row->value, row->value_len, &found);
    return listing->each(listing->arg, &found);
}

void tree_client_keys(struct tree *tree, uint64_t after,
                      bool (*each)(void *arg, const struct tree_client_key *key), void *arg)
{
    row_scan(tree, key_of(CLIENT_KEY_ROW, after + 1), 1, list_one, &(struct listing){each, arg});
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

    if (!name_is_valid(&op->name) || !!op->remove + !!op->replace + !!op->retire > 1) {
        return false;
    }
    if (op->remove || op->retire) {
        return true;
    }
    if (op->replace) {
        return op->secret.len == KEY_SECRET_BYTES;
    }
    /* An admin key cannot be restricted, because its holder could simply create an unrestricted key. */
    return op->secret.len == KEY_SECRET_BYTES && op->path.len <= SHORT_PATH_BYTES_MAX &&
           path_check((const char *)op->path.data, op->path.len, NAME_BYTES_OLD) == ERR_OK &&
           !(op->admin && (op->read_only || op->no_root || op->path.len != 1));
}

/* A negative time means that a key awaits its secret, so a leader with a wrong clock must not store one. */
static int64_t time_of_adding(const struct apply *apply)
{
    return MAX(apply->now_ns, 0);
}

static enum err add(struct apply *apply, const Wire__KeyOp *op)
{
    const struct tree_address at = {.path = op->path.data, .path_len = op->path.len};
    struct tree *tree = apply->tree;
    enum err err = place_find(tree, &at, &apply->who, &tree->scratch.at);

    if (err != ERR_OK) {
        return err;
    }
    if (!node_shows_as_dir(&tree->scratch.at.node->attr)) {
        return ERR_NOT_DIR;
    }
    if (row_number(tree, COUNT_KEY) >= tree_fleet_limit(tree, KEYS_MAX)) {
        return ERR_KEYS_FULL;
    }
    struct tree_client_key key = {.id = apply->zxid,
                                  .secrets.zxid = apply->zxid,
                                  .added_ns = time_of_adding(apply),
                                  .read_only = op->read_only,
                                  .no_root = op->no_root,
                                  .admin = op->admin,
                                  .path_len = op->path.len};
    memcpy(key.secrets.current, op->secret.data, KEY_SECRET_BYTES);
    memcpy(key.name, op->name.data, op->name.len);
    memcpy(key.path, op->path.data, op->path.len);
    store(tree, &key);
    row_put_number(tree, key_of_name(name_from_wire(op->name)), apply->zxid);
    row_add_count(tree, COUNT_KEY, 1);
    return ERR_OK;
}

static bool awaits_secret(const struct tree *tree, const struct tree_client_key *key)
{
    return key->added_ns < 0 && tree->feature_level >= FEATURE_AWAITED_SECRETS;
}

static enum err give_secret(struct apply *apply, const Wire__KeyOp *op, struct tree_client_key *key)
{
    key->added_ns = time_of_adding(apply);
    key->secrets = (struct tree_secrets){.zxid = apply->zxid};
    memcpy(key->secrets.current, op->secret.data, KEY_SECRET_BYTES);
    store(apply->tree, key);
    return ERR_OK;
}

static enum err add_again(struct apply *apply, const Wire__KeyOp *op, uint64_t id)
{
    struct tree *tree = apply->tree;
    struct tree_client_key key;

    CHECK(tree_client_key_get(tree, id, &key));
    bool has_secret =
        memcmp(key.secrets.current, op->secret.data, KEY_SECRET_BYTES) == 0 ||
        (key.secrets.has_next && memcmp(key.secrets.next, op->secret.data, KEY_SECRET_BYTES) == 0);
    bool has_limits = key.read_only == op->read_only && key.no_root == op->no_root &&
                      key.admin == op->admin && key.path_len == op->path.len &&
                      memcmp(key.path, op->path.data, key.path_len) == 0;
    bool names_limits = op->read_only || op->no_root || op->admin || op->path.len != 1;
    if (awaits_secret(tree, &key) && (has_limits || !names_limits)) {
        return give_secret(apply, op, &key);
    }
    return op->may_exist && has_secret && has_limits ? ERR_OK : ERR_KEY_EXISTS;
}

static enum err change_secrets(struct apply *apply, const Wire__KeyOp *op, uint64_t id)
{
    struct tree_client_key key;

    CHECK(tree_client_key_get(apply->tree, id, &key));
    if (op->replace && awaits_secret(apply->tree, &key)) {
        key.added_ns = time_of_adding(apply);
    }
    const struct tree_secrets old = key.secrets;
    if (op->retire && !old.has_next) {
        return ERR_KEY_NOT_REPLACED;
    }
    key.secrets = (struct tree_secrets){.zxid = apply->zxid, .has_next = op->replace};
    memcpy(key.secrets.current, op->retire ? old.next : old.current, KEY_SECRET_BYTES);
    if (op->replace) {
        memcpy(key.secrets.next, op->secret.data, KEY_SECRET_BYTES);
    }
    store(apply->tree, &key);
    /* Of two secrets, one no longer works. */
    apply->out->key_revoked = old.has_next ? id : 0;
    return ERR_OK;
}

enum err tree_key_change(struct apply *apply, const void *message)
{
    const Wire__KeyOp *op = message;
    struct tree *tree = apply->tree;
    const struct row_key name = key_of_name(name_from_wire(op->name));

    if (!apply->who.trusted) {
        return ERR_NOT_ADMIN;
    }
    uint64_t id = row_number(tree, name);
    if (!op->remove && !op->replace && !op->retire) {
        return id != 0 ? add_again(apply, op, id) : add(apply, op);
    }
    if (id == 0) {
        return ERR_KEY_NONE;
    }
    if (!op->remove) {
        return change_secrets(apply, op, id);
    }
    /* The leader lets the key's sessions expire. */
    row_remove(tree, key_of(CLIENT_KEY_ROW, id));
    row_remove(tree, name);
    row_add_count(tree, COUNT_KEY, -1);
    apply->out->key_revoked = id;
    return ERR_OK;
}
