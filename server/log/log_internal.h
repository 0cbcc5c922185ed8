/* SPDX-License-Identifier: Apache-2.0
 *
 * Declarations shared within server/log. Outsiders include only log.h.
 */
#pragma once

#include <pthread.h>

#include "server/log/log_format.h"

#define LOG_TEXT_BYTES 192u

/* ---- file calls that record their failures (log_disk.c) ---- */

/* The last file call that failed. */
struct log_failure {
    const char *call; /* a static string; NULL if no call has failed */
    struct log_name name;
    int errno_value; /* 0 if the file was shorter than expected */
    uint64_t offset;
};

struct log_disk {
    const struct log_io *io;
    const char *dir;
    struct log_failure failure;
};

struct log_file {
    struct log_disk *disk; /* NULL: the file is closed */
    int fd;
    struct log_name name;
};

/* Each function retries interrupted and short calls. On an error it fills disk->failure and returns ERR_IO,
 * ERR_NO_SPACE or ERR_MEMORY. A failed sync always returns ERR_IO, because a retry would not bring the data back.
 * `name` is the file name within the directory. */
enum err log_file_open(struct log_disk *disk, const char *name, int flags, struct log_file *out);
void log_file_close(struct log_file *file); /* accepts a closed file */
enum err log_file_size(struct log_file *file, uint64_t *out_size);
enum err log_file_read(struct log_file *file, void *to, size_t len, uint64_t offset);
enum err log_file_write(struct log_file *file, const void *from, size_t len, uint64_t offset);
enum err log_file_sync(struct log_file *file);
enum err log_file_truncate(struct log_file *file, uint64_t len);
/* Preallocates `len` bytes of an empty file. After ERR_NO_SPACE or ERR_UNSUPPORTED the file is still empty. */
enum err log_file_reserve(struct log_file *file, uint64_t len);
/* Syncs the file, then renames it durably. */
enum err log_file_publish(struct log_file *file, const char *name);
/* Removes a file durably. It may be missing already. */
enum err log_disk_unlink(struct log_disk *disk, const char *name);
enum err log_disk_list(struct log_disk *disk, void (*each)(void *arg, const char *name), void *arg);
enum err log_disk_space(struct log_disk *disk, uint64_t *out_total, uint64_t *out_free);

/* Call after a failed open or read. True if the file is missing, too short or unreadable. */
bool log_disk_has_lost_data(const struct log_disk *disk);

/* Formats a failure for log lines and errors, like `pwrite of 00...1.log at 512: No space left on device`. */
void log_failure_text(const struct log_failure *failure, char text[static LOG_TEXT_BYTES]);

/* ---- reading through a window (log_read.c) ---- */

/* The part of one segment file that was read last. */
struct log_window {
    struct log_disk disk; /* separate from the writer's, because another thread reads */
    struct log_file file;
    uint64_t segment; /* first index of the segment in `file` */
    uint64_t offset;  /* file offset of `bytes` */
    struct buffer bytes;
};

void log_window_close(struct log_window *window); /* keeps the memory of `bytes` */
enum err log_window_open(struct log_window *window, uint64_t segment);
/* Returns `len` bytes at `offset`, valid until the next call. Reads nothing past the offset `end`, because the writer
 * may still change the bytes after a segment's durable end. */
enum err log_window_get(struct log_window *window, uint64_t offset, size_t len, uint64_t end,
                        const uint8_t **out);

/* ---- the log ---- */

struct log_vote {
    uint64_t counter;
    uint64_t term;
    uint64_t vote;
};

/* True if a slot of the vote record is damaged. (log_vote.c) */
bool log_vote_is_damaged(struct log_disk *disk);

/* Invariants:
 *   1. segments[0] exists. Each further segment begins right after the last index of the previous one.
 *   2. The last segment is the tail, and is open as tail_file. No other segment is written to.
 *   3. Nothing is written while an earlier group of this log is unsynced.
 *   4. A segment's `end` advances only after the fdatasync, so readers see only durable entries.
 *   5. After its `end` the tail holds only zeros, except during a write.
 * Only the writing thread changes fields other than `window`; `lock` makes the changes visible to readers. */
struct log {
    struct log_disk disk;
    char *dir;
    uint64_t segment_bytes;
    uint64_t reserve_bytes;
    bool failed; /* a write failed: nothing more is written */
    struct log_file tail_file;
    /* Closed if the vote record was lost. The next vote then creates a new file. */
    struct log_file vote_file;
    struct log_vote vote; /* the newest record */
    struct log_file end_file;
    struct log_position end; /* content of the file `end`; time_ns is not used */
    /* upper bound on the index of any entry that changes the members, even a lost entry */
    uint64_t members_index;
    bool end_is_unsynced;
    uint64_t commit_index;     /* the entries up to this one are known to be committed */
    uint64_t end_commit_index; /* commit_index as the file `end` has it */
    struct buffer group;       /* the group that is being written */
    struct log_position last;
    uint32_t generation;
    /* Set if a full disk has delayed the write of a truncation group. `last` already reflects the truncation. */
    bool truncation_due;
    bool has_reserve;
    bool no_reserve; /* the file system cannot preallocate space */
    bool low_space;  /* the last result of log_check_space */

    pthread_mutex_t lock; /* guards the following fields; held only briefly */
    struct log_segment *segments;
    size_t segment_count;
    size_t segment_capacity;
    struct log_position before; /* the entry before the first */
    uint64_t last_index;

    pthread_mutex_t read_lock; /* guards `window`; taken before `lock` */
    struct log_window window;
};

/* Returns the last segment. Writing thread only. */
struct log_segment *log_tail(struct log *log);

/* Appends an empty segment to the table. */
void log_segments_add(struct log *log, const struct log_header *header);

/* Creates a segment under a temporary name, and preallocates at least `bytes` if there is space. The segment exists
 * only after log_file_publish. (log.c) */
enum err log_segment_begin(struct log *log, uint64_t bytes, struct log_file *out);
/* Call when `err` has prevented the publication of a segment. Frees the segment's space and closes the file. Returns
 * the error to report. (log.c) */
enum err log_segment_abandon(struct log_file *file, enum err err);
/* Creates the file of a new segment. The segment starts after the entry header->before. (log.c) */
enum err log_segment_make(struct log *log, struct log_header *header, struct log_file *out);
/* Creates a new tail segment after log->last. (log.c) */
enum err log_segment_create(struct log *log);

/* Writes the group in log->group at the end of the tail segment and syncs it. Then makes the entries up to log->last
 * visible to readers. On ERR_NO_SPACE nothing is written. (log.c) */
enum err log_write_group(struct log *log);

/* If *err is ERR_NO_SPACE, frees space by removing the reserve file, if there is one. *err then gets the result of the
 * removal. Returns true if the failed call should now be retried. (log_space.c) */
bool log_make_room(struct log *log, enum err *err);
/* Checks whether the reserve file exists. (log_space.c) */
enum err log_space_open(struct log *log);

/* Finds all segments, checks every group and rewrites the tail. In a new log, creates the first segment.
 * (log_recover.c) */
enum err log_recover(struct log *log, const struct log_options *options, struct log_state *state,
                     struct buffer *error);

/* Looks up the position of the live entry `index`. Fails with ERR_NO_NODE if there is none. (log_read.c) */
enum err log_position_of(struct log *log, uint64_t index, struct log_position *out);

/* Reads the vote record. The record might exist only in the page cache, so it is rewritten to a new file. If the record
 * is lost, its file is left untouched. (log_vote.c) */
enum err log_vote_open(struct log *log, struct log_state *state);

/* ---- the file `end` (log_end.c) ---- */

/* Reads the file `end`, or makes it. */
enum err log_end_open(struct log *log);
/* Notes that this log entry might change the members. The next write of the file `end` saves the note. */
void log_end_note_members(struct log *log, uint64_t index);
/* Compares the file `end` with the recovered log. If the file is ahead, reports the lost entries in `state`. If the
 * file is behind, updates the file. The file can be behind after a power failure, or if an older release wrote the
 * log. */
enum err log_end_compare(struct log *log, struct log_state *state);
/* Records that the log is durable up to log->last. */
enum err log_end_note(struct log *log);
/* Durably moves the recorded end back to `before`. Call this function before a truncation, so that the removed entries
 * are not mistaken for lost entries. If the recorded end is ahead of the log, it stays unchanged. After ERR_NO_SPACE
 * the call can be repeated. */
enum err log_end_cut(struct log *log, const struct log_position *before);
