/* SPDX-License-Identifier: Apache-2.0
 *
 * The scene of a move from ZooKeeper. Client 0 imports sessions with an ephemeral node each, waits for longer than their
 * timeout, and opens the ensemble, or gives up. The client ports open before the import or long after it. All the while
 * replicas crash, and fall so far behind that they need snapshots.
 *
 * Checks (a violation calls sim_failed):
 *   1. No imported session ends until one timeout after its client could come.
 *   2. No client gets its session before the import has finished whole.
 *   3. After that, each living client gets its session and keeps it.
 *   4. The sessions of dead clients end, with their nodes (sim_check.c).
 *   5. Each replica times the sessions of its tree. A restart would hide a missing one from check 4.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "server/base/state.h"
#include "server/clients/session.h"
#include "tests/lib/messages.h"
#include "tests/sim/sim.h"

#define SESSIONS   8u /* those with an even number have a living client */
#define TIMEOUT_MS 2000u
#define TIMEOUT_US (TIMEOUT_MS * UINT64_C(1000))
#define WAIT_US    (2 * TIMEOUT_US)
#define ARRIVAL_US (5 * SIM_SECOND_US) /* enough for a client to find a replica between crashes */

/* Up to STEP_OPEN, each step is one write of the importer. */
enum step {
    STEP_CLOSE,
    STEP_BEGIN,
    STEP_SESSIONS,
    STEP_FIRST_NODE,
    STEP_OPEN = STEP_FIRST_NODE + SESSIONS,
    STEP_PORTS,
    STEP_SERVING,
};

/* The first byte is a myid. The last session has the myid 255, and looks like a time to live. */
static uint64_t id_of(size_t number)
{
    return (uint64_t)(number * 36 + 3) << 56 | 0x12340000u;
}

void sim_move_send(struct sim_client *client, const struct sim_write *write)
{
    static const uint8_t password[PASSWORD_BYTES] = {7};
    Wire__ImportedSession rows[SESSIONS];
    Wire__ImportedSession *pointers[SESSIONS];
    char path[32];

    for (size_t i = 0; i < SESSIONS; i++) {
        rows[i] = *WIRE(ImportedSession, imported_session, .id = id_of(i), .timeout_ms = TIMEOUT_MS,
                        .password = wire_bytes(password, sizeof password));
        pointers[i] = &rows[i];
    }
    (void)snprintf(path, sizeof path, "/moved%" PRIu64, write->value);
    Wire__Request *requests[] = {
        [STEP_CLOSE] = REQUEST_ZXID(0, .closes = true, .target = wire_text("/")),
        [STEP_BEGIN] = REQUEST_ZXID(0, .move = WIRE(Move, move, .logged_zxid = 1)),
        [STEP_SESSIONS] = REQUEST_ZXID(0, .n_sessions = SESSIONS, .sessions = pointers),
        [STEP_OPEN] = REQUEST_ZXID(0, .opens = true, .admits = !client->sim->scene.move.gives_up,
                                   .target = wire_text("/")),
    };
    Wire__Request *create = REQUEST_CREATE(AT(path), .kind = WIRE__KIND__KIND_PLAIN, .mode = 0644,
                                           .owner = id_of(write->value - STEP_FIRST_NODE));
    sim_load_send(client, write,
                  (requests[write->value] != NULL ? requests[write->value] : create)->op);
}

static void prepare_move(struct sim *sim)
{
    sim->quiet = true; /* Only an empty tree can be closed. */
    sim->scene.leases_may_end = true;
    sim->scene.leaders_max = UINT64_MAX;
    sim->scene.move.gives_up = sim_chance(sim, 250000);
    sim->scene.move.has_ports = sim_chance(sim, 500000);
    sim->scene.move.reachable_us = UINT64_MAX;
    sim->rates.crash_every_us = 3 * SIM_SECOND_US;
    sim->rates.restart_us_max = 3 * SIM_SECOND_US / 2;
    sim->rates.log_keep_bytes = KIB;
    sim->rates.segment_bytes = 4 * KIB;
    sim->rates.tail_bytes = KIB;
    sim->rates.flush_every_us = SIM_SECOND_US / 10;
}

static void start_clients(struct sim *sim)
{
    for (size_t i = 0; i < SESSIONS; i += 2) {
        sim_zk_start(sim, i, TIMEOUT_MS);
        sim->scene.zk[i / 2].session = id_of(i);
        sim->scene.zk[i / 2].password[0] = 7;
    }
}

static bool is_importing(const struct sim_client *importer)
{
    for (size_t i = 0; i < SIM_WINDOW; i++) {
        if (importer->write[i].sequence != 0 && importer->write[i].kind == SIM_WRITE_MOVE) {
            return true;
        }
    }
    return false;
}

static void open_ports(struct sim *sim)
{
    sim->scene.move.has_ports = true;
    sim->scene.move.reachable_us = sim->now_us;
    for (size_t i = 0; i < sim->node_count; i++) {
        sim_node_stop(&sim->node[i]);
    }
    start_clients(sim);
}

/* Returns false if the step must wait. */
static bool take_step(struct sim *sim)
{
    struct sim_scene *scene = &sim->scene;
    struct sim_client *importer = &sim->client[0];
    bool has_waited = sim->now_us >= scene->step_us + WAIT_US;

    if (is_importing(importer) || scene->step == STEP_SERVING) {
        return false;
    }
    if (scene->step == STEP_PORTS && !scene->move.has_ports && has_waited) {
        open_ports(sim);
    }
    if (scene->step == STEP_PORTS) {
        return scene->move.has_ports;
    }
    if (!importer->attached || (scene->step == STEP_OPEN && !has_waited) ||
        !sim_load_begin(importer,
                        &(struct sim_write){.kind = SIM_WRITE_MOVE, .value = scene->step})) {
        return false;
    }
    if (scene->step == STEP_BEGIN) {
        sim->quiet = false;
    } else if (scene->step == STEP_FIRST_NODE && scene->move.has_ports) {
        start_clients(sim);
    } else if (scene->step == STEP_OPEN && scene->move.has_ports) {
        scene->move.reachable_us = sim->now_us;
    }
    return true;
}

static void check_session(struct sim *sim, size_t number)
{
    const struct sim_scene *scene = &sim->scene;
    const struct sim_zk_client *client = &scene->zk[number / 2];
    uint64_t id = id_of(number);
    uint64_t closed_us = sim_model_closed_us(sim, id);
    const struct model_session *session = sim_sessions_find(sim_model_sessions(sim), id);
    bool has_client = number % 2 == 0;

    if (closed_us != UINT64_MAX && closed_us - TIMEOUT_US * 99 / 100 < scene->move.reachable_us) {
        sim_failed(sim, "an imported session ages while its client cannot come", id, closed_us);
    }
    if (has_client && client->is_connected && client->session == id &&
        !sim_model_sessions(sim)->are_admitted) {
        sim_failed(sim, "a client resumes its session in an incomplete copy", id, 0);
    }
    if (has_client && !scene->move.gives_up && scene->step == STEP_SERVING &&
        (closed_us != UINT64_MAX ||
         (sim->now_us > scene->step_us + ARRIVAL_US && session->epoch == 0))) {
        sim_failed(sim, "a living client loses its session in the move", id, closed_us);
    }
}

static void check_timed(const struct sim_node *node, uint64_t id)
{
    struct tree_session session;

    if (node->up && tree_session_get(node->replica->tree, id, &session) &&
        sessions_find(node->replica->sessions, id) == NULL) {
        sim_failed(node->sim, "a replica does not time an imported session", node->id, id);
    }
}

static void check_move(struct sim *sim)
{
    if (take_step(sim)) {
        sim_trace(sim, "the move has taken step %u", sim->scene.step);
        sim->scene.step++;
        sim->scene.step_us = sim->now_us;
    }
    for (size_t i = 0; i < SESSIONS; i++) {
        check_session(sim, i);
        for (size_t n = 0; n < sim->node_count; n++) {
            check_timed(&sim->node[n], id_of(i));
        }
    }
}

const struct sim_script sim_move_script = {"a move from ZooKeeper",
                                           check_move,
                                           check_move,
                                           28 * SIM_SECOND_US,
                                           UINT64_MAX,
                                           10000,
                                           prepare_move};
