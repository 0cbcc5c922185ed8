/* SPDX-License-Identifier: Apache-2.0
 *
 * Inspects the data folder of a stopped replica. Thread: any.
 */
#pragma once

#include "server/host/config.h"
#include "server/tree/kv.h"

/* Checks the log and the tree as a start of the replica with this identity would. ERR_CORRUPT, ERR_UNSUPPORTED (a
 * newer release made them), ERR_IO, ERR_MEMORY, with a sentence in `error`. */
enum err data_inspect(const struct config *config, const struct replica_identity *identity,
                      struct buffer *error);

/* Refuses a log that has lost the replica's vote, unless no other replica relies on that vote. `rows` are the rows
 * of the store. ERR_CORRUPT; `error` gets one sentence. */
enum err data_inspect_vote(const char *folder, const struct replica_identity *identity,
                           const struct kv *rows, struct log *log, const struct log_state *state,
                           struct buffer *error);
