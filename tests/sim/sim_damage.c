/* SPDX-License-Identifier: Apache-2.0
 *
 * Damages the disk of one replica, the victim, so that it returns other bytes than were written
 * (docs/internals/consensus.md, "Damaged and old disks"). The damage often happens at the worst time, in these steps:
 *
 *     begin     a minority is switched off and falls behind; the victim's directory may be copied
 *     strike    the victim gets a bad sector, loses the end of its log, or has its directory replaced by the older copy
 *     meet      a victim with an older copy is contacted by the witness (see below)
 *     finish    the minority returns, and all other replicas that have the lost entries are switched off
 *
 * Replicas can detect all of these faults. The file `end` has been synced before sectors go bad. An older copy is
 * detected by the witness, a leader that knows every entry that the victim had. Until the witness has contacted the
 * victim, all other messages of the victim are dropped. If the contact takes too long, the victim gets its real directory
 * back.
 */
#include <inttypes.h>
#include <stdlib.h>

#include "common/base/check.h"
#include "server/base/state.h"
#include "tests/sim/sim.h"

#define AGAIN_US  2000u   /* interval of checks whether the next step can start */
#define LOOK_US   200u    /* polling interval while the victim waits for its witness */
#define BEHIND_US 600000u /* longest delay from the step `begin` to the first try of `strike` */
/* Longest wait for the witness. It suffices for a leader without a majority to step down and request votes. */
#define MEET_US    1500000u
#define OFF_US     1200000u /* Downtime that is long enough for a wrong leader to be elected. */
#define WORST_PPM  700000u
#define SECTOR_PPM 400000u

struct sim_damage {
    struct sim_node *victim;
    bool is_behind[SIM_NODES_MAX];
    bool has_copy;
    /* The older copy of the victim's directory. While the victim runs on that copy, this field holds its real directory. */
    struct sim_node copy;
    const struct sim_node *witness; /* the leader that the victim waits for, or NULL */
    uint64_t witness_life;
    uint64_t term;
    enum raft_message_type awaited;
    uint64_t met_life; /* the victim's life when the awaited message arrived */
    uint64_t meet_until_us;
};

static void damage_end(struct sim *sim)
{
    if (sim->damage->has_copy) {
        sim_node_done(&sim->damage->copy);
    }
    free(sim->damage);
    sim->damage = NULL;
}

static void switch_off(struct sim_node *node)
{
    if (node->up) {
        sim_node_crash(node);
    }
}

/* Records the log of the stopped victim. The checks count these entries as stored on the victim, even after it loses
 * them. */
static void give_credit(struct sim_node *victim, const struct sim_durable *durable)
{
    victim->is_damaged = true;
    victim->credit = sim_durable_copy(durable, durable->count);
    victim->credit_incarnation = victim->identity.incarnation;
}

static void finish(struct sim *sim)
{
    const struct sim_damage *damage = sim->damage;
    bool is_worst = !sim->healing && sim_chance(sim, WORST_PPM);
    for (size_t i = 0; i < sim->node_count; i++) {
        struct sim_node *node = &sim->node[i];
        bool stays = damage->is_behind[i] || node == damage->victim;
        if (is_worst && (!stays || sim_chance(sim, 500000))) {
            switch_off(node);
        }
        sim_node_start_at(node, sim->now_us + (is_worst && !stays ? OFF_US : 0));
    }
    damage_end(sim);
}

/* ---- an older copy ---- */

/* Swaps the directory of the stopped victim with the saved copy. */
static void exchange(struct sim_damage *damage)
{
    struct sim_node other;
    sim_node_copy(&other, damage->victim);
    sim_node_put_back(damage->victim, &damage->copy);
    damage->copy = other;
}

static void take_back(struct sim *sim)
{
    struct sim_node *victim = sim->damage->victim;
    sim_trace(sim, "node %" PRIu64 " has its true folder again", victim->id);
    switch_off(victim);
    exchange(sim->damage);
    finish(sim);
}

bool sim_damage_drops(struct sim *sim, uint64_t from, uint64_t to,
                      const struct raft_message *message)
{
    struct sim_damage *damage = sim->damage;
    if (damage == NULL || damage->witness == NULL ||
        (from != damage->victim->id && to != damage->victim->id)) {
        return false;
    }
    if (message == NULL || message->type != damage->awaited || from != damage->witness->id ||
        damage->witness->life != damage->witness_life ||
        message->term != damage->term + (message->type == RAFT_MSG_PREVOTE)) {
        return true;
    }
    damage->met_life = damage->victim->life;
    return false;
}

static void meet(struct sim *sim, void *arg)
{
    const struct sim_damage *damage = sim->damage;
    struct sim_node *victim = damage->victim;
    bool is_idle = victim->soon_at_us == 0 && victim->saves == NULL && !victim->failed;
    (void)arg;
    if (victim->life == damage->met_life && is_idle) {
        if (victim->has_saved_loss && victim->term_durable < damage->term) {
            sim_failed(sim, "an old copy has forgotten its term", victim->id, damage->term);
        }
        sim_trace(sim, "node %" PRIu64 " has met its witness", victim->id);
        /* The victim's messages in flight are lost, too. */
        for (size_t i = 0; i < sim->node_count; i++) {
            if (&sim->node[i] != victim) {
                sim_net_break(sim, victim, &sim->node[i]);
            }
        }
        finish(sim);
    } else if (sim->healing || sim->now_us >= damage->meet_until_us) {
        take_back(sim);
    } else {
        sim_at(sim, sim->now_us + LOOK_US, meet, NULL);
    }
}

/* True if the node is the leader of the victim's term and has every entry that the victim has. */
static bool is_witness(const struct sim_node *node, const struct sim_node *victim)
{
    struct raft_status status;
    if (!node->up || !node->led) {
        return false;
    }
    replica_raft_status(node->replica, &status);
    for (size_t i = 0; i < status.peer_count; i++) {
        if (status.peer[i].id == victim->id) {
            return status.role == RAFT_LEADER && status.term == victim->term_durable &&
                   status.peer[i].match_index >= victim->durable.count;
        }
    }
    return false;
}

/* Replaces the victim's directory with the older copy. Returns false if there is currently no witness. */
static bool put_copy_back(struct sim *sim)
{
    struct sim_damage *damage = sim->damage;
    struct sim_node *victim = damage->victim;
    for (size_t i = 0; i < sim->node_count; i++) {
        damage->witness = is_witness(&sim->node[i], victim) ? &sim->node[i] : damage->witness;
    }
    if (damage->witness == NULL) {
        return false;
    }
    damage->witness_life = damage->witness->life;
    damage->term = victim->term_durable;
    damage->awaited = sim_chance(sim, 600000) ? RAFT_MSG_HEARTBEAT : RAFT_MSG_PREVOTE;
    damage->meet_until_us = sim->now_us + MEET_US;
    sim_trace(sim, "node %" PRIu64 " gets an older copy of its folder", victim->id);
    sim_node_crash(victim);
    exchange(damage);
    give_credit(victim, &damage->copy.durable);
    sim_node_start(victim);
    if (victim->log_state.last_index >= victim->credit.count) {
        /* The copy lacks no entries. It may lack only votes, and no replica can detect that, so undo the fault. */
        take_back(sim);
    } else {
        meet(sim, NULL);
    }
    return true;
}

/* ---- the steps ---- */

static void spoil(struct sim *sim)
{
    struct sim_node *victim = sim->damage->victim;
    sim_disk_fail_at(victim->disk, 0, 0);
    CHECK(log_sync_end(victim->log) == ERR_OK);
    sim_node_crash(victim);
    give_credit(victim, &victim->durable);
    if (sim_chance(sim, SECTOR_PPM)) {
        sim_sectors_spoil_one(victim);
    } else {
        sim_sectors_lose_end(victim);
    }
    finish(sim);
}

static void strike(struct sim *sim, void *arg)
{
    const struct sim_damage *damage = sim->damage;
    (void)arg;
    if (sim->healing) {
        damage_end(sim);
    } else if (damage->victim->up && !damage->has_copy) {
        spoil(sim);
    } else if (!damage->victim->up || !put_copy_back(sim)) {
        sim_at(sim, sim->now_us + AGAIN_US, strike, NULL);
    }
}

void sim_damage_begin(struct sim *sim, void *arg)
{
    size_t at = (size_t)sim_random(sim, sim->node_count);
    struct sim_node *victim = &sim->node[at];
    (void)arg;
    if (sim->healing) {
        return;
    }
    if (!victim->up || !replica_is_serving(victim->replica)) {
        sim_at(sim, sim->now_us + AGAIN_US, sim_damage_begin, NULL);
        return;
    }
    struct sim_damage *damage = sim_new(sizeof *damage);
    sim->damage = damage;
    damage->victim = victim;
    damage->has_copy = sim_chance(sim, 500000);
    if (damage->has_copy) {
        sim_node_crash(victim);
        sim_node_copy(&damage->copy, victim);
        sim_node_start(victim);
    }
    size_t behind = sim_chance(sim, WORST_PPM) ? (sim->founders - 1) / 2 : 0;
    for (size_t i = 1; i <= behind; i++) {
        damage->is_behind[(at + i) % sim->node_count] = true;
        switch_off(&sim->node[(at + i) % sim->node_count]);
    }
    sim_at(sim, sim->now_us + sim_random(sim, BEHIND_US), strike, NULL);
}
