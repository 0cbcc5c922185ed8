/* SPDX-License-Identifier: Apache-2.0
 *
 * The rules of replication, seen from the follower: dissertation 3.5 (log matching), 3.6; docs/internals/consensus.md,
 * "Replication". Node 1 is real, and the test plays its leader.
 */
#include "tests/lib/raft_steps.h"

#define NO_ANSWER UINT64_MAX

struct append {
    uint64_t term;
    uint64_t after[2];       /* the index and term of the entry before the first */
    const uint64_t *entries; /* their terms */
    uint64_t commit;
    enum err err; /* the expected result */
};

/* Drops all packets, and delivers an append from node 2. */
#define APPEND(...) append((struct append){__VA_ARGS__})

static void append(struct append a)
{
    struct raft_entry *entries[8];
    size_t count = 0;

    for (; a.entries[count] != 0; count++) {
        entries[count] = ensemble_entry(a.after[0] + 1 + count, a.entries[count], "x");
    }
    drop_packets();
    assert_int_equal(SEND(APPEND, .from = 2, .to = 1, .term = a.term, .log_index = a.after[0],
                          .log_term = a.after[1], .commit = a.commit, .entries = entries,
                          .entry_count = count),
                     a.err);
    for (size_t i = 0; i < count; i++) {
        raft_entry_unref(entries[i]);
    }
}

/* Returns the newest answer to an append. Its log_index is NO_ANSWER if there is none. */
static struct raft_message answer(void)
{
    struct raft_message found = {.log_index = NO_ANSWER};

    for (const struct ensemble_packet *p = e->packets; p != NULL; p = p->next) {
        found = p->message.type == RAFT_MSG_APPEND_ANSWER ? p->message : found;
    }
    return found;
}

/* Returns the index that the newest answer accepts. */
static uint64_t acknowledged(void)
{
    assert_false(answer().reject);
    return answer().log_index;
}

static void expect_rejection(uint64_t index, uint64_t hint_index, uint64_t hint_term)
{
    assert_true(answer().reject);
    assert_int_equal(answer().log_index, index);
    assert_int_equal(answer().hint_index, hint_index);
    assert_int_equal(answer().hint_term, hint_term);
}

/* Finishes all saves. The log must then hold entry 1 and entries of these terms, in memory and on disk. */
static void expect_log(const uint64_t *terms)
{
    uint64_t last = 1;

    ensemble_sync(e, 1);
    for (; *terms != 0; terms++) {
        assert_int_equal(ensemble_entry_term(e, 1, ++last), *terms);
        assert_int_equal(e->node[1].entries[last - 1]->term, *terms);
    }
    assert_int_equal(e->node[1].entry_count, last);
    assert_int_equal(status(1).last_index, last);
    assert_int_equal(status(1).durable_index, last);
}

/* Starts node 1 with entry 2 of term 2 on its disk. The leader of `term` then appends entries. */
static void start_and_append(uint64_t term, const uint64_t *entries)
{
    start_follower(TERMS(2));
    APPEND(.term = term, .after = {2, 2}, .entries = entries);
}

TEST_F(a_follower_rejects_entries_of_an_older_term)
{
    start_and_append(5, TERMS(5));
    ensemble_sync(e, 1);
    APPEND(.term = 4, .after = {2, 2}, .entries = TERMS(4, 4), .commit = 4);
    expect_log(TERMS(2, 5));
    assert_int_equal(status(1).commit_index, 1);
    assert_int_equal(answer().term, 5);
    assert_true(answer().reject);
}

TEST_F(a_follower_acknowledges_only_durable_entries)
{
    start_and_append(2, TERMS(2, 2));
    assert_int_equal(acknowledged(), 2);
    APPEND(.term = 2, .after = {4, 2}, .entries = TERMS(2));
    assert_int_equal(acknowledged(), NO_ANSWER);
    assert_true(ensemble_sync_one(e, 1));
    assert_int_equal(acknowledged(), 4);
    assert_true(ensemble_sync_one(e, 1));
    assert_int_equal(acknowledged(), 5);
}

TEST_F(a_follower_rejects_a_gap_and_reports_the_end_of_its_log)
{
    start_follower(TERMS(2, 2));
    APPEND(.term = 3, .after = {9, 3}, .entries = TERMS(3), .commit = 9);
    expect_log(TERMS(2, 2));
    expect_rejection(9, 3, 2);
    assert_int_equal(status(1).commit_index, 1);
}

TEST_F(a_follower_rejects_a_position_of_another_term_with_a_hint_that_skips_the_term)
{
    start_and_append(3, TERMS(3, 3, 3, 3));
    ensemble_sync(e, 1);
    APPEND(.term = 5, .after = {6, 2}, .entries = TERMS(5));
    expect_log(TERMS(2, 3, 3, 3, 3));
    expect_rejection(6, 2, 2);
}

TEST_F(a_follower_replaces_a_conflicting_suffix_in_one_save)
{
    start_and_append(3, TERMS(3, 3, 3));
    ensemble_sync(e, 1);
    APPEND(.term = 5, .after = {3, 3}, .entries = TERMS(5));
    assert_int_equal(status(1).durable_index, 3);
    expect_log(TERMS(2, 3, 5));
    assert_int_equal(acknowledged(), 4);
}

TEST_F(an_older_and_shorter_append_removes_nothing)
{
    start_and_append(2, TERMS(2, 2, 2));
    ensemble_sync(e, 1);
    APPEND(.term = 2, .after = {2, 2}, .entries = TERMS(2));
    assert_null(e->node[1].saves);
    expect_log(TERMS(2, 2, 2, 2));
    assert_int_equal(acknowledged(), 5);
}

TEST_F(entries_of_an_older_leader_are_not_acknowledged_to_the_new_one)
{
    start_and_append(2, TERMS(2, 2));
    APPEND(.term = 3, .after = {2, 2}, .entries = NO_ENTRIES);
    expect_log(TERMS(2, 2, 2));
    assert_int_equal(acknowledged(), 2);
}

TEST_F(an_overtaken_save_does_not_count_for_equal_entries_that_arrive_later)
{
    start_and_append(3, TERMS(3, 3));
    APPEND(.term = 4, .after = {2, 2}, .entries = TERMS(4));
    APPEND(.term = 5, .after = {2, 2}, .entries = TERMS(3, 3));
    assert_true(ensemble_sync_one(e, 1));
    assert_int_equal(e->node[1].entry_count, 4);
    assert_int_equal(status(1).durable_index, 2);
    assert_int_equal(acknowledged(), NO_ANSWER);
    expect_log(TERMS(2, 3, 3));
    assert_int_equal(acknowledged(), 4);
}

TEST_F(a_truncation_waits_until_the_saves_before_it_are_done)
{
    start_and_append(2, TERMS(2, 2));
    APPEND(.term = 3, .after = {2, 2}, .entries = TERMS(3));
    assert_int_equal(e->node[1].saved_entries, 2);
    assert_true(ensemble_sync_one(e, 1));
    assert_int_equal(e->node[1].saved_entries, 3);
    expect_log(TERMS(2, 3));
}

/* After a start, a node has only the term of its last entry in memory. That is enough: if the last entry matches the
 * leader's entry, all earlier entries match too. */
TEST_F(matching_entries_on_disk_are_not_written_again)
{
    start_follower(TERMS(2, 2, 3, 3));
    APPEND(.term = 4, .after = {1, 1}, .entries = TERMS(2, 2, 3, 3, 4));
    assert_int_equal(e->node[1].fetches, 0);
    assert_int_equal(e->node[1].saved_entries, 1);
    ensemble_sync(e, 1);
    assert_int_equal(acknowledged(), 6);
}

TEST_F(terms_on_disk_are_read_before_anything_is_removed)
{
    start_follower(TERMS(2, 2, 3, 3));
    APPEND(.term = 4, .after = {1, 1}, .entries = TERMS(2, 2));
    assert_int_equal(e->node[1].fetches, 1);
    expect_log(TERMS(2, 2, 3, 3));
    APPEND(.term = 4, .after = {1, 1}, .entries = TERMS(2, 2));
    assert_int_equal(acknowledged(), 3);
    expect_log(TERMS(2, 2, 3, 3));
    APPEND(.term = 4, .after = {3, 2}, .entries = TERMS(4));
    expect_log(TERMS(2, 2, 4));
    assert_int_equal(e->node[1].fetches, 1);
}

TEST_F(many_entries_on_disk_are_read_in_parts)
{
    start_follower(TERMS(2, 2, 3, 3, 3, 4, 4, 5, 5, 5, 5, 6));
    APPEND(.term = 7, .after = {9, 4}, .entries = TERMS(7));
    assert_int_equal(e->node[1].fetches, 3); /* Each fetch reads four entries. */
    APPEND(.term = 7, .after = {9, 4}, .entries = TERMS(7));
    ensemble_sync(e, 1);
    expect_rejection(9, 8, 4);
}

TEST_F(the_commit_index_goes_no_further_than_the_append)
{
    start_and_append(3, TERMS(3, 3, 3));
    ensemble_sync(e, 1);
    APPEND(.term = 5, .after = {2, 2}, .entries = NO_ENTRIES, .commit = 5);
    assert_int_equal(status(1).commit_index, 2);
    APPEND(.term = 5, .after = {2, 2}, .entries = TERMS(4), .commit = 5);
    assert_int_equal(status(1).commit_index, 3);
}

TEST_F(committed_entries_are_applied_once_durable_and_never_replaced)
{
    start_follower(TERMS(2));
    APPEND(.term = 2, .after = {2, 2}, .entries = TERMS(2, 2), .commit = 4);
    assert_int_equal(status(1).commit_index, 4);
    assert_int_equal(e->node[1].applied_index, 2);
    ensemble_sync(e, 1);
    assert_int_equal(e->node[1].applied_index, 4);
    APPEND(.term = 3, .after = {2, 2}, .entries = TERMS(3), .commit = 3, .err = ERR_MALFORMED);
    expect_log(TERMS(2, 2, 2));
}

/* Sends one entry, as the successor of entry `after` of term 2. */
#define SEND_ENTRY(type, after, ...)                                                              \
    SEND(type, .to = 1, .log_index = (after), .log_term = 2, .entries = &entry, .entry_count = 1, \
         __VA_ARGS__)

TEST_F(malformed_messages_are_refused_and_change_nothing)
{
    struct raft_entry *entry = ensemble_entry(4, 3, "x"); /* Entry 3 is missing. */

    start_follower(TERMS(2));
    assert_int_equal(SEND_ENTRY(APPEND, 2, .from = 2, .term = 9), ERR_MALFORMED);
    entry->index = 3;
    entry->type = 7;
    assert_int_equal(SEND_ENTRY(APPEND, 2, .from = 2, .term = 9), ERR_MALFORMED);
    entry->type = RAFT_ENTRY_MEMBERS; /* "x" is no list of members. */
    assert_int_equal(SEND_ENTRY(APPEND, 2, .from = 2, .term = 9), ERR_MALFORMED);
    entry->type = RAFT_ENTRY_COMMAND;
    APPEND(.term = 9, .after = {2, 2}, .entries = TERMS(1), .err = ERR_MALFORMED);
    APPEND(.term = 9, .after = {2, 2}, .entries = TERMS(10), .err = ERR_MALFORMED);
    assert_int_equal(SEND_ENTRY(HEARTBEAT, 2, .from = 2, .term = 9), ERR_MALFORMED);
    assert_int_equal(SEND_ENTRY(APPEND, 2, .from = 1, .term = 9), ERR_MALFORMED);
    assert_int_equal(SEND_ENTRY(APPEND, 2, .from = 2, .term = 0), ERR_MALFORMED);
    assert_int_equal(SEND_ENTRY(APPEND, UINT64_MAX, .from = 2, .term = 9), ERR_MALFORMED);
    assert_int_equal(status(1).term, 2);
    expect_log(TERMS(2));
    assert_ok(SEND_ENTRY(APPEND, 2, .from = 2, .term = 9));
    raft_entry_unref(entry);
}

TEST_F(a_repeated_append_is_saved_only_once)
{
    start_and_append(2, TERMS(2, 2));
    APPEND(.term = 2, .after = {2, 2}, .entries = TERMS(2, 2));
    APPEND(.term = 2, .after = {2, 2}, .entries = TERMS(2, 2));
    assert_int_equal(e->node[1].saved_entries, 2);
    ensemble_sync(e, 1);
    assert_int_equal(acknowledged(), 4);
}

TEST_F(only_a_heartbeat_with_a_round_is_answered)
{
    start_follower(TERMS(2));
    TELL(HEARTBEAT, .from = 2, .term = 2, .commit = 2);
    assert_null(e->packets);
    assert_int_equal(e->node[1].applied_index, 2);
    TELL(HEARTBEAT, .from = 2, .term = 2, .commit = 2, .context = 17);
    assert_int_equal(PACKET(HEARTBEAT_ANSWER, 2)->message.context, 17);
}
