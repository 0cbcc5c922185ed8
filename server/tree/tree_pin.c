/* SPDX-License-Identifier: Apache-2.0
 *
 * The rollout operation, which sets and removes pins. A pin changes no node. Each host asks which state it may take,
 * and obeys the answer.
 *
 * Invariants:
 *   1. The tree has at most PINS_MAX pins, so a reader can load them all.
 *   2. The directory of a pin has a history.
 *   3. The zxid of a pin never changes; new patterns only change the hosts that it applies to.
 */
#include "server/tree/tree_pin.h"

#include <fnmatch.h>
#include <string.h>

#include "common/check.h"
#include "common/path.h"
#include "server/tree/tree_operation.h"

#define KEY_HEAD_BYTES 10u /* 'Y' 'p' be64(directory) */

enum pin_offset {
    PIN_ZXID = 0,
    PIN_TIME = 8,
    PIN_KEY = 16,
    PIN_ONLY = 24,
};

/* ---- watched paths ---- */

enum err watched_path_check(struct tree *tree, struct node_name path,
                            const struct tree_identity *who, enum access wanted)
{
    const char *text = (const char *)path.bytes;
    struct place *at = &tree->scratch.at;
    const char *name = NULL;
    size_t name_len = 0;
    size_t offset = 0;
    enum err err = path_check(text, path.len, NAME_BYTES_MAX);

    if (err != ERR_OK || who->trusted) {
        return err;
    }
    place_init(at);
    at->has_node = node_load(tree, ROOT_INO, at->node);
    while (at->has_node && node_may_have_children(&at->node->attr) &&
           path_next(text, path.len, &offset, &name, &name_len)) {
        err = place_step(tree, who, at, (const uint8_t *)name, name_len);
        if (err != ERR_OK) {
            return err;
        }
    }
    return access_check_node(tree, at->has_node ? &at->node->attr : &at->parent->attr, who, wanted,
                             wanted == ACCESS_READ ? ACL_READ : ACL_WRITE);
}

struct watched_path watched_path_in(uint64_t dir, struct node_name path, size_t dir_len)
{
    size_t len = path.len > 1 ? path.len - dir_len : 0;

    return (struct watched_path){.dir = dir, .path = {.len = len, .bytes = path.bytes + dir_len}};
}

enum err watched_path_find(const struct apply *apply, const Wire__Address *at, enum access wanted,
                           struct watched_path *out)
{
    const struct node_name path = {.len = at->path.len, .bytes = at->path.data};
    struct tree_history history;
    size_t dir_len = 0;

    if (path.len == 0 || at->zxid != 0) {
        return ERR_INVALID;
    }
    enum err err = watched_path_check(apply->tree, path, &apply->who, wanted);
    if (err != ERR_OK) {
        return err;
    }
    err = tree_history_find(apply->tree, path, &apply->who, &history, &dir_len);
    if (err != ERR_OK) {
        return err;
    }
    *out = watched_path_in(history.ino, path, dir_len);
    return out->path.len <= WATCHED_PATH_BYTES_MAX ? ERR_OK : ERR_NAME_TOO_LONG;
}

bool watched_path_equals(const struct watched_path *a, const struct watched_path *b)
{
    return a->dir == b->dir && a->path.len == b->path.len &&
           memcmp(a->path.bytes, b->path.bytes, a->path.len) == 0;
}

/* ---- rows ---- */

static struct row_key key_of_pin(const struct watched_path *at)
{
    struct row_key key = {.len = 2, .bytes = {'Y', 'p'}, .name = at->path};

    key_append_be64(&key, at->dir);
    return key;
}

/* Copies a row. pins_load sets the pointers to the names later, because the buffer may still move. */
static bool gather(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                   size_t value_len)
{
    struct pins *pins = arg;

    CHECK(pins->count < PINS_MAX && key_len >= KEY_HEAD_BYTES && value_len > PIN_ONLY);
    struct pin *pin = &pins->pin[pins->count++];
    *pin = (struct pin){
        .at = {.dir = get_be64(key + 2), .path.len = key_len - KEY_HEAD_BYTES},
        .zxid = get_be64(value + PIN_ZXID),
        .time_ns = (int64_t)get_be64(value + PIN_TIME),
        .key = get_be64(value + PIN_KEY),
        .only.len = value_len - PIN_ONLY,
    };
    CHECK(buffer_append(&pins->rows, key + KEY_HEAD_BYTES, pin->at.path.len) == ERR_OK);
    CHECK(buffer_append(&pins->rows, value + PIN_ONLY, pin->only.len) == ERR_OK);
    return true;
}

void pins_load(struct tree *tree, struct pins *out)
{
    const struct row_key from = {.len = 2, .bytes = {'Y', 'p'}};
    size_t offset = 0;

    row_scan(tree, &from, from.len, gather, out);
    for (size_t i = 0; i < out->count; i++) {
        struct pin *pin = &out->pin[i];
        pin->at.path.bytes = out->rows.data + offset;
        pin->only.bytes = pin->at.path.bytes + pin->at.path.len;
        offset += pin->at.path.len + pin->only.len;
    }
}

void pins_done(struct pins *pins)
{
    buffer_done(&pins->rows);
}

void pins_drop(struct tree *tree, uint64_t dir)
{
    struct pins pins = {.count = 0};

    pins_load(tree, &pins);
    for (size_t i = 0; i < pins.count; i++) {
        const struct row_key key = key_of_pin(&pins.pin[i].at);
        if (pins.pin[i].at.dir == dir) {
            row_remove(tree, &key);
        }
    }
    pins_done(&pins);
}

/* ---- patterns ---- */

bool pin_admits(const struct pin *pin, const char *host)
{
    char patterns[PIN_PATTERNS_BYTES_MAX + 1];

    CHECK_OP(pin->only.len, <, sizeof patterns);
    memcpy(patterns, pin->only.bytes, pin->only.len);
    patterns[pin->only.len] = '\0';
    for (char *pattern = patterns; pattern != NULL;) {
        char *comma = strchr(pattern, ',');
        if (comma != NULL) {
            *comma = '\0';
        }
        if (fnmatch(pattern, host, FNM_CASEFOLD) == 0) {
            return true;
        }
        pattern = comma != NULL ? comma + 1 : NULL;
    }
    return false;
}

/* ---- the operation ---- */

bool rollout_is_valid(const void *message)
{
    const Wire__RolloutOp *op = message;

    return address_is_valid(op->at) && op->only.len <= PIN_PATTERNS_BYTES_MAX &&
           (op->only.len == 0 || memchr(op->only.data, '\0', op->only.len) == NULL);
}

bool rollout_grows(const void *message)
{
    const Wire__RolloutOp *op = message;

    return op->only.len != 0;
}

/* True if one more pin fits. The limit per history keeps the users of one directory from taking all pins. */
static bool has_room(struct tree *tree, uint64_t dir)
{
    struct pins pins = {.count = 0};
    size_t in_history = 0;

    pins_load(tree, &pins);
    for (size_t i = 0; i < pins.count; i++) {
        in_history += pins.pin[i].at.dir == dir ? 1 : 0;
    }
    pins_done(&pins);
    return pins.count < PINS_MAX && in_history < PINS_PER_HISTORY_MAX;
}

static enum err pin_set(const struct apply *apply, const struct watched_path *at,
                        ProtobufCBinaryData only)
{
    struct tree *tree = apply->tree;
    const struct row_key key = key_of_pin(at);
    uint8_t row[PIN_ONLY + PIN_PATTERNS_BYTES_MAX];

    if (row_get(tree, &key, &tree->scratch.value)) {
        memcpy(row, tree->scratch.value.data, PIN_KEY);
    } else if (has_room(tree, at->dir)) {
        put_be64(row + PIN_ZXID, apply->zxid);
        put_be64(row + PIN_TIME, (uint64_t)apply->now_ns);
    } else {
        return ERR_LIMIT;
    }
    put_be64(row + PIN_KEY, apply->who.key);
    memcpy(row + PIN_ONLY, only.data, only.len);
    row_put(tree, &key, row, PIN_ONLY + only.len);
    return ERR_OK;
}

enum err tree_rollout(struct apply *apply, const void *message)
{
    const Wire__RolloutOp *op = message;
    struct tree *tree = apply->tree;
    struct watched_path at;
    enum err err = watched_path_find(apply, op->at, ACCESS_WRITE, &at);

    if (err != ERR_OK) {
        return err;
    }
    const struct row_key key = key_of_pin(&at);
    if (op->only.len != 0) {
        err = pin_set(apply, &at, op->only);
    } else if (row_get(tree, &key, &tree->scratch.value)) {
        row_remove(tree, &key);
    } else {
        return ERR_OK; /* No host needs to be woken. */
    }
    if (err == ERR_OK) {
        apply->out->pin_path = tree_event_name(
            tree, (struct node_name){.len = op->at->path.len, .bytes = op->at->path.data});
    }
    return err;
}
