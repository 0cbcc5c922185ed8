/* SPDX-License-Identifier: Apache-2.0
 *
 * The newest change of each path on which hosts report. A history cannot tell that change: it drops old changes, and it
 * does not record ephemeral nodes and subdirectories with a setting of their own. Private to server/tree.
 */
#pragma once

#include "server/tree/rollout/pin.h"

struct watched {
    uint64_t reports; /* number of reports on the path */
    uint64_t zxid;    /* the newest change at or below the path; a change of times does not count */
    uint64_t near_zxid; /* the newest change that a watch without -r gets */
    uint64_t pin_zxid;  /* the newest change of a pin at, above or below the path, or 0 */
};

/* Reads the rows into tree->watched. */
void watched_load(struct tree *tree);
/* Returns false if the path has no report, and below FEATURE_ROLLOUTS. */
bool watched_get(struct tree *tree, const struct watched_path *at, struct watched *out);
/* Counts a new report or the removal of one. Both do nothing below FEATURE_ROLLOUTS. */
void watched_ref(struct tree *tree, const struct watched_path *at);
void watched_unref(struct tree *tree, const struct watched_path *at);
/* Records the changes of the current entry. Call this at the end of the entry. */
void watched_note_changes(const struct apply *apply);
/* Records that the current entry has set, changed or removed the pin of this path. */
void watched_note_pin(const struct apply *apply, const struct watched_path *at);
