/* SPDX-License-Identifier: Apache-2.0
 *
 * Handles a disk that has lost data that the replica had acknowledged (docs/consensus.md, "Damaged and old disks").
 *
 *     lost              others vote                               the only voter
 *     entries           votes only for replicas that have them    continues without them
 *     term and vote     does not start                            continues: its vote was always for itself
 */
#include <inttypes.h>

#include "common/logging.h"
#include "server/conductor.h"

/* A snapshot may have replaced the lost entries since the log was opened. */
static bool lacks_entries(const struct log_state *state)
{
    return state->last_term != state->lost_term ? state->last_term < state->lost_term
                                                : state->last_index < state->lost_index;
}

enum err losses_judge(const struct replica *replica, const struct log_state *state,
                      const struct newest_members *newest, struct raft_start *start)
{
    bool is_alone = newest_members_is_alone(newest, &replica->identity);

    if (state->vote_is_lost && !is_alone) {
        return ERR_CORRUPT; /* The host has already refused this case with a message. */
    }
    if (state->vote_is_lost) {
        log_error("replica", "vote_lost",
                  "last_index=%" PRIu64 " action=\"continues, as no other replica votes\"",
                  state->last_index);
    }
    if (lacks_entries(state)) {
        log_error("replica", "entries_lost",
                  "last_index=%" PRIu64 " acknowledged=%" PRIu64 " action=\"%s\"",
                  state->last_index, state->lost_index,
                  is_alone
                      ? "continues without them, as no other replica votes"
                      : "votes only for replicas that have them, until the leader has sent them");
    }
    start->lost_index = is_alone ? 0 : state->lost_index;
    start->lost_term = is_alone ? 0 : state->lost_term;
    return ERR_OK;
}

void losses_told(const struct replica *replica, const struct raft_effects *effects)
{
    struct raft_status status;

    raft_status(replica->raft, &status);
    log_error("replica", "entries_lost",
              "last_index=%" PRIu64 " acknowledged=%" PRIu64 " leader=%" PRIu64
              " reason=\"the disk is older than what the leader knows\""
              " action=\"votes only for replicas that have them, until the leader has sent them\"",
              status.durable_index, effects->lost_index, status.leader);
}
