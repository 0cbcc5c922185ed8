/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides when the serving process asks for a trial, and when it exits.
 */
#include "fs/mount/life/reload.h"

#include <sys/param.h>

#include "common/base/logging.h"
#include "fs/mount/control/own.h"
#include "fs/mount/inject/inject.h"
#include "fs/mount/kernel/device.h"
#include "fs/mount/life/adopt.h"
#include "fs/mount/life/supervisor.h"
#include "fs/mount/locks/lease.h"
#include "fs/mount/locks/lifetime.h"
#include "fs/mount/nodes/name_cache.h"
#include "fs/mount/past/view.h"
#include "fs/mount/publish/publish.h"

#define PAUSE_MS_MIN 1000u /* between failed trials; doubles each time */
#define PAUSE_MS_MAX 60000u
#define PASSED_MS    2000u /* a busy mount has this long to find an idle moment after a trial */
/* A daemon's open file leaves such a moment only after each timed publish, so the trial lasts longer for that. */
#define PASSED_MS_MAX 60000u

#define WAIT_FOR_DATA 1u /* the row of unpublished data among the reasons to wait */

/* True if a file in .quorumfs with these operations is open. The next process could not serve it. */
static bool is_open(const struct mount *mount, const struct fuse_lowlevel_ops *operations)
{
    const struct handover *handover = mount->handover;
    for (uint64_t i = 0; i < handover->head->file_count; i++) {
        uint64_t nodeid = handover->files[i].nodeid;
        if (nodeid == 0 || handover->files[i].handle_address == 0) {
            continue;
        }
        if (view_has(nodeid) ? operations == &view_operations
                             : inode_is_own(nodeid) && operations == own_operations(nodeid)) {
            return true;
        }
    }
    return false;
}

/* Logs each reason to wait once. An open relay is no reason, because quorumctl connects again. */
static bool would_lose_nothing(struct reload *reload, const struct mount *mount)
{
    const struct {
        bool holds;
        const char *reason;
        const char *action;
    } waits[] = {
        {!device_is_idle(mount->device), "calls", "wait for the calls in progress"},
        [WAIT_FOR_DATA] = {mount->publishes->first != NULL || mount->publishes->reports != NULL,
                           "unpublished_data", "close the files that are being written"},
        {is_open(mount, &stream_operations), "event_readers", "close .quorumfs/events"},
        {is_open(mount, &text_operations), "status_readers",
         "close .quorumfs/status, metrics and members"},
        {is_open(mount, &ctl_operations), "ctl_users", "close .quorumfs/ctl"},
        {is_open(mount, &view_operations), "history_readers", "close the files in .quorumfs/at"},
        {lease_is_needed(mount), "locks", "close the files that have a lock or the lifetime fd"},
        {mount->lifetimes->nodes > 0, "ephemeral_nodes",
         "remove this mount's nodes that have a lifetime, or stop their owners"},
        {mount->old_versions.count > 0, "old_versions",
         "close the files that were replaced since they were opened"},
        {inject_is_busy(mount), "event_injection", "wait for the events of other hosts' changes"},
    };
    unsigned reasons = 0;
    for (unsigned i = 0; i < sizeof waits / sizeof waits[0]; i++) {
        reasons |= waits[i].holds ? 1u << i : 0;
        if (waits[i].holds && (reload->logged_reasons & 1u << i) == 0) {
            log_warn("life", "reload_waits", "reason=%s action=\"%s\"", waits[i].reason,
                     waits[i].action);
        }
    }
    reload->logged_reasons |= reasons;
    uint64_t now_ms = uv_now(mount->loop);
    if (reasons == 1u << WAIT_FOR_DATA && now_ms < reload->passed_until_ms) {
        reload->passed_until_ms = MIN(now_ms + PASSED_MS, reload->passed_ms + PASSED_MS_MAX);
    }
    return reasons == 0;
}

static void follow_trial(struct reload *reload, uint64_t now_ms)
{
    enum supervisor_trial result = supervisor_trial_result();
    reload->is_on_trial = result == SUPERVISOR_TRIAL_RUNS;
    if (result == SUPERVISOR_TRIAL_PASSED) {
        reload->passed_ms = now_ms;
        reload->passed_until_ms = now_ms + PASSED_MS;
    } else if (result == SUPERVISOR_TRIAL_FAILED) {
        reload->pause_ms = MIN(MAX(2 * reload->pause_ms, PAUSE_MS_MIN), PAUSE_MS_MAX);
        reload->due_ms = now_ms + reload->pause_ms;
        log_warn("life", "reload_postponed", "retry_ms=%llu action=\"the old program goes on\"",
                 (unsigned long long)reload->pause_ms);
    }
}

void reload_hurry(struct reload *reload)
{
    reload->due_ms = 0;
    reload->pause_ms = 0;
    reload->logged_reasons = 0;
}

bool reload_tick(struct reload *reload, struct mount *mount)
{
    uint64_t now_ms = uv_now(mount->loop);
    if (reload->is_on_trial) {
        follow_trial(reload, now_ms);
    }
    /* The next process would have to stop all paths until the lent names have run out. */
    if ((reload->is_on_trial || now_ms < reload->passed_until_ms) && !name_cache_drain(mount)) {
        return true;
    }
    if (reload->is_on_trial || now_ms < reload->due_ms || !would_lose_nothing(reload, mount)) {
        return true;
    }
    if (now_ms < reload->passed_until_ms) {
        adopt_prepare(mount);
        supervisor_restart();
        handover_drop_saved(mount->handover);
        return false;
    }
    reload->is_on_trial = supervisor_trial_begin();
    return reload->is_on_trial;
}
