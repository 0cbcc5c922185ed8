/* SPDX-License-Identifier: Apache-2.0
 *
 * The state of the rollouts at and below a path: all pages of a RolloutRead, added up.
 */
#pragma once

#include "fs/ctl/ctl.h"

/* Must start zeroed. */
struct rollout_table {
    size_t row_count;
    Wire__Rollout **rows; /* one for each path, sorted by path */
    size_t report_count;
    Wire__HostReport **reports; /* sorted by path and host */
    struct answers pages;       /* `rows` and `reports` point into these pages */
};

/* Reads all pages into `table`, replacing its content. Overwrites read->after. Fails with the errors of ctl_ask. */
enum err rollout_table_read(struct ctl *ctl, Wire__RolloutRead *read, struct rollout_table *table);
void rollout_table_done(struct rollout_table *table);

/* Returns the row of a path, or NULL if the table has none. */
const Wire__Rollout *rollout_table_find(const struct rollout_table *table,
                                        ProtobufCBinaryData path);

/* ---- rollout_print.c ---- */

/* Prints the counts, the pins and the refusals. If `is_long` is set, also prints a line for each host and omits no
 * refusal. */
void rollout_print(const struct rollout_table *table, bool is_long);
/* Prints a line for each pin. */
void rollout_print_pins(const struct rollout_table *table);
/* An object with the lists "paths" and "hosts". */
json_t *rollout_json(const struct rollout_table *table);

/* ---- rollout_undo.c ---- */

/* Undoes the changes that hosts have refused, by restoring each affected path of the table. A path is skipped if it has
 * changed again since `begin_zxid`. If `json` is NULL, prints the outcome for each path. Otherwise adds the outcomes to
 * `json` as the list "undo". The client must have a session. */
void rollout_undo(struct ctl *ctl, const struct rollout_table *table, uint64_t begin_zxid,
                  json_t *json);
