/* SPDX-License-Identifier: Apache-2.0
 *
 * A log on a simulated disk for tests/unit/test_log*.c. The bytes of an entry follow from its index, term and
 * length, so a test can check any entry without storing it. An error fails the cmocka test.
 */
#pragma once

#include "server/log/log.h"
#include "tests/lib/sim_disk.h"

#define LOG_FIXTURE_FOLDER       "/log"
#define LOG_FIXTURE_SEGMENT      "/log/00000000000000000001.log"
#define LOG_FIXTURE_SECTOR       512u
#define LOG_FIXTURE_ENTRIES_MAX  4096u
#define LOG_FIXTURE_FIRST_OFFSET LOG_FIXTURE_SECTOR /* where the first group starts */

struct log_fixture {
    struct sim_disk *disk;
    const struct log_io *io; /* used in place of the disk's, if set after log_fixture_init */
    size_t segment_bytes;
    bool give_up_damaged; /* passed on in log_options */
    struct log *log;      /* NULL: not open */
    struct log_state state;
    struct buffer error; /* message of the last log_fixture_try_open */
};

void log_fixture_init(struct log_fixture *fixture, uint64_t seed, size_t segment_bytes);
/* Also fails if the log left a descriptor open. */
void log_fixture_done(struct log_fixture *fixture);
/* log_fixture_done as a cmocka teardown; *state is the fixture. */
int log_fixture_teardown(void **state);

enum err log_fixture_try_open(struct log_fixture *fixture);
void log_fixture_open(struct log_fixture *fixture);
void log_fixture_close(struct log_fixture *fixture);
/* Closes the log, crashes the machine, and opens the log again. */
void log_fixture_reopen(struct log_fixture *fixture);
/* Makes a second fixture with a copy of the disk. Its log is not open. */
void log_fixture_copy(struct log_fixture *copy, const struct log_fixture *fixture);

/* Returns an entry with one reference; time_ns is the index in seconds. */
struct raft_entry *log_fixture_entry(uint64_t index, uint64_t term, size_t len);
void log_fixture_check_entry(const struct raft_entry *entry, uint64_t index, uint64_t term,
                             size_t len);

/* Appends `count` entries of the same term and length in one call of log_append. */
enum err log_fixture_try_append(struct log *log, uint64_t index, size_t count, uint64_t term,
                                size_t len);
void log_fixture_append(struct log_fixture *fixture, uint64_t index, size_t count, uint64_t term,
                        size_t len);

/* Reads this single entry and checks it, and that log_term agrees. */
void log_fixture_check(struct log_fixture *fixture, uint64_t index, uint64_t term, size_t len);
