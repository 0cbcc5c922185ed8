/* SPDX-License-Identifier: Apache-2.0
 *
 * The rules of elections: dissertation 3.4, 3.6.1, 4.2.3, 6.2, 9.6; docs/consensus.md,
 * "Terms and votes" and "Elections". In most tests node 1 is real and the test speaks for the
 * others.
 */
#include "tests/lib/raft_ensemble.h"
#include "tests/lib/test.h"

/* Runs only node 1 of three; the test plays the others. */
static struct ensemble *alone(void)
{
    struct ensemble *e = ensemble_new(3, 0, 1);

    e->by_hand = true;
    ensemble_crash(e, 2, 0);
    ensemble_crash(e, 3, 0);
    return e;
}

static enum raft_role role(const struct ensemble *e, uint64_t id)
{
    return ensemble_status(e, id).role;
}

static uint64_t term(const struct ensemble *e, uint64_t id)
{
    return ensemble_status(e, id).term;
}

static void tell(struct ensemble *e, struct raft_message message)
{
    message.to = 1;
    assert_int_equal(ensemble_message(e, message), ERR_OK);
}

static void hear_leader(struct ensemble *e, uint64_t from, uint64_t of_term)
{
    tell(e, (struct raft_message){.type = RAFT_MSG_HEARTBEAT, .from = from, .term = of_term});
}

static void closed(struct ensemble *e, uint64_t id, uint64_t peer)
{
    assert_int_equal(
        ensemble_step(e, id, (struct raft_event){.type = RAFT_EV_PEER_CLOSED, .peer = peer}),
        ERR_OK);
}

/* Removes and returns the oldest packet of this type for `to`. Fails if there is none. */
static struct raft_message take(struct ensemble *e, enum raft_message_type type, uint64_t to)
{
    struct ensemble_packet *packet = ensemble_find(e, type, to);
    struct raft_message message = {.to = to};

    if (packet == NULL) {
        fail_msg("no %s to %d", ensemble_message_name(type), (int)to);
        return message;
    }
    message = packet->message;
    message.entries = NULL;
    ensemble_drop(e, packet);
    return message;
}

static bool is_granted(struct ensemble *e, enum raft_message_type type, uint64_t to)
{
    return !take(e, type, to).reject;
}

TEST(a_prevote_raises_no_term)
{
    struct ensemble *e = alone();

    for (size_t i = 0; i < 20; i++) {
        ensemble_timeout(e, 1);
        assert_int_equal(role(e, 1), RAFT_PRE_CANDIDATE);
    }
    assert_int_equal(term(e, 1), 1);
    assert_null(e->node[1].saves);
    ensemble_free(e);
}

TEST(a_node_that_is_asked_for_a_prevote_keeps_its_term)
{
    struct ensemble *e = alone();

    tell(e, (struct raft_message){
                .type = RAFT_MSG_PREVOTE, .from = 2, .term = 9, .log_index = 1, .log_term = 1});
    assert_int_equal(term(e, 1), 1);
    assert_true(is_granted(e, RAFT_MSG_PREVOTE_ANSWER, 2));
    assert_null(e->node[1].saves);
    ensemble_free(e);
}

TEST(a_prevote_for_a_term_that_has_begun_is_refused)
{
    struct ensemble *e = alone();
    struct raft_message ask = {
        .type = RAFT_MSG_PREVOTE, .from = 2, .term = 1, .log_index = 9, .log_term = 1};

    tell(e, ask);
    struct raft_message answer = take(e, RAFT_MSG_PREVOTE_ANSWER, 2);
    assert_true(answer.reject);
    assert_int_equal(answer.term, 1);
    ensemble_free(e);
}

TEST(a_campaign_begins_only_after_a_majority_said_it_would_vote)
{
    struct ensemble *e = alone();
    struct raft_message yes = {.type = RAFT_MSG_PREVOTE_ANSWER, .from = 2, .term = 2};

    ensemble_timeout(e, 1);
    assert_null(ensemble_find(e, RAFT_MSG_VOTE, 0));
    yes.term = 3; /* an answer about another term */
    tell(e, yes);
    assert_int_equal(role(e, 1), RAFT_PRE_CANDIDATE);
    yes.term = 2;
    tell(e, yes);
    assert_int_equal(role(e, 1), RAFT_CANDIDATE);
    assert_int_equal(term(e, 1), 2);
    ensemble_free(e);
}

TEST(no_message_carries_a_term_that_is_not_durable)
{
    struct ensemble *e = alone();

    ensemble_timeout(e, 1);
    tell(e, (struct raft_message){.type = RAFT_MSG_PREVOTE_ANSWER, .from = 2, .term = 2});
    assert_null(ensemble_find(e, RAFT_MSG_VOTE, 0));
    ensemble_sync(e, 1);
    assert_int_equal(take(e, RAFT_MSG_VOTE, 2).term, 2);
    /* A follower's answer also waits until its term is durable. */
    tell(e, (struct raft_message){
                .type = RAFT_MSG_VOTE, .from = 2, .term = 5, .log_index = 1, .log_term = 1});
    assert_null(ensemble_find(e, RAFT_MSG_VOTE_ANSWER, 2));
    ensemble_sync(e, 1);
    assert_int_equal(e->node[1].term, 5);
    assert_int_equal(e->node[1].vote, 2);
    assert_true(is_granted(e, RAFT_MSG_VOTE_ANSWER, 2));
    ensemble_free(e);
}

TEST(messages_of_a_term_that_ended_before_it_was_durable_are_not_sent)
{
    struct ensemble *e = alone();

    tell(e, (struct raft_message){
                .type = RAFT_MSG_VOTE, .from = 2, .term = 5, .log_index = 1, .log_term = 1});
    tell(e, (struct raft_message){
                .type = RAFT_MSG_VOTE, .from = 3, .term = 6, .log_index = 1, .log_term = 1});
    ensemble_sync(e, 1);
    assert_null(ensemble_find(e, RAFT_MSG_VOTE_ANSWER, 2));
    assert_true(is_granted(e, RAFT_MSG_VOTE_ANSWER, 3));
    ensemble_free(e);
}

TEST(only_one_record_is_being_saved_at_a_time)
{
    struct ensemble *e = alone();

    hear_leader(e, 3, 5);
    tell(e, (struct raft_message){.type = RAFT_MSG_VOTE,
                                  .from = 2,
                                  .term = 6,
                                  .log_index = 1,
                                  .log_term = 1,
                                  .force = true});
    assert_non_null(e->node[1].saves);
    assert_null(e->node[1].saves->next);
    assert_true(ensemble_sync_one(e, 1));
    assert_null(ensemble_find(e, RAFT_MSG_VOTE_ANSWER, 2));
    assert_true(ensemble_sync_one(e, 1));
    assert_true(is_granted(e, RAFT_MSG_VOTE_ANSWER, 2));
    ensemble_free(e);
}

TEST(a_replica_votes_once_a_term)
{
    struct ensemble *e = alone();
    struct raft_message ask = {
        .type = RAFT_MSG_VOTE, .from = 2, .term = 5, .log_index = 1, .log_term = 1};

    tell(e, ask);
    ensemble_sync(e, 1);
    assert_true(is_granted(e, RAFT_MSG_VOTE_ANSWER, 2));
    ask.from = 3;
    tell(e, ask);
    assert_false(is_granted(e, RAFT_MSG_VOTE_ANSWER, 3));
    ask.from = 2; /* node 2 asks again, as if the answer was lost */
    tell(e, ask);
    assert_true(is_granted(e, RAFT_MSG_VOTE_ANSWER, 2));
    ensemble_free(e);
}

TEST(a_vote_survives_a_crash)
{
    struct ensemble *e = alone();
    struct raft_message ask = {
        .type = RAFT_MSG_VOTE, .from = 2, .term = 5, .log_index = 1, .log_term = 1};

    tell(e, ask);
    ensemble_sync(e, 1);
    ensemble_crash(e, 1, 0);
    ensemble_start(e, 1, 1);
    ensemble_drop_all(e, 0, 0);
    ask.from = 3;
    tell(e, ask);
    assert_false(is_granted(e, RAFT_MSG_VOTE_ANSWER, 3));
    assert_int_equal(ensemble_status(e, 1).vote, 2);
    ensemble_free(e);
}

TEST(an_entry_newer_than_the_record_brings_its_term)
{
    struct ensemble *e = alone();

    ensemble_crash(e, 1, 0);
    ensemble_disk_add(e, 1, 7, "x");
    e->node[1].term = 5;
    e->node[1].vote = 2;
    ensemble_start(e, 1, 1);
    assert_int_equal(term(e, 1), 7);
    assert_int_equal(ensemble_status(e, 1).vote, 0);
    ensemble_free(e);
}

TEST(a_log_that_is_behind_gets_no_vote)
{
    static const struct {
        uint64_t log_index;
        uint64_t log_term;
        bool granted;
    } cases[] = {{9, 2, false}, {3, 3, true}, {2, 3, false}, {4, 3, true}, {1, 4, true}};

    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct ensemble *e = alone();
        ensemble_crash(e, 1, 0);
        ensemble_disk_add(e, 1, 3, "a");
        ensemble_disk_add(e, 1, 3, "b");
        ensemble_start(e, 1, 1);
        tell(e, (struct raft_message){.type = RAFT_MSG_PREVOTE,
                                      .from = 2,
                                      .term = 9,
                                      .log_index = cases[i].log_index,
                                      .log_term = cases[i].log_term});
        assert_int_equal(is_granted(e, RAFT_MSG_PREVOTE_ANSWER, 2), cases[i].granted);
        tell(e, (struct raft_message){.type = RAFT_MSG_VOTE,
                                      .from = 2,
                                      .term = 9,
                                      .log_index = cases[i].log_index,
                                      .log_term = cases[i].log_term});
        ensemble_sync(e, 1);
        assert_int_equal(is_granted(e, RAFT_MSG_VOTE_ANSWER, 2), cases[i].granted);
        ensemble_free(e);
    }
}

/* Appends entries of term 2 that are in memory only. */
static void append_unsynced(struct ensemble *e)
{
    struct raft_entry *entry = raft_entry_new(RAFT_ENTRY_COMMAND, "x", 1);

    hear_leader(e, 3, 2);
    ensemble_sync(e, 1);
    entry->index = 2;
    entry->term = 2;
    tell(e, (struct raft_message){.type = RAFT_MSG_APPEND,
                                  .from = 3,
                                  .term = 2,
                                  .log_index = 1,
                                  .log_term = 1,
                                  .entries = &entry,
                                  .entry_count = 1});
    raft_entry_unref(entry);
    assert_int_equal(ensemble_status(e, 1).last_index, 2);
    assert_int_equal(ensemble_status(e, 1).durable_index, 1);
}

TEST(a_node_does_not_campaign_with_entries_that_are_not_durable)
{
    struct ensemble *e = alone();

    append_unsynced(e);
    ensemble_drop_all(e, 0, 0);
    ensemble_wait(e, 1000);
    ensemble_tick(e, 1);
    assert_int_equal(role(e, 1), RAFT_FOLLOWER);
    ensemble_sync(e, 1); /* once they are durable, it campaigns at once */
    assert_int_equal(role(e, 1), RAFT_PRE_CANDIDATE);
    assert_int_equal(take(e, RAFT_MSG_PREVOTE, 2).log_index, 2);
    ensemble_free(e);
}

TEST(a_voter_compares_with_the_durable_end_of_its_log)
{
    struct ensemble *e = alone();

    append_unsynced(e);
    closed(e, 1, 3);
    tell(e, (struct raft_message){
                .type = RAFT_MSG_PREVOTE, .from = 2, .term = 3, .log_index = 1, .log_term = 1});
    assert_true(is_granted(e, RAFT_MSG_PREVOTE_ANSWER, 2));
    ensemble_sync(e, 1);
    tell(e, (struct raft_message){
                .type = RAFT_MSG_PREVOTE, .from = 2, .term = 3, .log_index = 1, .log_term = 1});
    assert_false(is_granted(e, RAFT_MSG_PREVOTE_ANSWER, 2));
    ensemble_free(e);
}

TEST(the_vote_of_a_node_for_itself_counts_when_it_is_durable)
{
    struct ensemble *e = ensemble_new(1, 0, 1);

    ensemble_timeout(e, 1);
    assert_int_equal(role(e, 1), RAFT_CANDIDATE);
    assert_true(ensemble_sync_one(e, 1));
    assert_int_equal(role(e, 1), RAFT_LEADER);
    ensemble_free(e);
}

TEST(a_single_member_elects_itself_without_waiting)
{
    struct ensemble *e = ensemble_new(1, 0, 1);
    uint64_t begin_ms = e->now_ms;

    ensemble_elect(e, 1);
    assert_int_equal(e->now_ms, begin_ms);
    assert_true(ensemble_status(e, 1).leader_ready);
    assert_int_equal(ensemble_propose(e, 1, "x"), ERR_OK);
    ensemble_settle(e);
    assert_int_equal(ensemble_status(e, 1).applied_index, 3);
    ensemble_free(e);
}

TEST(a_node_that_hears_its_leader_refuses_votes)
{
    struct ensemble *e = alone();
    struct raft_message ask = {
        .type = RAFT_MSG_VOTE, .from = 2, .term = 5, .log_index = 9, .log_term = 2};

    hear_leader(e, 3, 2);
    ensemble_sync(e, 1);
    ensemble_wait(e, 299);
    ask.type = RAFT_MSG_PREVOTE;
    tell(e, ask);
    assert_false(is_granted(e, RAFT_MSG_PREVOTE_ANSWER, 2));
    ask.type = RAFT_MSG_VOTE;
    tell(e, ask);
    assert_int_equal(term(e, 1), 2);
    assert_null(ensemble_find(e, RAFT_MSG_VOTE_ANSWER, 2));
    ensemble_wait(e, 1);
    ask.type = RAFT_MSG_PREVOTE;
    tell(e, ask);
    assert_true(is_granted(e, RAFT_MSG_PREVOTE_ANSWER, 2));
    ensemble_free(e);
}

TEST(a_node_that_lost_the_connection_to_its_leader_grants_votes)
{
    struct ensemble *e = alone();
    struct raft_message ask = {
        .type = RAFT_MSG_PREVOTE, .from = 2, .term = 5, .log_index = 9, .log_term = 2};

    hear_leader(e, 3, 2);
    ensemble_sync(e, 1);
    closed(e, 1, 2); /* not the leader's connection */
    tell(e, ask);
    assert_false(is_granted(e, RAFT_MSG_PREVOTE_ANSWER, 2));
    closed(e, 1, 3);
    tell(e, ask);
    assert_true(is_granted(e, RAFT_MSG_PREVOTE_ANSWER, 2));
    hear_leader(e, 3, 2); /* the leader was only briefly away */
    tell(e, ask);
    assert_false(is_granted(e, RAFT_MSG_PREVOTE_ANSWER, 2));
    ensemble_free(e);
}

TEST(a_broken_connection_of_the_leader_starts_a_prevote_within_30_ms)
{
    for (uint64_t seed = 0; seed < 50; seed++) {
        struct ensemble *e = ensemble_new(3, 0, seed);
        ensemble_elect(e, 1);
        closed(e, 2, 1);
        assert_in_range(e->node[2].deadline_ms, e->now_ms, e->now_ms + 30);
        ensemble_timeout(e, 2);
        assert_int_equal(role(e, 2), RAFT_PRE_CANDIDATE);
        ensemble_free(e);
    }
}

TEST(a_forced_vote_is_given_although_the_leader_is_heard)
{
    struct ensemble *e = alone();

    hear_leader(e, 3, 2);
    tell(e, (struct raft_message){.type = RAFT_MSG_VOTE,
                                  .from = 2,
                                  .term = 3,
                                  .log_index = 9,
                                  .log_term = 2,
                                  .force = true});
    ensemble_sync(e, 1);
    assert_true(is_granted(e, RAFT_MSG_VOTE_ANSWER, 2));
    ensemble_free(e);
}

TEST(a_leader_refuses_votes)
{
    struct ensemble *e = ensemble_new(3, 0, 1);

    ensemble_elect(e, 1);
    tell(e, (struct raft_message){
                .type = RAFT_MSG_VOTE, .from = 2, .term = 9, .log_index = 9, .log_term = 2});
    tell(e, (struct raft_message){
                .type = RAFT_MSG_PREVOTE, .from = 2, .term = 9, .log_index = 9, .log_term = 2});
    assert_int_equal(role(e, 1), RAFT_LEADER);
    assert_false(is_granted(e, RAFT_MSG_PREVOTE_ANSWER, 2));
    ensemble_free(e);
}

TEST(a_newer_term_ends_leadership)
{
    struct ensemble *e = ensemble_new(3, 0, 1);

    ensemble_elect(e, 1);
    tell(e, (struct raft_message){
                .type = RAFT_MSG_APPEND_ANSWER, .from = 2, .term = 9, .reject = true});
    assert_int_equal(role(e, 1), RAFT_FOLLOWER);
    assert_int_equal(term(e, 1), 9);
    assert_int_equal(ensemble_propose(e, 1, "x"), ERR_NOT_LEADER);
    ensemble_free(e);
}

TEST(a_leader_of_an_older_term_is_told_the_newer_one)
{
    struct ensemble *e = alone();

    hear_leader(e, 3, 5);
    ensemble_sync(e, 1);
    ensemble_drop_all(e, 0, 0);
    hear_leader(e, 2, 4);
    struct raft_message answer = take(e, RAFT_MSG_APPEND_ANSWER, 2);
    assert_int_equal(answer.term, 5);
    assert_true(answer.reject);
    assert_int_equal(ensemble_status(e, 1).leader, 3);
    ensemble_free(e);
}

TEST(a_candidate_obeys_the_leader_of_its_own_term)
{
    struct ensemble *e = alone();

    ensemble_timeout(e, 1);
    tell(e, (struct raft_message){.type = RAFT_MSG_PREVOTE_ANSWER, .from = 2, .term = 2});
    ensemble_sync(e, 1);
    assert_int_equal(role(e, 1), RAFT_CANDIDATE);
    hear_leader(e, 3, 2);
    assert_int_equal(role(e, 1), RAFT_FOLLOWER);
    assert_int_equal(ensemble_status(e, 1).leader, 3);
    assert_int_equal(ensemble_status(e, 1).vote, 1); /* a vote is never taken back */
    ensemble_free(e);
}

TEST(a_second_leader_of_the_same_term_is_refused)
{
    struct ensemble *e = alone();
    struct raft_message other = {.type = RAFT_MSG_HEARTBEAT, .from = 2, .to = 1, .term = 5};

    hear_leader(e, 3, 5);
    assert_int_equal(ensemble_message(e, other), ERR_MALFORMED);
    assert_int_equal(ensemble_status(e, 1).leader, 3);
    ensemble_free(e);
}

TEST(a_leader_without_a_majority_steps_down)
{
    struct ensemble *e = ensemble_new(5, 0, 1);

    ensemble_elect(e, 1);
    ensemble_crash(e, 4, 0);
    ensemble_crash(e, 5, 0);
    for (size_t i = 0; i < 40; i++) { /* three of five are a majority */
        ensemble_timeout(e, 1);
        ensemble_settle(e);
        assert_int_equal(role(e, 1), RAFT_LEADER);
    }
    ensemble_crash(e, 3, 0);
    uint64_t begin_ms = e->now_ms;
    /* A new replica with a member's id may ask for votes before it is a member. */
    const struct raft_message ask = {
        .type = RAFT_MSG_PREVOTE, .from = 3, .to = 1, .term = 3, .log_index = 1, .log_term = 1};
    while (role(e, 1) == RAFT_LEADER) {
        assert_int_equal(ensemble_message(e, ask), ERR_OK);
        ensemble_timeout(e, 1);
        ensemble_settle(e);
        assert_true(e->now_ms - begin_ms <= 700);
    }
    assert_true(e->now_ms - begin_ms >= 500);
    assert_int_equal(term(e, 1), 2);
    ensemble_free(e);
}

TEST(a_leader_that_only_speaks_and_never_hears_is_replaced)
{
    struct ensemble *e = ensemble_new(3, 0, 1);
    uint64_t begin_ms = 0;
    bool replaced = false;

    ensemble_elect(e, 1);
    begin_ms = e->now_ms;
    while (!replaced && e->now_ms - begin_ms < 5000) {
        ensemble_wait(e, 10);
        for (uint64_t id = 1; id <= 3; id++) {
            if (e->now_ms >= e->node[id].deadline_ms) {
                ensemble_tick(e, id);
            }
        }
        for (size_t i = 0; i < 20; i++) {
            ensemble_drop_all(e, 0, 1); /* only messages to node 1 are lost */
            ensemble_sync(e, 1);
            ensemble_sync(e, 2);
            ensemble_sync(e, 3);
            if (e->packets != NULL) {
                ensemble_deliver(e, e->packets);
            }
        }
        replaced = role(e, 2) == RAFT_LEADER || role(e, 3) == RAFT_LEADER;
    }
    assert_true(replaced);
    ensemble_free(e);
}

TEST(a_follower_that_hears_nothing_does_not_disturb)
{
    struct ensemble *e = ensemble_new(3, 0, 1);

    ensemble_elect(e, 1);
    for (size_t i = 0; i < 500; i++) {
        ensemble_wait(e, 10);
        for (uint64_t id = 1; id <= 3; id++) {
            if (e->now_ms >= e->node[id].deadline_ms) {
                ensemble_tick(e, id);
            }
        }
        for (size_t k = 0; k < 40; k++) {
            ensemble_drop_all(e, 1, 3); /* only messages from the leader to node 3 are lost */
            if (e->packets != NULL) {
                ensemble_deliver(e, e->packets);
            }
        }
        assert_int_equal(role(e, 1), RAFT_LEADER);
    }
    assert_int_equal(term(e, 1), 2);
    assert_int_not_equal(role(e, 3), RAFT_LEADER);
    ensemble_free(e);
}

TEST(one_of_two_simultaneous_candidates_steps_back)
{
    struct ensemble *e = ensemble_new(3, 0, 1);

    ensemble_crash(e, 1, 0);
    ensemble_wait(e, 1000);
    ensemble_tick(e, 2);
    ensemble_tick(e, 3);
    assert_int_equal(role(e, 2), RAFT_PRE_CANDIDATE);
    assert_int_equal(role(e, 3), RAFT_PRE_CANDIDATE);
    ensemble_settle(e);
    assert_int_equal(role(e, 3), RAFT_LEADER);
    assert_int_equal(role(e, 2), RAFT_FOLLOWER);
    assert_int_equal(term(e, 3), 2); /* no term was wasted */
    ensemble_free(e);
}

TEST(a_split_vote_is_tried_again_soon)
{
    struct ensemble *e = alone();

    hear_leader(e, 3, 2);
    ensemble_sync(e, 1);
    closed(e, 1, 3);
    ensemble_timeout(e, 1);
    tell(e, (struct raft_message){.type = RAFT_MSG_PREVOTE_ANSWER, .from = 2, .term = 3});
    ensemble_sync(e, 1);
    assert_int_equal(role(e, 1), RAFT_CANDIDATE);
    /* 3 is gone and 2 has voted for itself: no need to wait for more answers. */
    tell(e,
         (struct raft_message){.type = RAFT_MSG_VOTE_ANSWER, .from = 2, .term = 3, .reject = true});
    assert_int_equal(role(e, 1), RAFT_FOLLOWER);
    assert_true(e->node[1].deadline_ms - e->now_ms <= 40);
    ensemble_free(e);
}

TEST(a_vote_counts_once_and_only_for_its_term)
{
    struct ensemble *e = ensemble_new(5, 0, 1);
    struct raft_message yes = {.type = RAFT_MSG_VOTE_ANSWER, .from = 2, .term = 2};

    e->by_hand = true;
    ensemble_timeout(e, 1);
    tell(e, (struct raft_message){.type = RAFT_MSG_PREVOTE_ANSWER, .from = 2, .term = 2});
    tell(e, (struct raft_message){.type = RAFT_MSG_PREVOTE_ANSWER, .from = 3, .term = 2});
    ensemble_sync(e, 1);
    assert_int_equal(role(e, 1), RAFT_CANDIDATE);
    tell(e, yes);
    tell(e, yes); /* doubled by the network */
    yes.from = 3;
    yes.term = 1; /* a vote of an older term */
    tell(e, yes);
    yes.from = 9; /* not a member */
    yes.term = 2;
    tell(e, yes);
    assert_int_equal(role(e, 1), RAFT_CANDIDATE);
    yes.from = 3;
    tell(e, yes);
    assert_int_equal(role(e, 1), RAFT_LEADER);
    ensemble_free(e);
}

TEST(a_learner_never_campaigns_but_votes)
{
    struct ensemble *e = ensemble_new(3, 1, 1);

    ensemble_wait(e, 5000);
    ensemble_tick(e, 3);
    assert_int_equal(role(e, 3), RAFT_FOLLOWER);
    ensemble_crash(e, 2, 0);
    ensemble_timeout(e, 1); /* two of three nodes are up, but the learner's vote does not count */
    ensemble_settle(e);
    assert_int_equal(role(e, 1), RAFT_PRE_CANDIDATE);
    assert_int_equal(ensemble_message(e, (struct raft_message){.type = RAFT_MSG_VOTE,
                                                               .from = 1,
                                                               .to = 3,
                                                               .term = 9,
                                                               .log_index = 9,
                                                               .log_term = 8}),
                     ERR_OK);
    ensemble_sync(e, 3); /* A learner may already be a voter and not know it. */
    assert_true(is_granted(e, RAFT_MSG_VOTE_ANSWER, 1));
    ensemble_free(e);
}

TEST(a_stalled_replica_does_not_campaign_on_old_ticks)
{
    struct ensemble *e = ensemble_new(3, 0, 1);

    ensemble_elect(e, 1);
    ensemble_wait(e, 5000);
    (void)ensemble_step(e, 2, (struct raft_event){.type = RAFT_EV_STALLED});
    ensemble_tick(e, 2);
    assert_int_equal(role(e, 2), RAFT_FOLLOWER);
    (void)ensemble_step(e, 1, (struct raft_event){.type = RAFT_EV_STALLED});
    ensemble_tick(e, 1);
    assert_int_equal(role(e, 1), RAFT_LEADER);
    ensemble_free(e);
}

TEST(each_election_has_its_own_random_timeout)
{
    uint64_t least = UINT64_MAX;
    uint64_t most = 0;

    for (uint64_t seed = 0; seed < 200; seed++) {
        struct ensemble *e = ensemble_new(3, 0, seed);
        uint64_t timeout_ms = e->node[1].deadline_ms - e->now_ms;
        assert_in_range(timeout_ms, 300, 600);
        least = timeout_ms < least ? timeout_ms : least;
        most = timeout_ms > most ? timeout_ms : most;
        ensemble_free(e);
    }
    assert_true(least < 320 && most > 580);
}

TEST(a_leader_hands_over_to_a_voter_that_has_everything)
{
    struct ensemble *e = ensemble_new(3, 0, 1);

    ensemble_elect(e, 1);
    assert_int_equal(ensemble_propose(e, 1, "x"), ERR_OK);
    assert_int_equal(ensemble_step(e, 1, (struct raft_event){.type = RAFT_EV_TRANSFER, .peer = 2}),
                     ERR_OK);
    assert_null(ensemble_find(e, RAFT_MSG_TRANSFER, 2)); /* 2 does not have x yet */
    assert_int_equal(ensemble_propose(e, 1, "y"), ERR_LIMIT);
    ensemble_settle(e);
    assert_int_equal(role(e, 2), RAFT_LEADER);
    assert_int_equal(term(e, 2), 3);
    ensemble_free(e);
}

TEST(a_handover_that_does_not_happen_is_abandoned)
{
    struct ensemble *e = ensemble_new(3, 0, 1);

    ensemble_elect(e, 1);
    ensemble_crash(e, 2, 0);
    assert_int_equal(ensemble_step(e, 1, (struct raft_event){.type = RAFT_EV_TRANSFER, .peer = 2}),
                     ERR_OK);
    for (size_t i = 0; i < 13; i++) {
        ensemble_timeout(e, 1);
        ensemble_settle(e);
    }
    assert_int_equal(role(e, 1), RAFT_LEADER);
    assert_int_equal(ensemble_propose(e, 1, "y"), ERR_OK);
    ensemble_free(e);
}
