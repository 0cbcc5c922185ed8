/* SPDX-License-Identifier: Apache-2.0
 *
 * Prints the state of rollouts as text or JSON. Names and output come from other hosts, so they are escaped.
 *
 * The last failed deploy is the newest note of a rollback among a path's last 200 changes; the status page searches 48. A
 * key for one directory sees only the notes of its own deploys. A deploy that changes nothing leaves no note, so the line
 * stays until a deploy changes the path.
 */
#include <string.h>
#include <sys/param.h>

#include "common/base/clock.h"
#include "common/base/text.h"
#include "fs/ctl/copy/history/journal.h"
#include "fs/ctl/deploy/rollout/rollout.h"

#define HOSTS_SHOWN      10u /* without --long */
#define CHANGE_NAMES_MAX 64u
#define RECENT_CHANGES   200u /* are searched for a failed deploy; they take about one read */

static const char *state_name(Wire__HostState state)
{
    static const char *const names[] = {
        [WIRE__HOST_STATE__HOST_APPLIED] = "applied", [WIRE__HOST_STATE__HOST_REFUSED] = "refused",
        [WIRE__HOST_STATE__HOST_WAITING] = "waiting", [WIRE__HOST_STATE__HOST_AWAY] = "away",
        [WIRE__HOST_STATE__HOST_PINNED] = "pinned",
    };

    return (size_t)state < sizeof names / sizeof names[0] ? names[state] : "unknown";
}

static const char *health_name(Wire__ServiceHealth health)
{
    if (health == WIRE__SERVICE_HEALTH__SERVICE_HEALTHY) {
        return "well";
    }
    return health == WIRE__SERVICE_HEALTH__SERVICE_STOPPED ? "stopped" : "unhealthy";
}

const char *rollout_failed_step(const Wire__HostReport *report)
{
    static const char *const names[] = {
        [WIRE__FAILED_STEP__FAILED_STEP_DOWNLOAD] = "download",
        [WIRE__FAILED_STEP__FAILED_STEP_PREPARATION] = "preparation of the files",
        [WIRE__FAILED_STEP__FAILED_STEP_CHECK] = "check",
        [WIRE__FAILED_STEP__FAILED_STEP_INSTALLATION] = "installation",
        [WIRE__FAILED_STEP__FAILED_STEP_RELOAD] = "reload",
        [WIRE__FAILED_STEP__FAILED_STEP_HEALTH] = "health check",
    };

    return (size_t)report->failed_step < sizeof names / sizeof names[0] ? names[report->failed_step]
                                                                        : NULL;
}

static bool has_service_trouble(const Wire__HostReport *report)
{
    return report->health != WIRE__SERVICE_HEALTH__SERVICE_HEALTHY || report->edited;
}

/* ---- as text ---- */

struct ctl_text rollout_duration_text(uint64_t ms)
{
    uint64_t seconds = (ms + SECOND_MS - 1) / SECOND_MS;
    bool has_hours = seconds >= 3600;
    uint64_t small = has_hours ? (seconds + 59) / 60 : seconds;
    struct ctl_text out = {.text = ""};
    int len = 0;

    if (small >= 60) {
        len =
            snprintf(out.text, sizeof out.text, "%" PRIu64 "%c", small / 60, has_hours ? 'h' : 'm');
    }
    if (small % 60 != 0 || len == 0) {
        (void)snprintf(out.text + len, sizeof out.text - (size_t)len, "%u%c",
                       (unsigned)(small % 60), has_hours ? 'm' : 's');
    }
    return out;
}

/* Prints a name as one word, padded to `width`. The name is empty if the user is not allowed to see it. */
static void print_word(ProtobufCBinaryData name, int width)
{
    struct buffer text = {0};

    text_escape(&text, name.data, name.len, /* blanks_too */ true);
    (void)printf("%-*.*s", width, text.len != 0 ? (int)text.len : 1,
                 text.len != 0 ? (const char *)text.data : "-");
    buffer_done(&text);
}

static void print_counts(const struct rollout_table *table)
{
    int width = (int)strlen("PATH");

    for (size_t i = 0; i < table->row_count; i++) {
        width = ctl_widen(width, table->rows[i]->path.len);
    }
    (void)printf("%-*s  %10s  APPLIED  REFUSED  WAITING  PINNED   AWAY\n", width, "PATH", "ZXID");
    for (size_t i = 0; i < table->row_count; i++) {
        const Wire__Rollout *row = table->rows[i];
        print_word(row->path, width);
        (void)printf("  %10" PRIu64 "  %7" PRIu64 "  %7" PRIu64 "  %7" PRIu64 "  %6" PRIu64
                     "  %5" PRIu64 "\n",
                     row->zxid, row->applied, row->refused, row->waiting, row->pinned, row->away);
    }
}

/* APPLIED says nothing about a service, and a list of ten hosts nothing about their number. */
static void print_health_counts(const struct rollout_table *table)
{
    for (size_t i = 0; i < table->row_count; i++) {
        const Wire__Rollout *row = table->rows[i];
        if (row->unhealthy != 0) {
            print_word(row->path, 0);
            (void)printf(" has %" PRIu64 " unhealthy %s\n", row->unhealthy,
                         row->unhealthy == 1 ? "host" : "hosts");
        }
    }
}

static void print_stage(const Wire__Stage *stage)
{
    int64_t left_ms = (stage->end_ns - clock_realtime_ns()) / 1000000;

    (void)printf("    Stage %u/%u%s", stage->number, stage->count,
                 stage->is_baking ? ", baking" : "");
    if (stage->batch_number != 0 && !stage->is_baking) {
        (void)printf(", batch %u", stage->batch_number);
    }
    if (left_ms > 0) {
        (void)printf("; %s left", rollout_duration_text((uint64_t)left_ms).text);
    }
    (void)puts(".");
}

void rollout_print_argument(FILE *file, const char *text)
{
    bool is_plain = text[0] != '\0' && strpbrk(text, " !\"#$&'()*;<>?[\\]^`{|}~") == NULL;
    const char *quote = is_plain ? "" : "'";
    bool has_escapes = strchr(text, '\\') != NULL; /* a shell decodes \xNN only within $'...' */
    const char *before_quote = has_escapes ? "\\" : "'\\'";

    (void)fprintf(file, " %s%s", has_escapes ? "$" : "", quote);
    for (; *text != '\0'; text++) {
        (void)fprintf(file, "%s%c", *text == '\'' ? before_quote : "", *text);
    }
    (void)fputs(quote, file);
}

void rollout_print_abort(FILE *file, const Wire__Rollout *row)
{
    (void)fputs("    quorumctl deploy --abort", file);
    rollout_print_argument(file, row->only_path.len != 0 ? ESCAPED(row->only_path) : "PATH");
    (void)fputc('\n', file);
}

static void print_rollback(const Wire__Rollout *row)
{
    (void)printf("    The deploy by %s is rolling back", ESCAPED(row->deployer));
    if (row->stage == NULL) {
        (void)puts(", and waits for the last hosts.");
        return;
    }
    (void)printf(".\n    The healthy hosts up to stage %u/%u still have its change. To send them "
                 "back at once:\n",
                 row->stage->number, row->stage->count);
    rollout_print_abort(stdout, row);
}

static void print_deploy(const Wire__Rollout *row)
{
    if (row->rollback_zxid != 0 && !row->is_abandoned) {
        print_rollback(row);
        return;
    }
    if (row->stage != NULL && !row->is_abandoned) {
        print_stage(row->stage);
    }
    if (row->batch != 0) {
        (void)printf("    Hosts move in batches of %u. Until %s, a healthy host keeps the version "
                     "that it runs.\n",
                     row->batch, row->is_abandoned ? "the next deploy" : "its batch");
    }
    (void)printf("    The deploy by %s %s. To roll it back:\n", ESCAPED(row->deployer),
                 row->is_abandoned ? "has not finished" : "is running");
    rollout_print_abort(stdout, row);
    if (row->batch != 0) {
        (void)puts("    If that deploy was given --pause, repeat it: the pin does not store it.");
    }
}

void rollout_print_pins(struct ctl *ctl, const struct rollout_table *table)
{
    const Wire__Rollout *shown[PINS_MAX];
    size_t count = 0;

    for (size_t i = 0; i < table->row_count && count < PINS_MAX; i++) {
        const Wire__Rollout *row = table->rows[i];
        size_t same = 0;
        while (same < count && shown[same]->only_zxid != row->only_zxid) {
            same++;
        }
        if (row->only_zxid == 0 || same < count) {
            continue;
        }
        shown[count++] = row;
        uint64_t zxid = rollout_change_name(ctl, row->only_path, row->only_zxid);
        print_word(row->only_path, 0);
        (void)printf(" is pinned at zxid %" PRIu64 " (%.19s UTC)", zxid,
                     ctl_time_text(row->only_ns).text);
        if (!ctl_is_equal(row->only, wire_text(PIN_NOBODY))) {
            (void)fputs(", except on ", stdout);
            print_word(row->only, 0);
        }
        (void)putchar('\n');
        if (row->lock_zxid != 0) {
            print_deploy(row);
        }
    }
}

/* The last answers of rollout_change_name for one path. A fleet runs few versions, under many zxids. */
struct change_names {
    ProtobufCBinaryData path;
    size_t count;
    struct {
        uint64_t change_zxid;
        uint64_t last_zxid; /* the path has not changed up to here */
    } known[CHANGE_NAMES_MAX];
};

static uint64_t name_change(struct ctl *ctl, struct change_names *names, const Wire__Rollout *row,
                            const Wire__HostReport *report)
{
    uint64_t zxid = report->running_zxid;

    if (row != NULL && zxid >= row->zxid) {
        return row->zxid;
    }
    if (!ctl_is_equal(names->path, report->path)) {
        *names = (struct change_names){.path = report->path};
    }
    for (size_t i = 0; i < MIN(names->count, CHANGE_NAMES_MAX); i++) {
        if (names->known[i].change_zxid <= zxid && zxid <= names->known[i].last_zxid) {
            return names->known[i].change_zxid;
        }
    }
    size_t at = names->count++ % CHANGE_NAMES_MAX;
    names->known[at].change_zxid = rollout_change_name(ctl, report->path, zxid);
    names->known[at].last_zxid = zxid;
    return names->known[at].change_zxid;
}

static void print_hosts(struct ctl *ctl, const struct rollout_table *table)
{
    struct change_names names = {.count = 0};
    int host_width = (int)strlen("HOST");
    int path_width = (int)strlen("PATH");

    for (size_t i = 0; i < table->report_count; i++) {
        host_width = ctl_widen(host_width, table->reports[i]->host.len);
        path_width = ctl_widen(path_width, table->reports[i]->path.len);
    }
    (void)printf("\n%-*s  %-*s  STATE    %10s  %10s  REPORTED (UTC)       %10s  HEALTH\n",
                 host_width, "HOST", path_width, "PATH", "READ", "RUNS", "CHANGE");
    for (size_t i = 0; i < table->report_count; i++) {
        const Wire__HostReport *report = table->reports[i];
        print_word(report->host, host_width);
        (void)fputs("  ", stdout);
        print_word(report->path, path_width);
        (void)printf("  %-7s  %10" PRIu64 "  %10" PRIu64 "  %.19s  %10" PRIu64 "  %s\n",
                     state_name(report->state), report->zxid, report->running_zxid,
                     ctl_time_text(report->time_ns).text,
                     name_change(ctl, &names, rollout_table_find(table, report->path), report),
                     report->is_away ? "-" : health_name(report->health));
    }
}

/* Indents each line, so that a host's output cannot be mistaken for that of quorumctl. */
void rollout_print_output(const Wire__HostReport *report)
{
    ProtobufCBinaryData output = report->output;

    if (report->output_hidden) {
        (void)puts("    (the output is hidden: it may quote files that you may not read)");
    }
    for (size_t at = 0; at < output.len;) {
        const uint8_t *end = memchr(output.data + at, '\n', output.len - at);
        size_t len = end != NULL ? (size_t)(end - output.data) - at : output.len - at;
        if (len != 0) {
            (void)printf("    %s\n", ctl_escape(output.data + at, len));
        }
        at += len + 1;
    }
}

void rollout_print_refusal(struct ctl *ctl, const Wire__HostReport *report, uint64_t zxid)
{
    print_word(report->host, 0);
    (void)fputs(" failed to apply ", stdout);
    print_word(report->path, 0);
    (void)printf(" at zxid %" PRIu64, zxid);
    if (report->exit_status != 0) { /* The exit status is 0 if no command ran. */
        (void)printf(" (exit status %d)", report->exit_status);
    }
    uint64_t running_zxid = rollout_change_name(ctl, report->path, report->running_zxid);
    if (running_zxid == zxid) {
        (void)fputs(" and keeps its files; it ran this version before, so look for the cause on "
                    "the host, as in its own values",
                    stdout);
    } else if (running_zxid != 0) {
        (void)printf(" and runs zxid %" PRIu64, running_zxid);
    }
    (void)putchar('\n');
    rollout_print_output(report);
}

static void print_refusals(struct ctl *ctl, const struct rollout_table *table, bool is_long)
{
    size_t count = 0;

    for (size_t i = 0; i < table->report_count; i++) {
        const Wire__HostReport *report = table->reports[i];
        bool is_refusal =
            is_long ? report->refused : report->state == WIRE__HOST_STATE__HOST_REFUSED;
        if (is_refusal && (++count <= HOSTS_SHOWN || is_long)) {
            (void)fputs(count == 1 ? "\n" : "", stdout);
            rollout_print_refusal(ctl, report,
                                  report->state == WIRE__HOST_STATE__HOST_REFUSED
                                      ? rollout_table_find(table, report->path)->zxid
                                      : rollout_change_name(ctl, report->path, report->zxid));
        }
    }
    if (count > HOSTS_SHOWN && !is_long) {
        (void)printf("%zu more hosts failed; --long shows all\n", count - HOSTS_SHOWN);
    }
}

static bool says_why_it_waits(const Wire__HostReport *report)
{
    return report->state == WIRE__HOST_STATE__HOST_WAITING && !report->refused &&
           report->output.len != 0;
}

static void print_waiting(const struct rollout_table *table, bool is_long)
{
    size_t count = 0;

    for (size_t i = 0; i < table->report_count; i++) {
        const Wire__HostReport *report = table->reports[i];
        if (says_why_it_waits(report) && (++count <= HOSTS_SHOWN || is_long)) {
            (void)fputs(count == 1 ? "\n" : "", stdout);
            print_word(report->host, 0);
            (void)fputs(" is waiting with ", stdout);
            print_word(report->path, 0);
            (void)putchar('\n');
            rollout_print_output(report);
        }
    }
    if (count > HOSTS_SHOWN && !is_long) {
        (void)printf("%zu more hosts say why they wait; --long shows all\n", count - HOSTS_SHOWN);
    }
}

static const char *stuck_name(Wire__Stuck stuck)
{
    return stuck == WIRE__STUCK__STUCK_SHALLOW ? "shallow" : "lost";
}

static void print_stuck(const struct rollout_table *table, bool is_long)
{
    size_t count = 0;

    for (size_t i = 0; i < table->report_count; i++) {
        const Wire__HostReport *report = table->reports[i];
        if (report->stuck == WIRE__STUCK__STUCK_NO || (++count > HOSTS_SHOWN && !is_long)) {
            continue;
        }
        (void)fputs(count == 1 ? "\n" : "", stdout);
        print_word(report->host, 0);
        bool is_shallow = report->stuck == WIRE__STUCK__STUCK_SHALLOW;
        (void)fputs(is_shallow ? " watches " : " has gone offline since the change of ", stdout);
        print_word(report->path, 0);
        (void)puts(is_shallow ? " without -r, so it does not see the change" : "");
    }
    if (count > HOSTS_SHOWN && !is_long) {
        (void)printf("%zu more hosts are stuck; --long shows all\n", count - HOSTS_SHOWN);
    }
}

static void print_service(const Wire__HostReport *report)
{
    bool is_healthy = report->health == WIRE__SERVICE_HEALTH__SERVICE_HEALTHY;

    print_word(report->host, 0);
    if (!is_healthy) {
        (void)printf(" is %s%s", health_name(report->health), report->edited ? " and" : " with ");
    }
    (void)fputs(report->edited ? " has local edits in its copy of " : "", stdout);
    print_word(report->path, 0);
    (void)putchar('\n');
    if (!report->refused && !says_why_it_waits(report)) { /* Otherwise the output is about that. */
        rollout_print_output(report);
    }
}

static void print_services(const struct rollout_table *table, bool is_long)
{
    static const Wire__ServiceHealth worst_first[] = {WIRE__SERVICE_HEALTH__SERVICE_UNHEALTHY,
                                                      WIRE__SERVICE_HEALTH__SERVICE_STOPPED,
                                                      WIRE__SERVICE_HEALTH__SERVICE_HEALTHY};
    size_t count = 0;

    for (size_t kind = 0; kind < sizeof worst_first / sizeof worst_first[0]; kind++) {
        for (size_t i = 0; i < table->report_count; i++) {
            const Wire__HostReport *report = table->reports[i];
            if (report->health == worst_first[kind] && has_service_trouble(report) &&
                !report->is_away && (++count <= HOSTS_SHOWN || is_long)) {
                (void)fputs(count == 1 ? "\n" : "", stdout);
                print_service(report);
            }
        }
    }
    if (count > HOSTS_SHOWN && !is_long) {
        (void)printf("%zu more hosts are unhealthy, stopped or edited; --long shows all\n",
                     count - HOSTS_SHOWN);
    }
}

void rollout_print(struct ctl *ctl, const struct rollout_table *table, bool is_long)
{
    print_counts(table);
    print_health_counts(table);
    rollout_print_pins(ctl, table);
    if (is_long) {
        print_hosts(ctl, table);
    }
    print_refusals(ctl, table, is_long);
    print_stuck(table, is_long);
    print_waiting(table, is_long);
    print_services(table, is_long);
}

/* ---- as JSON ---- */

static json_t *row_json(const Wire__Rollout *row)
{
    json_t *object = OBJECT(FIELD("path", row->path), FIELD("zxid", row->zxid),
                            FIELD("applied", row->applied), FIELD("refused", row->refused),
                            FIELD("waiting", row->waiting), FIELD("pinned", row->pinned),
                            FIELD("away", row->away), FIELD("unhealthy", row->unhealthy),
                            FIELD("stopped", row->stopped), FIELD("edited", row->edited));

    if (row->only_zxid != 0) {
        json_t *pin = OBJECT(FIELD("path", row->only_path), FIELD("only", row->only),
                             FIELD("zxid", row->only_zxid), FIELD("time_ns", row->only_ns));
        if (row->lock_zxid != 0) {
            OBJECT_ADD(pin, FIELD("deployer", row->deployer), FLAG("abandoned", row->is_abandoned),
                       FLAG("rolling_back", row->rollback_zxid != 0),
                       FIELD_IF(row->batch != 0, "batch", row->batch));
        }
        if (row->stage != NULL) {
            OBJECT_ADD(pin, FIELD("stage", row->stage->number), FIELD("stages", row->stage->count),
                       FLAG("baking", row->stage->is_baking),
                       FIELD_IF(row->batch != 0, "batch_number", row->stage->batch_number),
                       FIELD_IF(row->stage->end_ns != 0, "end_ns", row->stage->end_ns));
        }
        OBJECT_ADD(object, FIELD("pin", pin));
    }
    return object;
}

json_t *rollout_report_json(const Wire__HostReport *report)
{
    bool has_output =
        report->refused || (has_service_trouble(report) && !says_why_it_waits(report));

    return OBJECT(
        FIELD("host", report->host), FIELD("path", report->path),
        FIELD("state", state_name(report->state)), FIELD("zxid", report->zxid),
        FIELD("running_zxid", report->running_zxid), FIELD("time_ns", report->time_ns),
        FIELD_IF(report->stuck != WIRE__STUCK__STUCK_NO, "stuck", stuck_name(report->stuck)),
        FIELD_IF(says_why_it_waits(report), "reason", report->output),
        FIELD_IF(report->refused && report->exit_status != 0, "exit_status",
                 (int64_t)report->exit_status),
        FIELD_IF(rollout_failed_step(report) != NULL, "failed_step", rollout_failed_step(report)),
        FIELD("health", health_name(report->health)), FLAG("edited", report->edited),
        FIELD_IF(has_output && !report->output_hidden, "output", report->output));
}

json_t *rollout_paths_json(const struct rollout_table *table)
{
    json_t *paths = json_array();

    for (size_t i = 0; i < table->row_count; i++) {
        (void)json_array_append_new(paths, row_json(table->rows[i]));
    }
    return paths;
}

json_t *rollout_json(const struct rollout_table *table)
{
    json_t *hosts = json_array();

    for (size_t i = 0; i < table->report_count; i++) {
        (void)json_array_append_new(hosts, rollout_report_json(table->reports[i]));
    }
    return OBJECT(FIELD("paths", rollout_paths_json(table)), FIELD("hosts", hosts));
}

/* ---- failed deploys ---- */

static void print_failed_deploy(const Wire__Rollout *row, const struct failed_deploy *failed,
                                json_t *json)
{
    const Wire__LoggedChange *rollback = failed->rollback;

    if (json != NULL) {
        OBJECT_ADD(json, FIELD("failed_deploy", OBJECT(FIELD("undo_zxid", rollback->zxid),
                                                       FIELD("time_ns", rollback->time_ns),
                                                       FIELD("note", rollback->note),
                                                       FLAG("latest", !failed->has_later_deploy))));
        return;
    }
    (void)printf("\n%s %s failed at %.19s UTC\n    zxid %" PRIu64 ": %s\n",
                 failed->has_later_deploy ? "An earlier deploy of" : "The last deploy that changed",
                 ESCAPED(row->path), ctl_time_text(rollback->time_ns).text, rollback->zxid,
                 ESCAPED(rollback->note));
}

void rollout_print_failed_deploys(struct ctl *ctl, const struct rollout_table *table, json_t *json)
{
    char path[PATH_BYTES_MAX + 1];
    enum err err = ERR_OK;

    for (size_t i = 0; i < table->row_count && err != ERR_TIMEOUT; i++) {
        const Wire__Rollout *row = table->rows[i];
        struct journal journal = {.ctl = ctl, .scope = path};
        struct failed_deploy failed = {.rollback = NULL};
        (void)snprintf(path, sizeof path, "%.*s", (int)row->path.len, (const char *)row->path.data);
        err = journal_read(&journal, RECENT_CHANGES);
        for (size_t at = 0; at < journal.count; at++) {
            deploy_log_search(&failed, journal.changes[at].logged);
        }
        if (failed.rollback != NULL) {
            print_failed_deploy(row, &failed, json_array_get(json_object_get(json, "paths"), i));
        }
        journal_done(&journal);
    }
}
