/* SPDX-License-Identifier: Apache-2.0
 *
 * Detects that the ensemble was restored from an older copy while clients kept running. Such clients know entries that
 * the ensemble no longer has. Indexes and terms cannot show this, because both are reused. So a client remembers the
 * "mark" of the newest entry that it knows: a hash of its index, term and time.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct replica;

/* The mark of the newest applied entry. Returns 0 while the tree already holds the next entry but has events of it
 * still to be sent. Clients ignore the mark 0. */
uint64_t restored_mark(const struct replica *replica);

/* True if the entry that a client knows by this mark is missing here. Call just after applying an entry that this
 * client requested. All entries that the client knew before are then committed and have a lower index. An entry that is
 * no longer in the log is assumed to match. */
bool restored_lacks(const struct replica *replica, uint64_t zxid, uint64_t mark);
