/* SPDX-License-Identifier: Apache-2.0
 *
 * A roster passes a client's knowledge of the members on to a later client. It is one word of text:
 *
 *     LINEAGE,FIRST_ZXID,ADDRESS,ADDRESS...,-ADDRESS...
 *
 * The two decimal numbers identify the ensemble (see Welcome in wire.proto), because an address can get a new owner.
 * An address after a dash is one that the user has named, and whose replica has left the ensemble.
 */
#pragma once

#include "fs/client/servers.h"

#define ROSTER_BYTES 4400u /* with the NUL; enough for 16 addresses of the greatest length */

struct roster_origin {
    uint64_t lineage; /* the first 8 bytes; 0 if there is no roster */
    uint64_t first_zxid;
};

/* Writes the roster of those servers that are or were members. Leaves out addresses that do not fit. */
void roster_write(struct roster_origin origin, const struct servers *servers,
                  char out[static ROSTER_BYTES]);

/* Adds the roster's addresses to `servers`, which may be NULL. Ignores a malformed roster, and then returns zeros. */
struct roster_origin roster_read(const char *roster, struct servers *servers);
