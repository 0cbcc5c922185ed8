/* SPDX-License-Identifier: Apache-2.0
 *
 * `jobs [SEEDS [FIRST]]` runs a script for each seed, and prints TAP. It then plants each bug, which must break its rule.
 * A single seed prints its trace instead.
 */
#include "tests/jobs/world.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/logging.h"
#include "common/base/plant.h"
#include "common/host/parse.h"

#define SEEDS_DEFAULT      30000u
#define PLANT_SEEDS_MAX    500000u
#define FAILURES_SHOWN     20u
#define SESSION_TIMEOUT_MS 60000u

struct world world;
enum plant planted;

static struct stopper stopper;

static const char *const verdicts[VERDICTS] = {
    [VERDICT_CLEAN] = "clean",
    [ROW_DAEMON] = "limit: a daemon",
    [ROW_OTHER_SESSION] = "limit: a young orphan in another session",
    [ROW_SHARED_SESSION] = "limit: a young orphan in a shared session",
    [ROW_SLOW_DAEMON] = "limit: a server that detaches slowly",
    [ROW_STALLED] = "limit: a stalled supervisor",
    [ROW_RELEASED] = "limit: the job has released its lock",
    [ROW_CLOSED_ORPHAN] = "limit: a young orphan without the lock's descriptor",
    [BROKEN_NEEDLESS] = "an outage ends a job",
    [BROKEN_STILL_PAUSED] = "a job stays paused",
    [BROKEN_OVERLAP] = "work without the lock",
    [BROKEN_LATE] = "the lock ends late",
    [BROKEN_STRANGER] = "a stranger gets a signal",
};

/* The runs in which a bug can show. */
enum setting {
    GROUP_WITH_LEASE,
    GROUP_WITHOUT_LEASE,
    FAMILY,
};

static const struct bug {
    enum plant plant;
    enum setting setting;
    enum verdict verdict;
    const char *name;
    uint64_t first_seed; /* of the search; for a rare bug, one that has found it */
} bugs[] = {
    {PLANT_DYING_LEADER_IS_DAEMON, GROUP_WITH_LEASE, BROKEN_OVERLAP,
     "a dying leader that passes for a daemon", 205933},
    {PLANT_UNKNOWN_START_IS_OLD, GROUP_WITH_LEASE, BROKEN_OVERLAP,
     "an orphan in execve that passes for old", 1},
    {PLANT_SEEN_ORPHAN_IS_OLD, GROUP_WITH_LEASE, BROKEN_OVERLAP,
     "an orphan of the last search that passes for old", 1},
    {PLANT_NO_LEADER_SETTLES, GROUP_WITH_LEASE, BROKEN_OVERLAP,
     "an old session that passes for a double fork", 1},
    {PLANT_ENDED_LEADER_SETTLES, GROUP_WITH_LEASE, BROKEN_LATE,
     "a double fork that passes for an old session", 207666},
    {PLANT_ANY_GROUP_IS_ORPHAN, GROUP_WITHOUT_LEASE, BROKEN_STRANGER,
     "a stranger that passes for an orphan", 1},
    {PLANT_JOBS_NOT_HALTED, GROUP_WITHOUT_LEASE, BROKEN_OVERLAP, "a signal without a halt", 207440},
    {PLANT_PAUSE_OUTLIVES_SESSION, GROUP_WITHOUT_LEASE, BROKEN_OVERLAP,
     "a paused job that goes on in a new session", 1},
    {PLANT_PAUSE_MISSES_NEW_PROCESS, FAMILY, BROKEN_OVERLAP, "a pause that misses a new process",
     1},
    {PLANT_HEIRS_NOT_SOUGHT, FAMILY, BROKEN_OVERLAP, "an orphan with the lock that is not sought",
     1},
    {PLANT_OTHER_OPENER_IS_HEIR, FAMILY, BROKEN_STRANGER, "a waiting job that passes for an orphan",
     1},
};

#define BUGS (sizeof bugs / sizeof bugs[0])

/* SplitMix64 */
uint64_t draw(uint64_t below)
{
    uint64_t z = world.random += 0x9e3779b97f4a7c15u;
    z = (z ^ z >> 30) * 0xbf58476d1ce4e5b9u;
    z = (z ^ z >> 27) * 0x94d049bb133111ebu;
    return (z ^ z >> 31) % below;
}

void trace(const char *format, ...)
{
    va_list rest;
    if (world.is_traced) {
        printf("# %9.3f ", (double)(world.now_us - START_US) / MS);
        va_start(rest, format);
        vprintf(format, rest);
        va_end(rest);
        putchar('\n');
    }
}

static void reset_stopper(void)
{
    for (struct job_group *group = stopper.groups.first; group != NULL; group = group->next) {
        group->stage = STAGE_FINISHED;
    }
    job_groups_prune(&stopper.groups);
    free(stopper.search.census.items);
    free(stopper.search.previous.items);
    memset(&stopper, 0,
           offsetof(struct stopper, known) +
               sizeof stopper.known[0]); /* The other slots are unused. */
    stopper.table = world.table;
    stopper.table->count = 0;
}

static enum setting make_world(uint64_t seed, bool is_traced)
{
    world = (struct world){.random = seed,
                           .is_traced = is_traced,
                           .now_us = START_US,
                           .table = stopper.table,
                           .serve_us = NEVER,
                           .trace_us = NEVER,
                           .end_us = NEVER,
                           .free_us = NEVER};
    world.load = (enum load)draw(LOADS);
    world.is_family = draw(6) == 0;
    world.end = draw(2) == 0 ? END_NORMAL : (enum end)draw(ENDS);
    if (world.is_family && world.end != END_OUTAGE) {
        world.end =
            END_CUT; /* Otherwise its lock ends with the last descriptor, whatever the supervisor does. */
    }
    world.refuses_tracing = draw(3) == 0;
    world.forgets_owners = draw(4) != 0;
    if (world.is_family) {
        return FAMILY;
    }
    return world.end == END_CUT || world.end == END_OUTAGE ? GROUP_WITHOUT_LEASE : GROUP_WITH_LEASE;
}

static enum verdict run(uint64_t seed, bool is_traced)
{
    (void)make_world(seed, is_traced);
    world.table->timeout_ms = SESSION_TIMEOUT_MS;
    world.table->lease_until_ms = (START_US + FOREVER_US) / MS;
    kernel_boot(scripts_make());
    while (!rules_check_end()) {
        CHECK(world.now_us < START_US + FOREVER_US);
        kernel_advance((uint64_t)stopper_step(&stopper, 1000) * MS + 60, true /* ends_at_wake */);
    }
    reset_stopper();
    return world.verdict;
}

static bool run_seeds(uint64_t seeds, uint64_t first)
{
    uint64_t counts[VERDICTS] = {0};
    uint64_t failures = 0;
    for (uint64_t seed = first; seed < first + seeds; seed++) {
        enum verdict verdict = run(seed, seeds == 1 /* is_traced */);
        counts[verdict]++;
        if (verdict >= BROKEN_FIRST && failures++ < FAILURES_SHOWN) {
            printf("# make sim-jobs SEED=%" PRIu64 ": %s\n", seed, verdicts[verdict]);
        }
    }
    for (size_t i = 0; i < VERDICTS; i++) {
        if (counts[i] > 0) {
            printf("# %9" PRIu64 " %s\n", counts[i], verdicts[i]);
        }
    }
    printf("%sok 1 - %" PRIu64 " of %" PRIu64 " seeds from %" PRIu64 " keep all rules\n",
           failures != 0 ? "not " : "", seeds - failures, seeds, first);
    return failures == 0;
}

/* The seed must pass without the bug. */
static bool find_bug(const struct bug *bug)
{
    for (uint64_t seed = bug->first_seed; seed < bug->first_seed + PLANT_SEEDS_MAX; seed++) {
        if (make_world(seed, false /* is_traced */) != bug->setting) {
            continue;
        }
        planted = bug->plant;
        enum verdict verdict = run(seed, false /* is_traced */);
        planted = PLANT_NONE;
        if (verdict == bug->verdict && run(seed, false /* is_traced */) < BROKEN_FIRST) {
            printf("ok %td - seed %" PRIu64 " finds %s\n", bug - bugs + 2, seed, bug->name);
            return true;
        }
    }
    printf("not ok %td - no seed finds %s\n", bug - bugs + 2, bug->name);
    return false;
}

int main(int argc, char **argv)
{
    uint64_t seeds = SEEDS_DEFAULT;
    uint64_t first = 1;
    if (argc > 3 || (argc > 1 && parse_u64(argv[1], 1, UINT32_MAX, &seeds) != ERR_OK) ||
        (argc > 2 && parse_u64(argv[2], 0, INT64_MAX, &first) != ERR_OK)) {
        fprintf(stderr, "usage: jobs [SEEDS [FIRST]]\n");
        return 2;
    }
    size_t bug_count = seeds > 1 ? BUGS : 0;
    logging_set_level(LOG_LEVEL_NONE);
    stopper.table = job_table_new();
    CHECK(stopper.table != NULL);
    setlinebuf(stdout);
    printf("1..%zu\n", 1 + bug_count);
    bool has_passed = run_seeds(seeds, first);
    for (size_t i = 0; i < bug_count; i++) {
        has_passed = find_bug(&bugs[i]) && has_passed;
    }
    return has_passed ? 0 : 1;
}
