/* SPDX-License-Identifier: Apache-2.0
 *
 * Probes the service, after a change and in between. See health.h.
 */
#include "fs/ctl/watch/health.h"

#include <sys/param.h>

/* Most reloads are only a signal. A probe right after it would meet the service with its old configuration. */
#define SETTLE_MS    1000u
#define AGAIN_MS     500u  /* between the probes after a change */
#define PROBE_MS_MIN 5000u /* a probe may take as long as --health-interval, within these bounds */
#define PROBE_MS_MAX 30000u
#define FAILURES_MAX 2u

enum probe {
    PROBE_WELL,
    PROBE_STOPPED,
    PROBE_UNDECIDED, /* the unit is changing, or the watch is ending */
    PROBE_FAILED,
    PROBE_DEAD,
};

static enum probe run_command(struct health *health)
{
    const struct watch_options *options = health->options;
    uint64_t limit_ms = MIN(MAX(options->health_interval_ms, PROBE_MS_MIN), PROBE_MS_MAX);

    health->shell.timeout_ms =
        options->timeout_ms != 0 ? MIN(options->timeout_ms, limit_ms) : limit_ms;
    int status = shell_run(&health->shell, options->health, /* captures */ true);
    if (status == 0) {
        return PROBE_WELL;
    }
    shell_tail(&health->shell, &health->output);
    if (status == SHELL_NOT_RUN) {
        (void)buffer_printf(&health->output, "cannot start the health check");
        return PROBE_FAILED;
    }
    health->status = status;
    if (health->shell.has_timed_out) {
        (void)buffer_printf(&health->output, "the health check timed out after %" PRIu64 " ms",
                            health->shell.timeout_ms);
    } else {
        (void)buffer_printf(&health->output, "the health check exited with status %d", status);
    }
    return PROBE_FAILED;
}

/* Uses the last look at the unit. */
static enum probe probe_unit(struct health *health)
{
    const struct unit *unit = &health->unit;

    buffer_clear(&health->output);
    health->status = 1;
    if (unit->state == UNIT_STOPPED) {
        return PROBE_STOPPED;
    }
    if (unit->state == UNIT_RUNNING && !unit->has_crashed) {
        return PROBE_WELL;
    }
    (void)buffer_printf(&health->output, "%s", unit->text);
    if (unit->has_crashed || unit->state == UNIT_FAILED) {
        return PROBE_DEAD;
    }
    return unit->state == UNIT_CHANGING ? PROBE_UNDECIDED : PROBE_FAILED;
}

static enum probe probe_all(struct health *health)
{
    (void)unit_look(&health->unit);
    enum probe probe = probe_unit(health);

    if (probe == PROBE_WELL) {
        health->unit.must_run = false;
        probe = health->options->health != NULL ? run_command(health) : PROBE_WELL;
    }
    /* In a shutdown, the service ends at the same time as the watch. */
    return probe != PROBE_WELL && health->watching->ctl->interrupted ? PROBE_UNDECIDED : probe;
}

static void judge(struct health *health, enum probe probe)
{
    if (probe == PROBE_UNDECIDED) {
        return;
    }
    health->is_crashing = probe == PROBE_DEAD;
    if (probe == PROBE_WELL || probe == PROBE_STOPPED) {
        health->failures = 0;
        health->verdict = probe == PROBE_WELL ? WIRE__SERVICE_HEALTH__SERVICE_WELL
                                              : WIRE__SERVICE_HEALTH__SERVICE_STOPPED;
    } else if (++health->failures >= FAILURES_MAX) {
        health->verdict = WIRE__SERVICE_HEALTH__SERVICE_UNHEALTHY;
    }
}

void health_init(struct health *health, struct watching *watching,
                 const struct watch_options *options)
{
    *health = (struct health){.watching = watching,
                              .options = options,
                              .shell = {.ctl = watching->ctl, .is_quiet = true},
                              .unit = {.name = options->service, .shell = &health->shell}};
}

void health_probe(struct health *health, bool is_urgent)
{
    judge(health, probe_all(health));
    if (is_urgent && health->failures == 1) {
        watching_pause(health->watching, AGAIN_MS);
        judge(health, probe_all(health));
    }
}

/* Returns false if the unit has died at once. */
static bool settle(struct health *health)
{
    const struct watch_options *options = health->options;
    struct ctl *ctl = health->watching->ctl;
    uint64_t until_ms =
        watching_now_ms(health->watching) +
        (options->service != NULL ? SETTLE_MS : MIN(SETTLE_MS, options->health_interval_ms));

    (void)unit_look(&health->unit);
    /* Without a count, the restart may have been ours. */
    health->unit.has_crashed = health->unit.has_crashed && health->unit.counts_restarts;
    if (probe_unit(health) == PROBE_DEAD) {
        return false;
    }
    /* A signal does not shorten this wait, or the old configuration could pass for the new one. */
    while (uv_now(&ctl->loop) < until_ms) {
        ctl_wait(ctl, until_ms);
    }
    return true;
}

int health_prove(struct health *health, uint64_t limit_ms)
{
    struct watching *watching = health->watching;
    uint64_t until_ms = watching_now_ms(watching) + limit_ms;

    if (health->options->service == NULL && health->options->health == NULL) {
        return 0;
    }
    enum probe probe = settle(health) ? probe_all(health) : PROBE_DEAD;
    while ((probe == PROBE_FAILED || probe == PROBE_UNDECIDED) && !watching_is_over(watching) &&
           watching_now_ms(watching) < until_ms) {
        watching_pause(watching, AGAIN_MS);
        probe = probe_all(health);
    }
    if (probe == PROBE_FAILED || probe == PROBE_DEAD) {
        health->failures = FAILURES_MAX;
    }
    judge(health, probe);
    return probe == PROBE_WELL || probe == PROBE_STOPPED ? 0 : health->status;
}

void health_done(struct health *health)
{
    shell_done(&health->shell);
    buffer_done(&health->output);
}
