/* SPDX-License-Identifier: Apache-2.0
 *
 * The writer of a node's data, as user.znode.writer shows it: `host user program`. The text is stored with the data,
 * so all replicas report the same, even after the writer has disconnected.
 *
 * A client whose key is bound to a directory may only see clients that have the same key. To make that check possible,
 * the stored text of a writer that had a key ends with a zero byte and the id of that key. The same applies to
 * user.znode.holder.
 */
#pragma once

#include "common/buffer.h"
#include "server/base/state.h"
#include "server/clients/client.h"
#include "server/clients/command.h"

/* Builds in `text` the description of the client that makes this change. The result is empty if the tree would not
 * store it. Names supplied by clients are sanitized to one line of text. */
ProtobufCBinaryData writer_of(const struct replica *replica, const struct client *client,
                              const struct change *change, char text[static WRITER_BYTES_MAX]);

#define KEY_MARK_BYTES 9u

/* Appends a zero byte and a client's key id to the text, and returns the new length. Appends nothing if `key` is 0. The
 * text must have room for KEY_MARK_BYTES more bytes. */
size_t writer_mark(uint64_t key, char *text, size_t len);

/* Returns the stored text without its key id, or "- - -" if `asker` may not see this writer. The result points into
 * `stored` or to a constant. */
ProtobufCBinaryData writer_shown(const struct client *asker, const struct buffer *stored);
