/* SPDX-License-Identifier: Apache-2.0
 *
 * The in-memory store of a simulated replica. It holds two sets of rows: those that the tree sees, and those that
 * survive a crash. The surviving rows are a consistent older state, as in RocksDB without its write-ahead log.
 */
#include <string.h>

#include "common/base/check.h"
#include "tests/lib/kv_memory.h"
#include "tests/sim/sim.h"

static bool get(void *context, const void *key, size_t key_len, struct buffer *out)
{
    struct sim_node *node = context;
    if (sim_bits_read_fails(node, key, key_len)) {
        buffer_clear(out);
        return false;
    }
    return node->kv.get(node->kv.context, key, key_len, out);
}

static bool get_durable(void *context, const void *key, size_t key_len, struct buffer *out)
{
    const struct sim_node *node = context;
    struct kv flushed = kv_memory(node->flushed);
    return flushed.get(flushed.context, key, key_len, out);
}

/* ---- planted bugs ---- */

static const uint8_t state_key[] = {'M', 's'};
#define STATE_TERM 9u /* offset of the term in the state row (server/tree/tree.c) */

/* PLANT_DEDUP_DROPPED: an entry of a new term drops all stored answers. */
static void drop_answers(struct sim_node *node)
{
    const struct omap_entry *entry = omap_seek(node->rows, "W", 1);
    while (entry != NULL && entry->key[0] == 'W') {
        const struct omap_entry *next = omap_next(node->rows, entry);
        omap_remove(node->rows, entry->key, entry->key_len);
        entry = next;
    }
}

/* Runs just before the state row is put, which is the last write of every entry. */
static void state_changes(struct sim_node *node, const uint8_t *row)
{
    const struct omap_entry *before = omap_get(node->rows, state_key, sizeof state_key);
    if (before == NULL) {
        return;
    }
    buffer_clear(&node->state_before);
    buffer_append(&node->state_before, before->value, before->value_len);
    if (node->sim->plant == PLANT_DEDUP_DROPPED &&
        get_be64(before->value + STATE_TERM) != get_be64(row + STATE_TERM)) {
        drop_answers(node);
    }
}

/* Implements PLANT_INDEX_APART: flushes the rows, but leaves the old applied index among them. */
static void flush_apart(struct sim_node *node)
{
    struct buffer state = {0};
    const struct omap_entry *entry = omap_get(node->flushed, state_key, sizeof state_key);
    if (entry == NULL) {
        sim_store_copy(&node->flushed, node->rows);
        return;
    }
    buffer_append(&state, entry->value, entry->value_len);
    sim_store_copy(&node->flushed, node->rows);
    omap_put(node->flushed, state_key, sizeof state_key, state.data, state.len);
    buffer_done(&state);
}

uint64_t sim_store_tear(struct sim_node *node, struct omap *rows)
{
    const struct buffer *state = &node->state_before;
    if (node->sim->plant != PLANT_SNAPSHOT_TWICE || state->len == 0) {
        return 0;
    }
    omap_put(rows, state_key, sizeof state_key, state->data, state->len);
    return 1;
}

/* ---- rows ---- */

static void put(void *context, const void *key, size_t key_len, const void *value, size_t value_len)
{
    struct sim_node *node = context;
    if (key_len == sizeof state_key && memcmp(key, state_key, key_len) == 0) {
        state_changes(node, value);
    }
    sim_space_note_rows(node, key_len + value_len);
    node->kv.put(node->kv.context, key, key_len, value, value_len);
}

static void remove_row(void *context, const void *key, size_t key_len)
{
    const struct sim_node *node = context;
    node->kv.remove(node->kv.context, key, key_len);
}

static void take(void *context, struct omap *rows)
{
    struct sim_node *node = context;
    sim_space_note_rows(node, omap_bytes(rows));
    node->kv.take(node->kv.context, rows);
}

struct visit {
    struct sim_node *node;
    bool (*each)(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                 size_t value_len);
    void *arg;
};

static bool visit_row(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                      size_t value_len)
{
    const struct visit *visit = arg;
    return !sim_bits_read_fails(visit->node, key, key_len) &&
           visit->each(visit->arg, key, key_len, value, value_len);
}

static void scan(void *context, const void *from, size_t from_len, size_t prefix_len,
                 bool (*each)(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                              size_t value_len),
                 void *arg)
{
    struct sim_node *node = context;
    struct visit visit = {.node = node, .each = each, .arg = arg};
    node->kv.scan(node->kv.context, from, from_len, prefix_len, visit_row, &visit);
}

static void give_up(void *context)
{
    const struct sim_node *node = context;
    sim_failed(node->sim, "a replica stops at a bad row that no entry needs", node->id, 0);
}

/* Reports some rows as not cached, so that their reads finish later. */
static bool is_cached(void *context, const void *key, size_t key_len, size_t prefix_len)
{
    const struct sim_node *node = context;
    (void)key;
    (void)key_len;
    (void)prefix_len;
    return sim_random(node->sim, 16) != 0;
}

struct kv sim_store_kv(struct sim_node *node)
{
    static const bool has_cold_rows = true;
    node->kv = kv_memory(node->rows);
    return (struct kv){.context = node,
                       .has_failed = &node->bits.has_failed,
                       .give_up = give_up,
                       .get = get,
                       .get_durable = get_durable,
                       .has_cold_rows = &has_cold_rows,
                       .is_cached = is_cached,
                       .put = put,
                       .remove = remove_row,
                       .take = take,
                       .scan = scan};
}

bool sim_store_is_full(void *context)
{
    const struct sim_node *node = context;
    return node->sim->now_us < node->full_until_us || sim_space_is_full(node);
}

void sim_store_copy(struct omap **to, const struct omap *from)
{
    omap_free(*to);
    *to = omap_new();
    CHECK(*to != NULL);
    const struct omap_entry *entry = omap_seek(from, NULL, 0);
    for (; entry != NULL; entry = omap_next(from, entry)) {
        omap_put(*to, entry->key, entry->key_len, entry->value, entry->value_len);
    }
}

void sim_store_flush(struct sim_node *node)
{
    if (node->sim->plant == PLANT_INDEX_APART) {
        flush_apart(node);
    } else {
        sim_store_copy(&node->flushed, node->rows);
    }
}

void sim_store_crash(struct sim_node *node)
{
    buffer_clear(&node->state_before);
    sim_store_copy(&node->rows, node->flushed);
}

void sim_store_wipe(struct sim_node *node)
{
    omap_free(node->flushed);
    node->flushed = omap_new();
    CHECK(node->flushed != NULL);
    node->bits = (struct sim_bits){.has_bad_row = false};
    node->space.lacks_store = false;
    sim_space_replaced(node);
    sim_store_copy(&node->rows, node->flushed);
}
