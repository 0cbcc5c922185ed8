/* SPDX-License-Identifier: Apache-2.0
 *
 * Lists the paths of a session's ephemeral nodes for getEphemerals, one page per turn: there may be a million.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/jute.h"

struct client;
struct replica;

#define ZK_OWNED_PAGE 200u /* nodes per turn; each takes several lookups, perhaps on disk */

/* The position of a read; zeroed at the start. */
struct zk_owned {
    uint64_t ino;   /* the last node that was examined */
    uint32_t count; /* number of paths written */
};

/* Writes the next page of paths that have the prefix given in the request `body`. Sets *out_end after the last page.
 * ERR_MALFORMED, ERR_MEMORY. */
enum err zk_owned_read(struct replica *replica, const struct client *client, const uint8_t *body,
                       size_t len, struct zk_owned *owned, struct jute_out *out, bool *out_end);
