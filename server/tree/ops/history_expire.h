/* SPDX-License-Identifier: Apache-2.0
 *
 * Drops the oldest entries of a history. Private to server/tree.
 */
#pragma once

#include "server/tree/tree_internal.h"

/* The size to which a history is shrunk when it exceeds its limit. */
uint64_t expire_bytes_kept(const struct history *history);
/* Drops a batch of the oldest entries that have expired or exceed the size limit. The caller must call
 * history_store. */
void expire_batch(const struct apply *apply, struct history *history);
