/* SPDX-License-Identifier: Apache-2.0
 *
 * Offers the commands of this replica's clients to the leader, local or remote. On the leader, accepts the commands
 * that other replicas forward.
 *
 * A session relies on the order of its commands, so a leader that refuses one refuses all later ones. Both sides
 * identify a command by its round and offer number. A new round begins whenever an offer may have been lost.
 */
#include "server/clients/forward.h"

#include <stdlib.h>

#include "common/wire.h"
#include "server/clients/proposal.h"

#define OFFER_AGAIN_MS       1000u /* retry interval for a command whose outcome is unknown */
#define REFUSED_PAUSE_MS     20u   /* retry delay when the leader had no room */
#define FORWARD_COMMANDS_MAX 1024u
#define FORWARD_BYTES_MAX    (2u * MIB)

struct forward {
    uint64_t round;  /* differs after each restart */
    uint64_t due_ms; /* the leader had no room: offer nothing before this time */
    bool any_new;    /* proposals were added since the last offer */
};

struct forward *forward_new(uint64_t seed)
{
    struct forward *forward = calloc(1, sizeof *forward);
    if (forward != NULL) {
        forward->round = seed | 1;
    }
    return forward;
}

void forward_free(struct forward *forward)
{
    free(forward);
}

/* ---- on the leader ---- */

/* Order matters. If a new lock request overtook the preceding unlock, the lock would end up without a holder.
 * Reordered commands of a ZooKeeper client would wait for OFFER_AGAIN_MS. */
enum err forward_take(const struct replica *replica, struct peer *peer,
                      const Wire__Forward *forward)
{
    bool is_refused = forward->round != 0 && forward->round == peer->refused_round;
    for (size_t i = 0; i < forward->n_commands && !is_refused; i++) {
        if (forward->commands[i].len > COMMAND_BYTES_MAX) {
            return ERR_MALFORMED;
        }
        is_refused =
            replica_propose(replica, forward->commands[i].data, forward->commands[i].len) != ERR_OK;
        if (is_refused) {
            peer->refused_round = forward->round;
            peer->refused_first = forward->first + i;
        }
    }
    if (is_refused &&
        forward->round != 0) { /* Repeat the refusal for each message: it may be lost. */
        Wire__ForwardRefused refused = WIRE__FORWARD_REFUSED__INIT;
        refused.round = peer->refused_round;
        refused.first = peer->refused_first;
        Wire__PeerMessage message = WIRE__PEER_MESSAGE__INIT;
        message.body_case = WIRE__PEER_MESSAGE__BODY_FORWARD_REFUSED;
        message.forward_refused = &refused;
        replica->env.peer_send(replica->env.context, peer->id, &message);
    }
    return ERR_OK;
}

/* ---- to the leader ---- */

/* Begins a new round, which repeats the offers from number `first` on. */
static void begin_round(const struct replica *replica, uint64_t first, uint64_t due_ms)
{
    proposals_unsend(replica->proposals, first);
    replica->forward->round++;
    replica->forward->due_ms = due_ms;
}

void forward_anew(const struct replica *replica)
{
    begin_round(replica, /* from the first */ 0, /* at once */ 0);
}

void forward_take_refused(const struct replica *replica, uint64_t from,
                          const Wire__ForwardRefused *refused)
{
    if (from == replica->leader && refused->round == replica->forward->round) {
        begin_round(replica, refused->first, replica->now_ms + REFUSED_PAUSE_MS);
    }
}

void forward_soon(const struct replica *replica)
{
    replica->forward->any_new = true;
}

bool forward_any_new(const struct replica *replica)
{
    return replica->forward->any_new;
}

static bool offer_here(void *arg, const struct proposal *proposal)
{
    return replica_propose(arg, proposal->bytes.data, proposal->bytes.len) == ERR_OK;
}

struct page {
    ProtobufCBinaryData commands[FORWARD_COMMANDS_MAX];
    uint64_t first;
    size_t count;
    size_t bytes;
};

static bool offer_to_leader(void *arg, const struct proposal *proposal)
{
    struct page *page = arg;
    if (page->count == FORWARD_COMMANDS_MAX ||
        (page->count > 0 && page->bytes + proposal->bytes.len > FORWARD_BYTES_MAX)) {
        return false;
    }
    page->first = page->count == 0 ? proposal->offer : page->first;
    page->commands[page->count++] = wire_bytes(proposal->bytes.data, proposal->bytes.len);
    page->bytes += proposal->bytes.len;
    return true;
}

static void offer_there(const struct replica *replica)
{
    struct page page = {.count = 0};
    Wire__Forward body = WIRE__FORWARD__INIT;
    Wire__PeerMessage message = WIRE__PEER_MESSAGE__INIT;

    proposals_offer(replica->proposals, replica->now_ms, OFFER_AGAIN_MS, offer_to_leader, &page);
    if (page.count == 0) {
        return;
    }
    body.n_commands = page.count;
    body.commands = page.commands;
    body.round = replica->forward->round;
    body.first = page.first;
    message.body_case = WIRE__PEER_MESSAGE__BODY_FORWARD;
    message.forward = &body;
    replica->env.peer_send(replica->env.context, replica->leader, &message);
}

uint64_t forward_turn(struct replica *replica)
{
    struct forward *forward = replica->forward;
    uint64_t leader = replica->leader;
    bool pauses = forward->due_ms > replica->now_ms;

    forward->any_new = false;
    if (proposals_count(replica->proposals) != 0 && replica->role == RAFT_LEADER) {
        proposals_offer(replica->proposals, replica->now_ms, OFFER_AGAIN_MS, offer_here, replica);
    } else if (proposals_count(replica->proposals) != 0 && leader != 0 && !pauses &&
               replica->env.peer_is_connected(replica->env.context, leader) &&
               replica->env.peer_has_room(replica->env.context, leader)) {
        offer_there(replica);
    }
    return pauses ? forward->due_ms : UINT64_MAX;
}
