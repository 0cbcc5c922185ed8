/* SPDX-License-Identifier: Apache-2.0
 *
 * Escapes node names for ZooKeeper clients. Pure.
 *
 * Mounts and quorumctl can create names that ZooKeeper does not allow (invalid UTF-8, control characters, emoji ...). A
 * client would fail to read the whole listing, or refuse to use the name. In such a name, each forbidden byte and each
 * % is shown as %xx in lower case: `caf\xe9` as `caf%e9`. A client can use the node by the escaped name, but cannot
 * create such a name.
 *
 * If a name already looks like an escaped name, its % is shown as %25, so that no two names look the same.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/buffer.h"
#include "common/wire/jute.h"

/* Writes bytes as they are, without a length prefix. */
void zk_put_raw(struct jute_out *out, const void *bytes, size_t len);

/* The length of the escaped name. */
size_t zk_name_len(const uint8_t *name, size_t len);

/* Writes an escaped name or path as a string of a packet. */
void zk_name_put(struct jute_out *out, const uint8_t *name, size_t len);
void zk_path_put(struct jute_out *out, const uint8_t *path, size_t len);

/* The directory cookie of the node with this escaped name. */
uint64_t zk_name_cookie(const uint8_t *name, size_t len);

/* Unescapes a client's path. The result is either `path` itself or points into `memory`, which is overwritten. */
struct jute_bytes zk_path_unescaped(struct jute_bytes path, struct buffer *memory);
