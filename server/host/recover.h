/* SPDX-License-Identifier: Apache-2.0
 *
 * Implements `quorumd --recover-alone`, which turns one surviving replica into an ensemble of its own after a majority
 * is permanently lost (docs/using/disasters.md, "A majority is lost"). No replica may be running on the data
 * directory.
 *
 * Each step is made durable before the next:
 *     1. The identity gets a new random ensemble id. Until step 2 is done, the file `lineage` keeps the old lineage.
 *     2. The tree gets the whole log, including entries that no majority ever had. Its applied index then skips all
 *        indexes that the old ensemble can have used, because zxids, fences and session ids are indexes. The inos skip too.
 *     3. The log begins anew after that index.
 *     4. The record {term, vote} gets a term above all terms in the log, and a vote for this replica.
 *     5. The log gets an entry in that term, which makes this replica the only member.
 *
 * The identity is changed first, so that two different logs never continue under one ensemble id. From then on, the
 * other replicas of the old ensemble are refused. If the command is interrupted, the replica does not start or finds no
 * majority, and running the command again completes the recovery.
 *
 * A replica refuses to start with a damaged log, and recovery is also the way to repair such a log. Step 2 then ends at
 * the point of damage. It also ends before an entry that needs a damaged row of the store.
 *
 * The new indexes continue at the microseconds since 1970. If the clock is behind the data, the command logs clock_behind
 * and skips 2^40 indexes; an earlier restore may then have given out higher ones. Inos continue at 3,900 for each second
 * since 1970. A second restore can reuse inos if the clock is behind, or if the ensemble has created more than 3,900 nodes a
 * second on average since the first. A file handle of a lost node may then lead to a new one. Without --take-over, running
 * mounts refuse a survivor, because it may reuse node numbers. Until its recovery, an observer goes on naming its last
 * leader.
 */
#pragma once

#include <stdbool.h>

#include "server/host/config.h"
#include "server/tree/tree.h"

/* The option --take-over. */
struct take_over {
    bool is_wanted;
    struct lineage lineage; /* known if the option has an id */
};

enum recover_result {
    RECOVER_NEEDED,     /* --yes was not given: nothing was changed */
    RECOVER_NOT_NEEDED, /* already the only voter: nothing was changed */
    RECOVER_DONE,
};

/* Opens the data directory in the same way as a normal start. `text` gets a description of the directory's content and of the
 * data that will be lost. Recovers the replica if `yes` is true. The process must exit afterwards. On failure, `error`
 * gets one sentence. Fails with ERR_CONFIG if the directory has a different id. Fails with ERR_INVALID if the directory holds
 * no ensemble or has a pending snapshot. Fails with ERR_BUSY if a replica is running on the directory. After ERR_CORRUPT,
 * ERR_IO or ERR_NO_SPACE, the operator can fix the cause and try again. */
enum err recover_alone(const struct config *config, bool yes, const struct take_over *take_over,
                       enum recover_result *out, struct buffer *text, struct buffer *error);

/* Like a confirmed recover_alone, for a directory that was filled from a snapshot. A known lineage makes it a take-over. */
enum err recover_restored(const struct config *config, const struct lineage *lineage,
                          struct buffer *error);

/* Appends the warning that the running hosts of this lineage will follow, and says which others will not. */
void recover_describe_take_over(const struct lineage *lineage, struct buffer *text);
