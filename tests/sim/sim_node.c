/* SPDX-License-Identifier: Apache-2.0
 *
 * A simulated replica: the real replica, core, log and tree in virtual time.
 *
 * Invariants:
 *   1. Events for an earlier life of a node are dropped (`life`).
 *   2. Events for a paused node wait in its backlog and run in order of arrival.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/version.h"
#include "server/base/state.h"
#include "server/replica.h"
#include "tests/sim/sim.h"

#define ONE_MOMENT_US 200u

/* ---- pauses ---- */

bool sim_node_is_running(const struct sim_node *node)
{
    return node->up && node->sim->now_us >= node->paused_until_us;
}

bool sim_node_awake(struct sim_node *node, sim_run_fn *run, void *arg)
{
    if (!node->up || (node->sim->now_us >= node->paused_until_us && node->backlog_count == 0)) {
        return true;
    }
    if (node->backlog_count == node->backlog_capacity) {
        node->backlog_capacity = node->backlog_capacity == 0 ? 64 : node->backlog_capacity * 2;
        node->backlog = realloc(node->backlog, node->backlog_capacity * sizeof *node->backlog);
        CHECK(node->backlog != NULL);
    }
    node->backlog[node->backlog_count++] = (struct sim_event){.run = run, .arg = arg};
    return false;
}

/* Runs the events that arrived during the pause. */
static void backlog_run(struct sim_node *node)
{
    struct sim_event *events = node->backlog;
    size_t count = node->backlog_count;
    node->backlog = NULL;
    node->backlog_count = 0;
    node->backlog_capacity = 0;
    for (size_t i = 0; i < count; i++) {
        events[i].run(node->sim, events[i].arg);
    }
    free(events);
}

static void wake(struct sim *sim, void *arg)
{
    struct sim_node *node = arg;
    if (sim->now_us >= node->paused_until_us) {
        backlog_run(node);
        sim_node_iteration(node);
    }
}

void sim_node_pause(struct sim_node *node, uint64_t until_us)
{
    if (until_us > node->paused_until_us) {
        sim_trace(node->sim, "node %" PRIu64 " pauses until %" PRIu64, node->id, until_us);
        node->paused_until_us = until_us;
        sim_at(node->sim, until_us, wake, node);
    }
}

/* ---- the environment of the replica ---- */

static void node_formed(void *context, const struct replica_identity *identity)
{
    struct sim_node *node = context;
    struct sim *sim = node->sim;
    sim_save_found(node, identity);
    if (sim->rates.crash_every_us > 0 && !sim->healing && sim_chance(sim, 200000)) {
        node->failed = true; /* The node dies before its identity is written. */
        return;
    }
    node->identity = *identity;
    node->start_due = true;
}

static void node_random(void *context, void *to, size_t count)
{
    struct sim_node *node = context;
    uint8_t *bytes = to;
    for (size_t i = 0; i < count; i++) {
        bytes[i] = (uint8_t)sim_random(node->sim, 256);
    }
}

static void node_diverged(void *context, uint64_t index)
{
    struct sim_node *node = context;
    if (!node->is_survivor) {
        sim_failed(node->sim, "a replica has diverged", node->id, index);
    }
    node->has_diverged = true;
}

static void node_fail(void *context, enum err err, const char *what)
{
    struct sim_node *node = context;
    if (err != ERR_IO && !node->has_diverged) {
        sim_failed(node->sim, what, node->id, (uint64_t)err);
    }
    node->failed = true; /* A process exits when its disk fails. */
}

static bool has_room(void *context, struct client_conn *conn, bool for_large)
{
    (void)context;
    (void)conn;
    (void)for_large;
    return true;
}

/* Called when the members change. Breaks the connections to nodes that are not members. New members need no action,
 * because the simulator always tries to connect all nodes. */
static void members(void *context, const struct raft_members *members)
{
    struct sim_node *node = context;
    struct sim *sim = node->sim;
    for (uint64_t id = 1; id <= sim->node_count; id++) {
        if (id != node->id && raft_members_find(members, id) == NULL) {
            sim_net_break(sim, node, &sim->node[id - 1]);
        }
    }
}

static void node_replica_new(struct sim_node *node)
{
    struct sim *sim = node->sim;
    struct replica_env env = {
        .context = node,
        .peer_send_raft = sim_net_send_raft,
        .peer_send = sim_net_send,
        .peer_is_connected = sim_net_is_connected,
        .peer_has_room = sim_net_is_connected,
        .client_send = sim_serve_send,
        .client_has_room = has_room,
        .client_send_bytes = sim_serve_send_bytes,
        .client_close = sim_serve_close,
        .client_resume = sim_serve_resume,
        .log_submit = sim_save_submit,
        .log_read = sim_save_read,
        .log_term = sim_save_term,
        .log_index_of_bytes = sim_save_index_of_bytes,
        .log_compact = sim_save_compact,
        .members = members,
        .snapshot_wanted = sim_snapshot_wanted,
        .store_is_full = sim_store_is_full,
        .store_poll = sim_space_poll,
        .disk_use = sim_space_use,
        .reclaim = sim_space_reclaim,
        .reopen_store = sim_space_reopen,
        .drop_store = sim_space_drop,
        .scrub_begin = sim_bits_scrub_begin,
        .scrub_get = sim_bits_scrub_get,
        .formed = node_formed,
        .random = node_random,
        .diverged = node_diverged,
        .fail = node_fail,
    };
    struct kv kv = sim_store_kv(node);
    struct replica_options options = {
        .identity = node->identity,
        .heartbeat_ms = 50,
        .election_min_ms = 300,
        .election_max_ms = 600,
        .log_keep_bytes = sim->rates.log_keep_bytes,
        .tail_bytes_max =
            sim->rates.disk_bytes != 0 ? sim->rates.log_keep_bytes + 1 : sim->rates.tail_bytes,
        .feature_level = FEATURE_LEVEL_MAX,
        .lacks_store = node->space.lacks_store,
        .reap_ms = 1000,
        .zookeeper.timeout_ms_min = SESSION_TIMEOUT_MS_MIN,
        .file_bytes_max = FILE_BYTES_LIMIT, /* large enough for writes that are uploaded in parts */
        .seed = sim_random(sim, 0),
    };
    if (sim->scene.move.has_ports) {
        memcpy(options.clients_at, SIM_ADDRESS, sizeof SIM_ADDRESS);
    }
    options.join = node->id > sim->founders;
    for (uint64_t id = 1; id <= sim->node_count; id++) {
        if (id <= sim->founders || id == node->id) {
            options.configured.member[options.configured.count++] =
                (struct raft_member){.id = id, .voter = true, .address = SIM_ADDRESS};
        }
    }
    node->clock_ms = sim_random(sim, 1000000000u);
    node->replica = replica_new(&options, &env, &kv, sim->now_us / 1000 + node->clock_ms);
    CHECK(node->replica != NULL);
}

/* ---- iterations ---- */

void sim_node_time(struct sim_node *node)
{
    replica_time(node->replica, node->sim->now_us / 1000 + node->clock_ms);
}

static void iteration_due(struct sim *sim, void *arg)
{
    struct sim_node *node = arg;
    if (sim_node_is_running(node) && node->iteration_at_us == sim->now_us) {
        sim_node_iteration(node);
    }
}

static void soon_due(struct sim *sim, void *arg)
{
    struct sim_node *node = arg;
    if (node->soon_at_us == sim->now_us && sim_node_is_running(node)) {
        sim_node_iteration(node);
    }
}

/* Stops the node if its process has failed or starts anew, and returns true in that case. */
static bool ends(struct sim_node *node)
{
    if (node->has_diverged) {
        sim_node_wipe(node); /* as the message tells the operator to do */
        return true;
    }
    if (node->failed || node->space.run.must_restart) {
        sim_node_stop(node);
        return true;
    }
    return false;
}

void sim_node_soon(struct sim_node *node)
{
    struct sim *sim = node->sim;
    if (ends(node)) {
        return;
    }
    if (sim->rates.batch_us_max == 0) {
        sim_node_iteration(node);
    } else if (node->soon_at_us == 0) {
        node->soon_at_us = sim->now_us + 1 + sim_random(sim, sim->rates.batch_us_max);
        sim_at(sim, node->soon_at_us, soon_due, node);
    }
}

void sim_node_iteration(struct sim_node *node)
{
    struct sim *sim = node->sim;
    if (!sim_node_is_running(node)) {
        return;
    }
    uint64_t now_ms = sim->now_us / 1000 + node->clock_ms;
    node->soon_at_us = 0;
    if (node->start_due) {
        node->start_due = false;
        enum err err = replica_start(node->replica, &node->log_state, now_ms);
        if (err == ERR_CORRUPT && node->is_damaged) {
            sim_node_wipe(node); /* as the manual tells the operator to do */
            return;
        }
        CHECK(err == ERR_OK);
    }
    if (sim->rates.disk_bytes != 0) {
        sim_node_time(node);
        replica_log_saved(node->replica, &(struct log_saved){.low_space = sim_space_is_low(node)});
    }
    uint64_t deadline_ms = replica_iteration(
        node->replica, now_ms, (int64_t)sim->now_us * 1000 + node->skew_ns + node->wrong_ns);
    if (node->space.run.must_restart && !node->failed) {
        sim_check_node(node); /* The answers of this iteration have been sent. */
    }
    if (ends(node)) {
        return;
    }
    uint64_t next =
        deadline_ms <= now_ms ? sim->now_us + ONE_MOMENT_US : (deadline_ms - node->clock_ms) * 1000;
    if (node->iteration_at_us != next) {
        node->iteration_at_us = next;
        sim_at(sim, next, iteration_due, node);
    }
    sim_check_node(node);
}

/* ---- life ---- */

void sim_node_init(struct sim *sim, struct sim_node *node, uint64_t id)
{
    node->sim = sim;
    node->id = id;
    node->sync_us_max = sim->rates.sync_us_max * (1 + sim_random(sim, 4));
    node->skew_ns = (int64_t)sim_random(sim, 4000000000u) - 2000000000;
    node->identity.id = id;
    node->identity.incarnation = sim_random(sim, 0) | 1;
    node->disk = sim_disk_new(sim_random(sim, 0));
    node->rows = omap_new();
    node->flushed = omap_new();
    node->saves_end = &node->saves;
    CHECK(node->disk != NULL && node->rows != NULL && node->flushed != NULL);
}

void sim_node_start(struct sim_node *node)
{
    struct sim *sim = node->sim;
    CHECK(!node->up);
    if (!sim_save_open(node)) {
        sim_node_wipe(node); /* as the manual tells the operator to do */
        return;
    }
    node->up = true;
    memset(node->giving, 0, sizeof node->giving);
    node->failed = false;
    node->life++;
    node->applied_seen = 0;
    node->commit_seen = 0;
    node->shown_before = sim->known.zxid_shown;
    node->term_seen = 0;
    node->full_until_us = 0;
    node->soon_at_us = 0;
    node->led = false;
    node->scrub = (struct scrub){.index = 0};
    sim_space_start(node);
    node_replica_new(node);
    sim_save_fit(node);
    node->start_due = node->identity.formed && !node->space.lacks_store;
    sim_trace(sim, "node %" PRIu64 " starts, log to %" PRIu64 ", applied %" PRIu64, node->id,
              node->log_state.last_index, node->replica->applied_index);
    sim_net_open(node);
    sim_node_iteration(node);
}

void sim_node_crash(struct sim_node *node)
{
    struct sim *sim = node->sim;
    CHECK(node->up);
    sim_trace(sim, "node %" PRIu64 " crashes", node->id);
    node->up = false;
    node->life++;
    node->paused_until_us = 0;
    sim_net_close(node);
    sim_serve_crashed(node);
    backlog_run(node);
    replica_free(node->replica);
    node->replica = NULL;
    sim_save_crash(node);
    sim_space_crash(node);
    sim_store_crash(node);
}

static void restart(struct sim *sim, void *arg)
{
    struct sim_node *node = arg;
    if (!sim->ended && !node->up) {
        sim_node_start(node);
    }
}

void sim_node_start_at(struct sim_node *node, uint64_t at_us)
{
    sim_at(node->sim, at_us, restart, node);
}

void sim_node_stop(struct sim_node *node)
{
    struct sim *sim = node->sim;
    if (node->up) {
        sim_node_crash(node);
        sim_node_start_at(node, sim->now_us + 1000 + sim_random(sim, sim->rates.restart_us_max));
    }
}

void sim_node_wipe(struct sim_node *node)
{
    struct sim *sim = node->sim;
    if (node->up) {
        sim_node_crash(node);
    }
    sim_trace(sim, "node %" PRIu64 " loses its folder", node->id);
    sim_disk_free(node->disk);
    node->disk = sim_disk_new(sim_random(sim, 0));
    CHECK(node->disk != NULL);
    if (node->is_damaged) {
        /* The node still counts as having its entries from before the damage. */
        free(node->durable.hash);
    } else {
        free(node->credit.hash);
        node->credit = node->durable;
        node->credit_incarnation = node->identity.incarnation;
    }
    node->is_damaged = false;
    node->has_bad_entry = false;
    node->is_survivor = false;
    node->has_diverged = false;
    node->durable = (struct sim_durable){0};
    node->installing = false;
    node->term_durable = 0;
    node->vote_durable = 0;
    bool same = sim->plant == PLANT_WIPED_VOTER;
    node->identity = (struct replica_identity){
        .id = node->id, .incarnation = same ? node->identity.incarnation : sim_random(sim, 0) | 1};
    sim_store_wipe(node);
    sim_node_start(node);
}

void sim_node_done(struct sim_node *node)
{
    CHECK(!node->up);
    omap_free(node->rows);
    omap_free(node->flushed);
    buffer_done(&node->state_before);
    sim_disk_free(node->disk);
    free(node->durable.hash);
    free(node->credit.hash);
    free(node->incoming.hash);
}

void sim_node_copy(struct sim_node *to, const struct sim_node *from)
{
    CHECK(!from->up);
    *to = *from;
    to->disk = sim_disk_copy(from->disk);
    to->rows = NULL;
    to->flushed = NULL;
    sim_store_copy(&to->rows, from->rows);
    sim_store_copy(&to->flushed, from->flushed);
    to->durable = sim_durable_copy(&from->durable, from->durable.count);
    to->credit = sim_durable_copy(&from->credit, from->credit.count);
    to->incoming = (struct sim_durable){0};
    to->state_before = (struct buffer){0};
}

void sim_node_put_back(struct sim_node *node, const struct sim_node *copy)
{
    uint64_t life = node->life;
    int64_t skew_ns = node->skew_ns;
    int64_t wrong_ns = node->wrong_ns;
    sim_node_done(node);
    *node = *copy;
    node->life = life;
    node->skew_ns = skew_ns;
    node->wrong_ns = wrong_ns;
}
