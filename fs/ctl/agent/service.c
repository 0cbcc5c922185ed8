/* SPDX-License-Identifier: Apache-2.0
 *
 * See service.h. The names of units reach the shell in variables, which need no quoting.
 */
#include "fs/ctl/agent/service.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"

#define LOOK_MS      30000u /* systemctl itself gives up after 25 s */
#define UNIT_POLL_MS 250u
#define PROBE_MS_MIN 5000u /* a probe may take as long as --health-interval, within these bounds */
#define PROBE_MS_MAX 30000u

#define UNIT_VARIABLE   "QUORUMFS_UNIT"
#define SYSTEMCTL(verb) "systemctl --no-ask-password " verb " -- \"$" UNIT_VARIABLE "\""
/* reset-failed lifts the limit on starts, which a crashing service or a series of changes has used up. */
#define RESET           SYSTEMCTL("reset-failed") " 2>/dev/null"
#define START_IF_FAILED SYSTEMCTL("-q is-failed") " && " RESET " && " SYSTEMCTL("start")

/* ---- looking at units ---- */

static void name_unit(const char *name)
{
    CHECK(setenv(UNIT_VARIABLE, name, /* overwrite */ 1) == 0);
}

/* Returns the output of a command, which is stored in `out`. */
static const char *ask(struct service *service, const char *command, struct buffer *out)
{
    buffer_clear(out);
    service->shell.timeout_ms = LOOK_MS;
    (void)shell_run(&service->shell, command, /* captures */ true);
    shell_tail(&service->shell, out);
    return buffer_append_u8(out, '\0') == ERR_OK ? (const char *)out->data : "";
}

static const char *show(struct service *service, const char *name, struct buffer *out)
{
    name_unit(name);
    return ask(service, SYSTEMCTL("show -p " UNIT_PROPERTIES), out);
}

static bool is_shutting_down(struct service *service)
{
    struct buffer output = {0};
    bool is_stopping =
        strcmp(ask(service, "systemctl is-system-running", &output), "stopping\n") == 0;

    buffer_done(&output);
    return is_stopping;
}

static void add_unit(struct service *service, const char *name)
{
    for (size_t i = 0; i < service->unit_count; i++) {
        if (strcmp(service->units[i].name, name) == 0) {
            return;
        }
    }
    if (service->unit_count < SERVICE_INSTANCES_MAX) {
        struct unit *unit = &service->units[service->unit_count++];
        *unit = (struct unit){.state = UNIT_UNKNOWN};
        (void)snprintf(unit->name, sizeof unit->name, "%s", name);
    }
}

static void add_instances(struct service *service, const char *output)
{
    char name[UNIT_NAME_BYTES];

    for (size_t i = 0; unit_find_instance(output, i, name); i++) {
        if (!service->has_instances) {
            service->has_instances = true;
            service->unit_count = 0;
        }
        add_unit(service, name);
    }
}

/* Asks systemd, and returns the unit that is worst off. */
static const struct unit *look(struct service *service)
{
    static const struct unit no_unit = {.state = UNIT_RUNNING};
    const struct unit *worst = &service->units[0];
    struct buffer buffer = {0};

    if (service->unit_count == 0) {
        return &no_unit;
    }
    const char *output = show(service, service->context->options->service, &buffer);
    add_instances(service, output);
    for (size_t i = 0; i < service->unit_count; i++) {
        struct unit *unit = &service->units[i];
        unit_parse(unit, service->has_instances ? show(service, unit->name, &buffer) : output);
        if (unit->is_inactive && unit->socket[0] != '\0') {
            unit_parse_socket(unit, show(service, unit->socket, &buffer));
        }
        if (unit->has_crashed || (!worst->has_crashed && unit->state > worst->state)) {
            worst = unit;
        }
    }
    buffer_done(&buffer);
    return worst;
}

static bool is_dead(const struct unit *unit)
{
    return unit->state == UNIT_FAILED ||
           (unit->state != UNIT_STOPPED && unit->has_crashed && unit->counts_restarts);
}

/* Waits while a unit is changing. systemd limits that time. */
static const struct unit *look_when_steady(struct service *service)
{
    const struct context *context = service->context;
    uint64_t begin_ms = context_now_ms(context);
    uint64_t limit_ms = context->options->timeout_ms != 0 ? context->options->timeout_ms : NEVER_MS;
    bool is_reported = false;

    for (;;) {
        const struct unit *unit = look(service);
        uint64_t now_ms = context_now_ms(context);
        if (unit->state != UNIT_CHANGING || is_dead(unit) || now_ms - begin_ms >= limit_ms ||
            watching_is_over(context->watching)) {
            return unit;
        }
        if (now_ms - begin_ms >= SHELL_LONG_MS && !is_reported) {
            service->waits_long(service->arg, unit->text);
            is_reported = true;
        }
        context_sleep(context, now_ms + UNIT_POLL_MS);
    }
}

/* Call this after look_when_steady. A unit that keeps crashing or never gets steady needs a start too. So does
 * one that systemd has just restarted: the signal of a reload kills a process that has not yet installed its handler. */
static bool needs_start(const struct service *service, const struct unit *unit)
{
    return unit->state == UNIT_FAILED || unit->state == UNIT_CHANGING ||
           (unit->state == UNIT_RUNNING &&
            (unit->is_recovering || (unit->has_crashed && service->is_crashing)));
}

/* ---- reloading ---- */

static enum agent_result control(struct service *service, const char *name, const char *command)
{
    name_unit(name);
    return context_run(service->context, "the reload", command);
}

static enum agent_result restart(struct service *service, struct unit *unit)
{
    /* A socket fails when its service has failed too often. Its next client must find that count reset. */
    if (unit->socket[0] != '\0') {
        (void)control(service, unit->name, RESET);
        (void)control(service, unit->socket, START_IF_FAILED);
    }
    unit->has_looked = false; /* Its earlier crashes are not the fault of these files. */
    unit->is_recovering = false;
    return control(service, unit->name, RESET "; " SYSTEMCTL("restart"));
}

static enum agent_result reload_units(struct service *service)
{
    enum agent_result result = AGENT_OK;

    for (size_t i = 0; result == AGENT_OK && i < service->unit_count; i++) {
        struct unit *unit = &service->units[i];
        if (needs_start(service, unit) || (unit->state == UNIT_RUNNING && !unit->can_reload)) {
            result = restart(service, unit);
        } else if (unit->state == UNIT_RUNNING) {
            result = control(service, unit->name, SYSTEMCTL("reload"));
        }
    }
    return result;
}

/* The command may bring the files that a unit needs to start, and may itself need the running unit. */
static enum agent_result reload_with(struct service *service, const char *exec)
{
    enum agent_result result = context_run(service->context, "the command", exec);
    bool has_started = false;

    for (size_t i = 0; i < service->unit_count; i++) {
        struct unit *unit = &service->units[i];
        if (needs_start(service, unit) || (unit->state == UNIT_LISTENING && result != AGENT_OK)) {
            enum agent_result started = restart(service, unit);
            if (started != AGENT_OK) {
                return started;
            }
            has_started = true;
        }
    }
    if (has_started && result != AGENT_OK) {
        return context_run(service->context, "the command", exec);
    }
    return result;
}

/* ---- probing ---- */

/* Makes service->why the reason of the action's failure. */
static enum probe fail(struct service *service, enum probe probe, int status)
{
    struct context *context = service->context;

    context->step = NULL;
    context->status = status;
    buffer_clear(&context->output);
    (void)buffer_append(&context->output, service->why.data, service->why.len);
    return probe;
}

static enum probe fail_for_unit(struct service *service, const struct unit *unit, enum probe probe)
{
    buffer_clear(&service->why);
    (void)buffer_printf(&service->why, "%s", unit->text);
    return fail(service, probe, CTL_FAILED);
}

static enum probe run_health_check(struct service *service)
{
    const struct watch_options *options = service->context->options;
    struct shell *shell = &service->shell;
    uint64_t limit_ms = MIN(MAX(options->health_interval_ms, PROBE_MS_MIN), PROBE_MS_MAX);

    shell->timeout_ms = options->timeout_ms != 0 ? MIN(options->timeout_ms, limit_ms) : limit_ms;
    /* A value such as "active" must not change what systemctl says through this shell. */
    shell->secrets = service->context->secrets;
    int status = shell_run(shell, options->health, /* captures */ true);
    shell->secrets = NULL;
    if (status == 0) {
        return PROBE_HEALTHY;
    }
    buffer_clear(&service->why);
    shell_tail(shell, &service->why);
    if (status == SHELL_NOT_RUN) {
        (void)buffer_printf(&service->why, "cannot start the health check");
        status = CTL_FAILED;
    } else if (shell->has_timed_out) {
        (void)buffer_printf(&service->why, "the health check timed out after %" PRIu64 " ms",
                            shell->timeout_ms);
    } else {
        (void)buffer_printf(&service->why, "the health check exited with status %d", status);
    }
    return fail(service, PROBE_FAILED, status);
}

static enum probe probe_units(struct service *service)
{
    const struct unit *unit = look(service);
    bool is_repeated = unit->has_crashed && (service->is_crashing || unit->must_run);

    service->is_crashing = unit->has_crashed || unit->state == UNIT_FAILED;
    if (unit->state == UNIT_STOPPED) {
        return PROBE_STOPPED;
    }
    if (is_dead(unit) || is_repeated) {
        return fail_for_unit(service, unit, PROBE_DEAD);
    }
    /* Without a count of crashes, a single restart may have been an operator's. */
    if (unit->has_crashed || unit->state == UNIT_UNKNOWN) {
        return fail_for_unit(service, unit, PROBE_FAILED);
    }
    if (unit->state == UNIT_CHANGING) {
        return fail_for_unit(service, unit, PROBE_UNDECIDED);
    }
    for (size_t i = 0; i < service->unit_count; i++) {
        service->units[i].must_run = false;
    }
    return PROBE_HEALTHY;
}

/* ---- the interface ---- */

void service_init(struct service *service, struct context *context,
                  void (*waits_long)(void *arg, const char *why), void *arg)
{
    const char *name = context->options->service;

    *service = (struct service){.context = context,
                                .waits_long = waits_long,
                                .arg = arg,
                                .shell = {.ctl = context->ctl, .is_quiet = true}};
    if (name != NULL) {
        CHECK(setenv("QUORUMFS_SERVICE", name, /* overwrite */ 1) == 0);
        add_unit(service, name);
    }
}

enum agent_result service_await(struct service *service, enum probe *out_unit)
{
    const struct unit *unit = look_when_steady(service);

    if (unit->state == UNIT_UNKNOWN ||
        (unit->state == UNIT_CHANGING && watching_is_over(service->context->watching))) {
        return context_fail(service->context, AGENT_FAILED, "%s", unit->text);
    }
    if (unit->state == UNIT_STOPPED) {
        *out_unit = PROBE_STOPPED;
    } else {
        *out_unit = needs_start(service, unit) ? PROBE_DEAD : PROBE_HEALTHY;
    }
    return AGENT_OK;
}

enum agent_result service_reload(struct service *service, enum probe *out_unit)
{
    const char *exec = service->context->options->exec;
    enum agent_result result = service_await(service, out_unit);

    if (result != AGENT_OK || *out_unit == PROBE_STOPPED) {
        return result;
    }
    for (size_t i = 0; i < service->unit_count; i++) {
        service->units[i].must_run = service->units[i].state != UNIT_STOPPED;
    }
    result = exec != NULL ? reload_with(service, exec) : reload_units(service);
    if (result != AGENT_OK) {
        return result;
    }
    const struct unit *unit = look(service);
    service->is_crashing = is_dead(unit);
    *out_unit = is_dead(unit) ? fail_for_unit(service, unit, PROBE_DEAD) : PROBE_HEALTHY;
    return AGENT_OK;
}

enum probe service_probe(struct service *service)
{
    enum probe probe = probe_units(service);

    if (probe == PROBE_HEALTHY && service->context->options->health != NULL) {
        probe = run_health_check(service);
    }
    for (size_t i = 0; probe == PROBE_HEALTHY && i < service->unit_count; i++) {
        service->units[i].is_recovering = false;
    }
    if (probe != PROBE_HEALTHY && service->unit_count != 0 && is_shutting_down(service)) {
        (void)context_fail(service->context, AGENT_FAILED, "the host is shutting down");
        return PROBE_UNDECIDED;
    }
    return probe;
}

void service_done(struct service *service)
{
    shell_done(&service->shell);
    buffer_done(&service->why);
}

void service_warn_of_unchecked_reload(struct ctl *ctl, const struct watch_options *options)
{
    struct context context = {.ctl = ctl, .options = options};
    struct service service;

    if (options->service == NULL || options->exec != NULL || options->check != NULL) {
        return;
    }
    service_init(&service, &context, /* waits_long */ NULL, /* arg */ NULL);
    if (look(&service)->can_reload) {
        (void)fprintf(stderr,
                      "quorumctl: watch: warning: %s is reloaded without a check, so it may ignore "
                      "a broken change and fail at its next start; set 'check', or restart it with "
                      "'exec' (see \"A service that needs a restart\" in watches.md)\n",
                      ctl_quote(options->service));
    }
    service_done(&service);
}
