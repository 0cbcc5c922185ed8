/* SPDX-License-Identifier: Apache-2.0
 *
 * Elections: when a replica campaigns, and which candidate gets its vote. The winner continues in raft_replicate.c.
 *
 *                 timeout, own log durable          majority would vote
 *     FOLLOWER ----------------------> PRE_CANDIDATE -----------------> CANDIDATE
 *        ^  ^                               |                             |    |
 *        |  +--- leader heard, refused -----+-----------------------------+    | majority voted
 *        |                                                                     v
 *        +----- newer term, or no majority heard for election_max_ms ------ LEADER
 *
 * In a leadership transfer, the chosen follower becomes a CANDIDATE at once.
 *
 * Rules, each for its own kind of fault (docs/internals/consensus.md, "Elections"):
 *   1. A term begins only after a majority said it would vote (PreVote, dissertation 9.6).
 *   2. A leader refuses votes and pre-votes, and so does a follower that has recently heard from it (stickiness,
 *      4.2.3).
 *   3. A leader that hears no majority steps down (CheckQuorum, 6.2): raft_replicate.c.
 *   4. Candidates and voters compare only the durable ends of their logs. A replica with entries that are not
 *      durable does not campaign.
 *   5. A candidate's own vote counts only once it is durable, like any other vote.
 *   6. Learners answer vote requests too: a learner might already be a voter without knowing it.
 *      Its vote might then be needed. The candidate decides which votes count.
 *   7. A replica whose disk has lost entries votes as if it still had them, and does not campaign.
 *   8. A demoted voter is allowed to campaign until it knows that the demotion is committed. Its own vote does not
 *      count. Without this rule, nobody could win if only demoted voters had that entry (dissertation 4.2.2).
 *   9. Slow disks delay an election but do not restart it. A replica that is saving its term or vote neither starts
 *      nor answers a pre-vote, and its timer starts when the vote is durable. Votes count however late they arrive, so
 *      a FOLLOWER or PRE_CANDIDATE can still win the term in which it has campaigned.
 *
 * Rule 2 does not apply after the leader's connection broke, so that a killed leader is replaced at once. Nor does it
 * apply to the votes of a leadership transfer.
 */
#include "common/base/plant.h"
#include "server/raft/raft_internal.h"

#define FAILOVER_MS  30u /* longest delay of a pre-vote after the leader's connection broke */
#define RETRY_MS_MIN 5u  /* shortest delay between election attempts while there is no leader */
/* The range of the retry delay starts at FAILOVER_MS and doubles at most this many times. */
#define RETRY_SHIFT_MAX 4u
#define YIELD_MS        20u /* how long we wait for another pre-candidate before we campaign */
#define UNSYNCED_MS     10u /* delay until we check again whether the disk has caught up */

/* splitmix64 (Steele, Lea, Flood: "Fast splittable pseudorandom number generators"). */
uint64_t raft_random(struct raft *raft)
{
    raft->random += UINT64_C(0x9E3779B97F4A7C15);
    uint64_t z = raft->random;
    z = (z ^ (z >> 30)) * UINT64_C(0xBF58476D1CE4E5B9);
    z = (z ^ (z >> 27)) * UINT64_C(0x94D049BB133111EB);
    return z ^ (z >> 31);
}

static uint64_t random_between(struct raft *raft, uint64_t min, uint64_t max)
{
    CHECK(min <= max);
    return min + raft_random(raft) % (max - min + 1);
}

void raft_election_reset(struct raft *raft)
{
    raft->timeout_ms =
        random_between(raft, raft->config.election_min_ms, raft->config.election_max_ms);
    raft->election_deadline_ms = raft->now_ms + raft->timeout_ms;
}

/* Schedules the next election attempt. Call this if the term is known to have no leader. The delay is short. It is also
 * random, to avoid split votes. */
static void retry_soon(struct raft *raft)
{
    uint32_t shift = raft->attempts > 0 ? raft->attempts - 1 : 0;
    uint64_t span = (uint64_t)FAILOVER_MS << MIN(shift, RETRY_SHIFT_MAX);

    raft->election_deadline_ms =
        raft->now_ms + random_between(raft, RETRY_MS_MIN, RETRY_MS_MIN + span);
}

void raft_set_leader(struct raft *raft, uint64_t leader)
{
    if (raft->leader == leader) {
        return;
    }
    if (raft->leader != 0) {
        raft_reads_fail(raft);
    }
    raft->leader = leader;
}

/* Resets all state of the previous term. */
static void enter_term(struct raft *raft, uint64_t term, uint64_t vote)
{
    CHECK_OP(term, >, raft->term);
    raft->term = term;
    raft->vote = vote;
    raft->verified = 0;
    raft->acked = 0;
    raft->ack_wanted = false;
    raft->leader_durable = 0;
    raft->transfer_waits = false;
    raft->may_win = false;
    raft_outbox_clear(&raft->deferred);
    raft_loss_enter_term(raft);
}

void raft_become_follower(struct raft *raft, uint64_t term, uint64_t leader)
{
    if (term > raft->term) {
        enter_term(raft, term, 0 /* no vote */);
    }
    CHECK_OP(term, ==, raft->term);
    raft->role = RAFT_FOLLOWER;
    raft->campaign_waits = false;
    raft->transfer_to = 0;
    raft->heartbeat_wanted = false;
    raft_set_leader(raft, leader);
    raft_election_reset(raft);
    if (leader == 0 && raft->leader_gone) {
        retry_soon(raft);
    }
}

void raft_leader_heard(struct raft *raft, uint64_t leader)
{
    CHECK(raft->role != RAFT_LEADER);
    if (raft->role != RAFT_FOLLOWER || raft->leader != leader) {
        raft_become_follower(raft, raft->term, leader);
    }
    raft->heard_ms = raft->now_ms;
    raft->leader_gone = false;
    raft->may_win = false;
    raft->attempts = 0;
    raft->campaign_waits = false;
    raft->election_deadline_ms = raft->now_ms + raft->timeout_ms;
}

bool raft_election_is_sticky(const struct raft *raft)
{
    if (raft->role == RAFT_LEADER) {
        return true;
    }
    return raft->leader != 0 && !raft->leader_gone &&
           raft->now_ms - raft->heard_ms < raft->config.election_min_ms;
}

static bool log_is_durable(const struct raft *raft)
{
    return raft->log.durable_index == raft->log.last_index;
}

static enum raft_vote_state *vote_of(struct raft_progress *peer, bool pre)
{
    return pre ? &peer->prevote : &peer->vote;
}

static void request_votes(struct raft *raft, enum raft_message_type type, uint64_t term, bool force)
{
    bool has_hint = PLANT(LOSS_NOT_IN_PREVOTE, false, type == RAFT_MSG_PREVOTE);

    CHECK(log_is_durable(raft));
    for (size_t i = 0; i < raft->peer_count; i++) {
        *vote_of(&raft->peer[i], type == RAFT_MSG_PREVOTE) = RAFT_VOTE_NONE;
        if (!raft_peer_votes(&raft->peer[i])) {
            continue;
        }
        raft_send(raft, (struct raft_message){
                            .type = type,
                            .to = raft->peer[i].id,
                            .term = term,
                            .log_index = raft->log.durable_index,
                            .log_term = raft->log.durable_term,
                            .hint_index = has_hint ? raft->peer[i].stored_index : 0,
                            .hint_term = has_hint ? raft->peer[i].stored_term : 0,
                            .force = force,
                        });
    }
}

static void campaign(struct raft *raft, bool force)
{
    CHECK(raft_may_campaign(raft) && raft->role != RAFT_LEADER);
    enter_term(raft, raft->term + 1, raft->config.id);
    raft->role = RAFT_CANDIDATE;
    raft->may_win = true;
    raft->campaign_waits = false;
    raft_set_leader(raft, 0);
    raft_election_reset(raft);
    request_votes(raft, RAFT_MSG_VOTE, raft->term, force);
}

/* The chances of getting a vote, in ascending order. */
enum chance {
    CHANCE_NONE,
    CHANCE_OPEN,
    CHANCE_GRANTED
};

static enum chance chance_of(enum raft_vote_state vote, const struct raft_progress *peer)
{
    if (vote == RAFT_VOTE_GRANTED) {
        return CHANCE_GRANTED;
    }
    /* A disconnected voter will not answer. */
    return vote == RAFT_VOTE_NONE && !peer->closed ? CHANCE_OPEN : CHANCE_NONE;
}

static uint64_t prevote_chance(const struct raft_progress *peer)
{
    return chance_of(peer->prevote, peer);
}

static uint64_t vote_chance(const struct raft_progress *peer)
{
    return chance_of(peer->vote, peer);
}

/* Returns the chance of a majority of the votes or pre-votes. */
static uint64_t majority_chance(const struct raft *raft, bool pre)
{
    return raft_majority_value(raft, CHANCE_GRANTED, pre ? prevote_chance : vote_chance);
}

static void advance_if_won(struct raft *raft)
{
    if (raft->may_win && raft_may_campaign(raft) && raft_record_is_durable(raft) &&
        majority_chance(raft, false /* votes */) == CHANCE_GRANTED) {
        raft_become_leader(raft);
    } else if (raft->role == RAFT_PRE_CANDIDATE &&
               majority_chance(raft, true /* pre-votes */) == CHANCE_GRANTED) {
        campaign(raft, false /* not forced */);
    }
}

/* Ends the campaign as soon as this replica can no longer win a majority. A split vote then costs little time. */
static void give_up_if_lost(struct raft *raft)
{
    bool voted = raft->role == RAFT_CANDIDATE;

    if ((!voted && raft->role != RAFT_PRE_CANDIDATE) ||
        majority_chance(raft, !voted) != CHANCE_NONE) {
        return;
    }
    raft_become_follower(raft, raft->term, 0 /* no leader */);
    if (voted) {
        retry_soon(raft); /* the vote was split: this term has no leader */
    }
}

static void start_prevote(struct raft *raft)
{
    CHECK(raft_may_campaign(raft) && raft->role != RAFT_LEADER);
    raft->role = RAFT_PRE_CANDIDATE;
    raft->may_win = PLANT(LATE_VOTES_IGNORED, false, raft->may_win);
    raft->campaign_waits = false;
    raft_set_leader(raft, 0);
    raft->attempts++;
    raft_election_reset(raft);
    if (raft->leader_gone) {
        retry_soon(raft);
    }
    request_votes(raft, RAFT_MSG_PREVOTE, raft->term + 1, false /* not forced */);
    advance_if_won(raft); /* a sole voter wins at once */
}

void raft_election_tick(struct raft *raft)
{
    if (raft->role == RAFT_LEADER || !raft_may_campaign(raft) ||
        raft->now_ms < raft->election_deadline_ms) {
        return;
    }
    if (!log_is_durable(raft) || !raft_record_is_durable(raft)) {
        raft->campaign_waits = raft->role == RAFT_FOLLOWER;
        raft->election_deadline_ms = raft->now_ms + UNSYNCED_MS;
        return;
    }
    start_prevote(raft);
}

void raft_election_on_log_durable(struct raft *raft)
{
    if (raft->role != RAFT_FOLLOWER || !raft_may_campaign(raft) || !log_is_durable(raft)) {
        return;
    }
    if (raft->transfer_waits) {
        campaign(raft, true /* forced */);
    } else if (raft->campaign_waits && raft_record_is_durable(raft)) {
        start_prevote(raft);
    }
}

void raft_election_on_record_durable(struct raft *raft)
{
    bool awaits_result =
        raft->role == RAFT_CANDIDATE || (raft->vote != 0 && raft->vote != raft->config.id);

    if (awaits_result) {
        raft->campaign_waits = false;
        raft->election_deadline_ms = raft->now_ms + raft->timeout_ms;
    }
    advance_if_won(raft);
}

void raft_election_on_peer_closed(struct raft *raft, uint64_t id)
{
    if (raft->role == RAFT_FOLLOWER && raft->leader == id && !raft->leader_gone) {
        raft->leader_gone = true;
        uint64_t deadline_ms = raft->now_ms + random_between(raft, 0, FAILOVER_MS);
        raft->election_deadline_ms = MIN(raft->election_deadline_ms, deadline_ms);
    }
    give_up_if_lost(raft);
}

/* Call when a peer has connected. If there is no leader, starts a pre-vote at once. The reason is that the peer might
 * have restarted with an older copy of its disk. The pre-vote names the last entry that the peer had stored. So the
 * peer learns of a loss before it can start an election. */
void raft_election_on_peer_connected(struct raft *raft, uint64_t id)
{
    const struct raft_progress *peer = raft_progress_find(raft, id);

    if (peer != NULL && peer->stored_index > 0 && raft->leader == 0 &&
        raft->role != RAFT_CANDIDATE) {
        raft->election_deadline_ms = raft->now_ms;
    }
}

static bool is_up_to_date(const struct raft *raft, const struct raft_message *message)
{
    const struct raft_log *log = &raft->log;
    bool lacks = PLANT(LOSS_IGNORED, false, raft_log_has_loss(log));
    uint64_t index = lacks ? log->lost_index : log->durable_index;
    uint64_t term = lacks ? log->lost_term : log->durable_term;

    return message->log_term != term ? message->log_term > term : message->log_index >= index;
}

/* Call when we grant a pre-vote. Lets the requester campaign first: this replica becomes or stays a follower, and
 * postpones its own campaign a little. Otherwise two pre-candidates could both win the pre-vote and then split the
 * vote. One exception breaks ties: a pre-candidate continues if the logs are equal and its id is higher than the
 * requester's. */
static void yield_to(struct raft *raft, const struct raft_message *message)
{
    uint64_t deadline_ms = raft->now_ms + YIELD_MS + random_between(raft, 0, FAILOVER_MS);

    if (raft->role == RAFT_PRE_CANDIDATE) {
        bool equal = message->log_term == raft->log.durable_term &&
                     message->log_index == raft->log.durable_index;
        if (equal && message->from < raft->config.id) {
            return;
        }
        raft_become_follower(raft, raft->term, 0 /* no leader */);
    }
    if (raft->role == RAFT_FOLLOWER && raft->election_deadline_ms < deadline_ms) {
        raft->election_deadline_ms = deadline_ms;
    }
}

void raft_on_prevote(struct raft *raft, const struct raft_message *message)
{
    bool grant = message->term > raft->term && !raft_election_is_sticky(raft) &&
                 is_up_to_date(raft, message);

    if (PLANT(PREVOTE_WHILE_SAVING, false, !raft_record_is_durable(raft))) {
        return;
    }
    if (grant) {
        yield_to(raft, message);
    }
    raft_send(raft, (struct raft_message){
                        .type = RAFT_MSG_PREVOTE_ANSWER,
                        .to = message->from,
                        .term = grant ? message->term : raft->term,
                        .reject = !grant,
                    });
}

void raft_on_vote(struct raft *raft, const struct raft_message *message)
{
    bool is_free = raft->vote == message->from || (raft->vote == 0 && raft->leader == 0);
    bool grant = message->term == raft->term && is_free &&
                 PLANT(VOTE_ANY_LOG, true, is_up_to_date(raft, message));

    CHECK_OP(message->term, <=, raft->term);
    if (grant) {
        CHECK(raft->role == RAFT_FOLLOWER || raft->role == RAFT_PRE_CANDIDATE);
        raft->vote = message->from;
        raft->role = RAFT_FOLLOWER;
        raft->campaign_waits = false;
        raft_election_reset(raft);
    }
    raft_send(raft, (struct raft_message){
                        .type = RAFT_MSG_VOTE_ANSWER,
                        .to = message->from,
                        .reject = !grant,
                    });
}

void raft_on_vote_answer(struct raft *raft, const struct raft_message *message)
{
    bool pre = message->type == RAFT_MSG_PREVOTE_ANSWER;
    uint64_t term = pre && !message->reject ? raft->term + 1 : raft->term;
    struct raft_progress *peer = raft_progress_find(raft, message->from);

    if (!(pre ? raft->role == RAFT_PRE_CANDIDATE : raft->may_win) || message->term != term ||
        peer == NULL || !raft_peer_votes(peer) || *vote_of(peer, pre) == RAFT_VOTE_GRANTED) {
        return;
    }
    *vote_of(peer, pre) = message->reject ? RAFT_VOTE_REFUSED : RAFT_VOTE_GRANTED;
    advance_if_won(raft);
    give_up_if_lost(raft);
}

void raft_on_transfer(struct raft *raft, const struct raft_message *message)
{
    raft_leader_heard(raft, message->from);
    if (!raft_may_campaign(raft)) {
        return;
    }
    if (log_is_durable(raft)) {
        campaign(raft, true /* forced */);
    } else {
        raft->transfer_waits = true;
    }
}
