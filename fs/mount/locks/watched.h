/* SPDX-License-Identifier: Apache-2.0
 *
 * Watches local processes for their exit. Each process is watched once, however many watchers it has.
 */
#pragma once

#include <sys/types.h>

#include "common/base/err.h"
#include "fs/mount/base/mount.h"
#include "fs/mount/base/process.h"

struct watched;

/* Receives a callback when a process exits. The caller embeds this struct. The struct must stay alive until `ended` or
 * watched_leave is called. */
struct watcher {
    struct watched *process; /* NULL if not watching */
    struct watcher *previous;
    struct watcher *next;
    void (*ended)(struct watcher *watcher); /* `process` is already NULL when this is called. */
};

/* Watches a process. `relative` selects the process of thread `tid`, or the parent or group leader of that process. If
 * the selected process cannot be identified, returns ERR_OK and leaves watcher->process NULL. Fails with ERR_DESCRIPTORS_FULL if no file descriptor is available or /proc does not answer. */
enum err watched_join(struct mount *mount, pid_t tid, enum process_relative relative,
                      struct watcher *watcher);

/* Like watched_join, for the process group of thread `tid`. `ended` is called when its last process has exited or left
 * the group. */
enum err watched_join_job(struct mount *mount, pid_t tid, pid_t group_id, struct watcher *watcher);

/* Stops watching. Does nothing if the watcher is idle. */
void watched_leave(struct watcher *watcher);

/* Calls `ended` now if the process or group has ended, which may free the watcher. Returns false if that will be known
 * only in a few milliseconds. */
bool watched_look_now(const struct watcher *watcher);

/* True if the watched process has exited, even if `ended` has not been called yet. */
bool watched_is_gone(const struct watcher *watcher);

/* The pid of the watched process, or the id of the watched group. */
pid_t watched_tgid(const struct watcher *watcher);

/* The number of watched processes and groups. */
uint64_t watched_count(const struct mount *mount);
