/* SPDX-License-Identifier: Apache-2.0
 *
 * Resolves host names in the background, and remembers their addresses. Call all functions from the loop thread.
 */
#pragma once

#include <netinet/in.h>
#include <stdint.h>
#include <sys/queue.h>
#include <uv.h>

#include "common/base/limits.h"

struct lookup;

/* Unused bytes are zero, so that addresses can be compared with memcmp. */
union lookup_address {
    struct sockaddr_in6 v6;
    struct sockaddr_in v4;
    struct sockaddr any;
};

/* The known addresses of one name. A record has no pointers, so that another process can use it. */
struct lookup_record {
    char host[LOOKUP_HOST_BYTES]; /* "" if the record is free */
    uint16_t port;
    uint16_t count;              /* number of addresses in the newest answer */
    uint16_t next;               /* index of the address to try next; `count` stands for `worked` */
    union lookup_address worked; /* the address that worked last; all zero if none has */
    union lookup_address address[LOOKUP_ADDRESSES_MAX];
};

/* The lookups of one loop. All zero is an empty list. */
struct lookup_list {
    LIST_HEAD(, lookup) all;
    uint64_t last_number;
    /* NULL, or LOOKUPS_MAX records that outlive the list. A new lookup starts with the addresses that it finds there,
     * and keeps its record up to date. */
    struct lookup_record *kept;
};

struct lookup_waiter {
    uv_async_t answered;   /* signaled when there is a result; the owner opens and closes it */
    struct lookup *lookup; /* NULL: not waiting */
    LIST_ENTRY(lookup_waiter) link;
    uint64_t number;              /* identifies the lookup, also after lookup_leave */
    union lookup_address address; /* set by lookup_take */
};

/* Resolves the name, unless that is in progress. `waiter` may be NULL. Otherwise it is signaled at once if addresses
 * are known, and else when the answer arrives. Returns 0 or a libuv error. The error is UV_EAI_AGAIN if LOOKUPS_MAX
 * other lookups are in progress. */
int lookup_join(struct lookup_list *lookups, const char *host, uint16_t port,
                struct lookup_waiter *waiter);

/* Call after `answered` was signaled. Sets waiter->address to the name's next address. Returns 0 or a libuv error. */
int lookup_take(struct lookup_waiter *waiter);

/* Stops waiting; `answered` may be closed afterwards. The lookup continues. */
void lookup_leave(struct lookup_waiter *waiter);

/* Records that the waiter's address has worked. The next attempt starts with it, unless the name has lost it. */
void lookup_note_worked(struct lookup_list *lookups, const struct lookup_waiter *waiter);

/* Gives the name this address, unless it has one already. The next answer replaces it. */
void lookup_suggest(struct lookup_list *lookups, const char *host, uint16_t port,
                    const union lookup_address *address);

/* Drops all lookups without waiting for them. All waiters must have left. */
void lookup_list_done(struct lookup_list *lookups);
