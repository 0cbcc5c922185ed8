/* SPDX-License-Identifier: Apache-2.0
 *
 * The writing side of the log: open and append. Entries go to the tail segment with one fdatasync per group.
 * log_cut.c removes entries.
 *
 * After a failed write or sync, the content of the disk is unknown. The log is then marked as failed, nothing more is
 * written, and the process must end (docs/internals/consensus.md, "The log on disk"). The exception is a full disk. It
 * leaves the log in a known state, so the caller may retry.
 */
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/array.h"
#include "common/base/check.h"
#include "server/log/log_internal.h"

#define ZEROS_BYTES (64u * KIB) /* bytes zeroed in advance at a time */

struct log_segment *log_tail(struct log *log)
{
    CHECK(log->segment_count > 0);
    return &log->segments[log->segment_count - 1];
}

/* ---- segments ---- */

void log_segments_add(struct log *log, const struct log_header *header)
{
    uint64_t first_index = header->before.index + 1;

    CHECK(log->segment_count == 0 || log_tail(log)->first_index < first_index);
    CHECK(pthread_mutex_lock(&log->lock) == 0);
    ARRAY_GROW(log->segments, log->segment_capacity, log->segment_count + 1);
    log->segments[log->segment_count] = (struct log_segment){.first_index = first_index,
                                                             .before = header->before,
                                                             .end = LOG_SECTOR_BYTES,
                                                             .chain = header->checksum};
    log->segment_count++;
    CHECK(pthread_mutex_unlock(&log->lock) == 0);
}

enum err log_segment_begin(struct log *log, uint64_t bytes, struct log_file *out)
{
    enum err err = log_file_open(&log->disk, "segment.tmp", O_RDWR | O_CREAT | O_TRUNC, out);

    if (err != ERR_OK) {
        return err;
    }
    err = log_file_reserve(out, MAX(bytes, log->segment_bytes));
    /* Preallocation is optional. Without it, the file grows with each write. */
    return err == ERR_NO_SPACE || err == ERR_UNSUPPORTED ? ERR_OK : err;
}

enum err log_segment_abandon(struct log_file *file, enum err err)
{
    if (err == ERR_NO_SPACE && file->disk != NULL && log_file_truncate(file, 0) != ERR_OK) {
        err = ERR_IO;
    }
    log_file_close(file);
    return err;
}

enum err log_segment_make(struct log *log, struct log_header *header, struct log_file *out)
{
    uint8_t sector[LOG_SECTOR_BYTES];

    log_header_encode(sector, header);
    enum err err = log_segment_begin(log, sizeof(sector), out);
    if (err == ERR_OK) {
        err = log_file_write(out, sector, sizeof(sector), 0);
    }
    if (err == ERR_OK) {
        err = log_file_publish(out, log_segment_name(header->before.index + 1).text);
    }
    return err == ERR_OK ? err : log_segment_abandon(out, err);
}

enum err log_segment_create(struct log *log)
{
    struct log_header header = {.before = log->last, .generation = log->generation};
    struct log_file file = {0};
    enum err err = log_segment_make(log, &header, &file);

    if (err == ERR_OK) {
        log_file_close(&log->tail_file);
        log->tail_file = file;
        log_segments_add(log, &header);
    }
    return err;
}

/* ---- open and close ---- */

static struct log *log_new(const struct log_options *options)
{
    struct log *log = xmalloc(sizeof(*log));
    char *dir = xstrdup(options->dir);

    *log = (struct log){
        .disk = {.io = options->io, .dir = dir},
        .dir = dir,
        .segment_bytes = options->segment_bytes != 0 ? options->segment_bytes : LOG_SEGMENT_BYTES,
        .lock = PTHREAD_MUTEX_INITIALIZER,
        .read_lock = PTHREAD_MUTEX_INITIALIZER,
    };
    log->window.disk = log->disk;
    return log;
}

void log_close(struct log *log)
{
    if (log == NULL) {
        return;
    }
    log_file_close(&log->tail_file);
    log_file_close(&log->vote_file);
    log_file_close(&log->end_file);
    log_window_close(&log->window);
    buffer_done(&log->window.bytes);
    for (size_t i = 0; i < log->segment_count; i++) {
        free(log->segments[i].marks);
    }
    free(log->segments);
    buffer_done(&log->group);
    CHECK(pthread_mutex_destroy(&log->lock) == 0);
    CHECK(pthread_mutex_destroy(&log->read_lock) == 0);
    free(log->dir);
    free(log);
}

/* Describes the failed call in `error`, unless `error` already holds a more precise message. */
static void describe(const struct log *log, enum err err, struct buffer *error)
{
    const struct log_failure *failure =
        log->disk.failure.call != NULL ? &log->disk.failure : &log->window.disk.failure;
    char text[LOG_TEXT_BYTES];

    if (error == NULL || error->len > 0) {
        return;
    }
    log_failure_text(failure, text);
    buffer_printf(error, "%s: %s", log->dir, failure->call != NULL ? text : err_text(err));
}

/* Reads the files of the log, and repairs them if necessary. */
static enum err open_files(struct log *log, const struct log_options *options,
                           struct log_state *state, struct buffer *error)
{
    bool is_low = false;

    TRY(log_space_open(log));
    TRY(log_vote_open(log, state));
    TRY(log_end_open(log));
    TRY(log_recover(log, options, state, error));
    TRY(log_end_compare(log, state));
    return log_check_space(log, &is_low);
}

enum err log_open(const struct log_options *options, struct log **out, struct log_state *state,
                  struct buffer *error)
{
    struct log *log = log_new(options);

    *state = (struct log_state){0};
    enum err err = open_files(log, options, state, error);
    if (err != ERR_OK) {
        describe(log, err, error);
        log_close(log);
        return err;
    }
    log->last_index = log->last.index;
    state->first_index = log->before.index + 1;
    state->last_index = log->last.index;
    state->last_term = log->last.term;
    state->last_time_ns = log->last.time_ns;
    state->before_term = log->before.term;
    *out = log;
    return ERR_OK;
}

/* ---- append ---- */

/* Writes zeros into the preallocated space ahead of the log's end, to make the syncs of small groups faster. The first
 * write to a preallocated block needs a metadata update, and fdatasync waits for it. A group that overwrites our zeros
 * needs no such update. The zeros are optional, so a full disk is no error. */
static enum err write_zeros(struct log *log, uint64_t from)
{
    static const uint8_t zeros[ZEROS_BYTES];
    struct log_segment *tail = log_tail(log);
    uint64_t end = (from / ZEROS_BYTES + 1) * ZEROS_BYTES;
    uint64_t size = 0;

    if (from < tail->zeros_end || log->group.len >= ZEROS_BYTES / 2) {
        return ERR_OK;
    }
    tail->zeros_end = end;
    enum err err = log_file_size(&log->tail_file, &size);
    end = MIN(end, size); /* Do not write zeros beyond the preallocated size of the file. */
    if (err != ERR_OK || end <= from) {
        return err;
    }
    err = log_file_write(&log->tail_file, zeros, end - from, from);
    return err == ERR_NO_SPACE ? ERR_OK : err;
}

enum err log_write_group(struct log *log)
{
    struct log_segment *tail = log_tail(log);
    struct log_group group;

    CHECK(log_group_peek(log->group.data, tail->end, UINT64_MAX, &group));
    CHECK_OP(group.bytes, ==, log->group.len);
    enum err err = log_file_write(&log->tail_file, log->group.data, log->group.len, tail->end);
    if (err == ERR_OK) {
        err = write_zeros(log, tail->end + log->group.len);
    }
    if (err == ERR_NO_SPACE) {
        /* Remove the partial write, because the next group may be too short to overwrite all of it. */
        return log_file_truncate(&log->tail_file, tail->end) == ERR_OK ? err : ERR_IO;
    }
    if (err == ERR_OK) {
        err = log_file_sync(&log->tail_file);
    }
    if (err != ERR_OK) {
        return err;
    }
    CHECK(pthread_mutex_lock(&log->lock) == 0);
    log_segment_add(tail, &group);
    log->last_index = log->last.index;
    CHECK(pthread_mutex_unlock(&log->lock) == 0);
    return ERR_OK;
}

/* Encodes the entries as the next group of the tail segment. */
static void encode_entries(struct log *log, struct raft_entry *const *entries, size_t count)
{
    const struct log_segment *tail = log_tail(log);

    log_group_encode(&log->group, entries, count, tail->end, tail->chain);
}

/* True if a group of `len` bytes must go into a new segment. A tail segment without entries (new or fully truncated) is
 * never full. Segments are named by their first index, so the successor of an empty segment would get the same name. */
static bool is_full(struct log *log, size_t len)
{
    const struct log_segment *tail = log_tail(log);

    return log->last.index >= tail->first_index && tail->end + len > log->segment_bytes;
}

static enum err append_group(struct log *log, struct raft_entry *const *entries, size_t count)
{
    const struct raft_entry *last = entries[count - 1];
    const struct log_position before = log->last;

    encode_entries(log, entries, count);
    if (is_full(log, log->group.len)) {
        TRY(log_segment_create(log));
        /* Encode the group again, because its checksum covers its position, which has changed. */
        encode_entries(log, entries, count);
    }
    log->last = (struct log_position){last->index, last->term, last->time_ns};
    enum err err = log_write_group(log);
    if (err == ERR_NO_SPACE) {
        log->last = before;
    }
    for (size_t i = 0; i < count; i++) {
        if (entries[i]->type == RAFT_ENTRY_MEMBERS) {
            log_end_note_members(log, entries[i]->index);
        }
    }
    if (err != ERR_OK) {
        return err;
    }
    return log_end_note(log);
}

enum err log_append(struct log *log, struct raft_entry *const *entries, size_t count)
{
    if (log->failed) {
        return ERR_IO;
    }
    CHECK(!log->truncation_due);
    for (size_t i = 0; i < count; i++) {
        CHECK_OP(entries[i]->index, ==, log->last.index + 1 + i);
        CHECK_OP(entries[i]->term, >=, i > 0 ? entries[i - 1]->term : log->last.term);
    }
    for (size_t done = 0; done < count;) {
        size_t fit = log_group_fit(entries + done, count - done);
        enum err err = ERR_OK;
        do {
            err = append_group(log, entries + done, fit);
        } while (log_make_room(log, &err));
        if (err != ERR_OK) {
            log->failed = err != ERR_NO_SPACE;
            return err;
        }
        done += fit;
    }
    return ERR_OK;
}
