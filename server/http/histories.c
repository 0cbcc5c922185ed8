/* SPDX-License-Identifier: Apache-2.0
 *
 * Reports on the directories that have a history. /histories?after=COOKIE lists them with their latest changes, and the
 * metrics show their sizes. A change is shown only if anonymous clients had permission to list its directory when the
 * change was made. They must also still have access to the directory.
 */
#include <stdlib.h>
#include <string.h>

#include "common/prometheus.h"
#include "server/base/state.h"
#include "server/http/answer.h"
#include "server/tree/nodes/history.h"

#define CHANGES_SHOWN    8u  /* changes shown per history */
#define CHANGES_EXAMINED 16u /* changes examined per history, including hidden ones */
/* Approximate limit on the work for one reply. The work is the number of histories and changes examined. */
#define REPLY_WORK_MAX 48u

/* The last changes of one history. */
struct listing {
    struct tree *tree;
    /* The absolute path of a change. Its first dir_len bytes are the path of the history's directory; dir_len is 0 for
     * the root. */
    struct buffer path;
    size_t dir_len;
    size_t examined;
    json_t *changes;
};

/* Checks that an anonymous client may list the directory as of `zxid`; 0 means now. */
static enum err check_listable(struct tree *tree, const uint8_t *path, size_t len, uint64_t zxid)
{
    const struct tree_address at = {.path = path, .path_len = len != 0 ? len : 1, .zxid = zxid};
    const struct tree_identity who = anonymous();
    struct node_attr attr;
    bool is_end = false;

    return tree_children(tree, &at, &who, /* past the last child */ UINT64_MAX, NULL, NULL, &attr,
                         &is_end);
}

/* Gets the path of a directory. Returns false if an anonymous client is not allowed to list the directory. */
static bool find_public_path(struct replica *replica, uint64_t ino, struct buffer *out)
{
    return !replica->options.hides_tree && tree_path(replica->tree, ino, out) == ERR_OK &&
           check_listable(replica->tree, out->data, out->len, 0) == ERR_OK;
}

/* Returns the absolute path of a change, or NULL if the path is hidden. */
static json_t *path_json(struct listing *listing, struct node_name below, uint64_t zxid)
{
    struct buffer *path = &listing->path;

    path->len = listing->dir_len;
    if (buffer_append(path, below.bytes, below.len) != ERR_OK ||
        buffer_append(path, "/", path->len == 0 ? 1 : 0) != ERR_OK) {
        return NULL;
    }
    const uint8_t *slash = memrchr(path->data, '/', path->len);
    size_t len = below.len != 0 ? (size_t)(slash - path->data) : path->len;
    bool is_shown = check_listable(listing->tree, path->data, len, 0) != ERR_ACCESS &&
                    (check_listable(listing->tree, path->data, len, zxid) == ERR_OK ||
                     check_listable(listing->tree, path->data, len, zxid - 1) == ERR_OK);
    return is_shown ? json_of_name(path->data, path->len) : NULL;
}

static const char *event_of(const struct tree_logged *change)
{
    switch (change->kind) {
    case CHANGE_CREATED:
        return "created";
    case CHANGE_DATA:
        return "written";
    case CHANGE_ATTR:
        return change->rights ? "rights set" : "attribute set";
    case CHANGE_REMOVED:
        return "removed";
    case CHANGE_RENAMED:
        return change->exchanged ? "exchanged" : "renamed";
    }
    return "changed";
}

static bool add_change(void *arg, const struct tree_logged *change)
{
    struct listing *listing = arg;
    bool is_rename = change->kind == CHANGE_RENAMED;
    json_t *path = path_json(listing, change->path, change->zxid);
    json_t *to = is_rename ? path_json(listing, change->to_path, change->zxid) : NULL;
    /* A zero byte and the writer's key may follow the text (writer.h). */
    size_t writer_len = strnlen((const char *)change->writer.bytes, change->writer.len);

    if (path != NULL || to != NULL) {
        json_t *json = json_pack("{s:I, s:I, s:o, s:s, s:o?}", "zxid", (json_int_t)change->zxid,
                                 "time_ms", (json_int_t)(change->time_ns / 1000000), "writer",
                                 json_of_name(change->writer.bytes, writer_len), "event",
                                 event_of(change), "path", path);
        if (is_rename) {
            (void)json_object_set_new(json, "to", to != NULL ? to : json_null());
        }
        (void)json_array_append_new(listing->changes, json);
    }
    return ++listing->examined < CHANGES_EXAMINED &&
           json_array_size(listing->changes) < CHANGES_SHOWN;
}

/* Appends a history to the list, unless its directory is hidden. Returns the number of changes examined. */
static size_t add_history(struct replica *replica, const struct tree_history *history, json_t *list)
{
    struct listing listing = {.tree = replica->tree};
    struct tree_log_cursor cursor = {.zxid = UINT64_MAX};

    if (find_public_path(replica, history->ino, &listing.path)) {
        listing.dir_len = history->ino != ROOT_INO ? listing.path.len : 0;
        listing.changes = json_array();
        json_t *path = json_of_name(listing.path.data, listing.path.len);
        (void)tree_history_log(replica->tree, history, (struct node_name){0, (const uint8_t *)""},
                               &cursor, add_change, &listing);
        (void)json_array_append_new(
            list, json_pack("{s:o, s:I, s:f, s:I, s:o}", "path", path, "bytes",
                            (json_int_t)history->bytes, "bytes_max", (double)history->bytes_max,
                            "since_ms", (json_int_t)(history->since_ns / 1000000), "changes",
                            listing.changes));
    }
    buffer_done(&listing.path);
    return listing.examined;
}

enum err answer_histories(const struct question *question, struct answer *answer)
{
    const char *after = question->argument(question, "after");
    uint64_t ino = after != NULL ? strtoull(after, NULL, 10) : 0;
    json_t *list = json_array();
    json_t *json = json_pack("{s:O}", "histories", list);
    struct tree_history history;

    for (size_t work = 0; tree_history_next(question->replica->tree, ino, &history); work++) {
        if (work >= REPLY_WORK_MAX) {
            (void)json_object_set_new(json, "after", json_integer((json_int_t)ino));
            break;
        }
        work += add_history(question->replica, &history, list);
        ino = history.ino + 1;
    }
    json_decref(list);
    return answer_json(answer, json);
}

enum err histories_metrics(struct replica *replica, struct buffer *out)
{
    struct tree_history history;
    struct buffer path = {0};
    uint64_t hidden_bytes = 0;
    enum err err =
        prometheus_head(out, "history_bytes", "gauge", "bytes used by the history of a directory");

    for (uint64_t ino = 0; err == ERR_OK && tree_history_next(replica->tree, ino, &history);
         ino = history.ino + 1) {
        if (find_public_path(replica, history.ino, &path)) {
            json_t *name = json_of_name(path.data, path.len);
            err = metric_of_path(out, "history_bytes", name, NULL, history.bytes);
            json_decref(name);
        } else {
            hidden_bytes += history.bytes;
        }
    }
    buffer_done(&path);
    if (err == ERR_OK && hidden_bytes != 0) {
        err = metric_of_path(out, "history_bytes", NULL, NULL, hidden_bytes);
    }
    return err;
}
