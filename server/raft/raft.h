/* SPDX-License-Identifier: Apache-2.0
 *
 * The Raft core: a pure step function. It uses no socket, file, clock, thread or random source.
 *
 * In each iteration the caller passes events to raft_step(), and then carries out the result of raft_effects() in order:
 *   1. Send the messages. Messages that must wait for a save are not listed yet.
 *   2. Submit `save_*` to the log thread: first the {term, vote} record, then the entries.
 *   3. Fetch old entries for slow followers, and report them with RAFT_EV_FETCHED.
 *   4. Apply the entries up to `apply_index`, and report that with RAFT_EV_APPLIED.
 *   5. Answer each confirmed read once the applied index has reached its index.
 * Finally it calls raft_effects_done(). Call all functions from the loop thread.
 *
 * Sources: Ongaro, "Consensus: Bridging Theory and Practice" (the dissertation), 3, 4, 6.4, 9.6; etcd's raft.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buffer.h"
#include "common/base/err.h"
#include "common/base/limits.h"

enum raft_role {
    RAFT_FOLLOWER,
    RAFT_PRE_CANDIDATE,
    RAFT_CANDIDATE,
    RAFT_LEADER,
};

enum raft_entry_type {
    RAFT_ENTRY_COMMAND = 1, /* opaque bytes for the tree */
    RAFT_ENTRY_NOOP = 2,    /* the first entry of a new leader */
    RAFT_ENTRY_MEMBERS = 3, /* struct raft_members, encoded */
};

/* A log entry. Only the loop thread changes the reference count. The bytes never change, so the log thread can read
 * them while the loop thread holds a reference. */
struct raft_entry {
    uint64_t index;
    uint64_t term;
    int64_t time_ns; /* set by the leader; see raft_event.time_back_ns */
    uint32_t references;
    uint32_t len;
    uint8_t type; /* enum raft_entry_type */
    uint8_t data[];
};

/* Returns a new entry with one reference. The entry holds a copy of `data`, or uninitialized bytes if `data` is NULL. */
struct raft_entry *raft_entry_new(uint8_t type, const void *data, size_t len);
struct raft_entry *raft_entry_ref(struct raft_entry *entry);
void raft_entry_unref(struct raft_entry *entry);

/* ---- members ---- */

struct raft_member {
    uint64_t id;          /* starts at 1; never reused for another replica */
    uint64_t incarnation; /* random id of the data directory; may be 0 (unknown) for a learner */
    bool voter;           /* false for a learner and for a leaving member */
    bool was_voter;       /* was a voter before the current joint configuration */
    bool leaving;         /* is removed when the current joint configuration ends */
    bool joining; /* a learner to promote once it has caught up; the core only stores this flag */
    char address[ADDRESS_BYTES_MAX + 1];
};

/* A cluster configuration. It is joint if any member has was_voter (dissertation 4.3): elections, commits and
 * heartbeat rounds then need a majority of the new voters and a majority of the old voters. */
struct raft_members {
    uint64_t last_id; /* the highest id that any member ever had */
    size_t count;
    struct raft_member member[MEMBERS_MAX]; /* by ascending id */
};

/* Encode and decode the data of a RAFT_ENTRY_MEMBERS entry. Decoding invalid data fails with ERR_MALFORMED. */
void raft_members_encode(const struct raft_members *members, struct buffer *out);
enum err raft_members_decode(const uint8_t *data, size_t len, struct raft_members *out);
const struct raft_member *raft_members_find(const struct raft_members *members, uint64_t id);
bool raft_members_is_joint(const struct raft_members *members);
size_t raft_members_voters(const struct raft_members *members);

/* ---- messages ---- */

enum raft_message_type {
    RAFT_MSG_PREVOTE = 1,
    RAFT_MSG_PREVOTE_ANSWER = 2,
    RAFT_MSG_VOTE = 3,
    RAFT_MSG_VOTE_ANSWER = 4,
    RAFT_MSG_APPEND = 5,
    RAFT_MSG_APPEND_ANSWER = 6,
    RAFT_MSG_HEARTBEAT = 7,
    RAFT_MSG_HEARTBEAT_ANSWER = 8,
    RAFT_MSG_READ_INDEX = 9,         /* follower -> leader: `context` numbers the request */
    RAFT_MSG_READ_INDEX_ANSWER = 10, /* leader -> follower: `commit` answers `context` */
    RAFT_MSG_TRANSFER = 11,          /* leader -> follower: campaign at once */
};

/* Meaning of the fields by type; a field not named is zero.
 *   (PRE)VOTE          term, log_index and log_term of the candidate's DURABLE end; force: leadership transfer
 *   PREVOTE            also hint_index, hint_term, as in a HEARTBEAT
 *   (PRE)VOTE_ANSWER   term, reject
 *   APPEND             log_index, log_term = entry before the first; commit; entries
 *   APPEND_ANSWER      rejected: log_index as in the APPEND; hint_index, hint_term = the last entry that may match
 *                      accepted: log_index = durable match index; log_term = its term or 0; the sender's commit or 0
 *   HEARTBEAT          commit, at most the follower's match; context = round, or 0 if no answer is wanted;
 *                      log_index = the leader's durable index; it is capped at the leader's commit index unless
 *                      leader and receiver form a majority;
 *                      hint_index, hint_term = the last entry that the receiver has stored (raft_rollback.c), or 0
 *   HEARTBEAT_ANSWER   context = round, or 0 for a mere sign of life */
struct raft_message {
    enum raft_message_type type;
    uint64_t from;
    uint64_t to;
    uint64_t term;
    uint64_t log_index;
    uint64_t log_term;
    uint64_t commit;
    uint64_t context;
    uint64_t hint_index;
    uint64_t hint_term;
    bool reject;
    bool force;
    int64_t clock_ns; /* sender's clock, or 0 if not sent; not used by the core */
    size_t entry_count;
    /* The core owns the entries of an outgoing message until raft_effects_done. In RAFT_EV_MESSAGE the caller owns
     * them, and the core takes its own references. */
    struct raft_entry **entries;
};

/* ---- events ---- */

enum raft_event_type {
    RAFT_EV_TICK,           /* time has passed; due at effects.deadline_ms, but always allowed */
    RAFT_EV_MESSAGE,        /* `message` arrived from a member of the right incarnation */
    RAFT_EV_PROPOSE,        /* the leader appends and references `entry`, and sets index and term */
    RAFT_EV_READ,           /* request a read index, in any role; effects.reads has the answer */
    RAFT_EV_TERM_SAVED,     /* the saved {term, vote} record of `term` is durable */
    RAFT_EV_LOG_SAVED,      /* a save is durable; `index` and `term` name its last entry */
    RAFT_EV_APPLIED,        /* the entries up to `index` are applied to the tree */
    RAFT_EV_FETCHED,        /* `entries` were fetched for `peer` (none if they are compacted);
                            `log_term` is the term of the entry before the first */
    RAFT_EV_PEER_CLOSED,    /* `peer` disconnected; if it is the leader, pre-vote within 30 ms */
    RAFT_EV_PEER_CONNECTED, /* `peer` reconnected; a leader must get PEER_CLOSED instead */
    RAFT_EV_PEER_SENDING,   /* a part of a message from `peer` has arrived */
    RAFT_EV_ROUND,          /* the leader begins a round of heartbeats; see raft_status.round */
    RAFT_EV_TRANSFER,       /* transfer leadership to the voter `peer` */
    RAFT_EV_STALLED,        /* this process was stalled, so restart the timeouts */
    RAFT_EV_CHANGE,         /* begin a change to `members`, which must not be joint */
    RAFT_EV_COMPACTED,      /* the log on disk now begins at `index` */
    RAFT_EV_SNAPSHOT_ENDED, /* `peer` installed a snapshot at `index`; index is 0 after a failure */
    RAFT_EV_WAS_COMMITTED,  /* the entries up to `index` were committed before this start */
};

struct raft_event {
    enum raft_event_type type;
    uint64_t now_ms; /* monotonic, never less than in the event before */
    const struct raft_message *message;
    struct raft_entry *entry;
    struct raft_entry **entries;
    size_t entry_count;
    const struct raft_members *members;
    /* The core hides clock skew: if a new entry's time is before the previous entry's time, the new entry gets the
     * previous time. Exception: if time_back_ns is not 0, a difference of at least time_back_ns is not hidden. */
    int64_t time_back_ns;
    uint64_t peer;
    uint64_t index;
    uint64_t term;
    uint64_t log_term;
    uint64_t context;
};

/* ---- effects ---- */

struct raft_read {
    uint64_t context; /* copied from RAFT_EV_READ */
    uint64_t index;   /* answer the read once this index is applied */
    enum err err;     /* ERR_OK, or ERR_NO_LEADER if the read failed and must be retried */
};

struct raft_fetch {
    uint64_t peer;  /* the follower that needs the entries, or our own id if we need their terms */
    uint64_t index; /* first entry wanted; the term of index - 1 is wanted too */
    size_t bytes_max;
};

struct raft_effects {
    bool save_term; /* make {term, vote} durable, then report RAFT_EV_TERM_SAVED */
    uint64_t term;
    uint64_t vote; /* 0: none */
    bool truncate; /* first remove all entries >= truncate_index from the log */
    uint64_t truncate_index;
    size_t save_count; /* then append the entries in `save` and report RAFT_EV_LOG_SAVED */
    struct raft_entry **save;
    uint64_t lost_index; /* if not 0, durably record that the disk has lost this entry */
    uint64_t lost_term;
    size_t message_count;
    const struct raft_message *messages;
    size_t fetch_count;
    const struct raft_fetch *fetches;
    uint64_t apply_index; /* min(commit index, own durable index): apply up to here */
    size_t read_count;
    const struct raft_read *reads;
    /* These peers need compacted entries. Send a snapshot to each peer, then report RAFT_EV_SNAPSHOT_ENDED. */
    size_t snapshot_count;
    const uint64_t *snapshots;
    bool role_changed;    /* role, leader or term changed since the last effects */
    uint64_t deadline_ms; /* when the next RAFT_EV_TICK is due */
};

/* ---- core ---- */

struct raft_config {
    uint64_t id;
    uint64_t
        incarnation; /* of this data directory; a member with another one is not this replica */
    uint64_t seed;   /* for timeouts and request numbers; differs at each start */
    uint32_t heartbeat_ms;    /* 50 */
    uint32_t election_min_ms; /* 300 */
    uint32_t election_max_ms; /* 600 */
    size_t tail_bytes_max;    /* of unapplied entries in memory; 0: RAFT_TAIL_BYTES_MAX */
};

/* The state on disk at start. */
struct raft_start {
    uint64_t term;
    uint64_t vote;
    uint64_t first_index; /* first entry on disk, or last_index + 1 if the log is empty */
    uint64_t last_index;  /* last durable entry */
    uint64_t last_term;
    uint64_t applied_index;
    int64_t last_time_ns; /* time of the last entry */
    uint64_t lost_index;  /* the last entry that the disk has lost, or 0 if none */
    uint64_t lost_term;
    struct raft_members members; /* from the newest RAFT_ENTRY_MEMBERS entry in log or store */
    uint64_t members_index;      /* index of that entry */
    /* The previous configuration, needed if entry members_index is truncated. Empty if that entry is committed. */
    struct raft_members members_before;
    uint64_t members_before_index;
    uint64_t now_ms;
};

struct raft;

/* Creates a core. After installing a snapshot, a replica must create a new core.
 * That core starts after the snapshot and keeps the same {term, vote}. */
struct raft *raft_new(const struct raft_config *config, const struct raft_start *start);
void raft_free(struct raft *raft);

/* Processes one event. Returns ERR_OK or, depending on the event, one of these errors:
 *   PROPOSE   ERR_NOT_LEADER. ERR_LIMIT at UNCOMMITTED_BYTES_MAX or during a leadership transfer; nothing has changed,
 *             so try later.
 *   CHANGE    ERR_NOT_LEADER. ERR_LIMIT during a leadership transfer, or until the no-op and the previous change are
 *             committed; try later. ERR_INVALID if the members are joint, have no voter or are not sorted by id, or if
 *             a voter's incarnation is unknown or would change.
 *   READ      ERR_LIMIT at READS_WAITING_MAX.
 *   TRANSFER  ERR_NOT_LEADER. ERR_INVALID if `peer` is not another voter.
 *   MESSAGE   ERR_MALFORMED if the message is dropped, for example for entries out of sequence or an unknown type. */
enum err raft_step(struct raft *raft, const struct raft_event *event);

/* Returns the effects of the events since the last raft_effects_done. The result is valid until the next raft_step or
 * raft_effects_done. Repeated calls are allowed. Between raft_effects and raft_effects_done, raft_step accepts
 * only RAFT_EV_READ, PROPOSE and APPLIED. The next raft_effects returns the effects of these events. */
const struct raft_effects *raft_effects(struct raft *raft);
void raft_effects_done(struct raft *raft);

/* Returns the entry without taking a reference, or NULL if it must be read from disk (see tail_bytes_max). */
struct raft_entry *raft_entry_at(const struct raft *raft, uint64_t index);

struct raft_peer_status {
    uint64_t id;
    uint64_t match_index; /* keeps its last known value while the peer is disconnected */
    uint64_t next_index;
    bool active;   /* answered within an election timeout; leader only */
    bool snapshot; /* the peer needs a snapshot; leader only */
};

struct raft_status {
    enum raft_role role;
    uint64_t term;
    uint64_t vote;
    uint64_t leader;          /* 0: unknown */
    bool leader_ready;        /* this is the leader and the no-op of its term is committed */
    uint64_t round;           /* the newest round of heartbeats; leader only */
    uint64_t round_confirmed; /* the newest round that a majority has answered; leader only */
    uint64_t commit_index;
    uint64_t last_index;
    uint64_t durable_index;
    uint64_t applied_index;
    bool lacks_entries;     /* the disk has lost entries, and the log has not caught up with them */
    uint64_t members_index; /* the entry that holds raft_members() */
    bool change_ready;      /* this is the leader, and it can accept RAFT_EV_CHANGE now */
    size_t peer_count;
    struct raft_peer_status peer[MEMBERS_MAX];
};

void raft_status(const struct raft *raft, struct raft_status *out);
/* The last received entry that is committed, or that the leader has announced as saved. Another replica may already have
 * told a client of such an entry. While this replica is saving, announced entries count before they are received too,
 * because the leader holds entries back from a replica with many unsaved ones. */
uint64_t raft_announced_index(const struct raft *raft);
const struct raft_members *raft_members(const struct raft *raft);
/* The newest members that are known to be committed, and the index of their entry. */
const struct raft_members *raft_members_committed(const struct raft *raft, uint64_t *out_index);
