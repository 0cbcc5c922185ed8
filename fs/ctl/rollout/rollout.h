/* SPDX-License-Identifier: Apache-2.0
 *
 * What the files of `quorumctl rollout` share.
 */
#pragma once

#include "fs/ctl/core/rollout_table.h"

/* ---- rollout_verdict.c ---- */

/* The number of hosts that must have a change. */
struct rollout_goal {
    uint64_t hosts;   /* required number of hosts, or 0 if `percent` applies */
    uint64_t percent; /* required percentage of hosts; hosts that are away or pinned do not count */
};

/* Returns CTL_OK, CTL_REFUSED or CTL_INCOMPLETE. */
enum ctl_exit rollout_verdict(const struct rollout_table *table, const struct rollout_goal *goal);

/* Returns a row with hosts whose newest change no host runs, or NULL. */
const Wire__Rollout *rollout_unserved(const struct rollout_table *table);

/* True if a host refuses the row's change although it worked before. The table must list the refusals. */
bool rollout_has_witness(const struct rollout_table *table, const Wire__Rollout *row);

/* True if most hosts run the row's change and have never run an older state. `all` must list all reports, and come from
 * an ensemble at FEATURE_ROLLOUTS, because no report has an `earlier_zxid` below that level. */
bool rollout_has_new_majority(const struct rollout_table *all, const Wire__Rollout *row);

/* Returns the newest state before the change of `row` that most hosts of its path, or of a path below it, have accepted.
 * Returns 0 if there is none. `all` must list all reports. */
uint64_t rollout_accepted_zxid(const struct rollout_table *all, const Wire__Rollout *row);

/* ---- rollout_print.c ---- */

/* Prints the counts, the pins, the refusals and the stuck hosts. If `is_long` is set, also prints a line for each host and omits no
 * refusal. */
void rollout_print(const struct rollout_table *table, bool is_long);
/* Prints a line for each pin. */
void rollout_print_pins(const struct rollout_table *table);
/* An object with the lists "paths" and "hosts". */
json_t *rollout_json(const struct rollout_table *table);

/* ---- rollout_undo.c ---- */

/* Undoes the changes that hosts have refused, by restoring each affected path of the table. A path is skipped if it has
 * changed again since `begin_zxid`. If `json` is NULL, prints the outcome for each path. Otherwise adds the outcomes to
 * `json` as the list "undo". `all` is the same table with all reports; if it is NULL, each undo fails. The client must
 * have a session. */
void rollout_undo(struct ctl *ctl, const struct rollout_table *table,
                  const struct rollout_table *all, uint64_t begin_zxid, json_t *json);
