/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the values that others silently override. The last value wins, so here db-eu-1 gets us-store too:
 *
 *     [db-eu-*]
 *     backup = eu-store
 *     [db*]
 *     backup = us-store
 *
 * A later section for fewer hosts is no mistake, and neither are two that only overlap, or two with the same value.
 *
 * Does no I/O. Only a deploy refuses this, because stored versions must render as before. The functions fail with ERR_CONFIG
 * and a problem as in values.h.
 */
#pragma once

#include "fs/ctl/agent/template/values.h"

/* Compares the lines of `values`, which must have only one file. */
enum err section_order_check(const struct values *values, const char *file, struct buffer *problem);

/* Refuses a secret that replaces the agent's name, or a value of .qvalues, in a template. `file` has the secrets. */
enum err section_order_check_secrets(const struct values *values, const char *file,
                                     struct buffer *problem);
