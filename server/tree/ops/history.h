/* SPDX-License-Identifier: Apache-2.0
 *
 * The work for histories at the end of an entry. Private to server/tree.
 */
#pragma once

#include "server/tree/tree_internal.h"

/* Fails with ERR_HISTORY_SMALL if a history would drop the current entry at once, and with it all earlier ones. Call
 * journal_index first. */
enum err histories_check_room(const struct apply *apply);
/* Completes a log entry. Writes its changes to the journals, and removes the history settings of removed
 * directories. */
void histories_end_entry(const struct apply *apply);
