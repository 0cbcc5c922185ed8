/* SPDX-License-Identifier: Apache-2.0
 *
 * A simulated ZooKeeper client that holds a session, and reads if the scene says so. Like Apache's, it pings after a third of its timeout, and goes to
 * the next replica when it is disconnected or has heard nothing for two thirds.
 *
 * Checks (a violation calls sim_failed):
 *   1. A session never ends while its client is connected. Its locks would have two holders.
 *   2. A session does not end at all, unless the scene allows leases to end.
 *   3. A client is not disconnected if the scene forbids that.
 *   4. A read shows the entry that the scene expects, unless it has waited for a quarter of the timeout.
 */
#include <string.h>

#include "common/base/check.h"
#include "common/wire/jute.h"
#include "tests/sim/sim.h"

#define TICK_US     10000u
#define PING_XID    (-2)
#define PING_TYPE   11
#define READ_XID    1
#define EXISTS_TYPE 3

static void post(struct sim_zk_client *client, const struct jute_out *out)
{
    CHECK(out->err == ERR_OK);
    client->sent_us = client->conn->node->sim->now_us;
    sim_serve_post_bytes(client->conn, out->buffer->data, out->buffer->len);
    buffer_done(out->buffer);
}

static void connect_next(struct sim *sim, struct sim_zk_client *client)
{
    struct sim_node *node = &sim->node[client->next_node++ % sim->node_count];
    struct jute_out out = {.buffer = &(struct buffer){0}};

    if (!sim_node_is_running(node) || node == sim->scene.victim) {
        return;
    }
    client->conn = sim_serve_accept(NULL, node);
    client->conn->zk_owner = client;
    client->heard_us = sim->now_us;
    jute_put_int(&out, /* version */ 0);
    jute_put_long(&out, /* zxid */ 0);
    jute_put_int(&out, (int32_t)(client->timeout_us / 1000));
    jute_put_long(&out, (int64_t)client->session);
    jute_put_bytes(&out, client->password, PASSWORD_BYTES);
    post(client, &out);
}

static void ping(struct sim_zk_client *client)
{
    struct jute_out out = {.buffer = &(struct buffer){0}};

    jute_put_int(&out, PING_XID);
    jute_put_int(&out, PING_TYPE);
    post(client, &out);
}

static void leave(struct sim_zk_client *client)
{
    struct sim *sim = client->conn->node->sim;

    if (sim->scene.zk_must_stay && !sim->healing) {
        sim_failed(sim, "a ZooKeeper client is disconnected without need", client->session,
                   client->timeout_us);
    }
    client->conn->closed = true;
    sim_serve_post(client->conn, NULL);
    client->conn = NULL;
    client->is_connected = false;
    client->read_us = 0;
}

static void take_session(struct sim_zk_client *client, const struct buffer *packet)
{
    struct jute_in in = jute_in(packet->data, packet->len);

    (void)jute_long(&in); /* length and version */
    client->is_connected = jute_int(&in) != 0;
    client->session = (uint64_t)jute_long(&in);
    struct jute_bytes password = jute_bytes(&in);
    CHECK(password.len == PASSWORD_BYTES);
    memcpy(client->password, password.data, PASSWORD_BYTES);
}

static void take_answer(struct sim_zk_client *client, const struct buffer *packet)
{
    struct sim *sim = client->conn->node->sim;
    struct jute_in in = jute_in(packet->data, packet->len);

    (void)jute_int(&in); /* length */
    if (jute_int(&in) != READ_XID) {
        return;
    }
    uint64_t zxid = (uint64_t)jute_long(&in);
    /* The replica's clock counts whole milliseconds. */
    uint64_t waited_us = sim->now_us - client->read_us + 1000;
    if (zxid < client->read_index && waited_us < client->timeout_us / 4 && !sim->healing) {
        sim_failed(sim, "a ZooKeeper client reads old data", zxid, client->read_index);
    }
    client->read_us = 0;
}

static void check_session(struct sim *sim, const struct sim_zk_client *client)
{
    if (sim_model_closed_us(sim, client->session) == UINT64_MAX) {
        return;
    }
    if (client->is_connected) {
        sim_failed(sim, "a connected ZooKeeper client has no session", client->session,
                   client->timeout_us);
    }
    if (!sim->scene.leases_may_end) {
        sim_failed(sim, "a healthy ZooKeeper client loses its session", client->session,
                   client->timeout_us);
    }
}

static void tick(struct sim *sim, void *arg)
{
    struct sim_zk_client *client = arg;

    if (sim->healing) {
        return; /* The session must now expire. */
    }
    check_session(sim, client);
    if (client->conn == NULL) {
        connect_next(sim, client);
    } else if (sim->now_us - client->heard_us > client->timeout_us * 2 / 3) {
        leave(client);
    } else if (client->is_connected && sim->now_us - client->sent_us >= client->timeout_us / 3) {
        ping(client);
    }
    sim_at(sim, sim->now_us + TICK_US / 2 + sim_random(sim, TICK_US), tick, client);
}

void sim_zk_start(struct sim *sim, size_t node, uint32_t timeout_ms)
{
    CHECK(sim->scene.zk_count < SIM_ZK_CLIENTS);
    struct sim_zk_client *client = &sim->scene.zk[sim->scene.zk_count++];

    *client = (struct sim_zk_client){.next_node = node, .timeout_us = timeout_ms * UINT64_C(1000)};
    sim_at(sim, sim->now_us + sim_random(sim, SIM_SECOND_US), tick, client);
}

void sim_zk_read(struct sim_zk_client *client, uint64_t index)
{
    struct jute_out out = {.buffer = &(struct buffer){0}};

    if (!client->is_connected || client->read_us != 0) {
        return;
    }
    jute_put_int(&out, READ_XID);
    jute_put_int(&out, EXISTS_TYPE);
    jute_put_bytes(&out, "/", 1);
    jute_put_bool(&out, /* watch */ false);
    post(client, &out);
    client->read_us = client->sent_us;
    client->read_index = index;
}

void sim_zk_ping_all(struct sim *sim, void *arg)
{
    (void)arg;
    for (size_t i = 0; i < sim->scene.zk_count; i++) {
        if (sim->scene.zk[i].is_connected) {
            ping(&sim->scene.zk[i]);
        }
    }
}

void sim_zk_receive(struct client_conn *conn, const struct buffer *packet)
{
    struct sim_zk_client *client = conn->zk_owner;

    if (conn->closed) {
        return;
    }
    client->heard_us = conn->node->sim->now_us;
    if (packet == NULL) {
        leave(client);
    } else if (!client->is_connected) {
        take_session(client, packet);
    } else {
        take_answer(client, packet);
    }
}
