/* SPDX-License-Identifier: Apache-2.0
 *
 * Handles the loss of acknowledged data from this replica's disk (docs/internals/consensus.md, "Damaged and old
 * disks").
 *
 * If log entries were lost, the replica votes only for candidates that have those entries. If the term and the vote
 * were lost, the replica does not start.
 *
 * Neither rule applies to a replica that is certain to be the only voter. That replica continues without the lost
 * entries. It does not need its lost vote either, because it always votes for itself. A replica is not certain to be
 * the only voter if a lost entry might have added voters.
 */
#include <inttypes.h>

#include "common/base/logging.h"
#include "server/ensemble/members.h"
#include "server/replica_internal.h"

/* True if the log ends before the last lost entry. A loss does not always leave the log that short, because a snapshot
 * might have replaced the lost entries after the log was opened. */
static bool lacks_entries(const struct log_state *state)
{
    return state->last_term != state->lost_term ? state->last_term < state->lost_term
                                                : state->last_index < state->lost_index;
}

enum err losses_check(const struct replica *replica, const struct log_state *state,
                      const struct newest_members *newest, struct raft_start *start)
{
    bool is_alone = newest_members_is_alone(newest, state, &replica->identity);

    if (state->vote_is_lost && !is_alone) {
        /* server/host has already refused to start in this case, with an error message. */
        return ERR_CORRUPT;
    }
    if (state->vote_is_lost) {
        log_error("replica", "vote_lost",
                  "last_index=%" PRIu64 " action=\"continues, because it is the only voter\"",
                  state->last_index);
    }
    if (lacks_entries(state)) {
        log_error("replica", "entries_lost",
                  "last_index=%" PRIu64 " acknowledged=%" PRIu64 " action=\"%s\"",
                  state->last_index, state->lost_index,
                  is_alone ? "continues without the lost entries, because it is the only voter"
                           : "votes only for replicas that have the lost entries, until the leader "
                             "has sent them");
    }
    start->lost_index = is_alone ? 0 : state->lost_index;
    start->lost_term = is_alone ? 0 : state->lost_term;
    return ERR_OK;
}

void losses_log_reported(const struct replica *replica, const struct raft_effects *effects)
{
    struct raft_status status;

    raft_status(replica->raft, &status);
    log_error(
        "replica", "entries_lost",
        "last_index=%" PRIu64 " acknowledged=%" PRIu64 " leader=%" PRIu64
        " reason=\"the disk lacks entries that this replica had acknowledged\" action=\"votes only "
        "for replicas that have the lost entries, until the leader has sent them\"",
        status.durable_index, effects->lost_index, status.leader);
}

bool losses_end_older_copy(const struct replica *replica, const struct replica_hello *hello)
{
    struct raft_status status;

    replica_raft_status(replica, &status);
    /* A membership change cannot be committed without the only voter. Our log says that we are the only voter. So if a
     * peer has a newer member list, our log must be an old copy. */
    if (replica->raft == NULL || status.lacks_entries ||
        hello->members_index <= status.members_index ||
        !newest_members_is_only_voter(members_now(replica), &replica->identity)) {
        return false;
    }
    log_error(
        "replica", "state_diverged",
        "peer=%" PRIu64 " members_index=%" PRIu64 " own=%" PRIu64
        " reason=\"the data directory is an older copy, from before other members were added\""
        " action=\"stops; move the data directory away and start again\"",
        hello->id, hello->members_index, status.members_index);
    replica->env.diverged(replica->env.context, hello->members_index);
    replica->env.fail(replica->env.context, ERR_CORRUPT, "the data directory is an older copy");
    return true;
}
