/* SPDX-License-Identifier: Apache-2.0
 *
 * The rules of elections: dissertation 3.4, 3.6.1, 4.2.3, 6.2, 9.6; docs/internals/consensus.md, "Terms and votes" and
 * "Elections". In most tests node 1 is real and the test plays the others.
 */
#include "tests/lib/raft_steps.h"

/* The end of a candidate's log. */
#define ENDS_AT(index, term) .log_index = (index), .log_term = (term)

/* Removes and returns the oldest message of this type for `to`. Fails if there is none. */
static struct raft_message take(enum raft_message_type type, uint64_t to)
{
    struct ensemble_packet *packet = ensemble_find(e, type, to);

    CHECK(packet != NULL);
    struct raft_message message = packet->message;
    ensemble_drop(e, packet);
    return message;
}

static bool has_voted_for(uint64_t candidate)
{
    return !take(RAFT_MSG_VOTE_ANSWER, candidate).reject;
}

/* Node 2 asks node 1 for a pre-vote. Returns true if it is granted. */
static bool grants_prevote(uint64_t term, uint64_t log_index, uint64_t log_term)
{
    TELL(PREVOTE, .from = 2, .term = term, ENDS_AT(log_index, log_term));
    return !take(RAFT_MSG_PREVOTE_ANSWER, 2).reject;
}

/* Starts node 1 as a follower of node 3. */
static void start_following(uint64_t term)
{
    start_follower(NO_ENTRIES);
    TELL(HEARTBEAT, .from = 3, .term = term);
    ensemble_sync(e, 1);
}

TEST_F(a_prevote_raises_no_term)
{
    start_follower(NO_ENTRIES);
    for (size_t i = 0; i < 20; i++) {
        ensemble_timeout(e, 1);
        assert_int_equal(status(1).role, RAFT_PRE_CANDIDATE);
    }
    assert_int_equal(status(1).term, 1);
    assert_null(e->node[1].saves);
}

TEST_F(a_node_that_is_asked_for_a_prevote_keeps_its_term)
{
    start_follower(NO_ENTRIES);
    assert_true(grants_prevote(9, 1, 1));
    assert_int_equal(status(1).term, 1);
    assert_null(e->node[1].saves);
}

TEST_F(a_prevote_for_a_term_that_has_begun_is_refused)
{
    start_follower(NO_ENTRIES);
    TELL(PREVOTE, .from = 2, .term = 1, ENDS_AT(9, 1));
    struct raft_message answer = take(RAFT_MSG_PREVOTE_ANSWER, 2);
    assert_true(answer.reject);
    assert_int_equal(answer.term, 1);
}

TEST_F(a_campaign_begins_only_after_a_majority_has_granted_the_prevote)
{
    start_follower(NO_ENTRIES);
    ensemble_timeout(e, 1);
    assert_null(PACKET(VOTE, 0));
    TELL(PREVOTE_ANSWER, .from = 2, .term = 3); /* This answer is about another term. */
    assert_int_equal(status(1).role, RAFT_PRE_CANDIDATE);
    TELL(PREVOTE_ANSWER, .from = 2, .term = 2);
    assert_int_equal(status(1).role, RAFT_CANDIDATE);
    assert_int_equal(status(1).term, 2);
}

TEST_F(only_a_vote_request_carries_a_term_that_is_not_durable)
{
    start_follower(NO_ENTRIES);
    ensemble_timeout(e, 1);
    TELL(PREVOTE_ANSWER, .from = 2, .term = 2);
    assert_int_equal(take(RAFT_MSG_VOTE, 2).term, 2);
    ensemble_sync(e, 1);
    /* A follower's answer also waits until its term is durable. */
    TELL(VOTE, .from = 2, .term = 5, ENDS_AT(1, 1));
    assert_null(PACKET(VOTE_ANSWER, 2));
    ensemble_sync(e, 1);
    assert_int_equal(e->node[1].term, 5);
    assert_int_equal(e->node[1].vote, 2);
    assert_true(has_voted_for(2));
}

/* Makes node 1 a candidate in term 2 whose own vote is not durable yet. */
static void start_campaigning(void)
{
    start_follower(NO_ENTRIES);
    ensemble_timeout(e, 1);
    TELL(PREVOTE_ANSWER, .from = 2, .term = 2);
}

TEST_F(a_candidate_with_a_slow_disk_does_not_yield_and_wins_when_its_vote_is_durable)
{
    start_campaigning();
    TELL(VOTE_ANSWER, .from = 2, .term = 2);
    ensemble_advance(e, 4000);
    TELL(PREVOTE, .from = 2, .term = 3, ENDS_AT(1, 1));
    assert_int_equal(status(1).role, RAFT_CANDIDATE);
    ensemble_sync(e, 1);
    assert_int_equal(status(1).role, RAFT_LEADER);
    assert_null(PACKET(PREVOTE_ANSWER, 2));
}

TEST_F(a_vote_from_a_slow_disk_counts_after_the_timeout)
{
    start_campaigning();
    ensemble_sync(e, 1);
    ensemble_timeout(e, 1);
    assert_int_equal(status(1).role, RAFT_PRE_CANDIDATE);
    TELL(VOTE_ANSWER, .from = 2, .term = 2);
    assert_int_equal(status(1).role, RAFT_LEADER);
    assert_int_equal(status(1).term, 2);
}

TEST_F(a_late_vote_does_not_count_once_the_term_has_had_a_leader)
{
    start_campaigning();
    ensemble_sync(e, 1);
    TELL(VOTE_ANSWER, .from = 2, .term = 2);
    ensemble_advance(e, 1000); /* The leader hears no majority, and steps down. */
    TELL(VOTE_ANSWER, .from = 3, .term = 2);
    assert_int_equal(status(1).role, RAFT_FOLLOWER);
}

TEST_F(a_voter_gives_the_candidate_a_whole_timeout_after_its_vote_is_durable)
{
    start_follower(NO_ENTRIES);
    TELL(VOTE, .from = 2, .term = 2, ENDS_AT(1, 1));
    ensemble_advance(e, 4000);
    ensemble_sync(e, 1);
    ensemble_advance(e, 299);
    assert_null(PACKET(PREVOTE, 0));
}

TEST_F(parts_of_a_message_keep_a_follower_and_its_leader_in_touch)
{
    start_following(2);
    for (size_t i = 0; i < 20; i++) {
        ensemble_advance(e, 200);
        assert_ok(ensemble_step(e, 1, RAFT_EVENT(PEER_SENDING, .peer = 3)));
        assert_int_equal(take(RAFT_MSG_HEARTBEAT_ANSWER, 3).context, 0);
    }
    assert_null(PACKET(PREVOTE, 0));
    ensemble_wait(e, 500);
    assert_ok(ensemble_step(e, 1, RAFT_EVENT(PEER_SENDING, .peer = 2))); /* not the leader */
    ensemble_advance(e, 101);
    assert_non_null(PACKET(PREVOTE, 0));
}

TEST_F(messages_of_a_term_that_ended_before_it_was_durable_are_not_sent)
{
    start_follower(NO_ENTRIES);
    TELL(VOTE, .from = 2, .term = 5, ENDS_AT(1, 1));
    TELL(VOTE, .from = 3, .term = 6, ENDS_AT(1, 1));
    ensemble_sync(e, 1);
    assert_null(PACKET(VOTE_ANSWER, 2));
    assert_true(has_voted_for(3));
}

TEST_F(only_one_vote_record_is_being_saved_at_a_time)
{
    start_follower(NO_ENTRIES);
    TELL(HEARTBEAT, .from = 3, .term = 5);
    TELL(VOTE, .from = 2, .term = 6, ENDS_AT(1, 1), .force = true);
    assert_null(e->node[1].saves->next);
    assert_true(ensemble_sync_one(e, 1));
    assert_null(PACKET(VOTE_ANSWER, 2));
    assert_true(ensemble_sync_one(e, 1));
    assert_true(has_voted_for(2));
}

TEST_F(a_node_votes_once_a_term_even_if_it_crashes)
{
    start_follower(NO_ENTRIES);
    TELL(VOTE, .from = 2, .term = 5, ENDS_AT(1, 1));
    ensemble_sync(e, 1);
    assert_true(has_voted_for(2));
    for (int life = 0; life < 2; life++) {
        TELL(VOTE, .from = 3, .term = 5, ENDS_AT(1, 1));
        assert_false(has_voted_for(3));
        assert_int_equal(status(1).vote, 2);
        TELL(VOTE, .from = 2, .term = 5, ENDS_AT(1, 1)); /* The first answer may be lost. */
        assert_true(has_voted_for(2));
        ensemble_crash(e, 1, 0);
        ensemble_start(e, 1, 1);
    }
}

TEST_F(a_node_adopts_the_term_of_an_entry_that_is_newer_than_its_vote_record)
{
    start_follower(TERMS(7));
    ensemble_crash(e, 1, 0);
    e->node[1].term = 5;
    e->node[1].vote = 2;
    ensemble_start(e, 1, 1);
    assert_int_equal(status(1).term, 7);
    assert_int_equal(status(1).vote, 0);
}

TEST_F(a_candidate_whose_log_is_behind_gets_no_vote)
{
    static const struct {
        uint64_t index;
        uint64_t term;
        bool granted;
    } rows[] = {{9, 2, false}, {3, 3, true}, {2, 3, false}, {4, 3, true}, {1, 4, true}};

    for (size_t i = 0; i < COUNT(rows); i++) {
        const char *row = formatted("row %zu", i);
        start_follower(TERMS(3, 3));
        assert_row_equal(row, grants_prevote(9, rows[i].index, rows[i].term), rows[i].granted);
        TELL(VOTE, .from = 2, .term = 9, ENDS_AT(rows[i].index, rows[i].term));
        ensemble_sync(e, 1);
        assert_row_equal(row, has_voted_for(2), rows[i].granted);
    }
}

/* Starts node 1 as a follower of node 3, with entry 2 in memory only. */
static void start_with_unsynced_entry(void)
{
    struct raft_entry *entry = ensemble_entry(2, 2, "x");

    start_following(2);
    TELL(APPEND, .from = 3, .term = 2, ENDS_AT(1, 1), .entries = &entry, .entry_count = 1);
    raft_entry_unref(entry);
    assert_int_equal(status(1).last_index, 2);
    assert_int_equal(status(1).durable_index, 1);
}

TEST_F(a_node_campaigns_as_soon_as_its_entries_are_durable_and_not_before)
{
    start_with_unsynced_entry();
    tick_after(1, 1000);
    assert_int_equal(status(1).role, RAFT_FOLLOWER);
    ensemble_sync(e, 1);
    assert_int_equal(status(1).role, RAFT_PRE_CANDIDATE);
    assert_int_equal(take(RAFT_MSG_PREVOTE, 2).log_index, 2);
}

TEST_F(a_voter_compares_with_the_durable_end_of_its_log)
{
    start_with_unsynced_entry();
    ensemble_closed(e, 1, 3);
    assert_true(grants_prevote(3, 1, 1));
    ensemble_sync(e, 1);
    assert_false(grants_prevote(3, 1, 1));
}

TEST_F(a_single_member_elects_itself_as_soon_as_its_vote_is_durable)
{
    start_nodes(1, /* learners */ 0, /* seed */ 1);
    uint64_t begin_ms = e->now_ms;
    ensemble_timeout(e, 1);
    assert_int_equal(e->now_ms, begin_ms);
    assert_int_equal(status(1).role, RAFT_CANDIDATE);
    assert_true(ensemble_sync_one(e, 1));
    assert_int_equal(status(1).role, RAFT_LEADER);
    ensemble_settle(e);
    assert_true(status(1).leader_ready);
    propose_and_settle(1);
    assert_int_equal(status(1).applied_index, 3);
}

TEST_F(a_node_that_hears_its_leader_refuses_votes)
{
    start_following(2);
    ensemble_wait(e, 299);
    assert_false(grants_prevote(5, 9, 2));
    TELL(VOTE, .from = 2, .term = 5, ENDS_AT(9, 2));
    assert_int_equal(status(1).term, 2);
    assert_null(PACKET(VOTE_ANSWER, 2));
    ensemble_wait(e, 1);
    assert_true(grants_prevote(5, 9, 2));
}

TEST_F(a_node_that_lost_the_connection_to_its_leader_grants_votes)
{
    start_following(2);
    ensemble_closed(e, 1, 2); /* Node 2 is not the leader. */
    assert_false(grants_prevote(5, 9, 2));
    ensemble_closed(e, 1, 3);
    assert_true(grants_prevote(5, 9, 2));
    TELL(HEARTBEAT, .from = 3, .term = 2); /* The leader was only briefly away. */
    assert_false(grants_prevote(5, 9, 2));
}

TEST_F(a_broken_connection_of_the_leader_starts_a_prevote_within_30_ms)
{
    for (uint64_t seed = 0; seed < 50; seed++) {
        start_nodes(3, /* learners */ 0, seed);
        ensemble_elect(e, 1);
        ensemble_closed(e, 2, 1);
        assert_in_range(e->node[2].deadline_ms, e->now_ms, e->now_ms + 30);
        ensemble_timeout(e, 2);
        assert_int_equal(status(2).role, RAFT_PRE_CANDIDATE);
    }
}

TEST_F(a_node_that_hears_its_leader_grants_a_forced_vote)
{
    start_following(2);
    TELL(VOTE, .from = 2, .term = 3, ENDS_AT(9, 2), .force = true);
    ensemble_sync(e, 1);
    assert_true(has_voted_for(2));
}

TEST_F(a_leader_refuses_votes)
{
    start_elected(3, /* learners */ 0);
    TELL(VOTE, .from = 2, .term = 9, ENDS_AT(9, 2));
    assert_false(grants_prevote(9, 9, 2));
    assert_int_equal(status(1).role, RAFT_LEADER);
}

TEST_F(a_newer_term_ends_leadership)
{
    start_elected(3, /* learners */ 0);
    TELL(APPEND_ANSWER, .from = 2, .term = 9, .reject = true);
    assert_int_equal(status(1).role, RAFT_FOLLOWER);
    assert_int_equal(status(1).term, 9);
    assert_int_equal(ensemble_propose(e, 1, "x"), ERR_NOT_LEADER);
}

TEST_F(a_leader_of_an_older_term_is_told_the_newer_one)
{
    start_following(5);
    TELL(HEARTBEAT, .from = 2, .term = 4);
    struct raft_message answer = take(RAFT_MSG_APPEND_ANSWER, 2);
    assert_int_equal(answer.term, 5);
    assert_true(answer.reject);
    assert_int_equal(status(1).leader, 3);
}

TEST_F(a_candidate_follows_the_leader_of_its_own_term)
{
    start_follower(NO_ENTRIES);
    become_candidate(2);
    TELL(HEARTBEAT, .from = 3, .term = 2);
    assert_int_equal(status(1).role, RAFT_FOLLOWER);
    assert_int_equal(status(1).leader, 3);
    assert_int_equal(status(1).vote, 1); /* A node never withdraws its vote. */
}

TEST_F(a_second_leader_of_the_same_term_is_refused)
{
    start_following(5);
    assert_int_equal(SEND(HEARTBEAT, .from = 2, .to = 1, .term = 5), ERR_MALFORMED);
    assert_int_equal(status(1).leader, 3);
}

TEST_F(a_leader_without_a_majority_steps_down)
{
    start_elected(5, /* learners */ 0);
    ensemble_crash(e, 4, 0);
    ensemble_crash(e, 5, 0);
    for (size_t i = 0; i < 40; i++) {
        timeouts(1, 1);
        assert_int_equal(status(1).role, RAFT_LEADER);
    }
    ensemble_crash(e, 3, 0);
    uint64_t begin_ms = e->now_ms;
    while (status(1).role == RAFT_LEADER) {
        /* A pre-vote from node 3 must not count as contact with that member, because it may come from a new replica
         * that only has the member's id. */
        TELL(PREVOTE, .from = 3, .term = 3, ENDS_AT(1, 1));
        timeouts(1, 1);
        assert_true(e->now_ms - begin_ms <= 700);
    }
    assert_true(e->now_ms - begin_ms >= 500);
    assert_int_equal(status(1).term, 2);
}

TEST_F(a_leader_that_sends_but_never_receives_is_replaced)
{
    start_elected(3, /* learners */ 0);
    for (size_t ms = 0; status(2).role != RAFT_LEADER && status(3).role != RAFT_LEADER; ms += 10) {
        assert_true(ms < 5000);
        ensemble_advance(e, 10);
        run_with_loss(/* from */ 0, /* to */ 1, 20);
    }
}

TEST_F(a_follower_that_does_not_hear_the_leader_does_not_disturb_it)
{
    start_elected(3, /* learners */ 0);
    for (size_t i = 0; i < 500; i++) {
        ensemble_advance(e, 10);
        run_with_loss(/* from */ 1, /* to */ 3, 40);
        assert_int_equal(status(1).role, RAFT_LEADER);
    }
    assert_int_equal(status(1).term, 2);
    assert_int_not_equal(status(3).role, RAFT_LEADER);
}

TEST_F(one_of_two_simultaneous_candidates_yields_without_wasting_a_term)
{
    start_nodes(3, /* learners */ 0, /* seed */ 1);
    ensemble_crash(e, 1, 0);
    ensemble_advance(e, 1000);
    assert_int_equal(status(2).role, RAFT_PRE_CANDIDATE);
    assert_int_equal(status(3).role, RAFT_PRE_CANDIDATE);
    ensemble_settle(e);
    assert_int_equal(status(3).role, RAFT_LEADER);
    assert_int_equal(status(2).role, RAFT_FOLLOWER);
    assert_int_equal(status(3).term, 2);
}

TEST_F(a_split_vote_is_tried_again_soon)
{
    start_following(2);
    ensemble_closed(e, 1, 3);
    become_candidate(3);
    /* Node 3 is gone and node 2 has voted for itself, so no other answer can come. */
    TELL(VOTE_ANSWER, .from = 2, .term = 3, .reject = true);
    assert_int_equal(status(1).role, RAFT_FOLLOWER);
    assert_true(e->node[1].deadline_ms - e->now_ms <= 40);
}

TEST_F(a_vote_counts_once_and_only_from_a_member_in_the_same_term)
{
    start_nodes(5, /* learners */ 0, /* seed */ 1);
    play_the_others();
    ensemble_timeout(e, 1);
    TELL(PREVOTE_ANSWER, .from = 2, .term = 2);
    TELL(PREVOTE_ANSWER, .from = 3, .term = 2);
    ensemble_sync(e, 1);
    assert_int_equal(status(1).role, RAFT_CANDIDATE);
    TELL(VOTE_ANSWER, .from = 2, .term = 2);
    TELL(VOTE_ANSWER, .from = 2, .term = 2);
    TELL(VOTE_ANSWER, .from = 3, .term = 1);
    TELL(VOTE_ANSWER, .from = 9, .term = 2);
    assert_int_equal(status(1).role, RAFT_CANDIDATE);
    TELL(VOTE_ANSWER, .from = 3, .term = 2);
    assert_int_equal(status(1).role, RAFT_LEADER);
}

TEST_F(a_learner_never_campaigns_but_votes)
{
    start_nodes(3, /* learners */ 1, /* seed */ 1);
    tick_after(3, 5000);
    assert_int_equal(status(3).role, RAFT_FOLLOWER);
    ensemble_crash(e, 2, 0);
    timeouts(1, 1); /* Two of three nodes are up, but the learner's vote does not count. */
    assert_int_equal(status(1).role, RAFT_PRE_CANDIDATE);
    assert_ok(SEND(VOTE, .from = 1, .to = 3, .term = 9, ENDS_AT(9, 8)));
    ensemble_sync(e, 3);
    assert_true(has_voted_for(1)); /* A learner may already be a voter and not know it. */
}

TEST_F(a_node_that_was_stalled_does_not_time_out_at_once)
{
    start_elected(3, /* learners */ 0);
    ensemble_wait(e, 5000);
    for (uint64_t id = 2; id >= 1; id--) {
        assert_ok(ensemble_step(e, id, RAFT_EVENT(STALLED)));
        ensemble_tick(e, id);
    }
    assert_int_equal(status(2).role, RAFT_FOLLOWER);
    assert_int_equal(status(1).role, RAFT_LEADER);
}

TEST_F(each_election_has_its_own_random_timeout)
{
    uint64_t least = UINT64_MAX;
    uint64_t most = 0;

    for (uint64_t seed = 0; seed < 200; seed++) {
        start_nodes(3, /* learners */ 0, seed);
        uint64_t timeout_ms = e->node[1].deadline_ms - e->now_ms;
        least = timeout_ms < least ? timeout_ms : least;
        most = timeout_ms > most ? timeout_ms : most;
    }
    assert_in_range(least, 300, 319);
    assert_in_range(most, 581, 600);
}

TEST_F(a_leader_hands_over_once_the_voter_has_all_entries)
{
    start_elected(3, /* learners */ 0);
    propose();
    assert_ok(ensemble_step(e, 1, RAFT_EVENT(TRANSFER, .peer = 2)));
    assert_null(PACKET(TRANSFER, 2));
    assert_int_equal(ensemble_propose(e, 1, "y"), ERR_LIMIT);
    ensemble_settle(e);
    assert_int_equal(status(2).role, RAFT_LEADER);
    assert_int_equal(status(2).term, 3);
}

TEST_F(a_leader_abandons_a_handover_to_a_node_that_is_down)
{
    start_elected(3, /* learners */ 0);
    ensemble_crash(e, 2, 0);
    assert_ok(ensemble_step(e, 1, RAFT_EVENT(TRANSFER, .peer = 2)));
    timeouts(1, 13);
    assert_int_equal(status(1).role, RAFT_LEADER);
    propose();
}
