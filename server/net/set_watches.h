/* SPDX-License-Identifier: Apache-2.0
 *
 * Splits long SetWatches requests. A ZooKeeper client sends such a request to restore its watches after reconnecting.
 * The C client puts all its watches into one packet of unlimited length. This module forwards the request in packets of
 * bounded length while the bytes arrive. So a long request needs neither much memory nor a long iteration of the event loop.
 * Pure.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buffer.h"
#include "common/base/limits.h"
#include "common/wire/frame.h"

/* Approximate size of a part. A path longer than this gets a part of its own. */
#define SET_WATCHES_PART_BYTES (8u * KIB)

struct set_watches {
    size_t left; /* bytes of the request not yet passed on; 0 if no request is in progress */
    uint8_t head[16];
    unsigned lists; /* number of lists in the request */
    unsigned list;  /* number of lists begun */
    size_t paths;   /* paths not yet read in the current list */
    struct buffer part;
};

/* True if the packet is a SetWatches that must be split. `bytes` starts with the packet's length and holds at least
 * SET_WATCHES_HEAD_BYTES. */
#define SET_WATCHES_HEAD_BYTES 20u
bool set_watches_is_next(const uint8_t *bytes);

/* set_watches_begin cuts the first part. Then call set_watches_cut for each further part, until request->left is 0.
 * Each part is a SetWatches. Every part except the last has ZK_CONTINUES in its type. *out is valid until the next
 * call. */
enum frame_state set_watches_begin(struct set_watches *request, const uint8_t *bytes, size_t len,
                                   struct frame *out);
enum frame_state set_watches_cut(struct set_watches *request, const uint8_t *bytes, size_t len,
                                 struct frame *out);

void set_watches_done(struct set_watches *request);
