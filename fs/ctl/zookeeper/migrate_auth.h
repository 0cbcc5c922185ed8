/* SPDX-License-Identifier: Apache-2.0
 *
 * The credentials with which import and export log in to ZooKeeper.
 */
#pragma once

#include "common/host/ini.h"
#include "fs/ctl/core/ctl.h"

/* Starts zeroed. */
struct migrate_auths {
    const char *items[CTL_LIST_MAX + 1]; /* SCHEME:PROOF each, and then NULL */
    size_t count;
    struct ini file; /* the items point into this, or into the arguments */
};

/* If out->items has values of --auth, erases the command line that other users can read. Adds the lines
 * of `file` unless that is NULL. On failure, prints an error without a credential, and returns false. Call
 * migrate_auths_done in any case. */
bool migrate_auths_take(struct ctl *ctl, const char *file, struct migrate_auths *out);

void migrate_auths_done(struct migrate_auths *auths);
