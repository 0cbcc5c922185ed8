/* SPDX-License-Identifier: Apache-2.0
 *
 * The locks of simulated clients: an flock and a semaphore, both on the root. Clients request them with or without
 * waiting, and release or cancel them. A client has at most one request for each lock at a time.
 *
 * Checks (a violation calls sim_failed):
 *   1. No two clients consider themselves holders of conflicting locks. A client considers itself a holder until its
 *      lease ends by its own clock (docs/internals/replica.md, "Leases").
 *   2. A lock was granted by the same log entry as in the model. A client that is told to wait also waits in the model.
 */
#include <inttypes.h>

#include "common/base/check.h"
#include "tests/lib/messages.h"
#include "tests/sim/sim.h"

#define SLOTS_MAX 3u

static enum sim_lock_kind kind_of(Wire__LockSpace space)
{
    return space == WIRE__LOCK_SPACE__LOCK_SPACE_FLOCK ? SIM_LOCK_FLOCK : SIM_LOCK_SLOTS;
}

static Wire__LockSpace space_of(enum sim_lock_kind kind)
{
    return kind == SIM_LOCK_FLOCK ? WIRE__LOCK_SPACE__LOCK_SPACE_FLOCK
                                  : WIRE__LOCK_SPACE__LOCK_SPACE_SLOTS;
}

/* ---- belief ---- */

static bool believes(const struct sim_client *client, enum sim_lock_kind kind)
{
    return client->lock[kind].state == SIM_LOCK_HELD && !client->closing &&
           sim_client_has_lease(client);
}

void sim_lock_check(struct sim_client *client)
{
    struct sim *sim = client->sim;
    size_t slots = 0;
    for (size_t i = 0; i < SIM_CLIENTS; i++) {
        const struct sim_client *other = &sim->client[i];
        slots += believes(other, SIM_LOCK_SLOTS);
        if (other != client && believes(client, SIM_LOCK_FLOCK) &&
            believes(other, SIM_LOCK_FLOCK) &&
            (client->lock[SIM_LOCK_FLOCK].type == WIRE__LOCK_TYPE__LOCK_TYPE_WRITE ||
             other->lock[SIM_LOCK_FLOCK].type == WIRE__LOCK_TYPE__LOCK_TYPE_WRITE)) {
            sim_failed(sim, "two believe in the lock", client->id, other->id);
        }
    }
    if (slots > SLOTS_MAX) {
        sim_failed(sim, "more believe in slots than there are", slots, client->id);
    }
}

/* Called when the client learns that it holds the lock. */
static void held(struct sim_client *client, enum sim_lock_kind kind)
{
    struct sim *sim = client->sim;
    struct sim_lock *lock = &client->lock[kind];
    size_t others = 0;
    lock->state = SIM_LOCK_HELD;
    lock->since = sim_locks_granted(sim_model_locks(sim), lock->ticket);
    if (!believes(client, kind)) {
        return; /* Another client may hold the lock by now. */
    }
    for (size_t i = 0; i < SIM_CLIENTS; i++) {
        /* Count only earlier grants, because another client may already have learned of a later grant. */
        const struct sim_client *other = &sim->client[i];
        others += believes(other, kind) && other->lock[kind].since < lock->since;
    }
    if (kind == SIM_LOCK_SLOTS && others >= lock->end) {
        sim_failed(sim, "a slot was given of which there was none", client->id, others);
    }
    sim_lock_check(client);
}

/* ---- requests ---- */

void sim_lock_begin(struct sim_client *client)
{
    struct sim *sim = client->sim;
    enum sim_lock_kind kind = (enum sim_lock_kind)sim_random(sim, SIM_LOCK_KINDS);
    struct sim_lock *lock = &client->lock[kind];
    struct sim_write write = {.space = space_of(kind)};
    if (sim->scene.shares_locks && lock->state == SIM_LOCK_NONE && kind == SIM_LOCK_SLOTS) {
        return;
    }
    switch (lock->state) {
    case SIM_LOCK_NONE:
        write.kind = SIM_WRITE_TAKE;
        write.type = kind == SIM_LOCK_FLOCK && (sim->scene.shares_locks || sim_random(sim, 3) == 0)
                         ? WIRE__LOCK_TYPE__LOCK_TYPE_READ
                         : WIRE__LOCK_TYPE__LOCK_TYPE_WRITE;
        write.value = kind == SIM_LOCK_FLOCK ? UINT64_MAX : 1 + sim_random(sim, SLOTS_MAX);
        write.wait = sim_random(sim, 3) != 0;
        break;
    case SIM_LOCK_HELD:
        write.kind = SIM_WRITE_GIVE;
        break;
    case SIM_LOCK_WAITS:
        if (sim_random(sim, 4) != 0) {
            return; /* Usually the client keeps waiting. */
        }
        write.kind = SIM_WRITE_GIVE_UP;
        write.value = lock->ticket;
        break;
    case SIM_LOCK_ASKED:
        return;
    }
    if (sim_load_begin(client, &write)) {
        lock->state = SIM_LOCK_ASKED; /* From here on the client no longer relies on the lock. */
        lock->type = write.type;
        lock->end = write.value;
    }
}

void sim_lock_fill(const struct sim_write *write, Wire__LockOp *out)
{
    out->ino = SIM_LOCKED_INO;
    out->space = write->space;
    if (write->kind == SIM_WRITE_GIVE_UP) {
        out->cancel = write->value;
        return;
    }
    out->owner = 1;
    out->type = write->type;
    out->wait = write->wait;
    out->end = write->kind == SIM_WRITE_TAKE ? write->value : UINT64_MAX;
}

/* ---- answers ---- */

void sim_lock_answered(struct sim_client *client, const struct sim_write *write,
                       const Wire__Answer *answer)
{
    enum err err = err_from_number(answer->err);
    enum sim_lock_kind kind = kind_of(write->space);
    struct sim_lock *lock = &client->lock[kind];
    if (write->kind == SIM_WRITE_TAKE) {
        lock->ticket = answer->zxid;
    }
    if (err != ERR_OK || write->kind == SIM_WRITE_GIVE) {
        /* the request was refused or cancelled, or the lock was released */
        lock->state = SIM_LOCK_NONE;
    } else if (answer->queued) {
        lock->state = SIM_LOCK_WAITS; /* an event will report the grant */
    } else {
        held(client, kind);
    }
}

void sim_lock_granted(struct sim_client *client, const Wire__Event *event)
{
    struct sim *sim = client->sim;
    const struct sim_locks *locks = sim_model_locks(sim);
    if (sim_locks_granted(locks, event->ticket) != event->zxid) {
        sim_failed(sim, "a lock was granted that is another's", event->ticket, event->zxid);
    }
    for (size_t kind = 0; kind < SIM_LOCK_KINDS; kind++) {
        const struct sim_lock *lock = &client->lock[kind];
        if (lock->state == SIM_LOCK_WAITS && lock->ticket == event->ticket) {
            held(client, (enum sim_lock_kind)kind);
        }
    }
}

/* ---- after a change of replica: the event may have been lost ---- */

void sim_lock_ask_again(struct sim_client *client)
{
    for (size_t kind = 0; kind < SIM_LOCK_KINDS; kind++) {
        struct sim_lock *lock = &client->lock[kind];
        if (lock->state != SIM_LOCK_WAITS) {
            continue;
        }
        Wire__LockRead *read = WIRE(LockRead, lock_read, .ino = SIM_LOCKED_INO);
        read->space = space_of((enum sim_lock_kind)kind);
        read->ticket = lock->ticket;
        lock->call = ++client->last_call << 1 | 1;
        Wire__ToReplica *message =
            TO_REPLICA(REQUEST, request,
                       WIRE(Request, request, .call = lock->call, .zxid_seen = client->zxid_seen,
                            .body_case = WIRE__REQUEST__BODY_LOCK, .lock = read));
        sim_serve_post(client->conn, message);
    }
}

bool sim_lock_read_answered(struct sim_client *client, const Wire__Answer *answer)
{
    struct sim *sim = client->sim;
    for (size_t kind = 0; kind < SIM_LOCK_KINDS; kind++) {
        struct sim_lock *lock = &client->lock[kind];
        if (lock->call != answer->call) {
            continue;
        }
        lock->call = 0;
        if (answer->queued != sim_locks_waited(sim_model_locks(sim), lock->ticket, answer->zxid)) {
            sim_failed(sim, "a lock waits or not", lock->ticket, answer->zxid);
        }
        if (!answer->queued && lock->state == SIM_LOCK_WAITS) {
            held(client, (enum sim_lock_kind)kind);
        }
        return true;
    }
    return false;
}
