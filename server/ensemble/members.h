/* SPDX-License-Identifier: Apache-2.0
 *
 * The members of the ensemble, and the peers derived from them: the other replicas that this one talks to.
 */
#pragma once

#include "server/base/state.h"

/* The digest of a tree after an entry; index 0: none. */
struct digest_note {
    uint64_t index;
    uint64_t digest;
};
#define DIGEST_EVERY 1024u /* entries between two digests */
#define DIGEST_NOTES 64u   /* digests remembered per replica */

/* The alarms logged about a peer's digests, by rising severity. Each is logged once. */
enum peer_alarm {
    PEER_AGREES,   /* no alarm */
    PEER_DIFFERS,  /* differs from ours, and neither has a majority */
    PEER_DIVERGED, /* differs from ours, which has a majority */
};

/* An index at which the leader's log ended a moment ago. A follower, or the commit index, should reach it soon. */
struct goal {
    uint64_t index;
    uint64_t rounds; /* report rounds that have passed without reaching it */
};

#define VERSION_BYTES 64u

/* Another replica, with each module's state about it. */
struct peer {
    /* From the peer's hello. */
    uint64_t id;
    uint64_t incarnation;
    bool known;                          /* the hello has arrived */
    bool empty;                          /* its data folder is empty */
    bool refused;                        /* the peer was refused, which is logged once */
    uint32_t feature_level;              /* the highest level that it supports */
    char clients[ADDRESS_BYTES_MAX + 1]; /* its address for clients; "": no TCP */
    /* members.c: set only for a guest (members_invite), else 0. */
    uint64_t members_index;
    char address[ADDRESS_BYTES_MAX + 1];
    /* forming.c */
    uint64_t form_again_ms; /* if `empty`: when to send the next Form */
    /* upkeep.c */
    uint64_t low_space_ms; /* when it last reported a low disk; 0: not low */
    bool refuses_growth;   /* it leads and refuses writes that need space */
    /* reports.c */
    uint64_t heard_ms;           /* its last sign of life, or when it became a peer */
    char version[VERSION_BYTES]; /* "": it has reported neither version nor disk */
    uint64_t disk_bytes;
    uint64_t disk_free_bytes;
    bool lacks_entries; /* see raft_status */
    struct goal goal;
    /* agreement.c */
    enum peer_alarm alarm;
    struct digest_note digests[DIGEST_NOTES];
    /* proposal.c */
    /* the peer must resend its commands of this round from refused_first on; 0: none */
    uint64_t refused_round;
    uint64_t refused_first;
};

struct peers {
    size_t count;
    struct peer peer[MEMBERS_MAX];
};

/* NULL: no such peer. */
struct peer *peers_find(struct peers *peers, uint64_t id);
/* Sends the message to all peers. */
void peers_send(const struct replica *replica, const Wire__PeerMessage *message);

/* The current members: those of the core, or the founders before the core runs. */
const struct raft_members *members_now(const struct replica *replica);
/* The newest members known to be committed. *out_index is the index of their entry; it shows which of two replicas
 * has newer members. */
const struct raft_members *members_committed(const struct replica *replica, uint64_t *out_index);
/* True if the members list this peer's id and incarnation, so that its answers count. */
bool members_is_member(const struct replica *replica, const struct peer *peer);
/* True if this replica was permanently removed from the ensemble and no longer serves. */
bool members_has_left(const struct replica *replica);

/* Adds a guest: a replica that is not a member as far as we know, but knows newer members. We dial it so that we
 * can answer it, until we know those members too. NULL: it is a stranger, or there is no room. */
struct peer *members_invite(struct replica *replica, const struct replica_hello *hello);
/* Checks whether a peer's hello shows that this replica was removed. */
void members_take_hello(struct replica *replica, const struct replica_hello *hello);

/* Rebuilds the peers from the members of entry `index`, and tells the environment which replicas to dial. */
void members_follow(struct replica *replica, uint64_t index);
/* Follows changes of the core's members, and detects the removal of this replica. */
void members_turn(struct replica *replica);
