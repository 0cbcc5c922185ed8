/* SPDX-License-Identifier: Apache-2.0
 *
 * Polls one pidfd per watched process. When a process exits, its watchers are called.
 *
 * Invariant: the table is keyed by pid. It holds a process exactly until the mount learns of its exit. A new process
 * with the same pid gets a new table entry.
 */
#include "fs/mount/locks/watched.h"

#include <stdlib.h>

#include <utlist.h>

#include "common/check.h"
#include "common/table.h"
#include "fs/mount/locks/release.h"

struct watched {
    struct mount *mount;
    UT_hash_handle hh; /* by process.tgid */
    struct process process;
    uv_poll_t poll; /* polls process.pidfd */
    struct watcher *watchers;
    bool ended; /* removed from the table and being closed */
};

static void on_closed(uv_handle_t *handle)
{
    struct watched *watched = handle->data;
    process_close(&watched->process);
    free(watched);
}

static void leave(struct watcher *watcher)
{
    DL_DELETE2(watcher->process->watchers, watcher, previous, next);
    watcher->process = NULL;
}

/* Stops polling the process, and calls the remaining watchers. */
static void end(struct watched *watched)
{
    HASH_DEL(watched->mount->locks->watched, watched);
    watched->ended = true;
    while (watched->watchers != NULL) { /* A callback may remove other watchers. */
        struct watcher *watcher = watched->watchers;
        leave(watcher);
        watcher->ended(watcher);
    }
    uv_close((uv_handle_t *)&watched->poll, on_closed);
}

static void on_ended(uv_poll_t *poll, int status, int events)
{
    struct watched *watched = poll->data;
    (void)status, (void)events;
    if (process_is_gone(&watched->process)) {
        end(watched);
    }
}

/* Takes ownership of `process`, even on errors. */
static enum err watched_new(struct mount *mount, struct process *process, struct watched **out)
{
    struct watched *watched = calloc(1, sizeof *watched);
    if (watched == NULL || uv_poll_init(mount->loop, &watched->poll, process->pidfd) != 0) {
        enum err err = watched == NULL ? ERR_MEMORY : ERR_LIMIT;
        free(watched);
        process_close(process);
        return err;
    }
    watched->mount = mount;
    watched->process = *process;
    watched->poll.data = watched;
    HASH_ADD(hh, mount->locks->watched, process.tgid, sizeof watched->process.tgid, watched);
    if (watched->hh.tbl == NULL) {
        uv_close((uv_handle_t *)&watched->poll, on_closed);
        return ERR_MEMORY;
    }
    CHECK(uv_poll_start(&watched->poll, UV_READABLE, on_ended) == 0);
    *out = watched;
    return ERR_OK;
}

enum err watched_join(struct mount *mount, pid_t tid, enum process_relative relative,
                      struct watcher *watcher)
{
    struct process process = process_open_relative(tid, relative);
    CHECK(watcher->process == NULL);
    if (process.tgid == 0) {
        return ERR_OK;
    }
    if (process.pidfd < 0) {
        return ERR_LIMIT;
    }
    struct watched *watched = NULL;
    HASH_FIND(hh, mount->locks->watched, &process.tgid, sizeof process.tgid, watched);
    if (watched != NULL && process_is_gone(&watched->process)) {
        end(watched); /* The pid has been reused. */
        watched = NULL;
    }
    if (watched != NULL) {
        process_close(&process);
    } else {
        enum err err = watched_new(mount, &process, &watched);
        if (err != ERR_OK) {
            return err;
        }
    }
    watcher->process = watched;
    DL_APPEND2(watched->watchers, watcher, previous, next);
    return ERR_OK;
}

void watched_leave(struct watcher *watcher)
{
    struct watched *watched = watcher->process;
    if (watched == NULL) {
        return;
    }
    leave(watcher);
    if (watched->watchers == NULL && !watched->ended) {
        end(watched);
    }
}

bool watched_is_gone(const struct watcher *watcher)
{
    return watcher->process != NULL && process_is_gone(&watcher->process->process);
}

pid_t watched_tgid(const struct watcher *watcher)
{
    return watcher->process->process.tgid;
}

uint64_t watched_count(const struct mount *mount)
{
    return HASH_COUNT(mount->locks->watched);
}
