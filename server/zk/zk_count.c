/* SPDX-License-Identifier: Apache-2.0
 *
 * Statistics of ZooKeeper clients: packets, latencies, sizes and connections per address. Times are taken once a turn
 * and are in milliseconds, as in ZooKeeper.
 *
 * Invariant: an address is in the table as long as it has counted connections.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/check.h"
#include "common/table.h"
#include "server/zk/zk_internal.h"

#define NONE UINT64_MAX /* ZooKeeper's -1 as an xid or zxid */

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

/* The names that ZooKeeper's FinalRequestProcessor gives. */
static const char *operation_name(int32_t type)
{
    static const struct {
        enum zk_type type;
        const char *name;
    } names[] = {
        {ZK_CREATE, "CREA"},
        {ZK_CREATE2, "CREA"},
        {ZK_CREATE_CONTAINER, "CREA"},
        {ZK_CREATE_TTL, "CREA"},
        {ZK_DELETE, "DELE"},
        {ZK_EXISTS, "EXIS"},
        {ZK_GET_DATA, "GETD"},
        {ZK_SET_DATA, "SETD"},
        {ZK_GET_ACL, "GETA"},
        {ZK_SET_ACL, "SETA"},
        {ZK_GET_CHILDREN, "GETC"},
        {ZK_GET_CHILDREN2, "GETC"},
        {ZK_SYNC, "SYNC"},
        {ZK_PING, "PING"},
        {ZK_CHECK, "CHEC"},
        {ZK_MULTI, "MULT"},
        {ZK_RECONFIG, "RECO"},
        {ZK_CHECK_WATCHES, "CHKW"},
        {ZK_REMOVE_WATCHES, "REMW"},
        {ZK_MULTI_READ, "MLTR"},
        {ZK_SET_WATCHES, "SETW"},
        {ZK_SET_WATCHES2, "STW2"},
        {ZK_GET_EPHEMERALS, "GETE"},
        {ZK_GET_ALL_CHILDREN_NUMBER, "GETACN"},
        {ZK_ADD_WATCH, "ADDW"},
        {ZK_WHO_AM_I, "HOMI"},
        {ZK_CREATE_SESSION, "SESS"},
        {ZK_CLOSE_SESSION, "CLOS"},
    };

    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        if (names[i].type == type) {
            return names[i].name;
        }
    }
    return "NA";
}

void zk_count_answer(struct replica *replica, struct client *client, int32_t xid, int32_t type,
                     uint64_t came_ms)
{
    struct zk_client *zk = zk_of(client);
    uint64_t ms = replica->now_ms - came_ms;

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

const char *zk_last_operation(const struct zk_last *last)
{
    return operation_name(last->type);
}

void zk_count_reset_client(struct zk_client *zk)
{
    zk->counts = (struct zk_counts){.received = 0};
    zk->last = (struct zk_last){.xid = -1, .zxid = NONE};
}

void zk_count_reset(struct zk *zk)
{
    zk->counts = (struct zk_counts){.received = 0};
    zk->answers = (struct zk_sizes){.any = false};
    zk->proposals = (struct zk_sizes){.any = false};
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

enum err zk_put_average(struct buffer *out, const struct zk_latency *latency)
{
    double average = latency->count == 0 ? 0 : (double)latency->total / (double)latency->count;
    enum err err = buffer_printf(out, "%.4f", average);

    while (err == ERR_OK && out->data[out->len - 1] == '0' && out->data[out->len - 2] != '.') {
        out->len--;
    }
    return err;
}

/* ---- addresses ---- */

struct zk_address {
    UT_hash_handle hh;
    size_t count;
    size_t len;
    char text[]; /* the host's key and the address without its port */
};

static struct zk_address *address_add(struct zk *zk, const char *text, size_t len)
{
    struct zk_address *address = calloc(1, sizeof *address + len + 1);

    if (address == NULL) {
        return NULL;
    }
    address->len = len;
    memcpy(address->text, text, len);
    HASH_ADD_KEYPTR(hh, zk->addresses, address->text, address->len, address);
    if (address->hh.tbl == NULL) {
        free(address);
        return NULL;
    }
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
    /* Hosts that share an address are told apart by their keys. */
    size_t len = (size_t)snprintf(text, sizeof text, "%" PRIu64 " %.*s", client->origin.key,
                                  (int)(colon - from), from);
    HASH_FIND(hh, zk->addresses, text, len, address);
    if (address != NULL && address->count >= max) {
        zk->refused++;
        return ERR_LIMIT;
    }
    address = address != NULL ? address : address_add(zk, text, len);
    if (address == NULL) {
        return ERR_MEMORY;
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
