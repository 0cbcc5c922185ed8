/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks a record for a recent success. See once_check.h.
 *
 * A replica that lags can show too few successes, but no false one. So only the answer "none" needs a barrier, and a short
 * outage raises no alarm for a job that has run.
 *
 * The end of the newest success is compared with this host's clock. One that lies more than the given time, or an hour,
 * in the future is ignored. A missing record counts as one without a success.
 */
#include "fs/ctl/run/once_check.h"

#include <time.h>

#include "fs/ctl/core/resolve.h"
#include "fs/ctl/core/when.h"
#include "fs/ctl/run/record_file.h"

static enum err look(struct ctl *ctl, uint64_t age_ms_max, struct record_file *out_file,
                     struct tick_check *out)
{
    enum err err = resolve_now(ctl, FOLLOW_ALL, /* changes */ false, &ctl->path);

    if (err == ERR_OK) {
        err = record_file_read(ctl, out_file);
    }
    *out = tick_check(&out_file->record, time(NULL), (int64_t)(age_ms_max / SECOND_MS));
    return err == ERR_NO_NODE ? ERR_OK : err; /* The first run creates the file. */
}

static enum err find_success(struct ctl *ctl, uint64_t age_ms_max, struct record_file *out_file,
                             struct tick_check *out)
{
    TRY(look(ctl, age_ms_max, out_file, out));
    if (out->is_recent) {
        return ERR_OK;
    }
    TRY(record_file_sync(ctl));
    return look(ctl, age_ms_max, out_file, out);
}

static json_t *json_of_success(const struct tick_check *check)
{
    const struct run *run = check->success;

    if (run == NULL) {
        return json_null();
    }
    const struct record_word start = record_time(run->start_s, /* is_utc */ true);
    return OBJECT(FIELD("tick", run->tick.text), FIELD("try", run->try_number),
                  FIELD("start", start.text), FIELD("seconds", run->seconds),
                  FIELD("host", run->host), FIELD("age_seconds", check->age_s));
}

static void print_line(const struct record *record, const struct tick_check *check,
                       uint64_t age_ms_max)
{
    if (check->is_recent) {
        (void)printf("ok");
    } else {
        (void)printf("no run has succeeded within %s", when_format_duration(age_ms_max).text);
    }
    if (check->success != NULL) {
        (void)printf(
            ": the last success was on %s, at %s", check->success->host,
            record_time(check->success->start_s + check->success->seconds, /* is_utc */ true).text);
    } else if (record_last(record, RUN_OK) != NULL) {
        (void)printf(": the last success lies in the future; compare the clocks of this host and "
                     "the replicas");
    }
    (void)putchar('\n');
}

enum ctl_exit once_check(struct ctl *ctl, uint64_t age_ms_max)
{
    struct record_file file = {0};
    struct tick_check check;

    if (!ctl_allow_relay(ctl, "read the runs in the job's file") ||
        !ctl_connect(ctl, /* session */ false)) {
        return CTL_BROKEN;
    }
    enum err err = find_success(ctl, age_ms_max, &file, &check);
    if (err != ERR_OK) {
        return record_file_fail(ctl, err);
    }
    if (ctl->json) {
        ctl_json_print(OBJECT(FIELD("path", ctl->path), FLAG("ok", check.is_recent),
                              FIELD("last_success", json_of_success(&check))));
    } else {
        print_line(&file.record, &check, age_ms_max);
    }
    return check.is_recent ? CTL_OK : CTL_FAILED;
}
