/* SPDX-License-Identifier: Apache-2.0
 *
 * The program `sim`. `sim SEEDS [FIRST]` runs SEEDS seeds and each scene, repeats the last seed, and writes TAP.
 * `sim --seed N` replays
 * one seed with a trace. sim_teeth.c shows that the simulator finds bugs.
 */
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/logging.h"
#include "common/host/parse.h"
#include "tests/sim/sim.h"

#define SEEDS_FOR_ALL 100u

static char running[64]; /* the TAP line to print if a CHECK in the server fails */

static void on_abort(int signal_number)
{
    (void)signal_number;
    ssize_t written = write(STDOUT_FILENO, running, strlen(running));
    _exit(written >= 0 ? 1 : 2);
}

static void run(uint64_t seed, bool trace, struct sim_totals *totals)
{
    (void)snprintf(running, sizeof running, "not ok 1 - seed %" PRIu64 " fails a CHECK\n", seed);
    sim_run(seed, PLANT_NONE, trace, totals);
}

static int report(int number, bool is_ok, const char *what)
{
    printf("%s %d - %s\n", is_ok ? "ok" : "not ok", number, what);
    (void)fflush(stdout);
    return is_ok ? 0 : 1;
}

static int test(uint64_t seeds, uint64_t first)
{
    struct sim_totals totals = {0};
    struct sim_totals again = {0};
    char text[160];
    int failures = 0;
    printf("1..4\n");
    for (uint64_t i = 0; i < seeds; i++) {
        run(first + i, false /* no trace */, &totals);
    }
    (void)snprintf(text, sizeof text,
                   "%" PRIu64 " seeds from %" PRIu64 " hold every invariant (%" PRIu64
                   " writes and %" PRIu64 " reads answered)",
                   seeds, first, totals.writes, totals.reads);
    failures += report(1, totals.writes > 0 && totals.reads > 0, text);
    run(first + seeds - 1, false /* no trace */, &again);
    failures +=
        report(2, again.fingerprint == totals.fingerprint, "a seed gives the same run twice");
    for (size_t i = 0; sim_scene_seed(i) != 0; i++) {
        if (sim_scene_seed(i) < first || sim_scene_seed(i) >= first + seeds) {
            run(sim_scene_seed(i), false /* no trace */, &totals);
        }
    }
    failures += report(3, true, "every scene is played to its end");
    /* Some operations are rare, so a short run gets more seeds. */
    for (uint64_t i = seeds; i < SEEDS_FOR_ALL && sim_operations_missing(totals.operations) != NULL;
         i++) {
        run(first + i, false /* no trace */, &totals);
    }
    const char *missing = sim_operations_missing(totals.operations);
    failures += report(4, missing == NULL, "every operation of the log is applied");
    if (missing != NULL) {
        printf("# no client or replica has used `%s`: add it to tests/sim/sim_rare.c\n", missing);
    }
    return failures == 0 ? 0 : 1;
}

int main(int argc, char **argv)
{
    uint64_t seeds = 200;
    uint64_t first = 1;
    struct sim_totals totals = {0};
    bool trace = argc == 3 && strcmp(argv[1], "--seed") == 0;
    (void)signal(SIGABRT, on_abort);
    if ((trace && parse_u64(argv[2], 0, UINT64_MAX, &first) != ERR_OK) || argc > 3 ||
        (!trace && argc > 1 && parse_u64(argv[1], 1, 100000000, &seeds) != ERR_OK) ||
        (!trace && argc > 2 && parse_u64(argv[2], 0, UINT64_MAX, &first) != ERR_OK)) {
        fprintf(stderr, "usage: sim [SEEDS [FIRST]] | sim --seed N\n");
        return 2;
    }
    logging_set_level(trace ? LOG_LEVEL_INFO : LOG_LEVEL_NONE);
    if (trace) {
        (void)setvbuf(stdout, NULL, _IOLBF, 0);
        run(first, true /* trace */, &totals);
        printf("%" PRIu64 " writes and %" PRIu64 " reads answered\n", totals.writes, totals.reads);
        return 0;
    }
    return test(seeds, first);
}
