/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the rollout state (rollout/rollout.h) page by page with the permissions of an anonymous client, and adds it up. Hosts
 * can report any number of paths and any output, so every list has a limit.
 */
#include "server/http/rollout_survey.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/text.h"
#include "common/host/prometheus.h"
#include "common/node/versions.h"
#include "server/base/state.h"
#include "server/http/answer.h"
#include "server/http/public_log.h"
#include "server/tree/rollout/rollout.h"

#define PAGE_PAUSE_MS   5u
#define SURVEY_PAUSE_MS 1000u
/* Each page of a survey adds this much to the pause before the next survey. So surveys use at most 1 % of a CPU. */
#define PAUSE_PER_PAGE_MS   200u
#define CHANGES_PER_PAGE    192u /* so many changes of a history cost as much as a page */
#define PATHS_SHOWN         200u
#define PATH_BYTES_SHOWN    256u
#define REFUSALS_SHOWN      50u
#define REFUSALS_PATH_SHOWN 5u
#define NAMES_PATH_SHOWN    10u /* in each list of hosts */

static const char *const states[] = {"applied", "refused", "waiting", "pinned", "away"};
#define STATES (sizeof states / sizeof states[0])
/* A host with such trouble has one of the states too. */
static const char *const troubles[] = {"unhealthy", "stopped", "edited"};
#define TROUBLES (sizeof troubles / sizeof troubles[0])

static json_int_t number_of(const json_t *object, const char *key)
{
    return json_integer_value(json_object_get(object, key));
}

/* Returns the row for a path. The survey owns the row. */
static json_t *row_of(json_t *rows, ProtobufCBinaryData path)
{
    json_t *name = json_of_name(path.data, path.len <= PATH_BYTES_SHOWN ? path.len : 0);
    const char *key = name != NULL ? json_string_value(name) : "";

    if (json_object_get(rows, key) == NULL && json_object_size(rows) >= PATHS_SHOWN) {
        key = "";
    }
    if (json_object_get(rows, key) == NULL) {
        (void)json_object_set_new(
            rows, key,
            json_pack("{s:s?, s:[], s:[], s:[], s:[], s:[], s:[], s:[], s:{}}", "path",
                      key[0] != '\0' ? key : NULL, "refusals", "away_hosts", "waiting_hosts",
                      "unhealthy_hosts", "stopped_hosts", "edited_hosts", "versions",
                      "unhealthy_states"));
    }
    json_t *row = json_object_get(rows, key);
    json_decref(name);
    return row;
}

static void add_number(json_t *row, const char *key, uint64_t number)
{
    (void)json_object_set_new(row, key, json_integer(number_of(row, key) + (json_int_t)number));
}

/* The row that sums up several paths shows one of their deploys, and an abandoned one first. */
static void add_deploy(json_t *row, const Wire__Rollout *rollout, bool has_path)
{
    const Wire__Stage *stage = rollout->stage != NULL ? rollout->stage : WIRE(Stage, stage, );

    if (rollout->lock_zxid == 0 ||
        (json_object_get(row, "deploy") != NULL && !rollout->is_abandoned)) {
        return;
    }
    (void)json_object_set_new(
        row, "deploy",
        json_pack(
            "{s:o, s:o, s:b, s:I, s:I, s:b, s:I, s:b, s:I, s:I}", "deployer",
            json_of_name(rollout->deployer.data, has_path ? rollout->deployer.len : 0), "path",
            json_of_name(rollout->only_path.data,
                         has_path && rollout->only_path.len <= PATH_BYTES_SHOWN
                             ? rollout->only_path.len
                             : 0),
            "abandoned", rollout->is_abandoned, "stage", (json_int_t)stage->number, "stages",
            (json_int_t)stage->count, "baking", stage->is_baking, "end_ms",
            (json_int_t)(stage->end_ns / 1000000), "rolling_back", rollout->rollback_zxid != 0,
            "batch", (json_int_t)rollout->batch, "batch_number", (json_int_t)stage->batch_number));
}

static void add_rollout(json_t *row, const Wire__Rollout *rollout)
{
    const uint64_t counts[STATES] = {rollout->applied, rollout->refused, rollout->waiting,
                                     rollout->pinned, rollout->away};
    const uint64_t trouble_counts[TROUBLES] = {rollout->unhealthy, rollout->stopped,
                                               rollout->edited};
    const json_t *pin = json_object_get(row, "pin");
    bool has_path = json_is_string(json_object_get(row, "path"));

    for (size_t i = 0; i < STATES; i++) {
        add_number(row, states[i], counts[i]);
    }
    for (size_t i = 0; i < TROUBLES; i++) {
        add_number(row, troubles[i], trouble_counts[i]);
    }
    add_deploy(row, rollout, has_path);
    if (has_path) {
        (void)json_object_set_new(row, "zxid", json_integer((json_int_t)rollout->zxid));
    }
    if (rollout->only_zxid != 0 &&
        (pin == NULL || (json_int_t)rollout->only_zxid < number_of(pin, "zxid"))) {
        (void)json_object_set_new(
            row, "pin",
            json_pack("{s:o, s:I, s:I}", "only",
                      json_of_name(rollout->only.data, has_path ? rollout->only.len : 0), "zxid",
                      (json_int_t)rollout->only_zxid, "time_ms",
                      (json_int_t)(rollout->only_ns / 1000000)));
    }
}

/* Returns the escaped lines of the output, or JSON null if the output is hidden. */
static json_t *output_json(const Wire__HostReport *report)
{
    const ProtobufCBinaryData output = report->output;
    json_t *lines = report->output_hidden ? json_null() : json_array();

    for (size_t at = 0; at < output.len;) {
        const uint8_t *end = memchr(output.data + at, '\n', output.len - at);
        size_t len = end != NULL ? (size_t)(end - output.data) - at : output.len - at;
        if (len != 0) {
            (void)json_array_append_new(lines, json_of_name(output.data + at, len));
        }
        at += len + 1;
    }
    return lines;
}

static void add_refusal(struct rollout_survey *survey, const Wire__HostReport *report)
{
    json_t *row = row_of(survey->partial, report->path);
    json_t *refusals = json_object_get(row, "refusals");

    if (json_array_size(refusals) < REFUSALS_PATH_SHOWN) {
        survey->refusal_count++;
        (void)json_array_append_new(refusals,
                                    json_pack("{s:o, s:I, s:i, s:I, s:o}", "host",
                                              json_of_name(report->host.data, report->host.len),
                                              "running_zxid", (json_int_t)report->running_zxid,
                                              "exit_status", (int)report->exit_status, "time_ms",
                                              (json_int_t)(report->time_ns / 1000000), "output",
                                              output_json(report)));
    }
}

static void add_name(struct rollout_survey *survey, const Wire__HostReport *report,
                     const char *list)
{
    json_t *names = json_object_get(row_of(survey->partial, report->path), list);

    if (json_array_size(names) < NAMES_PATH_SHOWN) {
        (void)json_array_append_new(names, json_of_name(report->host.data, report->host.len));
    }
}

/* Until add_versions, a row's "versions" has the zxid of each host. */
static void count_host(json_t *row, const Wire__HostReport *report)
{
    static const char *const names[] = {
        [WIRE__HOST_STATE__HOST_APPLIED] = "applied", [WIRE__HOST_STATE__HOST_REFUSED] = "refused",
        [WIRE__HOST_STATE__HOST_WAITING] = "waiting", [WIRE__HOST_STATE__HOST_AWAY] = "away",
        [WIRE__HOST_STATE__HOST_PINNED] = "pinned",
    };

    if (versions_count_host(report) && json_is_string(json_object_get(row, "path"))) {
        (void)json_array_append_new(json_object_get(row, "versions"),
                                    json_integer((json_int_t)report->running_zxid));
    }
    if (!report->is_away && report->health == WIRE__SERVICE_HEALTH__SERVICE_UNHEALTHY) {
        add_number(json_object_get(row, "unhealthy_states"), names[report->state], 1);
    }
}

static void add_report(struct rollout_survey *survey, const Wire__HostReport *report)
{
    count_host(row_of(survey->partial, report->path), report);
    if (report->state == WIRE__HOST_STATE__HOST_REFUSED && survey->refusal_count < REFUSALS_SHOWN) {
        add_refusal(survey, report);
    } else if (report->state == WIRE__HOST_STATE__HOST_AWAY) {
        add_name(survey, report, "away_hosts");
    } else if (report->state == WIRE__HOST_STATE__HOST_WAITING) {
        add_name(survey, report, "waiting_hosts");
    }
    if (!report->is_away && report->health != WIRE__SERVICE_HEALTH__SERVICE_HEALTHY) {
        add_name(survey, report,
                 report->health == WIRE__SERVICE_HEALTH__SERVICE_STOPPED ? "stopped_hosts"
                                                                         : "unhealthy_hosts");
    }
    if (!report->is_away && report->edited) {
        add_name(survey, report, "edited_hosts");
    }
}

/* Returns true after the last page. */
static bool add_page(struct rollout_survey *survey, struct replica *replica)
{
    const struct tree_rollout_reader reader = {
        .who = anonymous(), .counts_all = true, .reads_nothing = replica->options.hides_tree};
    const Wire__RolloutRead *read =
        WIRE(RolloutRead, rollout_read, .at = WIRE(Address, address, .path = wire_bytes("/", 1)),
             .after = survey->after, .all_reports = true);
    struct tree_rollout_page *page = NULL;

    if (tree_rollout_read(replica->tree, read, &reader, &page) != ERR_OK) {
        return true; /* There is no rollout state to read, so the survey ends. */
    }
    for (size_t i = 0; i < page->rollout_count; i++) {
        add_rollout(row_of(survey->partial, page->rollouts[i]->path), page->rollouts[i]);
    }
    for (size_t i = 0; i < page->report_count; i++) {
        add_report(survey, page->reports[i]);
    }
    survey->after = page->next_cookie;
    tree_rollout_page_free(page);
    return survey->after == 0;
}

/* Returns the number of changes that it has read. A path without a failure needs reading only after a change. */
static size_t add_failed_deploy(const struct rollout_survey *survey, struct replica *replica,
                                const char *key, json_t *row)
{
    const json_t *last = json_object_get(survey->result, key);
    struct public_log log = {.lines = NULL};
    struct buffer path = {0};

    if (key[0] == '\0' || (json_is_null(json_object_get(last, "failed_deploy")) &&
                           number_of(last, "zxid") == number_of(row, "zxid"))) {
        (void)json_object_set_new(row, "failed_deploy", json_null());
        return 0;
    }
    if (text_unescape(&path, key, strlen(key)) == ERR_OK) {
        buffer_printf(&path, "%s", ""); /* makes it a C string */
        if (public_log_read(replica->tree, &path, &log) == ERR_OK) {
            (void)json_object_set_new(row, "failed_deploy", public_log_failure_json(&log));
        }
    }
    public_log_done(&log);
    buffer_done(&path);
    return MAX(log.examined, PUBLIC_LOG_CHANGES_MAX);
}

/* A host reports the zxid at which it has read its files. The page names a version by the zxid of its change instead. */
static void name_running_versions(struct tree *tree, const struct buffer *path, json_t *refusals,
                                  size_t *reads)
{
    for (size_t i = 0; i < json_array_size(refusals); i++) {
        json_t *refusal = json_array_get(refusals, i);
        uint64_t zxid = (uint64_t)number_of(refusal, "running_zxid");
        json_t *versions = public_log_versions_json(tree, path, &zxid, zxid != 0 ? 1 : 0, reads);
        add_number(refusal, "version_zxid",
                   (uint64_t)number_of(json_array_get(versions, 0), "zxid"));
        json_decref(versions);
    }
}

/* Returns the number of changes that it has read. */
static size_t add_versions(struct replica *replica, const char *key, json_t *row)
{
    json_t *hosts = json_object_get(row, "versions");
    size_t count = json_array_size(hosts);
    AUTO_FREE uint64_t *zxids = xcalloc(count, sizeof *zxids);
    AUTO(buffer_done) struct buffer path = {0};
    size_t reads = 0;

    for (size_t i = 0; i < count; i++) {
        zxids[i] = (uint64_t)json_integer_value(json_array_get(hosts, i));
    }
    (void)json_array_clear(hosts);
    if (count != 0 && text_unescape(&path, key, strlen(key)) == ERR_OK) {
        (void)json_object_set_new(
            row, "versions", public_log_versions_json(replica->tree, &path, zxids, count, &reads));
        name_running_versions(replica->tree, &path, json_object_get(row, "refusals"), &reads);
    }
    return reads;
}

/* Reads the pages of hosts, and then the histories of their paths. Returns true when the survey is complete. */
static bool advance(struct rollout_survey *survey, struct replica *replica)
{
    if (survey->next_row == NULL) {
        if (!add_page(survey, replica)) {
            return false;
        }
        survey->next_row = json_object_iter(survey->partial);
    }
    for (size_t reads = 0; survey->next_row != NULL && reads < CHANGES_PER_PAGE;) {
        const char *key = json_object_iter_key(survey->next_row);
        json_t *row = json_object_iter_value(survey->next_row);
        reads += add_failed_deploy(survey, replica, key, row);
        reads += add_versions(replica, key, row);
        survey->next_row = json_object_iter_next(survey->partial, survey->next_row);
    }
    return survey->next_row == NULL;
}

uint64_t rollout_survey_step(struct rollout_survey *survey, struct replica *replica)
{
    if (survey->partial == NULL) {
        if (!replica->serving || survey->zxid == replica->applied_index) {
            return SURVEY_PAUSE_MS;
        }
        *survey = (struct rollout_survey){
            .result = survey->result, .partial = json_object(), .zxid = replica->applied_index};
    }
    if (!advance(survey, replica)) {
        survey->page_count++;
        return PAGE_PAUSE_MS;
    }
    json_decref(survey->result);
    survey->result = survey->partial;
    survey->partial = NULL;
    return SURVEY_PAUSE_MS + survey->page_count * PAUSE_PER_PAGE_MS;
}

void rollout_survey_done(struct rollout_survey *survey)
{
    json_decref(survey->result);
    json_decref(survey->partial);
}

json_t *rollout_survey_json(const struct rollout_survey *survey)
{
    json_t *rows = json_array();

    for (void *at = json_object_iter(survey->result); at != NULL;
         at = json_object_iter_next(survey->result, at)) {
        (void)json_array_append(rows, json_object_iter_value(at));
    }
    return rows;
}

/* ---- metrics ---- */

static void put_counts(struct buffer *out, const json_t *row, const char *name,
                       const char *const *keys, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        metric_of_path(out, name, json_object_get(row, "path"), keys[i],
                       (uint64_t)number_of(row, keys[i]));
    }
}

static void put_hosts(struct buffer *out, const json_t *row)
{
    put_counts(out, row, "hosts", states, STATES);
}

static void put_troubles(struct buffer *out, const json_t *row)
{
    put_counts(out, row, "hosts_in_trouble", troubles, TROUBLES);
}

static void put_deploy(struct buffer *out, const json_t *row)
{
    metric_of_path(out, "deploy_abandoned", json_object_get(row, "path"), NULL,
                   json_is_true(json_object_get(json_object_get(row, "deploy"), "abandoned")));
}

static void put_pin(struct buffer *out, const json_t *row)
{
    const json_t *pin = json_object_get(row, "pin");

    if (pin == NULL) {
        return;
    }
    metric_of_path(out, "pinned_since_seconds", json_object_get(row, "path"), NULL,
                   (uint64_t)number_of(pin, "time_ms") / 1000);
}

void rollout_survey_metrics(const struct rollout_survey *survey, struct buffer *out)
{
    static const struct {
        const char *name;
        const char *help;
        void (*put)(struct buffer *out, const json_t *row);
    } metrics[] = {
        {"hosts", "hosts that watch a path, by the state of its newest change", put_hosts},
        {"hosts_in_trouble",
         "present hosts whose service is unhealthy or stopped, or whose files were edited",
         put_troubles},
        {"deploy_abandoned", "1 if the pin of a dead deploy applies to a path", put_deploy},
        {"pinned_since_seconds", "time of the oldest 'rollout only' that applies to a path",
         put_pin},
    };

    for (size_t i = 0; i < sizeof metrics / sizeof metrics[0]; i++) {
        prometheus_head(out, metrics[i].name, "gauge", metrics[i].help);
        for (void *at = json_object_iter(survey->result); at != NULL;
             at = json_object_iter_next(survey->result, at)) {
            metrics[i].put(out, json_object_iter_value(at));
        }
    }
}
