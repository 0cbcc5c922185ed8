/* SPDX-License-Identifier: Apache-2.0
 *
 * The clock and the dice of the fleet simulator. See world.h.
 */
#include "tests/fleet/world.h"

#include <stdarg.h>
#include <stdlib.h>

#define JOB_SECONDS_MAX 3000u

struct world world;

uint64_t dice(uint64_t low, uint64_t high)
{
    world.random = world.random * 6364136223846793005u + 1442695040888963407u;
    return low + (world.random >> 33) % (high - low + 1);
}

bool one_in(uint64_t count)
{
    return dice(1, count) == 1;
}

void trace(const char *format, ...)
{
    va_list arguments;

    if (!world.is_traced) {
        return;
    }
    printf("# %7.1f ", (double)world.now_ms / 1000);
    va_start(arguments, format);
    vprintf(format, arguments);
    va_end(arguments);
    putchar('\n');
}

void expect(bool holds, const char *rule)
{
    if (!holds && world.broken_rule == NULL) {
        trace("BROKEN: %s", rule);
        world.broken_rule = rule;
    }
}

struct version *version_new(struct version version)
{
    CHECK(world.version_count < VERSIONS_MAX);
    trace("v%zu has effect %d after %" PRIu64 " ms, from h%zu on", world.version_count,
          version.effect, version.delay_ms, version.first_victim);
    world.versions[world.version_count] = version;
    return &world.versions[world.version_count++];
}

void world_open(size_t host_count, size_t path_count)
{
    world.now_ms = SECONDS(1);
    world.path_count = MIN(path_count, host_count);
    world.hosts = calloc(host_count + SPARE_HOSTS, sizeof *world.hosts);
    CHECK(world.hosts != NULL);
    ensemble_open();
    for (size_t i = 0; i < host_count; i++) {
        size_t path = one_in(4) ? dice(0, world.path_count - 1) : 0;
        (void)host_add(i < world.path_count ? i : path);
    }
    run_for(SECONDS(20));
}

void world_close(void)
{
    for (size_t i = 0; i < world.job_count; i++) {
        job_done(&world.jobs[i]);
    }
    ensemble_close();
    free(world.hosts);
}

void run_for(uint64_t ms)
{
    for (uint64_t end_ms = world.now_ms + ms; world.now_ms < end_ms;) {
        uint64_t next_ms = end_ms;
        for (size_t i = 0; i < world.job_count; i++) {
            uint64_t due_ms = job_tick(&world.jobs[i]);
            next_ms = MIN(next_ms, due_ms);
        }
        for (size_t i = 0; i < world.host_count; i++) {
            uint64_t due_ms = host_tick(&world.hosts[i]);
            next_ms = MIN(next_ms, due_ms);
        }
        world.now_ms = MAX(next_ms, world.now_ms + TICK_MS);
    }
}

enum deploy_result run_to_end(struct job *job)
{
    for (unsigned i = 0; i < JOB_SECONDS_MAX && job->state <= JOB_RUNNING; i++) {
        run_for(SECONDS(1));
    }
    expect(job->state > JOB_RUNNING, "a deploy ends");
    return job->machine.result;
}
