/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumd --restore FILE: loads the tree of a snapshot (backup.h) into an empty data folder, and makes the replica a
 * new ensemble of one. Works offline.
 */
#pragma once

#include "server/host/config.h"

/* `text` describes the result. ERR_EXISTS: the folder holds a replica. The errors of backup_read leave nothing in
 * the folder. `error` has one sentence. */
enum err restore(const struct config *config, const char *path, struct buffer *text,
                 struct buffer *error);
