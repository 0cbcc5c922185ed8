/* SPDX-License-Identifier: Apache-2.0
 *
 * Waits for the children that call the lock's mount, and judges their answers.
 */
#include "fs/ctl/run/keeper_mount.h"

#include <errno.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fs/ctl/run/mount_writes.h"

#define CHECK_WRITES_MS 5000u /* a mount that takes longer to answer from memory counts as frozen */

/* ---- a lock in the mount's session ---- */

bool keeper_uses_mount(const struct keeper *keeper)
{
    return mount_lock_is_used(&keeper->launcher.mount_lock);
}

void keeper_avoid_mount(struct keeper *keeper)
{
    atomic_store(&keeper->launcher.shared->avoids_mount, true);
}

int keeper_await_child(struct keeper *keeper, pid_t child, uint64_t until_ms)
{
    struct ctl *ctl = keeper->ctl;
    int status = 0;

    if (child < 0) {
        return errno;
    }
    while (waitpid(child, &status, WNOHANG) != child) {
        if (ctl->interrupted || uv_now(&ctl->loop) >= until_ms) {
            (void)kill(child, SIGKILL);
            return ctl->interrupted ? ECANCELED : ETIME;
        }
        ctl_wait(ctl, until_ms);
    }
    return WIFEXITED(status) ? WEXITSTATUS(status) : EIO;
}

bool keeper_was_stopped_by_mount(struct keeper *keeper)
{
    struct ctl *ctl = keeper->ctl;
    bool was_interrupted = ctl->interrupted;

    ctl->interrupted = false;
    int error = keeper_await_child(keeper, mount_lock_check(&keeper->launcher.mount_lock),
                                   uv_now(&ctl->loop) + CHECK_WRITES_MS);
    ctl->interrupted = ctl->interrupted || was_interrupted;
    if (error == EAGAIN || error == ETIME || error == ECANCELED) {
        return WIFSIGNALED(keeper->family.status);
    }
    return error != 0;
}

void keeper_report_stop_by_mount(struct keeper *keeper, const char *fate)
{
    keeper->termination = TERMINATION_LEASE;
    (void)message_fail(keeper->path, ERR_LOCK_LOST,
                       "the lock is lost: its mount is stopping, or has lost the ensemble or its "
                       "session; the program was %s",
                       fate);
}

bool keeper_guards_lease(const struct keeper *keeper)
{
    return keeper->needs_session && !(keeper->runs_job && keeper_uses_mount(keeper));
}

/* ---- the program's writes ---- */

static bool has_first_session(const struct keeper *keeper)
{
    return keeper->losses == keeper->losses_at_start || !keeper_guards_lease(keeper);
}

/* Returns WRITES_PENDING if the lock's session ends or times out first. */
static enum mount_writes_state await_writes(struct keeper *keeper)
{
    struct ctl *ctl = keeper->ctl;
    uint64_t until_ms = uv_now(&ctl->loop) + keeper->session_ms;
    pid_t child = mount_writes_begin(ctl, /* is_helper */ true);
    enum mount_writes_state state = mount_writes_state(child);

    while (state == WRITES_PENDING && uv_now(&ctl->loop) < until_ms && has_first_session(keeper)) {
        ctl_wait(ctl, until_ms);
        state = mount_writes_state(child);
    }
    return state;
}

/* False only if the mount answers that the writes that it still has are not the program's. */
static bool may_miss_writes(struct ctl *ctl)
{
    uint64_t until_ms = uv_now(&ctl->loop) + CHECK_WRITES_MS;
    pid_t child = mount_writes_check(ctl);
    enum mount_writes_state state = mount_writes_state(child);

    while (state == WRITES_PENDING && uv_now(&ctl->loop) < until_ms) {
        ctl_wait(ctl, until_ms);
        state = mount_writes_state(child);
    }
    return state != WRITES_ENDED;
}

/* The session is left open, so that a lock in it lasts until its timeout. */
static _Noreturn void leave_lock(const struct keeper *keeper, enum ctl_exit code)
{
    message_warn_about(keeper->path, ERR_TIMEOUT,
                       "the mount has not published this host's writes yet; the lock ends %s",
                       keeper_uses_mount(keeper) ? "when it has" : "with the session timeout");
    message_flush();
    _exit((int)code);
}

enum ctl_exit keeper_finish_writes(struct keeper *keeper, enum ctl_exit code)
{
    enum mount_writes_state state = await_writes(keeper);

    if (code == CTL_OK &&
        (state == WRITES_LOST || (state == WRITES_PENDING && may_miss_writes(keeper->ctl)))) {
        (void)message_fail(keeper->path, ERR_IO,
                           "the mount %s output of the program (see its log, and the program's "
                           "errors); run the program again",
                           state == WRITES_LOST ? "has lost" : "may lose");
        code = CTL_BROKEN;
    }
    if (state == WRITES_PENDING && has_first_session(keeper)) {
        leave_lock(keeper, code);
    }
    return code;
}
