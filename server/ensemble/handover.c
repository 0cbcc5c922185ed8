/* SPDX-License-Identifier: Apache-2.0
 *
 * Chooses the next leader and starts the transfer.
 */
#include "server/ensemble/handover.h"

#include "server/ensemble/upkeep.h"

uint64_t handover_successor(const struct replica *replica, const struct raft_members *members,
                            bool has_space)
{
    const struct raft_peer_status *best = NULL;
    struct raft_status status;

    raft_status(replica->raft, &status);
    for (size_t i = 0; i < status.peer_count; i++) {
        const struct raft_peer_status *peer = &status.peer[i];
        const struct raft_member *member = raft_members_find(members, peer->id);
        if (peer->active && member != NULL && member->voter &&
            !(has_space && upkeep_is_low(replica, peer->id)) &&
            (best == NULL || peer->match_index > best->match_index)) {
            best = peer;
        }
    }
    return best != NULL ? best->id : 0;
}

uint64_t handover_choice(const struct replica *replica, const struct raft_members *members)
{
    uint64_t id = handover_successor(replica, members, /* has_space */ true);

    return id != 0 ? id : handover_successor(replica, members, /* has_space */ false);
}

void handover(const struct replica *replica, const struct raft_members *members)
{
    struct raft_event event = {.type = RAFT_EV_TRANSFER, .peer = handover_choice(replica, members)};

    if (event.peer != 0) {
        (void)replica_step(replica, &event);
    }
}
