/* SPDX-License-Identifier: Apache-2.0
 *
 * Collects the public changes of a history, and merges the steps of each save into one line.
 */
#include "server/http/public_log.h"

#include <stdlib.h>
#include <string.h>

#include "common/node/deploy_log.h"
#include "common/node/versions.h"
#include "server/http/answer.h"

#define SCANS_MAX 4u /* one call of tree_history_log reads only a few hundred entries */

enum err public_check_listable(struct tree *tree, const uint8_t *path, size_t len, uint64_t zxid)
{
    const struct tree_address at = {.path = path, .path_len = len != 0 ? len : 1, .zxid = zxid};
    const struct tree_identity who = anonymous();
    struct node_attr attr;
    bool is_end = false;

    return tree_children(tree, &at, &who, /* past the last child */ UINT64_MAX, NULL, NULL, &attr,
                         &is_end);
}

/* Appends the absolute path of a change and returns its length. Appends nothing if the path is hidden. */
static size_t add_path(const struct public_log *log, struct node_name below, uint64_t zxid,
                       struct buffer *text)
{
    size_t begin = text->len;

    buffer_append(text, log->dir.bytes, log->dir.len);
    buffer_append(text, below.bytes, below.len);
    if (text->len == begin) {
        buffer_append_u8(text, '/');
    }
    const uint8_t *path = text->data + begin;
    size_t len = text->len - begin;
    size_t dir_len = below.len != 0 ? (size_t)((uint8_t *)memrchr(path, '/', len) - path) : len;
    if (public_check_listable(log->tree, path, dir_len, 0) != ERR_ACCESS &&
        (public_check_listable(log->tree, path, dir_len, zxid) == ERR_OK ||
         public_check_listable(log->tree, path, dir_len, zxid - 1) == ERR_OK)) {
        return len;
    }
    text->len = begin;
    return 0;
}

static bool has_room(const struct public_log *log)
{
    return log->count < PUBLIC_LOG_CHANGES_MAX && log->examined < PUBLIC_LOG_EXAMINED_MAX;
}

/* A rename with one hidden path becomes a removal or a creation. */
static bool add_change(void *arg, const struct tree_logged *logged)
{
    struct public_log *log = arg;
    struct buffer *text = &log->texts[log->count];
    bool is_rename = logged->kind == CHANGE_RENAMED;
    size_t len = add_path(log, logged->path, logged->zxid, text);
    size_t to_len = is_rename ? add_path(log, logged->to_path, logged->zxid, text) : 0;
    /* A zero byte and the writer's key may follow the text (writer.h). */
    size_t writer_len = strnlen((const char *)logged->writer.bytes, logged->writer.len);

    if (text->len != 0) {
        buffer_append(text, logged->writer.bytes, writer_len);
        buffer_append(text, logged->note.bytes, logged->note.len);
        Wire__LoggedChange *change = &log->changes[log->count++];
        *change = *WIRE(
            LoggedChange, logged_change, .zxid = logged->zxid, .time_ns = logged->time_ns,
            .kind = (Wire__EventKind)logged->kind, .node_kind = (Wire__Kind)logged->node_kind,
            .path = wire_bytes(text->data, len), .to_path = wire_bytes(text->data + len, to_len),
            .writer = wire_bytes(text->data + len + to_len, writer_len),
            .note = wire_bytes(text->data + len + to_len + writer_len, logged->note.len),
            .data_bytes = logged->data_bytes, .replaced = logged->replaced,
            .exchanged = logged->exchanged, .permissions = logged->permissions);
        if (is_rename && (len == 0 || to_len == 0)) {
            change->kind = len != 0 && !logged->exchanged ? WIRE__EVENT_KIND__EVENT_REMOVED
                                                          : WIRE__EVENT_KIND__EVENT_CREATED;
            change->path = wire_bytes(text->data, len + to_len);
        }
    } else {
        buffer_done(text);
    }
    log->examined++;
    return has_room(log);
}

/* The history lists the newest log entry first, but the changes of one entry oldest first. */
static void order_newest_first(const struct public_log *log, const char *scope,
                               struct log_change *out)
{
    for (size_t begin = 0, end = 0; begin < log->count; begin = end) {
        while (end < log->count && log->changes[end].zxid == log->changes[begin].zxid) {
            end++;
        }
        for (size_t i = begin; i < end; i++) {
            out[i] = (struct log_change){&log->changes[begin + end - 1 - i], scope};
        }
    }
}

/* Returns the part of an absolute path below the directory of its history. */
static struct node_name path_below(const struct buffer *path, size_t dir_len)
{
    return (struct node_name){.len = path->len > 1 ? path->len - dir_len : 0,
                              .bytes = path->data + dir_len};
}

enum err public_log_read(struct tree *tree, const struct buffer *path, struct public_log *out)
{
    const struct tree_identity who = anonymous();
    struct tree_log_cursor cursor = {.zxid = UINT64_MAX};
    struct log_change changes[PUBLIC_LOG_CHANGES_MAX];
    struct tree_history history;
    size_t dir_len = 0;

    TRY(tree_history_find(tree, (struct node_name){.len = path->len, .bytes = path->data}, &who,
                          &history, &dir_len));
    const struct node_name below = path_below(path, dir_len);
    out->tree = tree;
    out->dir = (struct node_name){.len = dir_len, .bytes = path->data};
    for (unsigned i = 0; i < SCANS_MAX && !out->is_complete && has_room(out); i++) {
        out->is_complete = tree_history_log(tree, &history, below, &cursor, add_change, out);
    }
    order_newest_first(out, (const char *)path->data, changes);
    out->lines = log_lines_make(changes, out->count, /* joins */ true, &out->line_count);
    if (!out->is_complete && out->line_count > 1) {
        /* The oldest line might lack the first steps of its save. */
        memmove(out->lines, out->lines + 1, --out->line_count * sizeof *out->lines);
    }
    return ERR_OK;
}

void public_log_done(struct public_log *log)
{
    for (size_t i = 0; i < log->count; i++) {
        buffer_done(&log->texts[i]);
    }
    free(log->lines);
}

json_t *public_log_line_json(const struct log_line *line)
{
    static const char *const events[] = {
        [LOG_LINE_CREATED] = "created",
        [LOG_LINE_CHANGED] = "written",
        [LOG_LINE_REPLACED] = "replaced",
        [LOG_LINE_PERMISSIONS] = "permissions set",
        [LOG_LINE_ATTRIBUTE] = "attribute set",
        [LOG_LINE_REMOVED] = "removed",
        [LOG_LINE_RENAMED] = "renamed",
        [LOG_LINE_EXCHANGED] = "exchanged",
        [LOG_LINE_TEMPORARY] = "created and removed",
    };
    const Wire__LoggedChange *last = line->last;
    bool has_target = line->kind == LOG_LINE_RENAMED || line->kind == LOG_LINE_EXCHANGED;

    return json_pack("{s:I, s:I, s:o, s:s, s:o, s:o*, s:o*}", "zxid", (json_int_t)last->zxid,
                     "time_ms", (json_int_t)(last->time_ns / 1000000), "writer",
                     json_of_name(last->writer.data, last->writer.len), "event", events[line->kind],
                     "path", json_of_name(line->path.data, line->path.len), "to",
                     has_target ? json_of_name(line->other.data, line->other.len) : NULL, "note",
                     last->note.len != 0 ? json_of_name(last->note.data, last->note.len) : NULL);
}

json_t *public_log_failure_json(const struct public_log *log)
{
    struct failed_deploy failed = {.rollback = NULL};

    for (size_t i = 0; i < log->count; i++) {
        deploy_log_search(&failed, &log->changes[i]);
    }
    const Wire__LoggedChange *rollback = failed.rollback;
    if (rollback == NULL) {
        return json_null();
    }
    return json_pack("{s:I, s:I, s:o, s:b}", "undo_zxid", (json_int_t)rollback->zxid, "time_ms",
                     (json_int_t)(rollback->time_ns / 1000000), "note",
                     json_of_name(rollback->note.data, rollback->note.len), "latest",
                     !failed.has_later_deploy);
}

/* ---- the versions that hosts run ---- */

struct finder {
    struct public_log log; /* only for add_path */
    struct tree_history history;
    struct node_name below;
    struct version_change found;
    size_t reads;
};

/* Looks for a public change in the first entry. */
static bool take_change(void *arg, const struct tree_logged *logged)
{
    struct finder *finder = arg;
    struct buffer path = {0};

    if (logged->zxid < finder->found.zxid) {
        return false;
    }
    finder->found.zxid = logged->zxid;
    bool is_public = add_path(&finder->log, logged->path, logged->zxid, &path) != 0;
    buffer_done(&path);
    if (is_public) {
        size_t writer_len = strnlen((const char *)logged->writer.bytes, logged->writer.len);
        finder->found = versions_change_of(
            WIRE(LoggedChange, logged_change, .zxid = logged->zxid, .time_ns = logged->time_ns,
                 .writer = wire_bytes(logged->writer.bytes, writer_len),
                 .note = wire_bytes(logged->note.bytes, logged->note.len),
                 .stop_cause = wire_bytes(logged->stop_cause.bytes, logged->stop_cause.len)));
    }
    return !is_public && ++finder->log.examined < PUBLIC_LOG_CHANGES_MAX;
}

static struct version_change find_change(void *arg, uint64_t zxid)
{
    struct finder *finder = arg;
    struct tree_log_cursor cursor = {.zxid = zxid};

    finder->found = (struct version_change){.zxid = 0};
    finder->log.examined = 0;
    (void)tree_history_log(finder->log.tree, &finder->history, finder->below, &cursor, take_change,
                           finder);
    finder->reads += 1 + finder->log.examined;
    return finder->found;
}

static json_t *text_json(const char *text)
{
    return json_of_name((const uint8_t *)text, strlen(text));
}

static json_t *version_json(const struct running_version *version)
{
    const struct version_change *change = &version->change;
    const struct version_change *restored = &version->restored;

    return json_pack("{s:I, s:I, s:I, s:I, s:o, s:o}", "hosts", (json_int_t)version->hosts, "zxid",
                     (json_int_t)change->zxid, "time_ms", (json_int_t)(change->time_ns / 1000000),
                     "restores_zxid", (json_int_t)restored->zxid, "note",
                     text_json(restored->zxid != 0 ? restored->note : change->note), "stop_cause",
                     text_json(change->stop_cause));
}

json_t *public_log_versions_json(struct tree *tree, const struct buffer *path, uint64_t *zxids,
                                 size_t count, size_t *reads)
{
    const struct tree_identity who = anonymous();
    struct finder finder = {.log = {.tree = tree, .dir.bytes = path->data}};
    struct versions versions = {.count = 0};
    json_t *list = json_array();

    if (tree_history_find(tree, (struct node_name){.len = path->len, .bytes = path->data}, &who,
                          &finder.history, &finder.log.dir.len) == ERR_OK) {
        finder.below = path_below(path, finder.log.dir.len);
        versions_list(zxids, count, find_change, &finder, &versions);
    }
    for (size_t i = 0; i < versions.count; i++) {
        (void)json_array_append_new(list, version_json(&versions.items[i]));
    }
    *reads += finder.reads;
    return list;
}
