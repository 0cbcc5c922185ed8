/* SPDX-License-Identifier: Apache-2.0
 *
 * The log of a replica: segment files of opaque entries, written in groups with one fdatasync
 * each, and the {term, vote} record. The log provides durability: an entry reported as durable survives kill -9,
 * power loss and torn writes.
 *
 * Layout of `folder`: `vote` (the record in two 512-byte slots, each with counter and checksum),
 * `%020u.log` segments named by their first index, `end` (a second record of where the log ends), `reserve` (space
 * that is released when the disk is full). A group is one checksummed run of entries.
 *
 * struct log is the synchronous part: one thread at a time (the log thread, or the simulator).
 * struct log_thread runs it on a thread of its own.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "common/buffer.h"
#include "common/err.h"
#include "server/raft/raft.h"

/* The file calls of the log; each returns like its system call (>= 0, or -1 with errno set). The
 * simulator puts its own disk here. `context` is the first argument of each. */
struct log_io {
    void *context;
    int (*open)(void *context, const char *path, int flags, mode_t mode);
    int (*close)(void *context, int fd);
    ssize_t (*pread)(void *context, int fd, void *to, size_t len, off_t offset);
    ssize_t (*pwrite)(void *context, int fd, const void *from, size_t len, off_t offset);
    int (*fdatasync)(void *context, int fd);
    int (*ftruncate)(void *context, int fd, off_t len);
    int (*fallocate)(void *context, int fd, off_t offset, off_t len); /* keeps zeros readable */
    off_t (*size)(void *context, int fd);
    int (*rename)(void *context, const char *from, const char *to);
    int (*unlink)(void *context, const char *path);
    int (*sync_folder)(void *context, const char *folder);
    /* Calls each() for every plain file name in the folder, in no order. */
    int (*list)(void *context, const char *folder, void (*each)(void *arg, const char *name),
                void *arg);
    /* Returns the total and the available bytes of the folder's file system. */
    int (*space)(void *context, const char *folder, uint64_t *out_total, uint64_t *out_free);
};

/* The implementation with the system calls of Linux. */
extern const struct log_io log_io_system;

struct log_options {
    const char *folder;      /* exists; owned by this process (the caller holds the lock) */
    const struct log_io *io; /* outlives the log */
    size_t segment_bytes;    /* 0: LOG_SEGMENT_BYTES */
    /* drop damaged entries and all later ones instead of failing with ERR_CORRUPT */
    bool give_up_damaged;
};

/* Space is low below this many free bytes (or a sixteenth of a smaller file system): the next segment would not
 * fit. Space stops being low at a quarter more. */
#define LOG_LOW_SPACE_BYTES ((uint64_t)LOG_SEGMENT_BYTES)
/* The reserve is a quarter of a segment (or a sixteenth of a smaller file system). That is enough to log the deletes
 * and closes until old segments can be removed. */
#define LOG_RESERVE_PART 4u
#define LOG_SPACE_PART   16u

/* The result of recovery. */
struct log_state {
    uint64_t term; /* {0, 0} in a new folder */
    uint64_t vote;
    /* first entry in the log, or the next one if it is empty; 1 in a new folder */
    uint64_t first_index;
    uint64_t last_index;  /* first_index - 1 when empty */
    uint64_t last_term;   /* before_term when empty */
    int64_t last_time_ns; /* time of the last entry, even a removed one; 0 after a reset */
    uint64_t before_term; /* term of the entry first_index - 1; 0 if first_index is 1 */
    uint64_t torn_bytes;  /* size of a torn last group that was dropped; for the log line */
    bool gave_up;         /* damaged entries were removed, as options.give_up_damaged asks */
    bool vote_is_lost;    /* the vote record is missing or damaged: term and vote are 0 */
    uint64_t lost_index;  /* the log was once durable up to here but now ends earlier; 0: no loss */
    uint64_t lost_term;   /* term of the entry lost_index */
    bool members_are_lost; /* one of the lost entries may have changed the members */
};

struct log;

/* Opens or makes the log and recovers: a torn last group is dropped; the last segment is copied to
 * a new file and synced before it is trusted. ERR_CORRUPT: a group was damaged after it was
 * durable, or entries are missing, so the replica must not vote; `error` (if not NULL) gets one sentence with file,
 * offset and values. ERR_IO, ERR_NO_SPACE, ERR_MEMORY likewise. A full disk is no error if the
 * reserve or writing in place suffices. A lost vote record is left untouched until log_save_term: the caller
 * knows whether other replicas rely on it (state->vote_is_lost). */
enum err log_open(const struct log_options *options, struct log **out, struct log_state *state,
                  struct buffer *error);
void log_close(struct log *log);

/* ERR_NO_SPACE of the writing functions: the disk is full, the reserve is used up, and no sync has
 * failed; the caller may repeat the call, and must do so before any other write except log_compact. Any other
 * failure: end the process, never retry (docs/consensus.md, "The log on disk"). */

/* Makes {term, vote} durable in both slots, so that one bad sector cannot destroy it. */
enum err log_save_term(struct log *log, uint64_t term, uint64_t vote);

/* Durably records that the log once had this entry and has lost it, as the leader reported. log_open reports the entry
 * as state->lost_index until the log has it again. */
enum err log_save_end(struct log *log, uint64_t index, uint64_t term);

/* Syncs the file `end` if it has unsynced changes. */
enum err log_sync_end(struct log *log);

/* Removes all entries >= index, durably. */
enum err log_truncate(struct log *log, uint64_t index);

/* Appends entries as groups of at most LOG_GROUP_BYTES_MAX and makes them durable: one fdatasync
 * for a call whose entries fit one group. The first index is last_index + 1, CHECKed. After
 * ERR_NO_SPACE some groups may be durable: call again for the entries after log_last_index. */
enum err log_append(struct log *log, struct raft_entry *const *entries, size_t count);

/* Durably removes the segments that hold only entries < index, oldest first. The newest segment is removed only if
 * all entries are; an empty one then replaces it. The caller must keep the entries that members or a snapshot need.
 * ERR_NO_SPACE: some segments may have been removed; the log stays usable. */
enum err log_compact(struct log *log, uint64_t index);

/* Drops all entries for a snapshot: the log restarts after entry `index` of `term`, and {term, vote} stay. A crash
 * at any point leaves the old log or the new one. No log_thread may be running. */
enum err log_reset(struct log *log, uint64_t index, uint64_t term);

/* Sets *out_low if the reserve is used up or less than LOG_LOW_SPACE_BYTES are free. Recreates the reserve when it
 * fits. */
enum err log_check_space(struct log *log, bool *out_low);

/* Reads entries from `index` on, at least one if it exists, until `bytes_max` of data. The caller
 * unrefs each. May be called from another thread than the writer for entries that are durable
 * (internal lock). ERR_NO_NODE: outside [first, last]. */
enum err log_read(struct log *log, uint64_t index, size_t bytes_max, size_t count_max,
                  struct raft_entry **out, size_t *out_count);

/* The term of an entry, also of the one before the first; else ERR_NO_NODE. Threads as log_read. */
enum err log_term(struct log *log, uint64_t index, uint64_t *out_term);

/* The last durable index, first index - 1 if there is none. Any thread. */
uint64_t log_last_index(struct log *log);

/* Bytes of all segments up to their last groups. Any thread. */
uint64_t log_bytes(struct log *log);

/* Returns the index to pass to log_compact to keep at least `bytes` of log. It is the first index of a segment, or
 * of the log if the whole log is smaller. Any thread. */
uint64_t log_index_of_bytes(struct log *log, uint64_t bytes);

/* ---- the log on a thread of its own ---- */

struct log_thread;

/* The writes that one raft_effects asks for. The thread does them in the order of submission. */
struct log_save {
    bool save_term;
    uint64_t term;
    uint64_t vote;
    uint64_t lost_index; /* 0: nothing; see log_save_end */
    uint64_t lost_term;
    bool truncate;
    uint64_t truncate_index;
    struct raft_entry **entries; /* references are taken by log_thread_submit */
    size_t entry_count;
};

/* The work that became durable. */
struct log_saved {
    bool term_saved;
    uint64_t term; /* term of the vote record */
    bool log_saved;
    uint64_t index;      /* index of the last entry */
    uint64_t entry_term; /* term of that entry */
    bool compacted;
    /* the first entry of the log after compaction; before_term is the term of the entry before it */
    uint64_t first_index;
    uint64_t before_term;
    bool low_space;       /* current value (log_check_space); each change calls `wake` */
    uint64_t sync_us_max; /* the slowest group since the last poll, including one still running */
};

/* `wake` is called on the log thread when log_thread_poll has news (uv_async_send). A full disk
 * holds up the work: it is tried again every 200 ms. Any other failed write or sync logs an error
 * line and aborts the process with exit status 1 (`_exit`). */
enum err log_thread_start(struct log *log, void (*wake)(void *arg), void *arg,
                          struct log_thread **out);

/* From the loop. Submissions that wait are merged into one group with one fdatasync. ERR_MEMORY. */
enum err log_thread_submit(struct log_thread *thread, const struct log_save *save);

/* From the loop: schedules log_compact between two groups. Of several pending requests, the highest index is used. */
void log_thread_compact(struct log_thread *thread, uint64_t index);

/* From the loop: returns the work that became durable since the last poll (merged: the newest term, the last index)
 * and releases its references. False: nothing is new, but low_space and sync_us_max are set. */
bool log_thread_poll(struct log_thread *thread, struct log_saved *out);

/* Finishes all submitted work, except work blocked by a full disk, and ends the thread. The log stays open. */
void log_thread_stop(struct log_thread *thread);
