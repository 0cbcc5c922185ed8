/* SPDX-License-Identifier: Apache-2.0
 *
 * Opens a snapshot file as a read-only tree, using the replicas' own code (server/tree/tree.h). So quorumctl does
 * not need to know the row formats of this or older releases.
 *
 * The rows (key-value pairs) are stored in an unlinked file in TMPDIR or /var/tmp. Memory holds only a small index.
 */
#pragma once

#include <fcntl.h>

/* These unused macros of <fcntl.h> collide with names in tree.h. */
#undef LOCK_READ
#undef LOCK_WRITE

#include "common/base/buffer.h"
#include "common/base/err.h"
#include "server/tree/tree.h"

struct saved;

/* Opens a snapshot file. Calls each_mib() periodically while reading. On failure, `error` gets a message. The caller
 * must call saved_close on *out, even after a failure. */
enum err saved_open(const char *path, void (*each_mib)(void *arg), void *arg, struct saved **out,
                    struct buffer *error);
/* The tree is read-only: changes are discarded. */
struct tree *saved_tree(const struct saved *saved);
void saved_close(struct saved *saved); /* NULL is fine */
