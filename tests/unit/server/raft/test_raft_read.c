/* SPDX-License-Identifier: Apache-2.0
 *
 * The rules of linearizable reads: dissertation 6.4; docs/internals/consensus.md, "Reads".
 */
#include "tests/lib/raft_steps.h"

static void answer_round(uint64_t from, uint64_t round)
{
    TELL(HEARTBEAT_ANSWER, .from = from, .term = status(1).term, .context = round);
}

static uint64_t newest_round(void)
{
    uint64_t round = 0;

    for (const struct ensemble_packet *p = e->packets; p != NULL; p = p->next) {
        if (p->message.type == RAFT_MSG_HEARTBEAT && p->message.context > round) {
            round = p->message.context;
        }
    }
    return round;
}

/* Returns the finished reads of a node as text: the index of each confirmed read, or the name of its error. */
static const char *reads_of(uint64_t id)
{
    const char *text = "";

    for (size_t i = 0; i < e->node[id].read_count; i++) {
        const struct raft_read *read = &e->node[id].reads[i];
        text = formatted("%s%s%s", text, i > 0 ? " " : "",
                         read->err == ERR_OK ? formatted("%ju", (uintmax_t)read->index)
                                             : err_name(read->err));
    }
    return text;
}

TEST_F(a_read_waits_for_a_round_that_began_after_it)
{
    start_leader(3);
    ensemble_timeout(e, 1);
    uint64_t before = newest_round();
    assert_ok(ensemble_read(e, 1, 7));
    answer_round(2, before);
    assert_string_equal(reads_of(1), "");
    assert_true(newest_round() > before);
    answer_round(2, newest_round());
    assert_string_equal(reads_of(1), "2");
    assert_int_equal(e->node[1].reads[0].context, 7);
}

TEST_F(a_round_needs_a_majority)
{
    start_leader(5);
    assert_ok(ensemble_read(e, 1, 7));
    uint64_t round = newest_round();
    answer_round(2, round);
    answer_round(2, round);
    assert_string_equal(reads_of(1), "");
    answer_round(3, round);
    assert_string_equal(reads_of(1), "2");
}

TEST_F(one_round_serves_all_waiting_reads)
{
    start_leader(3);
    assert_ok(ensemble_read(e, 1, 1));
    uint64_t first = newest_round();
    for (uint64_t i = 2; i <= 100; i++) {
        assert_ok(ensemble_read(e, 1, i));
    }
    assert_int_equal(newest_round(), first);
    answer_round(2, first);
    assert_int_equal(e->node[1].read_count, 1);
    assert_int_equal(newest_round(), first + 1);
    answer_round(3, first + 1);
    assert_int_equal(e->node[1].read_count, 100);
}

TEST_F(the_next_heartbeat_replaces_a_lost_round)
{
    start_leader(3);
    assert_ok(ensemble_read(e, 1, 7));
    drop_packets();
    ensemble_timeout(e, 1);
    answer_round(2, newest_round());
    assert_string_equal(reads_of(1), "2");
}

TEST_F(reads_wait_until_the_no_op_of_the_term_is_committed)
{
    start_follower(NO_ENTRIES);
    become_leader(2);
    assert_ok(ensemble_read(e, 1, 7));
    answer_round(2, newest_round());
    answer_round(3, newest_round());
    assert_string_equal(reads_of(1), "");
    ensemble_sync(e, 1);
    TELL(APPEND_ANSWER, .from = 2, .term = 2, .log_index = 2);
    answer_round(2, newest_round());
    assert_string_equal(reads_of(1), "2");
}

TEST_F(a_leader_that_was_replaced_confirms_no_read)
{
    start_elected(3, /* learners */ 0);
    ensemble_wait(e, 500);
    lose_leader(2, 3);
    ensemble_timeout(e, 2);
    run_with_loss(/* from */ 0, /* to */ 1, 100);
    assert_int_equal(status(2).role, RAFT_LEADER);
    assert_ok(ensemble_propose(e, 2, "new"));
    assert_int_equal(status(1).role, RAFT_LEADER);
    assert_ok(ensemble_read(e, 1, 7));
    ensemble_settle(e);
    assert_string_equal(reads_of(1), "NO_LEADER");
}

TEST_F(a_single_member_confirms_reads_at_once)
{
    start_elected(1, /* learners */ 0);
    assert_ok(ensemble_read(e, 1, 7));
    assert_string_equal(reads_of(1), "2");
}

TEST_F(followers_and_learners_ask_the_leader)
{
    start_elected(3, /* learners */ 1);
    propose_and_settle(1);
    for (uint64_t id = 2; id <= 3; id++) {
        assert_ok(ensemble_read(e, id, 7));
        ensemble_settle(e);
        assert_string_equal(reads_of(id), "3");
    }
}

TEST_F(reads_of_a_follower_share_a_request)
{
    start_elected(3, /* learners */ 0);
    for (uint64_t i = 0; i < 50; i++) {
        assert_ok(ensemble_step_only(e, 2, RAFT_EVENT(READ, .context = i)));
    }
    ensemble_iteration(e, 2);
    assert_int_equal(count_packets(RAFT_MSG_READ_INDEX, 1), 1);
    ensemble_settle(e);
    assert_int_equal(e->node[2].read_count, 50);
}

TEST_F(a_lost_request_is_sent_again)
{
    start_elected(3, /* learners */ 0);
    assert_ok(ensemble_read(e, 2, 7));
    drop_packets();
    ensemble_timeout(e, 2);
    assert_non_null(PACKET(READ_INDEX, 1));
    ensemble_settle(e);
    assert_string_equal(reads_of(2), "2");
}

TEST_F(an_answer_from_before_a_restart_confirms_nothing)
{
    for (uint64_t seed = 0; seed < 20; seed++) {
        start_nodes(3, /* learners */ 0, seed);
        ensemble_elect(e, 1);
        assert_ok(ensemble_read(e, 2, 7));
        while (PACKET(READ_INDEX_ANSWER, 2) == NULL) {
            ensemble_deliver(e, e->packets);
        }
        struct raft_message old = PACKET(READ_INDEX_ANSWER, 2)->message;
        drop_packets();
        ensemble_crash(e, 2, 0);
        ensemble_start(e, 2, 1);
        propose_and_settle(1);
        timeouts(1, 1);
        assert_ok(ensemble_read(e, 2, 8));
        assert_ok(ensemble_message(e, old));
        assert_string_equal(reads_of(2), "");
        ensemble_settle(e);
        assert_string_equal(reads_of(2), "3");
    }
}

TEST_F(reads_fail_when_the_leader_changes)
{
    start_elected(3, /* learners */ 0);
    assert_ok(ensemble_read(e, 2, 7));
    assert_ok(SEND(HEARTBEAT, .from = 3, .to = 2, .term = 9));
    assert_string_equal(reads_of(2), "NO_LEADER");
}

TEST_F(a_read_waits_for_a_leader_for_one_election_timeout)
{
    start_nodes(3, /* learners */ 0, /* seed */ 1);
    assert_ok(ensemble_read(e, 2, 7));
    ensemble_elect(e, 1);
    assert_string_equal(reads_of(2), "2");

    ensemble_crash(e, 1, 0);
    ensemble_crash(e, 3, 0);
    ensemble_closed(e, 2, 1);
    ensemble_timeout(e, 2);
    assert_ok(ensemble_read(e, 2, 8));
    tick_after(2, 599);
    assert_string_equal(reads_of(2), "2");
    assert_true(e->node[2].deadline_ms <= e->now_ms + 1);
    tick_after(2, 1);
    assert_string_equal(reads_of(2), "2 NO_LEADER");
}

TEST_F(the_number_of_waiting_reads_is_limited)
{
    start_nodes(3, /* learners */ 0, /* seed */ 1);
    for (uint64_t i = 0; i < READS_WAITING_MAX; i++) {
        assert_ok(ensemble_step_only(e, 2, RAFT_EVENT(READ, .context = i)));
    }
    assert_int_equal(ensemble_step_only(e, 2, RAFT_EVENT(READ)), ERR_LIMIT);
}
