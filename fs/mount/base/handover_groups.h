/* SPDX-License-Identifier: Apache-2.0
 *
 * The groups of an opener that has more than HANDOVER_GROUPS_MAX. They have a sparse table of their own in the handover memory
 * (handover.c), so that other open files do not pay for the room. handover_opener.group_count says how many there are.
 */
#pragma once

#include "fs/mount/base/handover.h"

/* Stores all groups of a file's opener, at most GROUPS_MAX. Call handover_save_opener afterwards, and only after a success. */
bool handover_save_groups(const struct handover *handover, const struct handover_file *file,
                          const uint32_t *groups, size_t count);

/* Call only after handover_load_opener has succeeded, with its count. Returns false after an error. */
bool handover_load_groups(const struct handover *handover, const struct handover_file *file,
                          size_t count, uint32_t *out_groups);
