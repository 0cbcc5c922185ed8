/* SPDX-License-Identifier: Apache-2.0
 *
 * Resolves host names in the background. Call all functions from the loop thread.
 */
#pragma once

#include <netdb.h>
#include <stdint.h>
#include <sys/queue.h>
#include <uv.h>

struct lookup;

/* The lookups of one loop. All zero is an empty list. */
LIST_HEAD(lookup_list, lookup);

struct lookup_waiter {
    uv_async_t answered;   /* signaled when the lookup has ended; the owner opens and closes it */
    struct lookup *lookup; /* NULL: not waiting */
    LIST_ENTRY(lookup_waiter) link;
};

/* Registers `waiter` for the addresses of the host. Starts a lookup, unless one is running or has an unused answer.
 * Returns 0 or a libuv error. The error is UV_EAI_AGAIN if there are already LOOKUPS_MAX lookups. */
int lookup_join(struct lookup_list *lookups, const char *host, uint16_t port,
                struct lookup_waiter *waiter);

/* Call after `answered` was signaled. Returns 0 or a libuv error. The addresses stay valid until the call of
 * lookup_leave. */
int lookup_take(struct lookup_waiter *waiter, const struct addrinfo **out_addresses);

/* Stops waiting; `answered` may be closed afterwards. The lookup continues. */
void lookup_leave(struct lookup_waiter *waiter);

/* Drops all lookups without waiting for them. All waiters must have left. */
void lookup_list_done(struct lookup_list *lookups);
