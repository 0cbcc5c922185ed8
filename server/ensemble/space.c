/* SPDX-License-Identifier: Apache-2.0
 *
 * A replica divides the part of its disk that other files leave:
 *
 *     | tree and histories | room | copy of the tables | headroom: log, garbage, free |
 *     |<------- capacity -------->|
 *
 * Two rules keep the disk from filling up.
 *   1. The tree must stay within the capacity, or writes are refused. The capacity does not depend on garbage or on the
 *      length of the log, so it is steady. Replicas report it to each other, and each compares it with its own tree.
 *      Removed files that are kept for readers borrow the room, and must go when the tree needs it.
 *   2. Garbage and log can grow faster than they are removed. If they leave less than half of the headroom free, the
 *      replica is "short". It then frees all that it can, and writes wait.
 */
#include "server/ensemble/space.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/logging.h"
#include "server/ensemble/members.h"
#include "server/ensemble/reports.h"
#include "server/ensemble/upkeep.h"
#include "server/tree/nodes/history.h"
#include "server/tree/tree_space.h"

/* Parts of the headroom. */
#define SHORT_PART 2u  /* with less free space, the replica is short */
#define SPARE_PART 4u  /* lies between being short and being low (LOG_SPACE_PART) */
#define SMALL_PART 16u /* the least log that is kept, and the least garbage that is reclaimed */

/* A disk is the replica's own if other files take less than this part of it. */
#define OTHER_FILES_PART 4u
/* One compaction rewrites at most about this much (max_compaction_bytes of RocksDB). */
#define TABLES_COPY_BYTES_MAX (2048ull * MIB)
/* The live rows may exceed their estimate by this part. */
#define LIVE_ERROR_PART 3u
/* Less room counts as none, so that the ensemble does not hover between full and not full. */
#define ROOM_BYTES_MIN (64u * KIB)
/* Writes wait at most this long for a short replica, and are refused after that. The time is well below a lease. */
#define WAIT_MS_MAX   4000u
#define SHORT_TURN_MS 20u /* interval of the checks while a replica is short */
/* The pause after a reclaim: at least this long, and PAUSE_FACTOR times as long as the reclaim took. */
#define PAUSE_MS     2000u
#define PAUSE_FACTOR 4u

static uint64_t less(uint64_t bytes, uint64_t part)
{
    return bytes > part ? bytes - part : 0;
}

static uint64_t headroom(const struct space *space)
{
    return disk_headroom(space->use.total);
}

static uint64_t tables_copy(const struct space *space)
{
    return MIN(space->use.tables, TABLES_COPY_BYTES_MAX);
}

/* ---- the size of the tree ---- */

/* Returns the size that capacities are compared with. It is the same on all replicas, as far as they have applied. */
static uint64_t tree_bytes(const struct replica *replica)
{
    const struct tree *tree = replica->tree;

    return tree_data_bytes(tree) + tree_node_count(tree) * SPACE_NODE_BYTES +
           tree_staged(tree).part_bytes + tree_staged(tree).chunk_bytes +
           tree_histories_bytes(tree);
}

/* Returns what the store needs beyond `expected`, for long names, attributes and indexes. The last reclaim measured
 * that. It is taken to shrink with the tree; if that is wrong, the supposed garbage causes a new measurement. */
static uint64_t overhead(const struct disk_use *use, uint64_t expected)
{
    uint64_t bytes = less(use->found_live, use->expected_live);

    return expected >= use->expected_live
               ? bytes
               : (uint64_t)((double)bytes * (double)expected / (double)use->expected_live);
}

/* Returns the room that a capacity leaves. Staged data is written once more when its file is finished. The headroom
 * covers that, except for a large file on a small disk. */
static uint64_t room_in(const struct replica *replica, uint64_t capacity)
{
    uint64_t copy =
        less(tree_staged(replica->tree).part_bytes, headroom(&replica->space) / SPARE_PART);
    uint64_t room = less(capacity, tree_bytes(replica) + copy);

    return room < ROOM_BYTES_MIN ? 0 : room;
}

/* Returns the room on this replica's disk that removed files leave to the log and to garbage. */
static uint64_t unused_room(const struct replica *replica)
{
    return less(room_in(replica, replica->space.report.capacity), replica->space.removed_bytes);
}

uint64_t space_removed_bytes_max(const struct replica *replica)
{
    const struct space *space = &replica->space;

    return space->use.total == 0
               ? SPACE_UNLIMITED
               : room_in(replica, space->report.capacity) + headroom(space) / SMALL_PART;
}

/* ---- the ensemble ---- */

/* Returns what replica `id` says about its disk, or NULL if it is unreachable. */
static const struct space_report *report_of(const struct replica *replica, uint64_t id)
{
    const struct peer *peer = peers_find(replica->peers, id);

    if (id == replica->identity.id) {
        return &replica->space.report;
    }
    return peer != NULL && upkeep_has_report(replica, peer) ? &peer->space : NULL;
}

static int compare_descending(const void *a, const void *b)
{
    uint64_t left = *(const uint64_t *)a;
    uint64_t right = *(const uint64_t *)b;

    return (left < right) - (left > right);
}

/* The tree must fit on a majority of the voters, so that other files on one disk do not stop the ensemble. It must also
 * fit on each disk that is a voter's own: if that one filled up, nobody could free space on it. */
static void follow_voters(struct replica *replica)
{
    const struct raft_members *members = members_now(replica);
    struct space *space = &replica->space;
    uint64_t capacities[MEMBERS_MAX];
    size_t count = 0;
    size_t voters = 0;

    space->capacity = SPACE_UNLIMITED;
    space->must_wait = false;
    for (size_t i = 0; i < members->count; i++) {
        const struct raft_member *member = &members->member[i];
        const struct space_report *report = report_of(replica, member->id);
        voters += member->voter ? 1 : 0;
        if (!member->voter || report == NULL) {
            continue;
        }
        capacities[count] = report->capacity != 0 ? report->capacity : SPACE_UNLIMITED;
        if (report->is_own_disk) {
            space->capacity = MIN(space->capacity, capacities[count]);
        }
        space->must_wait = space->must_wait || report->wants_pause;
        count++;
    }
    if (count > voters / 2) {
        qsort(capacities, count, sizeof capacities[0], compare_descending);
        space->capacity = MIN(space->capacity, capacities[voters / 2]);
    }
}

uint64_t space_room(const struct replica *replica)
{
    uint64_t capacity = replica->space.capacity;

    return capacity == 0 || capacity == SPACE_UNLIMITED ? SPACE_UNLIMITED
                                                        : room_in(replica, capacity);
}

bool space_is_nearly_used(const struct replica *replica, uint64_t id)
{
    const struct space_report *report = report_of(replica, id);

    return report != NULL && report->capacity != 0 &&
           room_in(replica, report->capacity) <= report->capacity / SMALL_PART;
}

bool space_must_wait(const struct replica *replica)
{
    return replica->space.must_wait;
}

/* ---- this replica ---- */

bool space_is_short(const struct replica *replica)
{
    return replica->space.short_ms != 0;
}

static uint64_t short_for_ms(const struct replica *replica)
{
    return space_is_short(replica) ? replica->now_ms - replica->space.short_ms : 0;
}

static void measure(struct replica *replica, uint64_t expected)
{
    struct space *space = &replica->space;
    const struct disk_use *use = &space->use;
    uint64_t promised = use->unflushed + tables_copy(space) + tree_staged(replica->tree).part_bytes;

    /* The holes of sparse files take no space, so the rows can also be smaller than expected. */
    space->live =
        MIN(expected + overhead(use, expected), use->tables + use->blobs + use->unflushed);
    uint64_t needed = space->live + tables_copy(space) + headroom(space);
    uint64_t capacity = less(use->usable + expected, needed);
    /* If other files have taken the headroom, freeing our own space is not enough. */
    bool can_recover = use->usable + headroom(space) / SPARE_PART > needed;

    if (!can_recover || less(use->free, promised) >= headroom(space) / SHORT_PART) {
        space->short_ms = 0;
    } else if (!space_is_short(replica)) {
        space->short_ms = MAX(replica->now_ms, 1);
    }

    bool is_low = upkeep_is_low(replica, replica->identity.id);
    bool has_failed = short_for_ms(replica) >= WAIT_MS_MAX;
    const struct space_report report = {
        /* A replica that has fallen behind may have a hanging disk, which must not stop the others. */
        .capacity = has_failed && replica->serving ? 1 : MAX(capacity, 1),
        .is_own_disk = !is_low && less(use->total, use->usable) < use->total / OTHER_FILES_PART,
        .wants_pause = space_is_short(replica) && !has_failed,
    };
    if (report.wants_pause != space->report.wants_pause ||
        report.is_own_disk != space->report.is_own_disk ||
        (report.capacity == 1) != (space->report.capacity == 1)) {
        reports_send_soon(replica);
    }
    space->report = report;
}

/* Asks the store to reclaim when garbage has reached half of the tree, or half of the room. Without room, any change
 * may have freed some, also one that the size of the tree does not show. */
static void reclaim_if_due(struct replica *replica, uint64_t expected)
{
    struct space *space = &replica->space;
    const struct disk_use *use = &space->use;
    uint64_t room = unused_room(replica);
    uint64_t garbage_max = MAX(MIN(space->live, room) / 2, headroom(space) / SMALL_PART);
    bool has_changed =
        space->reclaimed_index != replica->applied_index || space->reclaimed_bytes != expected;

    if (use->is_reclaiming) {
        uint64_t took_ms = replica->now_ms - space->reclaim_ms;
        space->reclaim_due_ms = replica->now_ms + MAX(PAUSE_MS, PAUSE_FACTOR * took_ms);
        return;
    }
    bool is_wanted = less(use->store + use->unflushed, space->live) > garbage_max ||
                     (has_changed && (room == 0 || space_is_short(replica)));
    bool is_time =
        replica->now_ms >= space->reclaim_due_ms || (space->report.wants_pause && has_changed);
    /* A compaction that fails for lack of space takes the last space from the log, and RocksDB then refuses writes until
     * the disk has more. `live` is only an estimate, so it gets a margin. */
    uint64_t copy = MIN(tables_copy(space), space->live + space->live / LIVE_ERROR_PART);
    bool fits = use->free > copy + use->unflushed + ROOM_BYTES_MIN;
    const struct reclaim_request request = {.expected_live = expected,
                                            .garbage_max = garbage_max / 2};
    if (is_wanted && is_time && fits && replica->env.reclaim(replica->env.context, &request)) {
        space->reclaim_ms = replica->now_ms;
        space->reclaim_due_ms = replica->now_ms + PAUSE_MS;
        space->reclaimed_index = replica->applied_index;
        space->reclaimed_bytes = expected;
    }
}

static void log_room(struct replica *replica)
{
    bool is_full = space_room(replica) == 0;

    if (is_full && !replica->space.was_full) {
        log_warn("replica", "tree_fills_disks",
                 "tree_bytes=%" PRIu64 " action=\"refuses writes that need space; remove files or "
                 "histories, or enlarge the disks\"",
                 tree_bytes(replica));
    }
    /* The next warning needs real room in between, not just a few bytes. */
    replica->space.was_full =
        is_full || (replica->space.was_full && space_room(replica) < headroom(&replica->space));
}

uint64_t space_turn(struct replica *replica, uint64_t removed_bytes)
{
    struct space *space = &replica->space;

    replica->env.disk_use(replica->env.context, &space->use);
    space->removed_bytes = removed_bytes;
    if (space->use.total != 0) {
        uint64_t expected = tree_bytes(replica) + removed_bytes;
        measure(replica, expected);
        reclaim_if_due(replica, expected);
    }
    follow_voters(replica);
    log_room(replica);
    return space->report.wants_pause ? replica->now_ms + SHORT_TURN_MS : UINT64_MAX;
}

/* ---- the log ---- */

/* The log is shortened as the room runs out. A follower that then lacks entries needs a snapshot, for which its disk
 * has no space either. So the leader keeps the entries of active followers, and lets the writers wait for a while. */
uint64_t space_log_start(const struct replica *replica)
{
    const struct space *space = &replica->space;
    const struct replica_env *env = &replica->env;
    uint64_t oldest = env->log_index_of_bytes(env->context, replica->options.log_keep_bytes);
    struct raft_status raft;

    if (space->use.total == 0) {
        return oldest;
    }
    uint64_t keep = less(unused_room(replica), headroom(space));
    keep = MIN(MAX(keep, headroom(space) / SMALL_PART), replica->options.log_keep_bytes);
    uint64_t index = env->log_index_of_bytes(env->context, keep);
    replica_raft_status(replica, &raft);
    for (size_t i = 0; i < raft.peer_count && short_for_ms(replica) < WAIT_MS_MAX / 2; i++) {
        const struct raft_peer_status *peer = &raft.peer[i];
        if (peer->active && peer->match_index + 1 >= oldest) {
            index = MIN(index, peer->match_index + 1);
        }
    }
    return index;
}

struct space_parts space_parts(const struct replica *replica)
{
    const struct space *space = &replica->space;
    uint64_t history = tree_histories_bytes(replica->tree);
    uint64_t in_use = less(space->live, space->removed_bytes);

    return (struct space_parts){
        .tree = less(in_use, history),
        .history = history,
        .log = space->use.log,
        .garbage = less(space->use.store, in_use),
        .writable = upkeep_refuses_growth(replica) ? 0 : MIN(space_room(replica), space->use.total),
    };
}
