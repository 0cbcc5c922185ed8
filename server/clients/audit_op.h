/* SPDX-License-Identifier: Apache-2.0
 *
 * Describes an operation for the audit log. It names only chosen fields, so that no data and no secret gets there.
 *
 * The digests of an ACL count as secrets. The steps of a deploy with --batch have the fields batch and batch_number, and the
 * cause of a stop in `stopped`.
 */
#pragma once

#include <stdbool.h>

#include "common/base/buffer.h"
#include "common/wire/wire.h"

struct replica;

/* Returns the number of steps of the operation: the parts of a transaction or an upload, or else 1. */
size_t audit_op_steps(const Wire__Op *op);
/* Returns a step as an operation that points into `op`. It has no body if the step changes nothing. */
Wire__Op audit_op_step(const Wire__Op *op, size_t at);

/* True if a step of the operation is logged whatever audit_path says. */
bool audit_op_is_always_logged(const Wire__Op *op);

/* Returns the event of the operation's line. The operation must have a body. */
const char *audit_op_event(const Wire__Op *op);
/* Appends the operation's path or name, and its settings. */
void audit_op_put(struct replica *replica, const Wire__Op *op, struct buffer *text);
/* Returns the path of the operation's node (0) or of its target (1) as audit_path_of does, or NULL if it has none. */
const struct buffer *audit_op_path(struct replica *replica, const Wire__Op *op, size_t which);
