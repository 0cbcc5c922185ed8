/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs a function on a thread that has a mount namespace of its own. The namespace ends with the thread.
 */
#include "fs/mount/kernel/aside.h"

#include <pthread.h>
#include <sched.h>
#include <sys/mount.h>

#include "common/host/mounted.h"
#include "common/host/thread.h"
#include "fs/mount/kernel/mountpoint.h"

#define HIDDEN_MAX 4096u /* bind mounts */

struct aside {
    unsigned minor;
    void (*run)(void);
};

/* Also detaches what lies beneath the mount, because that could be an automount, which would wait for the mount too. */
static bool hide_one(unsigned minor)
{
    struct mounted mounted;
    bool is_found = mounted_find_device(minor, &mounted);
    bool is_hidden = false;
    while (is_found && umount2(mounted.path, MNT_DETACH | UMOUNT_NOFOLLOW) == 0) {
        is_hidden = true;
    }
    mounted_done(&mounted);
    return is_hidden;
}

static void *run_aside(void *arg)
{
    const struct aside *aside = arg;
    /* Without MS_PRIVATE the unmounts would propagate to the real mounts. */
    bool is_private =
        unshare(CLONE_NEWNS) == 0 && mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) == 0;
    for (unsigned i = 0; is_private && i < HIDDEN_MAX && hide_one(aside->minor); i++) {
    }
    aside->run();
    return NULL;
}

void aside_run(const char *mountpoint, void (*run)(void))
{
    struct aside aside = {.minor = mountpoint_minor(mountpoint), .run = run};
    pthread_t thread;
    if (thread_start(run_aside, &aside, &thread) == 0) {
        (void)pthread_join(thread, NULL);
    } else {
        run();
    }
}
