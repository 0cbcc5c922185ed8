/* SPDX-License-Identifier: Apache-2.0
 *
 * The limits of one relay (relay.c).
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/wire/wire.h"

struct relay_scope {
    Wire__Identity *identity; /* the user who opened the relay */
    bool is_sys_admin;        /* that user has CAP_SYS_ADMIN */
    const char *host;         /* the name of the mount's host */
    ProtobufCBinaryData top;  /* the path of the relay's directory in the tree */
    bool is_read_only;
    /* A lock names its node by number, which says nothing about the node's place. So only the node that the replica has
     * found or made last can be locked. UINT64_MAX if there is none. */
    uint64_t lockable_ino;
};
