/* SPDX-License-Identifier: Apache-2.0
 *
 * See deploy_bystanders.h. No report says that it is a bystander's, and a session with the lock gets none of them. So the
 * deploy reads the reports with and without them after its end, and takes the difference.
 *
 * Only a read of an ancestor shows the agents above the path. It has those of other paths too, so it lists all reports only
 * if the counts show a bystander with trouble.
 */
#include "fs/ctl/deploy/deploy_bystanders.h"

#include <sys/param.h>

#include "common/base/clock.h"
#include "common/node/path.h"

#define WAIT_MS_MAX \
    (5 *            \
     SECOND_MS) /* enough for a check and a reload; a hung agent delays each deploy by this time */

struct survey {
    const struct deploy *deploy;
    ProtobufCBinaryData
        top; /* the deploy's path, or its highest ancestor whose reports this user may read */
    struct rollout_table all;
    struct rollout_table counted;
};

static bool is_concerned(const struct survey *survey, ProtobufCBinaryData watched)
{
    ProtobufCBinaryData path = deploy_path(survey->deploy);

    return path_is_within(watched.data, watched.len, path.data, path.len) ||
           path_is_within(path.data, path.len, watched.data, watched.len);
}

static uint64_t count_pending(const Wire__Rollout *row)
{
    return row != NULL ? row->waiting - row->stuck : 0;
}

static uint64_t count_failed(const Wire__Rollout *row)
{
    return row != NULL ? row->refused + row->unhealthy : 0;
}

/* True if no agent that the deploy concerns is at work or has failed, whether it counts or not. */
static bool is_all_well(const struct survey *survey)
{
    for (size_t i = 0; i < survey->all.row_count; i++) {
        const Wire__Rollout *row = survey->all.rows[i];
        if (is_concerned(survey, row->path) && count_pending(row) + count_failed(row) != 0) {
            return false;
        }
    }
    return true;
}

/* `all` comes first, so that an agent that starts in between is not taken for a bystander. If all is well, no count can
 * show a bystander, and `counted` is left as it is. */
static enum err read_both(struct survey *survey, unsigned flags)
{
    struct ctl *ctl = survey->deploy->ctl;

    TRY(rollout_read_at(ctl, survey->top, 0, flags, &survey->all));
    if ((flags & ROLLOUT_ALL_REPORTS) == 0 && is_all_well(survey)) {
        return ERR_OK;
    }
    return rollout_read_at(ctl, survey->top, 0, flags | ROLLOUT_WITHOUT_BYSTANDERS,
                           &survey->counted);
}

static enum err read_highest(struct survey *survey)
{
    ProtobufCBinaryData path = deploy_path(survey->deploy);
    enum err err = ERR_ACCESS;

    for (size_t len = 1; (err == ERR_ACCESS || err == ERR_NO_HISTORY) && len <= path.len; len++) {
        if (len == 1 || len == path.len || path.data[len] == '/') {
            survey->top = wire_bytes(path.data, len);
            err = read_both(survey, /* flags */ 0);
        }
    }
    return err;
}

/* True if bystanders add to this count in a row that the deploy concerns. */
static bool has_bystanders(const struct survey *survey, uint64_t (*count)(const Wire__Rollout *row))
{
    for (size_t i = 0; i < survey->all.row_count; i++) {
        const Wire__Rollout *row = survey->all.rows[i];
        if (is_concerned(survey, row->path) &&
            count(row) > count(rollout_table_find(&survey->counted, row->path))) {
            return true;
        }
    }
    return false;
}

static enum err await_answers(struct survey *survey)
{
    struct ctl *ctl = survey->deploy->ctl;
    uint64_t until_ms =
        clock_monotonic_ms() + MIN(survey->deploy->options->policy.wait_ms, WAIT_MS_MAX);

    TRY(read_highest(survey));
    while (has_bystanders(survey, count_pending) && clock_monotonic_ms() < until_ms) {
        rollout_pause(ctl, &survey->all);
        if (ctl->interrupted) {
            return ERR_CANCELED;
        }
        TRY(read_both(survey, /* flags */ 0));
    }
    return ERR_OK;
}

static bool is_waiting(const Wire__HostReport *report)
{
    return report->state == WIRE__HOST_STATE__HOST_WAITING &&
           report->stuck == WIRE__STUCK__STUCK_NO;
}

static bool has_trouble(const Wire__HostReport *report)
{
    return !report->is_away &&
           (report->state == WIRE__HOST_STATE__HOST_REFUSED || is_waiting(report) ||
            report->health == WIRE__SERVICE_HEALTH__SERVICE_UNHEALTHY);
}

/* The session is 0 for an agent that this user cannot tell from others. */
static bool is_bystander(const struct survey *survey, const Wire__HostReport *report)
{
    for (size_t i = 0; i < survey->counted.report_count; i++) {
        if (survey->counted.reports[i]->session == report->session) {
            return false;
        }
    }
    return report->session != 0;
}

static void print_bystander(struct ctl *ctl, const Wire__HostReport *report)
{
    if (report->state == WIRE__HOST_STATE__HOST_REFUSED) {
        rollout_print_refusal(ctl, report, rollout_change_name(ctl, report->path, report->zxid));
    } else {
        (void)printf("%s %s %s\n", ESCAPED(report->host),
                     is_waiting(report) ? "has not yet applied" : "is unhealthy with",
                     ESCAPED(report->path));
        rollout_print_output(report);
    }
    (void)puts("    (this agent does not count; run it as root, with a key, or as a user who may "
               "write the path)");
}

static void print_all(const struct survey *survey)
{
    const struct deploy *deploy = survey->deploy;
    json_t *list = json_array();

    for (size_t i = 0; i < survey->all.report_count; i++) {
        const Wire__HostReport *report = survey->all.reports[i];
        if (!is_concerned(survey, report->path) || !has_trouble(report) ||
            !is_bystander(survey, report)) {
            continue;
        }
        if (deploy->json != NULL) {
            (void)json_array_append_new(list, rollout_report_json(report));
        } else {
            print_bystander(deploy->ctl, report);
        }
    }
    if (json_array_size(list) != 0) {
        OBJECT_ADD(deploy->json, FIELD("bystanders", json_incref(list)));
    }
    json_decref(list);
}

static enum err print_if_any(struct survey *survey)
{
    TRY(await_answers(survey));
    if (has_bystanders(survey, count_pending) || has_bystanders(survey, count_failed)) {
        TRY(read_both(survey, ROLLOUT_ALL_REPORTS));
        print_all(survey);
    }
    return ERR_OK;
}

void deploy_print_bystanders(const struct deploy *deploy)
{
    struct survey survey = {.deploy = deploy};
    enum err err = print_if_any(&survey);

    if (err != ERR_OK) {
        message_warn("cannot tell whether agents that do not count have this version: %s; see "
                     "'quorumctl rollout status'",
                     err_text(err));
    }
    rollout_table_done(&survey.all);
    rollout_table_done(&survey.counted);
}
