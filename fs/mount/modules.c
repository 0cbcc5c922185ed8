/* SPDX-License-Identifier: Apache-2.0
 *
 * Creates and frees the modules of a mount, and sets the callbacks between modules that do not include each other.
 */
#include "fs/mount/modules.h"

#include <stddef.h>

#include "fs/mount/base/timer.h"
#include "fs/mount/control/relay_sessions.h"
#include "fs/mount/files/handle.h"
#include "fs/mount/files/publish.h"
#include "fs/mount/files/unfinished.h"
#include "fs/mount/kernel/order.h"
#include "fs/mount/locks/lease.h"
#include "fs/mount/locks/lifetime.h"
#include "fs/mount/locks/opened_path.h"
#include "fs/mount/locks/release.h"
#include "fs/mount/nodes/names.h"
#include "fs/mount/nodes/prefetch.h"
#include "fs/mount/nodes/refill.h"
#include "fs/mount/nodes/removed.h"
#include "fs/mount/past/view_node.h"
#include "fs/mount/replay/replay.h"
#include "fs/mount/tasks/retry.h"
#include "fs/mount/tasks/task.h"

enum err modules_new(struct mount *mount)
{
    static enum err (*const news[])(struct mount * mount) = {
        order_new,      names_new,        removals_new, publishes_new,  tasks_new,
        locks_new,      lifetimes_new,    lease_new,    prefetches_new, unfinished_new,
        view_nodes_new, opened_paths_new, refills_new,
    };
    enum err err = ERR_OK;
    for (size_t i = 0; i < sizeof news / sizeof news[0] && err == ERR_OK; i++) {
        err = news[i](mount);
    }
    if (err == ERR_OK) {
        mount->tasks->is_dead = lease_is_dead;
        mount->tasks->free_walk = retry_free_walk;
        mount->publishes->refused = lease_refused;
        mount->publishes->published = replay_published;
    }
    return err;
}

void modules_end(struct mount *mount)
{
    task_fail_all(mount);
    release_done(mount);
    publish_done(mount);
    lifetime_done(mount);
    removed_done(mount);
    prefetches_drop(mount);
    refills_end(mount);
}

void modules_free(struct mount *mount)
{
    handle_close_all(mount);
    relay_sessions_expire(&mount->relay_sessions, UINT64_MAX);
    retries_free(mount);
    inode_free_all(mount);
    view_nodes_free(mount->view_nodes);
    lease_free(mount->lease);
    lifetimes_free(mount->lifetimes);
    timer_free(mount->lock_timer);
    timer_free(mount->path_timer);
    tasks_free(mount->tasks);
    publishes_free(mount->publishes);
    timer_free(mount->finish_timer);
    prefetches_free(mount->prefetches);
    timer_free(mount->refill_timer);
    timer_free(mount->removed_timer);
    names_free(mount->names);
    order_free(mount->order);
}
