/* SPDX-License-Identifier: Apache-2.0
 *
 * Removes entries from the log: the newest (truncate), the oldest (compact) or all (reset).
 *
 * Invariants:
 *   1. A segment leaves the table before its file is removed, so no reader opens a deleted file.
 *   2. Segments are removed from one end only, each durably before the next, so a crash leaves no hole.
 */
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "server/log/log_internal.h"

/* Turns ERR_NO_SPACE into ERR_IO, so that the caller does not retry. A half-done change is not safe to repeat. */
static enum err without_retry(enum err err)
{
    return err == ERR_NO_SPACE ? ERR_IO : err;
}

/* Takes a segment out of the table and removes its file. */
static enum err remove_segment(struct log *log, size_t at)
{
    CHECK(at < log->segment_count && log->segment_count > 1);
    struct log_name name = log_segment_name(log->segments[at].first_index);

    CHECK(pthread_mutex_lock(&log->read_lock) == 0);
    CHECK(pthread_mutex_lock(&log->lock) == 0);
    free(log->segments[at].marks);
    log->segment_count--;
    memmove(&log->segments[at], &log->segments[at + 1],
            (log->segment_count - at) * sizeof(*log->segments));
    if (log->segments[0].before.index > log->before.index) { /* A salvaged log begins later. */
        log->before = log->segments[0].before;
    }
    CHECK(pthread_mutex_unlock(&log->lock) == 0);
    log_window_close(&log->window);
    CHECK(pthread_mutex_unlock(&log->read_lock) == 0);
    return without_retry(log_disk_unlink(&log->disk, name.text));
}

/* ---- truncate ---- */

/* Makes `before` the last entry that readers see. Then removes the segments whose first index is above before->index +
 * 1. The newest segment is removed first. */
static enum err truncate_after(struct log *log, const struct log_position *before)
{
    CHECK(pthread_mutex_lock(&log->lock) == 0);
    log->last_index = before->index;
    CHECK(pthread_mutex_unlock(&log->lock) == 0);
    log->last = *before;
    log->truncation_due = true;
    if (log_tail(log)->first_index <= before->index + 1) {
        return ERR_OK;
    }
    log_file_close(&log->tail_file);
    while (log_tail(log)->first_index > before->index + 1) {
        enum err err = remove_segment(log, log->segment_count - 1);
        if (err != ERR_OK) {
            return err;
        }
    }
    struct log_name name = log_segment_name(log_tail(log)->first_index);
    return without_retry(log_file_open(&log->disk, name.text, O_RDWR, &log->tail_file));
}

/* Writes the truncation group that cancels the entries after log->last. */
static enum err write_truncation(struct log *log)
{
    const struct log_segment *tail = log_tail(log);

    log_group_encode_truncation(&log->group, &log->last, tail->end, tail->chain);
    return log_write_group(log);
}

/* Does all steps of a truncation except the last, which is to write the truncation group. If this fails with
 * ERR_NO_SPACE, nothing has been removed yet. */
static enum err begin_truncation(struct log *log, uint64_t index)
{
    struct log_position before = log->before;
    enum err err =
        index - 1 > log->before.index ? log_position_of(log, index - 1, &before) : ERR_OK;

    if (err != ERR_OK) {
        log->disk.failure = log->window.disk.failure;
        return without_retry(err);
    }
    do {
        err = log_end_cut(log, &before);
    } while (log_make_room(log, &err));
    return err == ERR_OK ? truncate_after(log, &before) : err;
}

enum err log_truncate(struct log *log, uint64_t index)
{
    if (log->failed) {
        return ERR_IO;
    }
    CHECK_OP(index, >, log->before.index);
    CHECK(!log->truncation_due || index == log->last.index + 1);
    if (!log->truncation_due && index > log->last.index) {
        return ERR_OK;
    }
    enum err err = log->truncation_due ? ERR_OK : begin_truncation(log, index);
    if (err == ERR_OK) {
        do {
            err = write_truncation(log);
        } while (log_make_room(log, &err));
        log->truncation_due = err == ERR_NO_SPACE;
    }
    log->failed = err != ERR_OK && err != ERR_NO_SPACE;
    return err;
}

/* ---- compact ---- */

/* True if the log has a single, non-empty segment, and compaction up to `index` is allowed to remove all its
 * entries. */
static bool may_remove_all(struct log *log, uint64_t index)
{
    return log->segment_count == 1 && !log->truncation_due && index > log->last.index &&
           log->last.index >= log_tail(log)->first_index;
}

enum err log_compact(struct log *log, uint64_t index)
{
    enum err err = ERR_OK;

    if (log->failed) {
        return ERR_IO;
    }
    while (err == ERR_OK && log->segment_count > 1 && log->segments[1].first_index <= index) {
        err = remove_segment(log, 0);
    }
    if (err == ERR_OK && may_remove_all(log, index)) {
        do {
            err = log_segment_create(log);
        } while (log_make_room(log, &err));
        if (err == ERR_OK) {
            err = remove_segment(log, 0);
        }
    }
    log->failed = err != ERR_OK && err != ERR_NO_SPACE;
    return err;
}

/* ---- reset ---- */

/* Removes all segment files except the one named by `first_index`. A crash in between is harmless: the other files
 * belong to an older generation, so the next start removes them. */
static enum err remove_others(struct log *log, uint64_t first_index)
{
    enum err err = ERR_OK;

    for (size_t i = 0; i < log->segment_count && err == ERR_OK; i++) {
        uint64_t other = log->segments[i].first_index;
        if (other != first_index) {
            err = without_retry(log_disk_unlink(&log->disk, log_segment_name(other).text));
        }
    }
    return err;
}

/* Makes this segment the only one in the table. */
static void begin_with(struct log *log, const struct log_header *header)
{
    CHECK(pthread_mutex_lock(&log->lock) == 0);
    for (size_t i = 0; i < log->segment_count; i++) {
        free(log->segments[i].marks);
    }
    log->segment_count = 0;
    log->before = header->before;
    log->last_index = header->before.index;
    CHECK(pthread_mutex_unlock(&log->lock) == 0);
    log_segments_add(log, header);
    log->last = header->before;
    log->generation = header->generation;
    log->truncation_due = false;
}

enum err log_reset(struct log *log, uint64_t index, uint64_t term)
{
    struct log_header header = {.before = {.index = index, .term = term},
                                .generation = log->generation + 1};
    struct log_file file = {0};
    enum err err = ERR_OK;

    CHECK(index < UINT64_MAX && (index > 0 || term == 0));
    if (log->failed) {
        return ERR_IO;
    }
    do {
        err = log_segment_make(log, &header, &file);
    } while (log_make_room(log, &err));
    if (err == ERR_NO_SPACE) {
        return err;
    }
    if (err == ERR_OK) {
        CHECK(pthread_mutex_lock(&log->read_lock) == 0);
        log_window_close(&log->window);
        CHECK(pthread_mutex_unlock(&log->read_lock) == 0);
        log_file_close(&log->tail_file);
        log->tail_file = file;
        err = remove_others(log, index + 1);
        begin_with(log, &header);
        if (err == ERR_OK) {
            err = log_end_note(log);
        }
    }
    log->failed = err != ERR_OK;
    return err;
}
