/* SPDX-License-Identifier: Apache-2.0
 *
 * Histories in the simulator. In three of four seeds the root gets a history, and clients also rewrite large data.
 *
 * Checks (a violation calls sim_failed):
 *   1. Reading an earlier state on any replica returns what the first replica showed at that time, until the history
 *      reports that the state has expired.
 *   2. A history with an age limit of one minute, which is longer than a run, drops nothing, even if clocks jump.
 *   3. At the end, a history with an age limit of one second has dropped something, unless its first change is too
 *      recent. A history with a small size limit is within that limit.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/check.h"
#include "server/base/state.h"
#include "server/tree/nodes/history.h"
#include "tests/lib/messages.h"
#include "tests/sim/sim.h"

#define SAMPLE_EACH 4u /* a state is sampled once in this many entries */
#define LARGE_BYTES (DATA_INLINE_BYTES_MAX + 100u)
#define SMALL_BYTES (64u * KIB)
/* The leader looks at the histories once a second. So it may write a tick a second late, and expire it a second late. */
#define DROPPED_WITHIN_US (4 * SIM_SECOND_US)
/* Added to a zxid to form the key of a tree state in known.digests. */
#define STATE_KEY (1ull << 62)

enum limit {
    LIMIT_NO_HISTORY,
    LIMIT_MINUTE,
    LIMIT_SECOND,
    LIMIT_BYTES,
    LIMIT_COUNT,
};

static const struct tree_identity trusted = {.trusted = true};

static enum limit limit_of(const struct sim *sim)
{
    if (sim->scene.script != NULL) {
        return LIMIT_NO_HISTORY; /* A scene may last longer than the limits. */
    }
    /* Only a single replica can put a wrong date into the log; several replicas agree on the date. */
    if (sim->founders == 1 && sim->rates.clock_every_us != 0) {
        return LIMIT_MINUTE;
    }
    return (enum limit)(sim->seed % LIMIT_COUNT);
}

/* ---- clients ---- */

void sim_history_begin(struct sim_client *client)
{
    if (limit_of(client->sim) != LIMIT_NO_HISTORY) {
        (void)sim_load_begin(
            client, &(struct sim_write){.kind = SIM_WRITE_HISTORY, .value = ++client->values});
    }
}

bool sim_history_allows_pins(const struct sim *sim)
{
    return limit_of(sim) == LIMIT_MINUTE;
}

void sim_history_send(struct sim_client *client, const struct sim_write *write)
{
    enum limit limit = limit_of(client->sim);
    uint8_t bytes[LARGE_BYTES];
    Wire__Range *range =
        WIRE(Range, range, .offset = write->value % 7, .data = wire_bytes(bytes, sizeof bytes));

    memset(bytes, (int)(write->value % 251), sizeof bytes);
    if (write->value % 3 == 0) {
        sim_load_send(client, write,
                      OP(HISTORY, history,
                         WIRE(HistoryOp, history_op, .at = AT("/"),
                              .keep_ms = limit == LIMIT_SECOND ? 1000 : 60000,
                              .bytes_max = limit == LIMIT_BYTES ? SMALL_BYTES : 0)));
    } else { /* Write to /q: the model ignores a directory's data. */
        sim_load_send(client, write,
                      REQUEST_WRITE(AT("/q"), .truncate = write->value % 5 == 0, .n_ranges = 1,
                                    .ranges = &range)
                          ->op);
    }
}

/* ---- replicas ---- */

static void hash_bytes(uint64_t *hash, const uint8_t *bytes, size_t len)
{
    for (size_t i = 0; i < len; i++) {
        *hash = (*hash ^ bytes[i]) * 0x100000001b3u;
    }
}

static void hash_xattr(void *arg, const uint8_t *name, size_t name_len, const uint8_t *value,
                       size_t value_len)
{
    hash_bytes(arg, name, name_len);
    hash_bytes(arg, value, value_len);
}

/* Adds a node, or its absence, to the hash. Returns the node's count of creates. */
static uint64_t hash_node(struct tree *tree, const char *path, uint64_t zxid, uint64_t *hash)
{
    const struct tree_address at = {
        .path = (const uint8_t *)path, .path_len = strlen(path), .zxid = zxid};
    struct node_attr attr = {0};
    struct buffer data = {0};

    if (tree_read(tree, &at, &trusted, 0, UINT64_MAX, &attr, &data) == ERR_OK) {
        hash_bytes(hash, data.data, data.len);
        CHECK(tree_xattrs(tree, &at, &trusted, hash_xattr, hash, &attr, &data) == ERR_OK);
    }
    const uint64_t numbers[] = {attr.ino, attr.mzxid, attr.links, attr.creates};
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        *hash = (*hash ^ numbers[i]) * 0x100000001b3u;
    }
    buffer_done(&data);
    return attr.creates;
}

/* Hashes the tree at `zxid`, or the current tree if `zxid` is 0. The hash covers both names of each register, the
 * directory /q, and the newest and the next sequential name in /q. */
static uint64_t hash_state(struct tree *tree, uint64_t zxid)
{
    uint64_t hash = 0;
    uint64_t creates = hash_node(tree, "/q", zxid, &hash);
    char path[32];

    for (uint64_t i = 0; i < 2; i++) {
        (void)snprintf(path, sizeof path, "/q/n-%010" PRIu64, creates - i);
        (void)hash_node(tree, path, zxid, &hash);
    }
    for (unsigned i = 0; i < 2 * SIM_CLIENTS; i++) {
        (void)snprintf(path, sizeof path, "/%c%u", i % 2 == 0 ? 'r' : 'l', i / 2);
        (void)hash_node(tree, path, zxid, &hash);
    }
    return hash;
}

void sim_history_check_step(struct sim_node *node)
{
    struct sim *sim = node->sim;
    struct tree *tree = node->replica->tree;
    uint64_t applied = tree_applied_index(tree);
    struct tree_history history;
    uint8_t key[8];

    if (applied % SAMPLE_EACH != 0 || !tree_history_next(tree, ROOT_INO, &history)) {
        return;
    }
    if (sim->known.saved_us == 0 && history.bytes != 0) {
        sim->known.saved_us = sim->now_us;
    }
    sim_only_one(sim, sim->known.digests, STATE_KEY + applied, hash_state(tree, 0),
                 "two states at one index");
    put_be64(key,
             STATE_KEY + history.since_zxid + sim_random(sim, applied + 1 - history.since_zxid));
    const struct omap_entry *known = omap_seek(sim->known.digests, key, sizeof key);
    CHECK(known != NULL);
    uint64_t zxid = get_be64(known->key) - STATE_KEY;
    if (hash_state(tree, zxid) != get_be64(known->value)) {
        sim_failed(sim, "the past has changed", node->id, zxid);
    }
}

void sim_history_check_end(struct sim_node *node)
{
    struct tree *tree = node->replica->tree;
    enum limit limit = limit_of(node->sim);
    const struct node_name unchanged = {.len = 5, .bytes = (const uint8_t *)"/none"};
    struct tree_history history;

    if (!tree_history_next(tree, ROOT_INO, &history)) {
        return; /* No client has turned the history on. */
    }
    bool has_dropped = history.since_zxid != tree_history_newest(tree, &history, unchanged);
    if (limit == LIMIT_MINUTE && has_dropped) {
        sim_failed(node->sim, "a change has expired too early", node->id, history.since_zxid);
    }
    uint64_t saved_us = node->sim->known.saved_us;
    bool is_due = saved_us != 0 && node->sim->now_us >= saved_us + DROPPED_WITHIN_US;
    if ((limit == LIMIT_SECOND && is_due && !has_dropped) || history.bytes > history.bytes_max) {
        sim_failed(node->sim, "a history keeps too much", node->id, history.bytes);
    }
}
