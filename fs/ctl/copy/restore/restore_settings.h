/* SPDX-License-Identifier: Apache-2.0
 *
 * Gives the directories that were restored from a snapshot their history settings. This is a step of its own, because a
 * directory can have no setting while it is in a staging directory.
 */
#pragma once

#include "fs/ctl/copy/restore/restore_copy.h"

/* `from` is the path in the snapshot, whose copy is now at ctl->path. `made` has the paths of the `count` subtrees that the
 * restore has made. Any other directory stays as it is, with a warning if it lacks the snapshot's history. On failure,
 * prints for each directory the command that is left to run, and returns false. */
bool restore_settings(const struct restore_copy *copy, const char *from, const char *const *made,
                      size_t count);
