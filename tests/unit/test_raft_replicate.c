/* SPDX-License-Identifier: Apache-2.0
 *
 * The rules of replication, seen from the leader: dissertation 3.5, 3.6.2; docs/consensus.md,
 * "Committing entries" and "Replication". In most tests node 1 leads and the test speaks for the
 * others.
 */
#include "tests/lib/raft_ensemble.h"
#include "tests/lib/test.h"

static void tell(struct ensemble *e, struct raft_message message)
{
    message.to = 1;
    message.term = message.term != 0 ? message.term : 2;
    assert_int_equal(ensemble_message(e, message), ERR_OK);
}

static void acknowledge(struct ensemble *e, uint64_t from, uint64_t index)
{
    tell(e,
         (struct raft_message){.type = RAFT_MSG_APPEND_ANSWER, .from = from, .log_index = index});
}

static uint64_t commit(const struct ensemble *e, uint64_t id)
{
    return ensemble_status(e, id).commit_index;
}

static void propose(struct ensemble *e, const char *data)
{
    assert_int_equal(ensemble_propose(e, 1, data), ERR_OK);
}

/* An entry of `len` bytes. */
static enum err propose_bytes(struct ensemble *e, size_t len)
{
    char *data = calloc(1, len + 1);
    struct raft_entry *entry = raft_entry_new(RAFT_ENTRY_COMMAND, data, len);
    enum err err =
        ensemble_step(e, 1, (struct raft_event){.type = RAFT_EV_PROPOSE, .entry = entry});

    raft_entry_unref(entry);
    free(data);
    return err;
}

static size_t count_of(const struct ensemble *e, enum raft_message_type type, uint64_t to)
{
    size_t count = 0;

    for (const struct ensemble_packet *p = e->packets; p != NULL; p = p->next) {
        count += p->message.type == type && p->message.to == to ? 1 : 0;
    }
    return count;
}

TEST(an_entry_is_committed_when_a_majority_has_it_durable)
{
    struct ensemble *e = ensemble_new_leader(5);

    propose(e, "x");
    acknowledge(e, 2, 3);
    assert_int_equal(commit(e, 1), 2);
    ensemble_sync(e, 1); /* the leader's own disk counts like the others */
    assert_int_equal(commit(e, 1), 2);
    acknowledge(e, 2, 3); /* a duplicate */
    assert_int_equal(commit(e, 1), 2);
    acknowledge(e, 3, 3);
    assert_int_equal(commit(e, 1), 3);
    ensemble_free(e);
}

/* The commit index that the leader has sent to this peer. */
static uint64_t newest_commit_for(const struct ensemble *e, uint64_t to)
{
    uint64_t index = 0;

    for (const struct ensemble_packet *p = e->packets; p != NULL; p = p->next) {
        index = p->message.to == to && p->message.commit > index ? p->message.commit : index;
    }
    return index;
}

TEST(a_leader_commits_without_its_own_disk_but_does_not_apply)
{
    struct ensemble *e = ensemble_new_leader(3);

    propose(e, "x");
    /* The followers' acknowledgements commit the entry before the leader's disk has it. */
    for (uint64_t id = 2; id <= 3; id++) {
        tell(e, (struct raft_message){
                    .type = RAFT_MSG_APPEND_ANSWER, .from = id, .log_index = 3, .commit = 2});
    }
    assert_int_equal(commit(e, 1), 3);
    assert_int_equal(e->node[1].applied_index, 2);
    assert_int_equal(newest_commit_for(e, 2), 3);
    ensemble_sync(e, 1);
    assert_int_equal(e->node[1].applied_index, 3);
    ensemble_free(e);
}

/* Figure 8 of the paper: (c) the entry of term 2 is on a majority, and still not committed. */
TEST(an_entry_of_an_older_term_is_not_committed_by_counting)
{
    struct ensemble *e = ensemble_new(3, 0, 1);

    for (uint64_t id = 1; id <= 3; id++) {
        ensemble_crash(e, id, 0);
    }
    ensemble_disk_add(e, 1, 2, "old");
    ensemble_start(e, 1, 1);
    e->by_hand = true;
    ensemble_timeout(e, 1);
    tell(e, (struct raft_message){.type = RAFT_MSG_PREVOTE_ANSWER, .from = 2, .term = 3});
    ensemble_sync(e, 1);
    tell(e, (struct raft_message){.type = RAFT_MSG_VOTE_ANSWER, .from = 2, .term = 3});
    assert_int_equal(ensemble_status(e, 1).role, RAFT_LEADER);
    tell(e, (struct raft_message){
                .type = RAFT_MSG_APPEND_ANSWER, .from = 2, .term = 3, .log_index = 2});
    tell(e, (struct raft_message){
                .type = RAFT_MSG_APPEND_ANSWER, .from = 3, .term = 3, .log_index = 2});
    assert_int_equal(commit(e, 1), 1);
    assert_false(ensemble_status(e, 1).leader_ready);
    tell(e, (struct raft_message){
                .type = RAFT_MSG_APPEND_ANSWER, .from = 2, .term = 3, .log_index = 3});
    tell(e, (struct raft_message){
                .type = RAFT_MSG_APPEND_ANSWER, .from = 3, .term = 3, .log_index = 3});
    /* the no-op of the leader's term commits the older entry too */
    assert_int_equal(commit(e, 1), 3);
    assert_true(ensemble_status(e, 1).leader_ready);
    ensemble_free(e);
}

TEST(an_acknowledgement_of_an_older_term_does_not_count)
{
    struct ensemble *e = ensemble_new_leader(3);

    propose(e, "x");
    ensemble_sync(e, 1);
    tell(e, (struct raft_message){
                .type = RAFT_MSG_APPEND_ANSWER, .from = 2, .term = 1, .log_index = 3});
    assert_int_equal(commit(e, 1), 2);
    ensemble_free(e);
}

TEST(an_acknowledgement_beyond_the_log_is_refused)
{
    struct ensemble *e = ensemble_new_leader(3);
    struct raft_message answer = {
        .type = RAFT_MSG_APPEND_ANSWER, .from = 2, .to = 1, .term = 2, .log_index = 99};

    assert_int_equal(ensemble_message(e, answer), ERR_MALFORMED);
    assert_int_equal(commit(e, 1), 2);
    ensemble_free(e);
}

TEST(proposals_of_a_turn_are_one_save_and_one_append)
{
    struct ensemble *e = ensemble_new_leader(3);

    for (size_t i = 0; i < 10; i++) {
        struct raft_entry *entry = raft_entry_new(RAFT_ENTRY_COMMAND, "x", 1);
        assert_int_equal(
            ensemble_step_only(e, 1, (struct raft_event){.type = RAFT_EV_PROPOSE, .entry = entry}),
            ERR_OK);
        raft_entry_unref(entry);
    }
    ensemble_turn(e, 1);
    assert_non_null(e->node[1].saves);
    assert_int_equal(e->node[1].saves->count, 10);
    assert_null(e->node[1].saves->next);
    assert_int_equal(count_of(e, RAFT_MSG_APPEND, 2), 1);
    assert_int_equal(ensemble_find(e, RAFT_MSG_APPEND, 2)->message.entry_count, 10);
    ensemble_free(e);
}

TEST(appends_are_sent_before_the_leader_has_saved_them)
{
    struct ensemble *e = ensemble_new_leader(3);

    propose(e, "x");
    assert_int_equal(count_of(e, RAFT_MSG_APPEND, 2), 1);
    assert_int_equal(count_of(e, RAFT_MSG_APPEND, 3), 1);
    assert_int_equal(ensemble_status(e, 1).durable_index, 2);
    ensemble_free(e);
}

TEST(a_new_commit_index_is_sent_in_the_same_turn)
{
    struct ensemble *e = ensemble_new_leader(3);

    propose(e, "x");
    ensemble_sync(e, 1);
    ensemble_drop_all(e, 0, 0);
    acknowledge(e, 2, 3);
    assert_int_equal(ensemble_find(e, RAFT_MSG_HEARTBEAT, 2)->message.commit, 3);
    /* Node 3 has not acknowledged the entry, so it is not told of the commit. */
    assert_null(ensemble_find(e, RAFT_MSG_HEARTBEAT, 3));
    acknowledge(e, 3, 3);
    assert_int_equal(ensemble_find(e, RAFT_MSG_HEARTBEAT, 3)->message.commit, 3);
    ensemble_free(e);
}

TEST(a_heartbeat_commits_no_more_than_the_follower_has)
{
    struct ensemble *e = ensemble_new_leader(3);

    propose(e, "x");
    ensemble_sync(e, 1);
    acknowledge(e, 2, 3);
    ensemble_drop_all(e, 0, 0);
    ensemble_timeout(e, 1);
    assert_int_equal(ensemble_find(e, RAFT_MSG_HEARTBEAT, 2)->message.commit, 3);
    assert_int_equal(ensemble_find(e, RAFT_MSG_HEARTBEAT, 3)->message.commit, 2);
    ensemble_free(e);
}

TEST(the_window_bounds_messages_in_flight)
{
    struct ensemble *e = ensemble_new_leader(3);

    ensemble_drop_all(e, 0, 0);
    for (size_t i = 0; i < INFLIGHT_MESSAGES_MAX + 10; i++) {
        propose(e, "x");
    }
    assert_int_equal(count_of(e, RAFT_MSG_APPEND, 2), INFLIGHT_MESSAGES_MAX);
    /* two appends are acknowledged: one more message takes all waiting entries */
    acknowledge(e, 2, 4);
    assert_int_equal(count_of(e, RAFT_MSG_APPEND, 2), INFLIGHT_MESSAGES_MAX + 1);
    assert_int_equal(ensemble_status(e, 1).peer[0].next_index,
                     ensemble_status(e, 1).last_index + 1);
    ensemble_free(e);
}

TEST(the_window_bounds_bytes_in_flight)
{
    struct ensemble *e = ensemble_new_leader(3);
    size_t bytes = 0;

    ensemble_drop_all(e, 0, 0);
    for (size_t i = 0; i < 14; i++) {
        assert_int_equal(propose_bytes(e, 1 * MIB), ERR_OK);
    }
    for (const struct ensemble_packet *p = e->packets; p != NULL; p = p->next) {
        bytes += p->message.to == 2 ? p->message.entry_count * MIB : 0;
    }
    assert_in_range(bytes, INFLIGHT_BYTES_MAX - MIB, INFLIGHT_BYTES_MAX);
    ensemble_free(e);
}

TEST(heartbeats_do_not_wait_for_the_window)
{
    struct ensemble *e = ensemble_new_leader(3);

    for (size_t i = 0; i < INFLIGHT_MESSAGES_MAX + 10; i++) {
        propose(e, "x");
    }
    ensemble_drop_all(e, 0, 0);
    ensemble_timeout(e, 1);
    assert_int_equal(count_of(e, RAFT_MSG_HEARTBEAT, 2), 1);
    assert_int_equal(count_of(e, RAFT_MSG_APPEND, 2), 0);
    assert_int_equal(ensemble_find(e, RAFT_MSG_HEARTBEAT, 2)->message.entry_count, 0);
    ensemble_free(e);
}

TEST(an_append_has_a_maximum)
{
    struct ensemble *e = ensemble_new_leader(3);

    /* While the peer is probed, entries gather. */
    (void)ensemble_step(e, 1, (struct raft_event){.type = RAFT_EV_PEER_CLOSED, .peer = 2});
    ensemble_drop_all(e, 0, 0);
    for (size_t i = 0; i < 6; i++) {
        assert_int_equal(propose_bytes(e, 500 * KIB), ERR_OK);
    }
    for (size_t i = 0; i < APPEND_ENTRIES_MAX + 100; i++) {
        assert_int_equal(propose_bytes(e, 1), ERR_OK);
    }
    ensemble_drop_all(e, 0, 0);
    acknowledge(e, 2, 2);
    for (const struct ensemble_packet *p = e->packets; p != NULL; p = p->next) {
        size_t bytes = 0;
        for (size_t i = 0; i < p->message.entry_count; i++) {
            bytes += p->message.entries[i]->len;
        }
        assert_true(bytes <= APPEND_BYTES_MAX);
        assert_true(p->message.entry_count <= APPEND_ENTRIES_MAX);
    }
    assert_int_equal(ensemble_status(e, 1).peer[0].next_index,
                     ensemble_status(e, 1).last_index + 1);
    ensemble_free(e);
}

TEST(uncommitted_entries_have_a_maximum)
{
    struct ensemble *e = ensemble_new_leader(3);
    size_t taken = 0;

    while (propose_bytes(e, 1 * MIB) == ERR_OK) {
        taken++;
        assert_true(taken <= 16);
    }
    assert_true(taken >= 14);
    assert_int_equal(propose_bytes(e, 1 * MIB), ERR_LIMIT);
    assert_int_equal(ensemble_status(e, 1).last_index, 2 + taken);
    ensemble_sync(e, 1);
    acknowledge(e, 2, 2 + taken);
    assert_int_equal(propose_bytes(e, 1 * MIB), ERR_OK); /* the commit has made room */
    ensemble_free(e);
}

TEST(a_rejection_that_was_overtaken_changes_nothing)
{
    struct ensemble *e = ensemble_new_leader(3);

    propose(e, "x");
    acknowledge(e, 2, 3);
    ensemble_drop_all(e, 0, 0);
    tell(e, (struct raft_message){.type = RAFT_MSG_APPEND_ANSWER,
                                  .from = 2,
                                  .log_index = 3,
                                  .reject = true,
                                  .hint_index = 1,
                                  .hint_term = 1});
    assert_int_equal(ensemble_status(e, 1).peer[0].next_index, 4);
    assert_int_equal(ensemble_packet_count(e), 0);
    ensemble_free(e);
}

TEST(a_follower_that_lost_the_end_of_its_log_is_sent_it_again)
{
    struct ensemble *e = ensemble_new_leader(3);

    propose(e, "x");
    propose(e, "y");
    acknowledge(e, 2, 4);
    /* The follower restarts with an older disk. Its acknowledgements no longer count, and the leader tells it its
     * former end. */
    ensemble_drop_all(e, 0, 0);
    (void)ensemble_step(e, 1, (struct raft_event){.type = RAFT_EV_PEER_CLOSED, .peer = 2});
    assert_int_equal(ensemble_find(e, RAFT_MSG_HEARTBEAT, 2)->message.commit, 0);
    assert_int_equal(ensemble_find(e, RAFT_MSG_HEARTBEAT, 2)->message.hint_index, 4);
    assert_int_equal(ensemble_find(e, RAFT_MSG_HEARTBEAT, 2)->message.hint_term, 2);
    ensemble_drop_all(e, 0, 0);
    tell(e, (struct raft_message){.type = RAFT_MSG_APPEND_ANSWER,
                                  .from = 2,
                                  .log_index = 4,
                                  .reject = true,
                                  .hint_index = 3,
                                  .hint_term = 2});
    assert_int_equal(ensemble_status(e, 1).peer[0].match_index, 0);
    assert_int_equal(ensemble_find(e, RAFT_MSG_APPEND, 2)->message.log_index, 3);
    acknowledge(e, 2, 4);
    assert_int_equal(ensemble_status(e, 1).peer[0].match_index, 4);
    ensemble_free(e);
}

TEST(appends_that_were_lost_are_sent_again)
{
    struct ensemble *e = ensemble_new(3, 0, 1);

    ensemble_elect(e, 1);
    propose(e, "x");
    ensemble_drop_all(e, 1, 2);
    for (size_t i = 0; i < 40 && ensemble_status(e, 2).commit_index < 3; i++) {
        ensemble_timeout(e, 1);
        ensemble_settle(e);
    }
    assert_int_equal(ensemble_status(e, 2).applied_index, 3);
    ensemble_free(e);
}

static size_t bytes_to(const struct ensemble *e, uint64_t to)
{
    size_t bytes = 0;

    for (const struct ensemble_packet *p = e->packets; p != NULL; p = p->next) {
        for (size_t i = 0; i < p->message.entry_count && p->message.to == to; i++) {
            bytes += p->message.entries[i]->len;
        }
    }
    return bytes;
}

/* Returns the oldest packet for node 2; NULL if there is none or its entries exceed `bytes_max`. */
static struct ensemble_packet *next_to_2(const struct ensemble *e, size_t bytes_max)
{
    struct ensemble_packet *p = e->packets;

    while (p != NULL && p->message.to != 2) {
        p = p->next;
    }
    return p != NULL && p->message.entry_count * MIB <= bytes_max ? p : NULL;
}

/* Delivers and syncs everything except the messages to node 2. */
static void settle_others(struct ensemble *e)
{
    struct ensemble_packet *p = e->packets;

    while (p != NULL) {
        if (p->message.to == 2) {
            p = p->next;
            continue;
        }
        ensemble_deliver(e, p);
        for (uint64_t id = 1; id <= 3; id++) {
            ensemble_sync(e, id);
        }
        p = e->packets;
    }
}

/* A live connection loses nothing: a slow message is only late. Resending it would fill the connection's queue until
 * the connection is closed. */
TEST(a_slow_link_carries_each_entry_once)
{
    struct ensemble *e = ensemble_new(3, 0, 1);
    size_t sent = 0;
    size_t carried = 0;
    size_t room = 0; /* 1 MiB a second */

    ensemble_elect(e, 1);
    for (size_t ms = 0; ms < 30000; ms += 50) {
        ensemble_wait(e, 50);
        ensemble_tick(e, 1);
        while (sent < 20 && propose_bytes(e, MIB) == ERR_OK) {
            sent++;
            settle_others(e);
        }
        room += MIB / 20;
        for (struct ensemble_packet *p = next_to_2(e, room); p != NULL; p = next_to_2(e, room)) {
            room -= p->message.entry_count * MIB;
            carried += p->message.entry_count * MIB;
            ensemble_deliver(e, p);
        }
        ensemble_sync(e, 2);
        settle_others(e);
        assert_in_range(bytes_to(e, 2), 0, INFLIGHT_BYTES_MAX + MIB);
    }
    assert_int_equal(ensemble_status(e, 2).last_index, ensemble_status(e, 1).last_index);
    assert_in_range(carried, 20 * MIB, 22 * MIB);
    ensemble_free(e);
}

TEST(a_leader_only_appends_to_its_log)
{
    struct ensemble *e = ensemble_new_leader(3);
    struct raft_message other = {.type = RAFT_MSG_APPEND, .from = 2, .to = 1, .term = 2};

    propose(e, "x");
    /* No other node may append in the leader's term. */
    assert_int_equal(ensemble_message(e, other), ERR_MALFORMED);
    /* Rejections make the leader send older entries, never change its log. */
    tell(e, (struct raft_message){
                .type = RAFT_MSG_APPEND_ANSWER, .from = 2, .log_index = 3, .reject = true});
    assert_int_equal(ensemble_status(e, 1).last_index, 3);
    assert_int_equal(ensemble_entry_term(e, 1, 3), 2);
    ensemble_free(e);
}

TEST(time_never_goes_back_in_the_log)
{
    struct ensemble *e = ensemble_new_leader(3);
    struct raft_entry *late = raft_entry_new(RAFT_ENTRY_COMMAND, "x", 1);
    struct raft_entry *early = raft_entry_new(RAFT_ENTRY_COMMAND, "y", 1);

    late->time_ns = 5000000;
    early->time_ns = 3000000;
    (void)ensemble_step(e, 1, (struct raft_event){.type = RAFT_EV_PROPOSE, .entry = late});
    (void)ensemble_step(e, 1, (struct raft_event){.type = RAFT_EV_PROPOSE, .entry = early});
    assert_int_equal(late->time_ns, 5000000);
    assert_int_equal(early->time_ns, 5000000);
    assert_int_equal(early->index, 4);
    assert_int_equal(early->term, 2);
    raft_entry_unref(late);
    raft_entry_unref(early);
    ensemble_free(e);
}

TEST(time_goes_back_only_from_a_distance)
{
    static const struct {
        int64_t asked_ns;
        int64_t given_ns;
    } steps[] = {{5000, 5000}, {4001, 5000}, {4000, 4000}, {4500, 4500}, {-9000, -9000}, {1, 1}};
    struct ensemble *e = ensemble_new_leader(3);

    for (size_t i = 0; i < sizeof(steps) / sizeof(steps[0]); i++) {
        struct raft_entry *entry = raft_entry_new(RAFT_ENTRY_COMMAND, "x", 1);
        entry->time_ns = steps[i].asked_ns;
        (void)ensemble_step(
            e, 1,
            (struct raft_event){.type = RAFT_EV_PROPOSE, .entry = entry, .time_back_ns = 1000});
        assert_int_equal(entry->time_ns, steps[i].given_ns);
        raft_entry_unref(entry);
    }
    ensemble_free(e);
}

/* Node 1 leads term 3; entries 1 to 12 are on its disk only, nodes 2 and 3 have the first. */
static struct ensemble *leader_with_old_entries(void)
{
    struct ensemble *e = ensemble_new(3, 0, 1);

    for (uint64_t id = 1; id <= 3; id++) {
        ensemble_crash(e, id, 0);
    }
    for (size_t i = 0; i < 11; i++) {
        ensemble_disk_add(e, 1, 2, "x");
    }
    for (uint64_t id = 1; id <= 3; id++) {
        ensemble_start(e, id, 1);
    }
    return e;
}

TEST(a_rejection_leads_to_the_place_of_its_hint)
{
    struct ensemble *e = leader_with_old_entries();

    e->by_hand = true;
    ensemble_crash(e, 2, 0);
    ensemble_crash(e, 3, 0);
    ensemble_timeout(e, 1);
    tell(e, (struct raft_message){.type = RAFT_MSG_PREVOTE_ANSWER, .from = 2, .term = 3});
    ensemble_sync(e, 1);
    tell(e, (struct raft_message){.type = RAFT_MSG_VOTE_ANSWER, .from = 2, .term = 3});
    ensemble_drop_all(e, 0, 0);
    /* The probe was after entry 12; the follower ends with 9, of the same term. */
    tell(e, (struct raft_message){.type = RAFT_MSG_APPEND_ANSWER,
                                  .from = 2,
                                  .term = 3,
                                  .log_index = 12,
                                  .reject = true,
                                  .hint_index = 9,
                                  .hint_term = 2});
    assert_int_equal(ensemble_find(e, RAFT_MSG_APPEND, 2)->message.log_index, 9);
    assert_int_equal(ensemble_find(e, RAFT_MSG_APPEND, 2)->message.log_term, 2);
    ensemble_drop_all(e, 0, 0);
    /* The other follower has a term that the leader's log lacks, so the leader tries older entries. */
    tell(e, (struct raft_message){.type = RAFT_MSG_APPEND_ANSWER,
                                  .from = 3,
                                  .term = 3,
                                  .log_index = 12,
                                  .reject = true,
                                  .hint_index = 1,
                                  .hint_term = 1});
    assert_int_equal(ensemble_find(e, RAFT_MSG_APPEND, 3)->message.log_index, 1);
    ensemble_free(e);
}

TEST(entries_that_left_memory_are_fetched)
{
    struct ensemble *e = leader_with_old_entries();

    ensemble_elect(e, 1);
    assert_true(e->node[1].fetches > 0);
    for (uint64_t id = 1; id <= 3; id++) {
        assert_int_equal(ensemble_status(e, id).applied_index, 13);
    }
    ensemble_free(e);
}

TEST(entries_that_are_not_available_are_asked_for_again_later)
{
    struct ensemble *e = leader_with_old_entries();

    e->no_fetch = true;
    ensemble_timeout(e, 1);
    ensemble_settle(e);
    size_t fetches = e->node[1].fetches;
    assert_int_equal(fetches, 2); /* one for each follower */
    ensemble_timeout(e, 1);
    ensemble_settle(e);
    assert_int_equal(e->node[1].fetches, fetches);
    e->no_fetch = false;
    for (size_t i = 0; i < 20; i++) {
        ensemble_timeout(e, 1);
        ensemble_settle(e);
    }
    assert_int_equal(ensemble_status(e, 3).applied_index, 13);
    ensemble_free(e);
}

/* Commits `count` entries of 1 MiB with the help of node 2. */
static void fill(struct ensemble *e, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        assert_int_equal(propose_bytes(e, 1 * MIB), ERR_OK);
        ensemble_sync(e, 1);
        acknowledge(e, 2, ensemble_status(e, 1).last_index);
        ensemble_drop_all(e, 0, 0);
    }
}

static void fetched(struct ensemble *e, uint64_t log_term, uint64_t index, uint64_t term)
{
    struct raft_entry *entry = raft_entry_new(RAFT_ENTRY_COMMAND, "f", 1);

    entry->index = index;
    entry->term = term;
    (void)ensemble_step(e, 1,
                        (struct raft_event){.type = RAFT_EV_FETCHED,
                                            .peer = 3,
                                            .log_term = log_term,
                                            .entries = &entry,
                                            .entry_count = 1});
    raft_entry_unref(entry);
}

TEST(entries_fetched_for_an_earlier_request_are_not_sent)
{
    struct ensemble *e = ensemble_new_leader(3);

    fill(e, 40);
    assert_null(raft_entry_at(e->node[1].raft, 3));
    e->ignore_fetch = true;
    (void)ensemble_step(e, 1, (struct raft_event){.type = RAFT_EV_PEER_CLOSED, .peer = 3});
    assert_int_equal(e->node[1].fetches, 1);
    fetched(e, 2, 5, 2); /* entries at another index */
    assert_null(ensemble_find(e, RAFT_MSG_APPEND, 3));
    fetched(e, 2, 3, 3); /* an entry that is not in the log any more */
    assert_null(ensemble_find(e, RAFT_MSG_APPEND, 3));
    assert_int_equal(e->node[1].fetches, 2); /* so the leader fetches again */
    fetched(e, 1, 3, 2);                     /* entries that follow another predecessor */
    assert_null(ensemble_find(e, RAFT_MSG_APPEND, 3));
    fetched(e, 2, 3, 2);
    assert_int_equal(ensemble_find(e, RAFT_MSG_APPEND, 3)->message.log_index, 2);
    ensemble_free(e);
}

TEST(memory_keeps_entries_that_are_not_durable_or_not_committed)
{
    struct ensemble *e = ensemble_new_leader(3);
    struct raft *raft = e->node[1].raft;
    uint64_t last = 2;

    for (size_t round = 0; round < 5; round++) {
        for (size_t i = 0; i < 10; i++) {
            assert_int_equal(propose_bytes(e, 1 * MIB), ERR_OK);
            last++;
            assert_non_null(raft_entry_at(raft, last));
        }
        ensemble_sync(e, 1);
        acknowledge(e, 2, last);
        ensemble_drop_all(e, 0, 0);
    }
    assert_int_equal(commit(e, 1), last);
    ensemble_tick(e, 1);
    assert_null(raft_entry_at(raft, 3)); /* 50 MiB do not stay in memory */
    assert_null(raft_entry_at(raft, last - 32));
    assert_non_null(raft_entry_at(raft, last - 30));
    assert_null(raft_entry_at(raft, last + 1));
    ensemble_free(e);
}

TEST(an_entry_leaves_memory_once_every_peer_has_it)
{
    struct ensemble *e = ensemble_new_leader(3);
    struct raft *raft = e->node[1].raft;

    fill(e, 8);
    uint64_t last = ensemble_status(e, 1).last_index;
    ensemble_tick(e, 1);
    assert_non_null(raft_entry_at(raft, 3)); /* Replica 3 still needs it. */
    acknowledge(e, 3, last - 2);
    ensemble_tick(e, 1);
    assert_null(raft_entry_at(raft, last - 2));
    assert_non_null(raft_entry_at(raft, last - 1));
    assert_int_equal(e->node[1].fetches, 0);
    ensemble_free(e);
}

TEST(effects_may_be_looked_at_twice)
{
    struct ensemble *e = ensemble_new_leader(3);
    struct raft *raft = e->node[1].raft;
    struct raft_entry *entry = raft_entry_new(RAFT_ENTRY_COMMAND, "x", 1);
    struct raft_event event = {.type = RAFT_EV_PROPOSE, .now_ms = e->now_ms, .entry = entry};

    assert_int_equal(raft_step(raft, &event), ERR_OK);
    assert_int_equal(raft_effects(raft)->save_count, 1);
    assert_int_equal(raft_effects(raft)->save_count, 1);
    assert_int_equal(raft_effects(raft)->message_count, 2);
    raft_entry_unref(entry);
    entry = raft_entry_new(RAFT_ENTRY_COMMAND, "y", 1);
    event.entry = entry;
    /* an event between raft_effects and raft_effects_done */
    assert_int_equal(raft_step(raft, &event), ERR_OK);
    raft_effects_done(raft);
    assert_int_equal(raft_effects(raft)->save_count, 1);
    assert_int_equal(raft_effects(raft)->save[0]->index, 4);
    assert_int_equal(raft_effects(raft)->message_count, 2);
    assert_int_equal(raft_effects(raft)->messages[1].entries[0]->index, 4);
    raft_effects_done(raft);
    assert_int_equal(raft_effects(raft)->save_count, 0);
    assert_int_equal(raft_effects(raft)->message_count, 0);
    raft_entry_unref(entry);
    ensemble_free(e);
}

TEST(a_report_of_a_save_that_is_not_in_flight_is_ignored)
{
    struct ensemble *e = ensemble_new_leader(3);

    propose(e, "x");
    (void)ensemble_step(e, 1,
                        (struct raft_event){.type = RAFT_EV_LOG_SAVED, .index = 3, .term = 1});
    /* the report is for an entry 3 of another term */
    assert_int_equal(ensemble_status(e, 1).durable_index, 2);
    (void)ensemble_step(e, 1,
                        (struct raft_event){.type = RAFT_EV_LOG_SAVED, .index = 4, .term = 2});
    assert_int_equal(ensemble_status(e, 1).durable_index, 2); /* there is no such entry */
    (void)ensemble_step(e, 1,
                        (struct raft_event){.type = RAFT_EV_LOG_SAVED, .index = 3, .term = 2});
    assert_int_equal(ensemble_status(e, 1).durable_index, 3);
    ensemble_free(e);
}
