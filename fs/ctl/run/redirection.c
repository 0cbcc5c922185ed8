/* SPDX-License-Identifier: Apache-2.0
 *
 * See redirection.h.
 */
#include "fs/ctl/run/redirection.h"

#include <fcntl.h>
#include <stdbool.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/host/proc.h"

static bool is_same_file(const struct stat *a, const struct stat *b)
{
    return a->st_dev == b->st_dev && a->st_ino == b->st_ino;
}

static bool has_file(pid_t pid, int fd, const struct stat *file)
{
    struct stat found;

    return stat(proc_path(pid, "fd/%d", fd).text, &found) == 0 && is_same_file(&found, file);
}

/* run-parts, sshd and containers give a job two pipes. Only a shell's pipeline replaces the first and keeps the second. */
static bool has_made_pipeline(pid_t shell, const struct stat *out, const struct stat *err)
{
    return has_file(shell, STDERR_FILENO, err) && !has_file(shell, STDOUT_FILENO, out);
}

/* With only `2>FILE`, standard output is still the caller's log, or the nameless file in which cron collects its mail. */
static bool is_log(pid_t caller, const struct stat *out)
{
    return (fcntl(STDOUT_FILENO, F_GETFL) & O_APPEND) != 0 || out->st_nlink == 0 ||
           has_file(caller, STDERR_FILENO, out);
}

enum redirection redirection_of_output(pid_t caller)
{
    struct stat out;
    struct stat err;

    /* cron collects both streams in one file or pipe, and so does 2>&1. */
    if (fstat(STDOUT_FILENO, &out) != 0 || fstat(STDERR_FILENO, &err) != 0 ||
        is_same_file(&out, &err)) {
        return REDIRECTION_NONE;
    }
    if (S_ISREG(out.st_mode) && !is_log(caller, &out)) {
        return REDIRECTION_FILE;
    }
    /* Behind a wrapper such as timeout(1), the shell of cron is the leader of our session. */
    if (S_ISFIFO(out.st_mode) &&
        (has_made_pipeline(caller, &out, &err) || has_made_pipeline(getsid(0), &out, &err))) {
        return REDIRECTION_PIPE;
    }
    return REDIRECTION_NONE;
}
