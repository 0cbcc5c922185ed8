/* SPDX-License-Identifier: Apache-2.0
 *
 * Manages the ephemeral nodes that exist for as long as a keeper's program is running.
 */
#pragma once

#include "fs/ctl/run/keeper.h"

struct registration {
    struct buffer path;
    struct buffer unresolved; /* ctl->unresolved of that path, for register_resolve */
    struct buffer data;
    /* Another session might still own a node at this path. This field limits the wait for that node to disappear, and
     * applies only before the program starts. 0 means no limit. */
    uint64_t wait_ms_max;
    uint64_t ino; /* 0: not made */
};

/* Sets `path` to where the links in the tree lead now. Fails as resolve_now does. It does not look at this host's mounts
 * again, because one may be restarting. */
enum err register_resolve(struct ctl *ctl, struct registration *registration);

/* Tries once to create the node in the current session. */
enum err register_try(struct ctl *ctl, struct registration *registration);

/* Creates the node in the current session. If another session owns a node at the path, waits until that node is gone.
 * keeper_stop_code shows whether this wait has timed out. Fails with ERR_EXISTS if the existing node is not ephemeral,
 * and with ERR_CANCELED if ctl->interrupted is set. After ERR_SESSION_EXPIRED the caller starts over. Errors of
 * requests are returned unchanged. */
enum err register_make(struct keeper *keeper, struct registration *registration);

/* Removes the node if it still belongs to our session. On success, `ino` is 0. */
enum err register_withdraw(struct ctl *ctl, struct registration *registration);

/* Like register_withdraw, but only warns of a failure. Call this after keeper_begin_cleanup. */
void register_remove(struct keeper *keeper, struct registration *registration);

void register_done(struct registration *registration);
