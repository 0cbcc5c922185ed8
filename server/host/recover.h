/* SPDX-License-Identifier: Apache-2.0
 *
 * Implements `quorumd --recover-alone`, which turns one surviving replica into an ensemble of its own after a majority
 * is permanently lost (docs/using/troubleshooting.md, "A majority is lost"). No replica may be running on the data
 * folder.
 *
 * Each step is made durable before the next:
 *     1. The identity gets a new random ensemble id.
 *     2. The record {term, vote} gets a term above all terms in the log, and a vote for this replica.
 *     3. The log gets one more entry in that term, which makes this replica the only member.
 *
 * The identity is changed first, so that two different logs never continue under one ensemble id. From then on, the
 * other replicas of the old ensemble are refused. If the command is interrupted before step 3, the replica finds no
 * majority and does no harm, and running the command again completes the recovery. At the first start after step 3 the
 * replica elects itself. This commits its whole log, including entries that no majority ever had.
 *
 * A replica refuses to start with a damaged log, and recovery is also the way to repair such a log. Between steps 1 and
 * 2, the log is truncated at the point of damage. If the replica is already the only voter, steps 2 and 3 are then
 * skipped.
 */
#pragma once

#include <stdbool.h>

#include "server/host/config.h"

enum recover_result {
    RECOVER_NEEDED,     /* --yes was not given: nothing was changed */
    RECOVER_NOT_NEEDED, /* already the only voter: nothing was changed */
    RECOVER_DONE,
};

/* Opens the data folder in the same way as a normal start. `text` gets a description of the folder's content and of the
 * data that will be lost. Recovers the replica if `yes` is true. The process must exit afterwards. On failure, `error`
 * gets one sentence. Fails with ERR_CONFIG if the folder has a different id. Fails with ERR_INVALID if the folder holds
 * no ensemble or has a pending snapshot. Fails with ERR_BUSY if a replica is running on the folder. After ERR_CORRUPT,
 * ERR_IO, ERR_NO_SPACE or ERR_MEMORY, the operator can fix the cause and try again. */
enum err recover_alone(const struct config *config, bool yes, enum recover_result *out,
                       struct buffer *text, struct buffer *error);
