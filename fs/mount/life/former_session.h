/* SPDX-License-Identifier: Apache-2.0
 *
 * Ends the session of the previous mount process, so that other hosts need not wait for its timeout. After a crash, that
 * session may hold locks. After a reload it may still wait for one, and would get it.
 */
#pragma once

#include "fs/mount/base/mount.h"

/* Starts zeroed. It must stay in place until the loop has ended. */
struct former_session {
    uint64_t id;           /* 0 if there was no previous process */
    struct client *client; /* attaches to the session in order to close it; or NULL */
    bool is_closing;
    uv_timer_t deadline;
};

/* True if the previous process has left its session for a reload, and has not crashed. */
bool former_session_was_left(const struct former_session *former, const struct mount *mount);

/* Call once, when the mount serves. If the session cannot be ended, it expires. */
void former_session_end(struct former_session *former, struct mount *mount);

/* Gives up. Call until it returns true, before the loop's handles are closed. */
bool former_session_stop(struct former_session *former);
