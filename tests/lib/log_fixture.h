/* SPDX-License-Identifier: Apache-2.0
 *
 * A log on a simulated disk, and the common steps of its tests. The bytes of an entry follow from its index, term and
 * length, so a test can check any entry without storing it. Only the `try_` functions return errors; in the others an
 * error fails the test.
 */
#pragma once

#include <errno.h>
#include <fcntl.h>

#include "server/log/log.h"
#include "tests/lib/asserts.h"
#include "tests/lib/sim_disk.h"

#define LOG_DIR       "/log"
#define FIRST_SEGMENT "/log/00000000000000000001.log"
#define SECTOR        ((size_t)512) /* The first group of a segment begins after one sector. */
#define LEN           900u          /* the usual length of an entry */
#define GROUP_BYTES   (2 * SECTOR)  /* the size of a group with one such entry */
#define NO_TERM       UINT64_MAX

static struct log_fixture {
    struct sim_disk *disk;
    struct sim_disk *saved; /* the result of save_disk */
    struct log_io io;       /* the calls of the disk; a test may replace some */
    struct log_options options;
    struct log *log;        /* NULL: not open */
    struct log_state state; /* the result of the last open */
    struct buffer error;    /* the message of the last open */
} tested;

/* Checks the entries and terms that the last open found. */
#define assert_log(first, last, term_before, term_of_last)       \
    do {                                                         \
        assert_int_equal(tested.state.first_index, first);       \
        assert_int_equal(tested.state.last_index, last);         \
        assert_int_equal(tested.state.before_term, term_before); \
        assert_int_equal(tested.state.last_term, term_of_last);  \
    } while (0)

/* Checks the vote record that the last open found. */
#define assert_vote(of_term, candidate)                 \
    do {                                                \
        assert_int_equal(tested.state.term, of_term);   \
        assert_int_equal(tested.state.vote, candidate); \
    } while (0)

/* ---- opening and closing ---- */

static inline enum err try_open(void)
{
    assert_null(tested.log);
    buffer_clear(&tested.error);
    enum err err = log_open(&tested.options, &tested.log, &tested.state, &tested.error);
    assert_true(err == ERR_OK || (tested.log == NULL && sim_disk_open_count(tested.disk) == 0));
    return err;
}

static inline void open_log(void)
{
    if (try_open() != ERR_OK) {
        fail_msg("log_open: %s", (const char *)tested.error.data);
    }
}

/* Closes the log if it is open. No descriptor may be left. */
static inline void close_log(void)
{
    log_close(tested.log);
    tested.log = NULL;
    assert_true(tested.disk == NULL || sim_disk_open_count(tested.disk) == 0);
}

static inline void restart(void)
{
    close_log();
    open_log();
}

/* Closes the log, loses everything that is not synced, and opens the log again. */
static inline void lose_power(void)
{
    close_log();
    sim_disk_lose_unsynced(tested.disk);
    open_log();
}

/* Closes the log and replaces its disk. */
static inline void use_disk(struct sim_disk *disk)
{
    CHECK(disk != NULL);
    close_log();
    sim_disk_free(tested.disk);
    tested.disk = disk;
    tested.io = *sim_disk_io(disk);
}

/* Replaces the disk with an empty one. The log is not open. */
static inline void new_disk(uint64_t seed, size_t segment_bytes)
{
    use_disk(sim_disk_new(seed));
    tested.options =
        (struct log_options){.dir = LOG_DIR, .io = &tested.io, .segment_bytes = segment_bytes};
}

static inline void new_log(uint64_t seed, size_t segment_bytes)
{
    new_disk(seed, segment_bytes);
    open_log();
}

/* Frees everything. This is a cmocka teardown. */
static inline int free_log(UNUSED void **state)
{
    close_log();
    buffer_done(&tested.error);
    sim_disk_free(tested.disk);
    sim_disk_free(tested.saved);
    tested = (struct log_fixture){0};
    return 0;
}

/* Closes the log and remembers the disk for restore_disk. */
static inline void save_disk(void)
{
    close_log();
    sim_disk_free(tested.saved);
    tested.saved = sim_disk_copy(tested.disk);
}

static inline void restore_disk(void)
{
    use_disk(sim_disk_copy(tested.saved));
}

/* Opens a second log on a copy of the disk. It takes the place of the first one until close_copy gets the result. */
static inline struct log_fixture open_copy(void)
{
    struct log_fixture original = tested;

    tested = (struct log_fixture){.options = original.options};
    use_disk(sim_disk_copy(original.disk));
    open_log();
    return original;
}

static inline void close_copy(struct log_fixture original)
{
    free_log(NULL);
    tested = original;
}

/* ---- files ---- */

static inline const char *segment_path(uint64_t first_index)
{
    return formatted(LOG_DIR "/%020ju.log", (uintmax_t)first_index);
}

static inline bool has_segment(uint64_t first_index)
{
    return sim_disk_bytes(tested.disk, segment_path(first_index), &(uint64_t){0}) != NULL;
}

/* Returns 0 if there is no such file. */
static inline uint64_t file_bytes(const char *path)
{
    uint64_t len = 0;

    (void)sim_disk_bytes(tested.disk, path, &len);
    return len;
}

/* Returns the offset of a group in the first segment, if each group has one entry of LEN bytes. */
static inline uint64_t offset_of(uint64_t index)
{
    return SECTOR + (index - 1) * GROUP_BYTES;
}

/* ---- entries ---- */

static inline uint8_t entry_byte(uint64_t index, uint64_t term, size_t len, size_t i)
{
    return (uint8_t)(index * 31 + term * 17 + len * 7 + i * 13 + (i >> 8) + 1);
}

/* Returns an entry with one reference. Its time is its index in seconds. */
static inline struct raft_entry *new_entry(uint64_t index, uint64_t term, size_t len)
{
    struct raft_entry *entry = raft_entry_new(RAFT_ENTRY_COMMAND, NULL, len);

    CHECK(entry != NULL);
    for (size_t i = 0; i < len; i++) {
        entry->data[i] = entry_byte(index, term, len, i);
    }
    entry->index = index;
    entry->term = term;
    entry->time_ns = (int64_t)index * 1000000000;
    return entry;
}

static inline void unref_entries(struct raft_entry **entries, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        raft_entry_unref(entries[i]);
    }
}

/* Checks that an entry equals the result of new_entry, and releases it. */
static inline void consume_entry(struct raft_entry *entry, uint64_t index, uint64_t term,
                                 size_t len)
{
    assert_int_equal(entry->index, index);
    assert_int_equal(entry->term, term);
    assert_int_equal(entry->len, len);
    assert_int_equal(entry->type, RAFT_ENTRY_COMMAND);
    assert_int_equal(entry->time_ns, (int64_t)index * 1000000000);
    for (size_t i = 0; i < len; i++) {
        if (entry->data[i] != entry_byte(index, term, len, i)) {
            fail_msg("entry %zu differs at byte %zu", (size_t)index, i);
        }
    }
    raft_entry_unref(entry);
}

/* Appends the entries from `first` to `last` with one call of log_append. */
static inline enum err try_append(uint64_t first, uint64_t last, uint64_t term, size_t len)
{
    struct raft_entry *entries[100];
    size_t count = last + 1 - first;

    CHECK(count >= 1 && count <= COUNT(entries));
    for (size_t i = 0; i < count; i++) {
        entries[i] = new_entry(first + i, term, len);
    }
    enum err err = log_append(tested.log, entries, count);
    unref_entries(entries, count);
    return err;
}

static inline void append(uint64_t first, uint64_t last, uint64_t term, size_t len)
{
    assert_ok(try_append(first, last, term, len));
}

/* Appends each entry from `first` to `last` as a group of its own, with LEN bytes. */
static inline void append_groups(uint64_t first, uint64_t last, uint64_t term)
{
    for (uint64_t i = first; i <= last; i++) {
        append(i, i, term, LEN);
    }
}

/* Returns the term of an entry, or NO_TERM if the log does not know it. */
static inline uint64_t term_at(uint64_t index)
{
    uint64_t term = 0;
    enum err err = log_term(tested.log, index, &term);

    assert_true(err == ERR_OK || err == ERR_NO_NODE);
    return err == ERR_OK ? term : NO_TERM;
}

/* Returns the error of a read that must find no entry. */
static inline enum err failed_read(uint64_t index)
{
    struct raft_entry *entry = NULL;
    size_t count = 7;
    enum err err = log_read(tested.log, index, 1000, 1, &entry, &count);

    assert_int_equal(count, 0);
    return err;
}

/* Reads each entry from `first` to `last` singly, and checks it and its term. */
static inline void expect_entries(uint64_t first, uint64_t last, uint64_t term, size_t len)
{
    for (uint64_t i = first; i <= last; i++) {
        struct raft_entry *entry = NULL;
        size_t count = 0;
        assert_ok(log_read(tested.log, i, /* bytes_max */ 0, /* count_max */ 1, &entry, &count));
        assert_int_equal(count, 1);
        consume_entry(entry, i, term, len);
        assert_int_equal(term_at(i), term);
    }
}

/* The log must hold the entries of append_groups(1, last, 1) and no more. */
static inline void expect_groups(uint64_t last)
{
    assert_int_equal(log_last_index(tested.log), last);
    expect_entries(1, last, 1, LEN);
}
