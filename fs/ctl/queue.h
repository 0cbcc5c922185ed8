/* SPDX-License-Identifier: Apache-2.0
 *
 * Acquires a lock for a keeper: waits in the ensemble's fair queue, across reconnects and lost
 * sessions.
 */
#pragma once

#include "fs/ctl/keeper.h"

struct queue_wanted {
    Wire__Kind kind; /* the kind to create if the node is missing */
    Wire__LockSpace space;
    Wire__LockType type;
    uint64_t slots; /* LOCK_SPACE_SLOTS: how many may hold it at once */
    bool nowait;
};

/* A lock that is held. */
struct queue_lock {
    Wire__LockSpace space;
    uint64_t ino;
    uint64_t owner;  /* lock owner within the session */
    uint64_t fence;  /* zxid of the grant */
    uint64_t losses; /* keeper->losses before the request */
};

/* Acquires the lock of ctl->path. ERR_OK: a session with a valid lease holds it, and the path still names the
 * node. The timeout of keeper_limit_wait is then canceled, and QUORUMFS_LOCK and QUORUMFS_FENCE are set
 * for the program. ERR_LOCKED: nowait. ERR_CANCELED: keeper_stop_code has the reason; closing the
 * session withdraws the request. Other errors are passed on. */
enum err queue_acquire(struct keeper *keeper, const struct queue_wanted *wanted,
                       struct queue_lock *out);

/* True if the same session still holds the lock and its lease is valid. */
bool queue_holds(const struct keeper *keeper, const struct queue_lock *lock);

/* Releases the lock; call after keeper_begin_cleanup. If that fails, the end of the session releases it. */
void queue_release(struct keeper *keeper, const struct queue_lock *lock);
