/* SPDX-License-Identifier: Apache-2.0
 *
 * Scenes on disks of 4 MiB (docs/internals/consensus.md, "Snapshots"; docs/internals/replica.md, "Disk space" and "After a full disk"). Beside the
 * checks of sim_scene.c and sim_space.c, no write may be refused unless the script allows it.
 */
#include <inttypes.h>

#include "server/base/state.h"
#include "tests/sim/sim.h"

#define DISK_BYTES (4u * MIB)
#define SESSION_MS 10000u
#define SECOND_US  SIM_SECOND_US
#define ALL_BULKS  (DISK_BYTES / SIM_BULK_BYTES) /* so many bulk nodes would fill a disk */

static void prepare(struct sim *sim)
{
    sim->rates.disk_bytes = DISK_BYTES;
    sim->rates.log_keep_bytes = 64 * KIB;
    sim->rates.segment_bytes = 32 * KIB;
}

static void prepare_three(struct sim *sim)
{
    prepare(sim);
    sim->founders = sim->node_count = 3;
}

static void prepare_one(struct sim *sim)
{
    prepare(sim);
    sim->founders = sim->node_count = 1;
}

static void next_step(struct sim *sim)
{
    sim->scene.step++;
    sim->scene.step_us = sim->now_us;
    sim_trace(sim, "the scene comes to step %u", sim->scene.step);
}

static uint64_t step_lasts_us(const struct sim *sim)
{
    return sim->now_us - sim->scene.step_us;
}

/* Fails if the scene is about to end before it has reached the step. */
static void expect_step(struct sim *sim, unsigned step, const char *what)
{
    if (sim->scene.step < step && sim->now_us + SECOND_US > sim->faults_until_us) {
        sim_failed(sim, what, sim->scene.step, step);
    }
}

static struct sim_node *follower_after(struct sim *sim, const struct sim_node *node)
{
    struct sim_node *next = &sim->node[node->id % sim->node_count];

    return next->led ? &sim->node[next->id % sim->node_count] : next;
}

static void choose_follower(struct sim *sim)
{
    sim->scene.victim = follower_after(sim, sim_scene_leader(sim));
    sim->scene.step_us = sim->now_us;
}

/* Makes the bulk nodes from `first` up to `end` exist, and then rewrites them. Returns true if they exist. */
static bool write_bulks(struct sim *sim, uint64_t first, uint64_t end)
{
    for (uint64_t number = first; number < end; number++) {
        if (!sim_bulk_exists(sim, number)) {
            sim_bulk_begin(sim, SIM_BULK_CREATE, number);
            return false;
        }
    }
    sim_bulk_begin(sim, SIM_BULK_REWRITE, first + sim_random(sim, end - first));
    return true;
}

/* Removes a few bulk nodes. Returns true if there is none. */
static bool remove_bulks(struct sim *sim)
{
    size_t count = 0;

    for (uint64_t number = 0; number < ALL_BULKS && count < SIM_CLIENTS; number++) {
        if (sim_bulk_exists(sim, number)) {
            sim_bulk_begin(sim, SIM_BULK_REMOVE, number);
            count++;
        }
    }
    return count == 0;
}

/* ---- a follower catches up under steady writes ---- */

static void begin_catch_up(struct sim *sim)
{
    choose_follower(sim);
    sim->rates.snapshot_us = 2 * SECOND_US;
    /* The link is twice as fast as the writes, so catching up takes as long as the snapshot. */
    sim->rates.link_bytes_ms = 2 * SIM_BULK_BYTES / 100;
    sim_node_crash(sim->scene.victim);
}

/* Brings the victim back after the log has gone on, with its directory or without. */
static void bring_back(struct sim *sim)
{
    if (sim->scene.step == 0 && step_lasts_us(sim) > 3 * SECOND_US) {
        if (sim_chance(sim, 500000)) {
            sim_node_wipe(sim->scene.victim);
        } else {
            sim_node_start(sim->scene.victim);
        }
        next_step(sim);
    }
}

static void check_catch_up(struct sim *sim)
{
    const struct sim_node *victim = sim->scene.victim;

    (void)write_bulks(sim, 0, 4);
    bring_back(sim);
    if (victim->space.snapshots > 1) {
        sim_failed(sim, "a follower needs a second snapshot", victim->id, sim->now_us);
    }
    if (sim->scene.step == 1 && victim->space.snapshots != 0 && victim->up &&
        replica_is_serving(victim->replica)) {
        next_step(sim);
    }
    expect_step(sim, 2, "a follower does not catch up");
}

/* The victim dies when it has its snapshot. The leader must not keep the log for it for ever. */
static void check_dead_receiver(struct sim *sim)
{
    struct sim_node *victim = sim->scene.victim;
    const struct sim_node *leader = sim_scene_leader(sim);

    if (sim->scene.step < 2) {
        (void)write_bulks(sim, 0, 4);
    }
    bring_back(sim);
    if (sim->scene.step == 1 && victim->space.snapshots != 0) {
        sim_node_crash(victim);
        next_step(sim);
    } else if (sim->scene.step == 2 && log_bytes(leader->log) < 3 * sim->rates.log_keep_bytes) {
        next_step(sim);
    }
    expect_step(sim, 3, "entries stay retained for a dead follower");
}

/* The entries after the snapshot do not fit on the leader's disk. */
static void check_endless_snapshot(struct sim *sim)
{
    sim->rates.snapshot_us = 60 * SECOND_US;
    (void)write_bulks(sim, 0, 32);
    bring_back(sim);
}

/* ---- the tree fills the disks ---- */

static void begin_growth(struct sim *sim)
{
    sim->scene.may_refuse = true;
}

static void check_growth(struct sim *sim)
{
    uint64_t bytes = tree_data_bytes(sim->node[0].replica->tree);

    if (bytes > DISK_BYTES - disk_headroom(DISK_BYTES) + SIM_CLIENTS * SIM_BULK_BYTES) {
        sim_failed(sim, "the tree takes the headroom", bytes, DISK_BYTES);
    }
    if (sim->scene.step == 0 && sim->scene.refusals == 0) {
        (void)write_bulks(sim, 0, ALL_BULKS);
    } else if (sim->scene.step == 0) {
        if (bytes < DISK_BYTES / 2) {
            sim_failed(sim, "a write is refused although the tree has room", bytes, DISK_BYTES);
        }
        next_step(sim);
    } else if (sim->scene.step == 1 ? remove_bulks(sim)
                                    : sim->scene.step == 2 && write_bulks(sim, 0, 8)) {
        next_step(sim);
    }
    expect_step(sim, 3, "the space does not come back");
}

/* ---- slow stores ---- */

/* The leader's store may be the fast one. */
static void begin_slow_majority(struct sim *sim)
{
    const struct sim_node *fast = &sim->node[sim_random(sim, sim->node_count)];

    for (size_t i = 0; i < sim->node_count; i++) {
        sim->node[i].space.work_us = &sim->node[i] == fast ? 0 : 9 * SECOND_US;
    }
    sim->scene.leaders_max = UINT64_MAX;
}

static void begin_slow_minority(struct sim *sim)
{
    sim->node[sim_random(sim, sim->node_count)].space.work_us = 20 * SECOND_US;
    sim->scene.leaders_max = UINT64_MAX;
    sim->scene.leases_may_end = true; /* The slow replica's clients have to move. */
}

static void check_slow(struct sim *sim)
{
    (void)write_bulks(sim, 0, ALL_BULKS / 2);
    (void)write_bulks(sim, 0, 1);
}

/* ---- other files fill a disk ---- */

static void begin_full(struct sim *sim)
{
    sim->scene.victim =
        sim->node_count > 1 ? follower_after(sim, sim_scene_leader(sim)) : sim->node;
    sim->scene.may_fill = true;
    sim->scene.may_refuse = sim->node_count == 1;
    sim->scene.leases_may_end = true;
    sim->scene.leaders_max = UINT64_MAX;
}

/* Lets the other files grow or shrink until so much is free. */
static void fill(struct sim_node *node, uint64_t left_bytes)
{
    node->space.other_bytes = 0;
    node->space.other_bytes = sim_space_free(node) - left_bytes;
}

/* The only replica cannot write its newest rows. Its tree is removed, but the other files stay. */
static void check_emptied(struct sim *sim)
{
    struct sim_node *node = sim->scene.victim;
    const struct sim_space *space = &node->space;

    if (sim->scene.step == 0) {
        node->space.work_us = sim_bulk_exists(sim, 48) ? SECOND_US : 0;
        (void)write_bulks(sim, 0, ALL_BULKS);
    }
    if (sim->scene.step == 0 && node->up && space->run.active_bytes > DISK_BYTES / 16) {
        node->space.work_us = 0;
        node->space.reserve_bytes = 0;
        /* The reclaim after a start must end before the replay, or it would hold back every flush. */
        node->slow_sync_us = 30000;
        next_step(sim);
    } else if (sim->scene.step == 1   ? space->run.needed != 0 && step_lasts_us(sim) > 5 * SECOND_US
               : sim->scene.step == 2 ? remove_bulks(sim)
                                      : sim->scene.step == 3 && write_bulks(sim, 0, 4)) {
        next_step(sim);
    }
    /* The other files take whatever is freed, until the store has shrunk. */
    if (sim->scene.step != 0 && space->files_bytes > DISK_BYTES / 4 && node->up) {
        fill(node, DISK_BYTES / 48); /* enough for the log, but less than a flush */
    }
    if (sim->scene.step == 1 && space->reopens > 1) {
        sim_failed(sim, "a store is reopened without hope", node->id, space->reopens);
    }
    expect_step(sim, 4, "an emptied tree stays full");
}

/* A follower misses a peak that does not fit on its disk. Neither do the removed nodes that the others keep for readers
 * afterwards. The other follower may be down for a while. */
static void check_peak(struct sim *sim)
{
    struct sim_node *victim = sim->scene.victim;
    struct sim_node *other = follower_after(sim, victim);
    unsigned step = sim->scene.step;

    if (step == 0 && write_bulks(sim, 0, 8) && victim->up) {
        fill(victim, 0);
        next_step(sim);
    } else if ((step == 1 && write_bulks(sim, 0, 72)) || (step == 2 && remove_bulks(sim)) ||
               (step == 3 && victim->up && replica_is_serving(victim->replica))) {
        next_step(sim);
    } else if (step == 3 && victim->up && victim->space.lacks_store && sim_chance(sim, 100000)) {
        sim_node_stop(victim);
    }
    if (step == 2 && sim->scene.step == 3 && sim_chance(sim, 500000)) {
        sim_node_crash(other);
        sim_node_start_at(other, sim->now_us + 10 * SECOND_US);
        sim->scene.may_refuse = true;
    }
    expect_step(sim, 4, "a follower stays stuck on its full disk");
}

const struct sim_script sim_space_scripts[SIM_SPACE_SCRIPTS] = {
    {"catching up", begin_catch_up, check_catch_up, 16 * SECOND_US, 4 * SECOND_US, SESSION_MS,
     prepare},
    {"a dead receiver", begin_catch_up, check_dead_receiver, 72 * SECOND_US, 4 * SECOND_US,
     SESSION_MS, prepare},
    {"an endless snapshot", begin_catch_up, check_endless_snapshot, 20 * SECOND_US, 5 * SECOND_US,
     SESSION_MS, prepare},
    {"a growing tree", begin_growth, check_growth, 20 * SECOND_US, 5 * SECOND_US, SESSION_MS,
     prepare},
    {"slow stores", begin_slow_majority, check_slow, 25 * SECOND_US, 22 * SECOND_US, SESSION_MS,
     prepare_three},
    {"one slow store", begin_slow_minority, check_slow, 25 * SECOND_US, 12 * SECOND_US, SESSION_MS,
     prepare_three},
    {"an emptied tree", begin_full, check_emptied, 25 * SECOND_US, 25 * SECOND_US, SESSION_MS,
     prepare_one},
    {"a missed peak", begin_full, check_peak, 35 * SECOND_US, 35 * SECOND_US, SESSION_MS,
     prepare_three},
};
