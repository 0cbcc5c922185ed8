/* SPDX-License-Identifier: Apache-2.0
 *
 * A job chooses its standard error, so that file is hostile to a supervisor that runs as root:
 *
 * - It is taken with pidfd_getfd(2). An open through /proc would have root's rights, even if the job could only read it.
 * - The writer has the job's user and no capabilities, because quotas and files in /proc judge the caller of write(2).
 * - Only the writer ever has the descriptor, because a write and even a close can block for ever.
 *
 * So a job gets no line before Linux 5.6, if the mount may not trace it, or if the write would block. Nor does it get one if
 * its standard error is a file in a quorumfs mount, or if the kernel kills it.
 */
#include "fs/mount/jobs/stop_notice.h"

#include <grp.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/host/mounted.h"
#include "common/host/proc.h"
#include "fs/mount/base/process.h"

#define WRITE_MS 10u /* lets a line come before the output of a trap */
#define LIFE_S   5u  /* of a writer that blocks */

#define TAKING_FD  0
#define WRITING_FD 1

enum mount_kind {
    MOUNT_UNKNOWN,
    MOUNT_OURS,
    MOUNT_OTHER,
};

struct mount_search {
    uint64_t id;
    enum mount_kind kind;
};

static bool take_kind(void *arg, const struct mounted *mounted)
{
    struct mount_search *search = arg;
    if (mounted->id == search->id) {
        search->kind = mounted->is_ours ? MOUNT_OURS : MOUNT_OTHER;
    }
    return search->kind != MOUNT_UNKNOWN;
}

static enum mount_kind kind_of_mount(pid_t pid, uint64_t id)
{
    struct mount_search search = {.id = id, .kind = MOUNT_UNKNOWN};
    (void)mounted_each(pid, take_kind, &search);
    return search.kind;
}

/* True unless the descriptor `fd` of `owner` may be a file in a quorumfs mount. A line there would wait for the replicas, or
 * change the file after its lock has ended. A detached mount is in no table. Nothing here asks the filesystem. */
static bool is_outside_quorumfs(pid_t owner, int fd, pid_t job)
{
    char path[48];
    char info[256];
    struct statx file;
    if (statx(AT_FDCWD, proc_path(owner, "fd/%d", fd).text, AT_STATX_DONT_SYNC, STATX_TYPE,
              &file) != 0) {
        return false;
    }
    if (S_ISFIFO(file.stx_mode) || S_ISSOCK(file.stx_mode) || S_ISCHR(file.stx_mode)) {
        return true;
    }
    (void)snprintf(path, sizeof path, "fdinfo/%d", fd);
    if (!process_read_file(owner, path, info, sizeof info) || proc_field(info, "mnt_id") == NULL) {
        return false;
    }
    uint64_t id = proc_number(info, "mnt_id", 10);
    enum mount_kind kind = kind_of_mount(job, id);
    return (kind != MOUNT_UNKNOWN ? kind : kind_of_mount(getpid(), id)) == MOUNT_OTHER;
}

/* Chooses the real ids of the process, so that a job does not lend the writer the rights of a set-user-ID program or of
 * `sudo mkdir LOCK`. A process of root may only be a wrapper, as in `sudo -u USER SCRIPT`, so the locker counts then. */
static bool choose_user(pid_t pid, struct job_user locker, struct job_user *out)
{
    char status[1024];
    if (!process_read_file(pid, "status", status, sizeof status) ||
        proc_field(status, "Gid") == NULL) {
        return false;
    }
    out->uid = (uid_t)proc_number(status, "Uid", 10);
    out->gid = (gid_t)proc_number(status, "Gid", 10);
    if (out->uid == 0) {
        *out = locker;
    }
    return true;
}

/* The writer has a copy of the supervisor's memory, so the user must not be able to trace it. */
static bool become(uid_t uid, gid_t gid)
{
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    const struct __user_cap_data_struct none[_LINUX_CAPABILITY_U32S_3] = {{0}};
    bool has_groups = geteuid() != 0 || (setgroups(0, NULL) == 0 && setresgid(gid, gid, gid) == 0);
    return has_groups && setresuid(uid, uid, uid) == 0 && prctl(PR_SET_DUMPABLE, 0) == 0 &&
           syscall(SYS_capset, &header, none) == 0;
}

static _Noreturn void run_writer(const struct stop_notices *notices, pid_t pid,
                                 struct job_user locker, const char *line)
{
    struct job_user user;
    (void)dup2(notices->taking[1], TAKING_FD);
    (void)dup2(notices->writing[1], WRITING_FD);
    closefrom(WRITING_FD + 1);
    (void)signal(SIGALRM, SIG_DFL);
    (void)alarm(LIFE_S);
    int pidfd = (int)syscall(SYS_pidfd_open, pid, 0);
    /* The first look spares the mount a close. The second is about the file that was really taken. */
    if (pidfd < 0 || !choose_user(pid, locker, &user) ||
        !is_outside_quorumfs(pid, STDERR_FILENO, pid)) {
        _exit(0);
    }
    int fd = (int)syscall(SYS_pidfd_getfd, pidfd, STDERR_FILENO, 0);
    bool may_write =
        fd >= 0 && is_outside_quorumfs(getpid(), fd, pid) && become(user.uid, user.gid);
    (void)close(TAKING_FD);
    struct pollfd ready = {.fd = fd, .events = POLLOUT};
    if (may_write && poll(&ready, 1, 0) == 1 && ready.revents == POLLOUT) {
        (void)!write(fd, line, strlen(line));
    }
    _exit(0);
}

static bool open_pipes(struct stop_notices *notices)
{
    if (!notices->has_pipes && pipe2(notices->taking, O_CLOEXEC) == 0) {
        notices->has_pipes = pipe2(notices->writing, O_CLOEXEC) == 0;
        if (!notices->has_pipes) {
            (void)close(notices->taking[0]);
            (void)close(notices->taking[1]);
        }
    }
    return notices->has_pipes;
}

void stop_notices_add(struct stop_notices *notices, pid_t pid, struct job_user locker,
                      const char *line)
{
    if (clock_boottime_ms() < notices->until_ms && open_pipes(notices) && fork() == 0) {
        run_writer(notices, pid, locker, line);
    }
}

/* Waits until no writer has the pipe, and closes it. */
static void await_close(const int ends[2], uint64_t until_ms)
{
    uint64_t now_ms = clock_boottime_ms();
    (void)close(ends[1]);
    (void)poll(&(struct pollfd){.fd = ends[0]}, 1, (int)(until_ms - MIN(now_ms, until_ms)));
    (void)close(ends[0]);
}

void stop_notices_finish(struct stop_notices *notices)
{
    if (notices->has_pipes) {
        await_close(notices->taking, notices->until_ms);
        uint64_t written_ms = clock_boottime_ms() + WRITE_MS;
        await_close(notices->writing, MIN(notices->until_ms, written_ms));
        notices->has_pipes = false;
    }
}
