/* SPDX-License-Identifier: Apache-2.0
 *
 * Scenes for rules that matter only in a moment of a change of leader, which random faults seldom meet. The checks of
 * sim_scene.c apply.
 */
#include "tests/sim/sim.h"

#define SESSION_MS       10000u
#define SHORT_SESSION_MS 1000u
#define STEP_US          (2 * SIM_SECOND_US) /* enough for an election */
#define SEEN_SYNC_US     200000u             /* the scene looks at least once during such a sync */

static struct sim_node *expect_leader(struct sim *sim)
{
    struct sim_node *leader = sim_scene_leader(sim);

    if (leader == NULL) {
        sim_failed(sim, "a healthy ensemble has no leader", 0, 0);
    }
    return leader;
}

/* ---- a leader that does not know yet that it has been replaced ---- */

static void silence_clients(struct sim *sim, void *arg)
{
    (void)arg;
    for (size_t i = 0; i < SIM_CLIENTS; i++) {
        sim->client[i].nap_until_us = sim->faults_until_us;
    }
}

/* The followers elect a successor at once, while the leader's clients go on pinging it. They never reach the successor,
 * which counts their timeouts from its election. The model checks that no session ends before its lease. */
static void begin_replaced(struct sim *sim)
{
    sim->scene.leases_may_end = true;
    sim->scene.leaders_max = UINT64_MAX;
    for (size_t i = 0; i < SIM_CLIENTS; i++) {
        sim->client[i].is_pinned = true;
    }
    sim_scene_cut_off(sim, expect_leader(sim));
    sim_at(sim, sim->now_us + sim_random(sim, SIM_SECOND_US), silence_clients, NULL);
}

/* ---- an election that needs the vote of a slow disk ---- */

static void have_three(struct sim *sim)
{
    sim->founders = sim->node_count = 3;
}

static void lose_leader(struct sim *sim, void *arg)
{
    struct sim_node *leader = expect_leader(sim);
    size_t slow = (leader->id + sim_random(sim, 2)) % sim->node_count;

    (void)arg;
    sim->node[slow].slow_sync_us = SIM_SECOND_US + sim_random(sim, SIM_SECOND_US);
    sim_node_crash(leader);
}

/* Without writes both survivors have the same durable log, so either can campaign. The fast one begins pre-votes while
 * the slow one saves. A late grant of these would depose the winner. */
static void begin_slow_vote(struct sim *sim)
{
    sim->scene.leases_may_end = true;
    sim->scene.leaders_max = 1;
    for (size_t i = 0; i < SIM_CLIENTS; i++) {
        sim->client[i].nap_until_us = sim->now_us + 2 * SIM_SECOND_US;
    }
    sim_at(sim, sim->now_us + SIM_SECOND_US, lose_leader, NULL);
}

/* ---- a former leader that crashes while it removes its last entries ---- */

enum {
    WHOLE,
    CUT_OFF,
    RETURNING
};

static void begin_torn_truncations(struct sim *sim)
{
    sim->scene.leases_may_end = true;
    sim->scene.leaders_max = UINT64_MAX;
}

static void next_step(struct sim *sim, unsigned step)
{
    struct sim_node *victim = sim->scene.victim;

    for (size_t i = 0; i < sim->node_count; i++) {
        sim->cut[i][victim->id - 1] = sim->cut[victim->id - 1][i] = step == CUT_OFF;
    }
    victim->slow_sync_us = step == RETURNING ? SEEN_SYNC_US : 0;
    sim->scene.step = step;
    sim->scene.step_us = sim->now_us;
}

/* The leader does not notice its cut at once, so it saves entries that nobody else gets. */
static void tear_truncations(struct sim *sim)
{
    struct sim_scene *scene = &sim->scene;
    struct sim_node *victim = scene->victim;

    if (scene->step == RETURNING && victim->saves != NULL && victim->saves->work.truncate) {
        sim_node_stop(victim);
    }
    if (sim->now_us - scene->step_us < STEP_US) {
        return;
    }
    if (scene->step != WHOLE) {
        next_step(sim, scene->step == CUT_OFF ? RETURNING : WHOLE);
    } else if (sim_scene_leader(sim) != NULL) {
        scene->victim = sim_scene_leader(sim);
        next_step(sim, CUT_OFF);
    }
}

const struct sim_script sim_leader_scripts[SIM_LEADER_SCRIPTS] = {
    {"a replaced leader gets pings", begin_replaced, NULL, 4 * SIM_SECOND_US, UINT64_MAX,
     SHORT_SESSION_MS, NULL},
    {"an election needs a slow disk", begin_slow_vote, NULL, 12 * SIM_SECOND_US, UINT64_MAX,
     SESSION_MS, have_three},
    {"a crash tears a truncation", begin_torn_truncations, tear_truncations, 30 * SIM_SECOND_US,
     UINT64_MAX, SESSION_MS, have_three},
};
