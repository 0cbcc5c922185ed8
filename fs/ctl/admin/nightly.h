/* SPDX-License-Identifier: Apache-2.0
 *
 * Turns on the nightly snapshot of a host that has become a replica.
 */
#pragma once

#include <stdbool.h>

/* Says where the snapshots go, or what the user has to do. The replica works without them, so a failure is only a warning. */
void nightly_enable(void);

/* A comment for the quorumd.conf of a new member, which tells `setup --add` to call nightly_add_keys. */
#define NIGHTLY_KEYS_COMMENT \
    "# The nightly snapshot has the keys, as on the host that has added this one.\n"

/* True if this host's nightly snapshot has the keys. */
bool nightly_has_keys(void);

/* Lets it have them, unless this host has a setting already. On failure, prints an error and returns false. */
bool nightly_add_keys(void);
