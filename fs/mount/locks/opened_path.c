/* SPDX-License-Identifier: Apache-2.0
 *
 * Sends the barriers that settle the paths of open files. One barrier serves all files that were opened before it.
 */
#include "fs/mount/locks/opened_path.h"

#include <sys/param.h>

#include "common/base/clock.h"

/* A file gets a barrier once it has been open for this long. Most files are closed sooner, and cost no request. This is
 * also the shortest time between two barriers. */
#define OPEN_MS 100u

/* The later of the two clocks, because a late date of an open can only refuse a lock. */
static int64_t now_ns(const struct mount *mount)
{
    return MAX(mount_time_ns(mount), clock_realtime_ns());
}

/* The kernel references all directories on the path to an open file, so the mount receives their events too. */
static bool has_moved(struct mount *mount, const struct inode *inode, uint64_t mark)
{
    for (unsigned steps = 0; inode != NULL && inode->moved_mark <= mark && steps < INODE_DEPTH_MAX;
         steps++) {
        inode = inode_parent(mount, inode);
    }
    return inode != NULL && inode->moved_mark > mark;
}

void opened_path_settle(struct mount *mount, struct handle *handle)
{
    if (handle->path == PATH_UNCHECKED) {
        handle->path =
            has_moved(mount, handle->inode, handle->opened_mark) ? PATH_DOUBTFUL : PATH_CONFIRMED;
    }
}

void opened_paths_note_event(struct mount *mount, const Wire__Event *event)
{
    bool is_move = event->kind == WIRE__EVENT_KIND__EVENT_RENAMED ||
                   event->kind == WIRE__EVENT_KIND__EVENT_REMOVED;
    /* A date in the future would prove that this host's clock is behind. */
    if (!is_move || event->parent_attr == NULL || mount->events_missing ||
        event->parent_attr->ctime_ns > now_ns(mount)) {
        return;
    }
    for (struct handle *handle = mount->handles; handle != NULL; handle = handle->all_next) {
        if (handle->opened_ns < event->parent_attr->ctime_ns) {
            opened_path_settle(mount, handle);
        }
    }
}

static void barrier_answered(void *arg, enum err err, const Wire__Answer *answer)
{
    struct mount *mount = arg;
    uint64_t sent_ms = mount->opened_paths->barrier_ms;
    (void)answer;
    mount->opened_paths->barrier_ms = 0;
    if (err != ERR_OK || mount->events_missing) {
        return; /* The timer tries again. */
    }
    for (struct handle *handle = mount->handles; handle != NULL; handle = handle->all_next) {
        if (handle->opened_ms < sent_ms) {
            opened_path_settle(mount, handle);
        }
    }
}

static void on_timer(struct mount *mount)
{
    const struct handle *oldest = mount->handles;
    while (oldest != NULL && oldest->path != PATH_UNCHECKED) {
        oldest = oldest->all_next;
    }
    if (oldest == NULL || mount->client == NULL) {
        timer_stop(&mount->opened_paths->timer);
        return;
    }
    uint64_t now_ms = uv_now(mount->loop);
    if (now_ms - oldest->opened_ms < OPEN_MS || mount->opened_paths->barrier_ms != 0 ||
        mount_status(mount).leader == 0) {
        return;
    }
    const struct call_options options = {.done = barrier_answered, .arg = mount, .is_upkeep = true};
    enum err err = ERR_OK;
    if (client_call(mount->client, REQUEST_SYNC(), &options, &err) != NULL) {
        mount->opened_paths->barrier_ms = now_ms;
    }
}

void opened_path_begin(struct mount *mount, struct handle *handle, struct path_age age)
{
    handle->opened_mark = age.mark;
    handle->opened_ns = now_ns(mount);
    if (!age.is_synced && !mount->options->nolock) {
        handle->path = PATH_UNCHECKED;
        timer_start(mount, &mount->opened_paths->timer, OPEN_MS, on_timer);
    }
}
