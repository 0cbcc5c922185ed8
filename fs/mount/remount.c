/* SPDX-License-Identifier: Apache-2.0
 *
 * Read-only is enforced in two places. The mount process refuses changes (ctl.c), including those through bind mounts.
 * The kernel marks this mount point read-only, so that programs can see it. The filesystem itself stays writable for
 * the kernel; otherwise watchers would not be notified of other hosts' changes (replayer.c).
 */
#include "fs/mount/remount.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <unistd.h>

#include "fs/mount/kernel/mountpoint.h"
#include "fs/mount/nodes/inode.h"

/* Tells the mount process to refuse or accept changes from now on. False: see errno. */
static bool notify_process(const char *mountpoint, bool read_only)
{
    const char *line = read_only ? "read-only" : "read-write";
    char *path = NULL;
    if (asprintf(&path, "%s/" OWN_NAME "/ctl", mountpoint) < 0) {
        return false;
    }
    int fd = open(path, O_WRONLY | O_CLOEXEC);
    bool written = fd >= 0 && write(fd, line, strlen(line)) == (ssize_t)strlen(line);
    int error = errno;
    if (fd >= 0) {
        (void)close(fd);
    }
    free(path);
    errno = error;
    return written;
}

static bool set_flags(const char *mountpoint, unsigned long flags)
{
    return mount(NULL, mountpoint, NULL, MS_REMOUNT | flags, NULL) == 0;
}

/* Makes the mount writable first, because telling the mount process is itself a write. */
static bool change(const char *mountpoint, const struct mount_options *options)
{
    unsigned long flags = options->kernel_flags;
    if (!set_flags(mountpoint, flags) || !notify_process(mountpoint, options->read_only)) {
        return false;
    }
    if (!options->read_only || set_flags(mountpoint, flags | MS_BIND | MS_RDONLY)) {
        return true;
    }
    int error = errno; /* EBUSY: files are open for writing. */
    (void)notify_process(mountpoint, false);
    errno = error;
    return false;
}

enum err remount(const struct mount_options *options, struct buffer *error)
{
    char *mountpoint = mountpoint_find(options->mountpoint);
    enum err err = ERR_OK;
    if (mountpoint == NULL) {
        (void)buffer_printf(error, "no quorumfs is mounted on '%s'", options->mountpoint);
        err = ERR_INVALID;
    } else if (!change(mountpoint, options)) {
        (void)buffer_printf(error, "cannot remount '%s': %s", mountpoint,
                            errno == EBUSY ? "files are open for writing; close them first"
                                           : strerror(errno));
        err = ERR_INVALID;
    }
    free(mountpoint);
    return err;
}
