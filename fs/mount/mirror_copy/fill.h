/* SPDX-License-Identifier: Apache-2.0
 *
 * Fetches what a copy lacks: listings, data and extended attributes. The tree can be ahead of the copy. If an answer
 * shows that the wanted version is gone, the copy moves on to the replica's state, by the events in the backlog.
 *
 * A file above 1 MiB is left out if it is rewritten in place faster than the network can carry it. A smaller one can be left
 * out if the changes during one fetch exceed the replica's RECENT_DATA_BYTES_MAX.
 */
#pragma once

#include "fs/mount/base/mount.h"
#include "fs/mount/mirror_copy/backlog.h"

/* Must start zeroed, except for the first four fields. */
struct fill {
    struct mount *mount;
    struct backlog *backlog;
    void (*progress)(void *arg); /* called after each answer; it should call fill_iteration */
    void *arg;
    struct copy *copy; /* NULL while stopped */
    /* The copy has had the replica's digest. Until then it is no state of the tree, and need not stand still. */
    bool is_verified;
    unsigned
        misses; /* answers that were too new; the owner resets this when it has used the copy */
    uint64_t data_from_zxid; /* see ChildrenRead */
    uint64_t retry_ms;       /* when to try the skipped nodes again; 0 if there are none */
    struct fill_call *calls;
    size_t call_count;
    size_t call_bytes; /* the size that their answers can have */
};

/* Starts to work on `copy`, which has all small files that are older than copy->zxid. */
void fill_start(struct fill *fill, struct copy *copy);

/* Cancels all calls. The copy may then be freed. */
void fill_stop(struct fill *fill);

/* Sends as many requests as there is room for. */
void fill_iteration(struct fill *fill);

/* True if a listing, or anything at all, is being fetched or is waiting for its turn. A node that never rests long enough
 * is skipped for some seconds, and does not count. Otherwise it would hold up all other changes. */
bool fill_is_listing(const struct fill *fill);
bool fill_is_busy(const struct fill *fill);
