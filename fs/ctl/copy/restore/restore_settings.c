/* SPDX-License-Identifier: Apache-2.0
 *
 * See restore_settings.h. The snapshot is searched parents first, so an inner setting finds the outer one in place.
 */
#include "fs/ctl/copy/restore/restore_settings.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/array.h"
#include "fs/ctl/copy/history/journal.h"
#include "fs/ctl/copy/restore/snapshot_nodes.h"
#include "fs/ctl/copy/restore/staging.h"
#include "fs/ctl/core/node.h"
#include "fs/ctl/core/subtree.h"
#include "server/tree/nodes/history.h"

static const struct tree_identity everything = {.trusted = true};

struct dir {
    uint64_t ino; /* in the snapshot */
    char *path;   /* below `from`, as in struct subtree_node; owned */
};

struct search {
    const struct restore_copy *copy;
    const char *from;
    const char *const *made;
    size_t made_count;
    ARRAY(struct dir) dirs;
    const char *parent; /* the path of the directory that is being listed */
    struct buffer path;
    bool has_failed;
};

static void add_dir(struct search *search, uint64_t ino, char *path)
{
    ARRAY_APPEND(&search->dirs, (struct dir){.ino = ino, .path = path});
}

static enum err take_child(void *arg, const char *name, const struct node_attr *attr)
{
    struct search *search = arg;

    if (saved_is_dir(attr) && !saved_is_ephemeral(attr)) {
        add_dir(search, attr->ino, xprintf("%s/%s", search->parent, name));
    }
    return ERR_OK;
}

static bool was_made(const struct search *search, const char *path)
{
    for (size_t i = 0; i < search->made_count; i++) {
        if (journal_is_within(wire_text(path), wire_text(search->made[i]))) {
            return true;
        }
    }
    return false;
}

static void warn_if_lacking(struct ctl *ctl, const char *path)
{
    Wire__Attr attr;
    uint64_t setting = 0;

    if (node_stat(ctl, AT_PATH(path, strlen(path)), &attr) == ERR_OK &&
        staging_find_setting(ctl, wire_text(path), &setting) == ERR_OK && setting != attr.ino) {
        message_warn_about(path, ERR_OK,
                           "it had a history in the snapshot, but exists and has none of its own; "
                           "turn it on with 'quorumctl history --keep TIME'");
    }
}

static void set(struct search *search, const char *path, const struct tree_history *saved)
{
    struct ctl *ctl = search->copy->ctl;
    Wire__Request *request = REQUEST_HISTORY(AT_PATH(path, strlen(path)));
    Wire__HistoryOp *op = request->op->history;

    if (saved->is_on) {
        op->keep_ms = saved->keep_ms;
        op->bytes_max = saved->bytes_max;
    } else {
        op->action = WIRE__HISTORY_ACTION__HISTORY_NONE;
    }
    enum err err = ctl_ask(ctl, request, NULL);
    if (err != ERR_OK) {
        search->has_failed = true;
        (void)ctl_fail_because(ctl, path, err,
                               "it is restored, but lacks its history setting: %s; set that with "
                               "'quorumctl history %s'",
                               err_text(err), saved->is_on ? "--keep TIME" : "--none");
    }
}

static enum err visit(struct search *search, struct dir dir)
{
    struct ctl *ctl = search->copy->ctl;
    struct tree *tree = search->copy->tree;
    struct tree_history saved = {.ino = UINT64_MAX};
    size_t dir_len = 0;

    subtree_join(search->from, dir.path, &search->path);
    const struct node_name name = {.bytes = search->path.data, .len = search->path.len};
    saved.is_on = tree_history_find(tree, name, &everything, &saved, &dir_len) == ERR_OK;
    const char *path = subtree_join(ctl_target(ctl), dir.path, &search->path);
    if (saved.ino == dir.ino && was_made(search, path)) {
        set(search, path, &saved);
    } else if (saved.ino == dir.ino && saved.is_on) {
        warn_if_lacking(ctl, path);
    }
    (void)uv_run(&ctl->loop, UV_RUN_NOWAIT); /* keeps the session alive */
    search->parent = dir.path;
    return saved_each_child(tree, dir.ino, take_child, search);
}

static enum err visit_all(struct search *search)
{
    const struct tree_address at = {.path = (const uint8_t *)search->from,
                                    .path_len = strlen(search->from)};
    struct node_attr top;

    TRY(tree_lookup(search->copy->tree, &at, &everything, &top, /* parent */ NULL));
    if (saved_is_dir(&top)) {
        add_dir(search, top.ino, xstrdup(""));
    }
    for (size_t i = 0; i < search->dirs.count; i++) {
        TRY(visit(search, search->dirs.items[i]));
    }
    return ERR_OK;
}

static void search_done(struct search *search)
{
    for (size_t i = 0; i < search->dirs.count; i++) {
        free(search->dirs.items[i].path);
    }
    ARRAY_DONE(&search->dirs);
    buffer_done(&search->path);
}

bool restore_settings(const struct restore_copy *copy, const char *from, const char *const *made,
                      size_t count)
{
    AUTO(search_done)
    struct search search = {.copy = copy, .from = from, .made = made, .made_count = count};

    return ctl_end(copy->ctl, from, visit_all(&search)) == CTL_OK && !search.has_failed;
}
