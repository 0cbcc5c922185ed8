/* SPDX-License-Identifier: Apache-2.0
 *
 * The locks of the whole tree for the status page, with the rows of `quorumctl locks -r /`.
 */
#pragma once

#include <jansson.h>

struct replica;

/* Sets `locks`, and `more_locks` if that list is cut short. The rows of a node are together, and nodes with waiters come first.
 * A node that an anonymous client cannot find and read gets one row, which has only a null `path`. */
void lock_table_put(struct replica *replica, json_t *to);
