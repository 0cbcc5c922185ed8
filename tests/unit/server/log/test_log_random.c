/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of server/log with every fault. Random work with crashes in any file call must agree with a model. Then each
 * file call fails in its turn.
 */
#include <time.h>

#include "tests/lib/log_fixture.h"

#define ENTRIES_MAX   400u
#define SEGMENT_BYTES (16u * KIB)
#define STEPS         60u
#define RUNS          300u

FIXTURE(void, NULL, free_log);

/* ---- the model ---- */

struct model {
    struct model_entry {
        uint64_t term;
        size_t len;
    } entry[ENTRIES_MAX + 1]; /* by index; entry 0 has term 0 */
    uint64_t before;          /* index of the entry before the log's first entry */
    uint64_t last;
    uint64_t term;
    uint64_t vote;
};

/* These variables describe the states that a crash may leave. The log may hold either the entries of `now`, ending at
 * an index in [least, now.last], or the entries of `next`, ending at an index in [now.last + 1, next.last]. The vote
 * record may be that of `now` or of `next`. Entries up to next.before may already be compacted. A crash during a reset
 * leaves exactly `now` or exactly `next`. */
static struct model now;
static struct model next; /* the state after the call in progress */
static uint64_t least;
static bool is_reset;       /* `next` is the result of a reset */
static uint64_t reset_term; /* higher than all other terms, and new for each reset */
static uint64_t random_state;

static uint64_t below(uint64_t limit)
{
    /* xorshift64* */
    random_state ^= random_state >> 12;
    random_state ^= random_state << 25;
    random_state ^= random_state >> 27;
    return random_state * UINT64_C(0x2545f4914f6cdd1d) % limit;
}

/* Reads the whole log in parts of random sizes, and compares it with `now`. */
static void compare_entries(void)
{
    struct raft_entry *entries[ENTRIES_MAX];
    uint64_t index = now.before + 1;

    assert_int_equal(term_at(now.before), now.entry[now.before].term);
    while (index <= now.last) {
        size_t count = 0;
        assert_ok(
            log_read(tested.log, index, 1 + below(20000), 1 + below(ENTRIES_MAX), entries, &count));
        for (size_t i = 0; i < count; i++, index++) {
            consume_entry(entries[i], index, now.entry[index].term, now.entry[index].len);
        }
    }
    assert_int_equal(index, now.last + 1);
}

/* Sets `now` to the entries that the last open found. They must be in one of the allowed states. */
static void adopt_entries(const struct log_state *found)
{
    if (is_reset && found->before_term == next.entry[next.before].term &&
        found->last_index == next.last) {
        now = next;
    } else if (!is_reset && found->last_index > now.last) {
        assert_in_range(found->last_index, now.last, next.last);
        now = next;
    } else {
        assert_in_range(found->last_index, least, now.last);
        assert_in_range(found->first_index, now.before + 1,
                        (is_reset ? now.before : next.before) + 1);
        now.before = found->first_index - 1;
    }
    now.last = found->last_index;
    assert_log(now.before + 1, now.last, now.entry[now.before].term, now.entry[now.last].term);
    compare_entries();
}

/* From here on, a crash must leave exactly `now`. */
static void forget_other_states(void)
{
    next = now;
    least = now.last;
    is_reset = false;
}

/* Opens the log again and again, with injected faults, until it succeeds. */
static void recover(void)
{
    enum err err = ERR_IO;

    for (int attempt = 0; err == ERR_IO; attempt++) {
        assert_true(attempt < 20);
        if (below(3) > 0) {
            sim_disk_crash(tested.disk);
        }
        sim_disk_fail_at(tested.disk, attempt < 5 ? below(60) : 0, EIO);
        err = try_open();
    }
    if (err != ERR_OK) {
        fail_msg("log_open: %s", (const char *)tested.error.data);
    }
    sim_disk_fail_at(tested.disk, 0, 0);
    if (tested.state.term == next.term && tested.state.vote == next.vote) {
        now.term = next.term;
        now.vote = next.vote;
    }
    assert_vote(now.term, now.vote);
    /* A crash must never look like a disk that has lost data. */
    assert_false(tested.state.vote_is_lost);
    assert_int_equal(tested.state.lost_index, 0);
    adopt_entries(&tested.state);
    /* The entries that the open has found are durable, so no later crash may lose them. */
    forget_other_states();
}

/* ---- random work ---- */

static enum err work_append(void)
{
    struct raft_entry *entries[32];
    uint64_t first = now.last + 1;
    uint64_t term = first > 1 ? now.entry[first - 1].term : 1;
    size_t count = 1 + below(below(4) == 0 ? 32 : 3);

    term += below(8) == 0;
    count = count > ENTRIES_MAX - now.last ? ENTRIES_MAX - now.last : count;
    for (size_t i = 0; i < count; i++) {
        size_t len = below(below(6) == 0 ? 3000 : 300);
        entries[i] = new_entry(first + i, term, len);
        next.entry[first + i] = (struct model_entry){term, len};
    }
    next.last += count;
    enum err err = log_append(tested.log, entries, count);
    unref_entries(entries, count);
    return err;
}

static enum err work_truncate(void)
{
    uint64_t back = below(below(4) == 0 ? now.last + 1 : 8);
    uint64_t index = back > now.last ? 1 : now.last - back + 1;

    if (index <= now.before) {
        index = now.before + 1;
    }
    least = index - 1;
    next.last = least < now.last ? least : now.last;
    return log_truncate(tested.log, index);
}

static enum err work_compact(void)
{
    uint64_t index = below(now.last + 3);
    uint64_t last = index > now.last ? now.last : index - (index > 0);

    next.before = last > now.before ? last : now.before;
    enum err err = log_compact(tested.log, index);
    sim_disk_fail_at(tested.disk, 0, 0);
    /* The model does not know the segments, so it asks the log where it begins now. */
    while (err == ERR_OK && next.before > now.before &&
           (term_at(next.before) == NO_TERM || term_at(next.before - 1) != NO_TERM)) {
        next.before--;
    }
    return err;
}

static enum err work_reset(void)
{
    uint64_t index = 1 + below(ENTRIES_MAX / 2);

    while (reset_term <= now.entry[now.last].term) {
        reset_term++; /* A snapshot is never older than the log that it replaces. */
    }
    reset_term++;
    is_reset = true;
    next.before = index;
    next.last = index;
    next.entry[index].term = reset_term;
    return log_reset(tested.log, index, reset_term);
}

static enum err work_save_term(void)
{
    next.term += 1 + below(3);
    next.vote = below(4);
    return log_save_term(tested.log, next.term, next.vote);
}

static void step(void)
{
    bool faulty = below(8) == 0;
    uint64_t kind = below(12);
    enum err err = ERR_OK;

    sim_disk_fail_at(tested.disk, faulty ? 1 + below(8) : 0, EIO);
    if (kind < 6 && now.last < ENTRIES_MAX) {
        err = work_append();
    } else if (kind < 8) {
        err = work_truncate();
    } else if (kind < 10) {
        err = work_save_term();
    } else if (kind < 11 || below(4) > 0) {
        err = work_compact();
    } else {
        err = work_reset();
    }
    sim_disk_fail_at(tested.disk, 0, 0);
    if (err == ERR_OK) {
        now = next;
        forget_other_states();
    }
    if (err != ERR_OK || below(10) == 0) {
        close_log();
        recover();
        if (below(2) == 0) {
            close_log();
            sim_disk_lose_unsynced(tested.disk);
            recover();
        }
    }
}

TEST_F(random_work_and_crashes_agree_with_a_model)
{
    uint64_t first_seed = test_seed((uint32_t)time(NULL));

    for (uint64_t seed = first_seed; seed < first_seed + RUNS; seed++) {
        random_state = seed * 2 + 1;
        reset_term = 1000000;
        now = (struct model){0};
        forget_other_states();
        new_disk(seed, SEGMENT_BYTES);
        recover();
        for (size_t i = 0; i < STEPS; i++) {
            step();
        }
        compare_entries();
    }
}

/* ---- every fault in turn ---- */

static enum err try_read(uint64_t index, size_t bytes_max)
{
    struct raft_entry *entries[8];
    size_t count = 0;
    enum err err = log_read(tested.log, index, bytes_max, COUNT(entries), entries, &count);

    unref_entries(entries, count);
    return err;
}

/* Runs each kind of operation on a new disk whose nth file call fails. Stops at the first error. */
static enum err work_failing_at(uint64_t nth, int errno_value)
{
    new_disk(nth, SEGMENT_BYTES);
    sim_disk_fail_at(tested.disk, nth, errno_value);
    enum err err = try_open();
    if (err == ERR_OK) {
        err = log_save_term(tested.log, 3, 1);
    }
    for (uint64_t i = 1; i <= 40 && err == ERR_OK; i++) {
        err = try_append(i, i, 1, 1000);
    }
    if (err == ERR_OK) {
        err = try_read(5, 3000);
    }
    if (err == ERR_OK) {
        err = log_truncate(tested.log, 10);
    }
    return err != ERR_OK ? err : try_append(10, 12, 2, 100);
}

TEST_F(each_failing_file_call_is_an_error_and_loses_nothing)
{
    uint64_t nth = 0;

    for (enum err err = ERR_IO; err != ERR_OK;) {
        err = work_failing_at(++nth, EIO);
        assert_true(err == ERR_OK || err == ERR_IO);
        close_log();
        sim_disk_crash(tested.disk);
        open_log();
    }
    assert_int_equal(tested.state.last_index, 12);
    assert_true(nth > 101);
}

TEST_F(each_interrupted_file_call_is_made_again)
{
    uint64_t calls = 1;

    for (uint64_t nth = 1; nth <= calls; nth++) {
        assert_ok(work_failing_at(nth, EINTR));
        calls = sim_disk_calls(tested.disk);
        lose_power();
        assert_int_equal(tested.state.last_index, 12);
    }
    assert_true(calls > 100);
}
