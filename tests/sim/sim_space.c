/* SPDX-License-Identifier: Apache-2.0
 *
 * The space on the disk of a simulated replica, in the seeds that give disks a size. The store's files grow with each
 * flush, and shrink only in a reclaim. Both take time. A flush that does not fit blocks the store.
 *
 * Checks (a violation calls sim_failed):
 *   1. No disk gets full, unless the scene fills it with other files.
 *   2. A replica drops its store only while a majority of the voters has the entries of that store.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "server/base/state.h"
#include "tests/sim/sim.h"

/* Parts of the disk, as the real store and log have them on a disk of 256 MiB. */
#define FLUSH_PART   32u
#define OVERLAY_PART 4u  /* with the memtables */
#define POLL_PART    64u /* applying pauses after so many rows, until the store is polled */
#define MARGIN_PART  128u
#define REOPEN_US    1000000u

static uint64_t total_of(const struct sim_node *node)
{
    return node->sim->rates.disk_bytes;
}

static uint64_t ballast_of(const struct sim_node *node)
{
    return node->sim->healing || omap_count(node->flushed) == 0 || node->space.lacks_store
               ? 0
               : node->sim->rates.ballast_bytes;
}

/* Returns the size of the rows that `old` lacks. `old` may be NULL. */
static uint64_t bytes_of(const struct omap *rows, const struct omap *old)
{
    uint64_t bytes = 0;

    for (const struct omap_entry *row = omap_seek(rows, NULL, 0); row != NULL;
         row = omap_next(rows, row)) {
        const struct omap_entry *same = old != NULL ? omap_get(old, row->key, row->key_len) : NULL;
        if (same == NULL ||
            omap_compare(row->value, row->value_len, same->value, same->value_len) != 0) {
            bytes += row->key_len + row->value_len;
        }
    }
    return bytes;
}

/* ---- measuring ---- */

static uint64_t used_bytes(const struct sim_node *node)
{
    return (node->sim->healing ? 0 : node->space.other_bytes) + node->space.files_bytes +
           ballast_of(node) + log_bytes(node->log) + node->space.reserve_bytes;
}

uint64_t sim_space_free(const struct sim_node *node)
{
    return total_of(node) - MIN(total_of(node), used_bytes(node));
}

bool sim_space_is_low(const struct sim_node *node)
{
    return total_of(node) != 0 && sim_space_free(node) < total_of(node) / LOG_SPACE_PART;
}

void sim_space_use(void *context, struct disk_use *out)
{
    const struct sim_node *node = context;
    const struct sim_space_run *run = &node->space.run;
    uint64_t store = node->space.files_bytes + ballast_of(node);

    if (total_of(node) == 0) {
        *out = (struct disk_use){.is_damaged = node->bits.is_found};
        return;
    }
    *out = (struct disk_use){
        .total = total_of(node),
        .free = sim_space_free(node),
        .unflushed = run->active_bytes + run->flushing_bytes,
        .blobs = store,
        .store = store,
        .log = log_bytes(node->log),
        .is_blocked = run->needed != 0,
        .needed = run->needed,
        .is_damaged = node->bits.is_found,
        .is_writing = run->flushing != NULL,
        .is_reclaiming = run->is_reclaiming,
        .found_live = run->found_live,
        .expected_live = run->expected_live,
    };
    out->usable = out->free + out->store + out->log;
}

static void note_full(struct sim_node *node)
{
    sim_trace(node->sim, "the disk of node %" PRIu64 " is full", node->id);
    if (!node->sim->scene.may_fill) {
        sim_failed(node->sim, "clients have filled a disk", node->id, node->space.files_bytes);
    }
}

bool sim_space_fits_log(struct sim_node *node, uint64_t bytes)
{
    if (total_of(node) != 0 && bytes > sim_space_free(node)) {
        note_full(node);
        node->space.reserve_bytes = 0;
    }
    return total_of(node) == 0 || bytes <= sim_space_free(node);
}

/* ---- flushing and reclaiming ---- */

struct work {
    struct sim_node *node;
    uint64_t life;
    void (*end)(struct sim_node *node);
};

static void work_ends(struct sim *sim, void *arg)
{
    struct work *work = arg;

    (void)sim;
    if (!sim_node_awake(work->node, work_ends, arg)) {
        return;
    }
    if (work->node->up && work->node->life == work->life) {
        work->end(work->node);
        sim_node_soon(work->node);
    }
    free(work);
}

static void work_begin(struct sim_node *node, void (*end)(struct sim_node *node))
{
    struct sim *sim = node->sim;
    struct work *work = sim_new(sizeof *work);
    uint64_t faults_us = sim->healing ? 0 : sim->faults_until_us - sim->now_us;

    *work = (struct work){.node = node, .life = node->life, .end = end};
    sim_at(sim, sim->now_us + 1000 + sim_random(sim, 20000) + MIN(node->space.work_us, faults_us),
           work_ends, work);
}

static void flush_begin(struct sim_node *node)
{
    struct sim_space_run *run = &node->space.run;

    sim_store_copy(&run->flushing, node->rows);
    run->flushing_bytes += run->active_bytes;
    run->active_bytes = 0;
}

static void flush_end(struct sim_node *node)
{
    struct sim_space_run *run = &node->space.run;

    if (run->flushing == NULL) {
        return; /* A checkpoint has overtaken this flush. */
    }
    uint64_t bytes = bytes_of(run->flushing, node->flushed);
    sim_trace(node->sim, "node %" PRIu64 " flushes %" PRIu64 " bytes, and has %" PRIu64 " free",
              node->id, bytes, sim_space_free(node));
    if (bytes > sim_space_free(node)) {
        note_full(node);
        run->needed = MIN(bytes, total_of(node) / FLUSH_PART) + total_of(node) / MARGIN_PART;
        run->is_reclaiming = false;
        omap_free(run->flushing);
    } else {
        node->space.files_bytes += bytes;
        run->flushing_bytes = 0;
        omap_free(node->flushed);
        node->flushed = run->flushing;
    }
    run->flushing = NULL;
}

void sim_space_poll(void *context, uint64_t now_ms, uint64_t log_bytes)
{
    struct sim_node *node = context;
    struct sim_space_run *run = &node->space.run;

    (void)now_ms;
    run->unpolled_bytes = 0;
    if (total_of(node) != 0 && sim_space_free(node) >= 2 * total_of(node) / LOG_SPACE_PART) {
        node->space.reserve_bytes = total_of(node) / LOG_SPACE_PART;
    }
    if (total_of(node) != 0 && run->flushing == NULL && !run->is_reclaiming && run->needed == 0 &&
        log_bytes - run->flushed_log_bytes >= MIN(total_of(node) / FLUSH_PART, 128 * KIB)) {
        run->flushed_log_bytes = log_bytes;
        flush_begin(node);
        work_begin(node, flush_end);
    }
}

static void reclaim_end(struct sim_node *node)
{
    struct sim_space_run *run = &node->space.run;

    flush_end(node);
    if (run->is_reclaiming) {
        sim_space_replaced(node);
        run->is_reclaiming = false;
        run->found_live = node->space.files_bytes + ballast_of(node);
        run->expected_live = run->reclaim.expected_live;
    }
}

bool sim_space_reclaim(void *context, const struct reclaim_request *request)
{
    struct sim_node *node = context;
    struct sim_space_run *run = &node->space.run;

    if (run->flushing != NULL) {
        return false;
    }
    run->is_reclaiming = true;
    run->reclaim = *request;
    flush_begin(node);
    work_begin(node, reclaim_end);
    return true;
}

uint64_t sim_space_checkpoint(struct sim_node *node)
{
    if (total_of(node) == 0) {
        return 1;
    }
    if (node->space.run.needed == 0) {
        flush_begin(node);
        flush_end(node);
    }
    return node->space.run.needed == 0 ? node->space.files_bytes + ballast_of(node) : 0;
}

void sim_space_replaced(struct sim_node *node)
{
    node->space.files_bytes = total_of(node) != 0 ? bytes_of(node->flushed, NULL) : 0;
}

void sim_space_note_rows(struct sim_node *node, uint64_t bytes)
{
    node->space.run.active_bytes += bytes;
    node->space.run.unpolled_bytes += bytes;
}

bool sim_space_is_full(const struct sim_node *node)
{
    const struct sim_space_run *run = &node->space.run;
    uint64_t total = total_of(node);

    return total != 0 && (run->unpolled_bytes > total / POLL_PART ||
                          (run->flushing_bytes != 0 && run->active_bytes > total / OVERLAY_PART));
}

/* ---- starting anew ---- */

void sim_space_reopen(void *context)
{
    struct sim_node *node = context;
    struct sim_space_run *run = &node->space.run;

    if (!run->must_restart && node->sim->now_us >= run->started_us + REOPEN_US) {
        sim_trace(node->sim, "node %" PRIu64 " reopens its store", node->id);
        run->must_restart = true;
        node->space.reopens++;
    }
}

/* True if the member has a store, and has had the entries up to `index`. In a scene it must be up too; elsewhere it may
 * have crashed a moment ago. */
static bool keeps(const struct sim_node *node, uint64_t index)
{
    return !node->space.lacks_store && node->durable.count >= index &&
           (node->up || node->sim->scene.script == NULL);
}

void sim_space_drop(void *context)
{
    struct sim_node *node = context;
    struct sim *sim = node->sim;
    const struct raft_members *members = raft_members(node->replica->raft);
    size_t keepers = 0;

    sim_trace(sim, "node %" PRIu64 " drops its store", node->id);
    for (size_t i = 0; i < members->count; i++) {
        const struct sim_node *other = &sim->node[members->member[i].id - 1];
        keepers +=
            members->member[i].voter && other != node && keeps(other, node->replica->applied_index);
    }
    if (keepers <= raft_members_voters(members) / 2) {
        sim_failed(sim, "a store is dropped that a majority needs", node->id, keepers);
    }
    node->space.run.must_restart = true;
    node->space.run.must_drop = true;
}

void sim_space_start(struct sim_node *node)
{
    node->space.run = (struct sim_space_run){.started_us = node->sim->now_us};
    /* The log copies its last segment. */
    if (sim_space_is_low(node)) {
        node->space.reserve_bytes = 0;
    }
}

void sim_space_crash(struct sim_node *node)
{
    if (node->space.run.must_drop) {
        sim_store_wipe(node);
        node->space.lacks_store = true;
    }
    omap_free(node->space.run.flushing);
    node->space.run = (struct sim_space_run){.flushing = NULL};
}
