/* SPDX-License-Identifier: Apache-2.0
 *
 * Probes the kernel. docs/reference/systems.md, "Kernels", and docs/internals/mount.md, "Older kernels", list what a mount
 * does without each feature.
 */
#include "fs/mount/base/probe.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <pthread.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "common/host/proc.h"

static struct {
    pthread_once_t once;
    bool pidfds;
    bool openat2;
    bool statx;
} has = {.once = PTHREAD_ONCE_INIT};

/* Takes the result of a call with invalid arguments. The filter of a container gives EPERM for calls that it does not
 * know. */
static bool is_known(long result)
{
    return result >= 0 || (errno != ENOSYS && errno != EPERM);
}

static void try_calls(void)
{
    has.pidfds = is_known(syscall(SYS_pidfd_open, 0, 0));
    has.openat2 = is_known(syscall(SYS_openat2, -1, NULL, NULL, 0));
    has.statx = is_known(syscall(SYS_statx, -1, NULL, 0, 0, NULL));
}

bool probe_has_pidfds(void)
{
    (void)pthread_once(&has.once, try_calls);
    return has.pidfds;
}

bool probe_has_openat2(void)
{
    (void)pthread_once(&has.once, try_calls);
    return has.openat2;
}

static enum err refuse(const char *missing, struct buffer *error)
{
    buffer_printf(error,
                  "this kernel lacks %s. A mount needs Linux 5.4 or RHEL 8; "
                  "'quorumctl watch' keeps a directory up to date without a mount",
                  missing);
    return ERR_INVALID;
}

static enum err refuse_without_proc(const char *missing, struct buffer *error)
{
    buffer_printf(error,
                  "this kernel lacks %s, so a mount needs a /proc of its own pid namespace. "
                  "Mount one, or use 'quorumctl watch', which needs no mount",
                  missing);
    return ERR_INVALID;
}

enum err probe_check_calls(struct buffer *error)
{
    (void)pthread_once(&has.once, try_calls);
    /* The C library would use stat(2) instead, which can wait for this very mount. */
    if (!has.statx) {
        return refuse("statx(2)", error);
    }
    if (!has.pidfds && !proc_is_ours()) {
        return refuse_without_proc("pidfd_open(2)", error);
    }
    if (!has.openat2 && access("/proc/self/fdinfo", F_OK) != 0) {
        return refuse_without_proc("openat2(2)", error);
    }
    return ERR_OK;
}

enum err probe_check_fuse(uint32_t init_flags, struct buffer *error)
{
    if ((init_flags & FUSE_POSIX_ACL) == 0) {
        return refuse("ACLs for FUSE", error);
    }
    if ((init_flags & FUSE_NO_OPENDIR_SUPPORT) == 0) {
        return refuse("FUSE's listing of directories without OPENDIR", error);
    }
    return ERR_OK;
}
