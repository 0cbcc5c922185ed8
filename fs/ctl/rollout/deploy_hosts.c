/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the hosts of a deploy, and waits for them.
 *
 * Invariant: a wait is done only if the path had not changed again when the table was read. The table counts the hosts
 * for the newest change, whoever made it. So each poll reads the table first, and the history afterwards.
 *
 * The replicas judge a host by the newest change of the path that it watches. That is not the deploy's change for a watch
 * above the deploy's path, nor for a watch behind a link that the deploy switches. These are judged here, by their reports.
 * Only the session that has the turn sees the watches above, so a wait is done only if that session has read the table.
 */
#include <fnmatch.h>
#include <string.h>

#include "common/clock.h"
#include "common/path.h"
#include "fs/ctl/history/journal.h"
#include "fs/ctl/rollout/deploy.h"

struct wait {
    struct deploy *deploy;
    enum deploy_phase phase;
    uint64_t began_ms;
    bool has_watch_above;
    bool switches_link; /* the deploy's state has changed a symbolic link */
};

/* ---- before the deploy ---- */

ProtobufCBinaryData deploy_first_hosts(const struct deploy *deploy)
{
    return deploy->canaries.len != 0 ? wire_bytes(deploy->canaries.data, deploy->canaries.len)
                                     : wire_text("*");
}

/* Returns the length of the pattern that begins at this offset. */
static size_t pattern_len(const struct buffer *patterns, size_t at)
{
    const uint8_t *comma = memchr(patterns->data + at, ',', patterns->len - at);

    return comma != NULL ? (size_t)(comma - patterns->data) - at : patterns->len - at;
}

/* Matches as the replicas do. */
static bool matches(const struct buffer *patterns, size_t at, ProtobufCBinaryData host)
{
    char pattern[PIN_PATTERNS_BYTES_MAX + 1];
    char name[HOST_NAME_BYTES_MAX + 1];

    (void)snprintf(pattern, sizeof pattern, "%.*s", (int)pattern_len(patterns, at),
                   (const char *)patterns->data + at);
    (void)snprintf(name, sizeof name, "%.*s", (int)host.len,
                   host.len != 0 ? (const char *)host.data : "");
    return fnmatch(pattern, name, FNM_CASEFOLD) == 0;
}

bool deploy_is_canary(const struct deploy *deploy, ProtobufCBinaryData host)
{
    const struct buffer *patterns = &deploy->canaries;

    for (size_t at = 0; at < patterns->len; at += pattern_len(patterns, at) + 1) {
        if (matches(patterns, at, host)) {
            return true;
        }
    }
    return false;
}

/* A host whose name is hidden from this client might match any pattern. */
static bool has_running_match(const struct deploy *deploy, size_t at)
{
    for (size_t i = 0; i < deploy->table.report_count; i++) {
        const Wire__HostReport *report = deploy->table.reports[i];
        if (report->state != WIRE__HOST_STATE__HOST_AWAY &&
            report->stuck != WIRE__STUCK__STUCK_LOST &&
            (report->host.len == 0 || matches(&deploy->canaries, at, report->host))) {
            return true;
        }
    }
    return false;
}

static bool check_canaries(const struct deploy *deploy)
{
    const struct buffer *patterns = &deploy->canaries;

    for (size_t at = 0; at < patterns->len; at += pattern_len(patterns, at) + 1) {
        if (!has_running_match(deploy, at)) {
            (void)ctl_fail_because(deploy->ctl, deploy->argument, ERR_INVALID,
                                   "the canary '%s' matches no running host; 'quorumctl rollout "
                                   "status --long' lists the hosts",
                                   ctl_escape(patterns->data + at, pattern_len(patterns, at)));
            return false;
        }
    }
    return true;
}

static bool check_history(const struct deploy *deploy)
{
    struct ctl *ctl = deploy->ctl;
    enum err err = ctl_ask(ctl, REQUEST_HISTORY_READ(AT_TARGET(ctl)), NULL);

    if (err == ERR_NO_HISTORY) {
        (void)ctl_fail_because(ctl, deploy->argument, err,
                               "the path has no history; as root, give one to it or to a directory "
                               "above it: quorumctl history --keep 30d %s",
                               ESCAPED(ctl->path));
        return false;
    }
    return ctl_end(ctl, deploy->argument, err) == CTL_OK;
}

bool deploy_check_hosts(struct deploy *deploy, bool expects_none)
{
    struct ctl *ctl = deploy->ctl;

    if (!check_history(deploy) ||
        ctl_end(ctl, deploy->argument,
                rollout_read(ctl, 0, /* all_reports */ true, &deploy->table)) != CTL_OK) {
        return false;
    }
    const struct rollout_counts counts = rollout_count(&deploy->table);
    deploy->has_hosts = counts.applied + counts.refused + counts.waiting + counts.pinned != 0;
    if (!deploy->has_hosts && !expects_none) {
        (void)ctl_fail_because(ctl, deploy->argument, ERR_NO_WATCHER,
                               "no running host has 'quorumctl watch -r --exec' on this path or "
                               "below it; check the path, or give --no-hosts");
        return false;
    }
    return check_canaries(deploy);
}

/* ---- watches above the path, and behind links ---- */

void deploy_note_session(struct deploy *deploy)
{
    struct client_status status;

    client_status(deploy->ctl->client, &status);
    deploy->session = status.session;
    deploy->epoch = status.epoch;
}

/* True if all reads since deploy_note_session have used that session. Without a leader, a client reads unattached. */
static bool has_kept_session(const struct deploy *deploy)
{
    struct client_status status;

    client_status(deploy->ctl->client, &status);
    return status.is_attached && status.session == deploy->session && status.epoch == deploy->epoch;
}

static bool is_above(const struct ctl *ctl, ProtobufCBinaryData path)
{
    return path.len != 0 && path.len < ctl->path.len &&
           path_is_within(ctl->path.data, ctl->path.len, path.data, path.len);
}

/* Passes the turn to the present session. Like any change of the pin, this makes all hosts report. */
static enum err renew_pin(struct deploy *deploy)
{
    struct ctl *ctl = deploy->ctl;
    Wire__RolloutOp *op = WIRE(RolloutOp, rollout_op, .at = AT_TARGET(ctl), .turn = deploy->turn,
                               .only = deploy_first_hosts(deploy));
    enum err err = ctl_ask(ctl, REQUEST_OP(ROLLOUT, rollout, op), NULL);

    if (err == ERR_OK) {
        deploy_note_session(deploy);
    }
    return err;
}

static enum err find_switch(struct wait *wait)
{
    const struct deploy *deploy = wait->deploy;
    struct journal journal = {.ctl = deploy->ctl, .scope = (const char *)deploy->ctl->path.data};
    enum err err = journal_read(&journal, 1);

    for (size_t i = 0; err == ERR_OK && i < journal.count; i++) {
        const Wire__LoggedChange *change = journal.changes[i].logged;
        if (change->zxid == deploy->state_zxid && change->node_kind == WIRE__KIND__KIND_SYMLINK) {
            wait->switches_link = true;
        }
    }
    journal_done(&journal);
    return err;
}

/* Nobody knows which watches lead through a link, so all must answer after a switch. Only the wait for the canaries does
 * not begin with a change of the pin. */
static enum err prepare(struct wait *wait)
{
    enum err err = find_switch(wait);

    return err == ERR_OK && wait->switches_link && wait->phase == PHASE_CANARIES
               ? renew_pin(wait->deploy)
               : err;
}

/* The undo service reports a state, but runs none. */
static bool runs_nothing(const Wire__HostReport *report)
{
    return report->zxid != 0 && report->running_zxid == 0 && !report->refused;
}

/* Counts a host of a directory above the path. Changes beside the path do not matter. Returns false if the deploy does not
 * concern this host. */
static bool count_above(uint64_t change_zxid, Wire__Rollout *row, Wire__HostReport *report)
{
    if (runs_nothing(report) || report->stuck == WIRE__STUCK__STUCK_SHALLOW) {
        return false;
    }
    if (report->state == WIRE__HOST_STATE__HOST_AWAY) {
        return true;
    }
    if (report->running_zxid >= change_zxid) {
        report->state = WIRE__HOST_STATE__HOST_APPLIED;
        report->stuck = WIRE__STUCK__STUCK_NO;
        row->applied++;
    } else if (report->zxid >= change_zxid && report->refused) {
        report->state = WIRE__HOST_STATE__HOST_REFUSED;
        row->refused++;
    } else if (report->state == WIRE__HOST_STATE__HOST_PINNED && row->only_zxid < change_zxid) {
        row->pinned++;
    } else {
        report->state = WIRE__HOST_STATE__HOST_WAITING;
        row->waiting++;
        row->stuck += report->stuck != WIRE__STUCK__STUCK_NO ? 1 : 0;
    }
    return true;
}

/* Makes a host wait whose report is older than the switch of a link. A refusal outlasts its host, so it is doubted only
 * for a while. */
static void await_switch(const struct wait *wait, Wire__Rollout *row, Wire__HostReport *report)
{
    const struct deploy *deploy = wait->deploy;

    if (report->zxid >= deploy->state_zxid || row->turn != deploy->turn || runs_nothing(report) ||
        (wait->phase == PHASE_CANARIES && report->host.len != 0 &&
         !deploy_is_canary(deploy, report->host))) {
        return;
    }
    if (report->state == WIRE__HOST_STATE__HOST_APPLIED && row->applied > row->undoers) {
        row->applied--;
    } else if (report->state == WIRE__HOST_STATE__HOST_REFUSED && row->refused != 0 &&
               clock_monotonic_ms() < wait->began_ms + SESSION_TIMEOUT_MS_DEFAULT) {
        row->refused--;
    } else {
        return;
    }
    report->state = WIRE__HOST_STATE__HOST_WAITING;
    row->waiting++;
}

/* Empties the rows above the deploy's path, for count_above. */
static void empty_rows_above(struct deploy *deploy)
{
    for (size_t i = 0; i < deploy->table.row_count; i++) {
        Wire__Rollout *row = deploy->table.rows[i];
        if (is_above(deploy->ctl, row->path)) {
            row->zxid = deploy->last.zxid;
            row->applied = row->undoers = row->refused = row->waiting = 0;
            row->stuck = row->pinned = row->away = row->missed = 0;
        }
    }
}

/* Makes a table with all reports count the hosts for the deploy's change. */
static void recount(const struct wait *wait)
{
    struct deploy *deploy = wait->deploy;
    struct rollout_table *table = &deploy->table;
    size_t count = 0;

    empty_rows_above(deploy);
    for (size_t i = 0; i < table->report_count; i++) {
        Wire__HostReport *report = table->reports[i];
        Wire__Rollout *row = (Wire__Rollout *)(uintptr_t)rollout_table_find(table, report->path);
        bool is_kept = row != NULL;
        if (is_kept && is_above(deploy->ctl, row->path)) {
            is_kept = count_above(deploy->last.zxid, row, report);
        } else if (is_kept && wait->switches_link) {
            await_switch(wait, row, report);
        }
        table->reports[count] = report;
        count += is_kept ? 1 : 0;
    }
    table->report_count = count;
}

/* ---- waiting ---- */

/* Sets *out_is_final if more time would not change the result. */
static enum deploy_result judge(const struct deploy *deploy, enum deploy_phase phase,
                                bool *out_is_final)
{
    const struct rollout_counts counts = rollout_count(&deploy->table);
    enum ctl_exit verdict = rollout_verdict(&deploy->table, &(struct rollout_goal){.percent = 100});
    /* A stuck host might return, but only a wait with a limit can hope for that. */
    bool hopes = deploy->has_limit && phase != PHASE_BACK;
    bool has_heard_all = counts.waiting == (hopes ? 0 : counts.stuck);

    *out_is_final = true;
    if (deploy->last.zxid > deploy->state_zxid && deploy->last.is_listed) {
        return DEPLOY_SUPERSEDED;
    }
    if (verdict == CTL_REFUSED) {
        *out_is_final = phase != PHASE_BACK || has_heard_all;
        return DEPLOY_REFUSED;
    }
    /* A pin in another history below the path can hold hosts back too. */
    if ((verdict == CTL_OK || (!deploy->has_hosts && counts.waiting == 0)) &&
        (phase == PHASE_CANARIES || counts.pinned == 0)) {
        return DEPLOY_DONE;
    }
    *out_is_final = has_heard_all;
    return DEPLOY_INCOMPLETE;
}

/* `recount` needs all reports. */
static enum err read_table(struct wait *wait, bool all_reports)
{
    struct deploy *deploy = wait->deploy;
    const struct rollout_table *table = &deploy->table;
    bool reads_all = all_reports || wait->has_watch_above || wait->switches_link;
    enum err err = rollout_read(deploy->ctl, deploy->state_zxid, reads_all, &deploy->table);

    wait->has_watch_above = table->row_count != 0 && is_above(deploy->ctl, table->rows[0]->path);
    if (err == ERR_OK && wait->has_watch_above && !reads_all) {
        err = rollout_read(deploy->ctl, deploy->state_zxid, /* all_reports */ true, &deploy->table);
    }
    return err;
}

static enum err poll_once(struct wait *wait, bool all_reports)
{
    struct deploy *deploy = wait->deploy;
    struct ctl *ctl = deploy->ctl;
    enum err err = read_table(wait, all_reports);

    if (err == ERR_OK) {
        err = moment_last_change(ctl, wire_bytes(ctl->path.data, ctl->path.len), 0, &deploy->last);
    }
    if (err == ERR_OK && (wait->has_watch_above || wait->switches_link)) {
        recount(wait);
    }
    return err;
}

static void show_progress(const struct deploy *deploy, enum deploy_phase phase)
{
    static const char *const labels[] = {
        [PHASE_CANARIES] = "canaries", [PHASE_ALL] = "all hosts", [PHASE_BACK] = "going back"};
    const struct rollout_counts counts = rollout_count(&deploy->table);

    ctl_progress("%s: %" PRIu64 " applied, %" PRIu64 " refused, %" PRIu64 " waiting", labels[phase],
                 counts.applied, counts.refused, counts.waiting);
}

/* Only the last poll lists all hosts, because that is costly for a large fleet. It decides, so that the list and the
 * result agree. */
enum deploy_result deploy_wait(struct deploy *deploy, enum deploy_phase phase)
{
    struct ctl *ctl = deploy->ctl;
    struct wait wait = {.deploy = deploy, .phase = phase, .began_ms = clock_monotonic_ms()};
    uint64_t until_ms = wait.began_ms + deploy->wait_ms;
    enum deploy_result result = DEPLOY_INCOMPLETE;
    enum err err = ERR_SESSION_EXPIRED;
    bool is_last = false;

    while (!ctl->interrupted && err == ERR_SESSION_EXPIRED) {
        err = prepare(&wait);
    }
    while (!ctl->interrupted && (err == ERR_OK || err == ERR_SESSION_EXPIRED)) {
        if ((err = poll_once(&wait, /* all_reports */ is_last)) != ERR_OK) {
            continue;
        }
        bool is_final = false;
        result = judge(deploy, phase, &is_final);
        if (result == DEPLOY_DONE && !has_kept_session(deploy)) {
            err = renew_pin(deploy);
            continue;
        }
        is_final = is_final || clock_monotonic_ms() >= until_ms;
        if (is_final && is_last) {
            ctl_progress_end();
            return result;
        }
        is_last = is_final;
        if (!is_final) {
            show_progress(deploy, phase);
            rollout_pause(ctl, &deploy->table);
        }
    }
    ctl_progress_end();
    if (ctl->interrupted) {
        return DEPLOY_INTERRUPTED;
    }
    if (err == ERR_LOCK_LOST) {
        return DEPLOY_SUPERSEDED;
    }
    (void)ctl_fail(ctl, deploy->argument, err);
    return DEPLOY_FAILED;
}
