/* SPDX-License-Identifier: Apache-2.0
 *
 * A replica fits its answers to the mount's key. This module removes what the caller of a relay may not see of them: names
 * outside the relay's directory, the members' addresses, and what belongs to root. Does no I/O.
 */
#pragma once

#include "common/base/buffer.h"
#include "fs/mount/control/relay_scope.h"

/* Appends the frame of a replica's message for the caller. Afterwards `message` can only be freed. Fails with ERR_TOO_BIG. */
enum err relay_redact(const struct relay_scope *scope, Wire__ToClient *message,
                      struct buffer *to_caller);
