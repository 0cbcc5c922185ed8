/* SPDX-License-Identifier: Apache-2.0
 *
 * Recovery at start: checks every group, drops a torn last group and refuses any other damage.
 *
 *     whole group                      -> taken into the index
 *     only zeros to the end of file    -> the end
 *     torn, last segment               -> dropped: it was never reported as durable
 *     bad, anything else               -> ERR_CORRUPT: it was durable once, and other replicas rely on it
 *     a gap between two segments       -> ERR_CORRUPT
 *     segments of an older generation  -> removed: the log was reset
 *
 * Only the last group can be torn: at most one group is ever unsynced, and a new segment is created only after all
 * earlier groups are synced. log_torn.c distinguishes a torn group from one that was damaged later.
 *
 * With log_options.salvage, the scan steps over damage, and the log begins anew at the next intact group or header. Each
 * start repeats that, until a compaction has removed the segment.
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/array.h"
#include "common/base/plant.h"
#include "server/log/log_internal.h"

#define COPY_BYTES (256u * KIB)

struct recovery {
    struct log *log;
    struct buffer *error;
    uint64_t size; /* size of the current file */
    bool is_last;
    uint64_t next_index; /* first index of the next segment, unless is_last */
    bool gives_up;       /* drop damaged entries instead of failing */
    uint64_t torn_bytes;
    bool gave_up; /* the log now ends before the damage */
    const struct log_salvage *salvage;
    bool is_in_gap; /* damage was skipped, and nothing intact has followed yet */
};

/* Describes the damage in the current segment in one sentence. */
static enum err corrupt(struct recovery *recovery, uint64_t offset, const char *what,
                        uint64_t found, uint64_t expected)
{
    const struct log *log = recovery->log;

    if (recovery->error != NULL) {
        buffer_printf(recovery->error,
                      "%s/%s: %s at offset %" PRIu64 " (found %" PRIu64 ", expected %" PRIu64
                      "): the log is damaged after entry %" PRIu64
                      "; move the data directory away and start again, and the other replicas "
                      "rebuild this one; if there is no other replica, restore a copy of the "
                      "directory, or accept the loss with --recover-alone",
                      log->dir, log->window.file.name.text, what, offset, found, expected,
                      log->last.index);
    }
    return ERR_CORRUPT;
}

/* Handles damage to a group that was durable: the start fails, unless give_up_damaged is set. */
static enum err damaged(struct recovery *recovery, const char *what, uint64_t found_at)
{
    uint64_t end = log_tail(recovery->log)->end;

    if (recovery->gives_up) {
        recovery->gave_up = true;
        recovery->torn_bytes = recovery->size - end;
        return ERR_OK;
    }
    return corrupt(recovery, end, what, found_at, end);
}

/* ---- groups ---- */

/* Reads the group at `offset` if a whole one is there. */
static enum err group_at(struct recovery *recovery, uint64_t offset, struct log_group *out,
                         const uint8_t **out_bytes, bool *out_whole)
{
    struct log_window *window = &recovery->log->window;

    *out_whole = false;
    if (recovery->size - offset < LOG_SECTOR_BYTES) {
        return ERR_OK;
    }
    enum err err = log_window_get(window, offset, LOG_SECTOR_BYTES, recovery->size, out_bytes);
    if (err != ERR_OK || !log_group_peek(*out_bytes, offset, recovery->size, out)) {
        return err;
    }
    err = log_window_get(window, offset, out->bytes, recovery->size, out_bytes);
    if (err == ERR_OK) {
        *out_whole = log_group_is_whole(*out_bytes, out);
    }
    return err;
}

/* Checks that the entries follow log->last, and advances log->last. */
static enum err take_entries(struct recovery *recovery, const struct log_group *group,
                             const uint8_t *bytes)
{
    struct log_position *last = &recovery->log->last;
    uint64_t offset = log_tail(recovery->log)->end;
    struct log_entry_view entry;
    size_t position = 0;

    if (group->first_index != last->index + 1 || group->count == 0) {
        return corrupt(recovery, offset,
                       "a group of entries that is empty or starts at the wrong index",
                       group->first_index, last->index + 1);
    }
    for (uint32_t i = 0; i < group->count; i++) {
        if (!log_entry_next(bytes, group, &position, &entry)) {
            return corrupt(recovery, offset, "a group with too few entries", i, group->count);
        }
        if (entry.at.index != last->index + 1) {
            return corrupt(recovery, offset, "an entry out of sequence", entry.at.index,
                           last->index + 1);
        }
        if (entry.at.term < last->term) {
            return corrupt(recovery, offset, "an entry of an older term", entry.at.term,
                           last->term);
        }
        *last = entry.at;
    }
    return ERR_OK;
}

static enum err take_truncation(struct recovery *recovery, const struct log_group *group,
                                const uint8_t *bytes)
{
    struct log_position *last = &recovery->log->last;
    const struct log_segment *tail = log_tail(recovery->log);
    struct log_entry_view before;
    size_t position = 0;

    if (group->first_index < tail->first_index || group->first_index > last->index) {
        return corrupt(recovery, tail->end, "a truncation out of range", group->first_index,
                       last->index);
    }
    if (!log_entry_next(bytes, group, &position, &before) ||
        before.at.index + 1 != group->first_index) {
        return corrupt(recovery, tail->end, "a malformed truncation", before.at.index,
                       group->first_index - 1);
    }
    *last = before.at;
    if (last->index < recovery->log->before.index) {
        recovery->log->before = *last; /* The truncation reaches into a gap. */
    }
    return ERR_OK;
}

/* Makes the log begin at the first intact group after a gap. Raft needs the term of the entry before the log. If that
 * entry is lost, the group's first one takes its place. */
static enum err end_gap(struct recovery *recovery, const struct log_group *group,
                        const uint8_t *bytes)
{
    const struct log_salvage *salvage = recovery->salvage;
    struct log *log = recovery->log;
    struct log_segment *tail = log_tail(log);
    struct log_entry_view first;
    size_t position = 0;

    if (group->first_index < tail->first_index ||
        !log_entry_next(bytes, group, &position, &first)) {
        return corrupt(recovery, tail->end, "a malformed group", group->first_index,
                       tail->first_index);
    }
    recovery->is_in_gap = false;
    tail->chain = group->chain;
    tail->mark_count = 0;
    log->before = first.at;
    if (group->kind == LOG_GROUP_TRUNCATION) {
        log->last = (struct log_position){.index = group->first_index};
        return ERR_OK;
    }
    log->last = (struct log_position){.index = group->first_index - 1};
    if (salvage->index == log->last.index && salvage->term <= first.at.term) {
        log->before = (struct log_position){.index = salvage->index, .term = salvage->term};
    }
    return ERR_OK;
}

static enum err take_group(struct recovery *recovery, const struct log_group *group,
                           const uint8_t *bytes)
{
    struct log_segment *tail = log_tail(recovery->log);

    if (recovery->is_in_gap && end_gap(recovery, group, bytes) != ERR_OK) {
        return ERR_CORRUPT;
    }
    if (group->chain != tail->chain) {
        return corrupt(recovery, tail->end, "a group of entries with the wrong chain value",
                       group->chain, tail->chain);
    }
    if (group->kind == LOG_GROUP_ENTRIES) {
        TRY(take_entries(recovery, group, bytes));
    } else {
        TRY(take_truncation(recovery, group, bytes));
    }
    log_segment_add(tail, group);
    return ERR_OK;
}

/* True if `rest` is one group whose last entry the file `end` names. The replica then knows what it has lost. */
static bool may_drop_last_group(const struct recovery *recovery, const struct log_rest *rest)
{
    const struct log_salvage *salvage = recovery->salvage;
    const struct log *log = recovery->log;
    struct log_group group;

    (void)log_group_peek(rest->first, 0, UINT64_MAX, &group); /* Only its size counts. */
    return salvage != NULL && group.bytes == rest->bytes && log->end.index > log->last.index &&
           (salvage->has_peers || salvage->index >= log->end.index);
}

/* True if the scan may step over damage, to the entry `next_index`. Unless it gives up, is_covered decides later. */
static bool may_skip_to(const struct recovery *recovery, uint64_t next_index)
{
    return recovery->salvage != NULL &&
           (!recovery->gives_up || next_index <= recovery->salvage->index + 1);
}

/* Classifies the rest of the file when no intact group begins at tail->end: end of log, torn group or damage. Sets
 * *out_goes_on if it has moved tail->end over the damage, to an intact group. */
static enum err check_rest(struct recovery *recovery, bool *out_goes_on)
{
    struct log_window *window = &recovery->log->window;
    struct log_segment *tail = log_tail(recovery->log);
    struct log_rest rest = {.bytes = 0};
    uint64_t end = tail->end;

    for (uint64_t at = end; at < recovery->size; at += LOG_SECTOR_BYTES) {
        size_t len = (size_t)MIN(recovery->size - at, LOG_SECTOR_BYTES);
        uint64_t used = rest.bytes;
        const uint8_t *bytes = NULL;
        struct log_group group;
        bool is_whole = false;
        enum err err = log_window_get(window, at, len, recovery->size, &bytes);
        if (err != ERR_OK) {
            return err;
        }
        log_rest_add(&rest, bytes, len);
        if (rest.bytes == used) {
            continue; /* zeros */
        }
        err = group_at(recovery, at, &group, &bytes, &is_whole);
        if (err != ERR_OK) {
            return err;
        }
        if (is_whole && may_skip_to(recovery, group.first_index)) {
            recovery->is_in_gap = true;
            tail->end = at;
            *out_goes_on = true;
            return ERR_OK;
        }
        if (is_whole) {
            return damaged(recovery, "a damaged group followed by an intact one", at);
        }
    }
    if (!recovery->is_last && may_skip_to(recovery, recovery->next_index)) {
        return ERR_OK; /* The next header shows whether entries are missing. */
    }
    if (rest.bytes > 0 && !recovery->is_last) {
        return damaged(recovery, "a damaged group before the last segment", end + rest.bytes);
    }
    if (rest.bytes > 0 && !log_rest_is_torn(&rest, end, tail->chain) &&
        !may_drop_last_group(recovery, &rest)) {
        return damaged(recovery, "a damaged last group", end + rest.bytes);
    }
    recovery->torn_bytes = rest.bytes;
    return ERR_OK;
}

/* ---- segments ---- */

/* Opens a segment in log->window and reads its header. A salvaged header has the checksum 0. */
static enum err open_segment(struct recovery *recovery, uint64_t first_index,
                             struct log_header *out)
{
    struct log *log = recovery->log;
    const uint8_t *bytes = NULL;
    enum err err = log_window_open(&log->window, first_index);

    if (err == ERR_OK) {
        err = log_file_size(&log->window.file, &recovery->size);
    }
    if (err != ERR_OK) {
        return err;
    }
    if (recovery->size < LOG_SECTOR_BYTES) {
        return corrupt(recovery, 0, "no segment header", recovery->size, LOG_SECTOR_BYTES);
    }
    err = log_window_get(&log->window, 0, LOG_SECTOR_BYTES, recovery->size, &bytes);
    if (err != ERR_OK) {
        return err;
    }
    /* A bad header cannot be a torn write, because a segment gets its name only after its header is durable. */
    *out = (struct log_header){.before.index = first_index - 1};
    if (!log_header_decode(bytes, out) && recovery->salvage == NULL) {
        return corrupt(recovery, 0, "a bad segment header", get_be64(bytes + 16), first_index);
    }
    if (out->before.index + 1 != first_index) {
        return corrupt(recovery, 0, "a header of another segment", out->before.index + 1,
                       first_index);
    }
    return ERR_OK;
}

/* Checks that the header continues the log so far, and adds the segment. */
static enum err take_header(struct recovery *recovery, const struct log_header *header)
{
    struct log *log = recovery->log;
    const struct log_position *before = &header->before;
    bool follows =
        before->index == log->last.index && before->term == log->last.term && !recovery->is_in_gap;

    recovery->is_in_gap = recovery->salvage != NULL && header->checksum == 0;
    if (log->segment_count == 0 || (recovery->salvage != NULL && !follows)) {
        log->before = *before;
        log->last = *before;
    } else if (before->index != log->last.index) {
        return corrupt(recovery, 0, "a gap before the first index", before->index + 1,
                       log->last.index + 1);
    } else if (before->term != log->last.term) {
        return corrupt(recovery, 0, "a different term before the first index", before->term,
                       log->last.term);
    }
    log_segments_add(log, header);
    return ERR_OK;
}

static enum err recover_segment(struct recovery *recovery, uint64_t first_index)
{
    struct log *log = recovery->log;
    struct log_header header;
    bool is_whole = true;
    enum err err = open_segment(recovery, first_index, &header);

    if (err == ERR_OK) {
        err = take_header(recovery, &header);
    }
    while (err == ERR_OK && is_whole) {
        struct log_group group;
        const uint8_t *bytes = NULL;
        err = group_at(recovery, log_tail(log)->end, &group, &bytes, &is_whole);
        if (err == ERR_OK && is_whole) {
            err = take_group(recovery, &group, bytes);
        } else if (err == ERR_OK) {
            err = check_rest(recovery, &is_whole);
        }
    }
    return err;
}

/* Writes the intact part of the tail to tail_file. */
static enum err write_tail(struct log *log)
{
    const struct log_segment *tail = log_tail(log);
    enum err err = ERR_OK;

    for (uint64_t at = 0; at < tail->end && err == ERR_OK; at += COPY_BYTES) {
        size_t len = (size_t)MIN(tail->end - at, COPY_BYTES);
        const uint8_t *bytes = NULL;
        err = log_window_get(&log->window, at, len, tail->end, &bytes);
        if (err == ERR_OK) {
            err = log_file_write(&log->tail_file, bytes, len, at);
        }
    }
    return err;
}

/* Copies the intact part of the tail segment to a new file. A failed sync might have left some pages only in memory,
 * and the copy puts them on disk. The copy also ensures that only zeros follow the last group. */
static enum err recreate_tail(struct log *log)
{
    const struct log_segment *tail = log_tail(log);
    enum err err = log_segment_begin(log, tail->end, &log->tail_file);

    if (err == ERR_OK) {
        err = write_tail(log);
    }
    if (err == ERR_OK) {
        err = log_file_publish(&log->tail_file, log_segment_name(tail->first_index).text);
    }
    return err == ERR_OK ? err : log_segment_abandon(&log->tail_file, err);
}

/* Rewrites the tail segment in place. This is the fallback for recreate_tail when there is no space for a new file. A
 * crash during the write is harmless, because each durable sector is overwritten with the same bytes. Only a sector
 * that was never durable can be lost. Nothing has relied on such a sector yet. */
static enum err renew_tail_in_place(struct recovery *recovery)
{
    struct log *log = recovery->log;
    struct log_name name = log_segment_name(log_tail(log)->first_index);
    enum err err = log_file_open(&log->disk, name.text, O_RDWR, &log->tail_file);

    if (err == ERR_OK) {
        err = write_tail(log);
    }
    if (err == ERR_OK && recovery->torn_bytes != 0) {
        err = log_file_truncate(&log->tail_file, log_tail(log)->end);
    }
    if (err != ERR_OK) {
        return err;
    }
    return log_file_sync(&log->tail_file);
}

static enum err renew_tail(struct recovery *recovery)
{
    struct log *log = recovery->log;
    enum err err = ERR_OK;

    do {
        err = recreate_tail(log);
    } while (log_make_room(log, &err));
    if (err == ERR_NO_SPACE) {
        err = renew_tail_in_place(recovery);
    }
    /* log->window might still hold a descriptor of the replaced file. */
    log_window_close(&log->window);
    return err;
}

/* ---- the directory ---- */

struct listed {
    uint64_t first_index;
    uint32_t generation;
    bool has_bad_header; /* its generation is unknown */
};

NAMED_ARRAY(listing, struct listed);

static void note_segment(void *arg, const char *name)
{
    struct listing *listing = arg;
    struct listed segment = {0};

    if (log_segment_parse_name(name, &segment.first_index)) {
        ARRAY_APPEND(listing, segment);
    }
}

static int compare(const void *a, const void *b)
{
    uint64_t left = ((const struct listed *)a)->first_index;
    uint64_t right = ((const struct listed *)b)->first_index;

    return (left > right) - (left < right);
}

static enum err remove_listed(struct log *log, const struct listed *segment)
{
    return log_disk_unlink(&log->disk, log_segment_name(segment->first_index).text);
}

/* Removes the segments left over from a reset, and sorts the rest. */
static enum err drop_old_generations(struct recovery *recovery, struct listed *segments,
                                     size_t *count)
{
    struct log *log = recovery->log;
    size_t kept = 0;
    enum err err = ERR_OK;

    for (size_t i = 0; i < *count && err == ERR_OK; i++) {
        struct log_header header = {.generation = 0};
        err = open_segment(recovery, segments[i].first_index, &header);
        segments[i].generation = header.generation;
        segments[i].has_bad_header = header.checksum == 0;
        log->generation = MAX(log->generation, header.generation);
    }
    log_window_close(&log->window);
    for (size_t i = 0; i < *count && err == ERR_OK; i++) {
        if (segments[i].generation == log->generation || segments[i].has_bad_header) {
            segments[kept++] = segments[i];
        } else {
            err = remove_listed(log, &segments[i]);
        }
    }
    *count = kept;
    qsort(segments, kept, sizeof(*segments), compare);
    return err;
}

static bool is_covered(const struct recovery *recovery)
{
    const struct log_salvage *salvage = recovery->salvage;

    return PLANT(OLD_ENTRY_STOPS, false, !recovery->is_in_gap) &&
           (salvage->has_peers || recovery->log->before.index <= salvage->index);
}

static enum err recover_segments(struct recovery *recovery, struct listed *segments, size_t count)
{
    enum err err = drop_old_generations(recovery, segments, &count);

    for (size_t i = 0; i < count && err == ERR_OK; i++) {
        recovery->is_last = i + 1 == count;
        recovery->next_index = recovery->is_last ? 0 : segments[i + 1].first_index;
        err = recover_segment(recovery, segments[i].first_index);
        /* Remove the segments that follow the damage. Start with the newest, so that a crash leaves no hole. */
        while (err == ERR_OK && recovery->gave_up && count > i + 1) {
            err = remove_listed(recovery->log, &segments[--count]);
        }
    }
    if (err == ERR_OK && recovery->salvage != NULL && !is_covered(recovery)) {
        return corrupt(recovery, 0, "damage that the store does not cover",
                       recovery->log->before.index, recovery->salvage->index);
    }
    return err == ERR_OK ? renew_tail(recovery) : err;
}

enum err log_recover(struct log *log, const struct log_options *options, struct log_state *state,
                     struct buffer *error)
{
    struct recovery recovery = {.log = log,
                                .error = error,
                                .gives_up = options->give_up_damaged,
                                .salvage = options->salvage};
    struct listing listing = {0};
    enum err err = log_disk_list(&log->disk, note_segment, &listing);

    if (err == ERR_OK && listing.count > 0) {
        err = recover_segments(&recovery, listing.items, listing.count);
    } else if (err == ERR_OK) {
        do {
            err = log_segment_create(log);
        } while (log_make_room(log, &err));
    }
    state->torn_bytes = recovery.torn_bytes;
    state->is_salvaged = options->salvage != NULL;
    state->gave_up = recovery.gave_up;
    ARRAY_DONE(&listing);
    return err;
}

enum err log_restore_tail(struct log *log)
{
    if (log->failed) {
        return ERR_IO;
    }
    log_window_close(&log->window);
    enum err err = log_window_open(&log->window, log_tail(log)->first_index);
    if (err == ERR_OK || log->window.disk.failure.errno_value != ENOENT) {
        return err;
    }
    log->window.file = log->tail_file;
    log->tail_file = (struct log_file){0};
    err = recreate_tail(log);
    log_window_close(&log->window);
    log->failed = err != ERR_OK;
    return err;
}
