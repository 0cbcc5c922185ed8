/* SPDX-License-Identifier: Apache-2.0
 *
 * The log is one queue for the whole ensemble, so a change waits for all work before it. Three rules hold back a
 * client's commands:
 *   1. A client has at most WORK_IN_FLIGHT_MAX in the queue, or one larger command.
 *   2. While another session makes light changes, a heavy session works in bursts. After each burst it rests three times as
 *      long as the burst took. So most light changes find the queue empty.
 *   3. A command that needs disk space waits while a voter is freeing some.
 * Every replica sees all sessions' work in the log, so the replicas need no messages for rule 2.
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
#include "server/clients/session.h"
#include "server/ensemble/space.h"

/* A session is heavy if this much of its work was applied at once, in one command or in several. */
#define HEAVY_WORK  16u
#define RECENT_MS   2000u /* a session stays heavy, or counts as active, for this long */
#define REST_FACTOR 3u
/* A burst on a slow disk or link mostly waits, which delays nobody. So the rest is also limited by the work. */
#define REST_WORK_PER_MS 2u

struct held {
    STAILQ_ENTRY(held) link;
    struct proposal proposal; /* owns a reference to its entry */
};

static bool is_recent(const struct replica *replica, uint64_t ms)
{
    return ms != 0 && replica->now_ms - ms < RECENT_MS;
}

/* ---- from held command to proposal ---- */

static bool may_go(const struct replica *replica, const struct proposal *proposal)
{
    const struct share *share = &proposal->client->share;

    if (proposal->weight.written_bytes != 0 && space_must_wait(replica)) {
        return false;
    }
    if (share->work_in_flight == 0) {
        return replica->now_ms >= share->rest_until_ms;
    }
    /* The last command stands in for work that a request does not show, as in the removal of a subtree. */
    uint64_t work = MAX(proposal->weight.work, share->last_work);
    return share->burst_work + share->work_in_flight + work <= WORK_IN_FLIGHT_MAX;
}

static enum err propose(struct replica *replica, const struct proposal *from)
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
    enum err err = proposals_add(replica->proposals, &proposal); /* a replacement cannot fail */
    if (err == ERR_OK) {
        share->burst_ms = share->work_in_flight == 0 ? replica->now_ms : share->burst_ms;
        share->work_in_flight += proposal.weight.work;
    }
    return err;
}

static enum err hold(struct shares *shares, const struct proposal *proposal)
{
    struct client *client = proposal->client;
    struct held *held = malloc(sizeof *held);

    if (held == NULL) {
        return ERR_MEMORY;
    }
    held->proposal = *proposal;
    (void)raft_entry_ref(proposal->entry);
    if (STAILQ_EMPTY(&client->share.held)) {
        TAILQ_INSERT_TAIL(&shares->holding, client, share.in_holding);
    }
    STAILQ_INSERT_TAIL(&client->share.held, held, link);
    shares->held_count++;
    shares->held_bytes += proposal->entry->len;
    return ERR_OK;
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

enum err share_submit(struct replica *replica, const struct proposal *proposal)
{
    struct shares *shares = &replica->clients->shares;
    bool is_in_order =
        proposal->key.kind == PROPOSAL_COMMAND || proposal->key.kind == PROPOSAL_CLOSE;
    bool waits =
        is_in_order && (!STAILQ_EMPTY(&proposal->client->share.held) || !may_go(replica, proposal));
    enum err err = waits ? hold(shares, proposal) : propose(replica, proposal);

    if (err == ERR_OK) {
        client_add_pending(proposal->client, proposal->entry->len);
        shares->growth_bytes += proposal->weight.growth_bytes;
    }
    return err;
}

static void let_go(struct replica *replica, struct client *client)
{
    const struct held *held = NULL;

    while ((held = STAILQ_FIRST(&client->share.held)) != NULL && may_go(replica, &held->proposal)) {
        if (propose(replica, &held->proposal) != ERR_OK) {
            client_end(replica, client, "out of memory");
            return;
        }
        drop_first(&replica->clients->shares, client);
    }
}

uint64_t shares_turn(struct replica *replica)
{
    uint64_t deadline = UINT64_MAX;
    struct client *next = NULL;

    for (struct client *client = TAILQ_FIRST(&replica->clients->shares.holding); client != NULL;
         client = next) {
        next = TAILQ_NEXT(client, share.in_holding);
        let_go(replica, client);
        if (client->share.rest_until_ms > replica->now_ms) {
            deadline = MIN(deadline, client->share.rest_until_ms);
        }
    }
    return deadline;
}

/* ---- the end of a proposal ---- */

void share_release(struct replica *replica, const struct proposal *proposal)
{
    struct share *share = &proposal->client->share;

    replica->clients->shares.growth_bytes -= proposal->weight.growth_bytes;
    share->work_in_flight -= proposal->weight.work;
    if (share->work_in_flight != 0) {
        return;
    }
    if (share->burst_work >= HEAVY_WORK) {
        /* now_ms is the start of the turn, so it lacks the time that the turn spent on applying. */
        uint64_t end_ms = MAX(replica_clock_us(replica) / 1000, replica->now_ms);
        uint64_t took_ms = end_ms - share->burst_ms + 1; /* rounded up */
        share->rest_until_ms =
            end_ms + MIN(REST_FACTOR * took_ms, share->burst_work / REST_WORK_PER_MS);
    }
    share->burst_work = 0;
}

void share_applied(struct replica *replica, struct session *session,
                   const struct tree_result *result)
{
    struct shares *shares = &replica->clients->shares;
    uint64_t work = MAX(MAX(result->change_count, result->part_count), 1) +
                    MAX(result->row_bytes, result->command_bytes) / WORK_UNIT_BYTES;

    session->recent_work =
        (session->worked_ms == replica->now_ms ? session->recent_work : 0) + work;
    session->worked_ms = replica->now_ms;
    if (session->recent_work >= HEAVY_WORK) {
        session->heavy_ms = replica->now_ms;
    }
    bool is_heavy = is_recent(replica, session->heavy_ms);
    if (!is_heavy) {
        if (shares->light_session != session->id) {
            shares->light_session = session->id;
            shares->earlier_light_ms = shares->light_ms;
        }
        shares->light_ms = replica->now_ms;
    } else if (shares->light_session == session->id) {
        shares->light_ms = shares->earlier_light_ms; /* that was only the beginning of heavy work */
    }
    if (session->client != NULL) {
        struct share *share = &session->client->share;
        share->last_work = work;
        share->burst_work += is_heavy && is_recent(replica, shares->light_ms) ? work : 0;
    }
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
