/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps a restore from turning the part of a file (Attr.stays_open) into a whole file, which agents would install.
 *
 * A plan restores a part together with its mark. That loses no data, but agents then keep what they run. A deploy must
 * move its hosts, so it takes the file's last whole version instead.
 */
#pragma once

#include "fs/ctl/copy/plan/plan.h"

/* Replaces each part in `past` by the last whole version at its path, or removes it if the path had no file before. Prints
 * a warning for each. A part stays:
 *   - if `today` has the same version, so that the restore does not write it;
 *   - if the history does not show a whole version, or more than 4,096 parts lie in between;
 *   - if the permissions of the file have changed since that version, which could open it again;
 *   - if it is the data of a directory, or a new file at the top of the subtree.
 * Errors of read requests are returned unchanged. */
enum err restore_parts_replace(struct subtree *past, const struct subtree *today);

/* Prints a warning for each part that the plan restores. */
void restore_parts_warn(const struct plan *plan);
