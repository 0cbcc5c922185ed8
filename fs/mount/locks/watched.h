/* SPDX-License-Identifier: Apache-2.0
 *
 * Watches local processes for their exit. Each process is watched once, however many watchers it has.
 */
#pragma once

#include <sys/types.h>

#include "common/err.h"
#include "fs/mount/base/mount.h"
#include "fs/mount/base/process.h"

struct watched;

/* Gets a callback when the process exits. Embedded by the caller; lives until `ended` or watched_leave. */
struct watcher {
    struct watched *process; /* NULL: not watching */
    struct watcher *previous;
    struct watcher *next;
    void (*ended)(struct watcher *watcher); /* `process` is NULL by then. */
};

/* Watches this thread's process, its parent or its group leader, as `relative` selects. ERR_OK with watcher->process
 * NULL: that process cannot be identified. ERR_MEMORY; ERR_LIMIT: no descriptor is left. */
enum err watched_join(struct mount *mount, pid_t tid, enum process_relative relative,
                      struct watcher *watcher);

/* Stops watching. Does nothing if the watcher is idle. */
void watched_leave(struct watcher *watcher);

/* True if the watched process has exited, even if `ended` has not been called yet. */
bool watched_is_gone(const struct watcher *watcher);

/* The pid of the watched process. */
pid_t watched_tgid(const struct watcher *watcher);

/* The number of watched processes. */
uint64_t watched_count(const struct mount *mount);
