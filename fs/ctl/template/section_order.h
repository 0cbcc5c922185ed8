/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the section for one host that a later pattern overrides. The last value wins, so here db1 becomes a replica too:
 *
 *     [db1]
 *     role = primary
 *     [db*]
 *     role = replica
 *
 * Does no I/O. Only a deploy refuses this, because stored versions must render as before.
 */
#pragma once

#include "fs/ctl/template/values.h"

/* `values` must have only one file. Fails with ERR_CONFIG and a problem as in values.h, or with ERR_MEMORY. */
enum err section_order_check(const struct values *values, const char *file, struct buffer *problem);
