/* SPDX-License-Identifier: Apache-2.0
 *
 * The network between the simulated replicas. Connections break and are reopened. Messages are delayed, lost,
 * duplicated and reordered. A slow link transmits the entries one after the other, and the other lane overtakes them.
 *
 * Invariant: a message is never delivered on a later connection, or to a node that has restarted since it was sent.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "server/base/lane.h"
#include "server/base/state.h"
#include "server/ensemble/members.h"
#include "server/replica.h"
#include "tests/sim/sim.h"

#define LINK_UP_US    2000u
#define LINK_AGAIN_US 100000u
#define PART_BYTES    (16u * KIB) /* a slow link delivers this much at a time, as TLS does */
/* Clients have one large write in flight. A link with more waiting bytes than this carries needless copies. */
#define CLOGGED_BYTES (3u * MIB)

/* ---- connections ---- */

static struct sim_link *link_of(struct sim *sim, uint64_t a, uint64_t b)
{
    return a < b ? &sim->link[a - 1][b - 1] : &sim->link[b - 1][a - 1];
}

/* The event that connects two nodes, or tells one node that the other is gone. */
struct meeting {
    struct sim_node *a;
    struct sim_node *b;
    uint64_t a_life;
    uint64_t b_life;
};

static void meet_later(struct sim_node *a, struct sim_node *b, uint64_t after_us, sim_run_fn *run)
{
    struct meeting *meeting = sim_new(sizeof *meeting);
    *meeting = (struct meeting){.a = a, .b = b, .a_life = a->life, .b_life = b->life};
    sim_at(a->sim, a->sim->now_us + after_us, run, meeting);
}

/* Delivers the hello of `from` to `to`. Returns false if `to` rejects the sender as a stranger to its ensemble. */
static bool hello(struct sim_node *to, const struct sim_node *from)
{
    struct replica_hello hello;
    sim_node_time(to);
    replica_own_hello(from->replica, &hello);
    enum err err = replica_peer_hello(to->replica, &hello, /* why */ NULL);
    /* Two refusals are legitimate: a newly added node may be refused until the next iteration, and a removed node refuses
     * all others. */
    if (err != ERR_OK && !members_has_left(to->replica) && from->id <= from->sim->founders &&
        raft_members_find(members_now(to->replica), from->id) != NULL) {
        sim_failed(to->sim, "a hello was judged wrongly", from->id, (uint64_t)err);
    }
    return err == ERR_OK;
}

static void link_up(struct sim *sim, void *arg)
{
    struct meeting *meeting = arg;
    struct sim_node *a = meeting->a;
    struct sim_node *b = meeting->b;
    if (!sim_node_awake(a, link_up, arg) || !sim_node_awake(b, link_up, arg)) {
        return;
    }
    bool same = a->up && b->up && a->life == meeting->a_life && b->life == meeting->b_life;
    struct sim_link *link = link_of(sim, a->id, b->id);
    free(meeting);
    if (!same || link->up || sim->ended) {
        return;
    }
    if (sim->cut[a->id - 1][b->id - 1] || sim->cut[b->id - 1][a->id - 1]) {
        meet_later(a, b, LINK_AGAIN_US, link_up); /* The connection attempt gets no answer. */
        return;
    }
    bool known = hello(a, b);
    if (!hello(b, a) || !known) {
        meet_later(a, b, LINK_AGAIN_US, link_up);
        return;
    }
    link->up = true;
    link->number++;
    sim_trace(sim, "link %" PRIu64 "-%" PRIu64 " is up", a->id, b->id);
    replica_peer_connected(a->replica, b->id);
    replica_peer_connected(b->replica, a->id);
    sim_node_soon(a);
    sim_node_soon(b);
}

static void link_lost(struct sim *sim, void *arg)
{
    struct meeting *meeting = arg;
    struct sim_node *node = meeting->a;
    (void)sim;
    if (!sim_node_awake(node, link_lost, arg)) {
        return;
    }
    if (node->up && node->life == meeting->a_life) {
        sim_node_time(node);
        replica_peer_closed(node->replica, meeting->b->id);
        sim_node_soon(node);
    }
    free(meeting);
}

void sim_net_open(struct sim_node *node)
{
    struct sim *sim = node->sim;
    for (size_t i = 0; i < sim->node_count; i++) {
        if (i + 1 != node->id && sim->node[i].up) {
            meet_later(node, &sim->node[i], 100 + sim_random(sim, LINK_UP_US), link_up);
        }
    }
}

void sim_net_break(struct sim *sim, struct sim_node *a, struct sim_node *b)
{
    struct sim_link *link = link_of(sim, a->id, b->id);
    if (!link->up) {
        return;
    }
    link->up = false;
    if (a->up) {
        meet_later(a, b, 50 + sim_random(sim, 500), link_lost);
    }
    if (b->up) {
        meet_later(b, a, 50 + sim_random(sim, 500), link_lost);
    }
    if (a->up && b->up) {
        meet_later(a, b, 1000 + sim_random(sim, LINK_AGAIN_US), link_up);
    }
}

void sim_net_close(struct sim_node *node)
{
    struct sim *sim = node->sim;
    for (size_t i = 0; i < sim->node_count; i++) {
        if (i + 1 != node->id) {
            sim_net_break(sim, node, &sim->node[i]);
        }
    }
}

bool sim_net_is_connected(void *context, uint64_t id)
{
    struct sim_node *node = context;
    CHECK(id != 0 && id <= node->sim->node_count && id != node->id);
    return link_of(node->sim, node->id, id)->up;
}

/* ---- messages ---- */

/* A message in flight: a Raft message for the core, or any other message as packed bytes. */
struct packet {
    struct sim_node *to;
    uint64_t number; /* the connection's number */
    uint64_t from;
    bool is_raft;
    enum lane lane;
    struct raft_message raft;
    struct buffer bytes;
};

static void packet_free(struct packet *packet)
{
    for (size_t i = 0; i < packet->raft.entry_count; i++) {
        raft_entry_unref(packet->raft.entries[i]);
    }
    free(packet->raft.entries);
    buffer_done(&packet->bytes);
    free(packet);
}

static void hand_over(struct sim_node *node, struct packet *packet)
{
    enum err err = ERR_OK;
    if (packet->is_raft) {
        err = replica_peer_raft(node->replica, &packet->raft);
    } else {
        ProtobufCMessage *message = NULL;
        CHECK(wire_unpack(&wire__peer_message__descriptor, packet->bytes.data, packet->bytes.len,
                          &message) == ERR_OK);
        err = replica_peer_message(node->replica, packet->from, (const Wire__PeerMessage *)message);
        wire_free(message);
    }
    bool told_other = err == ERR_STRANGER && node->credit_incarnation != 0;
    bool removed = err == ERR_MALFORMED && peers_find(node->replica->peers, packet->from) == NULL;
    bool is_other_past = node->is_survivor || node->sim->node[packet->from - 1].is_survivor;
    if (told_other || removed || (err == ERR_MALFORMED && is_other_past)) {
        /* Three errors are expected. The receiver was told to join by a node that did not yet know its own ensemble
         * when they connected. The sender is no longer a member. Or the two have not yet compared their pasts. */
        sim_net_break(node->sim, node, &node->sim->node[packet->from - 1]);
    } else if (err != ERR_OK) {
        sim_failed(node->sim, "a replica refused a message of another", packet->from,
                   (uint64_t)err);
    }
}

static void deliver(struct sim *sim, void *arg)
{
    struct packet *packet = arg;
    struct sim_node *node = packet->to;
    if (!sim_node_awake(node, deliver, arg)) {
        return;
    }
    const struct sim_link *link = link_of(sim, packet->from, node->id);
    if (node->up && link->up && link->number == packet->number &&
        !sim_damage_drops(sim, packet->from, node->id, packet->is_raft ? &packet->raft : NULL)) {
        sim_node_time(node);
        hand_over(node, packet);
        sim_node_soon(node);
    }
    packet_free(packet);
}

static void part_arrives(struct sim *sim, void *arg)
{
    struct meeting *meeting = arg;
    struct sim_node *node = meeting->a;
    if (sim_node_is_running(node) && link_of(sim, node->id, meeting->b->id)->up) {
        sim_node_time(node);
        replica_peer_sending(node->replica, meeting->b->id);
        sim_node_soon(node);
    }
    free(meeting);
}

/* Queues the packet on a slow link. Returns the time at which its last byte has been transmitted. */
static uint64_t transmit(struct sim *sim, struct sim_link *link, const struct packet *packet)
{
    uint64_t *busy_us = &link->busy_us[packet->to->id > packet->from];
    uint64_t speed = sim->rates.link_bytes_ms;
    uint64_t wait_us = MAX(*busy_us, sim->now_us) - sim->now_us;
    uint64_t bytes = sizeof packet->raft + packet->bytes.len;
    for (size_t i = 0; i < packet->raft.entry_count; i++) {
        const struct raft_entry *entry = packet->raft.entries[i];
        if (sim->scene.sends_once && entry->index <= link->sent_index) {
            sim_failed(sim, "an entry crosses a slow link twice", packet->to->id, entry->index);
        }
        link->sent_index = entry->index;
        bytes += entry->len;
    }
    if (wait_us * speed / 1000 > CLOGGED_BYTES) {
        sim_failed(sim, "a link is clogged", packet->from, packet->to->id);
    }
    for (uint64_t sent = PART_BYTES; sent < bytes; sent += PART_BYTES) {
        meet_later(packet->to, &sim->node[packet->from - 1], wait_us + sent * 1000 / speed,
                   part_arrives);
    }
    *busy_us = sim->now_us + wait_us + bytes * 1000 / speed;
    return *busy_us;
}

static void post(struct sim *sim, struct packet *packet)
{
    struct sim_link *link = link_of(sim, packet->from, packet->to->id);
    if (!link->up || sim->node[packet->from - 1].failed ||
        sim->cut[packet->from - 1][packet->to->id - 1] || sim_chance(sim, sim->rates.loss_ppm) ||
        (sim->scene.loses_entries && !sim->healing && packet->lane == LANE_ENTRIES)) {
        packet_free(packet);
        return;
    }
    uint64_t at = sim->now_us + 50 + sim_random(sim, sim->rates.delay_us_max);
    if (sim->rates.link_bytes_ms != 0 && packet->lane == LANE_ENTRIES) {
        at = transmit(sim, link, packet) + sim->rates.delay_us_max;
    } else if (sim->rates.in_order) {
        size_t direction = packet->to->id > packet->from;
        uint64_t *last = &link->last_us[direction];
        at = MAX(at, MIN(link->busy_us[direction], sim->now_us + sim->rates.queue_us));
        at = at > *last ? at : *last;
        *last = at;
    }
    sim_at(sim, at, deliver, packet);
}

static struct packet *packet_new(struct sim_node *from, uint64_t to)
{
    struct packet *packet = sim_new(sizeof *packet);
    packet->to = &from->sim->node[to - 1];
    packet->number = link_of(from->sim, from->id, to)->number;
    packet->from = from->id;
    return packet;
}

static struct raft_entry *entry_copy(const struct raft_entry *entry)
{
    struct raft_entry *copy = raft_entry_new(entry->type, entry->data, entry->len);
    CHECK(copy != NULL);
    copy->index = entry->index;
    copy->term = entry->term;
    copy->time_ns = entry->time_ns;
    return copy;
}

/* Makes a packet of `message` with only its entries [first, end). */
static struct packet *packet_raft(struct sim_node *from, const struct raft_message *message,
                                  size_t first, size_t end)
{
    struct packet *packet = packet_new(from, message->to);
    struct raft_entry **entries = sim_new((end - first + 1) * sizeof(struct raft_entry *));
    packet->is_raft = true;
    packet->lane = lane_of_raft(message);
    packet->raft = *message;
    packet->raft.entries = entries;
    packet->raft.entry_count = end - first;
    if (first > 0) {
        packet->raft.log_index += first;
        packet->raft.log_term = message->entries[first - 1]->term;
    }
    for (size_t i = first; i < end; i++) {
        entries[i - first] = entry_copy(message->entries[i]);
    }
    return packet;
}

/* Checks that a node votes at most once per term, even across crashes. A node that has lost its directory counts as a new
 * voter. A candidate's vote for itself is cast when it acts as leader. */
static void check_votes(struct sim_node *node, const struct raft_message *message)
{
    struct sim *sim = node->sim;
    uint64_t key = (message->term << 8 | node->id) ^ node->identity.incarnation << 40;
    if (message->type == RAFT_MSG_HEARTBEAT) {
        sim_only_one(sim, sim->known.votes, key, node->id, "two votes in one term");
    } else if (message->type == RAFT_MSG_VOTE_ANSWER && !message->reject) {
        sim_only_one(sim, sim->known.votes, key, message->to, "two votes in one term");
    }
}

/* Checks that a node sends messages of a term only after that term is durable. Pre-votes are exempt, because they name
 * a future term. So are vote requests, which promise nothing. */
static void check_term(struct sim_node *node, const struct raft_message *message)
{
    bool to_come = message->type == RAFT_MSG_PREVOTE || message->type == RAFT_MSG_VOTE ||
                   (message->type == RAFT_MSG_PREVOTE_ANSWER && !message->reject);
    if (!to_come && message->term > node->term_durable) {
        sim_failed(node->sim, "a message of a term that is not durable", node->id, message->term);
    }
}

void sim_net_send_raft(void *context, const struct raft_message *message)
{
    struct sim_node *node = context;
    struct sim *sim = node->sim;
    if (message->to == 0 || message->to > sim->node_count || message->to == node->id) {
        sim_failed(sim, "a message to nobody", message->to, message->type);
    }
    check_votes(node, message);
    check_term(node, message);
    sim_note(sim, message->type ^ message->term << 8 ^ message->log_index << 24);
    if (message->type == RAFT_MSG_TRANSFER) {
        sim_asked_to_lead(&sim->node[message->to - 1]);
    }
    size_t count = message->entry_count;
    size_t part = count;
    if (count > 1 && sim_chance(sim, sim->rates.split_ppm)) {
        part = 1 + (size_t)sim_random(sim, count - 1);
        post(sim, packet_raft(node, message, part, count));
    }
    post(sim, packet_raft(node, message, 0, part));
    if (sim_chance(sim, sim->rates.duplicate_ppm)) {
        post(sim, packet_raft(node, message, 0, count));
    }
}

void sim_net_send(void *context, uint64_t to, const Wire__PeerMessage *message)
{
    struct sim_node *node = context;
    struct packet *packet = packet_new(node, to);
    CHECK(wire_pack(&message->base, &packet->bytes) == ERR_OK);
    packet->lane = lane_of(message);
    sim_note(node->sim, packet->bytes.len);
    post(node->sim, packet);
}
