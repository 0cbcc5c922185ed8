/* SPDX-License-Identifier: Apache-2.0
 *
 * The name that a client gives itself. It is only displayed.
 */
#pragma once

#include "common/base/limits.h"

/* Both fields are C strings; "" if unknown. */
struct client_name {
    char host[HOST_NAME_BYTES_MAX + 1]; /* the address, for a ZooKeeper client */
    char program[PROGRAM_BYTES_MAX + 1];
};
