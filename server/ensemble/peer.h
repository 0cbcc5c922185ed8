/* SPDX-License-Identifier: Apache-2.0
 *
 * The other replicas that this one talks to, and what each part of server/ensemble knows of them.
 * members.c decides who is among them.
 */
#ifndef QUORUMFS_SERVER_ENSEMBLE_PEER_H
#define QUORUMFS_SERVER_ENSEMBLE_PEER_H

#include "server/base/state.h"

/* The digest of a tree after an entry; index 0: none. */
struct digest_note {
    uint64_t index;
    uint64_t digest;
};
#define DIGEST_EVERY 1024u /* entries */
#define DIGEST_NOTES 64u   /* that are remembered of each replica */

/* What the log has said of a peer's digests, from mild to grave: each is said once. */
enum peer_alarm {
    PEER_AGREES,   /* nothing */
    PEER_DIFFERS,  /* from ours, and nobody could say who is right */
    PEER_DIVERGED, /* from a majority's, and that is ours */
};

/* An index that the leader had, and that a follower or the commit index should reach soon. */
struct goal {
    uint64_t index;
    uint64_t rounds; /* of reports that have passed without that */
};

#define VERSION_BYTES 64u

struct peer {
    /* What it said of itself. */
    uint64_t id;
    uint64_t incarnation;
    bool known;                          /* its hello came */
    bool empty;                          /* and said that its folder is empty */
    bool refused;                        /* it was refused; said once in the log */
    uint32_t feature_level;              /* the highest that it knows */
    char clients[ADDRESS_BYTES_MAX + 1]; /* where it takes them; "": by no TCP */
    /* members.c: a guest is no member as far as we know, but knows newer members than we do. Else 0. */
    uint64_t members_index;
    char address[ADDRESS_BYTES_MAX + 1];
    /* forming.c */
    uint64_t form_again_ms; /* empty: send Form (again) then */
    /* upkeep.c */
    uint64_t low_space_ms; /* it said then that its disk is low; 0: it is not */
    bool refuses_growth;   /* and that it leads and refuses writes that grow */
    /* reports.c */
    uint64_t heard_ms;           /* its last sign of life, or when it became a peer */
    char version[VERSION_BYTES]; /* "": it has reported neither this nor its disk */
    uint64_t disk_bytes;
    uint64_t disk_free_bytes;
    struct goal goal;
    /* agreement.c */
    enum peer_alarm alarm;
    struct digest_note digests[DIGEST_NOTES];
    /* forward.c */
    uint64_t refused_round; /* of its commands: from refused_first on they come anew; 0: none */
    uint64_t refused_first;
};

struct peers {
    size_t count;
    struct peer peer[MEMBERS_MAX];
};

/* NULL: it is not among them. */
struct peer *peers_find(struct peers *peers, uint64_t id);

#endif
