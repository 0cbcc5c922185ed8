/* SPDX-License-Identifier: Apache-2.0
 *
 * Declarations shared within server/log. Outsiders include only log.h.
 *
 * A segment file, all numbers big-endian, everything in units of one sector (512 bytes):
 *
 *     sector 0   segment header: magic, format version, generation, first index, term and time of
 *                the entry before it, checksum in the last 8 bytes
 *     then       groups, each beginning on a sector and padded to one with zeros
 *     then       zeros to the end of the file (preallocated)
 *
 * A group is the unit that one fdatasync makes durable. It is never partly rewritten, and no group shares a sector
 * with another, so that a torn write cannot damage an older group:
 *
 *     offset 0  be64  XXH3-64 over all other bytes of the group
 *            8  be32  magic
 *           12  be32  kind: entries or truncation
 *           16  be32  bytes, header and padding included
 *           20  be32  number of entries
 *           24  be64  first index; of a truncation the first one that is removed
 *           32  be64  offset of this group in its file
 *           40  be64  checksum of the group before (of the header, for the first): the chain
 *           48        entries; of a truncation one entry head: the entry before the cut
 *     the last 16  the trailer (log_torn.h)
 *
 * The offset ensures that a copy of a group, for example in an entry's data, is never mistaken for a group.
 *
 *     entry: be64 index, be64 term, be64 time_ns, be32 len, u8 type, u8 1 (0 in groups of older
 *            programs, which have no trailer), 2 zero bytes, data
 *
 * A truncation within a segment is a group too: removing entries rewrites nothing, is atomic, and
 * leaves every byte before a durable end unchanged.
 *
 * A reset of the log makes a segment of the next generation. The newest generation in the folder is
 * the log; segments of older generations are left over from a crash during the reset.
 */
#pragma once

#include <pthread.h>

#include "server/log/log.h"

#define LOG_SECTOR_BYTES 512u
#define LOG_NAME_BYTES   32u /* "%020u.log" and its NUL */
#define LOG_TEXT_BYTES   192u

/* ---- file calls that record their failures (log_disk.c) ---- */

/* The last failed call; `call` is NULL if none has failed. */
struct log_failure {
    const char *call; /* static; NULL: none */
    char name[LOG_NAME_BYTES];
    int errno_value; /* 0: the file is shorter than it must be */
    uint64_t offset;
};

struct log_disk {
    const struct log_io *io;
    const char *folder;
    struct log_failure failure;
};

/* Each function retries interrupted and short calls. An error fills disk->failure and is ERR_IO, ERR_NO_SPACE or
 * ERR_MEMORY. A failed sync is always ERR_IO, because its data stays lost. `name` is the file name within the
 * folder. */
enum err log_disk_open(struct log_disk *disk, const char *name, int flags, int *out_fd);
void log_disk_close(struct log_disk *disk, int *fd); /* -1 is fine; sets -1 */
enum err log_disk_size(struct log_disk *disk, int fd, const char *name, uint64_t *out_size);
enum err log_disk_read(struct log_disk *disk, int fd, const char *name, void *to, size_t len,
                       uint64_t offset);
enum err log_disk_write(struct log_disk *disk, int fd, const char *name, const void *from,
                        size_t len, uint64_t offset);
enum err log_disk_sync(struct log_disk *disk, int fd, const char *name);
enum err log_disk_cut(struct log_disk *disk, int fd, const char *name, uint64_t len);
/* Reserves `len` bytes of an empty file. ERR_NO_SPACE or ERR_UNSUPPORTED: it is still empty. */
enum err log_disk_reserve(struct log_disk *disk, int fd, const char *name, uint64_t len);
/* The new name is durable when these return. */
enum err log_disk_rename(struct log_disk *disk, const char *from, const char *to);
enum err log_disk_unlink(struct log_disk *disk, const char *name);
enum err log_disk_list(struct log_disk *disk, void (*each)(void *arg, const char *name), void *arg);
enum err log_disk_space(struct log_disk *disk, uint64_t *out_total, uint64_t *out_free);

/* One clause for log lines and errors: `pwrite of 00...1.log at 512: No space left on device`. */
void log_failure_text(const struct log_failure *failure, char text[static LOG_TEXT_BYTES]);

/* ---- format (log_segment.c) ---- */

enum log_group_kind {
    LOG_GROUP_ENTRIES = 1,
    LOG_GROUP_TRUNCATION = 2,
};

#define LOG_GROUP_HEADER_BYTES 48u
#define LOG_ENTRY_HEADER_BYTES 32u
#define LOG_TRAILER_BYTES      16u
/* The overhead of each group. */
#define LOG_GROUP_FRAME_BYTES (LOG_GROUP_HEADER_BYTES + LOG_TRAILER_BYTES)
/* Data of the largest entry that fits a group. */
#define LOG_ENTRY_BYTES_MAX (LOG_GROUP_BYTES_MAX - LOG_GROUP_FRAME_BYTES - LOG_ENTRY_HEADER_BYTES)

/* Identifies an entry, often the one before a segment or a truncation. */
struct log_position {
    uint64_t index;
    uint64_t term;
    int64_t time_ns;
};

struct log_group {
    uint32_t kind;
    uint32_t bytes;
    uint32_t count;
    uint64_t first_index;
    uint64_t chain;    /* checksum of the group before */
    uint64_t checksum; /* checksum of this group */
};

/* An entry in the bytes of a group; `data` points into them. */
struct log_entry_view {
    struct log_position at;
    uint8_t type;
    uint32_t len;
    const uint8_t *data;
};

#define LOG_SEGMENT_TMP_NAME "segment.tmp"

void log_segment_name(char name[static LOG_NAME_BYTES], uint64_t first_index);
/* True if `name` is the name of a segment. */
bool log_segment_parse_name(const char *name, uint64_t *out_first_index);

struct log_header {
    struct log_position before; /* the entry in front of the segment */
    uint32_t generation;
    uint64_t checksum;
};

/* Encodes a header and sets its checksum. */
void log_header_encode(uint8_t sector[static LOG_SECTOR_BYTES], struct log_header *header);
bool log_header_decode(const uint8_t sector[static LOG_SECTOR_BYTES], struct log_header *out);

/* How many of the entries fit one group; at least one. */
size_t log_group_fit(struct raft_entry *const *entries, size_t count);

/* Makes the buffer hold one group, ready to be written at `offset`. ERR_MEMORY. */
enum err log_group_encode(struct buffer *out, struct raft_entry *const *entries, size_t count,
                          uint64_t offset, uint64_t chain);
enum err log_group_encode_truncation(struct buffer *out, const struct log_position *before,
                                     uint64_t offset, uint64_t chain);
/* The checksum of the group in the buffer. */
uint64_t log_group_checksum(const struct buffer *group);

/* Decodes a group header from one sector. False if no group can begin here. */
bool log_group_peek(const uint8_t sector[static LOG_SECTOR_BYTES], uint64_t offset, uint64_t end,
                    struct log_group *out);
/* True if the checksum over all group->bytes matches. */
bool log_group_is_whole(const uint8_t *bytes, const struct log_group *group);
/* True if the group that begins with this sector has a trailer. */
bool log_group_has_trailer(const uint8_t sector[static LOG_SECTOR_BYTES]);

/* Reads the next entry of an intact group; *position starts at 0. False after the last entry, or if the group is
 * malformed: then fewer than group->count entries were read. */
bool log_entry_next(const uint8_t *bytes, const struct log_group *group, size_t *position,
                    struct log_entry_view *out);

/* ---- index of a segment (log_segment.c) ---- */

/* The index is sparse: one mark per about 64 KiB of file, and one after each truncation. A mark covers the indexes
 * from its own up to the next mark's. Searching from the mark's offset, the first group that holds such an index
 * holds the live entry. (Truncated entries are stored after earlier marks, which no longer cover them.) */
struct log_mark {
    uint64_t index;
    uint64_t offset;
};

struct log_segment {
    uint64_t first_index;
    struct log_position before;
    uint64_t end;       /* offset after the last durable group */
    uint64_t chain;     /* checksum of the last durable group */
    uint64_t zeros_end; /* reserved space has been zeroed in advance up to here */
    struct log_mark *marks;
    size_t mark_count;
    size_t mark_capacity;
};

/* The part of a segment to search for an index. */
struct log_extent {
    uint64_t segment; /* first index of the segment */
    uint64_t offset;
    uint64_t end;
    uint64_t index_end; /* one past the last index of the extent */
};

/* Makes room for one more mark, so that log_segment_add cannot fail. */
enum err log_segment_reserve(struct log_segment *segment);
/* Takes the group that begins at segment->end into the index. */
void log_segment_add(struct log_segment *segment, const struct log_group *group);
void log_segment_find(const struct log_segment *segment, uint64_t index, struct log_extent *out);

/* ---- reading through a window (log_read.c) ---- */

/* The part of one segment file that was read last. */
struct log_window {
    struct log_disk disk;
    int fd; /* -1: none open */
    uint64_t segment;
    uint64_t offset; /* file offset of `bytes` */
    struct buffer bytes;
};

void log_window_init(struct log_window *window, const struct log_disk *disk);
void log_window_close(struct log_window *window); /* the window may be used again */
void log_window_done(struct log_window *window);
enum err log_window_open(struct log_window *window, uint64_t segment);
/* Returns `len` bytes at `offset`, valid until the next call. Reads nothing past `end`, because only bytes before a
 * durable end are immutable. */
enum err log_window_get(struct log_window *window, uint64_t offset, size_t len, uint64_t end,
                        const uint8_t **out);

/* ---- the log ---- */

#define LOG_RESERVE_NAME "reserve"

/* Invariants:
 *   1. segments[0] exists; each next one begins after the last index of the one before.
 *   2. The last segment is the tail, open as tail_fd; only it is written to.
 *   3. Nothing is written while an earlier group of this log is unsynced.
 *   4. `end` of a segment moves only after its fdatasync: readers see durable entries only.
 *   5. After `end` the tail holds only zeros, except during a write.
 * Only the writing thread changes fields other than `window`; `lock` makes the changes visible to readers. */
struct log {
    struct log_disk disk;
    char *folder;
    uint64_t segment_bytes;
    bool failed; /* a write failed: nothing more is written */
    int tail_fd;
    int vote_fd;           /* -1: the record was lost; the next vote makes a new one */
    uint64_t vote_counter; /* counter of the newest vote record */
    int end_fd;
    struct log_position end; /* content of the file `end`; time_ns is not used */
    uint64_t members_index;  /* no later entry, present or lost, changes the members */
    bool end_is_unsynced;
    struct buffer group; /* the group that is being written */
    struct log_position last;
    uint32_t generation;
    bool truncation_due; /* the disk is full: `last` is cut, but no truncation group is written */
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

/* Makes room for one more segment, so that log_segments_add cannot fail. */
enum err log_segments_reserve(struct log *log);
/* Appends an empty segment to the table. */
void log_segments_add(struct log *log, const struct log_header *header);

/* log_segment_begin creates the temporary file of a segment and preallocates at least `bytes` if there is space.
 * log_segment_publish syncs and renames it; only then does the segment exist. (log.c) */
enum err log_segment_begin(struct log *log, uint64_t bytes, int *out_fd);
enum err log_segment_publish(struct log *log, uint64_t first_index, int fd);
/* Frees the space and closes the file after an error before log_segment_publish. Returns the error to report. */
enum err log_segment_give_up(struct log *log, enum err err, int *fd);
/* Makes the file of a new segment after header->before. (log.c) */
enum err log_segment_make(struct log *log, struct log_header *header, int *out_fd);
/* Creates a new tail segment after log->last. (log.c) */
enum err log_segment_create(struct log *log);

/* Writes the group in log->group at the end of the tail, syncs it, and lets readers see it up to log->last.
 * ERR_NO_SPACE: nothing is written. (log.c) */
enum err log_write_group(struct log *log, const struct log_group *group);

/* True if the call that ended with *err should be retried: it was ERR_NO_SPACE and the reserve has now been
 * released. May change *err. (log_space.c) */
bool log_make_room(struct log *log, enum err *err);
/* Looks for the reserve. (log_space.c) */
enum err log_space_open(struct log *log);

/* Finds all segments, checks every group and rewrites the tail. In a new log, creates the first segment.
 * (log_recover.c) */
enum err log_recover(struct log *log, const struct log_options *options, struct log_state *state,
                     struct buffer *error);

/* Looks up the live entry `index`. ERR_NO_NODE. (log_read.c) */
enum err log_position_of(struct log *log, uint64_t index, struct log_position *out);
