/* SPDX-License-Identifier: Apache-2.0
 *
 * The file `end` is a second record of where the log ends. It is needed because lost sectors look like space that was
 * never written, so a log that has lost its last groups looks intact. Comparing the log with `end` reveals the loss.
 * The replica then votes only for candidates that have the lost entries (docs/internals/consensus.md, "Damaged and old
 * disks").
 *
 *     sector: magic number, index, term, members index, commit index, zeros, checksum (struct log_slot)
 *
 * The members index is the index of the last entry that might have changed the members. After a loss, a replica might
 * seem to be the only voter. The members index then tells whether the lost entries could have added other voters.
 *
 * The commit index lets a replica that is restarted without a majority rebuild the tree that it had. The store alone
 * can be days older than that, because it is flushed only after many entries.
 *
 * The file is written after each group, but the log thread syncs it only about once a second, so that an append needs
 * no second sync. After a power failure the file may therefore lag behind the log, which is harmless.
 *
 * Invariants:
 *   1. The file names only an entry that was once durable in the log and has not been truncated since.
 *   2. While the file is ahead of the log it is never moved back, because it is the only record of the missing entries.
 */
#include <errno.h>
#include <fcntl.h>
#include <sys/param.h>

#include "common/base/plant.h"
#include "server/log/log_internal.h"

#define END_NAME  "end"
#define END_MAGIC UINT64_C(0x51464c4f47454e44) /* "QFLOGEND" */

/* Compares by term, then by index, as elections do. */
static bool is_older(const struct log_position *a, const struct log_position *b)
{
    return a->term != b->term ? a->term < b->term : a->index < b->index;
}

static enum err write_end(struct log *log, const struct log_position *end)
{
    uint64_t members_index = MIN(log->members_index, end->index);
    uint64_t commit_index = MIN(log->commit_index, end->index);
    uint8_t sector[LOG_SECTOR_BYTES];

    log_slot_encode(sector, END_MAGIC,
                    (struct log_slot){{end->index, end->term, members_index, commit_index}});
    enum err err = log_file_write(&log->end_file, sector, sizeof(sector), 0);
    if (err == ERR_OK) {
        log->end = *end;
        log->members_index = members_index;
        log->commit_index = commit_index;
        log->end_commit_index = commit_index;
        log->end_is_unsynced = true;
    }
    return err;
}

enum err log_end_open(struct log *log)
{
    uint8_t sector[LOG_SECTOR_BYTES];
    struct log_slot slot;
    uint64_t size = 0;
    enum err err = log_file_open(&log->disk, END_NAME, O_RDWR, &log->end_file);

    if (err != ERR_OK && log->disk.failure.errno_value == ENOENT) {
        err = log_file_open(&log->disk, END_NAME, O_RDWR | O_CREAT, &log->end_file);
    }
    if (err == ERR_OK) {
        err = log_file_size(&log->end_file, &size);
    }
    if (err == ERR_OK && size >= sizeof(sector)) {
        err = log_file_read(&log->end_file, sector, sizeof(sector), 0);
        /* Ignore a damaged or unreadable sector and trust the log, because we assume that a disk fails in only one
         * place at a time. */
        if (err == ERR_IO) {
            /* A write to a part of an unreadable block would fail. */
            err = log_file_truncate(&log->end_file, 0);
        } else if (err == ERR_OK && log_slot_decode(sector, END_MAGIC, &slot)) {
            log->end = (struct log_position){.index = slot.word[0], .term = slot.word[1]};
            log->members_index = slot.word[2];
            log->commit_index = slot.word[3];
            log->end_is_unsynced = true; /* The record may be in the page cache only. */
        }
    }
    return err;
}

/* True if the file `end` is ahead of the log's last entry. In that case entries were lost. */
static bool is_ahead(const struct log *log)
{
    return is_older(&log->last, &log->end);
}

void log_end_note_members(struct log *log, uint64_t index)
{
    log->members_index = MAX(log->members_index, index);
}

enum err log_end_compare(struct log *log, struct log_state *state)
{
    if (is_ahead(log)) {
        log->commit_index =
            0; /* An older copy of the log may have other entries at these indexes. */
        state->lost_index = log->end.index;
        state->lost_term = log->end.term;
        /* A lost entry might have changed the members in two cases. First, members_index is beyond the log's last
         * index. Second, members_index equals the recorded end, at which write_end caps it. The second test is needed
         * because lost entries of a newer term can have indexes below the log's last index. */
        state->members_are_lost =
            log->members_index > log->last.index || log->members_index == log->end.index;
    } else if (is_older(&log->end, &log->last)) {
        /* The file `end` does not cover the last entries, so assume that one of them changed the members. */
        log_end_note_members(log, log->last.index);
    }
    log->end_commit_index = log->commit_index;
    state->commit_index = log->commit_index;
    return log_end_note(log);
}

enum err log_end_note(struct log *log)
{
    bool is_due = PLANT(END_NOT_WRITTEN, false, is_older(&log->end, &log->last));
    enum err err = is_due ? write_end(log, &log->last) : ERR_OK;

    /* Ignore a full disk. The file `end` then lags behind the log, which is allowed: a power failure has the same
     * effect. */
    return err == ERR_NO_SPACE ? ERR_OK : err;
}

enum err log_save_commit(struct log *log, uint64_t index)
{
    log->commit_index = MAX(log->commit_index, index);
    bool is_due = log->end_commit_index < MIN(log->commit_index, log->end.index);
    enum err err = is_due ? write_end(log, &log->end) : ERR_OK;

    return err == ERR_NO_SPACE ? ERR_OK : err;
}

enum err log_end_cut(struct log *log, const struct log_position *before)
{
    /* Write the record, unless it is ahead of the log. Rewrite even a record that seems up to date, because a failed
     * sync might have left it only in the page cache. */
    enum err err = PLANT(END_NOT_CUT, true, is_ahead(log)) ? ERR_OK : write_end(log, before);

    if (err != ERR_OK) {
        return err;
    }
    return log_sync_end(log);
}

enum err log_save_end(struct log *log, uint64_t index, uint64_t term)
{
    const struct log_position end = {.index = index, .term = term};
    enum err err = ERR_OK;

    if (is_older(&log->end, &end)) {
        /* The types of the lost entries are unknown, so assume that one of them changed the members. */
        log_end_note_members(log, index);
        err = write_end(log, &end);
    }
    if (err == ERR_OK) {
        err = log_sync_end(log);
    }
    log->failed = log->failed || (err != ERR_OK && err != ERR_NO_SPACE);
    return err;
}

enum err log_sync_end(struct log *log)
{
    enum err err = ERR_OK;

    if (log->end_is_unsynced) {
        err = log_file_sync(&log->end_file);
        log->end_is_unsynced = err != ERR_OK;
    }
    return err;
}
