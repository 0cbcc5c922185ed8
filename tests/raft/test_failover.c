/* SPDX-License-Identifier: Apache-2.0
 *
 * Measures how long an ensemble is without a leader after the leader is killed. The kill breaks the leader's
 * connections. A message takes up to 1 ms, and a disk sync up to 5 ms.
 */
#include <inttypes.h>

#include "tests/lib/raft_ensemble.h"
#include "tests/lib/rounds.h"
#include "tests/lib/test.h"

#define SEEDS      100u
#define SYNC_MS    5u
#define CLOSED_MS  3u
#define MS_MAX     5000u
#define MEDIAN_MAX 50u
#define P95_MAX    100u

/* Advances time by a millisecond: messages in the network arrive, and disks finish at random. */
static void millisecond(struct ensemble *e, uint64_t *sync_at)
{
    size_t count = ensemble_packet_count(e);

    ensemble_wait(e, 1);
    for (size_t i = 0; i < count; i++) {
        ensemble_deliver(e, e->packets);
    }
    for (uint64_t id = 1; id <= e->count; id++) {
        struct ensemble_node *node = &e->node[id];
        if (node->raft == NULL) {
            continue;
        }
        if (node->saves != NULL && sync_at[id] == 0) {
            sync_at[id] = e->now_ms + 1 + (e->now_ms * 7 + id) % SYNC_MS;
        }
        if (sync_at[id] != 0 && e->now_ms >= sync_at[id]) {
            ensemble_sync(e, id); /* The log writes all waiting saves as one group. */
            sync_at[id] = 0;
        }
        if (e->now_ms >= node->deadline_ms) {
            ensemble_tick(e, id);
        }
    }
}

static uint64_t leader_of(const struct ensemble *e)
{
    for (uint64_t id = 1; id <= e->count; id++) {
        if (e->node[id].raft != NULL && ensemble_status(e, id).leader_ready) {
            return id;
        }
    }
    return 0;
}

/* Returns the milliseconds from the leader's death until a new leader is ready for writes. */
static uint64_t failover_ms(size_t nodes, uint64_t seed)
{
    struct ensemble *e = ensemble_new(nodes, 0, seed);
    uint64_t sync_at[ENSEMBLE_NODES_MAX + 1] = {0};
    uint64_t old = 0;

    for (size_t i = 0; i < MS_MAX && (old == 0 || i < 2000); i++) {
        millisecond(e, sync_at);
        old = leader_of(e);
        if (old != 0 && i % 3 == 0) {
            (void)ensemble_propose(e, old, "work"); /* This keeps the disks busy. */
        }
    }
    assert_true(old != 0);
    ensemble_crash(e, old, 0);
    uint64_t killed_ms = e->now_ms;
    for (uint64_t id = 1; id <= e->count; id++) {
        uint64_t closed_ms = (seed + id * 5) % CLOSED_MS;
        while (e->now_ms < killed_ms + closed_ms && id != old) {
            millisecond(e, sync_at);
        }
        if (id != old) {
            ensemble_drop_all(e, old, id); /* No message arrives after the connection has ended. */
            ensemble_closed(e, id, old);
        }
    }
    while (leader_of(e) == 0 && e->now_ms - killed_ms < MS_MAX) {
        millisecond(e, sync_at);
    }
    uint64_t took_ms = e->now_ms - killed_ms;
    ensemble_free(e);
    return took_ms;
}

static int by_value(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a;
    uint64_t y = *(const uint64_t *)b;

    return (x > y) - (x < y);
}

static void check_failover(size_t nodes)
{
    const size_t seeds = test_rounds(SEEDS);
    uint64_t ms[SEEDS];

    for (uint64_t seed = 0; seed < seeds; seed++) {
        ms[seed] = failover_ms(nodes, seed);
    }
    qsort(ms, seeds, sizeof(ms[0]), by_value);
    fprintf(stderr, "%zu nodes: median %" PRIu64 " ms, 95%% %" PRIu64 " ms, most %" PRIu64 " ms\n",
            nodes, ms[seeds / 2], ms[seeds * 95 / 100], ms[seeds - 1]);
    assert_true(ms[seeds / 2] <= MEDIAN_MAX);
    assert_true(ms[seeds * 95 / 100] <= P95_MAX);
}

TEST(a_killed_leader_is_replaced_within_100_ms_among_three)
{
    check_failover(3);
}

TEST(a_killed_leader_is_replaced_within_100_ms_among_five)
{
    check_failover(5);
}
