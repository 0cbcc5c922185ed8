/* SPDX-License-Identifier: Apache-2.0
 *
 * Simulates operators who stop all replicas, copy their data directories, and later restore the copies while the clients
 * keep running. The entries written after the copy are lost, and new entries reuse their indexes.
 *
 * The history that the checks have recorded is copied too. The model is not copied, but rebuilt from the remaining
 * entries (sim_model_cut). sim_client.c checks that clients learn of the restore.
 */
#include <inttypes.h>
#include <stdlib.h>

#include "common/base/check.h"
#include "tests/sim/sim.h"

#define COPY_AGAIN_US 100000u
#define SURVIVOR_US   2000000u /* a survivor is away for this long, or twice as long */
#define LOST_US       200000u  /* a restore loses at least this much history */
#define LOST_MORE_US  2000000u /* a restore loses up to this much more history */

struct copies {
    struct sim_node node[SIM_NODES_MAX];
    struct sim_known known;
    uint64_t entries; /* number of entries applied when the copy was made */
};

void sim_known_done(struct sim_known *known)
{
    omap_free(known->acked);
    omap_free(known->digests);
    omap_free(known->leaders);
    omap_free(known->votes);
}

static void known_copy(struct sim_known *to, const struct sim_known *from)
{
    *to = (struct sim_known){.last_term = from->last_term, .zxid_shown = from->zxid_shown};
    sim_store_copy(&to->acked, from->acked);
    sim_store_copy(&to->digests, from->digests);
    sim_store_copy(&to->leaders, from->leaders);
    sim_store_copy(&to->votes, from->votes);
}

/* The node keeps its directory, and returns when the others have elected a leader. */
static void survive(struct sim_node *node)
{
    if (sim_chance(node->sim, 500000)) {
        sim_store_flush(node);
    }
    sim_node_crash(node);
    node->is_survivor = true;
    sim_node_start_at(node, node->sim->now_us + SURVIVOR_US + sim_random(node->sim, SURVIVOR_US));
}

static void put_back(struct sim *sim, void *arg)
{
    struct copies *copies = arg;
    if (sim->healing) {
        for (size_t i = 0; i < sim->node_count; i++) {
            sim_node_done(&copies->node[i]);
        }
        sim_known_done(&copies->known);
        free(copies);
        return;
    }
    sim_trace(sim, "all data folders are those of entry %" PRIu64 " again", copies->entries);
    for (size_t i = 0; i < SIM_CLIENTS; i++) {
        sim_client_cut_off(&sim->client[i]);
    }
    for (size_t i = 0; i < sim->node_count; i++) {
        struct sim_node *node = &sim->node[i];
        if (node == sim->scene.victim) {
            survive(node);
            sim_node_done(&copies->node[i]);
        } else {
            sim_node_stop(node);
            sim_node_put_back(node, &copies->node[i]);
        }
    }
    sim_known_done(&sim->known);
    sim->known = copies->known;
    sim_model_cut(sim, copies->entries);
    free(copies);
}

void sim_copy_all(struct sim *sim, void *arg)
{
    (void)arg;
    if (sim->healing) {
        return;
    }
    if (sim->known.zxid_shown == 0) {
        sim_at(sim, sim->now_us + COPY_AGAIN_US, sim_copy_all,
               NULL); /* There is no ensemble yet. */
        return;
    }
    struct copies *copies = sim_new(sizeof *copies);
    for (size_t i = 0; i < sim->node_count; i++) {
        sim_node_stop(&sim->node[i]);
        sim_node_copy(&copies->node[i], &sim->node[i]);
    }
    known_copy(&copies->known, &sim->known);
    copies->entries = sim_model_count(sim);
    sim_trace(sim, "all data folders are copied at entry %" PRIu64, copies->entries);
    sim_at(sim, sim->now_us + LOST_US + sim_random(sim, LOST_MORE_US), put_back, copies);
}
