/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the hosts of a deploy, and waits for them.
 *
 * Invariant: a wait is done only if the path had not changed again when the table was read. The table counts the hosts
 * for the newest change, whoever made it. So each poll reads the table first, and the history afterwards.
 */
#include <fnmatch.h>
#include <string.h>

#include "common/clock.h"
#include "fs/ctl/rollout/deploy.h"

/* ---- before the deploy ---- */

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

static enum err poll_once(struct deploy *deploy, bool all_reports)
{
    struct ctl *ctl = deploy->ctl;
    enum err err = rollout_read(ctl, deploy->state_zxid, all_reports, &deploy->table);

    return err == ERR_OK ? moment_last_change(ctl, wire_bytes(ctl->path.data, ctl->path.len), 0,
                                              &deploy->last)
                         : err;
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
    uint64_t until_ms = clock_monotonic_ms() + deploy->wait_ms;
    enum deploy_result result = DEPLOY_INCOMPLETE;
    enum err err = ERR_OK;
    bool is_last = false;

    while (!ctl->interrupted && (err == ERR_OK || err == ERR_SESSION_EXPIRED)) {
        if ((err = poll_once(deploy, /* all_reports */ is_last)) != ERR_OK) {
            continue;
        }
        bool is_final = false;
        result = judge(deploy, phase, &is_final);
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
    (void)ctl_fail(ctl, deploy->argument, err);
    return DEPLOY_FAILED;
}
