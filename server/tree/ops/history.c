/* SPDX-License-Identifier: Apache-2.0
 *
 * The operation that sets the history of a directory, and the work for histories at the end of each entry.
 * nodes/history.c states the invariants.
 */
#include "server/tree/ops/history.h"
#include "server/tree/ops/history_expire.h"
#include "server/tree/ops/operation.h"
#include "server/tree/rollout/watched.h"
#include "server/tree/update/history_journal.h"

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
        omap_put(names, ino, sizeof(ino), left, sizeof(left));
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
 * it at the old path. So every node that changed after since_zxid is hidden too. Fails with ERR_SUBTREE_FULL if the subtree is
 * too large. Fails with ERR_CROSS_HISTORY if a file also has a name outside the subtree. */
static enum err separate_subtree(struct tree *tree, uint64_t dir, const struct history *outer)
{
    struct walk walk = {.tree = tree,
                        .since_zxid = outer != NULL ? outer->state.since_zxid : UINT64_MAX,
                        .names = omap_new()};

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
        return ERR_HISTORIES_FULL;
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
        history = history_insert(&tree->histories, attr->ino);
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

/* Agents report to the history of their path, so they must notice when it passes to another one. */
static enum err change_setting(struct apply *apply, const struct node_attr *attr,
                               const Wire__HistoryOp *op)
{
    struct tree *tree = apply->tree;
    const struct watched_path dir = {.dir = attr->ino};
    const struct history *history = history_of_dir(tree, dir.dir);
    uint64_t before = history != NULL ? history->state.ino : UINT64_MAX;
    enum err err = op->action == WIRE__HISTORY_ACTION__HISTORY_INHERIT ? inherit(apply, attr)
                                                                       : set(apply, attr, op);

    if (err != ERR_OK || before == UINT64_MAX || tree->feature_level < FEATURE_KNOWN_HOSTS) {
        return err;
    }
    history = history_of_dir(tree, dir.dir);
    if (history != NULL && history->state.ino != before) {
        pins_wake_hosts(apply, &dir);
    }
    return ERR_OK;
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
    return change_setting(apply, attr, op);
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
