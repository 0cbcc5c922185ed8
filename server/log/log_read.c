/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads durable entries. The replica applies them after a start, or sends them to slow followers. Reads run on the loop
 * while the log thread writes.
 *
 * A reader never shares a descriptor with the writer and never reads past a durable end, so the data cannot change
 * under it. Only the removal of whole files must exclude readers (log_cut.c takes read_lock).
 */
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/disk_read.h"
#include "server/log/log_internal.h"

/* The size of one read. It is large, so that an append message for a follower needs few system calls. */
#define WINDOW_BYTES (256u * KIB)

/* ---- the window ---- */

void log_window_close(struct log_window *window)
{
    log_file_close(&window->file);
    buffer_clear(&window->bytes);
}

enum err log_window_open(struct log_window *window, uint64_t segment)
{
    if (window->file.disk != NULL && window->segment == segment) {
        return ERR_OK;
    }
    log_window_close(window);
    window->segment = segment;
    return log_file_open(&window->disk, log_segment_name(segment).text, O_RDONLY, &window->file);
}

static bool is_unreadable(const struct log_file *file, enum err err)
{
    return err == ERR_IO && file->disk->failure.errno_value == EIO;
}

/* Makes an unreadable sector look like one with a bad checksum, so that one set of rules covers both. */
static enum err read_sectors(struct log_file *file, uint8_t *to, size_t len, uint64_t offset)
{
    enum err err = log_file_read(file, to, len, offset);

    if (!is_unreadable(file, err)) {
        return err;
    }
    for (size_t at = 0; at < len; at += LOG_SECTOR_BYTES) {
        size_t part = MIN(len - at, LOG_SECTOR_BYTES);
        err = log_file_read(file, to + at, part, offset + at);
        if (is_unreadable(file, err)) {
            memset(to + at, DISK_UNREADABLE_BYTE, part);
        } else if (err != ERR_OK) {
            return err;
        }
    }
    return ERR_OK;
}

enum err log_window_get(struct log_window *window, uint64_t offset, size_t len, uint64_t end,
                        const uint8_t **out)
{
    struct buffer *bytes = &window->bytes;

    CHECK(window->file.disk != NULL && offset <= end && len <= end - offset);
    if (offset < window->offset || offset - window->offset > bytes->len ||
        len > bytes->len - (size_t)(offset - window->offset)) {
        size_t wanted = (size_t)MIN(MAX(len, WINDOW_BYTES), end - offset);
        buffer_clear(bytes);
        TRY(read_sectors(&window->file, buffer_reserve(bytes, wanted), wanted, offset));
        bytes->len = wanted;
        window->offset = offset;
    }
    *out = bytes->data + (offset - window->offset);
    return ERR_OK;
}

/* ---- entries ---- */

/* Finds the extent that holds an index. */
static enum err locate(struct log *log, uint64_t index, struct log_extent *out)
{
    enum err err = ERR_NO_NODE;

    CHECK(pthread_mutex_lock(&log->lock) == 0);
    if (index > log->before.index && index <= log->last_index) {
        size_t i = log->segment_count - 1;
        while (log->segments[i].first_index > index) {
            CHECK(i > 0);
            i--;
        }
        log_segment_find(&log->segments[i], index, out);
        uint64_t index_end =
            i + 1 < log->segment_count ? log->segments[i + 1].first_index : log->last_index + 1;
        out->index_end = MIN(out->index_end, index_end);
        err = ERR_OK;
    }
    CHECK(pthread_mutex_unlock(&log->lock) == 0);
    return err;
}

/* A read of consecutive entries. */
struct walk {
    uint64_t index; /* index of the next entry wanted */
    bool is_done;
    bool only_verifies;
    struct raft_entry **entries; /* NULL if only the position of one entry is wanted */
    size_t count;
    size_t count_max;
    size_t bytes_left;
    struct log_position position;
};

static void take_entry(struct walk *walk, const struct log_entry_view *view)
{
    if (walk->only_verifies) {
        walk->index++;
        return;
    }
    if (walk->entries == NULL || (walk->count > 0 && view->len > walk->bytes_left)) {
        walk->position = view->at;
        walk->is_done = true;
        return;
    }
    struct raft_entry *entry = raft_entry_new(view->type, view->data, view->len);
    entry->index = view->at.index;
    entry->term = view->at.term;
    entry->time_ns = view->at.time_ns;
    walk->entries[walk->count++] = entry;
    walk->bytes_left -= MIN(view->len, walk->bytes_left);
    walk->is_done = walk->count == walk->count_max;
    walk->index++;
}

/* Reads the entries of one group, from walk->index up to but not including index_end. */
static enum err walk_group(struct walk *walk, const uint8_t *bytes, const struct log_group *group,
                           uint64_t index_end)
{
    struct log_entry_view entry;
    size_t position = 0;

    if (!log_group_is_whole(bytes, group)) {
        return ERR_CORRUPT;
    }
    for (uint32_t i = 0; i < group->count && walk->index < index_end && !walk->is_done; i++) {
        if (!log_entry_next(bytes, group, &position, &entry) ||
            entry.at.index != group->first_index + i) {
            return ERR_CORRUPT;
        }
        if (entry.at.index >= walk->index) {
            take_entry(walk, &entry);
        }
    }
    return ERR_OK;
}

/* Walks the groups of one extent. The caller holds read_lock. */
static enum err walk_extent(struct log_window *window, struct walk *walk,
                            const struct log_extent *extent)
{
    uint64_t offset = extent->offset;
    enum err err = log_window_open(window, extent->segment);

    while (err == ERR_OK && !walk->is_done && walk->index < extent->index_end) {
        const uint8_t *bytes = NULL;
        struct log_group group;
        /* The group that holds the wanted index is durable, so it must begin before extent->end. */
        if (offset >= extent->end) {
            return ERR_CORRUPT;
        }
        err = log_window_get(window, offset, LOG_SECTOR_BYTES, extent->end, &bytes);
        if (err != ERR_OK) {
            return err;
        }
        if (!log_group_peek(bytes, offset, extent->end, &group)) {
            return ERR_CORRUPT;
        }
        if (group.kind == LOG_GROUP_ENTRIES && walk->index < group.first_index + group.count) {
            if (walk->index < group.first_index) {
                return ERR_CORRUPT;
            }
            err = log_window_get(window, offset, group.bytes, extent->end, &bytes);
            if (err == ERR_OK) {
                err = walk_group(walk, bytes, &group, extent->index_end);
            }
        }
        offset += group.bytes;
    }
    return err;
}

/* Walks from walk->index until the walk is done or the log ends. Fails with ERR_NO_NODE if no entry was found. */
static enum err walk_log(struct log *log, struct walk *walk)
{
    struct log_extent extent;
    enum err err = ERR_OK;

    CHECK(pthread_mutex_lock(&log->read_lock) == 0);
    while (err == ERR_OK && !walk->is_done) {
        err = locate(log, walk->index, &extent);
        if (err == ERR_OK) {
            err = walk_extent(&log->window, walk, &extent);
        }
    }
    CHECK(pthread_mutex_unlock(&log->read_lock) == 0);
    return err == ERR_NO_NODE && walk->count > 0 ? ERR_OK : err;
}

enum err log_read(struct log *log, uint64_t index, size_t bytes_max, size_t count_max,
                  struct raft_entry **out, size_t *out_count)
{
    struct walk walk = {
        .index = index, .entries = out, .count_max = count_max, .bytes_left = bytes_max};

    CHECK(count_max > 0);
    enum err err = walk_log(log, &walk);
    while (err != ERR_OK && walk.count > 0) {
        raft_entry_unref(out[--walk.count]);
    }
    CHECK(err != ERR_OK || walk.count > 0);
    *out_count = walk.count;
    return err;
}

enum err log_position_of(struct log *log, uint64_t index, struct log_position *out)
{
    struct walk walk = {.index = index};
    enum err err = walk_log(log, &walk);

    *out = walk.position;
    return err;
}

enum err log_term(struct log *log, uint64_t index, uint64_t *out_term)
{
    struct log_position at = {0};
    enum err err = log_position_of(log, index, &at);

    if (err == ERR_OK) {
        CHECK_OP(at.index, ==, index);
        *out_term = at.term;
        return ERR_OK;
    }
    CHECK(pthread_mutex_lock(&log->lock) == 0);
    if (err == ERR_NO_NODE && index == log->before.index) {
        *out_term = log->before.term;
        err = ERR_OK;
    }
    CHECK(pthread_mutex_unlock(&log->lock) == 0);
    return err;
}

/* ---- sizes and indexes ---- */

uint64_t log_last_index(struct log *log)
{
    CHECK(pthread_mutex_lock(&log->lock) == 0);
    uint64_t index = log->last_index;
    CHECK(pthread_mutex_unlock(&log->lock) == 0);
    return index;
}

uint64_t log_bytes(struct log *log)
{
    uint64_t bytes = 0;

    CHECK(pthread_mutex_lock(&log->lock) == 0);
    for (size_t i = 0; i < log->segment_count; i++) {
        bytes += log->segments[i].end;
    }
    CHECK(pthread_mutex_unlock(&log->lock) == 0);
    return bytes;
}

uint64_t log_index_of_bytes(struct log *log, uint64_t bytes)
{
    uint64_t index = 0;
    uint64_t kept_bytes = 0;

    CHECK(pthread_mutex_lock(&log->lock) == 0);
    for (size_t i = log->segment_count; i > 0 && (index == 0 || kept_bytes < bytes); i--) {
        index = log->segments[i - 1].first_index;
        kept_bytes += log->segments[i - 1].end;
    }
    CHECK(pthread_mutex_unlock(&log->lock) == 0);
    return index;
}

/* ---- verifying ---- */

static enum err verify_header(struct log_window *window, const struct log_extent *extent)
{
    const uint8_t *bytes = NULL;
    struct log_header header;
    enum err err = log_window_open(window, extent->segment);

    if (err == ERR_OK) {
        err = log_window_get(window, 0, LOG_SECTOR_BYTES, extent->end, &bytes);
    }
    return err == ERR_OK && !log_header_decode(bytes, &header) ? ERR_CORRUPT : err;
}

static uint64_t first_index(struct log *log)
{
    CHECK(pthread_mutex_lock(&log->lock) == 0);
    uint64_t index = log->before.index + 1;
    CHECK(pthread_mutex_unlock(&log->lock) == 0);
    return index;
}

static enum err verify_extent(struct log *log, struct log_window *window, struct walk *walk)
{
    struct log_extent extent;
    enum err err = locate(log, walk->index, &extent);

    if (err == ERR_OK && walk->index == extent.segment) {
        err = verify_header(window, &extent);
    }
    if (err == ERR_OK) {
        err = walk_extent(window, walk, &extent);
    }
    if (walk->index < first_index(log)) { /* A compaction has removed the segment. */
        walk->index = first_index(log);
        return ERR_OK;
    }
    return err;
}

bool log_is_damaged(struct log *log, const struct log_io *io, uint64_t last_index)
{
    struct log_window window = {.disk = {.io = io, .dir = log->dir}};
    struct walk walk = {.index = first_index(log), .only_verifies = true};
    enum err err = ERR_OK;

    while (err == ERR_OK && walk.index <= last_index) {
        err = verify_extent(log, &window, &walk);
    }
    log_window_close(&window);
    buffer_done(&window.bytes);
    return err == ERR_CORRUPT || (err == ERR_IO && log_disk_has_lost_data(&window.disk)) ||
           log_vote_is_damaged(&window.disk);
}
