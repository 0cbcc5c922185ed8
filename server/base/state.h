/* SPDX-License-Identifier: Apache-2.0
 *
 * What all parts of a replica share. replica.c changes it and calls the parts in their order; the
 * parts read it, and each keeps what only it needs in a struct of its own, which no other file can
 * look into. Thread of the loop.
 */
#ifndef QUORUMFS_SERVER_BASE_STATE_H
#define QUORUMFS_SERVER_BASE_STATE_H

#include "common/buffer.h"
#include "common/limits.h"
#include "server/base/env.h"
#include "server/base/figures.h"
#include "server/tree/tree.h"

struct replica {
    struct replica_env env;
    struct replica_options options;
    struct replica_identity identity; /* as it is now: forming changes it */
    struct raft *raft;                /* NULL until replica_start */
    struct tree *tree;
    uint64_t now_ms;
    uint64_t started_ms;
    int64_t time_ns; /* the date that a majority agrees on */
    uint64_t applied_index;
    enum raft_role role; /* as of the last turn */
    uint64_t term;
    uint64_t leader;   /* 0: none is known */
    bool leader_ready; /* this is the leader and has applied the no-op of its term */
    bool serving;
    uint64_t events_sent; /* to ZooKeeper clients that watch */
    struct figures figures;

    /* server/ensemble */
    struct agreed_time *agreed_time;
    struct agreement *agreement;
    struct changes *changes;
    struct members *members;
    struct peers *peers;
    struct reaper *reaper;
    struct reconfig *reconfig;
    struct reports *reports;
    struct upkeep *upkeep;

    /* server/clients */
    struct clients *clients;
    struct waits *waits;
    struct forward *forward;
    struct leases *leases;
    struct member_asks *member_asks;
    struct sessions *sessions;
    struct proposals *proposals;
    struct history *history;

    /* server/native */
    struct watches *watches;
    struct kept *kept;
    struct feeds *feeds;

    struct zk *zk;             /* server/zk */
    struct buffer default_acl; /* of the configuration */
    bool is_free_of_modes; /* that is open, and written so: no mode binds our ZooKeeper clients */

    struct conductor *conductor; /* server/conductor.h */
};

/* For the figures: what the parts do goes by now_ms. */
uint64_t replica_clock_us(const struct replica *replica);
/* A read has come, or is answered; `kind` is its number in Request. Only some are measured: a look at a clock takes long
 * beside a read. */
uint64_t replica_read_begins(struct replica *replica);
void replica_read_ends(struct replica *replica, unsigned kind, uint64_t begin_us);

/* ---- the way to the log ---- */

/* An entry whose date is further than this behind the one before it takes time back (raft_event). */
#define TIME_BACK_NS INT64_C(1000000000)

/* What a read index was asked for: the upper byte of the context given to the core. */
enum read_purpose {
    READ_FOR_SERVING = 1, /* once, to serve after the start */
    READ_FOR_CLIENT = 2,  /* a SyncRead; the rest of the context is the number of the wait */
    READ_FOR_TOUCH = 3,   /* the rest is the number of the touch round */
};
#define READ_AGAIN_MS                 500u /* the question or its answer was lost between replicas */
#define READ_CONTEXT(purpose, number) ((uint64_t)(purpose) << 56 | (number))

/* Hands one event to the core with the time of this turn; ERR_MEMORY ends the process. */
enum err replica_step(const struct replica *replica, struct raft_event *event);
/* Appends a packed command to the log if this is the leader. */
enum err replica_propose(const struct replica *replica, const void *bytes, size_t len);
/* The same for an operation of the ensemble itself, of no session. */
enum err replica_propose_op(const struct replica *replica, Wire__Op *op);
/* That of a follower before replica_start. */
void replica_raft_status(const struct replica *replica, struct raft_status *out);

#endif
