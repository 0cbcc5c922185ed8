/* SPDX-License-Identifier: Apache-2.0
 *
 * Lets a client wait until this replica has applied a given log entry. A client can also wait for all entries that the
 * ensemble had committed at the time of the request. Event loop thread only.
 */
#pragma once

#include <bsd/sys/tree.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>

#include "common/base/err.h"

struct client;
struct replica;

/* The states of a wait. wait_for_ensemble starts in WAIT_ASKS, and moves to WAIT_APPLIES when the read index arrives.
 * wait_for_zxid starts in WAIT_APPLIES. Once the awaited entry is applied, check() is called. If it returns WAIT_READY,
 * over() is called. Otherwise the wait moves to one of the later states, and is checked again later. */
enum wait_place {
    WAIT_NOWHERE,
    WAIT_ASKS,
    WAIT_APPLIES,
    WAIT_COLD,
    WAIT_PROPOSED,
    WAIT_BLOCKED,
    WAIT_LARGE,
};

/* The obstacles that can delay a reply after the awaited entry is applied. */
enum wait_obstacle {
    WAIT_READY,   /* none */
    WAIT_ON_DISK, /* the store is still fetching rows; the wait moves to WAIT_COLD */
    WAIT_ON_LOG,  /* the reply needs an entry that is on its way; the wait moves to WAIT_PROPOSED */
    WAIT_NO_ROOM, /* the client's queue or this iteration is full; the wait moves to WAIT_BLOCKED */
    WAIT_NO_MEMORY, /* see waits_admit_large; the wait moves to WAIT_LARGE */
};

/* Embedded in the waiting request; must start zeroed. */
struct wait {
    TAILQ_ENTRY(wait) link;
    RB_ENTRY(wait) by_zxid;
    struct client *client; /* NULL: not waiting */
    enum wait_place place;
    bool is_sync;    /* started by wait_for_ensemble */
    uint64_t number; /* ascending in order of arrival */
    uint64_t zxid;   /* the entry to wait for */
    /* Optional. If it is NULL, the wait has no obstacles. */
    enum wait_obstacle (*check)(struct replica *replica, struct client *client, struct wait *wait);
    void (*over)(struct replica *replica, struct client *client, struct wait *wait);
};

TAILQ_HEAD(wait_list, wait);

struct waits;

struct waits *waits_new(void);
void waits_free(struct waits *waits); /* accepts NULL; all clients must be closed */

/* Calls over() once the log entry `zxid` has been applied. over() is never called before wait_for_zxid returns. While
 * the wait is queued, it counts as pending work of the client. */
void wait_for_zxid(struct replica *replica, struct client *client, uint64_t zxid,
                   struct wait *wait);
/* Like wait_for_zxid, but waits for every entry that any replica has committed by now. */
void wait_for_ensemble(struct replica *replica, struct client *client, struct wait *wait);
/* Cancels the wait because its client has disconnected. Does nothing if it is not waiting. */
void wait_drop(struct replica *replica, struct wait *wait);

/* True if a large answer may be built now: there is memory for it, and no earlier one is waiting. `wait` is NULL for a
 * request that has just arrived. */
bool waits_admit_large(const struct replica *replica, const struct client *client,
                       const struct wait *wait);

/* Handles Raft's answer to the read request `number`: the read index `index`, or an error. */
void waits_confirmed(struct replica *replica, uint64_t number, uint64_t index, enum err err);
/* The number of pending wait_for_ensemble calls. */
size_t waits_count(const struct replica *replica);
/* Call in each iteration of the loop in run_steps. Completes each wait whose log entry is applied. */
void waits_iteration(struct replica *replica);
/* Call once per iteration. Retries the waits that had an obstacle. */
void waits_recheck(struct replica *replica);
