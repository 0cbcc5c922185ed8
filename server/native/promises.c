/* SPDX-License-Identifier: Apache-2.0
 *
 * The table of promises. It sends nothing; it only finds the recipients of a node.
 *
 * Invariants:
 *   1. Each promise is in its node's search tree and in its recipient's list.
 *   2. A node is in the table exactly while it has promises.
 *   3. A recipient's list is ordered by grant number, oldest first.
 */
#include "server/native/promises.h"

#include <bsd/sys/tree.h>
#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/limits.h"
#include "common/base/plant.h"
#include "common/base/table.h"

/* The promises on one node, in a search tree that is ordered by recipient. A tree is used because thousands of mounts can
 * cache the same node. */
RB_HEAD(promise_tree, promise);

struct promised {
    uint64_t ino;
    struct promise_tree promises;
    UT_hash_handle hh;
};

struct promise {
    struct promised *node;
    struct recipient *recipient;
    uint64_t grant;
    RB_ENTRY(promise) in_node;
    TAILQ_ENTRY(promise) by_age;
};

struct promises {
    struct promised *nodes;
    size_t count;
    uint64_t stamp;
    uint64_t last_recipient;
};

static int compare(const struct promise *a, const struct promise *b)
{
    uint64_t left = a->recipient->number;
    uint64_t right = b->recipient->number;
    return left < right ? -1 : left > right;
}

/* RB_GENERATE_STATIC needs the macro __unused, which libbsd does not define. */
RB_GENERATE_INTERNAL(promise_tree, promise, in_node, compare, __attribute__((unused)) static)

struct promises *promises_new(void)
{
    return xcalloc(1, sizeof(struct promises));
}

void promises_free(struct promises *promises)
{
    CHECK(promises == NULL || promises->count == 0);
    free(promises);
}

static struct promised *promised_find(const struct promises *promises, uint64_t ino)
{
    struct promised *node = NULL;
    HASH_FIND(hh, promises->nodes, &ino, sizeof ino, node);
    return node;
}

/* Adds a node that has no promises yet to the table. */
static struct promised *promised_add(struct promises *promises, uint64_t ino)
{
    struct promised *node = xcalloc(1, sizeof *node);
    node->ino = ino;
    HASH_ADD(hh, promises->nodes, ino, sizeof node->ino, node);
    return node;
}

/* Returns NULL if the recipient has no promise on the node, or if `node` is NULL. */
static struct promise *promise_find(struct promised *node, const struct recipient *recipient)
{
    struct recipient same = {.number = recipient->number};
    struct promise wanted = {.recipient = &same};
    return node != NULL ? RB_FIND(promise_tree, &node->promises, &wanted) : NULL;
}

static void promise_free(struct promises *promises, struct promise *promise)
{
    struct promised *node = promise->node;
    TAILQ_REMOVE(&promise->recipient->by_age, promise, by_age);
    RB_REMOVE(promise_tree, &node->promises, promise);
    if (RB_EMPTY(&node->promises)) {
        HASH_DEL(promises->nodes, node); // NOLINT(clang-analyzer-core.NullDereference): uthash
        free(node);
    }
    CHECK(promise->recipient->count > 0);
    promise->recipient->count--;
    promises->count--;
    free(promise);
}

uint64_t promise_grant(struct promises *promises, struct recipient *recipient, uint64_t ino,
                       uint64_t grant)
{
    uint64_t revoked = UINT64_MAX;

    if (recipient->number == 0) {
        recipient->number = ++promises->last_recipient;
        TAILQ_INIT(&recipient->by_age);
    }
    CHECK(TAILQ_EMPTY(&recipient->by_age) ||
          grant >= TAILQ_LAST(&recipient->by_age, promise_list)->grant);
    struct promised *node = promised_find(promises, ino);
    struct promise *promise = promise_find(node, recipient);
    if (promise != NULL) {
        promise->grant = grant;
        TAILQ_REMOVE(&recipient->by_age, promise, by_age);
        TAILQ_INSERT_TAIL(&recipient->by_age, promise, by_age);
        return revoked;
    }
    if (recipient->count >= PROMISES_PER_SESSION_MAX) {
        revoked = TAILQ_FIRST(&recipient->by_age)->node->ino;
        promise_free(promises, TAILQ_FIRST(&recipient->by_age));
        node = promised_find(promises, ino);
    }

    if (node == NULL) {
        node = promised_add(promises, ino);
    }
    promise = xmalloc(sizeof *promise);
    *promise = (struct promise){.node = node, .recipient = recipient, .grant = grant};
    RB_INSERT(promise_tree, &node->promises, promise);
    TAILQ_INSERT_TAIL(&recipient->by_age, promise, by_age);
    recipient->count++;
    promises->count++;
    return revoked;
}

void promise_forget(struct promises *promises, struct recipient *recipient, uint64_t ino,
                    uint64_t grant)
{
    struct promise *promise = promise_find(promised_find(promises, ino), recipient);
    if (promise != NULL && PLANT(FORGET_CROSSES, true, promise->grant <= grant)) {
        promise_free(promises, promise);
    }
}

bool promise_exists(const struct promises *promises, uint64_t ino)
{
    return promised_find(promises, ino) != NULL;
}

bool promise_is_made_to(const struct promises *promises, const struct recipient *recipient,
                        uint64_t ino)
{
    return promise_find(promised_find(promises, ino), recipient) != NULL;
}

void promises_drop(struct promises *promises, struct recipient *recipient)
{
    while (!TAILQ_EMPTY(&recipient->by_age)) {
        promise_free(promises, TAILQ_FIRST(&recipient->by_age));
    }
    CHECK(recipient->count == 0);
}

void promises_each_recipient(struct promises *promises, const uint64_t *inos, size_t count,
                             void (*each)(void *arg, struct recipient *recipient), void *arg)
{
    uint64_t stamp = ++promises->stamp;
    for (size_t i = 0; i < count; i++) {
        struct promised *node = promised_find(promises, inos[i]);
        struct promise *promise = node != NULL ? RB_MIN(promise_tree, &node->promises) : NULL;
        while (promise != NULL) {
            struct promise *next = RB_NEXT(promise_tree, &node->promises, promise);
            struct recipient *recipient = promise->recipient;
            if (recipient->stamp != stamp) {
                recipient->stamp = stamp;
                each(arg, recipient);
            }
            promise = next;
        }
    }
}

size_t promises_count(const struct promises *promises)
{
    return promises->count;
}
