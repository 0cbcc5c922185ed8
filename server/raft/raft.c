/* SPDX-License-Identifier: Apache-2.0
 *
 * The entry point of the core: validates events, handles the terms of messages and dispatches them.
 *
 * Invariants:
 *   1. term only grows; vote changes from 0 to one id within a term, never back.
 *   2. While the {term, vote} record is not durable, all messages but vote requests wait in `deferred`
 *      (docs/internals/consensus.md, "Terms and votes"). Only one record is saved at a time, so RAFT_EV_TERM_SAVED is
 *      never ambiguous.
 *   3. Effects stay pending until raft_effects_done. Between raft_effects and raft_effects_done, an event is allowed
 *      only if it cannot truncate the log. The effects of such an event belong to the next iteration.
 */
#include "common/base/plant.h"
#include "server/raft/raft_internal.h"

#include <stdlib.h>

/* ---- new and free ---- */

struct raft *raft_new(const struct raft_config *config, const struct raft_start *start)
{
    CHECK(config->id != 0 && config->heartbeat_ms > 0);
    CHECK(config->election_min_ms > config->heartbeat_ms);
    CHECK(config->election_max_ms >= config->election_min_ms);
    CHECK_OP(start->applied_index, <=, start->last_index);
    struct raft *raft = xcalloc(1, sizeof(*raft));
    raft->config = *config;
    raft->config.tail_bytes_max =
        config->tail_bytes_max != 0 ? config->tail_bytes_max : RAFT_TAIL_BYTES_MAX;
    raft->now_ms = start->now_ms;
    raft->random = config->seed ^ config->id * UINT64_C(0xD6E8FEB86659FD93);
    raft->saved_term = start->term;
    raft->saved_vote = start->vote;
    raft->term = start->term;
    raft->vote = start->vote;
    if (start->last_term > start->term) {
        /* The last log entry has a newer term than the {term, vote} record. The process must have stopped after saving
         * the entry and before saving the record. Continue in the entry's term. */
        raft->term = start->last_term;
        raft->vote = 0;
    }
    raft_log_init(&raft->log, start);
    raft->members = start->members;
    raft->members_index = start->members_index;
    raft->members_before = start->members_before;
    raft->members_before_index = start->members_before_index;
    raft_progress_update(raft);
    raft_election_reset(raft);
    /* Start the request numbers at a random value, so that a restarted replica does not reuse its old numbers. The
     * shift leaves room to count upward. */
    raft->reads.request = raft_random(raft) >> 1;
    if (raft->self_voter && !raft->is_joint && raft_members_voters(&raft->members) == 1) {
        raft->election_deadline_ms = raft->now_ms; /* the only voter need not wait */
    }
    raft->known.term = raft->term;
    return raft;
}

void raft_free(struct raft *raft)
{
    if (raft == NULL) {
        return;
    }
    raft_outbox_done(&raft->out);
    raft_outbox_done(&raft->deferred);
    raft_log_done(&raft->log);
    free(raft->reads.ring);
    free(raft->done_reads);
    free(raft->save);
    free(raft);
}

bool raft_record_is_durable(const struct raft *raft)
{
    return raft->saved_term == raft->term && raft->saved_vote == raft->vote;
}

bool raft_leader_is_ready(const struct raft *raft)
{
    return raft->role == RAFT_LEADER &&
           PLANT(READ_BEFORE_NOOP, true, raft->log.commit_index >= raft->noop_index);
}

/* ---- messages ---- */

/* True if the entries of a message or a fetch are valid. The indexes must be consecutive, starting after `index`. The
 * terms must ascend from `term`. */
static bool entries_are_in_sequence(struct raft_entry *const *entries, size_t count, uint64_t index,
                                    uint64_t term)
{
    struct raft_members members;

    for (size_t i = 0; i < count; i++) {
        const struct raft_entry *entry = entries[i];
        if (entry->index != index + 1 + i || entry->term < term) {
            return false;
        }
        if (entry->type < RAFT_ENTRY_COMMAND || entry->type > RAFT_ENTRY_MEMBERS) {
            return false;
        }
        if (entry->type == RAFT_ENTRY_MEMBERS &&
            raft_members_decode(entry->data, entry->len, &members) != ERR_OK) {
            return false;
        }
        term = entry->term;
    }
    return true;
}

static bool is_from_leader(enum raft_message_type type)
{
    return type == RAFT_MSG_APPEND || type == RAFT_MSG_HEARTBEAT || type == RAFT_MSG_TRANSFER ||
           type == RAFT_MSG_READ_INDEX_ANSWER;
}

/* True for a vote or pre-vote request. Such a request does not prove to a leader that a follower is alive. The sender
 * follows no leader, and might even be a non-member that uses a member's id. */
static bool asks_for_votes(enum raft_message_type type)
{
    return type == RAFT_MSG_PREVOTE || type == RAFT_MSG_VOTE;
}

static bool message_is_valid(const struct raft *raft, const struct raft_message *message)
{
    size_t count = message->entry_count;

    if (message->to != raft->config.id || message->from == 0 || message->from == raft->config.id ||
        message->type < RAFT_MSG_PREVOTE || message->type > RAFT_MSG_TRANSFER ||
        message->term == 0) {
        return false;
    }
    if (message->type != RAFT_MSG_APPEND) {
        return count == 0;
    }
    return message->log_index <= UINT64_MAX - 1 - count && message->log_term <= message->term &&
           entries_are_in_sequence(message->entries, count, message->log_index,
                                   message->log_term) &&
           (count == 0 || message->entries[count - 1]->term <= message->term);
}

/* Handles a message from a newer term. Returns false if the caller must ignore the message. */
static bool enter_newer_term(struct raft *raft, const struct raft_message *message)
{
    enum raft_message_type type = message->type;

    /* Do not change our term for a pre-vote request or a granted pre-vote. These messages carry a proposed term that
     * has not begun yet. */
    if (type == RAFT_MSG_PREVOTE || (type == RAFT_MSG_PREVOTE_ANSWER && !message->reject)) {
        return true;
    }
    if (type == RAFT_MSG_VOTE && raft_election_is_sticky(raft) && !message->force) {
        return false;
    }
    raft_become_follower(raft, message->term, is_from_leader(type) ? message->from : 0);
    return true;
}

/* Answers a message of an older term, so that its sender learns the current term. Otherwise a deposed leader would
 * never step down, and a candidate with an outdated term would never win. */
static void answer_older_term(struct raft *raft, const struct raft_message *message)
{
    if (message->type == RAFT_MSG_PREVOTE) {
        raft_on_prevote(raft, message);
    } else if (message->type == RAFT_MSG_VOTE) {
        raft_on_vote(raft, message);
    } else if (message->type == RAFT_MSG_APPEND || message->type == RAFT_MSG_HEARTBEAT) {
        raft_send(raft, (struct raft_message){
                            .type = RAFT_MSG_APPEND_ANSWER,
                            .to = message->from,
                            .reject = true,
                            .log_index = message->log_index,
                        });
    }
}

static enum err dispatch(struct raft *raft, const struct raft_message *message)
{
    switch (message->type) {
    case RAFT_MSG_PREVOTE:
        raft_on_prevote(raft, message);
        break;
    case RAFT_MSG_VOTE:
        raft_on_vote(raft, message);
        break;
    case RAFT_MSG_PREVOTE_ANSWER:
    case RAFT_MSG_VOTE_ANSWER:
        raft_on_vote_answer(raft, message);
        break;
    case RAFT_MSG_APPEND:
        return raft_on_append(raft, message);
    case RAFT_MSG_APPEND_ANSWER:
        return raft_on_append_answer(raft, message);
    case RAFT_MSG_HEARTBEAT:
        raft_on_heartbeat(raft, message);
        break;
    case RAFT_MSG_HEARTBEAT_ANSWER:
        raft_on_heartbeat_answer(raft, message);
        break;
    case RAFT_MSG_READ_INDEX:
        raft_on_read_index(raft, message);
        break;
    case RAFT_MSG_READ_INDEX_ANSWER:
        raft_on_read_index_answer(raft, message);
        break;
    case RAFT_MSG_TRANSFER:
        raft_on_transfer(raft, message);
        break;
    }
    return ERR_OK;
}

static enum err step_message(struct raft *raft, const struct raft_message *message)
{
    if (!message_is_valid(raft, message)) {
        return ERR_MALFORMED;
    }
    struct raft_progress *peer = raft_progress_find(raft, message->from);
    if (peer != NULL) {
        peer->closed = false;
    }
    if (message->term > raft->term && !enter_newer_term(raft, message)) {
        return ERR_OK;
    }
    if (message->term < raft->term) {
        answer_older_term(raft, message);
        return ERR_OK;
    }
    /* A term has only one leader. A second replica that acts as leader must be faulty. */
    if (is_from_leader(message->type) &&
        (raft->role == RAFT_LEADER || (raft->leader != 0 && raft->leader != message->from))) {
        return ERR_MALFORMED;
    }
    if (peer != NULL && !asks_for_votes(message->type)) {
        peer->heard_ms = raft->now_ms;
    }
    raft_loss_on_message(raft, message);
    return dispatch(raft, message);
}

/* ---- events ---- */

static void step_term_saved(struct raft *raft, uint64_t term)
{
    if (!raft->record_in_flight || raft->record_term != term) {
        return;
    }
    raft->record_in_flight = false;
    raft->saved_term = raft->record_term;
    raft->saved_vote = raft->record_vote;
    if (!raft_record_is_durable(raft)) {
        return; /* {term, vote} has changed meanwhile */
    }
    for (size_t i = 0; i < raft->deferred.count; i++) {
        raft_outbox_add(&raft->out, &raft->deferred.messages[i]);
    }
    raft_outbox_clear(&raft->deferred);
    raft_election_on_record_durable(raft);
}

static void step_log_saved(struct raft *raft, uint64_t index, uint64_t term)
{
    if (!raft_log_saved(&raft->log, index, term)) {
        return;
    }
    if (raft->role == RAFT_LEADER) {
        raft_leader_commit(raft);
    } else {
        raft_follower_commit(raft);
    }
    raft_election_on_log_durable(raft);
}

static void step_applied(struct raft *raft, uint64_t index)
{
    CHECK_OP(index, >=, raft->log.applied_index);
    CHECK_OP(index, <=, raft->log.commit_index);
    CHECK_OP(index, <=, raft->log.durable_index);
    raft->log.applied_index = index;
}

static enum err step_fetched(struct raft *raft, const struct raft_event *event)
{
    if (event->entry_count > 0 &&
        !entries_are_in_sequence(event->entries, event->entry_count, event->entries[0]->index - 1,
                                 event->log_term)) {
        return ERR_MALFORMED;
    }
    if (event->peer == raft->config.id) {
        raft_on_scanned(raft, event);
        return ERR_OK;
    }
    return raft_on_fetched(raft, event);
}

static void step_peer_closed(struct raft *raft, uint64_t id)
{
    struct raft_progress *peer = raft_progress_find(raft, id);

    if (peer != NULL) {
        peer->closed = true;
    }
    if (raft->role == RAFT_LEADER && peer != NULL) {
        raft_progress_probe(raft, peer); /* messages in flight are lost */
        /* Forget the peer's acknowledgements, because the peer might restart with an older copy of its disk. The peer
         * must acknowledge each entry again. Until then, its copy does not count toward a majority, and it is not told
         * that the entry is committed. */
        peer->match = PLANT(MATCH_KEPT, peer->match, 0);
        /* Send a heartbeat soon. The heartbeat names the last entry that the peer had stored, so the peer can detect a
         * loss. */
        raft->heartbeat_wanted = raft->heartbeat_wanted || peer->stored_index > 0;
    }
    raft_election_on_peer_closed(raft, id);
}

/* A large message can occupy a slow link for longer than an election timeout. So its parts count as signs of life. */
static void step_peer_sending(struct raft *raft, uint64_t id)
{
    struct raft_progress *peer = raft_progress_find(raft, id);

    if (PLANT(PARTS_IGNORED, true, peer == NULL)) {
        return;
    }
    if (raft->role == RAFT_LEADER) {
        peer->heard_ms = raft->now_ms;
    } else if (raft->leader == id) {
        raft_on_leader_sending(raft);
    }
}

/* Restarts the timeouts after this process was stalled. The silence during the stall does not mean that the peers have
 * failed. */
static void step_stalled(struct raft *raft)
{
    raft_election_reset(raft);
    for (size_t i = 0; i < raft->peer_count; i++) {
        raft->peer[i].heard_ms = raft->now_ms;
    }
}

static void step_tick(struct raft *raft)
{
    if (raft->role == RAFT_LEADER) {
        raft_leader_tick(raft);
    }
    raft_election_tick(raft);
    raft_reads_tick(raft);
}

static enum err step_event(struct raft *raft, const struct raft_event *event)
{
    switch (event->type) {
    case RAFT_EV_TICK:
        step_tick(raft);
        return ERR_OK;
    case RAFT_EV_MESSAGE:
        return step_message(raft, event->message);
    case RAFT_EV_PROPOSE:
        return raft_propose(raft, event->entry, event->time_back_ns);
    case RAFT_EV_READ:
        return raft_reads_add(raft, event->context, 0 /* ours */);
    case RAFT_EV_TERM_SAVED:
        step_term_saved(raft, event->term);
        return ERR_OK;
    case RAFT_EV_LOG_SAVED:
        step_log_saved(raft, event->index, event->term);
        return ERR_OK;
    case RAFT_EV_APPLIED:
        step_applied(raft, event->index);
        return ERR_OK;
    case RAFT_EV_FETCHED:
        return step_fetched(raft, event);
    case RAFT_EV_PEER_CLOSED:
        step_peer_closed(raft, event->peer);
        return ERR_OK;
    case RAFT_EV_PEER_CONNECTED:
        raft_election_on_peer_connected(raft, event->peer);
        return ERR_OK;
    case RAFT_EV_PEER_SENDING:
        step_peer_sending(raft, event->peer);
        return ERR_OK;
    case RAFT_EV_ROUND:
        raft->heartbeat_wanted = raft->role == RAFT_LEADER;
        return ERR_OK;
    case RAFT_EV_TRANSFER:
        return raft_transfer(raft, event->peer);
    case RAFT_EV_STALLED:
        step_stalled(raft);
        return ERR_OK;
    case RAFT_EV_CHANGE:
        return raft_change(raft, event->members);
    case RAFT_EV_WAS_COMMITTED:
        raft->log.commit_index =
            MAX(raft->log.commit_index, MIN(event->index, raft->log.durable_index));
        return ERR_OK;
    case RAFT_EV_COMPACTED:
        CHECK_OP(event->index, <=, raft->log.applied_index + 1);
        raft->log.disk_first = event->index;
        return ERR_OK;
    case RAFT_EV_SNAPSHOT_ENDED:
        raft_on_snapshot_ended(raft, event->peer, event->index);
        return ERR_OK;
    }
    return ERR_INVALID;
}

enum err raft_step(struct raft *raft, const struct raft_event *event)
{
    CHECK_OP(event->now_ms, >=, raft->now_ms);
    raft->now_ms = event->now_ms;
    return step_event(raft, event);
}

/* ---- queries ---- */

struct raft_entry *raft_entry_at(const struct raft *raft, uint64_t index)
{
    return raft_log_entry(&raft->log, index);
}

void raft_status(const struct raft *raft, struct raft_status *out)
{
    *out = (struct raft_status){
        .role = raft->role,
        .term = raft->term,
        .vote = raft->vote,
        .leader = raft->leader,
        .leader_ready = raft_leader_is_ready(raft),
        .round = raft->round,
        .round_confirmed = raft->role == RAFT_LEADER ? raft_round_confirmed(raft) : 0,
        .commit_index = raft->log.commit_index,
        .last_index = raft->log.last_index,
        .durable_index = raft->log.durable_index,
        .applied_index = raft->log.applied_index,
        .lacks_entries = raft_log_has_loss(&raft->log),
        .members_index = raft->members_index,
        .change_ready = raft_change_is_ready(raft),
        .peer_count = raft->peer_count,
    };
    for (size_t i = 0; i < raft->peer_count; i++) {
        const struct raft_progress *peer = &raft->peer[i];
        out->peer[i] = (struct raft_peer_status){
            .id = peer->id,
            .match_index =
                raft->role == RAFT_LEADER && peer->closed ? peer->stored_index : peer->match,
            .next_index = peer->next,
            .snapshot = raft->role == RAFT_LEADER && peer->state == RAFT_SNAPSHOT,
            .active = raft->role == RAFT_LEADER && !peer->closed &&
                      raft->now_ms - peer->heard_ms < raft->config.election_max_ms,
        };
    }
}

uint64_t raft_announced_index(const struct raft *raft)
{
    const struct raft_log *log = &raft->log;

    if (log->durable_index < log->last_index) {
        return MAX(log->commit_index, raft->leader_durable);
    }
    return MAX(log->commit_index, MIN(raft->leader_durable, raft->verified));
}

const struct raft_members *raft_members(const struct raft *raft)
{
    return &raft->members;
}

const struct raft_members *raft_members_committed(const struct raft *raft, uint64_t *out_index)
{
    if (raft->members_index > raft->log.commit_index && raft->members_before.count > 0) {
        *out_index = raft->members_before_index;
        return &raft->members_before;
    }
    *out_index = raft->members_index;
    return &raft->members;
}
