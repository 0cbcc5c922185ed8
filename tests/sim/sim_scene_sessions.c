/* SPDX-License-Identifier: Apache-2.0
 *
 * Scenes with ZooKeeper sessions (docs/internals/replica.md, "One-way links"), and with an expired one. The checks of sim_scene.c and of
 * sim_zk_client.c apply.
 */
#include <string.h>
#include <sys/param.h>

#include "server/base/state.h"
#include "tests/sim/sim.h"

#define SESSION_MS       10000u
#define SHORT_SESSION_MS 3000u
#define ATTACHED_US      (2 * SIM_SECOND_US) /* all ZooKeeper clients have their sessions */
#define CUT_OFF_US       (3 * SIM_SECOND_US) /* a replica notices a one-way link within this time */
/* The longest outage that a session of ZK_TIMEOUT_MS_MAX must ride out. The rest of its quarter is for the election. */
#define OUTAGE_US    (7 * SIM_SECOND_US)
#define DOUBTED_MS   18000u /* the timeout of the sessions on a replica that is cut off and freezes */
#define MOVE_US      SIM_SECOND_US /* Apache's client waits up to this long before it reconnects */
#define SLOW_SYNC_US (SIM_SECOND_US / 5)
#define HANG_US      (3 * SIM_SECOND_US) /* more than two thirds of ZK_TIMEOUT_MS_MIN */

/* ---- a link that fails in one direction or in both ---- */

static void cut_link(struct sim *sim, void *arg)
{
    size_t leader = sim_scene_leader(sim)->id - 1;
    size_t victim = sim_random(sim, sim->node_count);
    bool loses_output = sim_chance(sim, 800000);
    bool loses_input = !loses_output || sim_chance(sim, 250000);
    bool is_from_all = victim == leader || sim_chance(sim, 300000);

    (void)arg;
    for (size_t i = 0; i < sim->node_count; i++) {
        if (i != victim && (i == leader || is_from_all)) {
            sim->cut[victim][i] = loses_output;
            sim->cut[i][victim] = loses_input;
        }
    }
    sim->scene.victim = &sim->node[victim];
    sim->scene.step_us = sim->now_us;
    sim->scene.leaders_max = victim == leader ? 1 : 0;
}

static void begin_one_way(struct sim *sim)
{
    for (size_t i = 0; i < sim->node_count; i++) {
        sim_zk_start(sim, i, SESSION_TIMEOUT_MS_MIN);
        sim_zk_start(sim, i, ZK_TIMEOUT_MS_MIN);
        sim_zk_start(sim, i, 2 * SESSION_TIMEOUT_MS_MIN);
    }
    sim_at(sim, sim->now_us + ATTACHED_US, cut_link, NULL);
}

static void check_one_way(struct sim *sim)
{
    const struct sim_node *victim = sim->scene.victim;

    if (victim != NULL && sim->now_us > sim->scene.step_us + CUT_OFF_US &&
        replica_shown_leader(victim->replica) != 0) {
        sim_failed(sim, "a replica names a leader that it cannot reach", victim->id,
                   sim->scene.step_us);
    }
}

/* ---- short outages, which disconnect nobody ---- */

static void isolate(struct sim *sim, size_t node)
{
    for (size_t i = 0; i < sim->node_count; i++) {
        sim->cut[node][i] = sim->cut[i][node] = i != node;
    }
}

static void end_outage(struct sim *sim, void *arg)
{
    (void)arg;
    memset(sim->cut, 0, sizeof sim->cut);
}

/* Freezes or isolates one replica, or several. */
static void start_outage(struct sim *sim, void *arg)
{
    uint64_t end_us = sim->now_us + OUTAGE_US - sim_random(sim, OUTAGE_US / 2);
    size_t first = sim_random(sim, sim->node_count);
    size_t count = sim_chance(sim, 500000) ? 1 : 1 + sim_random(sim, sim->node_count);
    bool freezes = sim_chance(sim, 500000);

    (void)arg;
    for (size_t i = first; i < first + count; i++) {
        if (freezes) {
            sim_node_pause(&sim->node[i % sim->node_count], end_us);
        } else {
            isolate(sim, i % sim->node_count);
        }
    }
    sim_at(sim, end_us, end_outage, NULL);
}

static void begin_outage(struct sim *sim)
{
    for (size_t i = 0; i < SIM_ZK_CLIENTS; i++) {
        sim_zk_start(sim, i, ZK_TIMEOUT_MS_MAX);
    }
    sim->scene.zk_must_stay = true;
    sim->scene.leases_may_end = true; /* Those of mounts are shorter. */
    sim->scene.leaders_max = UINT64_MAX;
    sim_at(sim, sim->now_us + ATTACHED_US + sim_random(sim, OUTAGE_US), start_outage, NULL);
}

/* ---- a replica that is cut off, and may freeze before it has disconnected its clients ---- */

static void isolate_first(struct sim *sim, void *arg)
{
    (void)arg;
    sim->scene.victim = &sim->node[0];
    isolate(sim, 0);
}

static void freeze_first(struct sim *sim, void *arg)
{
    (void)arg;
    sim_node_pause(&sim->node[0], sim->faults_until_us);
}

/* The clients send requests shortly before and after their last confirmed one is a third of the timeout old. After an
 * answer, they would wait for the frozen replica until it is too late to move. */
static void begin_doubt(struct sim *sim)
{
    const uint64_t timeout_us = DOUBTED_MS * UINT64_C(1000);
    uint64_t confirmed_us = sim->now_us + ATTACHED_US;
    uint64_t cut_us = confirmed_us + timeout_us / 4;

    for (size_t i = 0; i < sim->node_count; i++) {
        sim_zk_start(sim, i, DOUBTED_MS);
    }
    sim->scene.leaders_max = 1;
    sim->scene.step_us = confirmed_us + timeout_us;
    sim_at(sim, confirmed_us, sim_zk_ping_all, NULL);
    sim_at(sim, cut_us, isolate_first, NULL);
    sim_at(sim, confirmed_us + timeout_us / 3 - MOVE_US / 10, sim_zk_ping_all, NULL);
    sim_at(sim, cut_us + timeout_us / 5, sim_zk_ping_all, NULL);
    if (sim_chance(sim, 700000)) {
        sim_at(sim, cut_us + timeout_us / 4, freeze_first, NULL);
    }
}

static void check_doubt(struct sim *sim)
{
    const struct sim_zk_client *client = &sim->scene.zk[0];
    uint64_t expiry_us = sim->scene.step_us;

    if (client->is_connected && client->conn->node == sim->scene.victim &&
        client->heard_us + client->timeout_us * 2 / 3 + MOVE_US > expiry_us) {
        sim_failed(sim, "an answer leaves a ZooKeeper client no time to move", client->session,
                   client->heard_us);
    }
}

/* ---- handovers, which lose touches, and then slow disks ---- */

static void begin_calm(struct sim *sim)
{
    for (size_t i = 0; i < SIM_ZK_CLIENTS; i++) {
        sim_zk_start(sim, i, ZK_TIMEOUT_MS_MIN);
    }
    sim->scene.zk_must_stay = true;
    sim->scene.leaders_max = UINT64_MAX;
}

static void check_calm(struct sim *sim)
{
    struct sim_node *leader = sim_scene_leader(sim);
    uint64_t played_us = sim_scene_played_us(sim);

    if (played_us > 4 * ATTACHED_US) {
        for (size_t i = 0; i < sim->node_count; i++) {
            sim->node[i].slow_sync_us = 2 * SIM_SECOND_US;
        }
    } else if (played_us > ATTACHED_US && played_us < 3 * ATTACHED_US && leader != NULL &&
               sim->now_us >= sim->scene.step_us) {
        sim->scene.step_us = sim->now_us + SIM_SECOND_US / 2;
        sim_node_time(leader);
        replica_transfer_leader(leader->replica);
        sim_node_soon(leader);
    }
}

/* ---- reads on a follower whose disk is slow, and once hangs for longer than a client waits for a ping ---- */

static void set_victim_slow(struct sim *sim, void *arg)
{
    (void)arg;
    sim->scene.victim->slow_sync_us = SLOW_SYNC_US + sim_random(sim, SLOW_SYNC_US);
}

/* Only the first sync from now on hangs, so the follower does not count as behind. */
static void hang_victim(struct sim *sim, void *arg)
{
    (void)arg;
    sim->scene.victim->slow_sync_us = HANG_US;
    sim_at(sim, sim->now_us + HANG_US / 2, set_victim_slow, NULL);
}

static void slow_down_follower(struct sim *sim, void *arg)
{
    size_t leader = sim_scene_leader(sim)->id - 1;

    (void)arg;
    sim->scene.victim = &sim->node[(leader + 1) % sim->node_count];
    set_victim_slow(sim, NULL);
    sim_at(sim, sim->now_us + 2 * SIM_SECOND_US, hang_victim, NULL);
}

static void begin_slow_reads(struct sim *sim)
{
    for (size_t i = 0; i < sim->node_count; i++) {
        sim_zk_start(sim, i, ZK_TIMEOUT_MS_MIN);
        sim_zk_start(sim, i, ZK_TIMEOUT_MS_MAX);
    }
    sim->scene.zk_must_stay = true;
    sim_at(sim, sim->now_us + ATTACHED_US, slow_down_follower, NULL);
}

/* A look is longer ago than a message takes. So each replica has heard of the entries that were applied then. */
static void check_slow_reads(struct sim *sim)
{
    for (size_t i = 0; i < sim->scene.zk_count; i++) {
        sim_zk_read(&sim->scene.zk[i], sim->scene.zk_applied);
    }
    for (size_t i = 0; i < sim->node_count; i++) {
        sim->scene.zk_applied = MAX(sim->scene.zk_applied, sim->node[i].replica->applied_index);
    }
}

/* ---- a planned stop, which serves ZooKeeper clients to its end, and does not wait for them ---- */

static void stop_first(struct sim *sim, void *arg)
{
    struct sim_node *node = &sim->node[0];

    (void)arg;
    sim->scene.victim = node;
    sim_node_time(node);
    replica_leave(node->replica);
    replica_drain(node->replica);
    sim_node_soon(node);
}

static void begin_drain(struct sim *sim)
{
    for (size_t i = 0; i < SIM_ZK_CLIENTS; i++) {
        sim_zk_start(sim, 0, ZK_TIMEOUT_MS_MIN);
    }
    sim->scene.zk_must_stay = true;
    sim->scene.leaders_max = 1;
    sim_at(sim, sim->now_us + ATTACHED_US, stop_first, NULL);
}

static void check_drain(struct sim *sim)
{
    struct sim_node *victim = sim->scene.victim;

    if (victim == NULL || sim->scene.step != 0) {
        return;
    }
    if (replica_may_stop(victim->replica)) {
        sim->scene.step = 1;
        sim->scene.zk_must_stay = false;
        sim_node_crash(victim);
    } else if (sim_scene_played_us(sim) > 2 * ATTACHED_US) {
        sim_failed(sim, "a planned stop waits for clients that it cannot move", victim->id, 0);
    }
}

/* ---- a client repeats its writes after an expiry, a snapshot and an election ---- */

enum return_step {
    RETURN_BEFORE_CUT,
    RETURN_BEFORE_EXPIRY,
    RETURN_BEFORE_SNAPSHOT,
    RETURN_DONE,
};

static void prepare_return(struct sim *sim)
{
    sim->rates.log_keep_bytes = KIB;
    sim->rates.tail_bytes = KIB;
    sim->rates.flush_every_us = SIM_SECOND_US / 10;
    sim->rates.segment_bytes = 2 * KIB;
}

static void begin_return(struct sim *sim)
{
    sim->scene.victim = &sim->node[sim_scene_leader(sim)->id % sim->node_count];
    sim->scene.doomed_session = sim->client[0].session;
    sim->scene.leases_may_end = true;
    sim->scene.leaders_max = UINT64_MAX;
    sim_node_crash(sim->scene.victim);
}

static void check_return(struct sim *sim)
{
    struct sim_scene *scene = &sim->scene;
    struct sim_client *client = &sim->client[0];
    struct sim_node *leader = sim_scene_leader(sim);

    if (scene->step == RETURN_BEFORE_CUT && client->attached && sim_load_room(client) >= 2) {
        sim_load_create(client, true /* arrives */);
        sim_load_create(client, false /* arrives */);
        sim_client_leave(client);
        client->away_until_us = UINT64_MAX;
        scene->doomed_session = client->session;
        scene->step++;
    } else if (scene->step == RETURN_BEFORE_EXPIRY &&
               sim_model_closed_us(sim, client->session) < sim->now_us - 2 * SIM_SECOND_US) {
        sim_node_start(scene->victim);
        scene->step++;
    } else if (scene->step == RETURN_BEFORE_SNAPSHOT && scene->victim->space.snapshots != 0 &&
               scene->victim->up && replica_is_serving(scene->victim->replica) && leader != NULL) {
        sim_node_crash(leader);
        sim_node_start_at(leader, sim->now_us + SIM_SECOND_US);
        client->away_until_us = 0;
        scene->step++;
    } else if (scene->step != RETURN_DONE && sim->now_us + SIM_SECOND_US > sim->faults_until_us) {
        sim_failed(sim, "the scene of an expired session is stuck", scene->step, client->session);
    }
}

const struct sim_script sim_session_scripts[SIM_SESSION_SCRIPTS] = {
    {"a one-way link", begin_one_way, check_one_way, 14 * SIM_SECOND_US, 6 * SIM_SECOND_US,
     SESSION_MS, NULL},
    {"ZooKeeper sessions in handovers and on slow disks", begin_calm, check_calm,
     14 * SIM_SECOND_US, 10 * SIM_SECOND_US, SESSION_MS, NULL},
    {"a planned stop under ZooKeeper clients", begin_drain, check_drain, 12 * SIM_SECOND_US,
     3 * SIM_SECOND_US, SESSION_MS, NULL},
    {"a short outage under ZooKeeper clients", begin_outage, NULL, 20 * SIM_SECOND_US,
     14 * SIM_SECOND_US, SESSION_MS, NULL},
    {"ZooKeeper clients of a replica that is cut off", begin_doubt, check_doubt, 23 * SIM_SECOND_US,
     6 * SIM_SECOND_US, SESSION_MS, NULL},
    {"ZooKeeper reads behind a slow disk", begin_slow_reads, check_slow_reads, 10 * SIM_SECOND_US,
     10 * SIM_SECOND_US, SESSION_MS, NULL},
    {"writes outlive their session", begin_return, check_return, 20 * SIM_SECOND_US,
     8 * SIM_SECOND_US, SHORT_SESSION_MS, prepare_return},
};
