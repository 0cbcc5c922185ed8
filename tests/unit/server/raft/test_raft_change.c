/* SPDX-License-Identifier: Apache-2.0
 *
 * Changes of the members, and snapshots: dissertation 4; docs/internals/consensus.md, "Members" and "Snapshots".
 *
 * A set of nodes is written as a string of their ids: "145" is nodes 1, 4 and 5.
 */
#include "tests/lib/raft_steps.h"

static bool has(const char *set, uint64_t id)
{
    return strchr(set, '0' + (int)id) != NULL;
}

/* Asks node 1 to make exactly these nodes voters. */
static enum err change_voters(const char *voters)
{
    struct raft_members wanted = ensemble_members(e->count);

    for (size_t i = 0; i < wanted.count; i++) {
        wanted.member[i].voter = has(voters, i + 1);
    }
    return ensemble_change(e, 1, &wanted);
}

static void remove_member(uint64_t id)
{
    struct raft_members wanted = *members_of(1);

    ensemble_members_remove(&wanted, id - 1);
    assert_ok(ensemble_change(e, 1, &wanted));
}

/* Nodes 1 to 3 are voters. Node 1 leads and has begun to change the voters, but no other node has heard of it. */
static void begin_change(size_t count, const char *voters)
{
    start_elected(count, /* learners */ count - 3);
    assert_ok(change_voters(voters));
    assert_true(raft_members_is_joint(members_of(1)));
}

/* All nodes save the joint members, but node 1 dies before it learns that, so no node has committed them. */
static void kill_leader_before_commit(void)
{
    while (PACKET(APPEND, 0) != NULL) {
        ensemble_deliver(e, PACKET(APPEND, 0));
    }
    for (uint64_t id = 2; id <= e->count; id++) {
        ensemble_sync(e, id);
        assert_true(raft_members_is_joint(members_of(id)));
    }
    ensemble_crash(e, 1, SIZE_MAX);
    drop_packets();
    lose_leader(2, e->count);
    ensemble_wait(e, 700);
}

/* Delivers and syncs among the nodes of the set only. */
static void settle_among(const char *set)
{
    for (size_t i = 0; i < 200; i++) {
        for (uint64_t id = 1; id <= e->count; id++) {
            if (has(set, id)) {
                ensemble_sync(e, id);
            }
        }
        struct ensemble_packet *p = e->packets;
        if (p != NULL && has(set, p->message.from) && has(set, p->message.to)) {
            ensemble_deliver(e, p);
        } else if (p != NULL) {
            ensemble_drop(e, p);
        }
    }
}

static void heartbeats(size_t count)
{
    for (size_t i = 0; i < count; i++) {
        tick_after(1, 50);
        ensemble_settle(e);
    }
}

static void campaign_until_elected(uint64_t id)
{
    for (size_t i = 0; status(id).role != RAFT_LEADER; i++) {
        assert_true(i < 5);
        timeouts(id, 1);
    }
}

/* Node 4 must not win with the votes of the set, but must win with those of all nodes. */
static void expect_no_majority_for_node_4(const char *set)
{
    ensemble_timeout(e, 4);
    settle_among(set);
    assert_int_not_equal(status(4).role, RAFT_LEADER);
    campaign_until_elected(4);
}

TEST_F(joint_members_commit_only_with_both_majorities)
{
    begin_change(5, "145");
    settle_among("123");
    assert_int_equal(status(1).commit_index, 2);
    begin_change(5, "145");
    settle_among("145");
    assert_int_equal(status(1).commit_index, 2);
    heartbeats(20);
    assert_true(status(1).commit_index > 2);
    assert_false(raft_members_is_joint(members_of(1)));
}

TEST_F(a_former_voter_neither_campaigns_nor_counts_in_elections)
{
    begin_change(5, "145");
    ensemble_settle(e);
    ensemble_crash(e, 1, SIZE_MAX);
    lose_leader(4, 5);
    tick_after(2, 700);
    assert_int_equal(status(2).role, RAFT_FOLLOWER);
    expect_no_majority_for_node_4("234");
}

TEST_F(joint_members_elect_only_with_both_majorities)
{
    begin_change(5, "145");
    kill_leader_before_commit();
    expect_no_majority_for_node_4("245");
}

TEST_F(the_next_leader_finishes_a_change)
{
    begin_change(4, "1234");
    kill_leader_before_commit();
    campaign_until_elected(2);
    for (uint64_t id = 2; id <= 4; id++) {
        assert_false(raft_members_is_joint(members_of(id)));
        assert_true(members_of(id)->member[3].voter);
    }
}

TEST_F(a_learner_is_a_voter_as_soon_as_the_change_is_in_the_log)
{
    begin_change(4, "1234");
    assert_true(members_of(1)->member[3].voter);
    assert_int_equal(change_voters("1234"), ERR_LIMIT); /* Only one change runs at a time. */
    ensemble_settle(e);
    for (uint64_t id = 1; id <= 4; id++) {
        assert_true(members_of(id)->member[3].voter);
    }
    ensemble_crash(e, 2, 0);
    propose_and_settle(1);
    assert_int_equal(status(1).commit_index, 5);
    ensemble_crash(e, 4, 0); /* Two of four are no majority. */
    propose_and_settle(1);
    assert_int_equal(status(1).commit_index, 5);
}

TEST_F(members_change_only_after_the_no_op_of_the_term)
{
    start_nodes(3, /* learners */ 1, /* seed */ 1);
    ensemble_timeout(e, 1);
    while (status(1).role != RAFT_LEADER) {
        ensemble_sync(e, 1);
        ensemble_sync(e, 2);
        ensemble_deliver(e, e->packets);
    }
    assert_int_equal(change_voters("123"), ERR_LIMIT);
    ensemble_settle(e);
    assert_ok(change_voters("123"));
}

TEST_F(a_truncated_change_is_undone)
{
    begin_change(4, "1234");
    drop_packets();
    ensemble_sync(e, 1);
    assert_true(members_of(1)->member[3].voter);
    lose_leader(2, 3);
    ensemble_wait(e, 400);
    ensemble_elect(e, 2);
    timeouts(2, 3);
    assert_int_equal(ensemble_entry_term(e, 1, 3), 3);
    assert_false(members_of(1)->member[3].voter);
}

TEST_F(a_removed_leader_announces_the_change_and_hands_over_without_a_timeout)
{
    start_elected(3, /* learners */ 0);
    remove_member(1);
    ensemble_settle(e);
    assert_int_equal(status(1).role, RAFT_FOLLOWER);
    assert_int_equal(members_of(2)->count, 2);
    assert_true(status(2).role == RAFT_LEADER || status(3).role == RAFT_LEADER);
}

TEST_F(a_replica_that_has_not_heard_of_its_removal_does_not_disrupt)
{
    start_elected(4, /* learners */ 0);
    remove_member(4);
    settle_among("123");
    for (size_t i = 0; i < 20; i++) {
        tick_after(1, 50);
        settle_among("123");
        timeouts(4, 1);
    }
    assert_int_equal(status(1).role, RAFT_LEADER);
    assert_int_equal(status(1).term, 2);
    assert_int_not_equal(status(4).role, RAFT_LEADER);
}

/* Otherwise a committed entry could be lost. Suppose that only nodes 1 and 2 have the entry and node 2 is wiped. Nodes
 * 2 and 3 could then elect a leader that lacks the entry. */
TEST_F(a_wiped_replica_does_not_campaign)
{
    start_nodes(2, /* learners */ 0, /* seed */ 1);
    ensemble_crash(e, 2, 0);
    e->node[2].incarnation = 999;
    ensemble_start(e, 2, 1);
    for (size_t i = 0; i < 10; i++) {
        tick_after(2, 1000);
    }
    assert_null(e->packets);
    assert_int_equal(status(2).role, RAFT_FOLLOWER);
    assert_int_equal(status(2).term, 1);
}

/* ---- snapshots ---- */

/* Node 3 has missed ten entries, and the leader has compacted them. The leader must then want to send a snapshot. */
static void leave_node_3_behind(void)
{
    start_elected(3, /* learners */ 0);
    ensemble_crash(e, 3, SIZE_MAX);
    ensemble_closed(e, 1, 3);
    propose_and_settle(10);
    ensemble_crash(e, 1, SIZE_MAX); /* The restart removes the entries from memory. */
    ensemble_start(e, 1, e->node[1].applied_index);
    ensemble_compact(e, 1, e->node[1].applied_index + 1);
    ensemble_closed(e, 2, 1);
    ensemble_wait(e, 700);
    ensemble_elect(e, 1);
    ensemble_start(e, 3, 1);
    heartbeats(3);
    assert_int_equal(ensemble_snapshot_wanted(e, 1), 3);
    assert_true(status(1).peer[1].snapshot);
}

/* Node 3 must apply a new entry within `count` heartbeats, and the leader must want no further snapshot. */
static void expect_caught_up(size_t count)
{
    propose();
    heartbeats(count);
    assert_int_equal(ensemble_snapshot_wanted(e, 1), 0);
    assert_false(status(1).peer[1].snapshot);
    assert_int_equal(e->node[3].applied_index, status(1).last_index);
    assert_int_equal(e->node[1].applied_index, status(1).last_index);
}

TEST_F(a_follower_behind_the_log_gets_a_snapshot_and_then_entries)
{
    leave_node_3_behind();
    propose();
    assert_null(PACKET(APPEND, 3));
    ensemble_settle(e);
    ensemble_snapshot(e, 1, 3, /* installed */ true);
    expect_caught_up(3);
}

TEST_F(a_failed_snapshot_is_sent_again_after_a_pause)
{
    leave_node_3_behind();
    ensemble_snapshot(e, 1, 3, /* installed */ false);
    heartbeats(2);
    assert_int_equal(ensemble_snapshot_wanted(e, 1), 0);
    heartbeats(15);
    assert_int_equal(ensemble_snapshot_wanted(e, 1), 3);
}

TEST_F(a_follower_that_returns_with_a_snapshot_of_another_node_needs_no_second_one)
{
    leave_node_3_behind();
    ensemble_snapshot(e, 2, 3, /* installed */ true);
    e->node[1].snapshots = 0;
    ensemble_closed(e, 1, 3);
    expect_caught_up(5);
}

/* To the sender, this refusal looks the same as that of a follower which cannot install any snapshot. */
TEST_F(a_follower_that_refuses_a_snapshot_because_it_has_one_is_sent_entries)
{
    leave_node_3_behind();
    ensemble_snapshot(e, 2, 3, /* installed */ true);
    ensemble_snapshot(e, 1, 3, /* installed */ false);
    expect_caught_up(20);
}

TEST_F(a_follower_that_has_all_compacted_entries_needs_no_snapshot)
{
    start_elected(3, /* learners */ 0);
    propose_and_settle(10);
    heartbeats(2);
    ensemble_compact(e, 1, e->node[1].applied_index + 1);
    ensemble_crash(e, 3, SIZE_MAX);
    ensemble_start(e, 3, e->node[3].applied_index);
    ensemble_closed(e, 1, 3);
    expect_caught_up(5);
}
