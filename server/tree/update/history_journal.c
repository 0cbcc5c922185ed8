/* SPDX-License-Identifier: Apache-2.0
 *
 * The journal of a history. For each entry, it records the time, the writer, the changes, and the keys of the rows that
 * expire with the entry. An index by path lets a reader find the changes of one file among millions.
 */
#include "server/tree/update/history_journal.h"
#include "common/node/path.h"
#include "server/tree/nodes/history_journal_row.h"
#include "server/tree/tree_internal.h"
#include "server/tree/update/event.h"

#define PART_RECORDS 64u
/* The index covers only the first INDEX_DEPTH levels of a path. For a deeper path, a reader looks up that prefix and
 * filters the changes. */
#define INDEX_DEPTH       16u
#define ITERATION_ENTRIES 256u /* entries that one call of tree_history_log examines */

enum index_kind {
    INDEX_BELOW = 'p',  /* the entry changed something at or below the path */
    INDEX_RENAME = 'r', /* the entry renamed a directory from or to the path */
};

/* ---- keys and paths ---- */

/* Builds a key of the index by path. Newer entries sort first. */
static struct row_key index_key(uint64_t dir, enum index_kind kind, struct node_name path,
                                uint64_t zxid)
{
    struct row_key key = key_of_journal(dir, (uint8_t)kind, digest_with(0, path.bytes, path.len));

    key_append(&key, ~zxid, 8);
    return key;
}

/* The first `depth` names of a path, or all that it has. */
static struct node_name path_head(struct node_name path, size_t depth)
{
    size_t len = 0;

    for (; depth > 0 && len < path.len; depth--) {
        const uint8_t *slash = memchr(path.bytes + len + 1, '/', path.len - len - 1);
        len = slash != NULL ? (size_t)(slash - path.bytes) : path.len;
    }
    return name_of(path.bytes, len);
}

static bool is_at_or_below(struct node_name path, struct node_name top)
{
    return path_is_within(path.bytes, path.len, top.bytes, top.len);
}

/* Builds the path of `name` in `dir`, relative to the directory `top`. The path is valid until the next log entry. */
static struct node_name path_below(struct tree *tree, uint64_t top, uint64_t dir,
                                   struct node_name name)
{
    struct buffer *row = &tree->histories.row;
    struct buffer path = {0};

    path_prepend(&path, name);
    while (dir != top) {
        CHECK(row_get(tree, key_of(PATH_ROW, dir), row));
        dir = path_row_decode(row, &name);
        path_prepend(&path, name);
        /* renames can make a path longer than the limit */
        path.len = MIN(path.len, tree_path_bytes_max(tree));
    }
    name = tree_event_name(tree, name_of(path.data, path.len));
    buffer_done(&path);
    return name;
}

/* ---- writing ---- */

void journal_note(struct tree *tree, struct tree_change *change)
{
    const struct history *history = past_history_of(tree, &change->attr);

    if (history == NULL) {
        return;
    }
    bool is_top = change->ino == history->state.ino;
    change->is_logged = !is_top || change->kind != CHANGE_RENAMED;
    change->history = history->state.ino;
    if (!is_top) {
        change->path = path_below(tree, change->history, change->parent, change->name);
    }
}

/* Handles the rename of a node that has no history. The replaced or exchanged node might have a history. If so, the
 * rename is logged there. */
static void note_displaced(struct tree *tree, struct tree_change *change)
{
    const struct history *history = past_history_of(tree, &change->replaced_attr);

    if (history != NULL && history->state.ino != change->replaced_attr.ino) {
        change->is_logged = true;
        change->history = history->state.ino;
        change->path = path_below(tree, change->history, change->parent, change->name);
    }
}

void journal_note_target(struct tree *tree, struct tree_change *change)
{
    if (!change->is_logged && change->attr.within == 0) {
        /* If the node has left an ephemeral directory, journal_note skipped the rename. Call it again, because the node
         * is persistent now. */
        journal_note(tree, change);
    }
    if (!change->is_logged && (change->replaced || change->exchanged)) {
        note_displaced(tree, change);
    }
    if (change->is_logged) {
        change->to_path = path_below(tree, change->history, change->to_parent, change->to_name);
    }
}

static bool is_listed(const struct tree_change *change, const struct history *history)
{
    return change->is_logged && change->history == history->state.ino && !change->only_times &&
           (change->attr.within == 0 || change->kind == CHANGE_RENAMED) &&
           !tree_change_is_count(change);
}

static void index_path(struct tree *tree, const struct history *history, struct node_name path,
                       bool moves_subtree)
{
    uint64_t dir = history->state.ino;
    struct node_name head = {.len = SIZE_MAX};

    for (size_t depth = 0; depth <= INDEX_DEPTH && head.len != path.len; depth++) {
        head = path_head(path, depth);
        past_add(tree, history, index_key(dir, INDEX_BELOW, head, tree->index), "", 0);
    }
    if (moves_subtree && head.len == path.len) {
        past_add(tree, history, index_key(dir, INDEX_RENAME, path, tree->index), "", 0);
    }
}

static void index_change(struct tree *tree, const struct history *history,
                         const struct tree_change *change)
{
    bool is_rename = change->kind == CHANGE_RENAMED;
    bool moves_subtree = is_rename && (node_may_have_children(&change->attr) || change->exchanged);

    index_path(tree, history, change->path, moves_subtree);
    if (is_rename) {
        index_path(tree, history, change->to_path, moves_subtree);
    }
}

void journal_index(struct tree *tree)
{
    struct tree_output *output = &tree->output;

    while (output->indexed_count < output->change_count) {
        const struct tree_change *change = &output->changes[output->indexed_count++];
        const struct history *history =
            change->is_logged ? history_get(tree, change->history) : NULL;
        if (history != NULL && is_listed(change, history)) {
            index_change(tree, history, change);
        }
    }
}

static struct row_key note_key(uint64_t dir, uint64_t zxid)
{
    return key_of_journal(dir, 'n', zxid);
}

static struct row_key stop_cause_key(uint64_t dir, uint64_t zxid)
{
    return key_of_journal(dir, 'u', zxid);
}

void journal_add_note(struct tree *tree, struct node_name note)
{
    for (size_t i = 0; i < tree->output.change_count; i++) {
        const struct tree_change *change = &tree->output.changes[i];
        const struct history *history =
            change->is_logged ? history_get(tree, change->history) : NULL;
        if (history != NULL && is_listed(change, history)) {
            past_add(tree, history, note_key(change->history, tree->index), note.bytes, note.len);
            return;
        }
    }
}

/* Returns the row that the current entry has added to this history after `row`, or the first one if `row` is NULL. */
static const struct omap_entry *next_added(const struct tree *tree, const struct history *history,
                                           const struct omap_entry *row)
{
    uint8_t dir[8];

    put_be64(dir, history->state.ino);
    row = row != NULL ? omap_next(tree->histories.added, row)
                      : omap_seek(tree->histories.added, dir, sizeof(dir));
    return row != NULL && memcmp(row->key, dir, sizeof(dir)) == 0 ? row : NULL;
}

uint64_t journal_bytes(const struct apply *apply, const struct history *history)
{
    const struct tree *tree = apply->tree;
    uint64_t head = journal_key(0, 0, 0).len + JOURNAL_PART_WRITER + apply->who.writer_len;
    uint64_t records = 0;
    uint64_t bytes = 0;

    for (size_t i = 0; i < tree->output.change_count; i++) {
        const struct tree_change *change = &tree->output.changes[i];
        if (is_listed(change, history)) {
            records++;
            bytes += JOURNAL_RECORD_PATHS + 2 + change->path.len + 2 + change->to_path.len;
        }
    }
    for (const struct omap_entry *row = NULL; (row = next_added(tree, history, row)) != NULL;) {
        records++;
        bytes += 1 + 2 + row->key_len - 8 + get_be64(row->value);
    }
    return bytes + howmany(records, PART_RECORDS) * head;
}

/* The row of the journal that is being built. */
struct writer {
    const struct apply *apply;
    struct history *history;
    struct buffer row;
    uint32_t number;
    size_t records;
    uint64_t bytes; /* total size of the rows whose keys are in `row` */
};

static void append_text(struct buffer *row, const uint8_t *bytes, size_t len)
{
    append_number(row, (uint16_t)len, 2);
    append(row, bytes, len);
}

static void part_store(struct writer *writer)
{
    struct history *history = writer->history;
    struct row_key key = journal_key(history->state.ino, writer->apply->zxid, writer->number++);
    uint64_t bytes = writer->bytes + key.len + writer->row.len;

    put_be64(writer->row.data + JOURNAL_PART_BYTES, bytes);
    row_put(writer->apply->tree, key, writer->row.data, writer->row.len);
    history->state.bytes += bytes;
    buffer_clear(&writer->row);
    writer->records = 0;
    writer->bytes = 0;
}

static void record_begin(struct writer *writer)
{
    const struct tree_identity *who = &writer->apply->who;
    uint8_t head[JOURNAL_PART_WRITER] = {JOURNAL_FORMAT};

    if (writer->records == PART_RECORDS) {
        part_store(writer);
    }
    if (writer->records++ == 0) {
        CHECK_OP(who->writer_len, <=, WRITER_BYTES_MAX);
        put_be64(head + JOURNAL_PART_TIME, (uint64_t)writer->apply->now_ns);
        head[JOURNAL_PART_WRITER_LEN] = (uint8_t)who->writer_len;
        append(&writer->row, head, sizeof(head));
        append(&writer->row, who->writer, who->writer_len);
    }
}

static void write_change(struct writer *writer, const struct tree_change *change)
{
    const struct node_attr *attr = &change->attr;
    uint8_t record[JOURNAL_RECORD_PATHS] = {'c', (uint8_t)change->kind};

    record[JOURNAL_RECORD_NODE_KIND] = (uint8_t)(node_shows_as_dir(attr) ? NODE_DIR : attr->kind);
    record[JOURNAL_RECORD_FLAGS] =
        (uint8_t)((change->replaced ? JOURNAL_FLAG_REPLACED : 0) |
                  (change->exchanged ? JOURNAL_FLAG_EXCHANGED : 0) |
                  (change->kind == CHANGE_ATTR && !change->only_xattr ? JOURNAL_FLAG_PERMISSIONS
                                                                      : 0));
    const struct tree_logged fields = {.ino = attr->ino,
                                       .data_bytes = attr->data_bytes,
                                       .mode = attr->mode,
                                       .uid = attr->uid,
                                       .gid = attr->gid};
    fields_encode(journal_record_fields, &fields, record + JOURNAL_RECORD_FIELDS);
    record_begin(writer);
    append(&writer->row, record, sizeof(record));
    append_text(&writer->row, change->path.bytes, change->path.len);
    append_text(&writer->row, change->to_path.bytes, change->to_path.len);
}

void journal_write(const struct apply *apply, struct history *history)
{
    struct tree *tree = apply->tree;
    struct writer writer = {.apply = apply, .history = history};

    for (size_t i = 0; i < tree->output.change_count; i++) {
        const struct tree_change *change = &tree->output.changes[i];
        if (!is_listed(change, history)) {
            continue;
        }
        write_change(&writer, change);
        if (i >= tree->output.indexed_count) {
            index_change(tree, history, change);
        }
    }
    for (const struct omap_entry *row = NULL; (row = next_added(tree, history, row)) != NULL;) {
        record_begin(&writer);
        append(&writer.row, "k", 1);
        append_text(&writer.row, row->key + 8, row->key_len - 8);
        writer.bytes += get_be64(row->value);
    }
    CHECK(writer.records != 0);
    part_store(&writer);
    buffer_done(&writer.row);
    history->oldest_zxid = history->oldest_zxid != 0 ? history->oldest_zxid : apply->zxid;
    history->newest_zxid = apply->zxid;
}

/* ---- finding a time ---- */

static bool take_part(void *arg, const struct row *row)
{
    *(struct journal_part *)arg = journal_part_of(row->key, row->value, row->value_len);
    return false;
}

enum err tree_history_zxid_at(struct tree *tree, const struct tree_history *history,
                              int64_t time_ns, uint64_t *out)
{
    uint64_t low = history->since_zxid;
    uint64_t high = tree->index;

    if (time_ns < history->since_ns) {
        return ERR_HISTORY_EXPIRED;
    }
    while (low < high) {
        uint64_t middle = high - (high - low) / 2;
        struct journal_part next = {.zxid = UINT64_MAX};
        row_scan(tree, journal_key(history->ino, middle, 0), JOURNAL_PREFIX_BYTES, take_part,
                 &next);
        if (next.zxid <= high && next.time_ns <= time_ns) {
            low = next.zxid;
        } else {
            high = middle - 1;
        }
    }
    *out = low;
    return ERR_OK;
}

/* ---- the log of a path ---- */

static bool take_newer(void *arg, const struct row *row)
{
    uint64_t *newest = arg;
    uint64_t zxid = ~get_be64(row->key + row->key_len - 8);

    *newest = MAX(*newest, zxid);
    return false;
}

/* Searches the index for the newest log entry of this kind and path, up to `zxid`. Raises *newest to the zxid found.
 * The index sorts newest first, so the scan can stop at since_zxid. Older entries have expired. */
static void index_seek(struct tree *tree, const struct tree_history *history, enum index_kind kind,
                       struct node_name path, uint64_t zxid, uint64_t *newest)
{
    const struct row_key from = index_key(history->ino, kind, path, zxid);

    if (zxid > history->since_zxid) {
        row_scan_to(tree, from, index_key(history->ino, kind, path, history->since_zxid + 1),
                    from.len - 8, take_newer, newest);
    }
}

/* Returns the newest zxid that the index lists for this path, up to `zxid`. If there is none, the result is at most
 * since_zxid. */
static uint64_t index_find(struct tree *tree, const struct tree_history *history,
                           struct node_name path, uint64_t zxid)
{
    uint64_t newest = 0;

    index_seek(tree, history, INDEX_BELOW, path_head(path, INDEX_DEPTH), zxid, &newest);
    for (size_t depth = 1; depth < INDEX_DEPTH && path_head(path, depth).len < path.len; depth++) {
        index_seek(tree, history, INDEX_RENAME, path_head(path, depth), zxid, &newest);
    }
    return newest;
}

static bool concerns(const struct tree_logged *change, struct node_name path)
{
    return is_at_or_below(change->path, path) ||
           (change->kind == CHANGE_RENAMED &&
            (is_at_or_below(change->to_path, path) || is_at_or_below(path, change->path) ||
             is_at_or_below(path, change->to_path)));
}

/* The state of one call of tree_history_log. */
struct reader {
    uint64_t dir;
    struct node_name path;
    tree_logged_fn *each;
    void *arg;
    struct buffer row;
    struct buffer note;
    struct buffer stop_cause;
};

/* Passes the changes of the entry at the cursor to each(). Returns false if each() stopped the scan. */
static bool read_entry(struct tree *tree, struct reader *reader, struct tree_log_cursor *cursor)
{
    if (!row_get(tree, note_key(reader->dir, cursor->zxid), &reader->note)) {
        buffer_clear(&reader->note);
    }
    if (!row_get(tree, stop_cause_key(reader->dir, cursor->zxid), &reader->stop_cause)) {
        buffer_clear(&reader->stop_cause);
    }
    /* Skip the rows whose changes were already read. A division finds the next row, because a full row has
     * PART_RECORDS records and all changes of a log entry come before its keys. */
    for (uint32_t number = cursor->skip / PART_RECORDS;; number++) {
        struct row_key key = journal_key(reader->dir, cursor->zxid, number);
        uint32_t position = number * PART_RECORDS;
        struct tree_logged change;
        if (!row_get(tree, key, &reader->row)) {
            return true;
        }
        struct journal_part part = journal_part_of(key.bytes, reader->row.data, reader->row.len);
        while (journal_next_change(&part, &change)) {
            change.note = name_of(reader->note.data, reader->note.len);
            change.stop_cause = name_of(reader->stop_cause.data, reader->stop_cause.len);
            if (position++ >= cursor->skip && concerns(&change, reader->path) &&
                !reader->each(reader->arg, &change)) {
                cursor->skip = position;
                return false;
            }
        }
        if (part.records.len != 0) {
            return true;
        }
    }
}

bool tree_history_log(struct tree *tree, const struct tree_history *history, struct node_name path,
                      struct tree_log_cursor *cursor, tree_logged_fn *each, void *arg)
{
    struct reader reader = {.dir = history->ino, .path = path, .each = each, .arg = arg};
    bool is_at_end = false;

    for (size_t count = 0; count < ITERATION_ENTRIES; count++) {
        uint64_t zxid = index_find(tree, history, path, cursor->zxid);
        is_at_end = zxid <= history->since_zxid;
        if (zxid != cursor->zxid) {
            *cursor = (struct tree_log_cursor){.zxid = zxid};
        }
        if (is_at_end || !read_entry(tree, &reader, cursor)) {
            break;
        }
        *cursor = (struct tree_log_cursor){.zxid = zxid - 1};
    }
    buffer_done(&reader.row);
    buffer_done(&reader.note);
    buffer_done(&reader.stop_cause);
    return is_at_end;
}

static bool take_zxid(void *arg, const struct tree_logged *change)
{
    *(uint64_t *)arg = change->zxid;
    return false;
}

uint64_t tree_history_newest(struct tree *tree, const struct tree_history *history,
                             struct node_name path)
{
    struct tree_log_cursor cursor = {.zxid = tree->index};
    uint64_t zxid = 0;

    if (!tree_history_log(tree, history, path, &cursor, take_zxid, &zxid) && zxid == 0) {
        return cursor.zxid;
    }
    return zxid != 0 ? zxid : history_get(tree, history->ino)->start_zxid;
}

void journal_add_stop_cause(struct tree *tree, uint64_t dir, struct node_name path, uint64_t zxid,
                            struct node_name cause)
{
    const struct history *history = history_get(tree, dir);
    struct tree_log_cursor cursor = {.zxid = zxid};
    uint64_t listed_zxid = 0;

    (void)tree_history_log(tree, &history->state, path, &cursor, take_zxid, &listed_zxid);
    if (listed_zxid == zxid && row_read(tree, stop_cause_key(dir, zxid)) == NULL) {
        past_add(tree, history, stop_cause_key(dir, zxid), cause.bytes, cause.len);
    }
}
