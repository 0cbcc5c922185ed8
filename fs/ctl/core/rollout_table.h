/* SPDX-License-Identifier: Apache-2.0
 *
 * The state of the rollouts at and below a path: all pages of a RolloutRead, added up.
 */
#pragma once

#include "fs/ctl/core/ctl.h"

#define PIN_NOBODY "," /* patterns that match no host */

/* Must start zeroed. */
struct rollout_table {
    size_t row_count;
    Wire__Rollout **rows; /* one for each path, sorted by path */
    size_t report_count;
    Wire__HostReport **reports; /* sorted by path and host */
    struct answers pages;       /* `rows` and `reports` point into these pages */
};

/* Fills in a table that has only its pages. */
void rollout_table_merge(struct rollout_table *table);

/* Reads all pages into `table`, replacing its content. Overwrites read->after. Fails with the errors of ctl_ask. */
enum err rollout_table_read(struct ctl *ctl, Wire__RolloutRead *read, struct rollout_table *table);
void rollout_table_done(struct rollout_table *table);

/* Returns the row of a path, or NULL if the table has none. */
const Wire__Rollout *rollout_table_find(const struct rollout_table *table,
                                        ProtobufCBinaryData path);

/* Counts the pinned paths at and below ctl->path. Returns 0 if they cannot be read. */
size_t rollout_count_pinned(struct ctl *ctl);
