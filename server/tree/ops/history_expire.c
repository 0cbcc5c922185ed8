/* SPDX-License-Identifier: Apache-2.0
 *
 * Drops the oldest entries of a history when they are too old or the history is too large. If a log entry makes a
 * history too large, one batch is dropped immediately. All other batches are dropped by ExpireOps, which the leader
 * proposes.
 *
 * Time is measured by the age of the ensemble (update/reap.c), so that a wrong clock drops nothing. But ordinary log
 * entries do not carry the age. So from time to time an ExpireOp writes a "tick", a row that pairs the current age with
 * the newest zxid. When the tick is keep_ms old, all entries up to its zxid expire. Entries therefore never expire
 * early, and expire late by at most the time between two ticks.
 *
 * Invariant: every state from since_zxid on can be read completely. The rows saved by an entry are needed to read the
 * states before that entry. So since_zxid is raised to the entry's zxid before any of its rows is removed.
 */
#include "server/tree/ops/history_expire.h"
#include "common/base/plant.h"
#include "server/tree/nodes/data.h"
#include "server/tree/nodes/history_journal_row.h"
#include "server/tree/ops/operation.h"
#include "server/tree/rollout/pin.h"
#include "server/tree/update/reap.h"

#define TICKS       256u /* number of ticks written per keep_ms of a history */
#define BATCH_ROWS  512u /* approximate number of rows that one log entry removes */
#define BATCH_PARTS 128u /* maximum number of journal rows in one batch */
#define BATCH_BYTES (256u * KIB)
/* When a history exceeds its size limit, it is shrunk to 63/64 of the limit. Otherwise it would be full again at
 * once. */
#define SLACK_DIVISOR 64u

/* ---- the journal ---- */

/* The first rows of a journal, each as its key, be32(length) and its value. */
struct batch {
    struct buffer rows;
    size_t count;
};

#define JOURNAL_KEY_BYTES (JOURNAL_PREFIX_BYTES + 8u + 4u)

static bool gather(void *arg, const struct row *row)
{
    struct batch *batch = arg;

    CHECK_OP(row->key_len, ==, JOURNAL_KEY_BYTES);
    append(&batch->rows, row->key, row->key_len);
    append_number(&batch->rows, row->value_len, 4);
    append(&batch->rows, row->value, row->value_len);
    return ++batch->count < 2 || (batch->count < BATCH_PARTS && batch->rows.len < BATCH_BYTES);
}

/* Removes a row of the journal and the rows that it lists. Returns the number of rows removed. */
static size_t drop_part(struct tree *tree, struct history *history, struct journal_part *part)
{
    struct row_key key = journal_key(history->state.ino, part->zxid, part->number);
    size_t count = 1;

    if (PLANT(HORIZON_STAYS, false, part->zxid > history->state.since_zxid)) {
        history->state.since_zxid = part->zxid;
        history->state.since_ns = part->time_ns;
    }
    history->due_zxid = MAX(history->due_zxid, part->zxid);
    CHECK_OP(history->state.bytes, >=, part->bytes);
    history->state.bytes -= part->bytes;
    row_remove(tree, key);
    for (; journal_next_key(part, &key); count++) {
        if (key.bytes[0] == PAST_DATA_ROW) {
            count += removed_release(tree, get_be64(key.name.bytes));
        } else {
            row_remove(tree, key);
        }
    }
    return count;
}

static bool has_expired(const struct history *history)
{
    return history->oldest_zxid != 0 && (history->oldest_zxid <= history->due_zxid ||
                                         history->state.bytes > history->state.bytes_max);
}

uint64_t expire_bytes_kept(const struct history *history)
{
    return history->state.bytes_max - history->state.bytes_max / SLACK_DIVISOR;
}

void expire_batch(const struct apply *apply, struct history *history)
{
    struct tree *tree = apply->tree;
    uint64_t bytes_max = history->state.bytes_max;
    struct batch batch = {.count = 0};
    size_t rows = 0;

    if (!has_expired(history)) {
        return;
    }
    bytes_max = history->state.bytes > bytes_max ? expire_bytes_kept(history) : bytes_max;
    /* RocksDB is slow at skipping tombstones, so the scan begins at the oldest remaining row. */
    row_scan(tree, journal_key(history->state.ino, history->oldest_zxid, 0), JOURNAL_PREFIX_BYTES,
             gather, &batch);
    for (size_t at = 0; at < batch.rows.len && rows < BATCH_ROWS;) {
        const uint8_t *key = batch.rows.data + at;
        size_t len = get_be32(key + JOURNAL_KEY_BYTES);
        struct journal_part part = journal_part_of(key, key + JOURNAL_KEY_BYTES + 4, len);
        history->oldest_zxid = part.zxid;
        if (part.zxid > history->due_zxid && history->state.bytes <= bytes_max) {
            break;
        }
        rows += drop_part(tree, history, &part);
        at += JOURNAL_KEY_BYTES + 4 + len;
    }
    if (history->state.bytes == 0) {
        history->oldest_zxid = 0;
    }
    apply->out->expired_rows += rows;
    buffer_done(&batch.rows);
}

/* ---- ticks ---- */

static struct row_key tick_key(const struct history *history, uint64_t age_ms)
{
    return key_of_journal(history->state.ino, 't', age_ms);
}

struct tick {
    uint64_t age_ms; /* NO_TICK if no tick was found */
    uint64_t zxid;
};

static bool take_tick(void *arg, const struct row *row)
{
    CHECK(row->key_len == JOURNAL_PREFIX_BYTES + 8 && row->value_len == 8);
    *(struct tick *)arg =
        (struct tick){get_be64(row->key + JOURNAL_PREFIX_BYTES), get_be64(row->value)};
    return false;
}

static bool is_tick_due(const struct history *history, uint64_t age_ms)
{
    return history->oldest_tick_ms != NO_TICK &&
           (!history->state.is_on || age_ms >= history->oldest_tick_ms + history->state.keep_ms);
}

static bool needs_tick(const struct history *history, uint64_t age_ms)
{
    return history->state.is_on && history->newest_zxid > history->tick_zxid &&
           age_ms >= history->tick_ms + history->state.keep_ms / TICKS;
}

/* Removes the ticks that are old enough. The journal entries up to a removed tick are marked as expired. */
static void expire_ticks(struct tree *tree, struct history *history, uint64_t age_ms)
{
    for (size_t count = 0; count < TICKS && history->oldest_tick_ms != NO_TICK; count++) {
        struct tick tick = {.age_ms = NO_TICK};
        row_scan(tree, tick_key(history, history->oldest_tick_ms), JOURNAL_PREFIX_BYTES, take_tick,
                 &tick);
        history->oldest_tick_ms = tick.age_ms;
        if (!is_tick_due(history, age_ms)) {
            return;
        }
        row_remove(tree, tick_key(history, tick.age_ms));
        history->due_zxid = MAX(history->due_zxid, tick.zxid);
    }
}

static void add_tick(struct tree *tree, struct history *history, uint64_t age_ms)
{
    row_put_number(tree, tick_key(history, age_ms), history->newest_zxid);
    history->tick_zxid = history->newest_zxid;
    history->tick_ms = age_ms;
    history->oldest_tick_ms = history->oldest_tick_ms != NO_TICK ? history->oldest_tick_ms : age_ms;
}

/* ---- the operation ---- */

bool expire_is_valid(const void *message)
{
    const Wire__ExpireOp *op = message;

    return op->age_ms <= INT64_MAX;
}

enum err tree_expire(struct apply *apply, const void *message)
{
    const Wire__ExpireOp *op = message;
    struct tree *tree = apply->tree;
    struct history *history = history_get(tree, op->ino);
    uint64_t age_ms = age_raise(tree, op->age_ms);

    if (history == NULL) {
        return ERR_OK;
    }
    if (history->drops_reports != 0 && reports_drop(tree, op->ino)) {
        history->drops_reports = 0;
    }
    expire_ticks(tree, history, age_ms);
    if (needs_tick(history, age_ms)) {
        add_tick(tree, history, age_ms);
    }
    if (PLANT(EXPIRY_BY_DATE,
              apply->now_ns / 1000000 >
                  history->state.since_ns / 1000000 + (int64_t)history->state.keep_ms,
              false)) {
        history->due_zxid = history->newest_zxid;
    }
    expire_batch(apply, history);
    history_store(tree, history);
    return ERR_OK;
}

bool tree_history_due(struct tree *tree, uint64_t ino, uint64_t age_ms, uint64_t *out_ino)
{
    const struct histories *all = &tree->histories;
    bool is_age_due = all->count != 0 && age_is_due(tree, age_ms);
    bool is_found = false;

    for (size_t i = 0; i < all->count; i++) {
        const struct history *history = &all->settings[i];
        bool is_due = has_expired(history) || is_tick_due(history, age_ms) ||
                      needs_tick(history, age_ms) || history->is_removed ||
                      history->drops_reports != 0 ||
                      (is_age_due && history->oldest_tick_ms != NO_TICK);
        if (is_due && (!is_found || (*out_ino < ino && history->state.ino >= ino))) {
            *out_ino = history->state.ino;
            is_found = true;
        }
    }
    return is_found;
}
