/* SPDX-License-Identifier: Apache-2.0
 *
 * The commands of this replica's clients that are not applied yet. After a change of leader or a lost connection, they
 * are all offered to the leader again. That is safe because the tree applies each command only once
 * (docs/internals/replica.md, "Exactly once"). Event loop thread only.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>

#include "common/base/err.h"
#include "common/base/table.h"
#include "common/wire/wire.h"
#include "server/clients/weight.h"

struct client;
struct peer;
struct proposals;
struct raft_entry;
struct replica;

enum proposal_kind {
    PROPOSAL_COMMAND = 1, /* a = session, b = sequence */
    PROPOSAL_OPEN = 2,    /* a, b = nonce: open and attach */
    PROPOSAL_CLOSE = 3,   /* a = session, b = epoch */
    PROPOSAL_KILL = 4,    /* as PROPOSAL_CLOSE, but requested by another client */
};

struct proposal_key {
    uint64_t kind;
    uint64_t a;
    uint64_t b;
};

struct proposal {
    struct proposal_key key;
    struct client *client;
    uint64_t call;         /* identifies the request in the reply */
    bool tell_me;          /* the client wants the events of its own change */
    uint64_t sent_ms;      /* when it was last offered to a leader; 0 if it is not offered */
    uint64_t offer;        /* number of that offer; offers are numbered consecutively */
    uint64_t since_us;     /* arrival time (replica_clock_us) */
    uint64_t proposed_us;  /* when share.c let it go */
    uint32_t operation;    /* field number in Op */
    uint32_t uid;          /* for the audit log, as are the next two fields */
    bool is_always_logged; /* see audit_op_is_always_logged */
    bool is_restore;
    struct raft_entry *entry; /* the packed command (replica_pack) */
    struct weight weight;
    LIST_ENTRY(proposal) in_client;
    UT_hash_handle hh;
};

/* `seed` must differ after each restart. */
struct proposals *proposals_new(uint64_t seed);
/* Call after all clients are dropped. */
void proposals_free(struct proposals *proposals);

/* Copies `proposal` into the table and takes a reference to its log entry. If the client has resent a command, the
 * table already has a proposal with the same key. The copy then replaces that proposal at the same position. */
void proposals_add(struct proposals *proposals, const struct proposal *proposal);
/* Returns NULL if no proposal has this key. */
struct proposal *proposals_find(struct proposals *proposals, const struct proposal_key *key);

/* Removes the proposal from the table and frees it. */
void proposals_remove(struct proposals *proposals, struct proposal *proposal);

/* Removes all proposals of a disconnected client. Calls no callback. */
void proposals_drop_client(struct proposals *proposals, struct client *client);

/* Marks proposals as not offered, so that they are offered again in order. This affects each proposal whose latest
 * offer number is `offer` or higher. */
void proposals_unsend(struct proposals *proposals, uint64_t offer);

/* Calls each() for every proposal that was not offered in the last `again_ms`. The calls are in order of arrival, and
 * stop when each() returns false. If each() returns true, the proposal is marked as offered at `now_ms`. */
void proposals_offer(struct proposals *proposals, uint64_t now_ms, uint64_t again_ms,
                     bool (*each)(void *arg, const struct proposal *proposal), void *arg);

size_t proposals_count(const struct proposals *proposals);
size_t proposals_bytes(const struct proposals *proposals);
/* True if proposals were added since the last proposals_iteration. */
bool proposals_any_new(const struct proposals *proposals);

/* ---- between follower and leader ---- */

/* Offers all proposals again, because earlier offers to a leader might have been lost. */
void proposals_offer_again(const struct replica *replica);
/* Offers the pending proposals to the leader. Returns the time at which the next call is due, or UINT64_MAX if there is
 * no deadline. */
uint64_t proposals_iteration(struct replica *replica);
/* Handles a refusal from the leader. The refusal covers one offer and all offers after that one. */
void proposals_take_refusal(const struct replica *replica, uint64_t from,
                            const Wire__ForwardRefused *refused);

/* Proposes the commands that a follower has forwarded. If one command is refused, all later commands are refused too,
 * including the commands in flight. The refusals end when the follower offers the first refused command again. Fails
 * with ERR_MALFORMED. */
enum err proposals_take_forward(const struct replica *replica, struct peer *peer,
                                const Wire__Forward *forward);
