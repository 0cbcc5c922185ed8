/* SPDX-License-Identifier: Apache-2.0
 *
 * The scene of a lapsed session. Client 0 goes away four times with a shared lock, while the others take only shared ones.
 * Its session must lapse each time, and outlast a new leader. Then each round has its own end:
 *   1. The new leader has got the session by a snapshot. The client returns, and must have its session.
 *   2. All replicas restart, and the others want the lock. The session must end.
 *   3. A day passes. The session must end, but not an hour earlier.
 *   4. The client returns, and then all replicas go back to a copy in which the session is lapsed.
 */
#include <inttypes.h>

#include "server/base/state.h"
#include "tests/sim/sim.h"

#define SESSION_MS 2000u
#define HOUR_NS    (3600 * INT64_C(1000000000))
#define SETTLE_US \
    (3 * SIM_SECOND_US) /* longer than a timeout, and than replicas need to agree on a date */

enum round {
    ROUND_SNAPSHOT,
    ROUND_RIVAL,
    ROUND_DAY,
    ROUND_RESTORE,
    ROUNDS,
};

/* scene.step is the round times STEPS, plus one of these. */
enum step {
    STEP_LEAVE,
    STEP_LAPSE,
    STEP_ELECT,
    STEP_SETTLE,
    STEP_END,
    STEP_RETURN,
    STEPS,
};

static void prepare(struct sim *sim)
{
    sim->rates.log_keep_bytes = KIB;
    sim->rates.tail_bytes = KIB;
    sim->rates.flush_every_us = SIM_SECOND_US / 10;
    sim->rates.segment_bytes = 2 * KIB;
    sim->scene.has_lapses = true;
    sim->scene.shares_locks = true;
}

static void begin(struct sim *sim)
{
    sim->scene.victim = &sim->node[sim_scene_leader(sim)->id % sim->node_count];
    sim->scene.doomed_session = sim->client[0].session;
    sim->scene.leases_may_end = true;
    sim->scene.leaders_max = UINT64_MAX;
    sim_node_crash(sim->scene.victim);
}

static void set_clocks(struct sim *sim, int64_t ahead_ns)
{
    for (size_t i = 0; i < sim->node_count; i++) {
        sim->node[i].wrong_ns = ahead_ns;
    }
}

static bool has_waited(const struct sim *sim)
{
    return sim->now_us > sim->scene.step_us + SETTLE_US;
}

static bool leave(struct sim *sim, struct sim_client *client)
{
    if (!client->attached || client->lock[SIM_LOCK_FLOCK].state != SIM_LOCK_HELD ||
        client->lock[SIM_LOCK_SLOTS].state != SIM_LOCK_NONE) {
        return false;
    }
    sim_load_create(client, true /* arrives */);
    sim_client_leave(client);
    client->away_until_us = UINT64_MAX;
    sim->scene.doomed_session = client->session;
    return true;
}

/* Returns true when the leader has lost its office. */
static bool unseat(struct sim *sim, enum round round)
{
    struct sim_node *leader = sim_scene_leader(sim);
    struct sim_node *victim = sim->scene.victim;

    if (round == ROUND_SNAPSHOT && !victim->up && victim->space.snapshots == 0) {
        if (has_waited(sim)) {
            sim_node_start(victim);
        }
        return false;
    }
    if (leader == NULL ||
        (round == ROUND_SNAPSHOT &&
         (victim->space.snapshots == 0 || !victim->up || !replica_is_serving(victim->replica)))) {
        return false;
    }
    if (round == ROUND_SNAPSHOT) {
        victim->replica->options.priority = 1;
        return victim == leader;
    }
    for (size_t i = 0; i < sim->node_count; i++) {
        if (round == ROUND_RIVAL || &sim->node[i] == leader) {
            sim_node_stop(&sim->node[i]);
        }
    }
    set_clocks(sim, round == ROUND_DAY ? 23 * HOUR_NS : 0);
    return true;
}

/* Returns true when the client is to return. */
static bool end_round(struct sim *sim, enum round round)
{
    bool has_ended = sim_model_closed_us(sim, sim->scene.doomed_session) != UINT64_MAX;

    if (round == ROUND_RIVAL) {
        sim->scene.shares_locks = has_ended;
        return has_ended;
    }
    if (round == ROUND_DAY) {
        set_clocks(sim, has_ended ? 0 : 24 * HOUR_NS);
        return has_ended;
    }
    if (round == ROUND_RESTORE) {
        sim->scene.victim = NULL;
        sim->rates.log_keep_bytes = UINT32_MAX; /* A replica needs its log to notice a restore. */
        sim_copy_all(sim, NULL);
    }
    return true;
}

static bool is_back(struct sim *sim, struct sim_client *client, enum round round)
{
    client->away_until_us = 0;
    if (round == ROUND_SNAPSHOT && client->session != sim->scene.doomed_session) {
        sim_failed(sim, "a client does not get its lapsed session back", client->session, 0);
    }
    return client->attached && has_waited(sim);
}

static bool takes_step(struct sim *sim, enum round round, enum step step)
{
    uint64_t session = sim->scene.doomed_session;

    if (step >= STEP_LAPSE && step <= STEP_SETTLE &&
        sim_model_closed_us(sim, session) != UINT64_MAX) {
        sim_failed(sim, "a session has ended whose lock nobody wanted", session, round);
    }
    switch (step) {
    case STEP_LEAVE:
        return leave(sim, &sim->client[0]);
    case STEP_LAPSE:
        return sim_model_lapsed_us(sim, session) != 0;
    case STEP_ELECT:
        return unseat(sim, round);
    case STEP_SETTLE:
        return has_waited(sim);
    case STEP_END:
        return end_round(sim, round);
    case STEP_RETURN:
        return is_back(sim, &sim->client[0], round);
    case STEPS:
        break;
    }
    return false;
}

static void check(struct sim *sim)
{
    struct sim_scene *scene = &sim->scene;

    if (scene->step == ROUNDS * STEPS) {
        return;
    }
    if (takes_step(sim, (enum round)(scene->step / STEPS), (enum step)(scene->step % STEPS))) {
        scene->step++;
        scene->step_us = sim->now_us;
        sim_trace(sim, "the scene has come to step %u", scene->step);
    } else if (sim->now_us + SIM_SECOND_US > sim->faults_until_us) {
        sim_failed(sim, "the scene of a lapsed session is stuck", scene->step, 0);
    }
}

const struct sim_script sim_lapse_script = {
    "a lapsed session", begin, check, 65 * SIM_SECOND_US, UINT64_MAX, SESSION_MS, prepare};
