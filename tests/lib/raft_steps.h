/* SPDX-License-Identifier: Apache-2.0
 *
 * The fixture and the common steps of the tests in tests/unit/server/raft. Each test begins with a `start_` function, which
 * replaces the ensemble `e`.
 */
#pragma once

#include "tests/lib/asserts.h"
#include "tests/lib/raft_ensemble.h"

static struct ensemble *e;

static int free_ensemble(UNUSED void **state)
{
    ensemble_free(e);
    e = NULL;
    return 0;
}

FIXTURE(void, NULL, free_ensemble);

/* Delivers a message that no node has sent, such as SEND(VOTE, .from = 2, .to = 1), and returns the result. */
#define SEND(...) ensemble_message(e, (struct raft_message){.type = RAFT_MSG_##__VA_ARGS__})
/* Like SEND, for a message that node 1 must accept. */
#define TELL(...) \
    assert_ok(ensemble_message(e, (struct raft_message){.type = RAFT_MSG_##__VA_ARGS__, .to = 1}))
/* Returns the oldest packet of a type for node `to` (0: any node), or NULL. */
#define PACKET(type, to) ensemble_find(e, RAFT_MSG_##type, to)
/* The terms of consecutive entries. */
#define TERMS(...) ((const uint64_t[]){__VA_ARGS__, 0})
#define NO_ENTRIES TERMS(0)

static inline struct raft_status status(uint64_t id)
{
    return ensemble_status(e, id);
}

static inline const struct raft_members *members_of(uint64_t id)
{
    return raft_members(e->node[id].raft);
}

static inline size_t count_packets(enum raft_message_type type, uint64_t to)
{
    size_t count = 0;

    for (const struct ensemble_packet *p = e->packets; p != NULL; p = p->next) {
        count += p->message.type == type && p->message.to == to ? 1 : 0;
    }
    return count;
}

/* Starts `count` nodes without a leader. The last `learners` nodes do not vote. */
static inline void start_nodes(size_t count, size_t learners, uint64_t seed)
{
    ensemble_free(e);
    e = ensemble_new(count, learners, seed);
}

/* Starts `count` nodes and elects node 1. It leads term 2, and all nodes have entries 1 and 2. */
static inline void start_elected(size_t count, size_t learners)
{
    start_nodes(count, learners, /* seed */ 1);
    ensemble_elect(e, 1);
}

/* Stops all nodes but node 1. The test then writes their messages. */
static inline void play_the_others(void)
{
    for (uint64_t id = 2; id <= e->count; id++) {
        ensemble_crash(e, id, 0);
    }
    e->by_hand = true;
}

/* Like start_elected, but the test plays the followers. */
static inline void start_leader(size_t count)
{
    start_elected(count, /* learners */ 0);
    play_the_others();
}

/* Starts three nodes. The disk of node 1 holds entry 1, and then entries of these terms. */
static inline void start_with_entries(const uint64_t *terms)
{
    start_nodes(3, /* learners */ 0, /* seed */ 1);
    ensemble_crash(e, 1, 0);
    for (; *terms != 0; terms++) {
        ensemble_disk_add(e, 1, *terms, "d");
    }
    ensemble_start(e, 1, 1);
}

/* Like start_with_entries, but the test plays nodes 2 and 3. */
static inline void start_follower(const uint64_t *terms)
{
    start_with_entries(terms);
    play_the_others();
}

/* Lets node 1 time out and grants its pre-vote, so that it becomes a candidate of `term`. */
static inline void become_candidate(uint64_t term)
{
    ensemble_timeout(e, 1);
    TELL(PREVOTE_ANSWER, .from = 2, .term = term);
    ensemble_sync(e, 1);
    assert_int_equal(status(1).role, RAFT_CANDIDATE);
}

static inline void become_leader(uint64_t term)
{
    become_candidate(term);
    TELL(VOTE_ANSWER, .from = 2, .term = term);
    assert_int_equal(status(1).role, RAFT_LEADER);
}

/* Proposes an entry on node 1. */
static inline void propose(void)
{
    assert_ok(ensemble_propose(e, 1, "x"));
}

static inline void propose_and_settle(size_t count)
{
    for (size_t i = 0; i < count; i++) {
        propose();
        ensemble_settle(e);
    }
}

/* Lets a node time out `count` times; all messages arrive each time. */
static inline void timeouts(uint64_t id, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        ensemble_timeout(e, id);
        ensemble_settle(e);
    }
}

static inline void tick_after(uint64_t id, uint64_t ms)
{
    ensemble_wait(e, ms);
    ensemble_tick(e, id);
}

/* Tells the nodes from `first` to `last` that their connection to node 1 has broken. */
static inline void lose_leader(uint64_t first, uint64_t last)
{
    for (uint64_t id = first; id <= last; id++) {
        ensemble_closed(e, id, 1);
    }
}

static inline void drop_packets(void)
{
    ensemble_drop_all(e, 0, 0);
}

/* Runs `count` rounds. In each, the messages from `from` to `to` (0: any node) are lost, all disks sync, and one other
 * message arrives. */
static inline void run_with_loss(uint64_t from, uint64_t to, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        ensemble_drop_all(e, from, to);
        for (uint64_t id = 1; id <= e->count; id++) {
            ensemble_sync(e, id);
        }
        if (e->packets != NULL) {
            ensemble_deliver(e, e->packets);
        }
    }
}
