/* SPDX-License-Identifier: Apache-2.0
 *
 * The table of cache promises (callbacks). A promise records that a connection has cached a node, and must therefore be
 * sent every change of that node. A promise on a directory covers its names, including names that do not exist. A
 * client gives up a promise with a Forget message. A promise can be granted again while a Forget is in flight. Grants
 * are numbered, so that the Forget cannot cancel the new grant (docs/internals/replica.md, "Promises"). Event loop
 * thread only.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>

#include "common/base/err.h"

struct promises;

/* The promises of one connection. Embedded in its owner; must start zeroed. */
struct recipient {
    TAILQ_HEAD(promise_list, promise) by_age; /* the oldest grant first */
    size_t count;
    uint64_t last_grant;
    uint64_t number; /* identifies this recipient; 0 until its first promise */
    uint64_t stamp;  /* stamp of the last promises_each_recipient that visited this recipient */
    void *owner;
};

struct promises *promises_new(void);
void promises_free(struct promises *promises);

/* Grants `recipient` a promise on `ino` with the grant number `grant`. Grant numbers must not decrease. If the recipient
 * already has PROMISES_PER_SESSION_MAX promises, its oldest promise is dropped. The result is then the node of the
 * dropped promise, and the caller must notify the client. Otherwise the result is UINT64_MAX. */
uint64_t promise_grant(struct promises *promises, struct recipient *recipient, uint64_t ino,
                       uint64_t grant);

/* Drops a promise, unless it was granted again with a number higher than `grant`. */
void promise_forget(struct promises *promises, struct recipient *recipient, uint64_t ino,
                    uint64_t grant);

/* promise_exists is true if any recipient holds a promise on the node. promise_is_made_to is true if this recipient does. */
bool promise_exists(const struct promises *promises, uint64_t ino);
bool promise_is_made_to(const struct promises *promises, const struct recipient *recipient,
                        uint64_t ino);

/* Drops all promises of a recipient. */
void promises_drop(struct promises *promises, struct recipient *recipient);

/* Calls each() once for every recipient that has a promise on any of the `count` nodes. each() is allowed to drop
 * promises of that recipient. */
void promises_each_recipient(struct promises *promises, const uint64_t *inos, size_t count,
                             void (*each)(void *arg, struct recipient *recipient), void *arg);

size_t promises_count(const struct promises *promises);
