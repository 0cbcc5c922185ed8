/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds errors in the configured addresses that only the resolver or the kernel can detect. Main thread only; the
 * functions block while names are resolved.
 */
#pragma once

#include "common/buffer.h"
#include "common/err.h"
#include "server/host/config.h"

/* ERR_BUSY, with a sentence in `error`: two of the replica's addresses overlap, such as the same port on 127.0.0.1
 * and on 0.0.0.0. Also works while a replica is listening on these ports. */
enum err addresses_check_overlap(const struct config *config, struct buffer *error);
/* ERR_NO_NODE, with a sentence in `error`: the name of another member does not resolve. */
enum err addresses_check_members(const struct config *config, struct buffer *error);
