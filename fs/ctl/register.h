/* SPDX-License-Identifier: Apache-2.0
 *
 * Ephemeral nodes that exist while a keeper's program runs.
 */
#pragma once

#include "fs/ctl/keeper.h"

struct registration {
    struct buffer path;
    struct buffer data;
    /* how long to wait for another session's node before the program runs; 0: for ever */
    uint64_t wait_ms_max;
    uint64_t ino; /* 0: not made */
};

/* Creates the node in the current session. If another session owns a node at the path, waits until
 * it is gone; keeper_stop_code reports a timeout. ERR_EXISTS: the existing node is not ephemeral;
 * ERR_CANCELED: ctl->interrupted; ERR_SESSION_EXPIRED: the caller starts over. Other errors are passed
 * on. */
enum err register_make(struct keeper *keeper, struct registration *registration);

/* After keeper_begin_cleanup: removes the node if it is still ours. */
void register_remove(struct keeper *keeper, struct registration *registration);

void register_done(struct registration *registration);
