/* SPDX-License-Identifier: Apache-2.0
 *
 * Faults of a configuration's addresses that only the resolver or the kernel can find. Thread: the main thread; the
 * functions block while names are resolved.
 */
#ifndef QUORUMFS_SERVER_HOST_ADDRESSES_H
#define QUORUMFS_SERVER_HOST_ADDRESSES_H

#include "common/buffer.h"
#include "common/err.h"
#include "server/host/config.h"

/* ERR_BUSY, with a sentence: the replica cannot listen on two of its addresses at once, such as one port of 127.0.0.1
 * and of 0.0.0.0. Works also while a replica has these ports. */
enum err addresses_check_overlap(const struct config *config, struct buffer *error);
/* ERR_NO_NODE, with a sentence: the name of another member does not resolve. */
enum err addresses_check_members(const struct config *config, struct buffer *error);

#endif
