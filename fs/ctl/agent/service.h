/* SPDX-License-Identifier: Apache-2.0
 *
 * Reloads and probes the host's service, with systemctl and the commands `exec` and `health`.
 *
 * A unit that has only just become active gets its reload when `health` passes, or after 10 s; without `health`, when it is
 * 5 s old. If a unit only passes reloads on, as postfix does, all rules apply to each of its instances.
 *
 * With `install` and `exec` but no unit, a failed `exec` is repeated for 10 s, or for `retry`, if the host was unhealthy
 * before the change. That gives a supervisor time to start a dead service with the new files.
 */
#pragma once

#include "fs/ctl/agent/context.h"
#include "fs/ctl/agent/machine/unit.h"

#define SERVICE_INSTANCES_MAX 64u /* each costs a run of systemctl in each probe */

/* The struct must not move. */
struct service {
    struct context *context;
    void (*waits_long)(void *arg, const char *why);
    void *arg;
    struct shell shell; /* a quiet one */
    /* The unit of `service`, or else all of its instances that were ever seen: systemd forgets an inactive one. */
    struct unit units[SERVICE_INSTANCES_MAX];
    size_t unit_count;
    bool has_instances;
    bool is_crashing;                /* the last probe has found a crash */
    struct buffer why;               /* the last probe has failed */
    int64_t reload_ns;               /* the date at which the last reload began, or 0 */
    bool has_read_journal;           /* since that reload and the last passed probe */
    struct buffer journal;           /* the result */
    char step[UNIT_NAME_BYTES + 32]; /* context->step may point here */
};

/* `waits_long` is called if a unit takes long to start or stop. */
void service_init(struct service *service, struct context *context,
                  void (*waits_long)(void *arg, const char *why), void *arg);

/* AGENT_DO_AWAIT_UNIT; AGENT_DO_RELOAD and AGENT_DO_RESTART; AGENT_DO_PROBE. */
enum agent_result service_await(struct service *service, const struct agent_action *action,
                                struct agent_event *out);
enum agent_result service_reload(struct service *service, const struct agent_action *action,
                                 struct agent_event *out);
enum probe service_probe(struct service *service);

/* Returns when a unit has last become active, as of the last probe, or 0. */
uint64_t service_active_ms(const struct service *service);

/* False if no probe would notice that the service has died. */
bool service_checks_health(const struct service *service);

void service_done(struct service *service);

/* Warns on stderr if neither a check nor a restart would notice broken files. It may ask systemd about the unit. */
void service_warn_of_unchecked_reload(struct ctl *ctl, const struct watch_options *options);
