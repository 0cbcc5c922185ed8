/* SPDX-License-Identifier: Apache-2.0
 *
 * The log is one queue for the whole ensemble, so a change waits for all work before it. Two rules hold back a client's
 * commands:
 *   1. A client has at most its window of work in the queue, or one larger command.
 *   2. A command that needs disk space waits while a voter is freeing some.
 *
 * The window follows the time that the client's commands take. A command that had few others of its client before it
 * shows the time of the disks and links. What a later command takes beyond that, it has waited behind its own client,
 * and so has everybody else. The window shrinks while that wait is long. Otherwise it grows, but only while it holds
 * commands back, so that a burst meets no window that the links have never carried. A client never waits while it has
 * nothing in the queue, so no machine is idle while work waits.
 *
 * Invariants:
 *   1. The commands of a client, and the close of its session, become proposals in the order of their arrival.
 *   2. A client is in shares->holding exactly while it has held commands.
 */
#include "server/clients/share.h"

#include <stdlib.h>
#include <sys/param.h>

#include "server/base/state.h"
#include "server/clients/client.h"
#include "server/clients/proposal.h"
#include "server/ensemble/space.h"
#include "server/tree/tree.h"

/* The first and smallest window. It lets small commands share a sync, and is 96 KiB on a slow link. */
#define WINDOW_MIN 24u

/* A client's own queue may take as long again as a lone command, but within these bounds. */
#define QUEUE_US_MIN 1500u
#define QUEUE_US_MAX 50000u

struct held {
    STAILQ_ENTRY(held) link;
    struct proposal proposal; /* owns a reference to its entry */
};

/* ---- the window ---- */

/* True if a command of this work in the queue waits behind little else of its client. */
static bool is_alone(const struct share *share, uint64_t work)
{
    return share->work_in_flight <= MAX(work, WINDOW_MIN);
}

static void adapt_window(struct share *share, const struct proposal *proposal, uint64_t now_us)
{
    uint64_t took_us = now_us - MIN(proposal->proposed_us, now_us) + 1; /* never 0 */
    uint64_t work = proposal->weight.work;

    if (share->crowded_us < proposal->proposed_us || share->lone_us == 0 ||
        took_us < share->lone_us) {
        share->lone_us = took_us;
    }
    if (took_us > share->lone_us + MIN(MAX(share->lone_us, QUEUE_US_MIN), QUEUE_US_MAX)) {
        share->grown -= MIN(work, share->grown);
    } else if (!STAILQ_EMPTY(&share->held)) {
        share->grown = MIN(share->grown + work, WORK_IN_FLIGHT_MAX - WINDOW_MIN);
    }
}

/* ---- from held command to proposal ---- */

static bool may_go(const struct replica *replica, const struct proposal *proposal)
{
    const struct share *share = &proposal->client->share;

    if (proposal->weight.written_bytes != 0 && space_must_wait(replica)) {
        return false;
    }
    /* The last command stands in for work that a request does not show, as in the removal of a subtree. */
    uint64_t work = MAX(proposal->weight.work, share->last_work);
    return share->work_in_flight == 0 || share->work_in_flight + work <= WINDOW_MIN + share->grown;
}

static void propose(struct replica *replica, const struct proposal *from)
{
    struct share *share = &from->client->share;
    struct proposal proposal = *from;
    /* A reconnected client can resend a command while its old connection is still open. The new proposal then replaces
     * the first proposal. The first proposal must no longer count against the old connection. */
    const struct proposal *first = proposals_find(replica->proposals, &proposal.key);

    if (first != NULL) {
        share_release(replica, first);
        client_remove_pending(replica, first->client, first->entry->len);
    }
    proposal.weight.work = MAX(proposal.weight.work, share->last_work);
    proposal.proposed_us = replica_clock_us(replica);
    proposals_add(replica->proposals, &proposal);
    share->work_in_flight += proposal.weight.work;
    if (!is_alone(share, proposal.weight.work)) {
        share->crowded_us = proposal.proposed_us;
    }
}

static void hold(struct shares *shares, const struct proposal *proposal)
{
    struct client *client = proposal->client;
    struct held *held = xmalloc(sizeof *held);

    held->proposal = *proposal;
    (void)raft_entry_ref(proposal->entry);
    if (STAILQ_EMPTY(&client->share.held)) {
        TAILQ_INSERT_TAIL(&shares->holding, client, share.in_holding);
    }
    STAILQ_INSERT_TAIL(&client->share.held, held, link);
    shares->held_count++;
    shares->held_bytes += proposal->entry->len;
}

static void drop_first(struct shares *shares, struct client *client)
{
    struct held *held = STAILQ_FIRST(&client->share.held);

    STAILQ_REMOVE_HEAD(&client->share.held, link);
    if (STAILQ_EMPTY(&client->share.held)) {
        TAILQ_REMOVE(&shares->holding, client, share.in_holding);
    }
    shares->held_count--;
    shares->held_bytes -= held->proposal.entry->len;
    raft_entry_unref(held->proposal.entry);
    free(held);
}

void share_submit(struct replica *replica, const struct proposal *proposal)
{
    struct shares *shares = &replica->clients->shares;
    bool is_in_order =
        proposal->key.kind == PROPOSAL_COMMAND || proposal->key.kind == PROPOSAL_CLOSE;
    bool waits =
        is_in_order && (!STAILQ_EMPTY(&proposal->client->share.held) || !may_go(replica, proposal));

    if (waits) {
        hold(shares, proposal);
    } else {
        propose(replica, proposal);
    }
    client_add_pending(proposal->client, proposal->entry->len);
    shares->growth_bytes += proposal->weight.growth_bytes;
}

static void let_go(struct replica *replica, struct client *client)
{
    const struct held *held = NULL;

    while ((held = STAILQ_FIRST(&client->share.held)) != NULL && may_go(replica, &held->proposal)) {
        propose(replica, &held->proposal);
        drop_first(&replica->clients->shares, client);
    }
}

void shares_iteration(struct replica *replica)
{
    struct client *next = NULL;

    for (struct client *client = TAILQ_FIRST(&replica->clients->shares.holding); client != NULL;
         client = next) {
        next = TAILQ_NEXT(client, share.in_holding);
        let_go(replica, client);
    }
}

/* ---- the end of a proposal ---- */

void share_release(struct replica *replica, const struct proposal *proposal)
{
    replica->clients->shares.growth_bytes -= proposal->weight.growth_bytes;
    proposal->client->share.work_in_flight -= proposal->weight.work;
}

void share_applied(struct replica *replica, const struct proposal *proposal,
                   const struct tree_result *result)
{
    struct share *share = &proposal->client->share;

    share->last_work = MAX(MAX(result->change_count, result->part_count), 1) +
                       MAX(result->row_bytes, result->command_bytes) / WORK_UNIT_BYTES;
    adapt_window(share, proposal, replica_clock_us(replica));
    share_release(replica, proposal);
}

void share_client_closed(struct replica *replica, struct client *client)
{
    struct shares *shares = &replica->clients->shares;
    const struct proposal *proposal = NULL;

    while (!STAILQ_EMPTY(&client->share.held)) {
        shares->growth_bytes -= STAILQ_FIRST(&client->share.held)->proposal.weight.growth_bytes;
        drop_first(shares, client);
    }
    LIST_FOREACH(proposal, &client->proposals, in_client)
    {
        share_release(replica, proposal);
    }
}
