/* SPDX-License-Identifier: Apache-2.0
 *
 * Listings: reads that take more than one iteration. zk_list.c schedules and sends them; zk_gather.c builds the answers that
 * are kept whole in memory.
 */
#pragma once

#include "server/zk/zk_internal.h"

#define ZK_STAT_BYTES 68u

struct zk_listing {
    TAILQ_ENTRY(zk_listing) link;
    struct replica *replica;
    struct client *client;
    struct zk_call *call; /* the client's first call; NULL in zk_gather_at_once */
    int32_t type;
    struct jute_in request; /* the request body; for a multiRead, the parts still to answer */
    bool has_begun;
    struct buffer path;   /* holds the unescaped path */
    struct buffer packet; /* the answer, or the next bytes to send if is_sending */
    size_t left;          /* budget of this iteration, in names, nodes or KiB of data */
    enum err err;

    struct zk_names names;        /* names read from the tree */
    struct zk_packed_view packed; /* names from the cache, if is_packed */
    bool is_packed;
    uint64_t awaited;      /* directory that this listing asked the cache to load, or 0 */
    bool counts;           /* the names could not be cached, so they are counted in the tree */
    bool is_sending;       /* true once the answer has started to be sent */
    size_t unsent;         /* bytes of the answer left to send, without `trailer` */
    size_t sending_bytes;  /* size of a gathered answer that is being sent */
    struct buffer trailer; /* the Stat and any deferred packets, sent after the names */

    /* multiRead: offset in `packet` where the output of the current large getData begins */
    size_t data_part_at;
    struct node_attr node; /* the node whose data is being read, as it was when the read began */
    unsigned attempts;     /* attempts to read the node's data, or 0 if none is being read */
    struct buffer dirs;    /* getAllChildrenNumber: stack of directories still to count */
    uint64_t after;        /* getEphemerals: the last node that was examined */
    uint64_t count;        /* descendants or ephemeral nodes found so far */
};

/* Adds one iteration's worth of data to the answer in listing->packet. Sets *out_end when the answer is complete. After
 * ERR_TOO_BIG the caller must close the connection. Other errors are sent to the client. */
enum err zk_gather(struct zk_listing *listing, bool *out_end);
/* Tries to append the whole answer to `out`. Sets *out_is_long if one iteration was not enough. Fails like zk_gather. */
enum err zk_gather_at_once(struct replica *replica, struct client *client, int32_t type,
                           const struct jute_in *request, struct jute_out *out, bool *out_is_long);
