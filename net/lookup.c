/* SPDX-License-Identifier: Apache-2.0
 *
 * Resolves host names. getaddrinfo cannot be canceled, and can take much longer than an attempt to connect. libuv's
 * thread pool is not used, because it runs only two such calls at once. Two slow names would block all other lookups.
 *
 * Invariants:
 *   1. Each lookup has its own thread, so a slow name delays no other name.
 *   2. At most one lookup runs for each host and port. Later connection attempts wait for the same answer.
 *   3. Addresses that arrive between two attempts are kept for the next attempt. After the addresses have been used,
 *      the name is resolved again.
 *   4. The loop thread frees a lookup that has ended. If a running lookup is abandoned, the lookup's own thread frees
 *      it.
 */
#include "net/lookup.h"

#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/check.h"
#include "common/clock.h"
#include "common/limits.h"

struct lookup {
    LIST_ENTRY(lookup) link;
    uint16_t port;
    pthread_mutex_t mutex; /* guards the fields from here to `addresses` */
    LIST_HEAD(, lookup_waiter) waiters;
    bool has_ended;
    bool is_used;
    bool is_dropped;
    uint64_t ended_ms;
    int status; /* 0 or an error of libuv */
    struct addrinfo *addresses;
    char host[];
};

#define UNUSED_ANSWER_MS 30000u /* how long unused addresses are kept for the next attempt */

static void lookup_free(struct lookup *lookup)
{
    if (lookup->addresses != NULL) {
        freeaddrinfo(lookup->addresses);
    }
    (void)pthread_mutex_destroy(&lookup->mutex);
    free(lookup);
}

/* ---- the thread of a lookup ---- */

/* Returns 0 or an error of libuv. */
static int resolve(const struct lookup *lookup, struct addrinfo **out_addresses)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV};
    char port[8];

    (void)snprintf(port, sizeof(port), "%u", (unsigned)lookup->port);
    switch (getaddrinfo(lookup->host, port, &hints, out_addresses)) {
    case 0:
        return 0;
    case EAI_NONAME:
        return UV_EAI_NONAME;
    case EAI_NODATA:
        return UV_EAI_NODATA;
    case EAI_AGAIN:
        return UV_EAI_AGAIN;
    case EAI_MEMORY:
        return UV_EAI_MEMORY;
    case EAI_SYSTEM:
        return errno != 0 ? uv_translate_sys_error(errno) : UV_EAI_FAIL;
    default:
        return UV_EAI_FAIL;
    }
}

static void *run(void *arg)
{
    struct lookup *lookup = arg;
    struct lookup_waiter *waiter = NULL;
    struct addrinfo *addresses = NULL;
    int status = resolve(lookup, &addresses);

    (void)pthread_mutex_lock(&lookup->mutex);
    lookup->has_ended = true;
    lookup->ended_ms = clock_boottime_ms();
    lookup->status = status;
    lookup->addresses = status == 0 ? addresses : NULL;
    bool is_dropped = lookup->is_dropped;
    LIST_FOREACH(waiter, &lookup->waiters, link)
    {
        (void)uv_async_send(&waiter->answered);
    }
    (void)pthread_mutex_unlock(&lookup->mutex);
    if (is_dropped) {
        lookup_free(lookup);
    }
    return NULL;
}

/* Starts the lookup thread with all signals blocked. The thread then cannot receive a signal that the program waits
 * for. */
static bool start_thread(struct lookup *lookup)
{
    pthread_t thread;
    sigset_t all;
    sigset_t before;

    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_SETMASK, &all, &before);
    bool is_started = pthread_create(&thread, NULL, run, lookup) == 0;
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (is_started) {
        (void)pthread_detach(thread);
    }
    return is_started;
}

/* ---- the loop thread ---- */

/* Returns NULL if there is no memory or the thread cannot be started. */
static struct lookup *lookup_new(const char *host, uint16_t port)
{
    size_t host_bytes = strlen(host) + 1;
    struct lookup *lookup = calloc(1, sizeof(*lookup) + host_bytes);

    if (lookup == NULL) {
        return NULL;
    }
    memcpy(lookup->host, host, host_bytes);
    lookup->port = port;
    (void)pthread_mutex_init(&lookup->mutex, NULL);
    if (!start_thread(lookup)) {
        lookup_free(lookup);
        return NULL;
    }
    return lookup;
}

/* True if a new connection attempt cannot use the lookup. That is the case if the lookup has failed, or if its answer
 * was already used or is too old. */
static bool is_stale(struct lookup *lookup)
{
    (void)pthread_mutex_lock(&lookup->mutex);
    bool result = lookup->has_ended && (lookup->status != 0 || lookup->is_used ||
                                        clock_boottime_ms() - lookup->ended_ms > UNUSED_ANSWER_MS);
    (void)pthread_mutex_unlock(&lookup->mutex);
    return result;
}

/* Frees the stale lookups that have no waiter. Returns the number of remaining lookups. */
static size_t free_stale(struct lookup_list *lookups)
{
    struct lookup *next = NULL;
    size_t count = 0;

    for (struct lookup *lookup = LIST_FIRST(lookups); lookup != NULL; lookup = next) {
        next = LIST_NEXT(lookup, link);
        if (is_stale(lookup) && LIST_EMPTY(&lookup->waiters)) {
            LIST_REMOVE(lookup, link);
            lookup_free(lookup);
        } else {
            count++;
        }
    }
    return count;
}

static struct lookup *find(const struct lookup_list *lookups, const char *host, uint16_t port)
{
    struct lookup *lookup = NULL;

    LIST_FOREACH(lookup, lookups, link)
    {
        if (lookup->port == port && strcmp(lookup->host, host) == 0 && !is_stale(lookup)) {
            return lookup;
        }
    }
    return NULL;
}

int lookup_join(struct lookup_list *lookups, const char *host, uint16_t port,
                struct lookup_waiter *waiter)
{
    size_t count = free_stale(lookups);
    struct lookup *lookup = find(lookups, host, port);

    if (lookup == NULL) {
        if (count >= LOOKUPS_MAX) {
            return UV_EAI_AGAIN;
        }
        lookup = lookup_new(host, port);
        if (lookup == NULL) {
            return UV_EAI_MEMORY;
        }
        LIST_INSERT_HEAD(lookups, lookup, link);
    }
    waiter->lookup = lookup;
    (void)pthread_mutex_lock(&lookup->mutex);
    LIST_INSERT_HEAD(&lookup->waiters, waiter, link);
    if (lookup->has_ended) {
        (void)uv_async_send(&waiter->answered);
    }
    (void)pthread_mutex_unlock(&lookup->mutex);
    return 0;
}

int lookup_take(struct lookup_waiter *waiter, const struct addrinfo **out_addresses)
{
    struct lookup *lookup = waiter->lookup;

    (void)pthread_mutex_lock(&lookup->mutex);
    CHECK(lookup->has_ended);
    lookup->is_used = true;
    int status = lookup->status;
    *out_addresses = lookup->addresses;
    (void)pthread_mutex_unlock(&lookup->mutex);
    return status;
}

void lookup_leave(struct lookup_waiter *waiter)
{
    struct lookup *lookup = waiter->lookup;

    if (lookup != NULL) {
        (void)pthread_mutex_lock(&lookup->mutex);
        LIST_REMOVE(waiter, link);
        (void)pthread_mutex_unlock(&lookup->mutex);
        waiter->lookup = NULL;
    }
}

void lookup_list_done(struct lookup_list *lookups)
{
    struct lookup *next = NULL;

    for (struct lookup *lookup = LIST_FIRST(lookups); lookup != NULL; lookup = next) {
        next = LIST_NEXT(lookup, link);
        (void)pthread_mutex_lock(&lookup->mutex);
        CHECK(LIST_EMPTY(&lookup->waiters));
        lookup->is_dropped = true;
        bool has_ended = lookup->has_ended;
        (void)pthread_mutex_unlock(&lookup->mutex);
        if (has_ended) {
            lookup_free(lookup);
        }
    }
    LIST_INIT(lookups);
}
