/* SPDX-License-Identifier: Apache-2.0
 *
 * Creates and frees the modules of a mount, and sets the callbacks between modules that do not include each other.
 */
#include "fs/mount/life/modules.h"

#include <unistd.h>

#include "common/base/clock.h"
#include "fs/mount/control/own.h"
#include "fs/mount/control/relay_sessions.h"
#include "fs/mount/files/handle.h"
#include "fs/mount/inject/inject.h"
#include "fs/mount/kernel/order.h"
#include "fs/mount/locks/fence.h"
#include "fs/mount/locks/lease.h"
#include "fs/mount/locks/lifetime.h"
#include "fs/mount/locks/opened_path.h"
#include "fs/mount/locks/release.h"
#include "fs/mount/nodes/name_cache.h"
#include "fs/mount/nodes/names.h"
#include "fs/mount/nodes/prefetch.h"
#include "fs/mount/nodes/refill.h"
#include "fs/mount/nodes/removed.h"
#include "fs/mount/ops/ops.h"
#include "fs/mount/past/view_node.h"
#include "fs/mount/publish/publish.h"
#include "fs/mount/tasks/retry.h"
#include "fs/mount/tasks/task.h"

/* A process has one mount. The state is static because libuv uses its handles until the loop has ended. */
static struct modules {
    struct order order;
    struct names names;
    struct name_cache name_cache;
    struct prefetches prefetches;
    struct refills refills;
    struct removals removals;
    struct publishes publishes;
    struct tasks tasks;
    struct locks locks;
    struct opened_paths opened_paths;
    struct lease lease;
    struct lifetimes lifetimes;
    struct own own;
    struct view_nodes view_nodes;
    struct ops ops;
} modules;

/* Only an injection makes the kernel fetch a new mode without a program's lookup. So without injection, a late loan could
 * bring back the old mode, and its recall must wait for the borrower. */
static bool is_name_pending(const struct mount *mount, uint64_t dir, const char *name)
{
    return mount->injection == NULL || inject_is_pending(mount, dir, name);
}

enum err modules_new(struct mount *mount)
{
    modules =
        (struct modules){.publishes = {.refused = lease_refused,
                                       .published = inject_published,
                                       .is_covered = fence_covers},
                         .tasks = {.is_in_job = fence_is_in_job, .free_walk = retry_free_walk},
                         .name_cache = {.recalled = inject_progress, .is_pending = is_name_pending},
                         .lifetimes.pin = -1,
                         .view_nodes.generation = (uint32_t)clock_realtime_ns()};
    mount->order = &modules.order;
    mount->name_cache = &modules.name_cache;
    mount->names = &modules.names;
    mount->prefetches = &modules.prefetches;
    mount->refills = &modules.refills;
    mount->removals = &modules.removals;
    mount->publishes = &modules.publishes;
    mount->tasks = &modules.tasks;
    mount->locks = &modules.locks;
    mount->opened_paths = &modules.opened_paths;
    mount->lease = &modules.lease;
    mount->lifetimes = &modules.lifetimes;
    mount->own = &modules.own;
    mount->view_nodes = &modules.view_nodes;
    mount->ops = &modules.ops;
    publishes_init(mount->publishes);
    return lease_open(mount);
}

void modules_end(struct mount *mount)
{
    task_fail_all(mount);
    release_done(mount);
    lifetime_done(mount);
    publish_done(mount);
    removed_done(mount);
    prefetches_drop(mount);
    refills_end(mount);
}

static void close_handle(uv_handle_t *handle, void *arg)
{
    (void)arg;
    if (!uv_is_closing(handle)) {
        uv_close(handle, NULL);
    }
}

void modules_free(struct mount *mount)
{
    handle_close_all(mount);
    relay_sessions_expire(&mount->own->relay_sessions, UINT64_MAX);
    retries_free(mount);
    inode_free_all(mount);
    view_nodes_done(mount->view_nodes);
    name_cache_done(mount->name_cache);
    names_done(mount->names);
    uv_walk(mount->loop, close_handle, NULL);
    (void)close(mount->lease->fd);
}
