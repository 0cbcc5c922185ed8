/* SPDX-License-Identifier: Apache-2.0
 *
 * Queues the waits of clients, requests read indexes from Raft, and calls the protocol back when a wait is over.
 *
 * Clients can queue hundreds of thousands of waits. So the code never searches for a wait, and an iteration visits only the
 * waits that may be over:
 *   1. One read index serves all waits that arrived before it was requested. These are queued in order of arrival.
 *   2. Waits whose zxid is known are sorted by zxid.
 *   3. Of the waits that need rows from disk (`cold`), only the first few are visited, because the store fetches only a
 *      few rows at a time. Each fetched row triggers another iteration.
 *   4. If a client's send queue is full (`blocked`), only its first wait is visited.
 *   5. Of the waits that need memory for a large answer (`large`), only the first is visited. So no reader starves.
 */
#include "server/clients/wait.h"

#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/limits.h"
#include "server/base/state.h"
#include "server/clients/client.h"

RB_HEAD(wait_tree, wait);

struct waits {
    struct wait_list asking;
    struct wait_tree applying;
    struct wait_list cold;
    struct wait_list proposed;
    struct wait_list large;
    TAILQ_HEAD(, client) blocked; /* clients with waits in WAIT_BLOCKED */
    size_t count;                 /* number of wait_for_ensemble waits, in any state */
    uint64_t last;                /* the last wait number assigned */
    uint64_t asked;               /* newest wait for which a read index was requested, or 0 */
    uint64_t asked_ms;
};

static int compare(const struct wait *a, const struct wait *b)
{
    if (a->zxid != b->zxid) {
        return a->zxid < b->zxid ? -1 : 1;
    }
    return a->number < b->number ? -1 : a->number > b->number;
}

/* RB_GENERATE_STATIC needs the macro __unused, which libbsd does not define. */
RB_GENERATE_INTERNAL(wait_tree, wait, by_zxid, compare, __attribute__((unused)) static)

struct waits *waits_new(void)
{
    struct waits *waits = xcalloc(1, sizeof *waits);
    TAILQ_INIT(&waits->asking);
    RB_INIT(&waits->applying);
    TAILQ_INIT(&waits->cold);
    TAILQ_INIT(&waits->proposed);
    TAILQ_INIT(&waits->large);
    TAILQ_INIT(&waits->blocked);
    return waits;
}

void waits_free(struct waits *waits)
{
    CHECK(waits == NULL || (TAILQ_EMPTY(&waits->asking) && RB_EMPTY(&waits->applying) &&
                            TAILQ_EMPTY(&waits->cold) && TAILQ_EMPTY(&waits->proposed) &&
                            TAILQ_EMPTY(&waits->large) && TAILQ_EMPTY(&waits->blocked)));
    free(waits);
}

/* Takes the wait out of its queue and puts it into the queue of `place`. */
static void move(struct waits *waits, struct wait *wait, enum wait_place place)
{
    struct client *client = wait->client;
    struct wait_list *const lists[] = {[WAIT_ASKS] = &waits->asking,
                                       [WAIT_COLD] = &waits->cold,
                                       [WAIT_PROPOSED] = &waits->proposed,
                                       [WAIT_LARGE] = &waits->large,
                                       [WAIT_BLOCKED] = &client->blocked};

    if (wait->place == WAIT_APPLIES) {
        RB_REMOVE(wait_tree, &waits->applying, wait);
    } else if (wait->place != WAIT_NOWHERE) {
        TAILQ_REMOVE(lists[wait->place], wait, link);
    }
    if (wait->place == WAIT_BLOCKED && TAILQ_EMPTY(&client->blocked)) {
        TAILQ_REMOVE(&waits->blocked, client, in_blocked);
    }

    wait->place = place;
    if (place == WAIT_BLOCKED && TAILQ_EMPTY(&client->blocked)) {
        TAILQ_INSERT_TAIL(&waits->blocked, client, in_blocked);
    }
    if (place == WAIT_APPLIES) {
        RB_INSERT(wait_tree, &waits->applying, wait);
    } else if (place != WAIT_NOWHERE) {
        TAILQ_INSERT_TAIL(lists[place], wait, link);
    }
}

/* ---- life of a wait ---- */

static void begin(struct replica *replica, struct client *client, struct wait *wait,
                  enum wait_place place)
{
    wait->client = client;
    wait->number = ++replica->waits->last;
    move(replica->waits, wait, place);
    client_add_pending(client, 0);
}

void wait_for_zxid(struct replica *replica, struct client *client, uint64_t zxid, struct wait *wait)
{
    wait->zxid = zxid;
    begin(replica, client, wait, WAIT_APPLIES);
}

void wait_for_ensemble(struct replica *replica, struct client *client, struct wait *wait)
{
    wait->is_sync = true;
    replica->waits->count++;
    begin(replica, client, wait, WAIT_ASKS);
}

void wait_drop(struct replica *replica, struct wait *wait)
{
    if (wait->client != NULL) {
        move(replica->waits, wait, WAIT_NOWHERE);
        replica->waits->count -= wait->is_sync ? 1 : 0;
        wait->client = NULL;
    }
}

/* Completes a wait after the awaited log entry was applied. An obstacle (wait.h) can delay the reply. In that case this
 * function returns false, and the wait stays queued until the obstacle is gone. */
static bool end(struct replica *replica, struct wait *wait)
{
    struct client *client = wait->client;
    enum wait_obstacle obstacle =
        wait->check != NULL ? wait->check(replica, client, wait) : WAIT_READY;
    if (obstacle != WAIT_READY) {
        static const enum wait_place places[] = {[WAIT_ON_DISK] = WAIT_COLD,
                                                 [WAIT_ON_LOG] = WAIT_PROPOSED,
                                                 [WAIT_NO_ROOM] = WAIT_BLOCKED,
                                                 [WAIT_NO_MEMORY] = WAIT_LARGE};
        if (wait->place != places[obstacle]) {
            move(replica->waits, wait, places[obstacle]);
        }
        return false;
    }
    wait_drop(replica, wait);
    client_remove_pending(replica, client, 0);
    wait->over(replica, client, wait);
    return true;
}

/* ---- all waits ---- */

bool waits_admit_large(const struct replica *replica, const struct client *client,
                       const struct wait *wait)
{
    const struct wait *first = TAILQ_FIRST(&replica->waits->large);

    return (first == NULL || first == wait) &&
           replica->env.client_has_room(replica->env.context, client->conn, /* for_large */ true);
}

void waits_confirmed(struct replica *replica, uint64_t number, uint64_t index, enum err err)
{
    struct waits *waits = replica->waits;
    struct wait *wait = NULL;
    if (err != ERR_OK) {
        waits->asked = 0; /* The request failed: ask again. */
        return;
    }
    while ((wait = TAILQ_FIRST(&waits->asking)) != NULL && wait->number <= number) {
        wait->zxid = index;
        move(waits, wait, WAIT_APPLIES);
    }
}

size_t waits_count(const struct replica *replica)
{
    return replica->waits->count;
}

/* Requests a read index if new waits have arrived since the last request. Also repeats the last request if its answer
 * is overdue. */
static void ask(struct replica *replica)
{
    struct waits *waits = replica->waits;
    const struct wait *newest = TAILQ_LAST(&waits->asking, wait_list);
    if (newest == NULL || replica->leader == 0 ||
        (newest->number <= waits->asked && replica->now_ms - waits->asked_ms < READ_AGAIN_MS)) {
        return;
    }
    if (replica_ask_read_index(replica, READ_FOR_CLIENT, newest->number) == ERR_OK) {
        waits->asked = newest->number;
        waits->asked_ms = replica->now_ms;
    }
}

void waits_iteration(struct replica *replica)
{
    struct wait *wait = NULL;
    ask(replica);
    while ((wait = RB_MIN(wait_tree, &replica->waits->applying)) != NULL &&
           wait->zxid <= replica->applied_index) {
        (void)end(replica, wait);
    }
}

static void check_cold(struct replica *replica)
{
    struct wait *wait = TAILQ_FIRST(&replica->waits->cold);
    size_t left = ROWS_FETCHED_MAX;
    while (wait != NULL && left > 0) {
        struct wait *next = TAILQ_NEXT(wait, link);
        left -= end(replica, wait) ? 0 : 1;
        wait = next;
    }
}

static void check_proposed(struct replica *replica)
{
    struct wait *wait = TAILQ_FIRST(&replica->waits->proposed);
    while (wait != NULL) {
        struct wait *next = TAILQ_NEXT(wait, link);
        (void)end(replica, wait);
        wait = next;
    }
}

static void check_large(struct replica *replica)
{
    struct wait *wait = NULL;
    do {
        wait = TAILQ_FIRST(&replica->waits->large);
    } while (wait != NULL && (end(replica, wait) || wait->place != WAIT_LARGE));
}

void waits_recheck(struct replica *replica)
{
    check_proposed(replica);
    check_large(replica);
    struct client *client = TAILQ_FIRST(&replica->waits->blocked);
    while (client != NULL) {
        struct client *next = TAILQ_NEXT(client, in_blocked);
        struct wait *wait = NULL;
        do {
            wait = TAILQ_FIRST(&client->blocked);
        } while (wait != NULL && (end(replica, wait) || wait->place != WAIT_BLOCKED));
        client = next;
    }
    check_cold(replica);
}
