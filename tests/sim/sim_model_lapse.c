/* SPDX-License-Identifier: Apache-2.0
 *
 * The model's rules for the timeout of a session: it lapses or ends, but never before its client's lease.
 */
#include <string.h>

#include "server/base/state.h"
#include "tests/sim/sim.h"

#define ROUNDING_US 2000u /* clocks of replicas count whole milliseconds */

void sim_lease_check_end(struct sim *sim, uint64_t session)
{
    for (size_t i = 0; i < SIM_CLIENTS; i++) {
        const struct sim_client *client = &sim->client[i];
        if (client->session == session && !client->closing && client->lease_us != 0 &&
            sim->now_us + ROUNDING_US < client->lease_us + sim->rates.session_ms * 1000u) {
            sim_failed(sim, "a session expired too early", session, client->lease_us);
        }
    }
}

static bool has_nodes(const struct omap *nodes, uint64_t session)
{
    for (const struct omap_entry *entry = omap_seek(nodes, NULL, 0); entry != NULL;
         entry = omap_next(nodes, entry)) {
        struct model_node node;
        memcpy(&node, entry->value, sizeof node);
        if (node.owner == session || node.within == session) {
            return true;
        }
    }
    return false;
}

bool sim_lapse_begin(struct sim *sim, struct model_session *session)
{
    if (session->lapsed_us != 0) {
        return true;
    }
    if (!session->may_lapse || has_nodes(sim_model_nodes(sim), session->id) ||
        !sim_locks_are_unwanted(sim_model_locks(sim), session->id)) {
        return false;
    }
    sim_lease_check_end(sim, session->id);
    session->lapsed_us = sim->now_us;
    return true;
}

uint64_t sim_model_closed_us(const struct sim *sim, uint64_t session)
{
    const struct model_session *found = sim_sessions_find(sim_model_sessions(sim), session);
    return found != NULL ? found->closed_us : UINT64_MAX;
}

uint64_t sim_model_lapsed_us(const struct sim *sim, uint64_t session)
{
    const struct model_session *found = sim_sessions_living(sim_model_sessions(sim), session);
    return found != NULL ? found->lapsed_us : 0;
}

uint64_t sim_model_session(const struct sim *sim, uint64_t after)
{
    const struct sim_sessions *sessions = sim_model_sessions(sim);
    for (size_t i = 0; i < sessions->count; i++) {
        const struct model_session *session = &sessions->items[i];
        if (session->id > after && session->closed_us == UINT64_MAX && session->lapsed_us == 0) {
            return session->id;
        }
    }
    return 0;
}

void sim_sessions_check_lapsed(struct sim_node *node, const struct sim_sessions *sessions)
{
    struct tree *tree = node->replica->tree;
    uint64_t count = 0;
    for (size_t i = 0; i < sessions->count; i++) {
        const struct model_session *session = &sessions->items[i];
        struct tree_session found;
        if (!session->may_lapse) {
            continue;
        }
        bool exists = tree_session_get(tree, session->id, &found);
        if (exists != (session->closed_us == UINT64_MAX) ||
            (exists && (found.lapsed_ns != 0) != (session->lapsed_us != 0))) {
            sim_failed(node->sim, "a session has lapsed or not", node->id, session->id);
        }
        count += exists && session->lapsed_us != 0 ? 1 : 0;
    }
    if (count != tree_lapsed_sessions(tree)) {
        sim_failed(node->sim, "the tree counts other lapsed sessions", node->id, count);
    }
}
