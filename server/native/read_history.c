/* SPDX-License-Identifier: Apache-2.0
 *
 * Answers requests that read a directory's history. A request asks for the history's setting, the state at a given
 * time, or the list of changes.
 */
#include <stdlib.h>
#include <string.h>

#include "common/base/arena.h"
#include "common/base/check.h"
#include "server/clients/writer.h"
#include "server/native/read.h"
#include "server/tree/nodes/history.h"

#define LOG_PAGE_BYTES (64u * KIB) /* bytes of paths in one page */

/* The history that applies to the path of a request. */
struct found {
    struct tree_history history;
    struct node_name dir;   /* the history's directory; empty for the root */
    struct node_name below; /* the rest of the path */
    Wire__History wire;
};

/* Finds the history setting that applies to the path, and attaches it to the answer. A setting that turns the history
 * off is attached too. */
static enum err find(struct read *read, const Wire__Address *at, struct found *out)
{
    const struct tree_history *history = &out->history;
    size_t dir_len = 0;

    if (at == NULL || at->path.len == 0) {
        return ERR_INVALID;
    }
    const struct node_name path = {.len = at->path.len, .bytes = at->path.data};
    enum err err = tree_history_find(read->tree, path, &read->who, &out->history, &dir_len);
    if (err != ERR_OK && (err != ERR_NO_HISTORY || history->ino == UINT64_MAX)) {
        return err;
    }
    out->dir = (struct node_name){.len = dir_len, .bytes = path.bytes};
    out->below = (struct node_name){.len = path.len > 1 ? path.len - dir_len : 0,
                                    .bytes = path.bytes + dir_len};
    out->wire = *WIRE(History, history, .path = wire_bytes(path.bytes, dir_len != 0 ? dir_len : 1),
                      .ino = history->ino, .none = !history->is_on);
    if (history->is_on) {
        out->wire.keep_ms = history->keep_ms;
        out->wire.bytes_max = history->bytes_max;
        out->wire.bytes = history->bytes;
        out->wire.since_zxid = history->since_zxid;
        out->wire.since_ns = history->since_ns;
    }
    read->answer.history = &out->wire;
    return err;
}

enum err read_history(struct read *read)
{
    int64_t time_ns = read->request->history->time_ns;
    struct found found;
    enum err err = find(read, read->request->history->at, &found);

    if (err == ERR_OK && time_ns != 0) {
        bool is_future =
            time_ns > read->replica->time_ns && time_ns > tree_applied_time_ns(read->tree);
        err = is_future ? ERR_HISTORY_FUTURE
                        : tree_history_zxid_at(read->tree, &found.history, time_ns,
                                               &found.wire.found_zxid);
    }
    return read_send(read, err);
}

/* ---- the log ---- */

/* A page of the log being collected. */
struct page {
    const struct read *read;
    struct found found;
    size_t count_max;
    size_t examined; /* number of changes examined, including changes hidden from the client */
    size_t bytes;
    struct obstack memory; /* holds the changes and their texts */
    size_t count;
    Wire__LoggedChange *changes[LOG_PAGE_MAX];
};

static uint8_t *copy(struct page *page, const uint8_t *bytes, size_t len)
{
    return memcpy(arena_alloc(&page->memory, len), bytes, len);
}

static ProtobufCBinaryData absolute(struct page *page, struct node_name below)
{
    struct node_name dir = page->found.dir;
    size_t len = dir.len + below.len;
    uint8_t *path = arena_alloc(&page->memory, len + 1);

    path[0] = '/';
    memcpy(path, dir.bytes, dir.len);
    memcpy(path + dir.len, below.bytes, below.len);
    page->bytes += len;
    return wire_bytes(path, len != 0 ? len : 1);
}

static bool could_list(struct page *page, ProtobufCBinaryData path, uint64_t zxid)
{
    const uint8_t *slash = memrchr(path.data, '/', path.len);
    size_t len = path.len > page->found.dir.len ? (size_t)(slash - path.data) : path.len;
    const struct tree_address at = {.path = path.data, .path_len = len > 0 ? len : 1, .zxid = zxid};
    struct node_attr attr;
    bool end = false;
    const Wire__Request *request = page->read->request;
    const struct node_name asked = {.len = request->log->at->path.len,
                                    .bytes = request->log->at->path.data};

    /* A relay names its caller, who must learn no name that the mount would hide. */
    if (request->identity != NULL &&
        !tree_is_discoverable(page->read->tree, &at, &page->read->who, asked)) {
        return false;
    }
    return tree_children(page->read->tree, &at, &page->read->who,
                         /* past the last child */ UINT64_MAX, NULL, NULL, &attr, &end) == ERR_OK;
}

/* True if the client had permission to list the parent directory of `path`, either before or after the change. If the
 * client's key is bound to a directory below `path`, *path is replaced with the path of that directory. */
static bool may_see(struct page *page, ProtobufCBinaryData *path, uint64_t zxid)
{
    const uint8_t *bytes = path->data;
    size_t len = path->len;

    if (!page->read->who.trusted && !could_list(page, *path, zxid) &&
        !could_list(page, *path, zxid - 1)) {
        return false;
    }
    if (!tree_scope_cut(page->read->tree, page->read->client->origin.key, &bytes, &len)) {
        return false;
    }
    *path = wire_bytes(copy(page, bytes, len), len);
    return true;
}

/* Hides the paths that the client is not allowed to see. A rename with one hidden path becomes a removal or a creation.
 * Returns false if all paths are hidden. */
static bool filter(struct page *page, Wire__LoggedChange *change)
{
    bool is_rename = change->kind == WIRE__EVENT_KIND__EVENT_RENAMED;
    bool sees_from = may_see(page, &change->path, change->zxid);
    bool sees_to = is_rename && may_see(page, &change->to_path, change->zxid);

    if (is_rename && sees_from != sees_to) {
        change->kind = sees_from && !change->exchanged ? WIRE__EVENT_KIND__EVENT_REMOVED
                                                       : WIRE__EVENT_KIND__EVENT_CREATED;
        change->path = sees_from ? change->path : change->to_path;
        change->to_path = wire_bytes(NULL, 0);
        change->replaced = false;
        change->exchanged = false;
    }
    return sees_from || sees_to;
}

static bool page_add(void *arg, const struct tree_logged *logged)
{
    struct page *page = arg;
    Wire__LoggedChange *change = arena_alloc(&page->memory, sizeof *change);
    const struct buffer writer = {.data = copy(page, logged->writer.bytes, logged->writer.len),
                                  .len = logged->writer.len};

    *change = *WIRE(LoggedChange, logged_change, .zxid = logged->zxid, .time_ns = logged->time_ns,
                    .writer = writer_shown(page->read->client, &writer),
                    .kind = (Wire__EventKind)logged->kind, .path = absolute(page, logged->path),
                    .ino = logged->ino, .node_kind = (Wire__Kind)logged->node_kind,
                    .data_bytes = logged->data_bytes, .mode = logged->mode, .uid = logged->uid,
                    .gid = logged->gid, .replaced = logged->replaced,
                    .exchanged = logged->exchanged, .permissions = logged->permissions);
    /* A note is hidden with its writer. */
    if (logged->note.len != 0 && change->writer.data == writer.data) {
        change->note =
            wire_bytes(copy(page, logged->note.bytes, logged->note.len), logged->note.len);
    }
    if (logged->stop_cause.len != 0 && change->writer.data == writer.data) {
        const struct node_name cause = logged->stop_cause;
        change->stop_cause = wire_bytes(copy(page, cause.bytes, cause.len), cause.len);
    }
    if (logged->kind == CHANGE_RENAMED) {
        change->to_path = absolute(page, logged->to_path);
    }
    if (filter(page, change)) {
        page->changes[page->count++] = change;
    }
    return page->count < page->count_max && ++page->examined < LOG_PAGE_MAX &&
           page->bytes < LOG_PAGE_BYTES;
}

enum err read_log(struct read *read)
{
    const Wire__LogRead *log = read->request->log;
    struct page page = {.read = read,
                        .count_max = log->count_max != 0 ? log->count_max : LOG_PAGE_MAX};
    struct tree_log_cursor cursor = {.zxid = log->zxid != 0 ? log->zxid : UINT64_MAX,
                                     .skip = log->skip};
    enum err err = find(read, log->at, &page.found);

    obstack_init(&page.memory);
    if (err == ERR_OK) {
        read->answer.end = tree_history_log(read->tree, &page.found.history, page.found.below,
                                            &cursor, page_add, &page);
        read->answer.n_changes = page.count;
        read->answer.changes = page.changes;
        read->answer.next_zxid = cursor.zxid;
        read->answer.next_skip = cursor.skip;
    }
    err = read_send(read, err);
    obstack_free(&page.memory, NULL);
    return err;
}
