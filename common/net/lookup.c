/* SPDX-License-Identifier: Apache-2.0
 *
 * Resolves host names. getaddrinfo cannot be canceled, and can take much longer than an attempt to connect. libuv's
 * thread pool is not used, because it runs only two such calls at once. Two slow names would block all other lookups.
 *
 * Invariants:
 *   1. Each lookup has its own thread, so a slow name delays no other name. At most one runs for each host and port.
 *   2. A connection attempt waits for an answer only if the name has never had one. Otherwise it takes a known address,
 *      and the answer serves later attempts. So a client or replica does not depend on the name server, and a mount
 *      does not depend on an /etc/hosts that it serves itself.
 *   3. Attempts take the addresses in turn. An answer that only has another order changes nothing.
 *   4. The address that worked last is kept whatever the name server says.
 *   5. The loop thread frees a lookup that is not running. If a running lookup is abandoned, its own thread frees it.
 */
#include "common/net/lookup.h"

#include <errno.h>
#include <netdb.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/memory.h"
#include "common/host/thread.h"

struct lookup {
    LIST_ENTRY(lookup) link;
    uint64_t number;
    pthread_mutex_t
        mutex; /* guards the fields below, except the host and port, which never change */
    LIST_HEAD(, lookup_waiter) waiters;
    bool is_running;
    bool is_dropped;
    int status; /* result of the last lookup: 0 or an error of libuv */
    struct lookup_record record;
    struct lookup_record *kept; /* gets a copy of `record`; may be NULL */
};

static void lookup_free(struct lookup *lookup)
{
    (void)pthread_mutex_destroy(&lookup->mutex);
    free(lookup);
}

/* ---- addresses ---- */

/* Returns the index of the address, or `count` if the list does not have it. */
static uint16_t index_of(const union lookup_address *list, uint16_t count,
                         const union lookup_address *address)
{
    uint16_t i = 0;

    while (i < count && memcmp(&list[i].v6, &address->v6, sizeof(address->v6)) != 0) {
        i++;
    }
    return i;
}

static void take_answer(struct lookup_record *record, const struct addrinfo *answer)
{
    union lookup_address list[LOOKUP_ADDRESSES_MAX];
    uint16_t count = 0;
    bool has_new = false;

    memset(list, 0, sizeof(list));
    for (; answer != NULL && count < LOOKUP_ADDRESSES_MAX; answer = answer->ai_next, count++) {
        memcpy(&list[count], answer->ai_addr, MIN(answer->ai_addrlen, sizeof(list[count])));
        has_new |= index_of(record->address, record->count, &list[count]) == record->count;
    }
    if (has_new || count != record->count) {
        memcpy(record->address, list, sizeof(list));
        record->count = count;
        record->next = 0;
    }
}

static union lookup_address take_next(struct lookup_record *record)
{
    bool is_worked_extra =
        record->worked.any.sa_family != AF_UNSPEC &&
        index_of(record->address, record->count, &record->worked) == record->count;
    uint16_t at = record->next < record->count + (is_worked_extra ? 1 : 0) ? record->next : 0;

    record->next = (uint16_t)(at + 1);
    return at < record->count ? record->address[at] : record->worked;
}

static void keep(const struct lookup *lookup)
{
    if (lookup->kept != NULL && !lookup->is_dropped) {
        *lookup->kept = lookup->record;
    }
}

static void signal_waiters(struct lookup *lookup)
{
    struct lookup_waiter *waiter = NULL;

    LIST_FOREACH(waiter, &lookup->waiters, link)
    {
        (void)uv_async_send(&waiter->answered);
    }
}

/* ---- the thread of a lookup ---- */

/* Returns 0 or an error of libuv. */
static int resolve(const struct lookup *lookup, struct addrinfo **out_addresses)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV};
    char port[8];

    (void)snprintf(port, sizeof(port), "%u", (unsigned)lookup->record.port);
    switch (getaddrinfo(lookup->record.host, port, &hints, out_addresses)) {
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
    struct addrinfo *answer = NULL;
    int status = resolve(lookup, &answer);

    (void)pthread_mutex_lock(&lookup->mutex);
    lookup->is_running = false;
    lookup->status = status;
    if (status == 0) {
        take_answer(&lookup->record, answer);
        freeaddrinfo(answer);
        keep(lookup);
    }
    bool is_dropped = lookup->is_dropped;
    signal_waiters(lookup);
    (void)pthread_mutex_unlock(&lookup->mutex);
    if (is_dropped) {
        lookup_free(lookup);
    }
    return NULL;
}

/* ---- the loop thread ---- */

static bool is_about(const struct lookup_record *record, const char *host, uint16_t port)
{
    return record->port == port && strncmp(record->host, host, sizeof(record->host)) == 0;
}

/* Connects a new lookup to its kept record, or to a free one. */
static void find_kept(struct lookup *lookup, struct lookup_record *kept)
{
    for (size_t i = 0; kept != NULL && lookup->kept == NULL && i < LOOKUPS_MAX; i++) {
        if (kept[i].host[0] == '\0') {
            kept[i] = lookup->record;
        }
        if (is_about(&kept[i], lookup->record.host, lookup->record.port)) {
            lookup->kept = &kept[i];
            lookup->record = kept[i];
        }
    }
}

/* Frees the oldest idle lookup if the list is full. Returns false if it stays full. */
static bool make_room(struct lookup_list *lookups)
{
    struct lookup *lookup = NULL;
    struct lookup *idle = NULL;
    size_t count = 0;

    LIST_FOREACH(lookup, &lookups->all, link)
    {
        (void)pthread_mutex_lock(&lookup->mutex);
        idle = !lookup->is_running && LIST_EMPTY(&lookup->waiters) ? lookup : idle;
        (void)pthread_mutex_unlock(&lookup->mutex);
        count++;
    }
    if (count >= LOOKUPS_MAX && idle != NULL) {
        LIST_REMOVE(idle, link);
        lookup_free(idle);
    }
    return count < LOOKUPS_MAX || idle != NULL;
}

/* Finds or creates the lookup of a name. Returns 0 or an error of libuv. */
static int find(struct lookup_list *lookups, const char *host, uint16_t port, struct lookup **out)
{
    LIST_FOREACH(*out, &lookups->all, link)
    {
        if (is_about(&(*out)->record, host, port)) {
            return 0;
        }
    }
    if (strlen(host) >= LOOKUP_HOST_BYTES) {
        return UV_EAI_NONAME;
    }
    if (!make_room(lookups)) {
        return UV_EAI_AGAIN;
    }
    struct lookup *lookup = xcalloc(1, sizeof(*lookup));
    (void)pthread_mutex_init(&lookup->mutex, NULL);
    lookup->number = ++lookups->last_number;
    memcpy(lookup->record.host, host, strlen(host) + 1);
    lookup->record.port = port;
    find_kept(lookup, lookups->kept);
    LIST_INSERT_HEAD(&lookups->all, lookup, link);
    *out = lookup;
    return 0;
}

int lookup_join(struct lookup_list *lookups, const char *host, uint16_t port,
                struct lookup_waiter *waiter)
{
    struct lookup *lookup = NULL;
    int status = find(lookups, host, port, &lookup);

    if (status != 0) {
        return status;
    }
    (void)pthread_mutex_lock(&lookup->mutex);
    lookup->is_running =
        lookup->is_running || thread_start(run, lookup, /* out_thread */ NULL) == 0;
    if (!lookup->is_running && lookup->record.count == 0) {
        status = UV_EAI_MEMORY;
    } else if (waiter != NULL) {
        waiter->lookup = lookup;
        waiter->number = lookup->number;
        LIST_INSERT_HEAD(&lookup->waiters, waiter, link);
        if (lookup->record.count > 0) {
            (void)uv_async_send(&waiter->answered);
        }
    }
    (void)pthread_mutex_unlock(&lookup->mutex);
    return status;
}

int lookup_take(struct lookup_waiter *waiter)
{
    struct lookup *lookup = waiter->lookup;

    (void)pthread_mutex_lock(&lookup->mutex);
    int status = lookup->record.count > 0 ? 0 : lookup->status;
    if (status == 0) {
        waiter->address = take_next(&lookup->record);
    }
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

void lookup_note_worked(struct lookup_list *lookups, const struct lookup_waiter *waiter)
{
    struct lookup *lookup = LIST_FIRST(&lookups->all);

    while (lookup != NULL && lookup->number != waiter->number) {
        lookup = LIST_NEXT(lookup, link);
    }
    if (lookup != NULL) {
        struct lookup_record *record = &lookup->record;
        (void)pthread_mutex_lock(&lookup->mutex);
        uint16_t at = index_of(record->address, record->count, &waiter->address);
        record->worked = waiter->address;
        record->next = at < record->count ? at : 0;
        keep(lookup);
        (void)pthread_mutex_unlock(&lookup->mutex);
    }
}

void lookup_suggest(struct lookup_list *lookups, const char *host, uint16_t port,
                    const union lookup_address *address)
{
    struct lookup *lookup = NULL;

    if (find(lookups, host, port, &lookup) != 0) {
        return;
    }
    (void)pthread_mutex_lock(&lookup->mutex);
    if (lookup->record.count == 0) {
        lookup->record.address[lookup->record.count++] = *address;
        signal_waiters(lookup);
    }
    (void)pthread_mutex_unlock(&lookup->mutex);
}

void lookup_list_done(struct lookup_list *lookups)
{
    struct lookup *next = NULL;

    for (struct lookup *lookup = LIST_FIRST(&lookups->all); lookup != NULL; lookup = next) {
        next = LIST_NEXT(lookup, link);
        (void)pthread_mutex_lock(&lookup->mutex);
        CHECK(LIST_EMPTY(&lookup->waiters));
        lookup->is_dropped = true;
        bool is_running = lookup->is_running;
        (void)pthread_mutex_unlock(&lookup->mutex);
        if (!is_running) {
            lookup_free(lookup);
        }
    }
    LIST_INIT(&lookups->all);
}
