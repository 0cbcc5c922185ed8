/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the covered processes of fence.h.
 *
 * FUSE does not say who has a copy of a descriptor. But copies are inherited, so the opener and the taker of the lock stand
 * for them. Only when both have exited, as the parent of a daemon does, or when the lock is lost, are the descriptors in
 * /proc examined.
 */
#include "fs/mount/locks/fence.h"

#include <fcntl.h>

#include "common/base/clock.h"
#include "common/base/plant.h"
#include "fs/mount/base/process_files.h"
#include "fs/mount/jobs/job.h"
#include "fs/mount/kernel/device.h"
#include "fs/mount/locks/claimant.h"
#include "fs/mount/locks/lease.h"
#include "fs/mount/locks/lifetime.h"
#include "fs/mount/locks/release.h"

#define ANCESTORS_MAX 64u
#define MEMO_MS       1000u /* no thread id is used again so soon */

/* A process and its ancestors. It is read when it is first needed. */
struct ancestry {
    pid_t tid;
    bool is_read;
    bool is_whole; /* /proc has answered for all of them */
    size_t count;
    pid_t pids[ANCESTORS_MAX];
};

/* ---- processes ---- */

static void read_ancestry(void *arg)
{
    struct ancestry *ancestry = arg;
    struct process_family family = {.parent = ancestry->tid};
    enum answer answer = ANSWER_YES;
    while (family.parent != 0 && ancestry->count < ANCESTORS_MAX &&
           (answer = process_read_family(family.parent, &family)) == ANSWER_YES) {
        ancestry->pids[ancestry->count++] = family.tgid;
    }
    ancestry->is_whole = answer != ANSWER_UNKNOWN;
}

/* `known_ms` (CLOCK_BOOTTIME) is a time at which the pid belonged to the process that is meant. */
static bool ancestry_has(const struct ancestry *ancestry, pid_t pid, uint64_t known_ms)
{
    for (size_t i = 0; i < ancestry->count; i++) {
        if (ancestry->pids[i] == pid) {
            return !job_has_started_after(pid, known_ms);
        }
    }
    return false;
}

/* A file of another mount can have the same inode number. But an overlay shows our files with a device of its own. */
static enum answer has_file_open(const struct mount *mount, pid_t pid, const struct handle *handle)
{
    const struct descriptor_filter filter = {
        .st_ino = inode_nodeid(mount, handle->inode->ino, FACE_FILE),
        .access_modes = ACCESS_MODE(handle->flags),
        .device = handle->is_in_layer ? 0 : device_number(mount->device)};
    return process_has_descriptors(pid, filter, 0);
}

/* /proc shows only the file of a descriptor. So a process does not count if it has opened that file itself. */
static bool has_inherited(struct mount *mount, const struct ancestry *ancestry,
                          const struct handle *handle)
{
    for (struct handle *other = handle->inode->handles; other != NULL; other = other->next) {
        if (other != handle && ancestry_has(ancestry, handle_opener(other), clock_boottime_ms())) {
            return false;
        }
    }
    for (size_t i = 0; i < ancestry->count; i++) {
        switch (has_file_open(mount, ancestry->pids[i], handle)) {
        case ANSWER_YES:
        case ANSWER_UNKNOWN:
            return true;
        case ANSWER_NO:
        case ANSWER_HIDDEN:
            break;
        }
    }
    return false;
}

/* True unless the opener or taker `pid` has let go of the descriptor. A shell must get rid of a lost lock by closing it, even
 * if a background program has inherited a copy. */
static bool keeps_descriptor(const struct mount *mount, pid_t pid, const struct handle *handle)
{
    bool is_lost = handle->loser.granted_ms != 0;
    return pid != 0 && !process_has_ended(pid) &&
           (!is_lost || has_file_open(mount, pid, handle) != ANSWER_NO);
}

/* True if the process or an ancestor has the descriptor through which `taker` has got a lock. */
static bool has_descriptor(struct mount *mount, struct ancestry *ancestry, struct handle *handle,
                           struct lock_taker taker)
{
    if (ancestry->tid == 0) {
        return handle->opener_tid == 0;
    }
    if (!ancestry->is_read) {
        (void)process_inspect(0, read_ancestry, ancestry, sizeof *ancestry); /* sets is_whole */
        ancestry->is_read = true;
    }
    if (!ancestry->is_whole) {
        return true;
    }
    const pid_t first[] = {taker.tgid, handle_opener(handle)};
    bool is_passed_on = true;
    for (size_t i = 0; i < sizeof first / sizeof first[0]; i++) {
        if (!keeps_descriptor(mount, first[i], handle)) {
            continue;
        }
        if (ancestry_has(ancestry, first[i], taker.granted_ms)) {
            return true;
        }
        is_passed_on = false;
    }
    return is_passed_on && has_inherited(mount, ancestry, handle);
}

/* ---- the three questions ---- */

static struct fences *fences_of(const struct mount *mount)
{
    return &mount->lease->fences;
}

/* Each question also says whether the answer could be yes for any thread. */
typedef bool question_fn(struct mount *mount, pid_t tid, bool *out_is_needed);

static bool ask(struct mount *mount, struct fence_memo *memo, question_fn *question, pid_t tid)
{
    size_t at = (size_t)tid % FENCE_MEMO_SIZE;
    uint64_t now_ms = uv_now(mount->loop);
    if (!memo->is_needed || (memo->threads[at].tid == tid && now_ms < memo->threads[at].until_ms)) {
        return false;
    }
    if (question(mount, tid, &memo->is_needed)) {
        return true;
    }
    memo->threads[at].tid = tid;
    memo->threads[at].until_ms = now_ms + MEMO_MS;
    return false;
}

static bool is_in_job(struct mount *mount, pid_t tid, bool *out_is_needed)
{
    *out_is_needed = mount->locks->claims.strict > 0 || mount->lifetimes->locks > 0;
    return *out_is_needed &&
           (claimant_is_in_any_job(mount, tid) || lifetime_may_hold_unclaimed(mount, tid));
}

/* A note stays granted when its ranges are unlocked one by one. */
static bool is_held(const struct release *noted)
{
    return noted->state == OWNER_GRANTED && noted->held.count != 0;
}

static struct lock_taker taker_of(const struct release *noted)
{
    return (struct lock_taker){.tgid = noted->lock.holder.tgid, .granted_ms = noted->granted_ms};
}

static bool holds_lock(struct mount *mount, pid_t tid, bool *out_is_needed)
{
    struct ancestry ancestry = {.tid = tid};
    *out_is_needed = false;
    for (struct handle *handle = mount->handles; handle != NULL; handle = handle->all_next) {
        for (const struct release *noted = handle->locks; noted != NULL; noted = noted->next) {
            *out_is_needed = *out_is_needed || is_held(noted);
            if (is_held(noted) && has_descriptor(mount, &ancestry, handle, taker_of(noted))) {
                return true;
            }
        }
    }
    return false;
}

static bool has_lost_lock(struct mount *mount, pid_t tid, bool *out_is_needed)
{
    struct ancestry ancestry = {.tid = tid};
    *out_is_needed = false;
    for (struct handle *handle = mount->handles; handle != NULL; handle = handle->all_next) {
        if (handle->loser.granted_ms != 0) {
            *out_is_needed = true;
            if (has_descriptor(mount, &ancestry, handle, handle->loser)) {
                return true;
            }
        }
    }
    return false;
}

bool fence_is_in_job(struct mount *mount, pid_t tid)
{
    return ask(mount, &fences_of(mount)->jobs, is_in_job, tid);
}

bool fence_covers(struct mount *mount, pid_t tid, bool appends)
{
    bool is_covered = (!appends && ask(mount, &fences_of(mount)->holders, holds_lock, tid)) ||
                      fence_is_in_job(mount, tid);
    return PLANT(LOST_LOCK_NO_FENCE, false, is_covered);
}

bool fence_refuses(struct mount *mount, pid_t tid, bool appends)
{
    return claimant_has_lost(mount, tid) ||
           (!appends && ask(mount, &fences_of(mount)->losers, has_lost_lock, tid));
}

void fence_note_lock(struct mount *mount)
{
    fences_of(mount)->jobs = fences_of(mount)->holders = (struct fence_memo){.is_needed = true};
}

/* ---- the end of the session ---- */

static void note_loser(struct mount *mount, struct handle *handle, struct lock_taker taker)
{
    if (mount->options->hard) {
        handle->loser = taker;
        fences_of(mount)->losers = (struct fence_memo){.is_needed = true};
    }
}

void fence_adopt(struct mount *mount, struct handle *handle)
{
    note_loser(
        mount, handle,
        (struct lock_taker){.tgid = handle_opener(handle), .granted_ms = clock_boottime_ms()});
}

/* True if the opener or a writer of the open file is covered. */
static bool has_covered_user(struct mount *mount, const struct handle *handle)
{
    bool appends = (handle->flags & O_APPEND) != 0;
    for (size_t i = 0; i < handle->writing.count; i++) {
        if (fence_covers(mount, handle->writing.processes[i].tgid, appends)) {
            return true;
        }
    }
    return fence_covers(mount, handle->opener.tgid, appends);
}

/* True if the thread's work ends with the session. Without kept changes, that holds for each process that is ending, because
 * `quorumctl lock` may have killed it for a lock of its own session. */
static bool is_dropped(struct mount *mount, pid_t tid)
{
    return tid != 0 && (claimant_is_stopped(mount, tid) ||
                        (!mount_keeps_changes(mount) && handle_user_is_ending(tid)));
}

/* The kernel writes the pages of a mapping back at any time, and does not say whose they are. */
static bool has_stale_pages(struct mount *mount, const struct handle *handle, bool is_covered)
{
    pid_t opener = handle->opener.tgid;
    uint64_t st_ino = inode_nodeid(mount, handle->inode->ino, FACE_FILE);
    if ((handle->flags & O_ACCMODE) != O_RDWR) {
        return false;
    }
    return is_dropped(mount, opener) ||
           (is_covered && mount->options->hard &&
            (handle_user_is_ending(opener) ||
             process_maps(opener, device_number(mount->device), st_ino) != USE_NONE));
}

static void fence_handle(struct mount *mount, struct handle *handle)
{
    if (handle_may_change(handle->flags)) {
        bool is_covered = has_covered_user(mount, handle);
        if (is_covered || is_dropped(mount, handle->opener.tgid)) {
            publish_fence(handle);
        }
        handle->has_stale_pages =
            handle->has_stale_pages || has_stale_pages(mount, handle, is_covered);
    }
    for (const struct release *noted = handle->locks; noted != NULL; noted = noted->next) {
        if (is_held(noted) && PLANT(LOST_LOCK_NO_FENCE, false, noted->writes)) {
            note_loser(mount, handle, taker_of(noted));
        }
    }
}

static bool is_cut_off(struct mount *mount, const struct task *task)
{
    if (task->req == NULL) {
        return false;
    }
    pid_t tid = fuse_req_ctx(task->req)->pid;
    int flags = task->handle != NULL ? task->handle->flags : task->fi.flags;
    return is_dropped(mount, tid) ||
           (mount->options->hard && fence_covers(mount, tid, handle_only_appends(flags)));
}

void fence_session_lost(struct mount *mount)
{
    for (struct handle *handle = mount->handles; handle != NULL; handle = handle->all_next) {
        fence_handle(mount, handle);
    }
    for (struct task *task = mount->tasks->first; task != NULL; task = task->next) {
        task->is_cut_off = task->is_cut_off || is_cut_off(mount, task);
    }
}
