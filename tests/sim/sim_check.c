/* SPDX-License-Identifier: Apache-2.0
 *
 * The simulator's invariants of replicas. They are checked after every iteration of a node, and at the end, after a while
 * without faults.
 */
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "server/base/state.h"
#include "server/clients/client.h"
#include "server/clients/session.h"
#include "server/ensemble/members.h"
#include "server/replica.h"
#include "tests/sim/sim.h"

#define DATE_NEAR_NS INT64_C(30000000000)
/* Number of writes that each client must complete after the faults end. Each write takes up to 0.2 s. */
#define SERVED 10u

void sim_only_one(struct sim *sim, struct omap *map, uint64_t key, uint64_t value, const char *what)
{
    uint8_t key_bytes[8];
    uint8_t value_bytes[8];
    put_be64(key_bytes, key);
    put_be64(value_bytes, value);
    const struct omap_entry *entry = omap_get(map, key_bytes, sizeof key_bytes);
    if (entry == NULL) {
        omap_put(map, key_bytes, sizeof key_bytes, value_bytes, sizeof value_bytes);
    } else if (memcmp(entry->value, value_bytes, sizeof value_bytes) != 0) {
        sim_failed(sim, what, key, value);
    }
}

/* ---- durable majorities ---- */

static bool is_in(const struct sim_durable *durable, uint64_t index, uint64_t hash)
{
    return index <= durable->count && durable->hash[index - 1] == hash;
}

/* True if the member has stored the entry. An entry that a damaged disk has lost still counts, because the replica is
 * not at fault. */
static bool holds(const struct sim *sim, const struct raft_member *member, uint64_t index,
                  uint64_t hash)
{
    const struct sim_node *node = &sim->node[member->id - 1];
    bool is_same = node->identity.incarnation == member->incarnation;
    bool has_credit =
        node->credit_incarnation == member->incarnation && (!is_same || node->is_damaged);
    return (is_same && is_in(&node->durable, index, hash)) ||
           (has_credit && is_in(&node->credit, index, hash));
}

/* Returns the newest leader that is up, or NULL. */
static const struct sim_node *newest_leader(const struct sim *sim)
{
    const struct sim_node *leader = NULL;
    for (size_t i = 0; i < sim->node_count; i++) {
        const struct sim_node *node = &sim->node[i];
        if (node->up && node->led && (leader == NULL || node->term_seen > leader->term_seen)) {
            leader = node;
        }
    }
    return leader;
}

/* Checks that a majority of the leader's voters has stored the entry. In joint consensus both sets of voters need a
 * majority. Skips entries older than the current member list, because the replicas that stored them may no longer be
 * voters. */
void sim_check_majority(struct sim *sim, uint64_t index, uint64_t hash)
{
    const struct sim_node *leader = newest_leader(sim);
    const struct raft_members *members = NULL;
    struct raft_status status;
    size_t voters[2] = {0};
    size_t holders[2] = {0};
    if (leader == NULL) {
        return;
    }
    members = raft_members(leader->replica->raft);
    replica_raft_status(leader->replica, &status);
    if (index < status.members_index) {
        return;
    }
    for (size_t i = 0; i < members->count; i++) {
        const struct raft_member *member = &members->member[i];
        bool has = holds(sim, member, index, hash);
        voters[0] += member->voter;
        holders[0] += member->voter && has;
        voters[1] += member->was_voter;
        holders[1] += member->was_voter && has;
    }
    for (size_t i = 0; i < 2; i++) {
        if (voters[i] > 0 && holders[i] <= voters[i] / 2) {
            sim_failed(sim, "applied without a durable majority", index, holders[i]);
        }
    }
}

/* ---- after each iteration ---- */

/* Feeds the model with the entries that the node has applied since the last call. */
static void show_applied(struct sim_node *node)
{
    struct raft_entry *entries[512];
    uint64_t applied = node->replica->applied_index;
    uint64_t index = node->applied_seen == 0 ? 1 : node->applied_seen + 1;
    uint64_t first = MAX(log_index_of_bytes(node->log, UINT64_MAX), node->log_state.first_index);
    if (index < first && node->applied_seen == 0) {
        /* Earlier entries came with a snapshot, or were given to the model before a restart. */
        index = first;
    }
    while (index <= applied) {
        struct raft_entry *entry = raft_entry_at(node->replica->raft, index);
        size_t count = 1;
        if (entry != NULL) {
            entries[0] = raft_entry_ref(entry);
        } else {
            /* Cancel any injected disk error, because the checker makes this read, not the replica. */
            sim_disk_fail_at(node->disk, 0, 0);
            CHECK(log_read(node->log, index, 1u << 20, 512, entries, &count) == ERR_OK);
        }
        for (size_t i = 0; i < count; i++, index++) {
            if (index <= applied) {
                sim_model_applied(node, entries[i]);
            }
            raft_entry_unref(entries[i]);
        }
    }
}

/* Checks that a leader has every entry that was committed in earlier terms. A node that learns of its election late may
 * lack entries that a newer leader has committed in the meantime. */
static void check_complete(const struct sim_node *node, uint64_t term)
{
    struct sim *sim = node->sim;
    uint64_t missing = sim_model_missing(sim, &node->durable);
    if (term > sim->known.last_term && missing != 0) {
        sim_failed(sim, "a leader lacks what was committed", node->id, missing);
    }
    sim->known.last_term = term > sim->known.last_term ? term : sim->known.last_term;
}

/* Checks that the survivor of a restored majority serves only with the majority's entries. It is then an ordinary
 * node again. */
static void check_survivor(struct sim_node *node)
{
    if (!replica_is_serving(node->replica)) {
        return;
    }
    uint64_t count = MIN(node->replica->applied_index, sim_model_count(node->sim));
    for (uint64_t index = 1; index <= count; index++) {
        if (!is_in(&node->durable, index, sim_model_hash(node->sim, index))) {
            sim_failed(node->sim, "a replica serves another past", node->id, index);
        }
    }
    node->is_survivor = false;
}

void sim_check_node(struct sim_node *node)
{
    struct sim *sim = node->sim;
    struct raft_status status;
    uint64_t applied = node->replica->applied_index;
    if (node->is_survivor) {
        check_survivor(node);
    }
    if (node->replica->raft == NULL || node->is_survivor) {
        return;
    }
    replica_raft_status(node->replica, &status);
    if (applied < node->applied_seen || status.commit_index < node->commit_seen ||
        status.term < node->term_seen) {
        sim_failed(sim, "term, commit or applied index fell", node->id, applied);
    }
    if (applied > status.durable_index) {
        sim_failed(sim, "applied what the own log does not hold", applied, status.durable_index);
    }
    if (status.role == RAFT_LEADER) {
        sim->unready_us = node->replica->leader_ready ? sim->unready_us : sim->now_us;
        sim_only_one(sim, sim->known.leaders, status.term, node->id, "two leaders in one term");
        if (!node->led) {
            check_complete(node, status.term);
            sim_trace(sim, "node %" PRIu64 " leads term %" PRIu64 " from %" PRIu64, node->id,
                      status.term, status.last_index);
            sim_new_leader(node);
        }
    }
    if (applied != node->applied_seen) {
        show_applied(node);
        sim_only_one(sim, sim->known.digests, applied, tree_digest(node->replica->tree),
                     "two states at one index");
        sim_model_check_step(node);
        sim_history_check_step(node);
    }
    node->led = status.role == RAFT_LEADER;
    node->applied_seen = applied;
    node->commit_seen = status.commit_index;
    node->term_seen = status.term;
}

/* ---- at the end ---- */

struct found {
    struct sim *sim;
    struct tree *tree;
    struct omap *once;
    size_t count;
};

static bool note_created(void *arg, const uint8_t *name, size_t name_len, uint64_t cookie,
                         bool same, const struct node_attr *attr)
{
    struct found *found = arg;
    (void)name;
    (void)name_len;
    (void)cookie;
    (void)same;
    struct tree_address at = {.ino = attr->ino};
    struct tree_identity trusted = {.trusted = true};
    struct node_attr unused;
    struct buffer data = {0};
    CHECK(tree_read(found->tree, &at, &trusted, 0, 64, &unused, &data) == ERR_OK);
    if (omap_get(found->once, data.data, data.len) != NULL) {
        sim_failed(found->sim, "a create was applied twice", attr->ino, data.len);
    }
    omap_put(found->once, data.data, data.len, "", 0);
    buffer_done(&data);
    found->count++;
    return true;
}

/* Every acknowledged create is in the tree exactly once. */
static void check_creates(struct sim *sim, struct sim_node *node)
{
    struct found found = {.sim = sim, .tree = node->replica->tree, .once = omap_new()};
    CHECK(found.once != NULL);
    struct tree_address at = {.path = (const uint8_t *)"/q", .path_len = 2};
    struct tree_identity trusted = {.trusted = true};
    struct node_attr attr;
    bool end = false;
    enum err err = tree_children(found.tree, &at, &trusted, 0, note_created, &found, &attr, &end);
    if (err != ERR_OK || !end || attr.children != found.count) {
        sim_failed(sim, "the listing of /q is not whole", (uint64_t)err, found.count);
    }
    const struct omap_entry *acked = omap_seek(sim->known.acked, NULL, 0);
    for (; acked != NULL; acked = omap_next(sim->known.acked, acked)) {
        if (omap_get(found.once, acked->key, acked->key_len) == NULL) {
            sim_failed(sim, "an acknowledged create is lost", omap_count(sim->known.acked),
                       found.count);
        }
    }
    omap_free(found.once);
}

/* Checks that a session exists exactly as long as its client uses it. */
static void check_sessions(struct sim *sim)
{
    uint64_t session = sim_model_session(sim, 0);
    for (; session != 0; session = sim_model_session(sim, session)) {
        bool used = false;
        for (size_t i = 0; i < SIM_CLIENTS; i++) {
            used = used || sim->client[i].session == session;
        }
        /* A ZooKeeper client falls silent when the faults end, and its timeout may outlast the run. */
        for (size_t i = 0; i < sim->scene.zk_count; i++) {
            const struct sim_zk_client *zk = &sim->scene.zk[i];
            used |= zk->session == session && sim->now_us < sim->faults_until_us + zk->timeout_us;
        }
        if (!used) {
            sim_failed(sim, "a session outlives its client", session, 0);
        }
    }
}

/* Returns the member list of the current leader. */
static const struct raft_members *members_in_the_end(struct sim *sim)
{
    for (size_t i = 0; i < sim->node_count; i++) {
        if (sim->node[i].up && sim->node[i].led) {
            return members_now(sim->node[i].replica);
        }
    }
    sim_failed(sim, "nobody leads in the end", sim->node_count, 0);
}

/* Checks that a removed node does not still consider itself a member. */
static void check_left_out(const struct sim_node *node)
{
    const struct replica *replica = node->replica;
    uint64_t index = 0;
    if (node->up && replica->raft != NULL && !members_has_left(replica) &&
        raft_members_find(raft_members_committed(replica->raft, &index), node->id) != NULL) {
        sim_failed(node->sim, "a replica takes itself for a member", node->id, index);
    }
}

/* Checks the date of the tree. Clocks may have been wrong by days, but have been correct since the faults ended. */
static void check_date(struct sim *sim, const struct sim_node *node)
{
    int64_t ahead_ns =
        tree_applied_time_ns(node->replica->tree) - (int64_t)sim->now_us * INT64_C(1000);
    if (ahead_ns > DATE_NEAR_NS || ahead_ns < -DATE_NEAR_NS) {
        sim_failed(sim, "the date is wrong in the end", node->id, (uint64_t)ahead_ns);
    }
}

void sim_check_end(struct sim *sim)
{
    const struct raft_members *members = members_in_the_end(sim);
    const struct sim_node *first = NULL;
    for (size_t i = 0; i < sim->node_count; i++) {
        struct sim_node *node = &sim->node[i];
        if (raft_members_find(members, node->id) == NULL) {
            check_left_out(node); /* The node was removed, or never added. */
            continue;
        }
        bool serves = node->up && replica_is_serving(node->replica);
        if (!serves) {
            sim_failed(sim, "a replica does not serve in the end", node->id,
                       node->replica != NULL ? node->applied_seen : 0);
        }
        first = first == NULL ? node : first;
        if (node->applied_seen != first->applied_seen ||
            tree_digest(node->replica->tree) != tree_digest(first->replica->tree)) {
            sim_failed(sim, "replicas differ in the end", node->id, node->applied_seen);
        }
        check_creates(sim, node);
        check_date(sim, node);
        sim_history_check_end(node);
        sim_model_check_tree(node);
    }
    check_sessions(sim);
    for (size_t i = 0; i < SIM_CLIENTS; i++) {
        const struct sim_client *client = &sim->client[i];
        if (!client->attached || client->writes_done < client->writes_at_heal + SERVED) {
            sim_failed(sim, "a client was not served in the end", client->id,
                       client->writes_done - client->writes_at_heal);
        }
    }
}
