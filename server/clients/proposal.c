/* SPDX-License-Identifier: Apache-2.0
 *
 * Holds the commands of this replica's clients until they are applied, and offers them to the leader. The leader can be
 * this replica or a peer. On the leader, accepts the commands that other replicas forward.
 *
 * A session relies on the order of its commands. So after refusing one command, the leader must refuse all later
 * commands until they are offered again. The leader must therefore distinguish a repeated offer from an old offer that
 * is still in flight. For that purpose each offer carries a "round" number besides its own number. The sender begins a
 * new round whenever an offer might have been lost or refused.
 *
 * Invariants:
 *   1. The hash table keeps the order of admission (uthash iterates in order of insertion).
 *   2. All proposals before unsent_from have been offered, so an iteration visits only the new ones. If unsent_from is
 *      NULL, all proposals have been offered.
 *   3. Each proposal is in its client's list, so a disconnect does not scan the proposals of other clients.
 */
#include "server/clients/proposal.h"

#include <stdlib.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/plant.h"
#include "server/base/state.h"
#include "server/clients/client.h"
#include "server/ensemble/members.h"

#define OFFER_AGAIN_MS       1000u /* retry interval for a command whose outcome is unknown */
#define LINK_BYTES_MS        50u /* slowest speed at which a command reaches the leader and returns */
#define REFUSED_PAUSE_MS     20u /* retry delay when the leader had no room */
#define FORWARD_COMMANDS_MAX 1024u
#define FORWARD_BYTES_MAX    (2u * MIB)

struct proposals {
    struct proposal *all;
    struct proposal *unsent_from;
    size_t bytes;
    uint64_t scanned_ms; /* time of the last scan for overdue proposals */
    uint64_t last_offer;
    uint64_t round; /* number of the current round of offers; differs after each restart */
    /* Offers are paused until this time. A pause begins when the leader has no room. */
    uint64_t paused_until_ms;
    bool has_moved; /* the oldest proposal was removed since the last offers */
    bool any_new;   /* proposals were added since the last iteration */
};

/* ---- the table ---- */

struct proposals *proposals_new(uint64_t seed)
{
    struct proposals *proposals = xcalloc(1, sizeof *proposals);
    proposals->round = seed | 1;
    return proposals;
}

struct proposal *proposals_find(struct proposals *proposals, const struct proposal_key *key)
{
    struct proposal *proposal = NULL;
    HASH_FIND(hh, proposals->all, key, sizeof *key, proposal);
    return proposal;
}

/* Detaches the proposal from its client and releases its command. The proposal keeps its position in the table. */
static void release(struct proposals *proposals, struct proposal *proposal)
{
    LIST_REMOVE(proposal, in_client);
    proposals->bytes -= proposal->entry->len;
    raft_entry_unref(proposal->entry);
}

void proposals_remove(struct proposals *proposals, struct proposal *proposal)
{
    CHECK(proposals->all != NULL && proposal->hh.tbl == proposals->all->hh.tbl);
    release(proposals, proposal);
    proposals->has_moved = proposals->has_moved || proposal == proposals->all;
    if (proposals->unsent_from == proposal) {
        proposals->unsent_from = proposal->hh.next;
    }
    HASH_DEL(proposals->all, proposal);
    free(proposal);
}

void proposals_free(struct proposals *proposals)
{
    CHECK(proposals == NULL || proposals->all == NULL);
    free(proposals);
}

/* Adds an empty row at the end of the table. */
static struct proposal *row_new(struct proposals *proposals, const struct proposal_key *key)
{
    struct proposal *row = xcalloc(1, sizeof *row);
    row->key = *key;
    HASH_ADD(hh, proposals->all, key, sizeof row->key, row);
    if (proposals->unsent_from == NULL) {
        proposals->unsent_from = row;
    }
    return row;
}

void proposals_add(struct proposals *proposals, const struct proposal *proposal)
{
    struct proposal *row = proposals_find(proposals, &proposal->key);

    if (row != NULL) {
        release(proposals, row);
        /* The new proposal has not been offered yet. It reuses an existing row, which can be anywhere in the table. So
         * the next iteration must scan the table from the start. */
        proposals->unsent_from = proposals->all;
    } else {
        row = row_new(proposals, &proposal->key);
    }
    UT_hash_handle hh = row->hh;
    *row = *proposal;
    row->hh = hh;
    row->entry = raft_entry_ref(proposal->entry);
    row->sent_ms = 0;
    LIST_INSERT_HEAD(&proposal->client->proposals, row, in_client);
    proposals->bytes += proposal->entry->len;
    proposals->any_new = true;
}

void proposals_drop_client(struct proposals *proposals, struct client *client)
{
    struct proposal *row = LIST_FIRST(&client->proposals);
    while (row != NULL) {
        struct proposal *next = LIST_NEXT(row, in_client);
        proposals_remove(proposals, row);
        row = next;
    }
}

void proposals_unsend(struct proposals *proposals, uint64_t offer)
{
    for (struct proposal *row = proposals->all; row != NULL; row = row->hh.next) {
        if (row->offer >= offer) {
            row->sent_ms = 0;
        }
    }
    proposals->unsent_from = proposals->all;
}

void proposals_offer(struct proposals *proposals, uint64_t now_ms, uint64_t again_ms,
                     bool (*each)(void *arg, const struct proposal *proposal), void *arg)
{
    struct proposal *row = proposals->unsent_from;
    if (proposals->has_moved) {
        /* The proposals are slow, but not lost. A lost one will be the oldest in the end. */
        proposals->has_moved = false;
        proposals->scanned_ms = now_ms;
    }
    if (now_ms - proposals->scanned_ms >= again_ms) {
        proposals->scanned_ms = now_ms;
        row = proposals->all;
    }
    for (; row != NULL; row = row->hh.next) {
        if (row->sent_ms != 0 && now_ms - row->sent_ms < again_ms) {
            continue;
        }
        row->offer = proposals->last_offer + 1;
        if (!each(arg, row)) {
            break;
        }
        proposals->last_offer++;
        row->sent_ms = now_ms;
    }
    proposals->unsent_from = row;
}

size_t proposals_bytes(const struct proposals *proposals)
{
    return proposals->bytes;
}

size_t proposals_count(const struct proposals *proposals)
{
    return HASH_COUNT(proposals->all);
}

bool proposals_any_new(const struct proposals *proposals)
{
    return proposals->any_new;
}

/* ---- on the leader ---- */

/* A follower may not have noticed that this replica has lost its office and got it again. Another leader may have removed
 * the follower's earlier commands meanwhile, and its next ones would overtake them. So the first round that arrives in a
 * later term is refused, with all offers before it. */
static void refuse_round_of_older_term(const struct replica *replica, struct peer *peer,
                                       uint64_t round)
{
    if (round == peer->refused_round) {
        return;
    }
    if (peer->forward_term != 0 && peer->forward_term != replica->term) {
        peer->refused_round = round;
        peer->refused_first = 0;
    }
    peer->forward_term = replica->term;
}

/* After refusing one command, the leader refuses the rest of the round too, so that no command overtakes the refused
 * one. For example, if a lock request overtook the preceding unlock, the unlock would release the new lock. The tree
 * itself keeps the commands of ZooKeeper clients in order. The refusal still helps these clients, because a command
 * that the tree rejects as too early is retried only after OFFER_AGAIN_MS. */
enum err proposals_take_forward(const struct replica *replica, struct peer *peer,
                                const Wire__Forward *forward)
{
    refuse_round_of_older_term(replica, peer, forward->round);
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
    /* Repeat the refusal for each message, because an earlier refusal might have been lost. */
    if (is_refused && forward->round != 0) {
        Wire__ForwardRefused *refused =
            WIRE(ForwardRefused, forward_refused, .round = peer->refused_round,
                 .first = peer->refused_first);
        replica->env.peer_send(replica->env.context, peer->id,
                               WIRE_TO_PEER(FORWARD_REFUSED, .forward_refused = refused));
    }
    return ERR_OK;
}

/* ---- to the leader ---- */

/* Begins a new round of offers. The round repeats offer number `first` and all later offers. */
static void begin_round(const struct replica *replica, uint64_t first, uint64_t due_ms)
{
    proposals_unsend(replica->proposals, first);
    replica->proposals->round++;
    replica->proposals->paused_until_ms = due_ms;
}

void proposals_offer_again(const struct replica *replica)
{
    begin_round(replica, /* from the first */ 0, /* at once */ 0);
}

void proposals_take_refusal(const struct replica *replica, uint64_t from,
                            const Wire__ForwardRefused *refused)
{
    if (from == replica->leader && refused->round == replica->proposals->round) {
        begin_round(replica, refused->first, replica->now_ms + REFUSED_PAUSE_MS);
    }
}

/* Returns how long to wait before the proposals are offered again. Copies of a large command would clog a slow link. */
static uint64_t patience_ms(const struct proposals *proposals)
{
    size_t bytes = PLANT(COMMANDS_REPEATED, 0, MIN(proposals->bytes, COMMAND_BYTES_MAX));

    return OFFER_AGAIN_MS + bytes / LINK_BYTES_MS;
}

static bool offer_here(void *arg, const struct proposal *proposal)
{
    return replica_propose_entry(arg, proposal->entry) == ERR_OK;
}

struct page {
    ProtobufCBinaryData commands[FORWARD_COMMANDS_MAX];
    uint64_t first;
    size_t count;
    size_t bytes;
};

static bool add_to_page(void *arg, const struct proposal *proposal)
{
    struct page *page = arg;
    if (page->count == FORWARD_COMMANDS_MAX ||
        (page->count > 0 && page->bytes + proposal->entry->len > FORWARD_BYTES_MAX)) {
        return false;
    }
    page->first = page->count == 0 ? proposal->offer : page->first;
    page->commands[page->count++] = wire_bytes(proposal->entry->data, proposal->entry->len);
    page->bytes += proposal->entry->len;
    return true;
}

static void send_to_leader(const struct replica *replica)
{
    struct page page = {.count = 0};

    proposals_offer(replica->proposals, replica->now_ms, patience_ms(replica->proposals),
                    add_to_page, &page);
    if (page.count > 0) {
        Wire__Forward *forward =
            WIRE(Forward, forward, .n_commands = page.count, .commands = page.commands,
                 .round = replica->proposals->round, .first = page.first);
        replica->env.peer_send(replica->env.context, replica->leader,
                               WIRE_TO_PEER(FORWARD, .forward = forward));
    }
}

uint64_t proposals_iteration(struct replica *replica)
{
    struct proposals *proposals = replica->proposals;
    uint64_t leader = replica->leader;
    bool is_paused = proposals->paused_until_ms > replica->now_ms;

    proposals->any_new = false;
    if (proposals->all != NULL && replica->role == RAFT_LEADER) {
        proposals_offer(proposals, replica->now_ms, patience_ms(proposals), offer_here, replica);
    } else if (proposals->all != NULL && leader != 0 && !is_paused &&
               replica_is_connected(replica, leader) &&
               replica->env.peer_has_room(replica->env.context, leader)) {
        send_to_leader(replica);
    }
    return is_paused ? proposals->paused_until_ms : UINT64_MAX;
}
