/* SPDX-License-Identifier: Apache-2.0
 *
 * The log of a replica on disk. It stores opaque entries in segment files, and Raft's {term, vote} record. Entries are
 * written in groups; a group has one checksum and needs one fdatasync. An entry that was reported as durable survives
 * kill -9, power loss and torn writes.
 *
 * The segments are named `%020u.log`, by their first index. The directory has three more files. `vote` holds the
 * {term, vote} record in four 512-byte slots, each with a counter and a checksum. `end` is a second record of where the
 * log ends. `reserve` occupies space that is released when the disk is full.
 *
 * The functions on struct log block, and only one thread at a time may write: the log thread, or the simulator.
 * struct log_thread runs these functions on a thread of its own.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "common/base/buffer.h"
#include "common/base/err.h"
#include "server/raft/raft.h"

/* The file operations that the log uses. The simulator replaces them with a virtual disk. Each returns what its system
 * call returns (>= 0, or -1 with errno set), and takes `context` as its first argument. */
struct log_io {
    void *context;
    int (*open)(void *context, const char *path, int flags, mode_t mode);
    int (*close)(void *context, int fd);
    ssize_t (*pread)(void *context, int fd, void *to, size_t len, off_t offset);
    ssize_t (*pwrite)(void *context, int fd, const void *from, size_t len, off_t offset);
    int (*fdatasync)(void *context, int fd);
    int (*ftruncate)(void *context, int fd, off_t len);
    /* also extends the file size */
    int (*fallocate)(void *context, int fd, off_t offset, off_t len);
    off_t (*size)(void *context, int fd);
    int (*rename)(void *context, const char *from, const char *to);
    int (*unlink)(void *context, const char *path);
    int (*sync_dir)(void *context, const char *dir);
    /* Calls each() for every plain file name in the directory, in no order. */
    int (*list)(void *context, const char *dir, void (*each)(void *arg, const char *name),
                void *arg);
    /* Returns the total and the available bytes of the directory's file system. */
    int (*space)(void *context, const char *dir, uint64_t *out_total, uint64_t *out_free);
};

/* The implementation with the system calls of Linux. */
extern const struct log_io log_io_system;

/* The substitutes for damaged entries. The log then counts them and all earlier ones as compacted. Its files keep them. */
struct log_salvage {
    uint64_t index; /* the last entry that the store holds durably */
    uint64_t term;
    /* Other replicas have the later entries too. The log may then begin after index + 1, so that the store needs a
     * snapshot. A damaged last group is reported in log_state.lost_index. */
    bool has_peers;
};

struct log_options {
    const char *dir;         /* exists; owned by this process (the caller holds the lock) */
    const struct log_io *io; /* outlives the log */
    size_t segment_bytes;    /* 0 means LOG_SEGMENT_BYTES */
    /* drop damaged entries and all later ones instead of failing with ERR_CORRUPT */
    bool give_up_damaged;
    const struct log_salvage *salvage; /* may be NULL; damage that it covers is not given up */
};

/* Space counts as low when fewer bytes than this are free. The next segment would then not fit. On a small file system,
 * the threshold is a sixteenth of the file system instead. Space stays low until the free space is 25% above the
 * threshold. */
#define LOG_LOW_SPACE_BYTES ((uint64_t)LOG_SEGMENT_BYTES)
/* The reserve file is a quarter of a segment, but at most a sixteenth of the file system. It is deleted when the disk
 * is full. The freed space holds the entries that remove nodes and end sessions, until old segments can be deleted. */
#define LOG_RESERVE_PART 4u
#define LOG_SPACE_PART   16u
/* On a small file system a segment is this part of it, because only whole segments can be removed. */
#define LOG_SEGMENT_PART 32u

/* The result of recovery. */
struct log_state {
    uint64_t term; /* term and vote are 0 in a new directory */
    uint64_t vote;
    /* Index of the first entry in the log. If the log is empty, index of the next entry (1 in a new directory). */
    uint64_t first_index;
    uint64_t last_index;   /* first_index - 1 if the log is empty */
    uint64_t last_term;    /* equals before_term if the log is empty */
    int64_t last_time_ns;  /* time of the last entry, even a removed one; 0 after a reset */
    uint64_t before_term;  /* term of the entry first_index - 1; 0 if first_index is 1 */
    uint64_t commit_index; /* the entries up to this one were committed; later ones may be too */
    uint64_t torn_bytes;   /* size of a torn last group that was dropped; only for logging */
    bool gave_up;          /* damaged entries were removed, as options.give_up_damaged asks */
    bool is_salvaged;      /* the log was opened with options.salvage */
    bool vote_is_lost;     /* the vote record is missing or damaged: term and vote are 0 */
    /* If entries were lost, this is the last index that was once durable. Otherwise it is 0. */
    uint64_t lost_index;
    uint64_t lost_term;    /* term of the entry lost_index */
    bool members_are_lost; /* one of the lost entries might have changed the members */
};

struct log;

/* Opens or creates the log, and recovers it. A torn last group is dropped. The last segment is copied to a new file and
 * synced, because after an earlier failed sync its content may exist only in the page cache.
 *
 * Fails with ERR_CORRUPT if a group was damaged after it was durable, or if entries are missing, and options->salvage
 * does not cover that. The replica must then not vote.
 * Can also fail with ERR_IO or ERR_MEMORY. On a full disk, the function releases the reserve and tries to
 * rewrite the files in place. Fails with ERR_NO_SPACE only if both measures fail. On failure, `error` (if not NULL)
 * gets one sentence with the file, offset and values.
 *
 * A lost vote record is not an error here, because only the caller knows whether other replicas rely on that vote. It
 * is reported in state->vote_is_lost, and its file is left untouched until log_save_term. */
enum err log_open(const struct log_options *options, struct log **out, struct log_state *state,
                  struct buffer *error);
void log_close(struct log *log);

/* The writing functions below return ERR_NO_SPACE if the disk is full, the reserve is used up, and no sync has failed.
 * The caller is then allowed to repeat the call. No other write is allowed before that retry, except log_compact. After
 * any other error the caller must end the process and never retry (docs/internals/consensus.md, "The log on disk"). */

/* Makes {term, vote} durable with one fdatasync, and in three slots, so that two bad slots cannot destroy it. */
enum err log_save_term(struct log *log, uint64_t term, uint64_t vote);

/* Durably records that the log has lost the entry with this index and term. Call when another replica reports the loss.
 * Each later log_open reports `index` in state->lost_index, until the log has regained the lost entries. */
enum err log_save_end(struct log *log, uint64_t index, uint64_t term);

/* Records that the entries up to `index` are committed, for state->commit_index of the next log_open. Does not sync,
 * and ignores a full disk. */
enum err log_save_commit(struct log *log, uint64_t index);

/* Syncs the file `end` if it has unsynced changes. */
enum err log_sync_end(struct log *log);

/* Removes all entries >= index, durably. */
enum err log_truncate(struct log *log, uint64_t index);

/* Appends entries and makes them durable. Writes groups of at most LOG_GROUP_BYTES_MAX, with one fdatasync per group.
 * The first entry must have the index last_index + 1. After ERR_NO_SPACE, some groups might already be durable. A retry
 * must therefore pass only the entries after log_last_index. */
enum err log_append(struct log *log, struct raft_entry *const *entries, size_t count);

/* Durably removes the segments that hold only entries < index, oldest first. If the newest segment is removed too, an
 * empty segment replaces it. The caller must choose `index` so that members and snapshots still find the entries they
 * need. After ERR_NO_SPACE the log stays usable, but some segments might be gone. */
enum err log_compact(struct log *log, uint64_t index);

/* Drops all entries, for the installation of a snapshot. The log restarts after the entry with this index and term. The
 * {term, vote} record is kept. A crash at any point leaves either the old log or the new one. The log thread must not
 * be running. */
enum err log_reset(struct log *log, uint64_t index, uint64_t term);

/* Sets *out_low if the reserve is used up or free space is low (see LOG_LOW_SPACE_BYTES). Recreates the reserve file if
 * there is room for it. */
enum err log_check_space(struct log *log, bool *out_low);

/* Reads entries, starting at `index`. Reads up to `bytes_max` of data, but at least one entry. The caller must unref
 * each entry. Fails with ERR_NO_NODE if `index` is not in the log. The function locks internally, so any thread can
 * read durable entries. */
enum err log_read(struct log *log, uint64_t index, size_t bytes_max, size_t count_max,
                  struct raft_entry **out, size_t *out_count);

/* Looks up the term of an entry in the log, or of the entry just before the first. Fails with ERR_NO_NODE for any other
 * index. The rules for threads are those of log_read. */
enum err log_term(struct log *log, uint64_t index, uint64_t *out_term);

/* Reads the vote record and the entries up to `last_index`, which must be committed, through `io`. True if a checksum
 * fails, or data is missing or unreadable. Any thread may call this; it delays no other call. */
bool log_is_damaged(struct log *log, const struct log_io *io, uint64_t last_index);

/* If somebody has removed the file of the last segment, writes it again from the descriptor that is still open. No
 * other thread may use the log meanwhile. */
enum err log_restore_tail(struct log *log);

/* Writes the {term, vote} record from memory to a new file. The log must be closed next. */
enum err log_renew_vote(struct log *log);

/* Returns the last durable index, or the first index minus 1 if the log is empty. Any thread may call this. */
uint64_t log_last_index(struct log *log);

/* Returns the total size of all segments, without their unused preallocated space. Any thread may call this. */
uint64_t log_bytes(struct log *log);

/* Returns an index for log_compact that keeps at least `bytes` of the log. The result is the first index of a segment.
 * If the whole log is smaller than `bytes`, the result is the first index of the log. Any thread can call this
 * function. */
uint64_t log_index_of_bytes(struct log *log, uint64_t bytes);

/* ---- the log on a thread of its own ---- */

struct log_thread;

/* The writes that one raft_effects asks for. The thread does them in the order of submission. */
struct log_save {
    bool save_term;
    uint64_t term;
    uint64_t vote;
    uint64_t lost_index; /* if not 0, call log_save_end with this index */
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
    bool low_space; /* current result of log_check_space; `wake` is called when it changes */
    /* longest time that a write with its sync has taken since the last poll; a running write counts too */
    uint64_t sync_us_max;
};

/* Starts the log thread. It calls `wake` (for example uv_async_send) when log_thread_poll has something to report. If
 * the disk is full, the thread retries every 200 ms. After any other failed write or sync, it logs an error and ends
 * the process with _exit(1). */
enum err log_thread_start(struct log *log, void (*wake)(void *arg), void *arg,
                          struct log_thread **out);

/* Submits work to the log thread. Call from the loop. Waiting submissions are merged into one group with one fdatasync. */
void log_thread_submit(struct log_thread *thread, const struct log_save *save);

/* Call from the loop. Makes the log thread run log_compact between two groups. If several requests are pending, the
 * highest index is used. */
void log_thread_compact(struct log_thread *thread, uint64_t index);

/* Call from the loop. Makes the log thread run log_save_commit when it next wakes up. */
void log_thread_commit(struct log_thread *thread, uint64_t index);

/* Call from the loop. *out gets the work that has become durable since the last poll. The references to the saved
 * entries are released. If several saves have finished, *out has the newest term and the last index. Returns false if
 * nothing is new. low_space and sync_us_max are set even then. */
bool log_thread_poll(struct log_thread *thread, struct log_saved *out);

/* Finishes all submitted work, except work blocked by a full disk, and ends the thread. The log stays open. */
void log_thread_stop(struct log_thread *thread);
