/* SPDX-License-Identifier: Apache-2.0
 *
 * Prints a replica's health report. `health` is NULL if the replica is too old to send one.
 */
#pragma once

#include "fs/ctl/ctl.h"

/* Prints the line "health ...". */
void health_print_summary(const Wire__Health *health);
/* Prints an empty line and a table of the members, if the report lists any. */
void health_print_members(const Wire__Health *health);
/* Sets "health" and "members"; unknown figures are null. */
void health_put_json(json_t *object, const Wire__Health *health);
