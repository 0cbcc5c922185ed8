/* SPDX-License-Identifier: Apache-2.0
 *
 * The history settings of directories. The nearest setting at or above a node applies to it. All settings are in
 * memory, so a tree without histories pays nothing.
 *
 * Invariants:
 *   1. Between two entries, tree->histories.settings equal the 'C' rows.
 *   2. No rename moves a node to another history, and all names of a file belong to the same one.
 *   3. A history does not show a subdirectory that has its own setting, not even in earlier states.
 */
#include "common/node/path.h"
#include "server/tree/tree_internal.h"

#define SETTING_FORMAT    1u
#define SETTING_ROW_BYTES 106u

static const struct row_field setting_fields[] = {
    ROW_FIELD(history, state.keep_ms, 8),  ROW_FIELD(history, state.bytes_max, 8),
    ROW_FIELD(history, state.bytes, 8),    ROW_FIELD(history, state.since_zxid, 8),
    ROW_FIELD(history, state.since_ns, 8), ROW_FIELD(history, start_zxid, 8),
    ROW_FIELD(history, oldest_zxid, 8),    ROW_FIELD(history, newest_zxid, 8),
    ROW_FIELD(history, due_zxid, 8),       ROW_FIELD(history, tick_zxid, 8),
    ROW_FIELD(history, tick_ms, 8),        ROW_FIELD(history, oldest_tick_ms, 8),
    ROW_FIELD(history, drops_reports, 8),  {0},
};

/* ---- rows, and the settings in memory ---- */

static bool load_one(void *arg, const struct row *row)
{
    struct histories *all = arg;
    struct history *history = &all->settings[all->count];

    CHECK(row->key_len == 9 && row->value_len == SETTING_ROW_BYTES &&
          row->value[0] == SETTING_FORMAT);
    CHECK_OP(all->count, <, HISTORIES_MAX);
    *history = (struct history){
        .state = {.ino = get_be64(row->key + 1), .is_on = row->value[1] == STATE_ON},
        .is_removed = row->value[1] == STATE_REMOVED};
    fields_decode(setting_fields, row->value + 2, row->value_len - 2, history);
    all->count++;
    all->on_count += history->state.is_on;
    return true;
}

void histories_load(struct tree *tree)
{
    row_scan(tree, key_of(HISTORY_ROW, 0), 1, load_one, &tree->histories);
}

/* The index of this ino's setting, or the index at which it would be inserted. */
static size_t position(const struct histories *all, uint64_t ino)
{
    size_t low = 0;
    size_t high = all->count;

    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (all->settings[middle].state.ino < ino) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

struct history *history_get(struct tree *tree, uint64_t ino)
{
    struct histories *all = &tree->histories;
    size_t at = position(all, ino);

    return at < all->count && all->settings[at].state.ino == ino ? &all->settings[at] : NULL;
}

struct history *history_insert(struct histories *all, uint64_t ino)
{
    size_t at = position(all, ino);
    struct history *history = &all->settings[at];

    CHECK_OP(all->count, <, HISTORIES_MAX);
    memmove(history + 1, history, (all->count - at) * sizeof(*history));
    all->count++;
    *history = (struct history){.state.ino = ino, .is_removed = true, .oldest_tick_ms = NO_TICK};
    return history;
}

void history_store(struct tree *tree, struct history *history)
{
    struct histories *all = &tree->histories;
    struct row_key key = key_of(HISTORY_ROW, history->state.ino);
    uint8_t row[SETTING_ROW_BYTES] = {SETTING_FORMAT, STATE_NONE};

    CHECK(tree->draft == NULL);
    if (history->is_removed && history->oldest_zxid == 0 && history->oldest_tick_ms == NO_TICK &&
        history->drops_reports == 0) {
        row_remove(tree, key);
        all->count--;
        memmove(history, history + 1,
                (size_t)(all->settings + all->count - history) * sizeof(*history));
        return;
    }
    if (history->state.is_on || history->is_removed) {
        row[1] = history->state.is_on ? STATE_ON : STATE_REMOVED;
    }
    fields_encode(setting_fields, history, row + 2);
    row_put(tree, key, row, sizeof(row));
}

/* ---- the setting that applies ---- */

bool tree_has_histories(const struct tree *tree)
{
    return tree->histories.on_count != 0;
}

uint64_t tree_histories_bytes(const struct tree *tree)
{
    uint64_t bytes = 0;

    for (size_t i = 0; i < tree->histories.count; i++) {
        bytes += tree->histories.settings[i].state.bytes;
    }
    return bytes;
}

bool tree_history_next(const struct tree *tree, uint64_t ino, struct tree_history *out)
{
    const struct histories *all = &tree->histories;

    for (size_t at = position(all, ino); at < all->count; at++) {
        if (all->settings[at].state.is_on) {
            *out = all->settings[at].state;
            return true;
        }
    }
    return false;
}

bool tree_history_is_short(const struct tree *tree, uint64_t ino, int64_t now_ns)
{
    const struct history *history = &tree->histories.settings[position(&tree->histories, ino)];
    const struct tree_history *state = &history->state;

    return state->since_zxid > history->start_zxid && state->bytes > state->bytes_max / 2 &&
           (now_ns - state->since_ns) / 1000000 < (int64_t)(state->keep_ms / 10);
}

bool history_has_setting(struct tree *tree, uint64_t ino)
{
    const struct history *history = history_get(tree, ino);

    return history != NULL && !history->is_removed;
}

/* This function does not use node_parent, which overwrites tree->scratch.value. The reason is that any row write can
 * call this function, and the writer might still need that buffer. */
struct history *history_of_dir(struct tree *tree, uint64_t dir)
{
    struct buffer *row = &tree->histories.row;

    if (!tree_has_histories(tree)) {
        return NULL;
    }
    for (uint64_t steps = 0; !history_has_setting(tree, dir); steps++) {
        if (dir == ROOT_INO) {
            return NULL;
        }
        CHECK_OP(steps, <=, tree->node_count);
        CHECK(row_get(tree, key_of(PATH_ROW, dir), row) && row->len > 8);
        dir = get_be64(row->data);
    }
    struct history *history = history_get(tree, dir);
    CHECK(history != NULL);
    return history->state.is_on ? history : NULL;
}

enum err history_check_move(struct tree *tree, uint64_t from_dir, uint64_t to_dir)
{
    return from_dir == to_dir || history_of_dir(tree, from_dir) == history_of_dir(tree, to_dir)
               ? ERR_OK
               : ERR_CROSS_HISTORY;
}

enum err history_check_removal(struct tree *tree, uint64_t ino)
{
    const struct history *history = history_get(tree, ino);

    return history != NULL && history->state.is_on ? ERR_HAS_HISTORY : ERR_OK;
}

enum err history_find(struct tree *tree, const struct tree_address *at,
                      const struct tree_identity *who, struct place *place, struct history **out,
                      size_t *out_dir_len)
{
    struct node_name name = {.bytes = at->path};
    size_t offset = 0;
    enum err err =
        place_check_path(tree, name_of(at->path, at->path_len), tree_name_bytes_max(tree));

    *out = NULL;
    *out_dir_len = 0;
    if (err != ERR_OK) {
        return err;
    }
    place_load(tree, ROOT_INO, place);
    while (err == ERR_OK && place->has_node) {
        size_t len = (size_t)(name.bytes - at->path) + name.len;
        if (history_has_setting(tree, place->node->attr.ino)) {
            /* This directory has its own setting now. But as of the requested zxid, the enclosing history might have
             * had a node at this path. If so, the caller means that earlier node, and the enclosing history applies. */
            if (*out != NULL && past_has_path(tree, *out, at, *out_dir_len, len)) {
                break;
            }
            *out = history_get(tree, place->node->attr.ino);
            *out_dir_len = len;
        }
        if (!path_next_name(name_of(at->path, at->path_len), &offset, &name)) {
            break;
        }
        err = place_step(tree, who, place, name);
    }
    /* Once a history is found, ignore any error from the rest of the path. Such an error concerns the current tree. The
     * caller resolves the path again as of the requested zxid, and checks permissions then. */
    if (*out != NULL && (*out)->state.is_on) {
        return ERR_OK;
    }
    return err == ERR_ACCESS ? err : ERR_NO_HISTORY;
}

enum err tree_history_find(struct tree *tree, struct node_name path,
                           const struct tree_identity *who, struct tree_history *out,
                           size_t *out_dir_len)
{
    const struct tree_address at = {.path = path.bytes, .path_len = path.len};
    struct history *history = NULL;
    enum err err = history_find(tree, &at, who, &tree->scratch.at, &history, out_dir_len);

    *out = history != NULL ? history->state : (struct tree_history){.ino = UINT64_MAX};
    return err;
}

bool tree_is_discoverable(struct tree *tree, const struct tree_address *at,
                          const struct tree_identity *who, struct node_name known)
{
    struct place *place = &tree->scratch.at;
    struct node_name name;
    size_t offset = 0;
    enum err err = ERR_OK;

    if (at->zxid != 0) {
        err = past_enter(tree, at, who, place, &offset);
    } else {
        place_load(tree, ROOT_INO, place);
    }
    while (err == ERR_OK && place->has_node &&
           path_next_name(name_of(at->path, at->path_len), &offset, &name)) {
        if (!path_is_within(known.bytes, known.len, at->path, offset)) {
            err = access_check(tree, &place->node->attr, who, ACCESS_READ);
        }
        if (err == ERR_OK) {
            err = place_step(tree, who, place, name);
        }
    }
    return err == ERR_OK || err == ERR_NOT_DIR;
}
