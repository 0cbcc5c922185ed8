/* SPDX-License-Identifier: Apache-2.0
 *
 * The state of the core. Only for the files of this directory; outsiders include raft.h.
 */
#pragma once

#include "server/raft/raft.h"

#define RAFT_NEVER UINT64_MAX

/* A run of entries with the same term. It begins at `index` and ends before the next run. */
struct raft_run {
    uint64_t index;
    uint64_t term;
};

#define RAFT_RUNS_MAX 1024u /* number of term changes to remember; the oldest is dropped first */

/* The log as this replica sees it. Invariants:
 *   1. Memory holds exactly the entries from tail_first to last_index. Entry i is ring[i & (ring_capacity - 1)].
 *   2. The terms of the entries from runs[0].index to last_index are known, and runs[0].index < tail_first.
 *   3. The entries up to durable_index (<= last_index) are on disk, and no truncation of them is pending.
 *   4. A truncation, and the entries that follow it, are submitted to the log thread only after all earlier saves have
 *      been reported as durable. So such a report never names entries that have since been replaced on disk. */
struct raft_log {
    struct raft_entry **ring;
    size_t ring_capacity; /* a power of two, or 0 */
    size_t tail_bytes;
    uint64_t tail_first;
    uint64_t last_index;
    uint64_t last_term;
    int64_t last_time_ns;
    uint64_t commit_index;
    uint64_t applied_index;
    uint64_t durable_index;
    uint64_t durable_term;
    uint64_t lost_index; /* an entry that the disk once had, or 0; see raft_log_has_loss */
    uint64_t lost_term;
    uint64_t save_next;  /* the first entry not yet submitted */
    uint64_t disk_last;  /* the last entry that the disk will have after all submitted saves */
    uint64_t disk_first; /* the first entry that the disk still has */
    bool in_flight;      /* saves up to disk_last are not yet reported */
    bool truncate;       /* the next save begins with a truncation at truncate_index */
    uint64_t truncate_index;
    uint64_t truncations; /* number of truncations so far */
    struct raft_run runs[RAFT_RUNS_MAX];
    size_t run_count;
    /* True while a scan reads terms from disk. The scan covers the entries from before this process started. */
    bool scanning;
    uint64_t scan_next;
    struct raft_run scan[RAFT_RUNS_MAX];
    size_t scan_count;
};

enum raft_progress_state {
    RAFT_PROBE,     /* `match` is unknown, so send one append and wait for its answer */
    RAFT_REPLICATE, /* `match` is known, so pipeline appends up to the in-flight limits */
    /* the peer needs compacted entries; send only heartbeats until it has a snapshot */
    RAFT_SNAPSHOT,
};

enum raft_vote_state {
    RAFT_VOTE_NONE,
    RAFT_VOTE_GRANTED,
    RAFT_VOTE_REFUSED,
};

/* An unacknowledged append. */
struct raft_inflight {
    uint64_t last_index;
    size_t bytes;
};

/* The state of one peer. Every role uses the peer's identity, `closed`, the votes and `stored_index`. Only a leader
 * uses the other fields. */
struct raft_progress {
    uint64_t id;
    uint64_t incarnation;
    bool voter;
    bool was_voter; /* was a voter before the current joint configuration */
    bool closed;    /* the connection broke, and no message has arrived since */
    enum raft_vote_state prevote;
    enum raft_vote_state vote;
    enum raft_progress_state state;
    /* The last entry that is durable on the peer and matches our log. It is reset to 0 when the connection closes. */
    uint64_t match;
    uint64_t
        stored_index; /* the last entry that the peer's disk must still have (raft_rollback.c) */
    /* The term of the entry stored_index. If that term is unknown, this is the term of an earlier entry. */
    uint64_t stored_term;
    uint64_t next;      /* the next entry to send; > match */
    uint64_t sent_term; /* the term of the last entry that was sent */
    bool probe_sent;
    bool probe_again;   /* this probe is a retry and carries no entries */
    uint64_t probe_end; /* the last entry of the probe */
    size_t probe_bytes;
    bool fetching;
    uint64_t fetch_index;
    /* Earliest time to retry after entries or a snapshot were unavailable. */
    uint64_t fetch_after_ms;
    uint64_t commit_sent;  /* the commit index that the peer learns from our messages */
    uint64_t durable_sent; /* our durable index, as last sent to the peer */
    /* True if the peer advances its commit index by itself, without waiting for our announcement
     * (raft_follower_commit). */
    bool commits;
    uint64_t round_acked;
    uint64_t heard_ms;
    /* Start of the timeout for resending. The timeout restarts when `match` advances. It also restarts when the leader
     * sends an append and no earlier append is in flight. */
    uint64_t moved_ms;
    struct raft_inflight inflight[INFLIGHT_MESSAGES_MAX]; /* ring, oldest at inflight_first */
    size_t inflight_first;
    size_t inflight_count;
    size_t inflight_bytes;
};

/* A waiting read. In the queue, the reads that have been assigned a round come first. */
struct raft_waiting_read {
    uint64_t context;
    uint64_t from; /* the requesting follower, or 0 for a local read */
    uint64_t index;
    /* On a leader, the read waits for this heartbeat round. On a follower, the read waits for this request number. The
     * value is 0 until a round or number is assigned. */
    uint64_t round;
    uint64_t arrived_ms;
};

struct raft_reads {
    struct raft_waiting_read *ring;
    size_t capacity; /* a power of two, or 0 */
    size_t first;
    size_t count;
    size_t asked;     /* number of waiting reads that have a round */
    uint64_t request; /* number of the newest read-index request sent to a leader */
    uint64_t resend_ms;
};

/* Messages to send. `pool` holds a reference to each log entry in these messages, in message order. */
struct raft_outbox {
    struct raft_message *messages;
    size_t count;
    size_t capacity;
    struct raft_entry **pool;
    size_t pool_count;
    size_t pool_capacity;
};

/* The values whose change sets effects.role_changed. */
struct raft_view {
    enum raft_role role;
    uint64_t leader;
    uint64_t term;
};

/* The output of the last raft_effects, remembered for raft_effects_done. */
struct raft_reported {
    bool is_open;
    size_t pool_count;
    uint64_t truncations;
    struct raft_view view;
};

struct raft {
    struct raft_config config;
    uint64_t now_ms;
    uint64_t random;

    /* The {term, vote} record exists in three versions: the current one, the one being saved, and the durable one. Only
     * one save runs at a time. Answers wait in `deferred` until the current version is durable. */
    uint64_t term;
    uint64_t vote;
    bool record_in_flight;
    uint64_t record_term;
    uint64_t record_vote;
    uint64_t saved_term;
    uint64_t saved_vote;

    enum raft_role role;
    uint64_t leader;
    struct raft_log log;

    struct raft_members members;
    uint64_t members_index; /* index of the entry that holds `members` */
    /* The previous members. They are restored if the entry members_index is truncated. A committed entry is never
     * truncated, so the list is allowed to be empty once that entry is committed. */
    struct raft_members members_before;
    uint64_t members_before_index;
    bool is_joint;
    bool self_voter;
    bool self_was_voter;
    bool self_is_member; /* `members` lists this replica with this incarnation */
    struct raft_progress peer[MEMBERS_MAX];
    size_t peer_count;

    /* Elections. */
    uint64_t timeout_ms; /* timeout of the current election */
    uint64_t election_deadline_ms;
    uint64_t heard_ms;   /* time of the last message from the leader */
    bool leader_gone;    /* the leader's connection broke, and no leader has sent a message since */
    uint32_t attempts;   /* election attempts since the last message from a leader */
    bool campaign_waits; /* a campaign waits until the local log is durable */
    bool transfer_waits; /* a leadership transfer waits until the local log is durable */
    bool may_win; /* this replica has campaigned in this term, which has no known leader yet */

    /* Follower. */
    uint64_t verified; /* our log equals the leader's up to here, as seen in this term */
    uint64_t acked;
    bool ack_wanted;
    uint64_t leader_durable; /* the leader's durable index, as reported in this term */
    bool loss_is_unsaved;    /* log.lost_index still has to be saved */

    /* Leader. */
    uint64_t noop_index; /* the first entry of this term */
    /* The durable index that was sent to the followers. They are allowed to commit up to this index. */
    uint64_t durable_announced;
    size_t uncommitted_bytes;
    uint64_t heartbeat_deadline_ms;
    bool heartbeat_wanted;
    uint64_t round;
    uint64_t transfer_to;
    uint64_t transfer_deadline_ms;
    bool transfer_sent;

    struct raft_reads reads;

    /* Effects. */
    struct raft_outbox out;
    struct raft_outbox deferred;
    struct raft_fetch fetches[MEMBERS_MAX + 1];
    size_t fetch_count;
    uint64_t snapshots[MEMBERS_MAX];
    size_t snapshot_count;
    struct raft_read *done_reads;
    size_t done_read_count;
    size_t done_read_capacity;
    struct raft_entry **save;
    size_t save_capacity;
    struct raft_effects effects;
    struct raft_reported reported;
    struct raft_view known; /* role, leader and term at the last raft_effects_done */
};
