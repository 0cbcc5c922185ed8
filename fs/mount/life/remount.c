/* SPDX-License-Identifier: Apache-2.0
 *
 * Read-only mode is enforced in two places. The mount process refuses changes (ops_may_change), including changes made
 * through bind mounts. The kernel marks this mount point read-only, so that programs can see the mode. The kernel's
 * superblock stays writable, because the injection workers generate inotify events by repeating other hosts' changes as
 * system calls (injector.c). On a read-only superblock those calls would fail.
 */
#include "fs/mount/life/remount.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "common/base/disk.h"
#include "fs/mount/kernel/mountpoint.h"
#include "fs/mount/life/running.h"
#include "fs/mount/nodes/inode.h"

/* Tells the mount process to refuse or accept changes from now on. On failure, returns false and sets errno. */
static bool notify_process(const char *mountpoint, bool read_only)
{
    const char *line = read_only ? "read-only" : "read-write";
    AUTO_FREE char *path = xprintf("%s/" OWN_NAME "/ctl", mountpoint);
    int fd = open(path, O_WRONLY | O_CLOEXEC);
    return fd >= 0 && disk_close(fd, disk_write_all(fd, line, strlen(line))) == 0;
}

static bool set_flags(const char *mountpoint, unsigned long flags)
{
    return mount(NULL, mountpoint, NULL, MS_REMOUNT | flags, NULL) == 0;
}

/* The report of the mount process. */
struct running {
    bool read_only; /* the flags of the mount point do not always show this */
    char options[MOUNT_OPTIONS_BYTES + 2]; /* with a comma at each end */
};

/* On failure, returns false and sets errno. */
static bool ask_process(const char *mountpoint, struct running *running)
{
    struct buffer value = {0};
    bool is_answered = running_status(mountpoint, "read_only", &value);
    if (is_answered) {
        running->read_only = value.data[0] == '1';
        is_answered = running_status(mountpoint, "options", &value);
    }
    if (is_answered) {
        (void)snprintf(running->options, sizeof running->options, ",%.*s,", MOUNT_OPTIONS_BYTES - 1,
                       (const char *)value.data);
    }
    buffer_done(&value);
    return is_answered;
}

/* A remount changes only flags, so an option that was added to /etc/fstab must not seem to be in use. */
static void warn_of_unused(const struct mount_options *options, const struct running *running)
{
    char word[MOUNT_OPTIONS_BYTES + 2];
    if (strcmp(options->shown, "defaults") == 0) {
        return;
    }
    for (const char *at = options->shown; *at != '\0'; at += strspn(at, ",")) {
        int len = (int)strcspn(at, ",");
        (void)snprintf(word, sizeof word, ",%.*s,", len, at);
        if (strstr(running->options, word) == NULL) {
            (void)fprintf(
                stderr,
                "quorumfs: warning: a remount leaves '%.*s' unused; unmount and mount again\n", len,
                at);
        }
        at += len;
    }
}

/* Makes the mount point writable first, because notify_process has to write to a file inside the mount. */
static bool change(const char *mountpoint, const struct mount_options *options)
{
    unsigned long flags = options->kernel_flags;
    return set_flags(mountpoint, flags) && notify_process(mountpoint, options->read_only) &&
           (!options->read_only || set_flags(mountpoint, flags | MS_BIND | MS_RDONLY));
}

/* Applies the change. If the change fails, restores the previous state, sets errno and returns false. EBUSY means that
 * files are open for writing. */
static bool change_or_restore(const char *mountpoint, const struct mount_options *options)
{
    struct statvfs before;
    if (statvfs(mountpoint, &before) != 0) {
        return false;
    }
    struct running running;
    if (!ask_process(mountpoint, &running)) {
        return false;
    }
    if (change(mountpoint, options)) {
        warn_of_unused(options, &running);
        return true;
    }
    int error = errno;
    /* These flags have the same values in statvfs(3) and mount(2). */
    unsigned long flags = before.f_flag & (MS_RDONLY | MS_NOSUID | MS_NODEV | MS_NOEXEC);
    (void)notify_process(mountpoint, running.read_only);
    (void)set_flags(mountpoint, flags | MS_BIND);
    errno = error;
    return false;
}

enum err remount(const struct mount_options *options, struct buffer *error)
{
    char *mountpoint = mountpoint_find(options->mountpoint);
    enum err err = ERR_OK;
    if (mountpoint == NULL) {
        buffer_printf(error, "no quorumfs is mounted on '%s'", options->mountpoint);
        err = ERR_INVALID;
    } else if (!change_or_restore(mountpoint, options)) {
        buffer_printf(error, "cannot remount '%s': %s", mountpoint,
                      errno == EBUSY ? "files are open for writing; close them first"
                                     : strerror(errno));
        err = ERR_INVALID;
    }
    free(mountpoint);
    return err;
}
