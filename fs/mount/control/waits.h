/* SPDX-License-Identifier: Apache-2.0
 *
 * Lists the calls that wait in this mount, and its paused jobs (fs/client/waits.h).
 */
#pragma once

#include "fs/client/waits.h"
#include "fs/mount/tasks/task.h"

/* Replies at once to the GETXATTR of WAITS_XATTR. Root sees all processes, and any other user only their own. */
void waits_reply(fuse_req_t req, size_t size);
