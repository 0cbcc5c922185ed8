/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumd --recover-alone: turns one survivor into an ensemble of its own after a majority is lost for good
 * (docs/operations.md, "A majority is lost"). Works offline, on a data folder that no replica runs on.
 *
 * The steps, each durable before the next:
 *     1. The identity gets a new random ensemble id.
 *     2. The record {term, vote} gets a term above all terms in the log, and a vote for this replica.
 *     3. The log gets one more entry in that term, which makes this replica the only member.
 *
 * The identity comes first so that two histories never continue under one id: from then on, the other replicas of
 * the old ensemble are strangers. If the command is interrupted before step 3, the replica finds no majority and
 * does no harm; running the command again completes it. At the first start after step 3 the replica elects itself.
 * That commits its whole log, including entries that no majority ever had.
 *
 * A damaged log, which no start accepts, is truncated before the damage after step 1. This is also done if the
 * replica is already the only voter.
 */
#pragma once

#include <stdbool.h>

#include "server/host/config.h"

enum recover_result {
    RECOVER_NEEDED,     /* --yes was not given: nothing was changed */
    RECOVER_NOT_NEEDED, /* already the only voter: nothing was changed */
    RECOVER_DONE,
};

/* Opens the folder as a start would, describes in `text` what it holds and what will be lost, and recovers if `yes`.
 * The process must exit afterwards. On failure `error` has one sentence. ERR_CONFIG: the folder has another id.
 * ERR_INVALID: it holds no ensemble, or a pending snapshot. ERR_BUSY: a replica runs on it. ERR_CORRUPT, ERR_IO,
 * ERR_NO_SPACE, ERR_MEMORY: fix the cause and run it again. */
enum err recover_alone(const struct config *config, bool yes, enum recover_result *out,
                       struct buffer *text, struct buffer *error);
