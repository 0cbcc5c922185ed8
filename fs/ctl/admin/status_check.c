/* SPDX-License-Identifier: Apache-2.0
 *
 * See status_check.h. The limits are those of packaging/monitoring/alerts.yml.
 */
#include "fs/ctl/admin/status_check.h"

#include <signal.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/text.h"
#include "fs/ctl/admin/status_host.h"
#include "fs/ctl/core/rollout_table.h"
#include "fs/ctl/core/when.h"

#define NS_PER_S       INT64_C(1000000000)
#define DAY_S          86400
#define SNAPSHOT_S_MAX (2 * DAY_S) /* one night may fail */
#define PIN_S_MAX      DAY_S       /* an older pin of `rollout only` is probably forgotten */
#define DISK_FREE_PART 10u         /* a disk is filling if less than this part is free */
#define LOSS_S_MAX \
    (2 * 3600) /* a lost write is a warning for so long that an hourly check sees it */

/* NRPE gives up after 10 s. The alarm bounds the sum of all steps, and any that has no timeout. */
#define MOUNTS_MS  2000u
#define REQUEST_MS 4000u
#define ALARM_S    7u

/* The numbers are the exit statuses of the Monitoring Plugins. */
enum verdict {
    VERDICT_OK,
    VERDICT_WARNING,
    VERDICT_CRITICAL,
    VERDICT_UNKNOWN
};

struct findings {
    enum verdict verdict; /* that of the first finding, so the worst must be looked for first */
    struct buffer text;
};

__attribute__((format(printf, 3, 4))) static void add(struct findings *findings,
                                                      enum verdict verdict, const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    AUTO_FREE char *text = xvprintf(format, arguments);
    va_end(arguments);
    if (findings->verdict == VERDICT_OK) {
        findings->verdict = verdict;
    }
    buffer_printf(&findings->text, "%s%s", findings->text.len != 0 ? "; " : "", text);
}

/* ---- the replicas ---- */

static const char *summary_of(const Wire__Health *health)
{
    return health->summary.len != 0 ? ESCAPED(health->summary) : ESCAPED(health->state);
}

static void check_health(struct findings *findings, const Wire__Status *status)
{
    const Wire__Health *health = status->health;

    if (status->refusal.len != 0 || status->leader == 0) {
        add(findings, VERDICT_CRITICAL, "%s", summary_of(health));
    } else if (!ctl_is_equal(health->state, wire_text("works"))) {
        add(findings, VERDICT_WARNING, "%s", summary_of(health));
    }
}

static bool has_disk_reason(const Wire__Health *health, uint64_t member)
{
    for (size_t i = 0; i < health->n_reasons; i++) {
        if (health->reasons[i]->member == member &&
            ctl_is_equal(health->reasons[i]->kind, wire_text("disk"))) {
            return true;
        }
    }
    return false;
}

/* The health names a large disk only when it is about to be full. */
static void check_disks(struct findings *findings, const Wire__Health *health)
{
    for (size_t i = 0; i < health->n_members; i++) {
        const Wire__MemberHealth *member = health->members[i];
        if (member->disk_free_bytes < member->disk_bytes / DISK_FREE_PART &&
            !has_disk_reason(health, member->id)) {
            add(findings, VERDICT_WARNING, "the disk of member %" PRIu64 " is filling (%s left)",
                member->id, text_of_bytes(member->disk_free_bytes).text);
        }
    }
}

static void check_backups(struct findings *findings, const Wire__Backups *backups, int64_t now_s)
{
    if (backups == NULL) {
        add(findings, VERDICT_UNKNOWN,
            "the last snapshot is unknown: that needs a key for the whole tree");
    } else if (backups->saved_s == 0) {
        add(findings, VERDICT_WARNING, "no snapshot was ever saved");
    } else if (backups->saved_s < (uint64_t)(now_s - SNAPSHOT_S_MAX)) {
        add(findings, VERDICT_WARNING, "the snapshot is overdue: the last one is from %s",
            when_format((int64_t)backups->saved_s * NS_PER_S).text);
    }
}

static void check_histories(struct findings *findings, const Wire__Status *status, int64_t now_s)
{
    const Wire__History *history = status->short_history;

    if (history == NULL) {
        return;
    }
    uint64_t span_s = (uint64_t)MAX(now_s - history->since_ns / NS_PER_S, 1);
    add(findings, VERDICT_WARNING, "its size limit has cut the history of %s from %s to %s",
        history->path.len != 0 ? ESCAPED(history->path) : "a closed directory",
        when_format_duration(history->keep_ms).text, text_of_ms(span_s * 1000).text);
    if (status->short_histories > 1) {
        add(findings, VERDICT_WARNING, "%u histories are that short", status->short_histories);
    }
}

/* ---- this host ---- */

static void check_mounts(struct findings *findings, const struct host_status *host, int64_t now_s)
{
    for (size_t i = 0; i < host->mounts.count; i++) {
        const struct host_mount *mount = &host->mounts.items[i];
        if (!host_mount_works(mount)) {
            add(findings, VERDICT_WARNING, "the mount %s does not work: %s", ctl_quote(mount->path),
                mount->state);
        }
        if (mount->lost_write_s > now_s - LOSS_S_MAX) {
            add(findings, VERDICT_WARNING, "the mount %s has lost a write at %s",
                ctl_quote(mount->path),
                when_format(MIN(mount->lost_write_s, now_s) * NS_PER_S).text);
        }
    }
}

/* A caller without a key asks through a mount, so it cannot even connect in an outage. */
static bool has_outage(const struct host_status *host)
{
    for (size_t i = 0; i < host->mounts.count; i++) {
        if (strcmp(host->mounts.items[i].state, "no replica") == 0) {
            return true;
        }
    }
    return false;
}

/* ---- the hosts ---- */

/* The paths that have one kind of trouble. */
struct paths {
    const Wire__Rollout *first;
    size_t count;
};

static void count_path(struct paths *paths, const Wire__Rollout *row, bool has_trouble)
{
    if (has_trouble && paths->count++ == 0) {
        paths->first = row;
    }
}

static void add_paths(struct findings *findings, const char *trouble, const struct paths *paths)
{
    if (paths->count == 1) {
        add(findings, VERDICT_WARNING, "%s %s", trouble, ESCAPED(paths->first->path));
    } else if (paths->count != 0) {
        add(findings, VERDICT_WARNING, "%s %s and %zu more", trouble, ESCAPED(paths->first->path),
            paths->count - 1);
    }
}

static void check_rollouts(struct findings *findings, struct ctl *ctl, int64_t now_s)
{
    struct rollout_table table = {.row_count = 0};
    struct paths refused = {.count = 0};
    struct paths abandoned = {.count = 0};
    struct paths forgotten = {.count = 0};
    enum err err =
        rollout_table_read(ctl, WIRE(RolloutRead, rollout_read, .at = AT_PATH("/", 1)), &table);

    if (err != ERR_OK && err != ERR_NO_HISTORY) {
        add(findings, VERDICT_UNKNOWN, "cannot read the state of the hosts: %s", err_text(err));
    }
    for (size_t i = 0; err == ERR_OK && i < table.row_count; i++) {
        const Wire__Rollout *row = table.rows[i];
        bool is_old = row->only_zxid != 0 && row->only_ns / NS_PER_S < now_s - PIN_S_MAX;
        count_path(&refused, row, row->refused != 0);
        count_path(&abandoned, row, row->is_abandoned);
        count_path(&forgotten, row, is_old && !row->is_abandoned);
    }
    add_paths(findings, "hosts refuse", &refused);
    add_paths(findings, "a deploy has left its pin on", &abandoned);
    add_paths(findings, "a pin older than a day holds back", &forgotten);
    rollout_table_done(&table);
}

/* ---- the command ---- */

/* Returns NULL after a finding that says why there is no status. */
static const Wire__Status *fetch_status(struct findings *findings, struct ctl *ctl)
{
    Wire__Answer *answer = NULL;
    enum err err = ctl_fetch(ctl, REQUEST_STATUS(), &answer);

    if (err != ERR_OK && ctl->last_health != NULL) {
        add(findings, VERDICT_CRITICAL, "%s", summary_of(ctl->last_health->status->health));
        return NULL;
    }
    if (err == ERR_OK && (answer->status == NULL || answer->status->health == NULL)) {
        err = ERR_MALFORMED;
    }
    if (err != ERR_OK) {
        struct buffer why = {0};
        ctl_explain(ctl, NULL, err, &why);
        add(findings,
            err == ERR_TIMEOUT || err == ERR_NO_LEADER ? VERDICT_CRITICAL : VERDICT_UNKNOWN, "%.*s",
            (int)why.len, (const char *)why.data);
        buffer_done(&why);
        return NULL;
    }
    return answer->status;
}

static void check_all(struct findings *findings, struct ctl *ctl,
                      const struct client_options *options, const struct host_status *host)
{
    int64_t now_s = clock_realtime_ns() / NS_PER_S;
    const Wire__Status *status = NULL;

    if (ctl_connect_as(ctl, options)) {
        status = fetch_status(findings, ctl);
    } else {
        add(findings, has_outage(host) ? VERDICT_CRITICAL : VERDICT_UNKNOWN,
            "cannot ask a replica; 'quorumctl status' has the reason");
    }
    if (status != NULL) {
        check_health(findings, status);
    }
    check_mounts(findings, host, now_s);
    if (status == NULL) {
        return;
    }
    check_disks(findings, status->health);
    check_backups(findings, status->backups, now_s);
    check_histories(findings, status, now_s);
    if (findings->verdict != VERDICT_CRITICAL) {
        check_rollouts(findings, ctl, now_s);
    }
    if (findings->verdict == VERDICT_OK) {
        add(findings, VERDICT_OK, "works; last snapshot %s",
            when_format((int64_t)status->backups->saved_s * NS_PER_S).text);
    }
}

static void on_alarm(int number)
{
    static const char line[] =
        "QUORUMFS UNKNOWN - no answer in time; 'quorumctl status' has the reason\n";

    (void)number;
    (void)!write(STDOUT_FILENO, line, sizeof line - 1);
    _exit(VERDICT_UNKNOWN);
}

enum ctl_exit status_check(struct ctl *ctl, const struct client_options *options)
{
    static const char *const names[] = {"OK", "WARNING", "CRITICAL", "UNKNOWN"};
    struct findings findings = {.verdict = VERDICT_OK};
    struct host_status host;

    (void)signal(SIGALRM, on_alarm);
    (void)alarm(ALARM_S);
    ctl->timeout_ms = MIN(ctl->timeout_ms, REQUEST_MS);
    host_status_read(ctl, MOUNTS_MS, &host);
    check_all(&findings, ctl, options, &host);
    host_status_done(&host);
    (void)alarm(0);
    (void)printf("QUORUMFS %s - ", names[findings.verdict]);
    for (size_t i = 0; i < findings.text.len; i++) {
        int letter = findings.text.data[i];
        /* Nagios takes what follows a bar for performance data. */
        (void)putchar(letter == '|' || letter == '\n' ? ' ' : letter);
    }
    (void)putchar('\n');
    buffer_done(&findings.text);
    return (enum ctl_exit)findings.verdict;
}

bool status_check_is_meant(int argc, char *const *argv)
{
    bool has_command = false;
    bool has_option = false;

    for (int i = 1; i < argc; i++) {
        size_t len = strcspn(argv[i], "=");
        has_command = has_command || strcmp(argv[i], "status") == 0;
        has_option = has_option || (len > strlen("--") && strncmp(argv[i], "--check", len) == 0);
    }
    return has_command && has_option;
}

enum ctl_exit status_check_refuse(void)
{
    (void)puts("QUORUMFS UNKNOWN - wrong usage; the reason is on standard error");
    return (enum ctl_exit)VERDICT_UNKNOWN;
}
