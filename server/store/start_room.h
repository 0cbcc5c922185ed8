/* SPDX-License-Identifier: Apache-2.0
 *
 * Space for the files that RocksDB writes when it is opened, so that a replica starts on a full disk.
 */
#pragma once

#include "common/buffer.h"
#include "common/err.h"

/* Call before opening RocksDB in `folder`: frees the reserved space. ERR_NO_SPACE: there is still too little for a
 * start; `error` gets a sentence. */
enum err start_room_release(const char *folder, struct buffer *error);

/* Call after the open, even a failed one: reserves space for the next start, as far as it is free. */
void start_room_keep(const char *folder);
