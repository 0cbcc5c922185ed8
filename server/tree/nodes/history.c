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
#include "common/path.h"
#include "server/tree/ops/operation.h"
#include "server/tree/rollout/watched.h"

#define SETTING_FORMAT    1u
#define SETTING_ROW_BYTES 106u

/* A 'C' row holds a format byte, one of these states, and setting_fields. */
enum setting_state {
    STATE_ON = 1,
    STATE_NONE = 2,
    STATE_REMOVED = 3,
};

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

/* Adds a setting that has no effect yet. */
static struct history *insert(struct histories *all, uint64_t ino)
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
    enum err err = path_check((const char *)at->path, at->path_len, tree_name_bytes_max(tree));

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

/* ---- a directory gets its own setting ---- */

/* The state of a walk below a directory. The walk skips subtrees that have a setting of their own. */
struct walk {
    struct tree *tree;
    uint64_t since_zxid;   /* since_zxid of the enclosing history, or UINT64_MAX */
    struct buffer changed; /* be64 inos of the nodes that changed after since_zxid */
    struct omap *names;    /* maps be64(ino) of a hard-linked file to be64(names not yet seen) */
};

/* Counts one name of a hard-linked file. Removes the file from the map once all its names have been seen. */
static void count_name(struct omap *names, const struct node_attr *attr)
{
    uint8_t ino[8];
    uint8_t left[8];

    put_be64(ino, attr->ino);
    const struct omap_entry *known = omap_get(names, ino, sizeof(ino));
    put_be64(left, (known != NULL ? get_be64(known->value) : attr->links) - 1);
    if (get_be64(left) == 0) {
        omap_remove(names, ino, sizeof(ino));
    } else {
        CHECK(omap_put(names, ino, sizeof(ino), left, sizeof(left)) == ERR_OK);
    }
}

static bool visit_node(void *arg, const struct node_attr *attr)
{
    struct walk *walk = arg;

    if (history_has_setting(walk->tree, attr->ino)) {
        return false;
    }
    if (node_is_linked(attr)) {
        count_name(walk->names, attr);
    }
    if (attr->azxid > walk->since_zxid) {
        append_number(&walk->changed, attr->ino, 8);
    }
    return true;
}

/* Separates a subtree from `outer`, the history that has covered the subtree so far. `outer` can be NULL. From now on
 * `outer` saves no old rows of the subtree, so past states of `outer` must not show these nodes. Hiding the top
 * directory is not enough. A node might have been moved in from elsewhere in `outer`, and past states would still show
 * it at the old path. So every node that changed after since_zxid is hidden too. Fails with ERR_LIMIT if the subtree is
 * too large. Fails with ERR_CROSS_HISTORY if a file also has a name outside the subtree. */
static enum err separate_subtree(struct tree *tree, uint64_t dir, const struct history *outer)
{
    struct walk walk = {.tree = tree,
                        .since_zxid = outer != NULL ? outer->state.since_zxid : UINT64_MAX,
                        .names = omap_new()};

    CHECK(walk.names != NULL);
    enum err err = node_walk(tree, dir, visit_node, &walk);
    if (err == ERR_OK && omap_count(walk.names) != 0) {
        err = ERR_CROSS_HISTORY;
    }
    if (err == ERR_OK && outer != NULL) {
        past_hide(tree, outer, dir);
        for (size_t i = 0; i < walk.changed.len; i += 8) {
            past_hide(tree, outer, get_be64(walk.changed.data + i));
        }
    }
    omap_free(walk.names);
    buffer_done(&walk.changed);
    return err;
}

/* ---- the operation ---- */

/* Discards the past, so that the history starts at the current entry. The rows of earlier entries are removed later, in
 * batches. */
static void forget(const struct apply *apply, struct history *history)
{
    history->state.since_zxid = apply->zxid;
    history->state.since_ns = apply->now_ns;
    history->due_zxid = apply->zxid;
}

static void switch_to(const struct apply *apply, struct history *history, enum setting_state state)
{
    struct histories *all = &apply->tree->histories;
    bool is_on = state == STATE_ON;

    if (history->state.is_on != is_on) {
        forget(apply, history);
        history->start_zxid = apply->zxid;
        history->state.keep_ms = HISTORY_KEEP_MS_DEFAULT;
        history->state.bytes_max = HISTORY_BYTES_DEFAULT;
        all->on_count = is_on ? all->on_count + 1 : all->on_count - 1;
        if (!is_on) {
            pins_drop(apply->tree, history->state.ino);
        }
        history->drops_reports = !is_on && !reports_drop(apply->tree, history->state.ino);
    }
    history->state.is_on = is_on;
    history->is_removed = state == STATE_REMOVED;
}

/* Turns on the history of a directory, or excludes the directory from the history of its ancestors. */
static enum err set(const struct apply *apply, const struct node_attr *attr,
                    const Wire__HistoryOp *op)
{
    struct tree *tree = apply->tree;
    struct history *history = history_get(tree, attr->ino);
    const struct history *before = history_of_dir(tree, attr->ino);
    bool is_on = op->action == WIRE__HISTORY_ACTION__HISTORY_KEEP;

    if (attr->owner != 0 || attr->within != 0 || attr->container || attr->ttl_ms != 0) {
        return ERR_INVALID;
    }
    if (history == NULL && tree->histories.count == HISTORIES_MAX) {
        return ERR_LIMIT;
    }
    bool stays = history != NULL && !history->is_removed && history->state.is_on == is_on;
    if (!stays && pins_guard(tree, attr)) {
        return ERR_PINNED;
    }
    if (before == NULL ? is_on : before != history) {
        enum err err = separate_subtree(tree, attr->ino, before);
        if (err != ERR_OK) {
            return err;
        }
    }
    if (history == NULL) {
        history = insert(&tree->histories, attr->ino);
    }
    switch_to(apply, history, is_on ? STATE_ON : STATE_NONE);
    history->state.keep_ms = op->keep_ms != 0 ? op->keep_ms : history->state.keep_ms;
    history->state.bytes_max = op->bytes_max != 0 ? op->bytes_max : history->state.bytes_max;
    expire_batch(apply, history);
    history_store(tree, history);
    return ERR_OK;
}

/* Removes the setting of a directory, so that the enclosing history applies. Fails like separate_subtree. */
static enum err inherit(const struct apply *apply, const struct node_attr *attr)
{
    struct tree *tree = apply->tree;
    struct history *history = history_get(tree, attr->ino);

    if (history == NULL || history->is_removed) {
        return ERR_OK;
    }
    if (pins_guard(tree, attr)) {
        return ERR_PINNED;
    }
    const struct history *outer = attr->ino != ROOT_INO ? history_of_dir(tree, attr->parent) : NULL;
    if (outer != NULL) {
        /* If this subtree was excluded, it now joins the enclosing history. All names of a file must belong to one
         * history, so check that no file in the subtree also has a name outside it. */
        enum err err = history->state.is_on ? ERR_OK : separate_subtree(tree, attr->ino, NULL);
        if (err != ERR_OK) {
            return err;
        }
        past_hide(tree, outer, attr->ino);
    }
    switch_to(apply, history, STATE_REMOVED);
    history_store(tree, history);
    return ERR_OK;
}

static enum err forget_past(const struct apply *apply, uint64_t ino)
{
    struct history *history = history_get(apply->tree, ino);

    if (history == NULL || !history->state.is_on) {
        return ERR_NO_HISTORY;
    }
    forget(apply, history);
    reports_forget_output(apply->tree);
    expire_batch(apply, history);
    history_store(apply->tree, history);
    return ERR_OK;
}

bool history_is_valid(const void *message)
{
    const Wire__HistoryOp *op = message;

    return address_is_valid(op->at) && op->keep_ms <= HISTORY_KEEP_MS_MAX &&
           (op->action == WIRE__HISTORY_ACTION__HISTORY_KEEP ||
            (op->keep_ms == 0 && op->bytes_max == 0));
}

enum err tree_history_set(struct apply *apply, const void *message)
{
    const Wire__HistoryOp *op = message;
    struct place *at = &apply->tree->scratch.at;
    enum err err = place_find_wire(apply, op->at, at);

    if (err != ERR_OK) {
        return err;
    }
    const struct node_attr *attr = &at->node->attr;
    if (!apply->who.trusted && apply->who.uid != 0) {
        return ERR_PERM;
    }
    if (!node_shows_as_dir(attr) && !history_has_setting(apply->tree, attr->ino)) {
        return ERR_NOT_DIR;
    }
    if (op->action == WIRE__HISTORY_ACTION__HISTORY_FORGET) {
        return forget_past(apply, attr->ino);
    }
    return op->action == WIRE__HISTORY_ACTION__HISTORY_INHERIT ? inherit(apply, attr)
                                                               : set(apply, attr, op);
}

/* ---- the end of an entry ---- */

/* Returns the first history to which the current entry has added rows and whose ino is at least `ino`, or NULL. */
static struct history *next_changed(struct tree *tree, uint64_t ino)
{
    const struct omap *added = tree->histories.added;
    uint8_t from[8];

    put_be64(from, ino);
    const struct omap_entry *row = added != NULL ? omap_seek(added, from, sizeof(from)) : NULL;
    struct history *history = row != NULL ? history_get(tree, get_be64(row->key)) : NULL;
    CHECK(row == NULL || history != NULL);
    return history;
}

enum err histories_check_room(const struct apply *apply)
{
    for (const struct history *history = next_changed(apply->tree, ROOT_INO); history != NULL;
         history = next_changed(apply->tree, history->state.ino + 1)) {
        if (journal_bytes(apply, history) > expire_bytes_kept(history)) {
            return ERR_HISTORY_SMALL;
        }
    }
    return ERR_OK;
}

static void write_journals(const struct apply *apply)
{
    struct tree *tree = apply->tree;

    for (struct history *history = next_changed(tree, ROOT_INO); history != NULL;) {
        uint64_t ino = history->state.ino;
        journal_write(apply, history);
        if (history->state.bytes > history->state.bytes_max) {
            expire_batch(apply, history);
        }
        history_store(tree, history);
        history = next_changed(tree, ino + 1);
    }
    past_forget_added(tree);
}

void histories_end_entry(const struct apply *apply)
{
    struct tree *tree = apply->tree;

    watched_note_changes(apply);
    if (tree->histories.added != NULL) {
        write_journals(apply);
    }
    for (size_t i = 0; i < tree->output.change_count && tree->histories.count != 0; i++) {
        const struct tree_change *change = &tree->output.changes[i];
        uint64_t ino = change->replaced ? change->replaced_attr.ino : change->ino;
        if ((change->kind == CHANGE_REMOVED || change->replaced) &&
            history_has_setting(tree, ino)) {
            struct history *history = history_get(tree, ino);
            CHECK(history != NULL);
            switch_to(apply, history, STATE_REMOVED);
            history_store(tree, history);
        }
    }
}
