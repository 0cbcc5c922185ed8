/* SPDX-License-Identifier: Apache-2.0
 *
 * Scenes. Most seeds mix many faults, so they can demand progress only after the faults have ended. Every seventh seed
 * instead plays one scene in an otherwise healthy ensemble, and demands progress all the time
 * (docs/internals/consensus.md, "Slow disks and links").
 *
 * Checks (a violation calls sim_failed):
 *   1. Every healthy client completes a write and a read within the scene's patience, again and again.
 *   2. The lease of a healthy client never ends.
 *   3. The scene has no more leaders than it needs.
 *   4. What the scene's `check` says.
 */
#include <inttypes.h>
#include <string.h>

#include "server/base/state.h"
#include "tests/sim/sim.h"

#define BEGIN_US         (4 * SIM_SECOND_US) /* the ensemble has formed, and all clients are attached */
#define LOOK_US          100000u
#define SESSION_MS       10000u
#define LINK_BYTES_MS    250u                 /* 2 Mbit/s */
#define LARGE_WRITES_US  (15 * SIM_SECOND_US) /* large writes begin during this time */
#define BEHIND_US        (7 * SIM_SECOND_US) /* a replica with a hanging disk serves at most this long */
#define RENEWAL_US       (2 * SIM_SECOND_US) /* a lease that passes the entries is at most this old */
#define NAP_SESSION_MS   1000u
#define NAP_US           1300000u /* the longest silence of a client with such a session */
#define EXPIRY_LATE_US   (2 * SIM_SECOND_US)
#define PRIORITY_TERM_US (5 * SIM_SECOND_US)
#define QUEUE_US         700000u /* longer than an election timeout */
#define WHIM_PPM         50000u
#define LATE_US          100000u
#define BACKLOG_US       (12 * SIM_SECOND_US) /* longer than a session timeout */

struct sim_node *sim_scene_leader(struct sim *sim)
{
    for (size_t i = 0; i < sim->node_count; i++) {
        if (sim->node[i].up && sim->node[i].led) {
            return &sim->node[i];
        }
    }
    return NULL;
}

uint64_t sim_scene_played_us(const struct sim *sim)
{
    return sim->now_us - BEGIN_US;
}

void sim_scene_cut_off(struct sim *sim, struct sim_node *node)
{
    for (size_t i = 0; i < sim->node_count; i++) {
        if (&sim->node[i] != node) {
            sim->cut[i][node->id - 1] = sim->cut[node->id - 1][i] = true;
            sim_net_break(sim, node, &sim->node[i]);
        }
    }
}

static uint64_t new_leaders(const struct sim *sim)
{
    return omap_count(sim->known.leaders) - sim->scene.leaders;
}

/* Check 4 for client 0, which is not healthy: its session ends at most `after_us` after the scene began. */
static void expect_expiry(struct sim *sim, uint64_t after_us)
{
    uint64_t session = sim->scene.doomed_session;

    if (sim_scene_played_us(sim) > after_us + EXPIRY_LATE_US &&
        sim_model_closed_us(sim, session) == UINT64_MAX) {
        sim_failed(sim, "a session keeps its locks for too long", session,
                   sim_scene_played_us(sim));
    }
}

/* ---- slow disks ---- */

static void draw_disks(struct sim *sim)
{
    static const uint64_t times_us[] = {0, 200000, 700000, 2000000};
    bool are_equal = sim_chance(sim, 400000);
    uint64_t equal_us = times_us[1 + sim_random(sim, 3)];

    for (size_t i = 0; i < sim->node_count; i++) {
        struct sim_node *node = &sim->node[i];
        node->slow_sync_us = are_equal ? equal_us : times_us[sim_random(sim, 4)];
        sim_trace(sim, "node %" PRIu64 " syncs in %" PRIu64 " us", node->id, node->slow_sync_us);
    }
    sim->scene.leaders_max = are_equal ? 0 : 2;
}

static void kill_leader(struct sim *sim, void *arg)
{
    struct sim_node *leader = sim_scene_leader(sim);

    (void)arg;
    if (leader != NULL) {
        sim_node_crash(leader);
        /* Among five voters, a majority may be faster than the successor. */
        sim->scene.leaders_max = new_leaders(sim) + (sim->node_count == 3 ? 1 : 3);
    }
}

static void begin_election(struct sim *sim)
{
    /* If the leader dies at once, the slow disks have no backlog yet, and their replicas campaign too. */
    uint64_t after_us = sim_chance(sim, 600000) ? 0 : sim_random(sim, 5 * SIM_SECOND_US);

    draw_disks(sim);
    sim->scene.leases_may_end = true; /* An election on the slowest disks outlasts a lease. */
    sim_at(sim, sim->now_us + after_us, kill_leader, NULL);
}

static void begin_restart(struct sim *sim)
{
    for (size_t i = 0; i < sim->node_count; i++) {
        sim->node[i].slow_sync_us = 2 * SIM_SECOND_US;
    }
    sim->scene.leaders_max = 1;
    sim->scene.step_us = sim->now_us + 5 * SIM_SECOND_US + sim_random(sim, 2 * SIM_SECOND_US);
}

/* Stops the leader as SIGTERM does. */
static void check_restart(struct sim *sim)
{
    struct sim_scene *scene = &sim->scene;

    if (scene->victim == NULL && sim->now_us >= scene->step_us) {
        scene->victim = sim_scene_leader(sim);
        if (scene->victim == NULL) {
            sim_failed(sim, "equally slow replicas have no leader", new_leaders(sim), 0);
        }
        sim_node_time(scene->victim);
        replica_leave(scene->victim->replica);
        sim_node_soon(scene->victim);
    } else if (scene->victim != NULL && scene->victim->up &&
               replica_may_stop(scene->victim->replica)) {
        sim_node_crash(scene->victim);
    }
}

/* ---- a hanging disk ---- */

static void begin_hang(struct sim *sim)
{
    struct sim_client *client = &sim->client[0];

    sim->scene.victim = client->conn->node;
    sim->scene.victim->slow_sync_us = sim->faults_until_us;
    sim->scene.doomed_session = client->session;
    sim->scene.leaders_max = 1;
    client->is_pinned = true;
}

static void check_hang(struct sim *sim)
{
    const struct sim_node *victim = sim->scene.victim;

    if (sim_scene_played_us(sim) > BEHIND_US && replica_is_serving(victim->replica)) {
        sim_failed(sim, "a replica serves although its disk hangs", victim->id,
                   sim_scene_played_us(sim));
    }
    if (sim_scene_played_us(sim) > 2 * SIM_SECOND_US && victim->led) {
        sim_failed(sim, "a replica leads although its disk hangs", victim->id,
                   sim_scene_played_us(sim));
    }
    expect_expiry(sim, BEHIND_US + SESSION_MS * 1000u);
}

/* ---- slow links ---- */

static void begin_links(struct sim *sim)
{
    sim->rates.link_bytes_ms = LINK_BYTES_MS * (1 + sim_random(sim, 2));
    sim->scene.sends_once = true;
}

static void check_links(struct sim *sim)
{
    struct sim_client *client = &sim->client[0];
    bool is_writing = false;

    if (sim->now_us > client->lease_us + RENEWAL_US) {
        sim_failed(sim, "a lease waits behind entries", client->id, client->lease_us);
    }
    for (size_t i = 0; i < SIM_WINDOW; i++) {
        is_writing |= client->write[i].sequence != 0 && client->write[i].kind == SIM_WRITE_LARGE;
    }
    if (!is_writing && client->attached && sim_scene_played_us(sim) < LARGE_WRITES_US) {
        (void)sim_load_begin(client, &(struct sim_write){.kind = SIM_WRITE_LARGE});
    }
}

/* ---- heartbeats in a full queue ---- */

/* Both lanes share the queue of a router. One large write fills it, and so interrupts the heartbeats. */
static void begin_queue(struct sim *sim)
{
    sim->rates.link_bytes_ms = 2 * LINK_BYTES_MS;
    sim->rates.queue_us = QUEUE_US;
}

static void fill_queue(struct sim *sim)
{
    struct sim_client *client = &sim->client[0];

    if (sim->scene.step == 0 && client->attached &&
        sim_load_begin(client, &(struct sim_write){.kind = SIM_WRITE_LARGE})) {
        sim->scene.step = 1;
    }
}

/* ---- clients that attach again while the leader ends their sessions ---- */

static void end_late_clients(struct sim *sim, void *arg)
{
    (void)arg;
    sim->rates.delay_us_max = LATE_US / 10;
}

/* Slow disks and links leave time between the proposal of an attach and its commit. The model checks that a close or a
 * command from before the attach has no effect after it. */
static void begin_late_clients(struct sim *sim)
{
    sim->scene.leases_may_end = true;
    sim->scene.leaders_max = UINT64_MAX;
    sim->rates.away_ppm = sim->rates.leave_ppm = WHIM_PPM;
    sim->rates.delay_us_max = LATE_US;
    for (size_t i = 0; i < sim->node_count; i++) {
        sim->node[i].slow_sync_us = LATE_US;
    }
    sim_at(sim, sim->faults_until_us, end_late_clients, NULL);
}

/* ---- a new leader whose first entry waits behind a backlog ---- */

static void end_backlog(struct sim *sim, void *arg)
{
    (void)arg;
    sim->scene.loses_entries = false;
}

static void begin_backlog(struct sim *sim)
{
    sim->scene.loses_entries = true;
    kill_leader(sim, NULL);
    sim_at(sim, sim->now_us + BACKLOG_US, end_backlog, NULL);
}

/* ---- a former leader that returns with entries that only it has ---- */

static void return_leader(struct sim *sim, void *arg)
{
    (void)arg;
    for (size_t i = 0; i < sim->node_count; i++) {
        struct sim_node *node = &sim->node[i];
        if (node->up && node->led && node != sim->scene.victim) {
            sim_node_crash(node);
        }
    }
    memset(sim->cut, 0, sizeof sim->cut);
    end_backlog(sim, NULL);
}

/* The sessions time out at the former leader, while its successor renews their leases without a commit. The model checks
 * that no session ends before its lease. */
static void begin_return(struct sim *sim)
{
    sim->scene.leases_may_end = true;
    sim->scene.leaders_max = UINT64_MAX;
    sim->scene.loses_entries = true;
    sim->scene.victim = sim_scene_leader(sim);
    if (sim->scene.victim != NULL) {
        sim_scene_cut_off(sim, sim->scene.victim);
    }
    sim_at(sim, sim->now_us + NAP_US + sim_random(sim, SIM_SECOND_US), return_leader, NULL);
}

/* Old bytes of the followers still arrive, as over a slow link, so the former leader does not step down. */
static void keep_in_office(struct sim *sim)
{
    struct sim_node *victim = sim->scene.victim;

    if (victim != NULL && sim->scene.loses_entries) {
        sim_node_time(victim);
        for (size_t i = 0; i < sim->node_count; i++) {
            replica_peer_sending(victim->replica, sim->node[i].id);
        }
        sim_node_soon(victim);
    }
}

/* ---- a dead client while leaders change ---- */

static void transfer(struct sim_node *leader)
{
    sim_node_time(leader);
    replica_transfer_leader(leader->replica);
    sim_node_soon(leader);
}

static void hand_over(struct sim *sim, void *arg)
{
    struct sim_node *leader = sim_scene_leader(sim);

    (void)arg;
    if (sim->healing) {
        return;
    }
    if (leader != NULL) {
        transfer(leader);
    }
    sim_at(sim, sim->now_us + SIM_SECOND_US + sim_random(sim, 5 * SIM_SECOND_US), hand_over, NULL);
}

static void begin_handovers(struct sim *sim)
{
    struct sim_client *client = &sim->client[0];

    sim->scene.doomed_session = client->session;
    sim->scene.leaders_max = UINT64_MAX;
    sim_client_leave(client);
    client->away_until_us = sim->faults_until_us;
    hand_over(sim, NULL);
}

static void check_handovers(struct sim *sim)
{
    expect_expiry(sim, SESSION_MS * 1000u);
}

/* ---- clients that renew their sessions at the last moment, while leaders change ---- */

static void unseat(struct sim *sim, void *arg)
{
    struct sim_node *leader = sim_scene_leader(sim);
    uint64_t dice = sim_random(sim, 4);

    (void)arg;
    if (sim->healing) {
        return;
    }
    memset(sim->cut, 0, sizeof sim->cut);
    sim_at(sim, sim->now_us + NAP_US / 4 + sim_random(sim, NAP_US / 2), unseat, NULL);
    if (leader == NULL || !sim_node_is_running(leader)) {
        return;
    }
    if (dice == 0) {
        transfer(leader);
    } else if (dice == 1) {
        sim_node_stop(leader);
    } else if (dice == 2) {
        sim_node_pause(leader, sim->now_us + sim_random(sim, NAP_US));
    } else {
        for (size_t i = 0; i < sim->node_count; i++) {
            sim->cut[i][leader->id - 1] = sim->cut[leader->id - 1][i] = true;
        }
    }
}

static void begin_naps(struct sim *sim)
{
    sim->scene.leases_may_end = true;
    sim->scene.leaders_max = UINT64_MAX;
    unseat(sim, NULL);
}

/* The model checks that no session ends before its lease. */
static void send_to_sleep(struct sim *sim)
{
    for (size_t i = 0; i < SIM_CLIENTS; i++) {
        struct sim_client *client = &sim->client[i];
        if (client->attached && sim->now_us > client->nap_until_us + LOOK_US / 2) {
            client->nap_until_us = sim->now_us + sim_random(sim, NAP_US);
        }
    }
}

/* ---- priorities ---- */

static void take_office_away(struct sim *sim, void *arg)
{
    (void)arg;
    if (!sim->scene.victim->led) {
        sim_failed(sim, "the highest priority does not lead", sim->scene.victim->id, sim->now_us);
    }
    transfer(sim->scene.victim);
}

/* The highest priority takes over, and then hands over. It must get the office back neither early nor late. */
static void begin_priorities(struct sim *sim)
{
    for (size_t i = 0; i < sim->node_count; i++) {
        struct sim_node *node = &sim->node[i];
        node->replica->options.priority = (uint32_t)sim_random(sim, 3);
        sim->scene.victim = node->led ? sim->scene.victim : node;
    }
    sim->scene.victim->replica->options.priority = 3;
    sim->scene.leaders_max = 3;
    sim_at(sim, sim->now_us + PRIORITY_TERM_US, take_office_away, NULL);
}

static void check_priorities(struct sim *sim)
{
    if (new_leaders(sim) > 2 && sim_scene_played_us(sim) < 2 * PRIORITY_TERM_US) {
        sim_failed(sim, "a priority takes over too early", sim->scene.victim->id, sim->now_us);
    }
    if (sim_scene_played_us(sim) > 2 * PRIORITY_TERM_US + 2 * SIM_SECOND_US &&
        !sim->scene.victim->led) {
        sim_failed(sim, "the highest priority does not lead", sim->scene.victim->id, sim->now_us);
    }
}

/* ---- a restored majority ---- */

static void begin_survivor(struct sim *sim)
{
    sim->scene.victim = &sim->node[sim_random(sim, sim->node_count)];
    sim->scene.leases_may_end = true;
    sim->scene.leaders_max = UINT64_MAX;
    sim_copy_all(sim, NULL);
}

/* ---- all scenes ---- */

static const struct sim_script scripts[] = {
    {"naps", begin_naps, send_to_sleep, 30 * SIM_SECOND_US, UINT64_MAX, NAP_SESSION_MS, NULL},
    {"slow disks", draw_disks, NULL, 25 * SIM_SECOND_US, 10 * SIM_SECOND_US, SESSION_MS, NULL},
    {"an election on slow disks", begin_election, NULL, 30 * SIM_SECOND_US, 22 * SIM_SECOND_US,
     SESSION_MS, NULL},
    {"a hanging disk", begin_hang, check_hang, 20 * SIM_SECOND_US, 8 * SIM_SECOND_US, SESSION_MS,
     NULL},
    {"slow links", begin_links, check_links, 30 * SIM_SECOND_US, 18 * SIM_SECOND_US, SESSION_MS,
     NULL},
    {"handovers", begin_handovers, check_handovers, 15 * SIM_SECOND_US, 3 * SIM_SECOND_US,
     SESSION_MS, NULL},
    {"priorities", begin_priorities, check_priorities, 13 * SIM_SECOND_US, 3 * SIM_SECOND_US,
     SESSION_MS, NULL},
    {"a restored majority", begin_survivor, NULL, 20 * SIM_SECOND_US, 20 * SIM_SECOND_US,
     SESSION_MS, NULL},
    {"a backlog", begin_backlog, NULL, 16 * SIM_SECOND_US, 15 * SIM_SECOND_US, SESSION_MS, NULL},
    {"a leader returns", begin_return, keep_in_office, 6 * SIM_SECOND_US, UINT64_MAX,
     NAP_SESSION_MS, NULL},
    {"a restart of the leader on slow disks", begin_restart, check_restart, 25 * SIM_SECOND_US,
     22 * SIM_SECOND_US, SESSION_MS, NULL},
    {"heartbeats in a full queue", begin_queue, fill_queue, 10 * SIM_SECOND_US, 9 * SIM_SECOND_US,
     SESSION_MS, NULL},
    {"late clients", begin_late_clients, NULL, 20 * SIM_SECOND_US, UINT64_MAX, NAP_SESSION_MS,
     NULL},
};

#define OWN_SCRIPTS (sizeof scripts / sizeof scripts[0])
#define SCRIPTS     (OWN_SCRIPTS + SIM_LEADER_SCRIPTS + SIM_SPACE_SCRIPTS + SIM_SESSION_SCRIPTS + 1)
/* The long scene of a lapsed session is played by one in so many of the other seeds. */
#define LAPSE_EVERY 200u
#define LAPSE_SEED  50u

static const struct sim_script *script_at(size_t at)
{
    if (at < OWN_SCRIPTS) {
        return &scripts[at];
    }
    if (at == SCRIPTS - 1) {
        return &sim_move_script;
    }
    at -= OWN_SCRIPTS;
    if (at < SIM_LEADER_SCRIPTS) {
        return &sim_leader_scripts[at];
    }
    at -= SIM_LEADER_SCRIPTS;
    return at < SIM_SPACE_SCRIPTS ? &sim_space_scripts[at]
                                  : &sim_session_scripts[at - SIM_SPACE_SCRIPTS];
}

uint64_t sim_scene_seed(size_t at)
{
    if (at < SCRIPTS) {
        return (at + 1) * SIM_SCENE_EVERY;
    }
    if (at - SCRIPTS < SIM_BITS_SCRIPTS) {
        return SIM_BITS_SEED + at - SCRIPTS;
    }
    return at - SCRIPTS == SIM_BITS_SCRIPTS ? LAPSE_SEED : 0;
}

static void check_client(struct sim *sim, struct sim_client *client)
{
    struct sim_progress *seen = &sim->scene.progress[client->id];

    if (client->writes_done != seen->writes && client->reads_done != seen->reads) {
        *seen = (struct sim_progress){client->writes_done, client->reads_done, sim->now_us};
    }
    if (sim->now_us - seen->at_us > sim->scene.script->patience_us) {
        sim_failed(sim, "a healthy client makes no progress", client->id, seen->at_us);
    }
    if (!sim->scene.leases_may_end && !sim_client_has_lease(client)) {
        sim_failed(sim, "a healthy client loses its lease", client->id, client->lease_us);
    }
}

static void look(struct sim *sim, void *arg)
{
    (void)arg;
    if (sim->healing) {
        return;
    }
    for (size_t i = sim->scene.doomed_session != 0 ? 1 : 0; i < SIM_CLIENTS; i++) {
        check_client(sim, &sim->client[i]);
    }
    if (new_leaders(sim) > sim->scene.leaders_max) {
        sim_failed(sim, "too many leaders", new_leaders(sim), sim->scene.leaders_max);
    }
    if (sim->scene.script->check != NULL) {
        sim->scene.script->check(sim);
    }
    sim_at(sim, sim->now_us + LOOK_US, look, NULL);
}

static void begin(struct sim *sim, void *arg)
{
    (void)arg;
    sim_trace(sim, "the scene is: %s", sim->scene.script->name);
    sim->scene.leaders = omap_count(sim->known.leaders);
    sim->scene.script->begin(sim);
    look(sim, NULL);
}

bool sim_scene_draw(struct sim *sim)
{
    if (sim->seed >= SIM_BITS_SEED && sim->seed < SIM_BITS_SEED + SIM_BITS_SEEDS) {
        sim->scene.script = &sim_bits_scripts[(sim->seed - SIM_BITS_SEED) % SIM_BITS_SCRIPTS];
    } else if (sim->seed % SIM_SCENE_EVERY == 0) {
        sim->scene.script = script_at(sim->seed / SIM_SCENE_EVERY % SCRIPTS);
    } else if (sim->seed % LAPSE_EVERY == LAPSE_SEED) {
        sim->scene.script = &sim_lapse_script;
    } else {
        return false;
    }
    sim->faults_until_us = BEGIN_US + sim->scene.script->duration_us;
    sim->founders = sim_chance(sim, 700000) ? 3 : 5;
    sim->node_count = sim->founders;
    sim->rates = (struct sim_rates){
        .in_order = true,
        .delay_us_max = 200 + sim_random(sim, 10000),
        .sync_us_max = 100 + sim_random(sim, 3000),
        .restart_us_max = 5000,
        .flush_every_us = SIM_SECOND_US,
        .log_keep_bytes = UINT32_MAX,
        .segment_bytes = 64 * KIB,
        .session_ms = sim->scene.script->session_ms,
    };
    if (sim->scene.script->prepare != NULL) {
        sim->scene.script->prepare(sim);
    }
    sim_at(sim, BEGIN_US, begin, NULL);
    return true;
}
