/* SPDX-License-Identifier: Apache-2.0
 *
 * Gives `mkdir LOCK` one winner with the mkdir(1) of uutils, which Ubuntu 26.04 has. That program takes EEXIST for a
 * success if it finds a directory afterwards:
 *
 *     stat LOCK    ENOENT
 *                             another job makes LOCK
 *     mkdir LOCK   EEXIST     the mount notes the loser
 *     stat LOCK    fails      without this module it finds the directory, and the program exits with 0
 *
 * No other mkdir looks again, unless it has the option -p. The module can go when that version of uutils has.
 */
#pragma once

#include "fs/mount/nodes/inode.h"

/* Call with the result of each MKDIR of thread `tid`. */
void uutils_note_mkdir(struct mount *mount, pid_t tid, uint64_t dir_ino, const char *name,
                       enum err err);

/* Call for each LOOKUP that has found a directory. True if the lookup must fail. */
bool uutils_hides(struct mount *mount, pid_t tid, uint64_t dir_ino, const char *name,
                  struct inode *found);
