/* SPDX-License-Identifier: Apache-2.0
 *
 * Snapshots between simulated replicas. The rows of the sender at one moment replace the receiver's rows some time
 * later; either node may crash before that. The receiver then restarts, as the daemon does.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "server/base/state.h"
#include "server/replica.h"
#include "tests/sim/sim.h"

#define TAKE_US_MAX 400000u

struct giving {
    struct sim_node *from;
    struct sim_node *to;
    uint64_t from_life;
    uint64_t to_life;
    uint64_t index;
    uint64_t bytes; /* 0: the checkpoint has failed */
    struct omap *rows;
    struct sim_bits bits;
    struct sim_durable log; /* hashes of the entries that the snapshot covers */
};

static void giving_free(struct giving *giving)
{
    omap_free(giving->rows);
    free(giving->log.hash);
    free(giving);
}

/* The receiver stops, replaces its rows with the snapshot, and starts again. */
static void install(struct giving *giving)
{
    struct sim_node *to = giving->to;
    sim_trace(to->sim, "node %" PRIu64 " takes a snapshot at %" PRIu64 " of node %" PRIu64, to->id,
              giving->index, giving->from->id);
    sim_node_crash(to);
    omap_free(to->flushed);
    to->flushed = giving->rows;
    giving->rows = NULL;
    sim_store_crash(to);
    to->bits = giving->bits;
    to->space.lacks_store = false;
    to->space.snapshots++;
    sim_space_replaced(to);
    free(to->incoming.hash);
    to->incoming = giving->log;
    giving->log = (struct sim_durable){0};
    to->installing = true;
    sim_node_start(to);
}

/* True if both nodes are still there, and the receiver still lacks the snapshot. */
static bool is_wanted(const struct giving *giving)
{
    const struct sim_node *from = giving->from;
    const struct sim_node *to = giving->to;
    uint64_t term = 0;
    uint64_t intact = to->up && !to->bits.is_found ? replica_applied(to->replica, &term) : 0;
    return !to->sim->ended && giving->bytes != 0 && from->up && from->life == giving->from_life &&
           to->up && to->life == giving->to_life &&
           (to->replica->raft != NULL || to->space.lacks_store) &&
           MAX(intact, to->log_state.first_index - 1) < giving->index;
}

static void end(struct giving *giving, bool is_given)
{
    struct sim_node *from = giving->from;
    if (from->up && from->life == giving->from_life) {
        from->giving[giving->to->id] = false;
        sim_node_time(from);
        replica_snapshot_ended(from->replica, giving->to->id, is_given ? giving->index : 0);
        sim_node_soon(from);
    }
    giving_free(giving);
}

static void give(struct sim *sim, void *arg)
{
    struct giving *giving = arg;
    if (!sim_node_awake(giving->to, give, arg)) {
        return;
    }
    bool is_given = is_wanted(giving) && (sim->scene.script != NULL || !sim_chance(sim, 100000));
    if (is_given && giving->bits.has_bad_row && sim->plant != PLANT_SNAPSHOT_UNVERIFIED) {
        /* The receiver refuses the snapshot, and the sender checks its own store. */
        sim_bits_scrub_begin(giving->from, giving->from->replica->applied_index);
        is_given = false;
    }
    if (is_given) {
        install(giving);
    }
    end(giving, is_given);
}

static void offer(struct sim *sim, void *arg)
{
    struct giving *giving = arg;
    struct sim_node *to = giving->to;
    uint64_t take_us = sim->rates.snapshot_us + sim_random(sim, TAKE_US_MAX / 2);
    if (!sim_node_awake(to, offer, arg)) {
        return;
    }
    if (!is_wanted(giving)) {
        end(giving, false);
        return;
    }
    sim_node_time(to);
    if (replica_snapshot_offered(to->replica, giving->index, giving->bytes)) {
        sim_at(sim, MIN(sim->now_us + take_us, MAX(sim->faults_until_us, sim->now_us + 1000)), give,
               giving);
    } else {
        sim_node_soon(to);
        end(giving, false);
    }
}

/* PLANT_SNAPSHOT_LACKS_KEPT: removes each saved answer whose session has no row. */
static void drop_kept_answers(struct omap *rows)
{
    const struct omap_entry *entry = omap_seek(rows, "W", 1);
    while (entry != NULL && entry->key[0] == 'W') {
        const struct omap_entry *next = omap_next(rows, entry);
        uint8_t session[9] = {'S'};
        memcpy(session + 1, entry->key + 1, 8);
        if (entry->key_len == sizeof session + 2 &&
            omap_get(rows, session, sizeof session) == NULL) {
            omap_remove(rows, entry->key, entry->key_len);
        }
        entry = next;
    }
}

void sim_snapshot_wanted(void *context, uint64_t to)
{
    struct sim_node *from = context;
    struct sim *sim = from->sim;
    struct giving *giving = NULL;
    uint64_t term = 0;
    CHECK(to > 0 && to <= sim->node_count);
    if (from->giving[to]) {
        return;
    }
    from->giving[to] = true;
    giving = sim_new(sizeof *giving);
    *giving = (struct giving){.from = from,
                              .to = &sim->node[to - 1],
                              .from_life = from->life,
                              .to_life = sim->node[to - 1].life,
                              .index = replica_applied(from->replica, &term)};
    sim_store_copy(&giving->rows, from->rows);
    if (sim->plant == PLANT_SNAPSHOT_LACKS_KEPT) {
        drop_kept_answers(giving->rows);
    }
    giving->bits = from->bits;
    giving->bytes = from->bits.is_found ? 0 : sim_space_checkpoint(from);
    giving->index -= sim_store_tear(from, giving->rows);
    giving->log = sim_durable_copy(&from->durable, giving->index);
    sim_at(sim, sim->now_us + 1000 + sim_random(sim, TAKE_US_MAX / 2), offer, giving);
}
