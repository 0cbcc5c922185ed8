/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells the user how a deploy goes. A change has the zxid that `quorumctl log` shows for it.
 */
#include <stdarg.h>

#include "common/base/clock.h"
#include "fs/ctl/deploy/deploy.h"

#define NAMED_MAX 20u /* exceptions in the whole text; the JSON has all */

static const struct {
    const char *name;
    const char *text;
    enum ctl_exit code;
} results[] = {
    [DEPLOY_DONE] = {"done", NULL, CTL_OK},
    [DEPLOY_PARTIAL] = {"partial", NULL, CTL_PARTIAL},
    [DEPLOY_REFUSED] = {"refused", "a host has refused this folder, or is unhealthy with it",
                        CTL_REFUSED},
    [DEPLOY_INCOMPLETE] = {"incomplete", "not all hosts have applied this folder", CTL_INCOMPLETE},
    [DEPLOY_TOO_FEW] = {"incomplete", NULL, CTL_INCOMPLETE},
    [DEPLOY_SUPERSEDED] = {"superseded", "somebody else has intervened", CTL_INCOMPLETE},
    [DEPLOY_INTERRUPTED] = {"interrupted", "interrupted", CTL_SIGNAL},
    [DEPLOY_FAILED] = {"failed", NULL, CTL_FAILED},
};

static const struct {
    const char *name;
    const char *text; /* NULL if such a host is no exception */
} standings[STANDINGS] = {
    [STANDING_IGNORED] = {"ignored", NULL},
    [STANDING_ABSENT] = {"absent", "is away"},
    [STANDING_OUTSIDE] = {"outside", NULL},
    [STANDING_PENDING] = {"pending", NULL},
    [STANDING_WELL] = {"well", NULL},
    [STANDING_STOPPED] = {"stopped", "has its service stopped"},
    [STANDING_LEFT] = {"left", "has shut down"},
    [STANDING_REFUSED] = {"refused", "refused"},
    [STANDING_UNHEALTHY] = {"unhealthy", "is unhealthy"},
    [STANDING_LOST] = {"lost", "has gone away"},
    [STANDING_SLOW] = {"slow", "has not answered"},
    [STANDING_SHALLOW] = {"shallow", "watches without -r, so it does not see the change"},
    [STANDING_HELD] = {"held", "is held back by another pin"},
};

/* The order in which exceptions are named. */
enum weight {
    WEIGHT_HARMED,
    WEIGHT_NOT_WELL,
    WEIGHT_OTHER,
    WEIGHTS,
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

static const char *name_of(const struct fleet_host *host)
{
    return host->report->host.len != 0 ? ESCAPED(host->report->host) : "-";
}

static const char *noun_of(uint64_t count, bool are_canaries)
{
    if (are_canaries) {
        return count == 1 ? "canary" : "canaries";
    }
    return count == 1 ? "host" : "hosts";
}

/* ---- JSON ---- */

static json_t *host_json(const struct deploy *deploy, const struct fleet_host *host)
{
    json_t *object =
        OBJECT_ADD(rollout_report_json(host->report), FLAG("was_well", host->was_well));

    if (deploy->options->is_dry_run) {
        return OBJECT_ADD(object, FIELD_IF(host->planned_stage != 0, "stage", host->planned_stage));
    }
    return OBJECT_ADD(object, FIELD("standing", standings[host->standing].name));
}

static void add_fleet(const struct deploy *deploy, json_t *object)
{
    const struct fleet *fleet = &deploy->fleet;
    json_t *hosts = json_array();

    for (size_t i = 0; i < fleet->host_count; i++) {
        const struct fleet_host *host = &fleet->hosts[i];
        if (host->standing != STANDING_IGNORED ||
            !fleet_is_above(fleet, deploy->table.rows[host->row])) {
            (void)json_array_append_new(hosts, host_json(deploy, host));
        }
    }
    OBJECT_ADD(object, FIELD("paths", rollout_paths_json(&deploy->table)), FIELD("hosts", hosts),
               FIELD("absent", fleet_count_away(fleet)));
}

static void add_stage(const struct deploy *deploy, json_t *stage)
{
    if (json_object_get(deploy->json, "stages") == NULL) {
        OBJECT_ADD(deploy->json, FIELD("stages", json_array()));
    }
    (void)json_array_append_new(json_object_get(deploy->json, "stages"), stage);
}

/* ---- the plan ---- */

void deploy_print_hosts(const struct deploy *deploy)
{
    const struct fleet *fleet = &deploy->fleet;

    if (deploy->json != NULL) {
        add_fleet(deploy, deploy->json);
        return;
    }
    for (const struct fleet_host *host = fleet->hosts; host < fleet->hosts + fleet->host_count;
         host++) {
        (void)printf("%s watches %s", name_of(host), ESCAPED(host->report->path));
        if (fleet_is_away(host->report)) {
            (void)fputs(", but is away", stdout);
        } else if (host->is_canary) {
            (void)fputs(", as a canary", stdout);
        } else if (deploy->options->share_count != 0 && host->planned_stage != 0) {
            (void)printf(", in stage %u", host->planned_stage);
        }
        (void)puts(host->planned_stage != 0 && !host->was_well ? ", and is not well" : "");
    }
    rollout_print_pins(deploy->ctl, &deploy->table);
}

void deploy_print_changes(void *arg, const struct plan *plan, uint64_t zxid)
{
    const struct deploy *deploy = arg;

    if (deploy->json != NULL) {
        OBJECT_ADD(deploy->json, FIELD("changes", plan_json(plan)));
    } else {
        (void)plan_print_result(plan, zxid);
        (void)fflush(stdout);
    }
}

void deploy_print_plan(const struct deploy *deploy)
{
    const struct deploy_options *options = deploy->options;
    uint32_t count = deploy_stage_count(options);
    uint64_t reached = 0;

    for (uint32_t number = 1; number <= count; number++) {
        uint64_t added = 0;
        for (size_t i = 0; i < deploy->fleet.host_count; i++) {
            added += deploy->fleet.hosts[i].planned_stage == number;
        }
        reached += added;
        bool are_canaries = number == 1 && options->canaries.len != 0;
        uint64_t tolerated = are_canaries ? 0 : share_rounded_down(options->tolerance, reached);
        if (deploy->json != NULL) {
            add_stage(deploy, OBJECT(FIELD("reached", reached), FIELD("tolerated", tolerated)));
        } else if (count > 1 || options->bake_ms != 0) {
            deploy_say(deploy,
                       "Stage %u of %u: %" PRIu64 " %s, %" PRIu64 " in all, of which %" PRIu64
                       " may fail; bakes for %s.",
                       number, count, added, noun_of(added, are_canaries), reached, tolerated,
                       rollout_duration_text(options->bake_ms).text);
        }
    }
    if (deploy->json != NULL) {
        OBJECT_ADD(deploy->json, FLAG("dry_run", true));
    }
}

/* ---- exceptions ---- */

static enum weight weight_of(const struct fleet_host *host)
{
    if (host->standing >= STANDING_REFUSED) {
        return host->was_well || host->is_canary ? WEIGHT_HARMED : WEIGHT_NOT_WELL;
    }
    return host->is_canary && host->standing != STANDING_ABSENT ? WEIGHT_HARMED : WEIGHT_OTHER;
}

static void print_exception(const struct deploy *deploy, const struct fleet_host *host)
{
    const Wire__HostReport *report = host->report;

    if (host->standing == STANDING_REFUSED) {
        rollout_print_refusal(deploy->ctl, report,
                              rollout_change_name(deploy->ctl, report->path, report->zxid));
    } else {
        uint64_t zxid = rollout_change_name(deploy->ctl, report->path, report->running_zxid);
        (void)printf("%s %s, and ", name_of(host), standings[host->standing].text);
        if (zxid != 0) {
            (void)printf("last ran zxid %" PRIu64 " of %s\n", zxid, ESCAPED(report->path));
        } else {
            (void)printf("has never run %s\n", ESCAPED(report->path));
        }
        if (host->standing == STANDING_UNHEALTHY ||
            (host->standing == STANDING_SLOW && !report->refused)) {
            rollout_print_output(report);
        }
    }
    if (host->standing >= STANDING_REFUSED && !host->was_well) {
        (void)puts("    (this host was not well before the deploy either)");
        if (host->standing == STANDING_REFUSED) {
            (void)puts("    (once it is repaired, reload its watch, so that it tries again)");
        }
    }
}

static void print_exceptions(struct deploy *deploy)
{
    const struct fleet *fleet = &deploy->fleet;
    uint64_t unnamed = 0;

    for (enum weight weight = WEIGHT_HARMED; weight < WEIGHTS; weight++) {
        for (const struct fleet_host *host = fleet->hosts; host < fleet->hosts + fleet->host_count;
             host++) {
            /* Hosts that are away explain a failure only as canaries, and are named after the undo. */
            bool can_wait = host->standing == STANDING_ABSENT && !host->is_canary &&
                            deploy->stage != 0 && deploy->verdict.outcome != STAGE_PASSES;
            if (standings[host->standing].text == NULL || weight_of(host) != weight || can_wait) {
                continue;
            }
            if (deploy->named_count < NAMED_MAX) {
                deploy->named_count++;
                print_exception(deploy, host);
            } else {
                unnamed++;
            }
        }
    }
    if (unnamed != 0) {
        (void)printf("%" PRIu64 " more %s not named; --json lists all.\n", unnamed,
                     unnamed == 1 ? "host is" : "hosts are");
    }
}

/* ---- stages ---- */

static uint64_t count_not_well(const struct fleet *fleet)
{
    uint64_t count = 0;

    for (enum standing standing = STANDING_REFUSED; standing < STANDINGS; standing++) {
        count += fleet->counts[standing];
    }
    return count;
}

void deploy_print_progress(const struct deploy *deploy)
{
    const uint64_t *counts = deploy->fleet.counts;
    uint64_t now_ms = clock_monotonic_ms();
    char stage[48] = "going back";
    char left[64] = "";

    if (deploy->stage != 0) {
        (void)snprintf(stage, sizeof stage, "stage %u of %u%s", deploy->stage,
                       deploy_stage_count(deploy->options), deploy->is_baking ? ", baking" : "");
    }
    if (deploy->until_ms > now_ms) {
        (void)snprintf(left, sizeof left, "; %s left",
                       rollout_duration_text(deploy->until_ms - now_ms).text);
    }
    ctl_progress("%s: %" PRIu64 " well, %" PRIu64 " not well, %" PRIu64 " waiting%s", stage,
                 counts[STANDING_WELL], count_not_well(&deploy->fleet), counts[STANDING_PENDING],
                 left);
}

static void print_away(const struct fleet *fleet, FILE *file)
{
    uint64_t away = fleet_count_away(fleet);

    if (away != 0) {
        (void)fprintf(file, "; %" PRIu64 " of %" PRIu64 " known hosts %s away", away,
                      fleet_count_known(fleet), away == 1 ? "is" : "are");
    }
}

static void print_counts(const struct deploy *deploy, bool is_last)
{
    const struct fleet *fleet = &deploy->fleet;
    uint64_t well = fleet->counts[STANDING_WELL];
    uint64_t stopped = fleet->counts[STANDING_STOPPED];
    uint64_t not_well = count_not_well(fleet) - fleet->counts[STANDING_LOST];

    if (deploy->options->share_count != 0 && deploy->stage != 0) {
        (void)printf("Stage %u of %u: ", deploy->stage, deploy_stage_count(deploy->options));
    }
    (void)printf("%" PRIu64 " %s %s zxid %" PRIu64, well,
                 noun_of(well, deploy_is_canary_stage(deploy)), well == 1 ? "runs" : "run",
                 fleet->change.zxid);
    if (stopped != 0) {
        (void)printf("; %" PRIu64 " %s stopped", stopped, stopped == 1 ? "is" : "are");
    }
    if (not_well != 0) {
        (void)printf("; %" PRIu64 " %s not well", not_well, not_well == 1 ? "is" : "are");
    }
    if (is_last) {
        print_away(fleet, stdout);
    }
    (void)puts(".");
}

static void print_failure(const struct deploy *deploy)
{
    const struct fleet_verdict *verdict = &deploy->verdict;
    const char *who = deploy_is_canary_stage(deploy) ? "canary" : "host";

    if (verdict->untried != NULL) {
        deploy_say(deploy, "No %s runs the newest state of %s.", who,
                   ESCAPED(verdict->untried->path));
    } else if (verdict->outcome == STAGE_UNPROVEN) {
        deploy_say(deploy, "No %s is well on the new state.", who);
    } else if (verdict->has_failed_canary) {
        deploy_say(deploy, "A canary is not well on the new state.");
    } else {
        deploy_say(deploy,
                   "Stage %u of %u has harmed %" PRIu64 " of %" PRIu64
                   " %s, and --tolerate allows %" PRIu64 ".",
                   deploy->stage, deploy_stage_count(deploy->options), verdict->harmed,
                   verdict->reached, noun_of(verdict->reached, /* are_canaries */ false),
                   verdict->tolerated);
    }
}

void deploy_print_stage(struct deploy *deploy, enum deploy_result result)
{
    const struct fleet_verdict *verdict = &deploy->verdict;
    bool has_passed = verdict->outcome == STAGE_PASSES;
    bool is_last = !has_passed || deploy->stage == deploy_stage_count(deploy->options);

    if (deploy->json != NULL) {
        add_stage(deploy,
                  OBJECT(FIELD("reached", verdict->reached), FIELD("tolerated", verdict->tolerated),
                         FIELD("harmed", verdict->harmed), FIELD("result", results[result].name)));
        if (is_last) {
            add_fleet(deploy, deploy->json);
        }
        return;
    }
    if (is_last) {
        print_exceptions(deploy);
    }
    if (has_passed) {
        print_counts(deploy, is_last);
    } else {
        print_failure(deploy);
    }
    (void)fflush(stdout);
}

/* ---- the end ---- */

void deploy_print_undo(const struct deploy *deploy, uint64_t zxid)
{
    uint64_t base = rollout_change_name(deploy->ctl, deploy_path(deploy), deploy->base_zxid);

    if (deploy->json != NULL) {
        OBJECT_ADD(deploy->json,
                   FIELD("undo", OBJECT(FIELD("at_zxid", base), FIELD("zxid", zxid))));
    } else if (zxid != 0) {
        deploy_say(deploy,
                   "Undone: %s is back at the state of zxid %" PRIu64 ", as zxid %" PRIu64 ".",
                   ESCAPED(deploy->ctl->path), base, zxid);
    } else {
        deploy_say(deploy, "%s is already back at the state of zxid %" PRIu64 ".",
                   ESCAPED(deploy->ctl->path), base);
    }
}

void deploy_print_back(struct deploy *deploy, enum deploy_result result)
{
    bool is_judged =
        result == DEPLOY_DONE || result == DEPLOY_REFUSED || result == DEPLOY_INCOMPLETE;
    json_t *undo = json_object_get(deploy->json, "undo");

    if (undo != NULL) {
        OBJECT_ADD(undo, FIELD("result", results[result].name));
        if (is_judged) {
            add_fleet(deploy, undo);
        }
    } else if (!is_judged) {
        deploy_say(deploy,
                   "It is unknown whether all hosts are back: see quorumctl rollout status.");
    } else if (deploy->json == NULL) {
        if (result != DEPLOY_DONE) {
            deploy_say(deploy, "Not all hosts are back on that state:");
        }
        print_exceptions(deploy);
        print_counts(deploy, /* is_last */ true);
    }
}

void deploy_print_status(const struct deploy *deploy)
{
    struct rollout_table table = {.row_count = 0};
    enum err err = rollout_read(deploy->ctl, 0, /* all_reports */ deploy->json != NULL, &table);

    if (err == ERR_OK && deploy->json != NULL) {
        (void)json_object_update_new(deploy->json, rollout_json(&table));
    } else if (err == ERR_OK) {
        rollout_print(deploy->ctl, &table, /* is_long */ false);
    }
    rollout_table_done(&table);
}

static void print_partial(const struct deploy *deploy)
{
    uint64_t lacking = deploy->verdict.lacking;

    (void)fprintf(stderr, "quorumctl: deploy %s: this folder is kept, but %" PRIu64 " %s it",
                  ESCAPED(deploy->ctl->path), lacking, lacking == 1 ? "host lacks" : "hosts lack");
    print_away(&deploy->fleet, stderr);
    (void)fputc('\n', stderr);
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
    if (result == DEPLOY_PARTIAL) {
        print_partial(deploy);
    } else if (results[result].text != NULL) {
        (void)fprintf(stderr, "quorumctl: deploy %s: %s\n", ESCAPED(ctl->path),
                      results[result].text);
    }
    return result == DEPLOY_INTERRUPTED ? (enum ctl_exit)(CTL_SIGNAL + ctl->last_signal)
                                        : results[result].code;
}
