/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides when the leader hands over of its own accord.
 *
 * A handover takes an election, which is slow on slow disks. So a slow disk alone is no reason. The leader needs proof
 * that the others are faster without it, and its own log gives that proof: an entry that is committed before it is
 * durable here was saved by a majority without the leader. The leader times one entry at a time.
 */
#include "server/ensemble/leadership.h"

#include <inttypes.h>
#include <sys/param.h>

#include "common/base/logging.h"
#include "common/base/plant.h"
#include "server/ensemble/lag.h"
#include "server/ensemble/members.h"
#include "server/ensemble/rebuild.h"
#include "server/ensemble/space.h"
#include "server/ensemble/upkeep.h"

#define SLOW_MS \
    500u /* a disk is slow if a write, or its delay behind the majority, takes this long */
#define SLOW_AGAIN_MS   10000u /* minimum interval between a replica's handovers for a slow disk */
#define DAMAGE_AGAIN_MS 3000u  /* the same for a damaged store */
#define SLOW_KEPT_MS    60000u /* a disk counts as slow for this long afterwards */
/* The delay must also be this many times the time that the majority needed. Equal disks reach half of that, because an
 * entry may wait for other syncs on one disk and for none on the others. */
#define SLOWER_TIMES 4u
#define PRIORITY_MS  5000u /* a leader leads for this long before it yields to a higher priority */
/* The same if the last leader has handed over to it: that leader or an administrator had a reason. */
#define PRIORITY_CHOSEN_MS 60000u
#define CHECK_MS           1000u /* interval of the search for such a replica */
/* Before a planned stop, a leader waits this long for its successor. */
#define LEAVE_MS 1000u

void leadership_note_sync(struct replica *replica, uint64_t sync_us)
{
    if (sync_us >= SLOW_MS * 1000u) {
        replica->leadership.slow_until_ms = replica->now_ms + SLOW_KEPT_MS;
    }
}

bool leadership_disk_is_slow(const struct replica *replica)
{
    return replica->now_ms < replica->leadership.slow_until_ms;
}

/* ---- a slow leader ---- */

/* Continues to time an entry, or chooses the next one. Returns true if the entry proves that this disk is too slow. */
static bool time_entry(struct leadership *own, const struct raft_status *raft, uint64_t now_ms)
{
    if (raft->last_index != own->newest.index) {
        own->newest = (struct timed_entry){.index = raft->last_index, .appended_ms = now_ms};
    }
    if (raft->durable_index >= own->timed.index) {
        own->timed = own->newest;
    }
    struct timed_entry *entry = &own->timed;
    if (raft->durable_index >= entry->index) {
        return false;
    }
    if (PLANT(HANDOVER_ALWAYS, now_ms - entry->appended_ms >= SLOW_MS, false)) {
        return true;
    }
    if (raft->commit_index < entry->index) {
        return false;
    }
    entry->committed_ms = entry->committed_ms != 0 ? entry->committed_ms : now_ms;
    uint64_t majority_ms = entry->committed_ms - entry->appended_ms;
    return now_ms - entry->committed_ms >= MAX(SLOW_MS, SLOWER_TIMES * majority_ms);
}

static void hand_over_if_slow(struct replica *replica, const struct raft_status *raft)
{
    struct leadership *own = &replica->leadership;
    bool is_slow = time_entry(own, raft, replica->now_ms) || lag_is_behind(replica) ||
                   space_stands_aside(replica);

    if (PLANT(HANDOVER_NEVER, true, !is_slow) || replica->now_ms < own->slow_due_ms) {
        return;
    }
    uint64_t successor = handover_choice(replica, members_now(replica));
    if (successor != 0) {
        own->slow_due_ms = replica->now_ms + SLOW_AGAIN_MS;
        log_warn("replica", "disk_slow",
                 "sync_ms=%" PRIu64 " to=%" PRIu64 " action=\"transfers leadership\"",
                 replica->now_ms - own->timed.appended_ms, successor);
        replica_signal(replica, (struct raft_event){.type = RAFT_EV_TRANSFER, .peer = successor});
    }
}

/* ---- a damaged leader ---- */

static void hand_over_if_damaged(struct replica *replica)
{
    struct leadership *own = &replica->leadership;

    if (PLANT(DAMAGED_LEADS, true, !rebuild_is_damaged(replica, replica->identity.id)) ||
        replica->now_ms < own->damage_due_ms) {
        return;
    }
    uint64_t successor = handover_successor(replica, members_now(replica), /* has_space */ true);
    if (successor != 0 && !rebuild_is_damaged(replica, successor)) {
        own->damage_due_ms = replica->now_ms + DAMAGE_AGAIN_MS;
        log_warn("replica", "damaged_hands_over", "to=%" PRIu64, successor);
        replica_signal(replica, (struct raft_event){.type = RAFT_EV_TRANSFER, .peer = successor});
    }
}

/* ---- priorities ---- */

/* Returns the healthy voter with the highest priority above the leader's. Returns 0 if there is none, or if its
 * election would need a slow disk. A healthy voter has saved the entries up to `saved_index`. */
static uint64_t find_preferred(const struct replica *replica, const struct raft_status *raft,
                               uint64_t saved_index)
{
    const struct raft_members *members = members_now(replica);
    uint32_t priority = replica->options.priority;
    size_t fast_voters = leadership_disk_is_slow(replica) ? 0 : 1;
    uint64_t id = 0;

    for (size_t i = 0; i < raft->peer_count; i++) {
        const struct raft_peer_status *status = &raft->peer[i];
        const struct peer *peer = peers_find(replica->peers, status->id);
        if (peer == NULL || !raft_members_find(members, peer->id)->voter || !status->active ||
            status->match_index < saved_index || peer->is_behind || peer->is_slow) {
            continue;
        }
        fast_voters++;
        if (peer->priority > priority && !peer->is_damaged && !upkeep_is_low(replica, peer->id)) {
            priority = peer->priority;
            id = peer->id;
        }
    }
    return fast_voters > raft_members_voters(members) / 2 ? id : 0;
}

/* A member without a client port is only there to make a majority, so it never stays for long. */
static uint64_t time_in_office_ms(const struct replica *replica)
{
    bool is_chosen = replica->leadership.chosen_term == replica->term;

    return is_chosen && replica->options.clients_at[0] != '\0' ? PRIORITY_CHOSEN_MS : PRIORITY_MS;
}

static void yield_to_priority(struct replica *replica, const struct raft_status *raft)
{
    struct leadership *own = &replica->leadership;

    if (replica->now_ms < own->check_due_ms) {
        return;
    }
    bool is_due = PLANT(PRIORITY_IGNORED, false, replica->now_ms >= own->yield_due_ms);
    uint64_t id = is_due ? find_preferred(replica, raft, own->checked_index) : 0;
    own->checked_index = raft->commit_index;
    own->check_due_ms = replica->now_ms + CHECK_MS;
    if (id != 0) {
        own->yield_due_ms = replica->now_ms + time_in_office_ms(replica);
        log_info("replica", "priority_hands_over", "to=%" PRIu64, id);
        replica_signal(replica, (struct raft_event){.type = RAFT_EV_TRANSFER, .peer = id});
    }
}

void leadership_note_chosen(struct replica *replica, uint64_t term)
{
    replica->leadership.chosen_term = term;
}

/* ---- a planned stop ---- */

void leadership_leave(struct replica *replica)
{
    bool leads = replica->role == RAFT_LEADER && replica->peers->count != 0;

    replica->leadership.leave_ms = replica->now_ms + (leads ? LEAVE_MS : 0);
    if (leads) {
        handover(replica, members_now(replica));
    }
}

bool leadership_may_stop(const struct replica *replica)
{
    return replica->now_ms >= replica->leadership.leave_ms || replica->role != RAFT_LEADER;
}

void leadership_iteration(struct replica *replica)
{
    struct leadership *own = &replica->leadership;
    struct raft_status raft;

    if (replica->role != RAFT_LEADER) {
        return;
    }
    raft_status(replica->raft, &raft);
    if (own->term != raft.term) {
        own->term = raft.term;
        own->newest = own->timed = (struct timed_entry){.index = 0};
        own->check_due_ms = 0;
        own->yield_due_ms =
            replica->now_ms + PLANT(PRIORITY_AT_ONCE, 0, time_in_office_ms(replica));
    }
    hand_over_if_damaged(replica);
    hand_over_if_slow(replica, &raft);
    yield_to_priority(replica, &raft);
}
