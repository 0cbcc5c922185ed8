/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the standing of each host of a deploy. See fleet.h.
 *
 * The replicas judge a host by the newest change of the path that it watches. That is not the deploy's change for a watch
 * above the deploy's path, for a watch behind a link that the deploy switches, or after a change of an excluded name. So
 * the hosts are judged here, by their reports.
 *
 * Invariant: a host "was healthy" if it was online and healthy at the last look before its stage began. A host
 * that was still at work on an earlier change might hang, so it was healthy only once it has answered, and has not refused
 * that earlier change.
 */
#include "fs/ctl/deploy/machine/fleet.h"

#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/array.h"
#include "common/base/plant.h"

/* What is known about a host beyond its last report. */
struct memory {
    size_t number; /* see fleet_host */
    bool was_present;
    enum before before;
    bool was_crashing;
    bool breaks_outage; /* see fleet_host */
    bool is_reached;
    bool takes_part; /* it has been present since its stage began */
    bool is_canary;
    bool is_rollback_service;
    bool is_slow;
    bool has_crashed;      /* on the change; a restart of the service does not make up for that */
    uint64_t reached_zxid; /* the entry that has admitted it */
    uint64_t owed_zxid; /* an earlier change that it had not answered when the deploy began, or 0 */
    uint64_t healthy_since_ms; /* 0 while it is not healthy on the change */
    uint64_t asked_ms;         /* since when the deploy has been waiting for it, or 0 */
};

/* The ways to recognise a host, the best first. A restart changes the session, and the switch of a link changes the path. */
enum known_by {
    BY_SESSION,
    BY_PATH_AND_NAME,
    BY_NAME,
};

/* One call of fleet_survey or fleet_look. */
struct look {
    struct fleet *fleet;
    bool is_before;
    uint64_t now_ms;
    struct buffer key;
};

/* ---- reports ---- */

bool fleet_matches(ProtobufCBinaryData patterns, ProtobufCBinaryData host)
{
    char all[PIN_PATTERNS_BYTES_MAX + 1];
    char name[HOST_NAME_BYTES_MAX + 1];

    if (patterns.len == 0 || host.len == 0) {
        return false;
    }
    (void)snprintf(all, sizeof all, "%.*s", (int)patterns.len, (const char *)patterns.data);
    (void)snprintf(name, sizeof name, "%.*s", (int)host.len, (const char *)host.data);
    for (char *rest = all; rest != NULL;) {
        if (fnmatch(strsep(&rest, ","), name, FNM_CASEFOLD) == 0) {
            return true;
        }
    }
    return false;
}

bool fleet_is_away(const Wire__HostReport *report)
{
    return report->is_away;
}

/* True for the rollback service, and for a host whose path has never existed. */
static bool runs_nothing(const Wire__HostReport *report)
{
    return report->zxid != 0 && report->running_zxid == 0 && !report->refused;
}

/* Any other output belongs to a failure or to an edit. */
static bool says_why_it_waits(const Wire__HostReport *report)
{
    return report->output.len != 0 && report->health != WIRE__SERVICE_HEALTH__SERVICE_UNHEALTHY &&
           !report->refused && !report->edited;
}

static bool has_trouble(const Wire__HostReport *report)
{
    return report->health != WIRE__SERVICE_HEALTH__SERVICE_HEALTHY || says_why_it_waits(report);
}

int fleet_compare_ranks(const void *a, const void *b)
{
    uint64_t left = *(const uint64_t *)a;
    uint64_t right = *(const uint64_t *)b;

    return (left > right) - (left < right);
}

static bool is_behind(const struct fleet *fleet, const Wire__Rollout *row,
                      const Wire__HostReport *report)
{
    return report->state == WIRE__HOST_STATE__HOST_WAITING &&
           report->stuck == WIRE__STUCK__STUCK_NO && !fleet_is_above(fleet, row);
}

static bool is_catching_up(const struct fleet *fleet, const struct fleet_host *host)
{
    return host->standing != STANDING_IGNORED &&
           is_behind(fleet, fleet->table->rows[host->row], host->report) &&
           !has_trouble(host->report);
}

/* The rollback service restarts nothing, and may be busy because it waits for this deploy. */
static bool has_service(const struct fleet_host *host)
{
    return host->standing != STANDING_IGNORED && !runs_nothing(host->report);
}

uint64_t fleet_count_behind(const struct fleet *fleet)
{
    uint64_t count = 0;

    for (size_t i = 0; i < fleet->host_count; i++) {
        count += is_catching_up(fleet, &fleet->hosts[i]);
    }
    return count;
}

uint64_t fleet_count_restarting(const struct fleet *fleet)
{
    uint64_t count = 0;

    for (size_t i = 0; i < fleet->host_count; i++) {
        const struct fleet_host *host = &fleet->hosts[i];
        bool is_busy = host->report->is_busy && !fleet_is_away(host->report);
        count += has_service(host) && (is_busy || is_catching_up(fleet, host));
    }
    return count;
}

bool fleet_has_host_ahead(const struct fleet *fleet, uint64_t zxid)
{
    for (const struct fleet_host *host = fleet->hosts; host < fleet->hosts + fleet->host_count;
         host++) {
        if (fleet->table->rows[host->row]->lock_zxid == fleet->lock_zxid && has_service(host) &&
            (host->report->running_zxid > zxid || host->report->is_busy)) {
            return true;
        }
    }
    return false;
}

/* ---- memories ---- */

static struct memory *memory_at(const struct fleet *fleet, size_t index)
{
    return &fleet->memories.items[index];
}

/* Sets look->key. The rank stands for a hidden name. */
static void make_key(struct look *look, const Wire__HostReport *report, enum known_by by)
{
    const uint64_t numbers[] = {by, by == BY_SESSION ? report->session : report->rank};
    struct buffer *key = &look->key;

    buffer_clear(key);
    buffer_append(key, numbers, sizeof numbers);
    if (by == BY_PATH_AND_NAME) {
        buffer_append(key, report->path.data, report->path.len);
    }
    if (numbers[1] == 0) {
        buffer_append_u8(key, '\0');
        buffer_append(key, report->host.data, report->host.len);
    }
}

/* Returns the index of the best memory, or SIZE_MAX. Sets *out_is_own if the best way has found it. */
static size_t find_memory(struct look *look, const Wire__HostReport *report, enum known_by best,
                          bool *out_is_own)
{
    size_t index = SIZE_MAX;

    *out_is_own = false;
    for (enum known_by by = best; by <= BY_NAME; by++) {
        make_key(look, report, by);
        const struct omap_entry *entry =
            omap_get(look->fleet->memory_index, look->key.data, look->key.len);
        if (entry != NULL) {
            memcpy(&index, entry->value, sizeof index);
            *out_is_own = by == best;
            break;
        }
    }
    return index;
}

/* Finds or adds the memory of a host. A new one continues that of a namesake, unless all hosts are new. */
static struct memory *recall(struct look *look, const Wire__HostReport *report)
{
    struct fleet *fleet = look->fleet;
    enum known_by best = report->session != 0 ? BY_SESSION : BY_PATH_AND_NAME;
    struct memory memory = {.asked_ms = 0};
    bool is_own = false;
    size_t index = find_memory(look, report, best, &is_own);

    if (is_own) {
        return memory_at(fleet, index);
    }
    if (index != SIZE_MAX && !look->is_before) {
        memory = *memory_at(fleet, index);
    }
    index = fleet->memories.count;
    ARRAY_APPEND(&fleet->memories, memory);
    for (enum known_by by = best; by <= BY_NAME; by++) {
        make_key(look, report, by);
        /* Of several namesakes, one that is present has the say. */
        if (!fleet_is_away(report) ||
            omap_get(fleet->memory_index, look->key.data, look->key.len) == NULL) {
            omap_put(fleet->memory_index, look->key.data, look->key.len, &index, sizeof index);
        }
    }
    return memory_at(fleet, index);
}

/* ---- one host ---- */

/* Returns the state that the hosts of this row must have tried. */
static uint64_t goal_of(const struct fleet *fleet, const Wire__Rollout *row)
{
    bool must_answer = fleet->change.switches_link && row->lock_zxid == fleet->lock_zxid;

    if (fleet->batches.goal_zxid != 0 && row->lock_zxid == fleet->lock_zxid) {
        return fleet->batches.goal_zxid;
    }
    return must_answer ? fleet->change.zxid : MIN(row->zxid, fleet->change.zxid);
}

bool fleet_reach_has(const struct fleet_reach *reach, uint64_t rank)
{
    for (size_t i = 0; i < reach->extra_rank_count; i++) {
        if (reach->extra_ranks[i] == rank) {
            return true;
        }
    }
    return reach->is_all || (rank != 0 && rank <= reach->rank);
}

/* A host with a hidden name is a canary if it gets the change although no stage admits it. */
static bool is_canary(const struct fleet *fleet, const Wire__Rollout *row,
                      const Wire__HostReport *report)
{
    if (report->host.len != 0 || fleet->canaries.len == 0) {
        return fleet_matches(fleet->canaries, report->host);
    }
    bool is_free = report->state != WIRE__HOST_STATE__HOST_PINNED &&
                   report->state != WIRE__HOST_STATE__HOST_AWAY;
    return fleet->change.paths != NULL && !fleet_reach_has(&fleet->reach, report->rank) &&
           is_free && (row->zxid >= fleet->change.zxid || report->zxid >= fleet->change.zxid);
}

/* True if a pin other than the deploy's keeps the change from the host. The deploy's own pin can look the same, if the row
 * has changed since the release. */
static bool is_held(const struct fleet *fleet, const Wire__Rollout *row,
                    const Wire__HostReport *report)
{
    return report->state == WIRE__HOST_STATE__HOST_PINNED &&
           (!fleet->reach.is_all || row->zxid <= fleet->reach.all_zxid ||
            row->only_zxid < goal_of(fleet, row));
}

static enum standing standing_of_silent(const struct look *look, const Wire__Rollout *row,
                                        const struct fleet_host *host, const struct memory *memory)
{
    const struct fleet *fleet = look->fleet;
    uint64_t waited_ms = look->now_ms - memory->asked_ms;

    if (host->report->stuck == WIRE__STUCK__STUCK_SHALLOW) {
        return fleet_is_above(fleet, row) ? STANDING_IGNORED : STANDING_SHALLOW;
    }
    if (is_held(fleet, row, host->report)) {
        return STANDING_HELD;
    }
    bool is_spared = memory->asked_ms <= fleet->overdue_ms ||
                     (!host->was_healthy && waited_ms >= FLEET_GRACE_MS);
    /* A host says nothing during its splay. No batch follows a rollback. */
    bool may_restart = host->report->is_busy || (!host->has_tried && fleet->mark_zxid == 0);
    bool fills_batch = fleet->batches.size != 0 && may_restart && waited_ms < FLEET_RESTART_MS;
    bool is_late = fleet->has_limit ? waited_ms >= fleet->wait_ms : is_spared && !fills_batch;
    return is_late ? STANDING_SLOW : STANDING_PENDING;
}

/* A host can read a rollback just before the pin marks it. If it refuses it then, it tries again after the mark. A
 * repeated deploy gets a failed check another try too. */
static bool tries_again(const struct fleet *fleet, const Wire__HostReport *report)
{
    bool awaits_mark = report->zxid >= fleet->reach.all_zxid && report->zxid < fleet->mark_zxid;

    return report->refused && (awaits_mark || report->zxid < fleet->retry_zxid) &&
           !fleet_is_away(report) && report->state != WIRE__HOST_STATE__HOST_PINNED;
}

/* A host that another pin holds back reads no newer state, so it cannot answer a roll call. */
static bool owes_answer(const struct fleet *fleet, const struct fleet_host *host)
{
    const Wire__HostReport *report = host->report;

    return !host->has_tried || tries_again(fleet, report) ||
           (report->zxid < fleet->roll_call_zxid && report->state != WIRE__HOST_STATE__HOST_PINNED);
}

static enum standing standing_of_reached(const struct look *look, const Wire__Rollout *row,
                                         const struct fleet_host *host, const struct memory *memory)
{
    const Wire__HostReport *report = host->report;
    /* The host has accepted the change, and refuses only a later one, which is not the deploy's. */
    bool refuses_later =
        report->running_zxid >= goal_of(look->fleet, row) && report->running_zxid < row->zxid;

    if (!memory->takes_part) {
        return STANDING_ABSENT;
    }
    if (tries_again(look->fleet, report)) {
        return standing_of_silent(look, row, host, memory);
    }
    if (host->has_tried && report->refused && !refuses_later) {
        return STANDING_REFUSED;
    }
    if (memory->has_crashed ||
        (host->has_tried && report->health == WIRE__SERVICE_HEALTH__SERVICE_UNHEALTHY)) {
        return STANDING_UNHEALTHY;
    }
    if (fleet_is_away(report)) {
        return report->left_in_order ? STANDING_LEFT : STANDING_LOST;
    }
    if (owes_answer(look->fleet, host)) {
        return standing_of_silent(look, row, host, memory);
    }
    return report->health == WIRE__SERVICE_HEALTH__SERVICE_STOPPED ? STANDING_STOPPED
                                                                   : STANDING_HEALTHY;
}

static enum before before_of(const Wire__HostReport *report)
{
    if (report->refused || report->health == WIRE__SERVICE_HEALTH__SERVICE_UNHEALTHY) {
        return BEFORE_FAILING;
    }
    if (report->health == WIRE__SERVICE_HEALTH__SERVICE_STOPPED) {
        return BEFORE_STOPPED;
    }
    return has_trouble(report) ? BEFORE_BUSY : BEFORE_FINE;
}

/* Notes how a host is while the change has not reached it. */
static void note_before(const struct look *look, const Wire__Rollout *row,
                        const Wire__HostReport *report, struct memory *memory)
{
    bool is_present = !fleet_is_away(report);

    /* A key that may not deploy cannot tell hidden hosts apart, so in its dry run each of them counts as healthy before. */
    if (report->session == 0 && report->host.len == 0) {
        memory->was_present = memory->was_present || is_present;
        return;
    }
    memory->was_present = is_present;
    memory->before =
        PLANT(BLIP_HIDES_FAILURE, MAX(memory->before, before_of(report)), before_of(report));
    if (look->is_before && is_behind(look->fleet, row, report)) {
        memory->owed_zxid = row->zxid;
    }
}

static void note_answer(const struct fleet *fleet, const Wire__HostReport *report,
                        struct memory *memory)
{
    if (memory->owed_zxid == 0 || report->zxid < memory->owed_zxid) {
        return;
    }
    bool has_refused = report->zxid < fleet->change.zxid || fleet->change.paths == NULL
                           ? report->refused
                           : report->refused_earlier;
    if (has_refused) {
        memory->before = BEFORE_FAILING;
    }
    memory->owed_zxid = 0;
}

static void note_health(const struct look *look, struct fleet_host *host, struct memory *memory)
{
    if (host->standing == STANDING_PENDING && host->has_tried) {
        return; /* The wait for its answer to a roll call does not start its bake again. */
    }
    if (host->standing != STANDING_HEALTHY) {
        memory->healthy_since_ms = 0;
        return;
    }
    if (memory->healthy_since_ms == 0) {
        memory->healthy_since_ms = look->now_ms;
    }
    host->healthy_ms = look->now_ms - memory->healthy_since_ms;
}

static void note_outage(struct fleet_host *host, struct memory *memory)
{
    const Wire__HostReport *report = host->report;
    bool is_healthy = report->health == WIRE__SERVICE_HEALTH__SERVICE_HEALTHY &&
                      report->zxid != 0 && !fleet_is_away(report) &&
                      host->standing != STANDING_IGNORED;

    if (report->crashed && !host->has_read_change) {
        memory->was_crashing = true;
    }
    if (is_healthy || (report->crashed && !memory->was_crashing)) {
        memory->breaks_outage = true;
    }
    host->breaks_outage = memory->breaks_outage;
}

static void look_at_reached(const struct look *look, struct fleet_host *host, struct memory *memory)
{
    const struct fleet *fleet = look->fleet;
    const Wire__HostReport *report = host->report;
    const Wire__Rollout *row = fleet->table->rows[host->row];

    host->has_read_change = fleet->change.paths != NULL && report->zxid >= fleet->change.zxid;
    if (memory->asked_ms == 0) {
        memory->asked_ms = look->now_ms;
    }
    if (memory->reached_zxid == 0) {
        memory->reached_zxid = fleet->reach.zxid;
    }
    /* An agent that has just started knows nothing about its service yet. */
    bool is_starting = report->zxid == 0 && !fleet_is_away(report);
    host->has_tried =
        !is_starting && MAX(report->zxid, report->running_zxid) >= goal_of(fleet, row);
    host->has_begun = host->has_read_change || report->sent_zxid > memory->reached_zxid;
    memory->takes_part = memory->takes_part || memory->was_present || !fleet_is_away(report) ||
                         host->has_read_change;
    if (host->has_read_change && report->crashed && !report->unproven) {
        memory->has_crashed = PLANT(CRASH_FORGOTTEN, false, true);
    }
    host->standing = standing_of_reached(look, row, host, memory);
    /* The steps of a rollback hold a slow host back, which makes it no faster. */
    memory->is_slow =
        host->standing == STANDING_SLOW || (host->standing == STANDING_HELD && memory->is_slow);
    if (!owes_answer(fleet, host)) {
        memory->asked_ms = 0;
    }
}

static void look_at_host(const struct look *look, struct fleet_host *host, struct memory *memory)
{
    const struct fleet *fleet = look->fleet;
    const Wire__HostReport *report = host->report;
    const Wire__Rollout *row = fleet->table->rows[host->row];
    bool is_away = fleet_is_away(report);

    if (look->is_before) {
        memory->number = (size_t)(host - fleet->hosts) + 1;
    }
    host->number = memory->number;
    memory->is_canary = memory->is_canary || is_canary(fleet, row, report);
    memory->is_reached =
        memory->is_reached ||
        (!look->is_before && (memory->is_canary || fleet_reach_has(&fleet->reach, report->rank)));
    if (!memory->is_reached) {
        note_before(look, row, report, memory);
    }
    note_answer(fleet, report, memory);
    /* An operator has stopped the service so shortly before the change that no report has shown it. */
    if (report->unproven && before_of(report) == BEFORE_STOPPED && memory->before == BEFORE_FINE) {
        memory->before = BEFORE_STOPPED;
    }
    host->was_healthy =
        memory->was_present && memory->before == BEFORE_FINE && memory->owed_zxid == 0;
    host->before = memory->before;
    host->is_canary = memory->is_canary;
    if (runs_nothing(report) && (memory->is_rollback_service || fleet_is_above(fleet, row))) {
        host->standing = STANDING_IGNORED;
    } else if (!memory->is_reached) {
        host->standing = is_away ? STANDING_ABSENT : STANDING_OUTSIDE;
    } else {
        look_at_reached(look, host, memory);
    }
    note_health(look, host, memory);
    note_outage(host, memory);
}

/* ---- all hosts ---- */

static bool might_roll_back(const Wire__HostReport *report)
{
    return report->state == WIRE__HOST_STATE__HOST_APPLIED && runs_nothing(report);
}

/* While all services of a path are down, as without their database, an earlier version cannot prove itself. */
static void excuse_outage(struct fleet_host *hosts, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (hosts[i].breaks_outage || hosts[i].standing == STANDING_REFUSED) {
            return;
        }
    }
    for (size_t i = 0; i < count; i++) {
        hosts[i].is_excused = hosts[i].standing == STANDING_UNHEALTHY;
    }
}

/* Looks at the `count` hosts of one row. The row tells only how many of them are rollback services. */
static void look_at_row(struct look *look, struct fleet_host *hosts, size_t count)
{
    const Wire__Rollout *row = look->fleet->table->rows[hosts[0].row];
    uint64_t suspects = 0;

    for (size_t i = 0; i < count; i++) {
        suspects += might_roll_back(hosts[i].report);
    }
    for (size_t i = 0; i < count; i++) {
        struct memory *memory = recall(look, hosts[i].report);
        memory->is_rollback_service =
            memory->is_rollback_service ||
            (suspects == row->rollback_services && might_roll_back(hosts[i].report));
        look_at_host(look, &hosts[i], memory);
    }
    if (look->fleet->goes_back) {
        excuse_outage(hosts, count);
    }
    fleet_ignore_replaced(hosts, PLANT(REPLACED_HOSTS_COUNT, 0, count));
    for (size_t i = 0; i < count; i++) {
        look->fleet->counts[hosts[i].standing]++;
    }
}

static enum err look_at_table(struct look *look, const struct rollout_table *table)
{
    struct fleet *fleet = look->fleet;

    free(fleet->hosts);
    fleet->hosts = xcalloc(table->report_count + 1, sizeof *fleet->hosts);
    fleet->host_count = 0;
    fleet->table = table;
    memset(fleet->counts, 0, sizeof fleet->counts);
    for (size_t row = 0; row < table->row_count; row++) {
        size_t first = fleet->host_count;
        for (size_t i = first; i < table->report_count &&
                               ctl_is_equal(table->reports[i]->path, table->rows[row]->path);
             i++) {
            fleet->hosts[fleet->host_count++] =
                (struct fleet_host){.report = table->reports[i], .row = row};
        }
        if (fleet->host_count != first) {
            look_at_row(look, fleet->hosts + first, fleet->host_count - first);
        }
    }
    buffer_done(&look->key);
    /* A report without a row would hide all reports after it. */
    return fleet->host_count == table->report_count ? ERR_OK : ERR_MALFORMED;
}

enum err fleet_survey(struct fleet *fleet, const struct rollout_table *table)
{
    omap_free(fleet->change.paths);
    fleet->change = (struct fleet_change){.zxid = 0};
    fleet_forget_lines(fleet);
    omap_free(fleet->memory_index);
    fleet->memories.count = 0;
    fleet->memory_index = omap_new();
    return look_at_table(&(struct look){.fleet = fleet, .is_before = true}, table);
}

enum err fleet_look(struct fleet *fleet, const struct rollout_table *table, uint64_t now_ms)
{
    return look_at_table(&(struct look){.fleet = fleet, .now_ms = now_ms}, table);
}

void fleet_restart_clocks(struct fleet *fleet)
{
    for (size_t i = 0; i < fleet->memories.count; i++) {
        struct memory *memory = memory_at(fleet, i);
        memory->healthy_since_ms = 0;
        if (fleet->has_limit || !memory->is_slow) {
            memory->asked_ms = 0;
        }
    }
}

void fleet_forget_crashes(struct fleet *fleet)
{
    for (size_t i = 0; i < fleet->memories.count; i++) {
        memory_at(fleet, i)->has_crashed = false;
    }
}

void fleet_done(struct fleet *fleet)
{
    free(fleet->hosts);
    omap_free(fleet->change.paths);
    omap_free(fleet->memory_index);
    ARRAY_DONE(&fleet->memories);
    fleet_forget_lines(fleet);
}

uint64_t fleet_count_known(const struct fleet *fleet)
{
    return fleet->host_count - fleet->counts[STANDING_IGNORED];
}

uint64_t fleet_count_away(const struct fleet *fleet)
{
    return fleet->counts[STANDING_ABSENT] + fleet->counts[STANDING_LEFT] +
           fleet->counts[STANDING_LOST];
}

uint64_t fleet_count_online(const struct fleet *fleet)
{
    return fleet_count_known(fleet) - fleet_count_away(fleet);
}
