/* SPDX-License-Identifier: Apache-2.0
 *
 * Makes the staging directories (server/tree/ops/subtree.c) in which a restore builds its copy of a snapshot. The ensemble
 * removes them when the session ends.
 *
 * Such a directory is named .quorumctl-restore-NUMBER. It lies in the nearest ancestor with a quota or a history setting, or
 * else in the root.
 */
#pragma once

#include "fs/ctl/core/ctl.h"

/* Sets *out to the inode number of the nearest directory at or above `path` that has a history setting, or to 0. */
enum err staging_find_setting(struct ctl *ctl, ProtobufCBinaryData path, uint64_t *out);

/* Chooses the place for a staging directory whose nodes are to move into the directory `path`, which has the inode number
 * `parent`. Sets *out to the inode number of that place. */
enum err staging_choose(struct ctl *ctl, ProtobufCBinaryData path, uint64_t parent, uint64_t *out);

/* Creates a staging directory in `place`, and sets *out to its inode number. Fails with ERR_NOT_ADMIN without the right. */
enum err staging_make(struct ctl *ctl, uint64_t place, uint64_t *out);
