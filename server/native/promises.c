/* SPDX-License-Identifier: Apache-2.0
 *
 * The table of promises. It sends nothing; it only finds the watchers of a node.
 *
 * Invariants:
 *   1. Each promise is in its node's search tree and in its watcher's list.
 *   2. A node is in the table exactly while it has promises.
 *   3. A watcher's list is ordered by grant number, oldest first.
 */
#include "server/native/promises.h"

#include <bsd/sys/tree.h>
#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/limits.h"
#include "common/base/plant.h"
#include "common/base/table.h"

/* The promises on one node, in a search tree that is ordered by watcher. A tree is used because thousands of mounts can
 * cache the same node. */
RB_HEAD(promise_tree, promise);

struct watched {
    uint64_t ino;
    struct promise_tree promises;
    UT_hash_handle hh;
};

struct promise {
    struct watched *node;
    struct watcher *watcher;
    uint64_t grant;
    RB_ENTRY(promise) in_node;
    TAILQ_ENTRY(promise) by_age;
};

struct watches {
    struct watched *nodes;
    size_t count;
    uint64_t stamp;
    uint64_t last_watcher;
};

static int compare(const struct promise *a, const struct promise *b)
{
    uint64_t left = a->watcher->number;
    uint64_t right = b->watcher->number;
    return left < right ? -1 : left > right;
}

/* RB_GENERATE_STATIC needs the macro __unused, which libbsd does not define. */
RB_GENERATE_INTERNAL(promise_tree, promise, in_node, compare, __attribute__((unused)) static)

struct watches *watches_new(void)
{
    return calloc(1, sizeof(struct watches));
}

void watches_free(struct watches *watches)
{
    CHECK(watches == NULL || watches->count == 0);
    free(watches);
}

static struct watched *watched_find(const struct watches *watches, uint64_t ino)
{
    struct watched *node = NULL;
    HASH_FIND(hh, watches->nodes, &ino, sizeof ino, node);
    return node;
}

/* Adds a node that has no promises yet to the table. Returns NULL if out of memory. */
static struct watched *watched_add(struct watches *watches, uint64_t ino)
{
    struct watched *node = calloc(1, sizeof *node);
    if (node == NULL) {
        return NULL;
    }
    node->ino = ino;
    HASH_ADD(hh, watches->nodes, ino, sizeof node->ino, node);
    if (node->hh.tbl == NULL) {
        free(node);
        return NULL;
    }
    return node;
}

/* Returns NULL if the watcher has no promise on the node, or if `node` is NULL. */
static struct promise *promise_find(struct watched *node, const struct watcher *watcher)
{
    struct watcher same = {.number = watcher->number};
    struct promise wanted = {.watcher = &same};
    return node != NULL ? RB_FIND(promise_tree, &node->promises, &wanted) : NULL;
}

static void promise_free(struct watches *watches, struct promise *promise)
{
    struct watched *node = promise->node;
    TAILQ_REMOVE(&promise->watcher->by_age, promise, by_age);
    RB_REMOVE(promise_tree, &node->promises, promise);
    if (RB_EMPTY(&node->promises)) {
        HASH_DEL(watches->nodes, node); // NOLINT(clang-analyzer-core.NullDereference): uthash
        free(node);
    }
    CHECK(promise->watcher->count > 0);
    promise->watcher->count--;
    watches->count--;
    free(promise);
}

enum err watch_grant(struct watches *watches, struct watcher *watcher, uint64_t ino, uint64_t grant,
                     uint64_t *out_revoked)
{
    *out_revoked = UINT64_MAX;
    if (watcher->number == 0) {
        watcher->number = ++watches->last_watcher;
        TAILQ_INIT(&watcher->by_age);
    }
    CHECK(TAILQ_EMPTY(&watcher->by_age) ||
          grant >= TAILQ_LAST(&watcher->by_age, promise_list)->grant);
    struct watched *node = watched_find(watches, ino);
    struct promise *promise = promise_find(node, watcher);
    if (promise != NULL) {
        promise->grant = grant;
        TAILQ_REMOVE(&watcher->by_age, promise, by_age);
        TAILQ_INSERT_TAIL(&watcher->by_age, promise, by_age);
        return ERR_OK;
    }
    if (watcher->count >= PROMISES_PER_SESSION_MAX) {
        *out_revoked = TAILQ_FIRST(&watcher->by_age)->node->ino;
        promise_free(watches, TAILQ_FIRST(&watcher->by_age));
        node = watched_find(watches, ino);
    }

    promise = malloc(sizeof *promise);
    if (promise == NULL || (node == NULL && (node = watched_add(watches, ino)) == NULL)) {
        free(promise);
        return ERR_MEMORY;
    }
    *promise = (struct promise){.node = node, .watcher = watcher, .grant = grant};
    RB_INSERT(promise_tree, &node->promises, promise);
    TAILQ_INSERT_TAIL(&watcher->by_age, promise, by_age);
    watcher->count++;
    watches->count++;
    return ERR_OK;
}

void watch_forget(struct watches *watches, struct watcher *watcher, uint64_t ino, uint64_t grant)
{
    struct promise *promise = promise_find(watched_find(watches, ino), watcher);
    if (promise != NULL && PLANT(FORGET_CROSSES, true, promise->grant <= grant)) {
        promise_free(watches, promise);
    }
}

bool watch_is_promised(const struct watches *watches, uint64_t ino)
{
    return watched_find(watches, ino) != NULL;
}

bool watch_has(const struct watches *watches, const struct watcher *watcher, uint64_t ino)
{
    return promise_find(watched_find(watches, ino), watcher) != NULL;
}

void watch_drop(struct watches *watches, struct watcher *watcher)
{
    while (!TAILQ_EMPTY(&watcher->by_age)) {
        promise_free(watches, TAILQ_FIRST(&watcher->by_age));
    }
    CHECK(watcher->count == 0);
}

void watch_each(struct watches *watches, const uint64_t *inos, size_t count,
                void (*each)(void *arg, struct watcher *watcher), void *arg)
{
    uint64_t stamp = ++watches->stamp;
    for (size_t i = 0; i < count; i++) {
        struct watched *node = watched_find(watches, inos[i]);
        struct promise *promise = node != NULL ? RB_MIN(promise_tree, &node->promises) : NULL;
        while (promise != NULL) {
            struct promise *next = RB_NEXT(promise_tree, &node->promises, promise);
            struct watcher *watcher = promise->watcher;
            if (watcher->stamp != stamp) {
                watcher->stamp = stamp;
                each(arg, watcher);
            }
            promise = next;
        }
    }
}

size_t watches_count(const struct watches *watches)
{
    return watches->count;
}
