/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps the newest change of each watched path. See rollout/watched.h.
 *
 * Invariants:
 *   1. From FEATURE_ROLLOUTS on, a path has a 'Y' 'w' row exactly while it has reports.
 *   2. tree->watched equals these rows, keys included. So a change that nobody watches reads no row of them.
 *   3. A change counts for a path only if a recursive watch of the path gets it (server/native/feed.c). Otherwise the
 *      hosts would be expected to report on a change that they never hear of.
 */
#include "server/tree/rollout/watched.h"

#include "common/base/array.h"

#define KEY_HEAD_BYTES 10u /* 'Y' 'w' be64(directory) */
#define ROW_BYTES      32u

static const struct row_field watched_fields[] = {ROW_FIELD(watched, reports, 8),
                                                  ROW_FIELD(watched, zxid, 8),
                                                  ROW_FIELD(watched, near_zxid, 8),
                                                  ROW_FIELD(watched, pin_zxid, 8),
                                                  {0}};

struct watched_key {
    size_t len;
    uint8_t bytes[KEY_HEAD_BYTES + WATCHED_PATH_BYTES_MAX + 1]; /* with room for a slash */
};

/* ---- rows ---- */

/* Returns false if the path is too long to have a report. */
static bool key_make(const struct watched_path *at, struct watched_key *out)
{
    if (at->path.len > WATCHED_PATH_BYTES_MAX) {
        return false;
    }
    out->bytes[0] = 'Y';
    out->bytes[1] = 'w';
    put_be64(out->bytes + 2, at->dir);
    if (at->path.len != 0) {
        memcpy(out->bytes + KEY_HEAD_BYTES, at->path.bytes, at->path.len);
    }
    out->len = KEY_HEAD_BYTES + at->path.len;
    return true;
}

static bool load_one(void *arg, const struct row *row)
{
    CHECK(row->value_len == ROW_BYTES);
    omap_put(arg, row->key, row->key_len, row->value, row->value_len);
    return true;
}

void watched_load(struct tree *tree)
{
    tree->watched = omap_new();
    row_scan(tree, (struct row_key){.len = 2, .bytes = "Yw"}, 2, load_one, tree->watched);
}

static bool load(const struct tree *tree, const struct watched_key *key, struct watched *out)
{
    const struct omap_entry *row = omap_get(tree->watched, key->bytes, key->len);

    *out = (struct watched){.reports = 0};
    if (row != NULL) {
        fields_decode(watched_fields, row->value, row->value_len, out);
    }
    return row != NULL;
}

static void store(struct tree *tree, const struct watched_key *key, const struct watched *watched)
{
    uint8_t row[ROW_BYTES];

    CHECK(tree->draft == NULL);
    if (watched->reports == 0) {
        omap_remove(tree->watched, key->bytes, key->len);
        row_remove(tree, key_of_bytes(key->bytes, key->len));
        return;
    }
    fields_encode(watched_fields, watched, row);
    omap_put(tree->watched, key->bytes, key->len, row, sizeof row);
    row_put(tree, key_of_bytes(key->bytes, key->len), row, sizeof row);
}

bool watched_get(struct tree *tree, const struct watched_path *at, struct watched *out)
{
    const struct history *history = history_get(tree, at->dir);
    struct watched_key key;

    *out = (struct watched){.reports = 0};
    if (history == NULL || !history->state.is_on || !key_make(at, &key) || !load(tree, &key, out)) {
        return false;
    }
    /* The row can be left over from an earlier history of the directory, and lack the changes in between. */
    out->zxid = MAX(out->zxid, history->start_zxid);
    out->near_zxid = MAX(out->near_zxid, history->start_zxid);
    return true;
}

void watched_ref(struct tree *tree, const struct watched_path *at)
{
    struct watched_key key;
    struct watched watched;

    if (tree->feature_level < FEATURE_ROLLOUTS) {
        return;
    }
    CHECK(key_make(at, &key));
    const struct history *history = history_get(tree, at->dir);
    if (!load(tree, &key, &watched) && history != NULL) {
        watched.zxid = tree_history_newest(tree, &history->state, at->path);
        watched.near_zxid = watched.zxid;
    }
    watched.reports++;
    store(tree, &key, &watched);
}

void watched_unref(struct tree *tree, const struct watched_path *at)
{
    struct watched_key key;
    struct watched watched;

    if (tree->feature_level >= FEATURE_ROLLOUTS) {
        CHECK(key_make(at, &key) && load(tree, &key, &watched));
        watched.reports--;
        store(tree, &key, &watched);
    }
}

/* ---- changes ---- */

enum event {
    EVENT_CHANGE, /* concerns the watches at and above its path */
    EVENT_RENAME, /* also concerns the watches below its path */
    EVENT_PIN,    /* concerns the same watches as a rename */
};

/* A history at or above a directory. */
struct level {
    uint64_t dir;
    size_t len; /* bytes of the path from `dir` down to that directory */
};

/* Records the events of one entry. Most of them are in the same directory, so its place in the tree is remembered. */
struct notes {
    struct tree *tree;
    uint64_t dir;               /* UINT64_MAX before the first event */
    ARRAY(struct level) levels; /* for each history at or above `dir`; empty if `dir` is gone */
    size_t dir_len;
    struct buffer
        path; /* the absolute path of `dir` (dir_len bytes), then the rest of an event's path */
};

static void touch(struct tree *tree, const struct watched_key *key, enum event event, bool is_near)
{
    struct watched before;

    if (!load(tree, key, &before)) {
        return;
    }
    struct watched after = before;
    if (event == EVENT_PIN) {
        after.pin_zxid = tree->index;
    } else {
        after.zxid = tree->index;
        after.near_zxid = is_near ? tree->index : after.near_zxid;
    }
    if (memcmp(&before, &after, sizeof after) != 0) {
        store(tree, key, &after);
    }
}

static void touch_at_and_above(struct tree *tree, struct watched_path at, enum event event)
{
    struct watched_key key;

    for (size_t depth = 0;; depth++) {
        if (key_make(&at, &key)) {
            touch(tree, &key, event, /* is_near */ depth <= 1);
        }
        if (at.path.len == 0) {
            return;
        }
        at.path.len =
            (size_t)((const uint8_t *)memrchr(at.path.bytes, '/', at.path.len) - at.path.bytes);
    }
}

static void touch_below(struct tree *tree, const struct watched_path *at, enum event event)
{
    struct watched_key top;

    if (!key_make(at, &top)) {
        return;
    }
    top.bytes[top.len++] = '/';
    for (struct watched_key key = top;;) {
        const struct omap_entry *row = omap_seek(tree->watched, key.bytes, key.len);
        if (row == NULL || row->key_len < top.len || memcmp(row->key, top.bytes, top.len) != 0) {
            return;
        }
        key.len = row->key_len;
        memcpy(key.bytes, row->key, key.len);
        touch(tree, &key, event, /* is_near */ true);
        key.bytes[key.len++] = '\0'; /* the next possible key */
    }
}

/* Finds the path of a directory, and the histories at and above it. */
static void enter(struct notes *notes, uint64_t dir)
{
    struct tree *tree = notes->tree;
    struct node_name name;

    notes->dir = dir;
    notes->levels.count = 0;
    buffer_clear(&notes->path);
    for (uint64_t steps = 0;; steps++) {
        const struct history *history = history_get(tree, dir);
        CHECK_OP(steps, <=, tree->node_count);
        if (history != NULL && history->state.is_on) {
            ARRAY_APPEND(&notes->levels, (struct level){dir, notes->path.len});
        }
        if (dir == ROOT_INO || !row_get(tree, key_of(PATH_ROW, dir), &tree->histories.row) ||
            tree->histories.row.len <= 8) {
            break;
        }
        dir = path_row_decode(&tree->histories.row, &name);
        path_prepend(&notes->path, name);
    }
    notes->dir_len = notes->path.len;
}

/* Records an event. Its path is `rest` below the directory `dir`: a name, or a path that begins with a slash. */
static void note(struct notes *notes, uint64_t dir, struct node_name rest, enum event event)
{
    struct buffer *path = &notes->path;

    if (dir != notes->dir) {
        enter(notes, dir);
    }
    path->len = notes->dir_len;
    CHECK(buffer_reserve(path, 1) != NULL); /* The root's empty path needs an address too. */
    append(path, "/", rest.len != 0 && rest.bytes[0] != '/' ? 1 : 0);
    append(path, rest.bytes, rest.len);
    for (size_t i = 0; i < notes->levels.count; i++) {
        const struct level *level = &notes->levels.items[i];
        size_t from = notes->dir_len - level->len;
        const struct watched_path at = {level->dir, name_of(path->data + from, path->len - from)};
        touch_at_and_above(notes->tree, at, event);
        if (event != EVENT_CHANGE) {
            touch_below(notes->tree, &at, event);
        }
    }
}

static void notes_done(struct notes *notes)
{
    ARRAY_DONE(&notes->levels);
    buffer_done(&notes->path);
}

/* The path in the history is preferred, because the entry might have removed the change's directory as well. If that
 * happens to a change outside a history, the removal of the directory stands for the change. */
static void note_change(struct notes *notes, const struct tree_change *change)
{
    enum event event = change->kind == CHANGE_RENAMED ? EVENT_RENAME : EVENT_CHANGE;

    if (change->is_logged) {
        note(notes, change->history, change->path, event);
    } else {
        note(notes, change->parent, change->name, event);
    }
    if (event == EVENT_RENAME && change->is_logged) {
        note(notes, change->history, change->to_path, event);
    } else if (event == EVENT_RENAME) {
        note(notes, change->to_parent, change->to_name, event);
    }
}

/* An agent installs a file that came in parts at its close. */
static bool completes_file(const struct tree *tree, const struct tree_change *change)
{
    return tree->feature_level >= FEATURE_KEPT_WRITES && change->only_finished && change->closed &&
           change->attr.data_bytes > 0;
}

void watched_note_changes(const struct apply *apply)
{
    const struct tree_output *output = &apply->tree->output;
    struct notes notes = {.tree = apply->tree, .dir = UINT64_MAX};

    if (omap_count(apply->tree->watched) == 0) {
        return;
    }
    for (size_t i = 0; i < output->change_count; i++) {
        const struct tree_change *change = &output->changes[i];
        if ((!change->only_times && !change->only_finished && !tree_change_is_count(change)) ||
            completes_file(apply->tree, change)) {
            note_change(&notes, change);
        }
    }
    notes_done(&notes);
}

void watched_note_pin(const struct apply *apply, const struct watched_path *at)
{
    struct notes notes = {.tree = apply->tree, .dir = UINT64_MAX};

    note(&notes, at->dir, at->path, EVENT_PIN);
    notes_done(&notes);
}
