/* SPDX-License-Identifier: Apache-2.0
 *
 * Raft assumes that index and term identify an entry. After a majority has gone back in time, both are used again, and
 * Raft would mix the two pasts. But the times of the entries differ. So replicas name entries with their times in
 * hellos and reports. Whichever of two replicas has both versions of an entry finds the contradiction, and reports it.
 *
 * Invariants:
 *   1. No Raft message goes to or comes from a contradicting peer (server/replica.c, server/replica_peer.c).
 *   2. A name that cannot be compared yet is kept, and not replaced by a later one. Later entries may be equal even
 *      though the pasts differ.
 */
#include "server/ensemble/pasts.h"

#include <inttypes.h>

#include "common/base/logging.h"
#include "common/base/plant.h"
#include "common/base/version.h"
#include "server/ensemble/reports.h"

#define REASON                                                                                   \
    "the leader has other entries, because the data directories of a majority were replaced by " \
    "older copies; only this data directory may still have the changes made since"
#define ACTION                                                                                 \
    "stops; to keep these changes, stop all replicas and run 'quorumd --recover-alone' here; " \
    "to follow the majority, move the data directory away and start again"

enum verdict {
    VERDICT_FITS,
    VERDICT_CONTRADICTS,
    VERDICT_LATER
};

/* ---- our own entries ---- */

struct entry_name pasts_applied(const struct replica *replica)
{
    const struct tree *tree = replica->tree;

    if (tree_feature_level(tree) < FEATURE_GUARDS) {
        return (struct entry_name){.index = 0}; /* Such a tree does not keep the entry's time. */
    }
    return (struct entry_name){tree_applied_index(tree), tree_applied_term(tree),
                               tree_applied_time_ns(tree)};
}

/* Returns a name with index 0 if the log lacks the entry. */
static struct entry_name name_in_log(const struct replica *replica, uint64_t index)
{
    struct raft_entry *entry = NULL;
    struct raft_status raft;
    size_t count = 0;

    replica_raft_status(replica, &raft);
    if (index == 0 || index > raft.last_index) {
        return (struct entry_name){.index = 0};
    }
    if ((entry = raft_entry_at(replica->raft, index)) != NULL) {
        raft_entry_ref(entry);
    } else if (replica->env.log_read(replica->env.context, index, /* bytes_max */ 0, 1, &entry,
                                     &count) != ERR_OK) {
        return (struct entry_name){.index = 0};
    }
    const struct entry_name name = {entry->index, entry->term, entry->time_ns};
    raft_entry_unref(entry);
    return name;
}

struct entry_name pasts_last(const struct replica *replica)
{
    struct raft_status raft;

    replica_raft_status(replica, &raft);
    return name_in_log(replica, raft.last_index);
}

/* ---- comparing ---- */

/* Compares a peer's entry with ours. `is_applied` says that the peer has applied it. Only then is another term at the
 * same index a contradiction, because a leader may replace entries that are not committed. */
static enum verdict compare(const struct replica *replica, const struct entry_name *theirs,
                            bool is_applied)
{
    const struct entry_name applied = pasts_applied(replica);
    bool is_ahead = theirs->index > applied.index;

    if (PLANT(PASTS_MIX, true, theirs->index == 0)) {
        return VERDICT_FITS;
    }
    /* Terms never fall within one past. This test needs no entry, so it also works after a compaction. */
    if (is_applied && (is_ahead ? theirs->term < applied.term : theirs->term > applied.term)) {
        return VERDICT_CONTRADICTS;
    }
    struct entry_name ours =
        theirs->index == applied.index ? applied : name_in_log(replica, theirs->index);
    if (ours.index != 0 && ours.term == theirs->term) {
        return ours.time_ns == theirs->time_ns ? VERDICT_FITS : VERDICT_CONTRADICTS;
    }
    if (is_ahead) {
        return VERDICT_LATER;
    }
    return ours.index != 0 && is_applied ? VERDICT_CONTRADICTS : VERDICT_FITS;
}

/* Compares the entry *open. Clears it, unless it must be compared again later. */
static void settle(const struct replica *replica, struct peer *peer, struct entry_name *open,
                   bool is_applied)
{
    enum verdict verdict = compare(replica, open, is_applied);

    if (verdict == VERDICT_CONTRADICTS && !peer->past.is_other) {
        peer->past.is_other = true;
        reports_send_soon(replica);
        log_error(
            "replica", "pasts_differ",
            "peer=%" PRIu64 " index=%" PRIu64
            " reason=\"the two replicas have different entries, because data directories were "
            "replaced by older copies\" action=\"ignores that peer; a replica stops if "
            "the leader contradicts it\"",
            peer->id, open->index);
    }
    if (verdict != VERDICT_LATER) {
        *open = (struct entry_name){.index = 0};
    }
}

static void take(const struct replica *replica, struct peer *peer, struct entry_name name,
                 bool is_applied)
{
    struct entry_name *open = is_applied ? &peer->past.applied : &peer->past.last;

    settle(replica, peer, open, is_applied);
    settle(replica, peer, &name, is_applied);
    *open = open->index != 0 ? *open : name;
}

void pasts_take_hello(const struct replica *replica, struct peer *peer,
                      const struct replica_hello *hello)
{
    if (peer->incarnation != hello->incarnation) {
        peer->past = (struct peer_past){.is_other = false};
    }
    take(replica, peer, hello->applied, /* is_applied */ true);
    take(replica, peer, hello->last, /* is_applied */ false);
}

static void stop(const struct replica *replica, const struct peer *leader)
{
    log_error("replica", "state_diverged",
              "leader=%" PRIu64 " index=%" PRIu64 " reason=\"" REASON "\" action=\"" ACTION "\"",
              leader->id, replica->applied_index);
    replica->env.diverged(replica->env.context, replica->applied_index);
    replica->env.fail(replica->env.context, ERR_CORRUPT, "the log contradicts the leader's");
}

/* True if the peer contradicts us and is certain to have a majority. A leader that was paused while the others were
 * restored also reports as a leader, but it steps down within an election timeout. */
static bool is_contradicting_leader(const struct replica *replica, struct peer *peer, bool leads)
{
    if (!leads || !peer_contradicts(peer) || replica->leader != 0) {
        peer->past.leads_ms = 0;
        return false;
    }
    peer->past.leads_ms = peer->past.leads_ms != 0 ? peer->past.leads_ms : replica->now_ms;
    return replica->now_ms - peer->past.leads_ms >= replica->options.election_max_ms * 3 / 2;
}

void pasts_take_report(const struct replica *replica, struct peer *peer, const Wire__Report *report)
{
    peer->past.calls_us_other = false;
    for (size_t i = 0; i < report->n_contradicted; i++) {
        peer->past.calls_us_other |= report->contradicted[i] == replica->identity.id;
    }
    take(replica, peer, entry_name_of(report->applied), /* is_applied */ true);
    settle(replica, peer, &peer->past.last, /* is_applied */ false);
    if (is_contradicting_leader(replica, peer, /* leads */ report->n_progress != 0)) {
        stop(replica, peer);
    }
}
