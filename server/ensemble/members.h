/* SPDX-License-Identifier: Apache-2.0
 *
 * Tracks the members of the ensemble and derives the peers from them. The peers are the other replicas that this
 * replica communicates with.
 */
#pragma once

#include "server/base/state.h"

/* The digest of a tree after the log entry `index`. An index of 0 marks an unused note. */
struct digest_note {
    uint64_t index;
    uint64_t digest;
};
#define DIGEST_EVERY 1024u /* entries between two digests */
#define DIGEST_NOTES 64u   /* digests remembered per replica */

/* The alarms about a peer's digests, in order of increasing severity. Each alarm is logged once. */
enum peer_alarm {
    PEER_AGREES,   /* no alarm */
    PEER_DIFFERS,  /* the peer's digest differs from ours, and neither has a majority */
    PEER_DIVERGED, /* the peer's digest differs from ours, and ours has a majority */
};

/* A log index that should be reached soon, either by a follower's log or by the commit index. The leader notes its own
 * last log index as the goal. It then counts the report rounds until the goal is reached. A high count shows that the
 * follower or the commit index is falling behind. */
struct goal {
    uint64_t index;
    uint64_t rounds; /* report rounds that have passed without reaching it */
};

/* The comparison of a peer's log with ours (pasts.c). It begins anew with each connection. */
struct peer_past {
    bool is_other;       /* we have found a contradiction */
    bool calls_us_other; /* the peer has found one */
    uint64_t leads_ms;   /* since when the contradicting peer reports as a leader, or 0 */
    /* Entries that the peer has named and that cannot be compared yet. */
    struct entry_name applied;
    struct entry_name last;
};

/* The log entries that are kept for a peer that gets a snapshot (retention.c). */
struct peer_retention {
    enum {
        RETENTION_NONE,
        RETENTION_SENDING,
        RETENTION_CATCHING_UP,
    } state;
    uint64_t index;      /* the entries after this one are kept */
    uint64_t moved_ms;   /* when `index` was last raised */
    uint64_t goal_index; /* the peer has caught up if it has this entry at the next check */
};

#define CLONE_TEXT_BYTES 128u /* holds "A and B" for two IPv6 addresses */

struct peer_clones {
    /* The latest run of connections of this peer that have each displaced one from another address. */
    uint64_t displacements;
    uint64_t displaced_ms;
    char addresses[CLONE_TEXT_BYTES];
    /* From the peer's last report. */
    uint64_t reported_member;
    char reported_addresses[CLONE_TEXT_BYTES];
};

/* Another replica, with each module's state about it. */
struct peer {
    /* From the peer's hello. */
    uint64_t id;
    uint64_t incarnation;
    bool known;                          /* the hello has arrived */
    bool empty;                          /* its data directory is empty */
    bool refused;                        /* the peer was refused, which is logged once */
    uint32_t feature_level;              /* the highest level that it supports */
    char clients[ADDRESS_BYTES_MAX + 1]; /* its address for clients; "": no TCP */
    /* members.c: these are set only for a guest (see members_invite), and are zero otherwise. */
    uint64_t members_index;
    char address[ADDRESS_BYTES_MAX + 1];
    /* forming.c */
    uint64_t form_again_ms; /* if `empty`: when to send the next Form */
    /* upkeep.c */
    uint64_t report_ms; /* when the peer last reported about its disk; 0: never */
    bool low_space;
    struct space_report space;
    bool refuses_growth; /* the peer is the leader and refuses writes that need space */
    /* reports.c */
    /* time of the peer's last sign of life; initially the time when the peer was added */
    uint64_t heard_ms;
    /* The peer's release, or "" if the peer has not reported it. In that case the two disk sizes are unknown too. */
    char version[VERSION_BYTES];
    uint64_t disk_bytes;
    uint64_t disk_free_bytes;
    struct validity certificates;
    bool lacks_entries;     /* its disk has lost log entries, and it has not caught up yet */
    uint64_t applied_index; /* 0 while the peer is disconnected */
    bool is_behind;         /* it serves no clients, because it has not caught up */
    bool is_slow;           /* its disk was slow within the last minute */
    bool leads;
    bool is_damaged;
    struct scrub scrub;
    uint64_t wanted_scrub_index;
    uint32_t priority;
    uint32_t publish_addresses; /* an enum zk_publish */
    struct goal goal;
    struct peer_clones clones;
    /* retention.c */
    struct peer_retention retention;
    /* pasts.c */
    struct peer_past past;
    /* agreement.c */
    enum peer_alarm alarm;
    struct digest_note digests[DIGEST_NOTES];
    /* proposal.c */
    /* The most recent refusal of commands that this peer forwarded. refused_round is the round of offers, or 0 if
     * nothing was refused. refused_first is the first refused offer. The peer must resend its commands from that offer
     * on. */
    uint64_t refused_round;
    uint64_t refused_first;
    uint64_t forward_term; /* our term when the peer last forwarded commands, or 0 */
};

struct peers {
    size_t count;
    struct peer peer[MEMBERS_MAX];
};

/* Returns NULL if there is no such peer. */
struct peer *peers_find(struct peers *peers, uint64_t id);
/* True if the peer's log and ours contradict each other. */
bool peer_contradicts(const struct peer *peer);
/* Sends the message to all peers. */
void peers_send(const struct replica *replica, const Wire__PeerMessage *message);

/* Returns the current members from the Raft core, or the founding members if the core is not running yet. */
const struct raft_members *members_now(const struct replica *replica);
/* Returns the newest member list that is known to be committed. *out_index is the index of its log entry. Comparing
 * these indexes shows which of two replicas has the newer list. */
const struct raft_members *members_committed(const struct replica *replica, uint64_t *out_index);
/* True if the member list contains this peer's id and incarnation. Only then are its answers used. */
bool members_is_member(const struct replica *replica, const struct peer *peer);
/* True if this replica was permanently removed from the ensemble and no longer serves. */
bool members_has_left(const struct replica *replica);

/* Adds a peer as a "guest". A guest is a replica that is missing from our member list, but whose own list is newer. We
 * dial the guest in order to answer its messages. That ends when we have the newer list too. Returns NULL if the
 * replica does not qualify or there is no room. */
struct peer *members_invite(struct replica *replica, const struct replica_hello *hello);
/* Checks whether a peer's hello shows that this replica was removed. */
void members_take_hello(struct replica *replica, const struct replica_hello *hello);

/* Rebuilds the peers from the member list in log entry `index`. Then tells the environment which replicas to dial. */
void members_follow(struct replica *replica, uint64_t index);
/* Reacts to membership changes in the Raft core, and detects the removal of this replica. */
void members_iteration(struct replica *replica);
