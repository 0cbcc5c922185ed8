/* SPDX-License-Identifier: Apache-2.0
 *
 * Creates and locks the private directory of a watch. See workdir.h. The lock also keeps systemd-tmpfiles away.
 */
#include "fs/ctl/agent/install/workdir.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/file.h>
#include <unistd.h>

#include "common/base/disk.h"
#include "fs/ctl/core/ctl.h"

#define COPY_NAME "tmp"

static bool exists(const struct workdir *workdir)
{
    struct stat held;
    struct stat named;

    return workdir->fd >= 0 && fstat(workdir->fd, &held) == 0 &&
           lstat(workdir->path, &named) == 0 && held.st_dev == named.st_dev &&
           held.st_ino == named.st_ino;
}

static bool is_private(const char *path)
{
    struct stat status;

    errno = EPERM;
    return lstat(path, &status) == 0 && status.st_uid == geteuid() &&
           (status.st_mode & (S_IWGRP | S_IWOTH)) == 0;
}

static bool create(struct workdir *workdir)
{
    bool is_made = workdir->is_lasting
                       ? files_make_root(workdir->path, S_IRWXU) && is_private(workdir->path)
                       : files_format(workdir->path, "%s/quorumctl-XXXXXX", workdir->temporary) &&
                             mkdtemp(workdir->path) != NULL;

    workdir->fd = disk_close(workdir->fd, is_made ? files_open_root(workdir->path) : -1);
    if (workdir->fd >= 0 && flock(workdir->fd, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK) {
        workdir->fd = disk_close(workdir->fd, -1);
    }
    return workdir->fd >= 0;
}

bool workdir_open(struct workdir *workdir, const char *state)
{
    char real[PATH_MAX];

    *workdir = (struct workdir){.is_lasting = state != NULL, .fd = -1};
    if (state == NULL) {
        return files_format(workdir->temporary, "%s", ctl_temporary_dir("/tmp"));
    }
    if (!files_make_root(state, S_IRWXU) || !files_resolve(state, real) ||
        !files_format(workdir->path, "%s/" WORKDIR_NAME, real) ||
        !workdir_path(workdir, COPY_NAME, workdir->temporary)) {
        return false;
    }
    files_remove_all(workdir->temporary); /* A killed watch leaves its copies. */
    /* Only for 0.12.0: after a downgrade, it would trust these records of its own, and remove a file that they lack. */
    (void)unlinkat(workdir->fd, "whole", 0);
    return true;
}

bool workdir_path(struct workdir *workdir, const char *name, char out[static PATH_MAX])
{
    return (exists(workdir) || create(workdir)) && files_format(out, "%s/%s", workdir->path, name);
}

const char *workdir_temporary(struct workdir *workdir)
{
    if (workdir->is_lasting && workdir_path(workdir, COPY_NAME, workdir->temporary)) {
        (void)mkdir(workdir->temporary, S_IRWXU);
    }
    return workdir->temporary;
}

void workdir_close(struct workdir *workdir)
{
    if (!workdir->is_lasting && exists(workdir)) {
        files_remove_all(workdir->path);
    }
    workdir->fd = disk_close(workdir->fd, -1);
}
