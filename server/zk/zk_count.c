/* SPDX-License-Identifier: Apache-2.0
 *
 * Statistics of ZooKeeper clients: packets, latencies, sizes and connections per address. Times are taken once an iteration
 * and are in milliseconds, as in ZooKeeper.
 *
 * Invariant: an address is in the table as long as it has counted connections.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/table.h"
#include "server/zk/zk_internal.h"

/* ---- counts ---- */

static void note_latency(struct zk_latency *latency, uint64_t ms)
{
    latency->min = latency->count == 0 || ms < latency->min ? ms : latency->min;
    latency->max = ms > latency->max ? ms : latency->max;
    latency->total += ms;
    latency->count++;
}

static void note_size(struct zk_sizes *sizes, uint64_t bytes)
{
    sizes->last = bytes;
    sizes->min = !sizes->any || bytes < sizes->min ? bytes : sizes->min;
    sizes->max = bytes > sizes->max ? bytes : sizes->max;
    sizes->any = true;
}

void zk_count_received(struct replica *replica, struct client *client, size_t bytes)
{
    replica->zk->received_bytes += bytes;
    replica->zk->counts.received++;
    zk_of(client)->counts.received++;
}

void zk_count_sent(struct replica *replica, struct client *client, size_t bytes)
{
    replica->zk->sent_bytes += bytes;
    note_size(&replica->zk->answers, bytes);
    replica->zk->counts.sent++;
    zk_of(client)->counts.sent++;
}

void zk_count_answer(struct replica *replica, struct client *client, int32_t xid, int32_t type,
                     uint64_t arrived_ms)
{
    struct zk_client *zk = zk_of(client);
    uint64_t ms = replica->now_ms - arrived_ms;

    note_latency(&replica->zk->counts.latency, ms);
    note_latency(&zk->counts.latency, ms);
    zk->last = (struct zk_last){
        .type = type,
        .xid = xid >= 0 ? xid : zk->last.xid,
        .zxid = type == ZK_CREATE_SESSION || type == ZK_PING ? zk->last.zxid : zk_applied(replica),
        .answered_ms = replica->now_ms,
        .latency_ms = ms,
    };
}

void zk_proposed(struct zk *zk, size_t bytes)
{
    note_size(&zk->proposals, bytes);
}

uint32_t zk_packet_bytes_max(const struct replica *replica)
{
    return replica->zk->options.packet_bytes_max;
}

void zk_too_large(struct replica *replica)
{
    replica->zk->too_large++;
}

/* ---- addresses ---- */

struct zk_address {
    UT_hash_handle hh;
    size_t count;
    char text[]; /* the id of the client key, and the address without its port */
};

static struct zk_address *address_add(struct zk *zk, const char *text, size_t len)
{
    struct zk_address *address = xcalloc(1, sizeof *address + len + 1);

    memcpy(address->text, text, len);
    HASH_ADD_KEYPTR(hh, zk->addresses, address->text, len, address);
    return address;
}

enum err zk_address_take(struct zk *zk, struct client *client)
{
    const char *from = client->origin.address;
    const char *colon = strrchr(from, ':');
    char text[sizeof client->origin.address + 24];
    struct zk_address *address = NULL;
    uint32_t max = zk->options.connections_max;

    if (colon == NULL || max == 0) {
        return ERR_OK;
    }
    /* Count connections per pair of client key and address, because several hosts with different keys can share one
     * address. */
    size_t len = (size_t)snprintf(text, sizeof text, "%" PRIu64 " %.*s", client->origin.key,
                                  (int)(colon - from), from);
    HASH_FIND(hh, zk->addresses, text, len, address);
    if (address != NULL && address->count >= max) {
        zk->refused++;
        return ERR_LIMIT;
    }
    if (address == NULL) {
        address = address_add(zk, text, len);
    }
    address->count++;
    zk_of(client)->address = address;
    return ERR_OK;
}

void zk_address_release(struct zk *zk, struct zk_client *client)
{
    struct zk_address *address = client->address;

    client->address = NULL;
    if (address == NULL) {
        return;
    }
    CHECK(address->count > 0);
    address->count--;
    if (address->count == 0) {
        HASH_DEL(zk->addresses, address);
        free(address);
    }
}
