/* SPDX-License-Identifier: Apache-2.0
 *
 * The rules of Raft (dissertation, figure 3.2, and docs/internals/consensus.md), checked on an ensemble of
 * cores. They are checked at every iteration and for every message.
 */
#include "tests/lib/raft_ensemble.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"

#define LEADER 0u /* in place of a voter */

/* A fact that must never change: in `term`, `voter` has voted for `node`. If `voter` is LEADER, the fact is that `node`
 * has led `term`. */
struct ensemble_fact {
    uint64_t term;
    uint64_t voter;
    uint64_t node;
};

/* A fact about a term must stay true, also across crashes. */
static void fact_check(struct ensemble *e, uint64_t term, uint64_t voter, uint64_t node)
{
    for (size_t i = e->fact_count; i > 0; i--) {
        if (e->facts[i - 1].term == term && e->facts[i - 1].voter == voter) {
            CHECK_OP(e->facts[i - 1].node, ==, node);
            return;
        }
    }
    e->facts = realloc(e->facts, (e->fact_count + 1) * sizeof(*e->facts));
    CHECK(e->facts != NULL);
    e->facts[e->fact_count++] = (struct ensemble_fact){term, voter, node};
}

static bool are_equal(const struct raft_entry *a, const struct raft_entry *b)
{
    return a->term == b->term && a->type == b->type && a->time_ns == b->time_ns &&
           a->len == b->len && memcmp(a->data, b->data, a->len) == 0;
}

static struct raft_entry *entry_of(const struct ensemble_node *node, uint64_t index)
{
    struct raft_entry *entry = node->raft != NULL ? raft_entry_at(node->raft, index) : NULL;

    if (entry == NULL && index >= 1 && index <= node->entry_count) {
        entry = node->entries[index - 1];
    }
    return entry;
}

uint64_t ensemble_entry_term(const struct ensemble *e, uint64_t id, uint64_t index)
{
    const struct raft_entry *entry = entry_of(&e->node[id], index);

    return entry != NULL ? entry->term : 0;
}

/* An entry is committed if a majority of the voters has it on disk; in joint consensus, a majority of both sets. */
static void check_durable(const struct ensemble *e, uint64_t id, uint64_t index, uint64_t term)
{
    const struct raft_members *members = raft_members(e->node[id].raft);
    size_t voters[2] = {0};
    size_t have[2] = {0};

    for (size_t i = 0; i < members->count; i++) {
        const struct raft_member *member = &members->member[i];
        const struct ensemble_node *node = &e->node[member->id];
        size_t has = node->entry_count >= index && node->entries[index - 1]->term == term ? 1 : 0;
        voters[0] += member->voter ? 1 : 0;
        have[0] += member->voter ? has : 0;
        voters[1] += member->was_voter ? 1 : 0;
        have[1] += member->was_voter ? has : 0;
    }
    CHECK_OP(have[0], >, voters[0] / 2);
    if (raft_members_is_joint(members)) {
        CHECK_OP(have[1], >, voters[1] / 2);
    }
}

/* State machine safety: all nodes commit the same entry at an index. */
static void check_committed(struct ensemble *e, uint64_t id, uint64_t index)
{
    struct raft_entry *entry = entry_of(&e->node[id], index);

    CHECK(entry != NULL);
    if (index <= e->committed_count) {
        CHECK(are_equal(e->committed[index - 1], entry));
        return;
    }
    CHECK_OP(index, ==, e->committed_count + 1);
    check_durable(e, id, index, entry->term);
    /* Keep a copy instead of a reference, so that the check notices if a core modifies the entry later. */
    struct raft_entry *copy = raft_entry_new(entry->type, entry->data, entry->len);
    CHECK(copy != NULL);
    copy->term = entry->term;
    copy->time_ns = entry->time_ns;
    ensemble_entries_add(&e->committed, &e->committed_count, copy);
    raft_entry_unref(copy);
}

/* Leader completeness: a leader has every entry that was committed before. */
static void check_leader(struct ensemble *e, uint64_t id, uint64_t term)
{
    fact_check(e, term, LEADER, id);
    for (uint64_t i = 1; i <= e->committed_count && e->committed[i - 1]->term < term; i++) {
        CHECK_OP(ensemble_entry_term(e, id, i), ==, e->committed[i - 1]->term);
    }
}

void ensemble_check_iteration(struct ensemble *e, uint64_t id)
{
    struct ensemble_node *node = &e->node[id];
    struct raft_status status;

    if (e->by_hand) {
        return;
    }
    raft_status(node->raft, &status);
    CHECK_OP(status.applied_index, <=, status.commit_index);
    CHECK_OP(status.commit_index, <=, status.last_index);
    CHECK_OP(status.durable_index, <=, status.last_index);
    for (uint64_t i = e->committed_count + 1; i <= status.commit_index; i++) {
        check_committed(e, id, i);
    }
    if (status.role == RAFT_LEADER) {
        check_leader(e, id, status.term);
    }
    for (uint64_t i = node->applied_index + 1; i <= status.applied_index; i++) {
        check_committed(e, id, i);
    }
}

void ensemble_check_packet(struct ensemble *e, const struct raft_message *message)
{
    const struct ensemble_node *node = &e->node[message->from];
    bool is_request = message->type == RAFT_MSG_PREVOTE || message->type == RAFT_MSG_VOTE;
    bool is_binding =
        !is_request && !(message->type == RAFT_MSG_PREVOTE_ANSWER && !message->reject);

    if (e->by_hand) {
        return;
    }
    if (is_binding) {
        CHECK_OP(message->term, <=, node->term); /* A term is durable before it is sent. */
    }
    if (message->type == RAFT_MSG_HEARTBEAT ||
        (message->type == RAFT_MSG_VOTE_ANSWER && !message->reject)) {
        /* A candidate's vote for itself is cast when it acts as leader. */
        uint64_t candidate = message->type == RAFT_MSG_HEARTBEAT ? message->from : message->to;
        CHECK(node->term > message->term || node->vote == candidate);
        fact_check(e, message->term, message->from, candidate);
    }
    if (is_request) {
        /* A vote request must name a last entry that is already durable. */
        CHECK_OP(message->log_index, <=, node->entry_count);
        CHECK_OP(node->entries[message->log_index - 1]->term, ==, message->log_term);
    }
    if (message->type == RAFT_MSG_APPEND_ANSWER && !message->reject) {
        CHECK_OP(message->log_index, <=, node->entry_count);
    }
}

/* Log matching: equal terms at an index mean equal logs up to there. */
void ensemble_check_logs(const struct ensemble *e)
{
    for (uint64_t a = 1; a <= e->count; a++) {
        for (uint64_t b = a + 1; b <= e->count; b++) {
            const struct ensemble_node *one = &e->node[a];
            const struct ensemble_node *other = &e->node[b];
            bool equal = false;
            for (size_t i = one->entry_count; i > 0; i--) {
                if (i <= other->entry_count) {
                    equal = equal || one->entries[i - 1]->term == other->entries[i - 1]->term;
                    CHECK(!equal || are_equal(one->entries[i - 1], other->entries[i - 1]));
                }
            }
        }
    }
}
