/* SPDX-License-Identifier: Apache-2.0
 *
 * Scenes with bad bits in stores and in old entries (docs/internals/consensus.md, "Corruption" and "Scrubs"). The bad row
 * holds the data of a node that only the scene reads.
 *
 * Checks, beside those of sim_scene.c:
 *   1. A read of a bad row fails with ERR_CORRUPT.
 *   2. Damage does not spread, and no damaged store is dropped.
 *   3. The scrubs of intact replicas agree.
 */
#include <string.h>

#include "server/base/state.h"
#include "server/ensemble/scrubs.h"
#include "server/tree/nodes/guarded.h"
#include "tests/sim/sim.h"

#define SESSION_MS 10000u
#define SECOND_US  SIM_SECOND_US
#define STRIKE_US  SECOND_US /* all replicas have the node by then */
#define BULK_PATH  "/b0"
#define DAY_NS     INT64_C(86400000000000)
#define HOUR_MS    3600000u

static enum err read_bulk(struct sim_node *node, struct node_attr *attr)
{
    const struct tree_address at = {.path = (const uint8_t *)BULK_PATH,
                                    .path_len = strlen(BULK_PATH)};
    const struct tree_identity trusted = {.trusted = true};
    struct buffer data = {0};
    enum err err = tree_try_read(node->replica->tree, &at, &trusted, 0, UINT64_MAX, attr, &data);

    buffer_done(&data);
    return err;
}

static void expect_read(struct sim_node *node, enum err expected, struct node_attr *attr)
{
    enum err err = read_bulk(node, attr);

    if (err != expected) {
        sim_failed(node->sim, "a read gives the wrong result", node->id, (uint64_t)err);
    }
}

static void spoil(struct sim_node *node)
{
    struct node_attr attr;

    expect_read(node, ERR_OK, &attr);
    sim_bits_spoil(node, attr.ino);
}

static void spoil_and_read(struct sim_node *node)
{
    struct node_attr attr;

    spoil(node);
    expect_read(node, ERR_CORRUPT, &attr);
}

static bool serves(const struct sim_node *node)
{
    return node->up && replica_is_serving(node->replica);
}

static struct sim_node *node_after(const struct sim_node *node)
{
    return &node->sim->node[node->id % node->sim->node_count];
}

static void begin_with_leader(struct sim *sim)
{
    sim->scene.victim = sim_scene_leader(sim);
    sim->scene.leaders_max = 1;
}

static void begin_with_follower(struct sim *sim)
{
    sim->scene.victim = node_after(sim_scene_leader(sim));
}

/* Creates the node. Returns true once, when it is time for the damage. */
static bool strikes(struct sim *sim)
{
    if (!sim_bulk_exists(sim, 0)) {
        sim_bulk_begin(sim, SIM_BULK_CREATE, 0);
        sim->scene.step_us = sim->now_us + STRIKE_US;
    }
    if (sim->scene.step != 0 || sim->now_us < sim->scene.step_us) {
        return false;
    }
    sim->scene.step = 1;
    return true;
}

/* True if the damage is at least so old. */
static bool has_passed(const struct sim *sim, uint64_t seconds)
{
    return sim->now_us >= sim->scene.step_us + seconds * SECOND_US;
}

/* Checks 2 and 3. In the last second of the scene, all replicas must be intact and serve. */
static void expect_repair(struct sim *sim)
{
    bool is_late = sim->now_us + SECOND_US > sim->faults_until_us;

    for (size_t i = 0; i < sim->node_count; i++) {
        const struct sim_node *node = &sim->node[i];
        if (node->bits.has_bad_row && node != sim->scene.victim) {
            sim_failed(sim, "damage has spread", node->id, sim->scene.victim->id);
        }
        if (node->space.lacks_store) {
            sim_failed(sim, "a damaged store is dropped", node->id, 0);
        }
        if (serves(node) && scrubs_differ(node->replica, node->id)) {
            sim_failed(sim, "the scrubs of intact replicas differ", node->id, node->scrub.index);
        }
        if (is_late && (sim->scene.step == 0 || node->bits.has_bad_row || !serves(node))) {
            sim_failed(sim, "a replica is not repaired", node->id, sim->scene.step);
        }
    }
}

/* ---- a read meets the bad row ---- */

static void prepare_slow_snapshots(struct sim *sim)
{
    sim->rates.snapshot_us = 3 * SECOND_US;
}

static void check_read(struct sim *sim)
{
    struct sim_node *victim = sim->scene.victim;

    if (strikes(sim)) {
        spoil_and_read(victim);
    }
    if (victim->bits.has_bad_row && has_passed(sim, 2)) {
        if (victim->led) {
            sim_failed(sim, "a damaged replica leads beside intact ones", victim->id, 0);
        }
        if (serves(victim)) {
            sim_failed(sim, "a damaged replica serves beside intact ones", victim->id, 0);
        }
    }
    expect_repair(sim);
}

/* ---- nobody reads the bad row ---- */

/* A tree without a scrub counts as scrubbed at time 0. */
static void prepare_later_day(struct sim *sim)
{
    for (size_t i = 0; i < sim->node_count; i++) {
        sim->node[i].wrong_ns = 2 * DAY_NS;
    }
}

static void check_daily(struct sim *sim)
{
    if (strikes(sim)) {
        spoil(sim->scene.victim);
        /* Playing the leader's first hour would take too long. */
        sim_scene_leader(sim)->replica->started_ms -= HOUR_MS;
    }
    expect_repair(sim);
}

static void prepare_small_segments(struct sim *sim)
{
    sim->rates.segment_bytes = 4 * KIB;
    sim->rates.tail_bytes = 4 * KIB;
}

static void prepare_short_log(struct sim *sim)
{
    prepare_small_segments(sim);
    sim->rates.log_keep_bytes = 4 * KIB;
}

/* A follower needs a snapshot from a leader that does not know of its bad row. */
static void check_sender(struct sim *sim)
{
    struct sim_node *victim = sim->scene.victim;

    if (strikes(sim)) {
        spoil(victim);
        sim_node_wipe(node_after(victim));
        /* Of three replicas, two are rebuilt. So the majority may be gone for a moment. */
        sim->scene.leaders_max = 2;
    } else if (sim->scene.step == 0) {
        sim_store_flush(victim); /* lets it compact its log */
    }
    expect_repair(sim);
}

/* ---- no repair is possible ---- */

static void check_all_damaged(struct sim *sim)
{
    bool is_time = strikes(sim);

    for (size_t i = 0; i < sim->node_count; i++) {
        struct sim_node *node = &sim->node[i];
        if (is_time) {
            spoil_and_read(node);
        }
        /* Until the next reports, each replica takes the others for intact. */
        if (has_passed(sim, 2) && (!serves(node) || node->space.snapshots != 0)) {
            sim_failed(sim, "a damaged replica gives up without a good peer", node->id, 0);
        }
    }
}

static void prepare_large_stores(struct sim *sim)
{
    sim->rates.disk_bytes = 256 * MIB;
    sim->rates.ballast_bytes = 140 * MIB;
    sim->rates.log_keep_bytes = 4 * MIB;
}

/* The victim has no room for a snapshot. It then falls behind, so that an intact store would be dropped for the next
 * offer. At last the stores shrink. */
static void check_no_room(struct sim *sim)
{
    struct sim_node *victim = sim->scene.victim;

    if (strikes(sim)) {
        (void)sim_space_checkpoint(victim); /* Only a flushed store has ballast. */
        spoil_and_read(victim);
    }
    if (has_passed(sim, 7)) {
        sim->rates.ballast_bytes = 0;
    } else if (has_passed(sim, 3)) {
        victim->full_until_us = sim->scene.step_us + 7 * SECOND_US;
    } else if (!serves(victim)) {
        sim_failed(sim, "a damaged replica gives up without room for a repair", victim->id, 0);
    }
    expect_repair(sim);
}

/* ---- old entries ---- */

/* The victim needs all entries, and each other log has a bad one. The followers find that at a start, the leader in a
 * read. */
static void check_old_entries(struct sim *sim)
{
    struct sim_node *victim = sim->scene.victim;

    if (strikes(sim)) {
        sim->scene.leaders_max = sim->node_count;
        for (struct sim_node *node = node_after(victim); node != victim; node = node_after(node)) {
            sim_store_flush(node);
            sim_sectors_spoil_oldest(node);
            if (!node->led && sim_chance(sim, 500000)) {
                sim_node_stop(node);
            }
        }
        sim_node_wipe(victim);
    }
    expect_repair(sim);
}

const struct sim_script sim_bits_scripts[SIM_BITS_SCRIPTS] = {
    {"a bad row on the leader", begin_with_leader, check_read, 10 * SECOND_US, 4 * SECOND_US,
     SESSION_MS, prepare_slow_snapshots},
    {"a bad row on a follower", begin_with_follower, check_read, 10 * SECOND_US, 4 * SECOND_US,
     SESSION_MS, prepare_slow_snapshots},
    {"the daily scrub", begin_with_follower, check_daily, 7 * SECOND_US, 4 * SECOND_US, SESSION_MS,
     prepare_later_day},
    {"a damaged snapshot", begin_with_leader, check_sender, 12 * SECOND_US, 6 * SECOND_US,
     SESSION_MS, prepare_short_log},
    {"bad rows everywhere", begin_with_leader, check_all_damaged, 7 * SECOND_US, 4 * SECOND_US,
     SESSION_MS, NULL},
    {"no room for a repair", begin_with_follower, check_no_room, 17 * SECOND_US, 7 * SECOND_US,
     SESSION_MS, prepare_large_stores},
    {"bad old entries", begin_with_follower, check_old_entries, 10 * SECOND_US, 6 * SECOND_US,
     SESSION_MS, prepare_small_segments},
};
