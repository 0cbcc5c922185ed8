/* SPDX-License-Identifier: Apache-2.0
 *
 * Private to the files of this directory, which connect the modules of a replica: replica_life.c (new, start, free),
 * replica_peer.c (messages of other replicas), replica.c (the iteration), notify.c and losses.c (lost log data).
 */
#pragma once

#include "server/base/newest_members.h"
#include "server/base/state.h"

/* Limits of one read from the log. */
#define LOG_READ_BYTES (1u * MIB)
#define LOG_READ_COUNT 512u

/* An applied entry whose notifications are being sent. */
struct notifier {
    uint64_t index; /* index of the entry; 0: there is none */
    struct tree_result result;
    uint64_t maker; /* the session that needs no events (native_maker); 0: none */
    size_t sent;    /* changes notified so far */
};

/* The state that only the files in this directory use. */
struct replica_loop {
    uint64_t deadline_ms;      /* returned by the last iteration */
    int64_t clock_ns;          /* the wall clock of this machine */
    uint64_t apply_index;      /* the index to apply up to, as soon as the store has room */
    size_t work_left;          /* remaining work budget of this iteration (ITERATION_WORK_MAX) */
    uint64_t log_bytes;        /* total size of all entries applied so far */
    uint64_t polled_log_bytes; /* log_bytes as the store knows it */
    /* when the read index was requested, or 0 if it was not requested yet; the wait for the first level begins then */
    uint64_t serving_asked_ms;
    /* must be applied before serving starts; UINT64_MAX if unknown */
    uint64_t serving_index;
    uint64_t old_commit_index; /* the commit index that the log had recorded before this start */
    bool has_left;             /* this replica was removed and has closed its clients */
    /* When to notify clients that there is no leader, or 0 if no such notice is pending. */
    uint64_t leaderless_ms;
    uint64_t sample_index; /* the entry whose commit latency is being measured; 0: none */
    uint64_t sample_us;    /* when that entry was appended */
    struct raft_entry
        *unfinished; /* a reference to the entry that the tree has begun to apply, or NULL */
    struct notifier notifier;
};

/* ---- replica.c ---- */

/* Records a change of role, leader or term, and notifies the affected modules. */
void replica_follow_role(struct replica *replica);
/* Stops serving if this replica was removed from the ensemble. */
void replica_follow_members(struct replica *replica);

/* ---- losses.c ---- */

/* Handles a log that has lost entries or the vote. Decides how this replica can continue, and logs the decision. Sets
 * start->lost_index and start->lost_term. Fails with ERR_CORRUPT if the replica must not start. */
enum err losses_check(const struct replica *replica, const struct log_state *state,
                      const struct newest_members *newest, struct raft_start *start);
/* Logs a finding of the leader: this replica lacks log entries that it acknowledged earlier. */
void losses_log_reported(const struct replica *replica, const struct raft_effects *effects);
/* Checks whether this replica was started from an old copy of its data directory. The copy is old if our member list makes
 * us the only voter, but a peer of the same ensemble has a newer list. For an old copy, the function stops the replica
 * permanently and returns true. The replica must stop because it might have written entries that no other replica
 * has. */
bool losses_end_older_copy(const struct replica *replica, const struct replica_hello *hello);

/* ---- notify.c ---- */

/* Call after the tree has applied a command. No further entry is applied until all notifications are sent
 * (replica_is_notifying). */
void notify_begin(struct replica *replica, uint64_t index, const struct tree_result *result);
/* Marks a log entry as applied. Call it after all notifications of the entry are sent. */
void notify_end(struct replica *replica, uint64_t index);
/* Sends as many notifications as one iteration allows. Returns the work done, counted in changes. */
size_t notify_continue(struct replica *replica);
