/* SPDX-License-Identifier: Apache-2.0
 *
 * Fetches what a copy lacks: listings, data and extended attributes. The replica must hold the mount's subtree promise,
 * so that events keep the fetched parts current.
 */
#pragma once

#include "fs/mount/base/mount.h"
#include "fs/mount/mirror/copy.h"

/* Calls in flight. The requests of programs share the connection, and wait behind their answers. */
#define FILL_CALLS_MAX 16u

struct fill_call {
    struct fill *fill;
    struct call *call; /* NULL if this slot is free */
    bool is_canceled;
    uint64_t ino;
    Wire__Request__BodyCase kind;
    uint64_t position;       /* the cookie or the offset of the next part */
    struct content *content; /* the data that has arrived so far, or NULL */
};

/* Must start zeroed, except for the first three fields. */
struct fill {
    struct mount *mount;
    void (*progress)(void *arg); /* called after each answer; it should call fill_turn */
    void *arg;
    struct copy *copy;       /* NULL while stopped */
    uint64_t data_from_zxid; /* see ChildrenRead */
    uint64_t retry_ms; /* when to try the nodes again whose fetch has failed; 0 if there are none */
    struct fill_call calls[FILL_CALLS_MAX];
};

/* Starts to work on `copy`, which has all small files that are older than copy->zxid. */
void fill_start(struct fill *fill, struct copy *copy);

/* Cancels all calls. The copy may then be freed. `fill` must stay valid until the client is closed. */
void fill_stop(struct fill *fill);

/* Call for each event. The fetch of a large file then survives the appends that the events carry. */
void fill_note_event(struct fill *fill, const Wire__Event *event);

/* Sends as many requests as there is room for. */
void fill_turn(struct fill *fill);

/* True if a listing, or anything at all, is being fetched or is waiting for its turn. */
bool fill_is_listing(const struct fill *fill);
bool fill_is_busy(const struct fill *fill);
