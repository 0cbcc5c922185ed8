/* SPDX-License-Identifier: Apache-2.0
 *
 * The rules of replication, seen from the leader: dissertation 3.5, 3.6.2; docs/internals/consensus.md, "Committing
 * entries" and "Replication". In most tests node 1 leads and the test plays the others.
 */
#include "tests/lib/raft_steps.h"

/* Entries 2 to 12. They are on the disk of node 1, but not in its memory. */
#define OLD_ENTRIES TERMS(2, 2, 2, 2, 2, 2, 2, 2, 2, 2, 2)

static void acknowledge(uint64_t from, uint64_t index)
{
    TELL(APPEND_ANSWER, .from = from, .term = status(1).term, .log_index = index);
}

/* Drops all packets. Then a follower rejects the append after `index`. */
static void reject(uint64_t from, uint64_t index, uint64_t hint_index, uint64_t hint_term)
{
    drop_packets();
    TELL(APPEND_ANSWER, .from = from, .term = status(1).term, .log_index = index, .reject = true,
         .hint_index = hint_index, .hint_term = hint_term);
}

/* Proposes an entry of at most 1 MiB. Its effects wait for the next iteration. */
static enum err propose_only(size_t len)
{
    static const uint8_t zeros[MIB];
    struct raft_entry *entry = raft_entry_new(RAFT_ENTRY_COMMAND, zeros, len);
    enum err err = ensemble_step_only(e, 1, RAFT_EVENT(PROPOSE, .entry = entry));

    raft_entry_unref(entry);
    return err;
}

/* Proposes `count` entries, each in an iteration of its own. */
static void propose_many(size_t count, size_t len)
{
    for (size_t i = 0; i < count; i++) {
        assert_ok(propose_only(len));
        ensemble_iteration(e, 1);
    }
}

/* Commits all entries with the help of node 2. */
static void commit_all(void)
{
    ensemble_sync(e, 1);
    drop_packets();
    acknowledge(2, status(1).last_index);
}

static size_t bytes_of(const struct ensemble_packet *packet)
{
    size_t bytes = 0;

    for (size_t i = 0; i < packet->message.entry_count; i++) {
        bytes += packet->message.entries[i]->len;
    }
    return bytes;
}

static size_t bytes_in_flight_to(uint64_t to)
{
    size_t bytes = 0;

    for (const struct ensemble_packet *p = e->packets; p != NULL; p = p->next) {
        bytes += p->message.to == to ? bytes_of(p) : 0;
    }
    return bytes;
}

static bool is_in_memory(uint64_t index)
{
    return raft_entry_at(e->node[1].raft, index) != NULL;
}

TEST_F(an_entry_is_committed_when_it_is_durable_on_a_majority)
{
    start_leader(5);
    propose();
    acknowledge(2, 3);
    assert_int_equal(status(1).commit_index, 2);
    ensemble_sync(e, 1); /* The leader's own disk counts like the others. */
    assert_int_equal(status(1).commit_index, 2);
    acknowledge(2, 3); /* A duplicate does not count. */
    assert_int_equal(status(1).commit_index, 2);
    acknowledge(3, 3);
    assert_int_equal(status(1).commit_index, 3);
}

TEST_F(a_leader_sends_and_commits_an_entry_before_its_own_disk_has_it_but_does_not_apply_it)
{
    start_leader(3);
    propose();
    assert_int_equal(status(1).durable_index, 2);
    for (uint64_t id = 2; id <= 3; id++) {
        assert_int_equal(count_packets(RAFT_MSG_APPEND, id), 1);
        TELL(APPEND_ANSWER, .from = id, .term = 2, .log_index = 3, .commit = 2);
    }
    assert_int_equal(status(1).commit_index, 3);
    assert_int_equal(e->node[1].applied_index, 2);
    assert_int_equal(PACKET(HEARTBEAT, 2)->message.commit, 3);
    ensemble_sync(e, 1);
    assert_int_equal(e->node[1].applied_index, 3);
}

/* This is figure 8 (c) of the Raft paper. */
TEST_F(an_entry_of_an_older_term_is_committed_only_with_the_no_op_of_the_leader)
{
    start_follower(TERMS(2));
    become_leader(3);
    acknowledge(2, 2);
    acknowledge(3, 2);
    assert_int_equal(status(1).commit_index, 1);
    assert_false(status(1).leader_ready);
    acknowledge(2, 3);
    acknowledge(3, 3);
    assert_int_equal(status(1).commit_index, 3);
    assert_true(status(1).leader_ready);
}

TEST_F(an_acknowledgement_of_an_older_term_or_beyond_the_log_does_not_count)
{
    start_leader(3);
    propose();
    ensemble_sync(e, 1);
    TELL(APPEND_ANSWER, .from = 2, .term = 1, .log_index = 3);
    assert_int_equal(SEND(APPEND_ANSWER, .from = 2, .to = 1, .term = 2, .log_index = 99),
                     ERR_MALFORMED);
    assert_int_equal(status(1).commit_index, 2);
}

TEST_F(proposals_of_an_iteration_are_one_save_and_one_append)
{
    start_leader(3);
    for (size_t i = 0; i < 10; i++) {
        assert_ok(propose_only(1));
    }
    ensemble_iteration(e, 1);
    assert_int_equal(e->node[1].saves->count, 10);
    assert_null(e->node[1].saves->next);
    assert_int_equal(count_packets(RAFT_MSG_APPEND, 2), 1);
    assert_int_equal(PACKET(APPEND, 2)->message.entry_count, 10);
}

TEST_F(a_follower_learns_of_a_commit_in_the_iteration_in_which_it_acknowledges_the_entry)
{
    start_leader(3);
    propose();
    commit_all();
    assert_int_equal(PACKET(HEARTBEAT, 2)->message.commit, 3);
    assert_null(PACKET(HEARTBEAT, 3));
    acknowledge(3, 3);
    assert_int_equal(PACKET(HEARTBEAT, 3)->message.commit, 3);
}

TEST_F(a_heartbeat_commits_no_more_than_the_follower_has)
{
    start_leader(3);
    propose();
    commit_all();
    drop_packets();
    ensemble_timeout(e, 1);
    assert_int_equal(PACKET(HEARTBEAT, 2)->message.commit, 3);
    assert_int_equal(PACKET(HEARTBEAT, 3)->message.commit, 2);
}

TEST_F(the_window_bounds_the_appends_in_flight_but_not_the_heartbeats)
{
    start_leader(3);
    propose_many(INFLIGHT_MESSAGES_MAX + 10, 1);
    assert_int_equal(count_packets(RAFT_MSG_APPEND, 2), INFLIGHT_MESSAGES_MAX);
    drop_packets();
    ensemble_timeout(e, 1);
    assert_int_equal(count_packets(RAFT_MSG_HEARTBEAT, 2), 1);
    assert_int_equal(PACKET(HEARTBEAT, 2)->message.entry_count, 0);
    assert_null(PACKET(APPEND, 2));
    acknowledge(2, 4); /* This makes room for two appends, but one holds all waiting entries. */
    assert_int_equal(count_packets(RAFT_MSG_APPEND, 2), 1);
    assert_int_equal(status(1).peer[0].next_index, status(1).last_index + 1);
}

TEST_F(the_window_bounds_the_bytes_in_flight)
{
    start_leader(3);
    propose_many(14, MIB);
    assert_in_range(bytes_in_flight_to(2), INFLIGHT_BYTES_MAX - MIB, INFLIGHT_BYTES_MAX);
}

TEST_F(the_size_of_an_append_is_limited)
{
    start_leader(3);
    /* The leader now probes the peer, so new entries pile up instead of being sent. */
    ensemble_closed(e, 1, 2);
    propose_many(6, 500 * KIB);
    propose_many(APPEND_ENTRIES_MAX + 100, 1);
    drop_packets();
    acknowledge(2, 2);
    for (const struct ensemble_packet *p = e->packets; p != NULL; p = p->next) {
        assert_true(bytes_of(p) <= APPEND_BYTES_MAX);
        assert_true(p->message.entry_count <= APPEND_ENTRIES_MAX);
    }
    assert_int_equal(status(1).peer[0].next_index, status(1).last_index + 1);
}

TEST_F(the_bytes_of_uncommitted_entries_are_limited)
{
    size_t taken = 0;

    start_leader(3);
    while (taken <= 16 && propose_only(MIB) == ERR_OK) {
        taken++;
        ensemble_iteration(e, 1);
    }
    assert_in_range(taken, 14, 16);
    assert_int_equal(propose_only(MIB), ERR_LIMIT);
    assert_int_equal(status(1).last_index, 2 + taken);
    commit_all();
    propose_many(1, MIB);
}

TEST_F(a_rejection_that_was_overtaken_changes_nothing)
{
    start_leader(3);
    propose();
    acknowledge(2, 3);
    reject(2, 3, /* hint */ 1, 1);
    assert_int_equal(status(1).peer[0].next_index, 4);
    assert_null(e->packets);
}

TEST_F(a_follower_that_lost_the_end_of_its_log_is_sent_it_again)
{
    start_leader(3);
    propose_many(2, 1);
    acknowledge(2, 4);
    /* The follower restarts with an older copy of its disk. The leader's heartbeat names the last entry that the
     * follower had acknowledged. */
    drop_packets();
    ensemble_closed(e, 1, 2);
    assert_int_equal(PACKET(HEARTBEAT, 2)->message.commit, 0);
    assert_int_equal(PACKET(HEARTBEAT, 2)->message.hint_index, 4);
    assert_int_equal(PACKET(HEARTBEAT, 2)->message.hint_term, 2);
    reject(2, 4, /* hint */ 3, 2);
    assert_int_equal(status(1).peer[0].match_index, 0);
    assert_int_equal(PACKET(APPEND, 2)->message.log_index, 3);
    acknowledge(2, 4);
    assert_int_equal(status(1).peer[0].match_index, 4);
}

TEST_F(lost_appends_are_sent_again)
{
    start_elected(3, /* learners */ 0);
    propose();
    ensemble_drop_all(e, 1, 2);
    timeouts(1, 40);
    assert_int_equal(status(2).applied_index, 3);
}

/* Returns the oldest packet that is for node 2, or the oldest that is not. */
static struct ensemble_packet *next_packet(bool for_node_2)
{
    struct ensemble_packet *p = e->packets;

    while (p != NULL && (p->message.to == 2) != for_node_2) {
        p = p->next;
    }
    return p;
}

/* Delivers and syncs everything except the messages to node 2. */
static void settle_others(void)
{
    while (next_packet(false) != NULL) {
        ensemble_deliver(e, next_packet(false));
        for (uint64_t id = 1; id <= 3; id++) {
            ensemble_sync(e, id);
        }
    }
}

/* A live connection loses nothing: a slow message is only late. Resending it would fill the connection's queue until
 * the connection is closed. */
TEST_F(a_slow_link_carries_each_entry_once)
{
    size_t carried = 0;

    start_elected(3, /* learners */ 0);
    for (size_t iteration = 1, sent = 0; iteration <= 600; iteration++) {
        size_t allowed = iteration * (MIB / 20); /* 1 MiB a second */
        tick_after(1, 50);
        for (; sent < 20 && propose_only(MIB) == ERR_OK; sent++) {
            ensemble_iteration(e, 1);
            settle_others();
        }
        while (next_packet(true) != NULL && carried + bytes_of(next_packet(true)) <= allowed) {
            carried += bytes_of(next_packet(true));
            ensemble_deliver(e, next_packet(true));
        }
        ensemble_sync(e, 2);
        settle_others();
        assert_in_range(bytes_in_flight_to(2), 0, INFLIGHT_BYTES_MAX + MIB);
    }
    assert_int_equal(status(2).last_index, status(1).last_index);
    assert_in_range(carried, 20 * MIB, 22 * MIB);
}

TEST_F(neither_an_append_nor_a_rejection_changes_the_log_of_a_leader)
{
    start_leader(3);
    propose();
    assert_int_equal(SEND(APPEND, .from = 2, .to = 1, .term = 2), ERR_MALFORMED);
    reject(2, 3, /* hint */ 0, 0);
    assert_int_equal(status(1).last_index, 3);
    assert_int_equal(ensemble_entry_term(e, 1, 3), 2);
}

/* Proposes an entry with a time, and returns the time that the leader gives it. */
static int64_t given_time(int64_t time_ns, int64_t time_back_ns)
{
    struct raft_entry *entry = ensemble_entry(0, 0, "x");
    uint64_t index = status(1).last_index + 1;

    entry->time_ns = time_ns;
    assert_ok(
        ensemble_step(e, 1, RAFT_EVENT(PROPOSE, .entry = entry, .time_back_ns = time_back_ns)));
    assert_int_equal(entry->index, index);
    assert_int_equal(entry->term, 2);
    time_ns = entry->time_ns;
    raft_entry_unref(entry);
    return time_ns;
}

TEST_F(time_in_the_log_goes_back_only_by_at_least_the_given_distance)
{
    start_leader(3);
    assert_int_equal(given_time(5000, 1000), 5000);
    assert_int_equal(given_time(4001, 1000), 5000);
    assert_int_equal(given_time(4000, 1000), 4000);
    assert_int_equal(given_time(4500, 1000), 4500);
    assert_int_equal(given_time(-9000, 1000), -9000);
    assert_int_equal(given_time(1, 1000), 1);
    /* If the distance (the second argument) is 0, time never goes back. */
    assert_int_equal(given_time(5000000, 0), 5000000);
    assert_int_equal(given_time(3000000, 0), 5000000);
}

TEST_F(after_a_rejection_the_leader_continues_at_the_hint)
{
    start_follower(OLD_ENTRIES);
    become_leader(3);
    reject(2, 12, /* hint */ 9, 2);
    assert_int_equal(PACKET(APPEND, 2)->message.log_index, 9);
    assert_int_equal(PACKET(APPEND, 2)->message.log_term, 2);
    reject(3, 12, /* hint */ 1, 1);
    assert_int_equal(PACKET(APPEND, 3)->message.log_index, 1);
}

TEST_F(entries_that_left_memory_are_fetched)
{
    start_with_entries(OLD_ENTRIES);
    ensemble_elect(e, 1);
    assert_true(e->node[1].fetches > 0);
    for (uint64_t id = 1; id <= 3; id++) {
        assert_int_equal(status(id).applied_index, 13);
    }
}

TEST_F(entries_that_are_not_available_are_fetched_again_later)
{
    start_with_entries(OLD_ENTRIES);
    e->no_fetch = true;
    for (int i = 0; i < 2; i++) {
        timeouts(1, 1);
        assert_int_equal(e->node[1].fetches, 2); /* one for each follower */
    }
    e->no_fetch = false;
    timeouts(1, 20);
    assert_int_equal(status(3).applied_index, 13);
}

/* Commits `rounds` times `count` entries of 1 MiB. They must stay in memory until then. Returns the last index. */
static uint64_t commit_megabytes(size_t rounds, size_t count)
{
    for (size_t i = 1; i <= rounds * count; i++) {
        propose_many(1, MIB);
        assert_true(is_in_memory(status(1).last_index));
        if (i % count == 0) {
            commit_all();
        }
    }
    assert_int_equal(status(1).commit_index, 2 + rounds * count);
    return status(1).last_index;
}

/* Answers a fetch for node 3 with one entry. Returns the append that the leader then sends, or NULL. */
static const struct ensemble_packet *fetched(uint64_t log_term, uint64_t index, uint64_t term)
{
    struct raft_entry *entry = ensemble_entry(index, term, "f");

    (void)ensemble_step(
        e, 1,
        RAFT_EVENT(FETCHED, .peer = 3, .log_term = log_term, .entries = &entry, .entry_count = 1));
    raft_entry_unref(entry);
    return PACKET(APPEND, 3);
}

TEST_F(entries_fetched_for_an_earlier_request_are_not_sent)
{
    start_leader(3);
    commit_megabytes(40, 1);
    assert_false(is_in_memory(3));
    e->ignore_fetch = true;
    ensemble_closed(e, 1, 3);
    assert_int_equal(e->node[1].fetches, 1);
    assert_null(fetched(2, 5, 2)); /* The entry has another index. */
    assert_null(fetched(2, 3, 3)); /* The entry is no longer in the log. */
    assert_int_equal(e->node[1].fetches, 2);
    assert_null(fetched(1, 3, 2)); /* The entry before the fetched one has the wrong term. */
    assert_int_equal(fetched(2, 3, 2)->message.log_index, 2);
}

TEST_F(memory_keeps_uncommitted_entries_and_only_the_newest_committed_ones)
{
    start_leader(3);
    uint64_t last = commit_megabytes(5, 10);
    ensemble_tick(e, 1);
    assert_false(is_in_memory(3));
    assert_false(is_in_memory(last - 32));
    assert_true(is_in_memory(last - 30));
    assert_false(is_in_memory(last + 1));
}

TEST_F(an_entry_leaves_memory_once_every_peer_has_it)
{
    start_leader(3);
    uint64_t last = commit_megabytes(8, 1);
    ensemble_tick(e, 1);
    assert_true(is_in_memory(3));
    acknowledge(3, last - 2);
    ensemble_tick(e, 1);
    assert_false(is_in_memory(last - 2));
    assert_true(is_in_memory(last - 1));
    assert_int_equal(e->node[1].fetches, 0);
}

TEST_F(effects_may_be_read_twice_and_those_of_a_later_event_wait_for_the_next_iteration)
{
    start_leader(3);
    struct raft *raft = e->node[1].raft;
    assert_ok(propose_only(1));
    assert_int_equal(raft_effects(raft)->save_count, 1);
    assert_int_equal(raft_effects(raft)->save_count, 1);
    assert_int_equal(raft_effects(raft)->message_count, 2);
    assert_ok(propose_only(1));
    raft_effects_done(raft);
    assert_int_equal(raft_effects(raft)->save_count, 1);
    assert_int_equal(raft_effects(raft)->save[0]->index, 4);
    assert_int_equal(raft_effects(raft)->message_count, 2);
    assert_int_equal(raft_effects(raft)->messages[1].entries[0]->index, 4);
    raft_effects_done(raft);
    assert_int_equal(raft_effects(raft)->save_count, 0);
    assert_int_equal(raft_effects(raft)->message_count, 0);
}

TEST_F(a_report_of_a_save_that_is_not_in_flight_is_ignored)
{
    start_leader(3);
    propose();
    assert_ok(ensemble_step(e, 1, RAFT_EVENT(LOG_SAVED, .index = 3, .term = 1)));
    assert_ok(ensemble_step(e, 1, RAFT_EVENT(LOG_SAVED, .index = 4, .term = 2)));
    assert_int_equal(status(1).durable_index, 2);
    assert_ok(ensemble_step(e, 1, RAFT_EVENT(LOG_SAVED, .index = 3, .term = 2)));
    assert_int_equal(status(1).durable_index, 3);
}
