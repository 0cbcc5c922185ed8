/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells the user how a deploy goes. A change has the zxid that `quorumctl log` shows for it.
 */
#include <stdarg.h>

#include "fs/ctl/rollout/deploy.h"

static const struct {
    const char *name;
    const char *text;
    enum ctl_exit code;
} results[] = {
    [DEPLOY_DONE] = {"done", NULL, CTL_OK},
    [DEPLOY_REFUSED] = {"refused", "a host has refused this folder", CTL_REFUSED},
    [DEPLOY_INCOMPLETE] = {"incomplete", "not all hosts have applied this folder", CTL_INCOMPLETE},
    [DEPLOY_SUPERSEDED] = {"superseded", "somebody else has intervened", CTL_INCOMPLETE},
    [DEPLOY_INTERRUPTED] = {"interrupted", "interrupted", CTL_SIGNAL},
    [DEPLOY_FAILED] = {"failed", NULL, CTL_FAILED},
};

void deploy_say(const struct deploy *deploy, const char *format, ...)
{
    va_list arguments;

    if (deploy->json != NULL) {
        return;
    }
    va_start(arguments, format);
    (void)vprintf(format, arguments);
    va_end(arguments);
    (void)putchar('\n');
    (void)fflush(stdout); /* A pipeline shows each step when it happens. */
}

static void add_table(json_t *object, const struct rollout_table *table)
{
    (void)json_object_update_new(object, rollout_json(table));
}

void deploy_print_hosts(const struct deploy *deploy)
{
    const struct rollout_table *table = &deploy->table;

    if (deploy->json != NULL) {
        add_table(deploy->json, table);
        return;
    }
    for (size_t i = 0; i < table->report_count; i++) {
        const Wire__HostReport *report = table->reports[i];
        const char *role = deploy_is_canary(deploy, report->host) ? ", as a canary" : "";
        (void)printf("%s watches %s%s\n", report->host.len != 0 ? ESCAPED(report->host) : "-",
                     ESCAPED(report->path),
                     report->state == WIRE__HOST_STATE__HOST_AWAY ? ", but is away" : role);
    }
    rollout_print_pins(deploy->ctl, table);
}

void deploy_print_status(const struct deploy *deploy)
{
    if (deploy->json != NULL) {
        add_table(deploy->json, &deploy->table);
    } else {
        rollout_print(deploy->ctl, &deploy->table, /* is_long */ true);
    }
}

/* Prints a line for each host that has neither applied the state nor refused it. */
static void print_missing(const struct deploy *deploy, enum deploy_phase phase)
{
    static const char *const reasons[] = {
        [WIRE__HOST_STATE__HOST_WAITING] = "has not answered",
        [WIRE__HOST_STATE__HOST_AWAY] = "is away",
        [WIRE__HOST_STATE__HOST_PINNED] = "is held back by another pin",
    };

    for (size_t i = 0; i < deploy->table.report_count; i++) {
        const Wire__HostReport *report = deploy->table.reports[i];
        size_t state = (size_t)report->state;
        if (state >= sizeof reasons / sizeof reasons[0] || reasons[state] == NULL ||
            (phase == PHASE_CANARIES && !deploy_is_canary(deploy, report->host))) {
            continue;
        }
        uint64_t zxid = rollout_change_name(deploy->ctl, report->path, report->running_zxid);
        (void)printf("%s %s, and ", report->host.len != 0 ? ESCAPED(report->host) : "-",
                     reasons[state]);
        if (zxid != 0) {
            (void)printf("last ran zxid %" PRIu64 " of %s\n", zxid, ESCAPED(report->path));
        } else {
            (void)printf("has never run %s\n", ESCAPED(report->path));
        }
    }
}

static void print_done(const struct deploy *deploy, enum deploy_phase phase)
{
    uint64_t count = rollout_count(&deploy->table).applied;
    const char *who = count == 1 ? "host" : "hosts";

    if (phase == PHASE_CANARIES) {
        who = count == 1 ? "canary" : "canaries";
    }
    deploy_say(deploy, "%" PRIu64 " %s %s zxid %" PRIu64 ".", count, who,
               count == 1 ? "runs" : "run", deploy->last.zxid);
}

static void print_text(const struct deploy *deploy, enum deploy_phase phase,
                       enum deploy_result result)
{
    const Wire__Rollout *unserved = rollout_unserved(&deploy->table);

    if (result == DEPLOY_DONE) {
        print_done(deploy, phase);
    } else if (phase == PHASE_BACK) {
        deploy_say(deploy, "Not all hosts are back on that state:");
    } else if (result == DEPLOY_INCOMPLETE && unserved != NULL) {
        deploy_say(deploy, "No %s runs the newest state of %s.",
                   phase == PHASE_CANARIES ? "canary" : "host", ESCAPED(unserved->path));
    }
    rollout_print_troubles(deploy->ctl, &deploy->table, /* is_long */ phase == PHASE_BACK);
    /* After a refusal the deploy has not waited for the other hosts. */
    if (result != DEPLOY_REFUSED || phase == PHASE_BACK) {
        print_missing(deploy, phase);
    }
    (void)fflush(stdout);
}

void deploy_print_wait(const struct deploy *deploy, enum deploy_phase phase,
                       enum deploy_result result)
{
    bool is_judged =
        result == DEPLOY_DONE || result == DEPLOY_REFUSED || result == DEPLOY_INCOMPLETE;
    json_t *undo = json_object_get(deploy->json, "undo");

    if (deploy->json == NULL && is_judged) {
        print_text(deploy, phase, result);
    } else if (deploy->json == NULL && phase == PHASE_BACK) {
        deploy_say(deploy,
                   "It is unknown whether all hosts are back: see quorumctl rollout status.");
    } else if (deploy->json != NULL && is_judged) {
        add_table(phase == PHASE_BACK ? undo : deploy->json, &deploy->table);
    }
    if (undo != NULL) {
        OBJECT_ADD(undo, FIELD("result", results[result].name));
    }
}

enum ctl_exit deploy_print_end(const struct deploy *deploy, enum deploy_result result)
{
    const struct ctl *ctl = deploy->ctl;

    (void)fflush(stdout);
    if (deploy->json != NULL) {
        ctl_json_print(OBJECT_ADD(json_incref(deploy->json), FIELD("result", results[result].name),
                                  FIELD_IF(ctl->path.len != 0, "path", ctl->path),
                                  FIELD("zxid", deploy->change_zxid),
                                  FLAG("pinned", deploy->turn != 0)));
    }
    if (deploy->turn != 0) {
        (void)fprintf(stderr,
                      "quorumctl: deploy %s: its pin is left; the next deploy ends it, and "
                      "'quorumctl rollout status' shows other ways\n",
                      ESCAPED(ctl->path));
    }
    if (results[result].text != NULL) {
        (void)fprintf(stderr, "quorumctl: deploy %s: %s\n", ESCAPED(ctl->path),
                      results[result].text);
    }
    return result == DEPLOY_INTERRUPTED ? (enum ctl_exit)(CTL_SIGNAL + ctl->last_signal)
                                        : results[result].code;
}
