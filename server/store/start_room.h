/* SPDX-License-Identifier: Apache-2.0
 *
 * Space for the files that RocksDB writes when it is opened, so that a replica starts on a full disk.
 */
#ifndef QUORUMFS_STORE_START_ROOM_H
#define QUORUMFS_STORE_START_ROOM_H

#include "common/buffer.h"
#include "common/err.h"

/* Before RocksDB is opened in `folder`: frees the space that was kept. ERR_NO_SPACE: even so there is
 * too little for a start; `error` gets a sentence. */
enum err start_room_release(const char *folder, struct buffer *error);

/* Afterwards, also after a failure: keeps space for the next start, as much of it as is free. */
void start_room_keep(const char *folder);

#endif
