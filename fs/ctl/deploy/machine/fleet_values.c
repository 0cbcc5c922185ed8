/* SPDX-License-Identifier: Apache-2.0
 *
 * Gives the first stage a host for each changed value. See fleet.h.
 *
 * After an edit of the section [db*], the canary web1 bakes the files that it had, and the next stage would take the new
 * value to all databases at once. So the first stage gains one of them. --tolerate cannot let the stage pass without it.
 *
 * Invariant: the first stage passes only if, for each line, a host that gets it is healthy, or no online host that gets it
 * was healthy before. Only the limit on extra ranks makes an exception, and the user is warned of that.
 *
 * Each agent reports the names that its host's own file sets. A host is "unknown" if that file has an error, or if its names
 * exceed 2,048 bytes. The file may then set any name, so such a host tries a line only if no known one is healthy, and no
 * warning says that it lacks a value. No host is added without stages or batches, or for a value that no template uses.
 */
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/plant.h"
#include "fs/ctl/deploy/machine/fleet.h"

/* ---- the lines ---- */

struct value_host fleet_value_host(const struct fleet_host *host,
                                   char name[static HOST_NAME_BYTES_MAX + 1])
{
    const Wire__HostReport *report = host->report;
    bool may_render = report->kind == WIRE__AGENT_KIND__AGENT_KIND_RENDERS ||
                      report->kind == WIRE__AGENT_KIND__AGENT_KIND_UNKNOWN;

    (void)snprintf(name, HOST_NAME_BYTES_MAX + 1, "%.*s", (int)report->host.len,
                   report->host.len != 0 ? (const char *)report->host.data : "");
    return (struct value_host){.name =
                                   may_render && host->standing != STANDING_IGNORED ? name : NULL,
                               .lists_names = report->lists_names,
                               .own_names = (const char *)report->own_names.data,
                               .own_names_len = report->own_names.len};
}

/* Takes the array of reaches over. */
static void add_line(struct fleet *fleet, const struct fleet_group *group, const char *dir,
                     struct changed_line *change)
{
    struct fleet_line line = {.name = xstrdup(change->name),
                              .change = *change,
                              .first_number = group->hosts[0].number,
                              .span = group->count};
    const char *file = change->origin == VALUES_OF_SECRETS ? SECRETS_NAME : VALUES_NAME;

    line.change.name = NULL;
    line.file = xprintf("%s%s", dir, file);
    ARRAY_APPEND(&fleet->lines, line);
    change->reaches = NULL;
}

/* The host that is added for a section often gets the changed defaults too, so the narrow lines come first. */
static int narrowest_first(const void *a, const void *b)
{
    const struct changed_line *left = &((const struct fleet_line *)a)->change;
    const struct changed_line *right = &((const struct fleet_line *)b)->change;

    if (left->host_count != right->host_count) {
        return left->host_count < right->host_count ? -1 : 1;
    }
    return left->number - right->number;
}

void fleet_add_lines(struct fleet *fleet, const struct fleet_group *group, const char *dir,
                     struct values *before, struct values *after)
{
    AUTO_FREE struct value_host *hosts = xcalloc(group->count, sizeof *hosts);
    char(*names)[HOST_NAME_BYTES_MAX + 1] = xcalloc(group->count, sizeof *names);
    AUTO(changed_lines_done) struct changed_lines changes = {0};

    for (size_t i = 0; i < group->count; i++) {
        hosts[i] = fleet_value_host(&group->hosts[i], names[i]);
    }
    value_change_find(before, after, hosts, group->count, &changes);
    for (size_t i = 0; i < changes.count; i++) {
        add_line(fleet, group, dir, &changes.items[i]);
    }
    if (fleet->lines.count > 1) {
        qsort(fleet->lines.items, fleet->lines.count, sizeof *fleet->lines.items, narrowest_first);
    }
    free(names);
}

void fleet_forget_lines(struct fleet *fleet)
{
    for (size_t i = 0; i < fleet->lines.count; i++) {
        free(fleet->lines.items[i].file);
        free(fleet->lines.items[i].name);
        free(fleet->lines.items[i].change.reaches);
    }
    ARRAY_DONE(&fleet->lines);
    ARRAY_DONE(&fleet->additions);
}

/* ---- their hosts ---- */

static enum value_reach reach_of(const struct fleet_line *line, const struct fleet_host *host)
{
    if (host->number < line->first_number || host->number - line->first_number >= line->span) {
        return REACH_NO;
    }
    return (enum value_reach)line->change.reaches[host->number - line->first_number];
}

/* Returns how much the host can tell about the line, or 0. Health counts most, and then that it surely gets the value. */
static unsigned worth_of(const struct fleet_line *line, const struct fleet_host *host)
{
    enum value_reach reach = reach_of(line, host);
    bool is_healthy = host->was_healthy || host->standing == STANDING_HEALTHY;

    if (reach == REACH_NO || host->standing < STANDING_OUTSIDE || fleet_is_away(host->report)) {
        return 0;
    }
    return (is_healthy ? REACH_YES : 0u) + reach;
}

/* Returns a host outside the stage that is worth more than any inside, or NULL. */
static const struct fleet_host *find_better_host(const struct fleet *fleet,
                                                 const struct fleet_line *line)
{
    const struct fleet_host *best = NULL;
    unsigned best_worth = 0;
    unsigned inside_worth = 0;

    for (const struct fleet_host *host = fleet->hosts; host < fleet->hosts + fleet->host_count;
         host++) {
        unsigned worth = worth_of(line, host);
        if (host->standing != STANDING_OUTSIDE || host->is_canary) {
            inside_worth = MAX(inside_worth, worth);
        } else if (worth > best_worth || (best != NULL && worth == best_worth &&
                                          host->report->rank < best->report->rank)) {
            best = host;
            best_worth = worth;
        }
    }
    return best_worth > inside_worth ? best : NULL;
}

void fleet_cover_lines(struct fleet *fleet)
{
    for (size_t i = 0; i < PLANT(CANARY_PASSES_ANY_VALUE, 0, fleet->lines.count); i++) {
        const struct fleet_line *line = &fleet->lines.items[i];
        const struct fleet_host *host = find_better_host(fleet, line);
        if (host != NULL && fleet->batches.room != 0) {
            const struct fleet_addition addition = {
                .line = line, .host = fleet_admit_host(fleet, host) ? host : NULL};
            ARRAY_APPEND(&fleet->additions, addition);
        }
    }
}

/* The evidence of the stage's hosts on one line. A host that surely has the value outweighs one that may have it. */
struct evidence {
    enum value_reach proven;
    uint64_t proven_ms;
    enum value_reach failed;
    bool has_fault;
};

static struct evidence gather_evidence(const struct fleet *fleet, const struct fleet_line *line)
{
    struct evidence evidence = {.proven = REACH_NO};

    for (const struct fleet_host *host = fleet->hosts; host < fleet->hosts + fleet->host_count;
         host++) {
        enum value_reach reach = reach_of(line, host);
        enum standing standing = host->standing;
        if (reach == REACH_NO) {
            continue;
        }
        if (standing == STANDING_HEALTHY && reach >= evidence.proven) {
            evidence.proven_ms =
                MAX(host->healthy_ms, reach == evidence.proven ? evidence.proven_ms : 0);
            evidence.proven = reach;
        } else if (host->was_healthy &&
                   (standing >= STANDING_REFUSED || standing == STANDING_STOPPED)) {
            evidence.failed = MAX(evidence.failed, reach);
            evidence.has_fault = evidence.has_fault || standing <= STANDING_UNHEALTHY;
        }
    }
    return evidence;
}

/* Asserts the invariant for a line that passes without proof. */
static void check_none_was_healthy(const struct fleet *fleet, const struct fleet_line *line)
{
    for (size_t i = 0; i < fleet->host_count; i++) {
        const struct fleet_host *host = &fleet->hosts[i];
        CHECK(PLANT_IS_ACTIVE || !host->was_healthy || worth_of(line, host) == 0);
    }
}

const struct fleet_line *fleet_check_lines(const struct fleet *fleet, struct fleet_verdict *verdict)
{
    bool has_room = fleet->reach.extra_rank_count < STAGE_EXTRA_RANKS_MAX;
    const struct fleet_line *uncovered = NULL;

    for (size_t i = 0; verdict->outcome == STAGE_PASSES &&
                       i < PLANT(CANARY_PASSES_ANY_VALUE, 0, fleet->lines.count);
         i++) {
        const struct fleet_line *line = &fleet->lines.items[i];
        const struct evidence evidence = gather_evidence(fleet, line);
        if (PLANT(FAILED_VALUE_TOLERATED, false, evidence.failed > evidence.proven)) {
            verdict->outcome = STAGE_UNPROVEN;
            verdict->has_fault = evidence.has_fault;
            return line;
        }
        if (evidence.proven != REACH_NO) {
            verdict->proven_ms = MIN(verdict->proven_ms, evidence.proven_ms);
        }
        /* The host of a line may have shut down, or a better one may have come online. */
        if (has_room && find_better_host(fleet, line) != NULL) {
            uncovered = line;
        } else if (has_room && evidence.proven == REACH_NO) {
            check_none_was_healthy(fleet, line);
        }
    }
    if (uncovered != NULL) {
        verdict->outcome = STAGE_UNPROVEN;
        verdict->may_grow = true;
    }
    return uncovered;
}
