/* SPDX-License-Identifier: Apache-2.0
 *
 * Ephemeral nodes that exist while a keeper's program runs.
 */
#pragma once

#include "fs/ctl/keeper.h"

struct registration {
    struct buffer path;
    struct buffer data;
    /* How long to wait, before the program starts, for another session's node at this path to disappear. 0 means no
     * limit. */
    uint64_t wait_ms_max;
    uint64_t ino; /* 0: not made */
};

/* Creates the node in the current session. If another session owns a node at the path, waits until that node is gone;
 * if the wait times out, keeper_stop_code says so. Fails with ERR_EXISTS if the existing node is not ephemeral, and
 * with ERR_CANCELED if ctl->interrupted is set. After ERR_SESSION_EXPIRED the caller starts over. Errors of requests
 * are returned unchanged. */
enum err register_make(struct keeper *keeper, struct registration *registration);

/* Removes the node if it still belongs to our session. Call this after keeper_begin_cleanup. */
void register_remove(struct keeper *keeper, struct registration *registration);

void register_done(struct registration *registration);
