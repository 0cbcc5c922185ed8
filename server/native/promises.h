/* SPDX-License-Identifier: Apache-2.0
 *
 * The table of cache promises (callbacks). A promise records that a connection has cached a node, and must therefore be
 * sent every change of that node. A promise on a directory covers its names, including names that do not exist. A
 * client gives up a promise with a Forget message. A promise can be granted again while a Forget is in flight. Grants
 * are numbered, so that the Forget cannot cancel the new grant (docs/internals/consensus.md, "Promises"). Event loop
 * thread only.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>

#include "common/base/err.h"

struct watches;

/* The promises of one connection. Embedded in its owner; must start zeroed. */
struct watcher {
    TAILQ_HEAD(promise_list, promise) by_age; /* the oldest grant first */
    size_t count;
    uint64_t last_grant;
    uint64_t number; /* identifies this watcher; 0 until its first promise */
    uint64_t stamp;  /* stamp of the last watch_each that visited this watcher */
    void *owner;
};

struct watches *watches_new(void); /* Returns NULL if out of memory. */
void watches_free(struct watches *watches);

/* Grants `watcher` a promise on `ino` with the grant number `grant`. Grant numbers must not decrease. If the watcher
 * already has PROMISES_PER_SESSION_MAX promises, its oldest promise is dropped. *out_revoked is then the node of the
 * dropped promise, and the caller must notify the client. Otherwise *out_revoked is UINT64_MAX. Fails with ERR_MEMORY,
 * and then grants nothing. */
enum err watch_grant(struct watches *watches, struct watcher *watcher, uint64_t ino, uint64_t grant,
                     uint64_t *out_revoked);

/* Drops a promise, unless it was granted again with a number higher than `grant`. */
void watch_forget(struct watches *watches, struct watcher *watcher, uint64_t ino, uint64_t grant);

/* watch_is_promised is true if any watcher holds a promise on the node. watch_has is true if this watcher does. */
bool watch_is_promised(const struct watches *watches, uint64_t ino);
bool watch_has(const struct watches *watches, const struct watcher *watcher, uint64_t ino);

/* Drops all promises of a watcher. */
void watch_drop(struct watches *watches, struct watcher *watcher);

/* Calls each() once for every watcher that has a promise on any of the `count` nodes. each() is allowed to drop
 * promises of that watcher. */
void watch_each(struct watches *watches, const uint64_t *inos, size_t count,
                void (*each)(void *arg, struct watcher *watcher), void *arg);

size_t watches_count(const struct watches *watches);
