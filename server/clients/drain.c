/* SPDX-License-Identifier: Apache-2.0
 *
 * Sends clients away in portions, as fast as they arrive elsewhere. All at once, they would wait for their handshakes
 * for longer than a lease.
 *
 * A native client stays connected until another replica has welcomed it. A ZooKeeper client can only be disconnected, so
 * those go last, and this replica renews their sessions meanwhile. Some clients know no other replica. So that they hold
 * up nobody, the portion doubles whenever no client has arrived for a while.
 */
#include "server/clients/drain.h"

#include <stdlib.h>
#include <sys/param.h>

#include "common/base/logging.h"
#include "common/base/plant.h"
#include "server/clients/client.h"
#include "server/clients/session.h"
#include "server/ensemble/leadership.h"
#include "server/ensemble/members.h"

#define FEW_CLIENTS 8u  /* so many can leave at once */
#define PORTIONS    32u /* if all clients can move in time, a portion takes less than a second */
#define PORTION_MIN 2u
#define LOOK_MS     10u   /* shortest interval between two looks at the clients on their way */
#define WIDEN_MS    1000u /* time without an arrival after which the portion doubles */
#define GIVE_UP_MS  3000u /* time without an arrival after which the last clients are left behind */
#define SEND_ALL_MS 23000u /* the schedule sends the last client away after this time */
#define HURRY_TIMES 3u     /* most portions at a time while behind that schedule */
#define DRAIN_MS    25000u /* below TimeoutStopSec of quorumd.service */

struct mover {
    uint64_t session;
    uint64_t epoch;
    bool is_zookeeper;
    uint64_t sent_ms;
};

/* Invariant: the movers before `arrived` have left, those before `sent` are on their way, and the rest wait. */
struct drain {
    uint64_t begin_ms;
    uint64_t look_ms;
    uint64_t progress_ms; /* when a client last arrived or the portion grew */
    size_t portion;
    size_t arrived;
    size_t sent;
    size_t count;
    struct mover mover[];
};

static void add_movers(const struct replica *replica, bool is_zookeeper)
{
    struct drain *drain = replica->drain;
    const struct client *client = NULL;

    LIST_FOREACH(client, &replica->clients->all, link)
    {
        if (client->session != 0 && client->protocol->needs_session == is_zookeeper) {
            drain->mover[drain->count++] = (struct mover){
                .session = client->session, .epoch = client->epoch, .is_zookeeper = is_zookeeper};
        }
    }
}

static bool has_destination(const struct replica *replica)
{
    for (size_t i = 0; i < replica->peers->count; i++) {
        if (replica_is_connected(replica, replica->peers->peer[i].id)) {
            return true;
        }
    }
    return false;
}

/* Returns the mover's session, or NULL if the client has left for good. */
static struct session *session_of(const struct replica *replica, const struct mover *mover)
{
    struct session *session = sessions_find(replica->sessions, mover->session);

    if (session == NULL || session->epoch != mover->epoch) {
        return NULL;
    }
    return session->client != NULL || (mover->is_zookeeper && mover->sent_ms != 0) ? session : NULL;
}

/* Returns false if a ZooKeeper client finds no other replica. It then needs this one to restart soon. */
static bool note_arrivals(const struct replica *replica)
{
    struct drain *drain = replica->drain;

    for (size_t i = drain->arrived; i < drain->sent; i++) {
        const struct mover mover = drain->mover[i];
        struct session *session = session_of(replica, &mover);
        if (session == NULL) {
            drain->mover[i] = drain->mover[drain->arrived++];
            drain->progress_ms = replica->now_ms;
        } else if (mover.is_zookeeper) {
            session_touch(replica->sessions, session);
            if (replica->now_ms - mover.sent_ms > session->timeout_ms / 2) {
                return false;
            }
        }
    }
    return true;
}

static void send_portion(struct replica *replica)
{
    struct drain *drain = replica->drain;
    size_t due = (size_t)(drain->count * (replica->now_ms - drain->begin_ms) / SEND_ALL_MS);
    /* After the first arrival, a pause more likely means busy replicas than clients that cannot move. */
    uint64_t widen_ms = drain->arrived == 0 ? WIDEN_MS : 2 * WIDEN_MS;

    if (drain->sent < drain->count && replica->now_ms - drain->progress_ms >= widen_ms) {
        drain->progress_ms = replica->now_ms;
        drain->portion = MIN(2 * drain->portion, drain->count);
    }
    size_t hurried = MIN(due, drain->arrived + HURRY_TIMES * drain->portion);
    while (drain->sent < MIN(drain->count, MAX(hurried, drain->arrived + drain->portion))) {
        struct mover *mover = &drain->mover[drain->sent++];
        const struct session *session = session_of(replica, mover);
        if (session != NULL) {
            mover->sent_ms = replica->now_ms;
            session->client->is_drained = true;
            session->client->protocol->send_away(replica, session->client);
        }
    }
}

void drain_begin(struct replica *replica)
{
    size_t count = replica->clients->count;

    if (PLANT(DRAIN_AT_ONCE, true, count <= FEW_CLIENTS) || !replica->serving) {
        return;
    }
    struct drain *drain = calloc(1, sizeof *drain + count * sizeof drain->mover[0]);
    if (drain == NULL) {
        return;
    }
    replica->drain = drain;
    add_movers(replica, /* is_zookeeper */ false);
    add_movers(replica, /* is_zookeeper */ true);
    drain->begin_ms = replica->now_ms;
    drain->progress_ms = replica->now_ms;
    drain->portion = MAX(PORTION_MIN, drain->count / PORTIONS);
}

void drain_turn(struct replica *replica)
{
    struct drain *drain = replica->drain;

    if (drain == NULL || replica->now_ms < drain->look_ms) {
        return;
    }
    drain->look_ms = replica->now_ms + LOOK_MS;
    if (note_arrivals(replica) && drain->arrived < drain->count && has_destination(replica) &&
        replica->now_ms - drain->begin_ms < DRAIN_MS &&
        (drain->sent < drain->count || replica->now_ms - drain->progress_ms < GIVE_UP_MS)) {
        send_portion(replica);
        return;
    }
    log_info("replica", "drained", "moved=%zu left=%zu", drain->arrived,
             drain->count - drain->arrived);
    drain_end(replica);
    if (replica->role == RAFT_LEADER && leadership_may_stop(replica)) {
        leadership_leave(replica); /* This replica was elected meanwhile. */
    }
}

void drain_end(struct replica *replica)
{
    free(replica->drain);
    replica->drain = NULL;
}
