/* SPDX-License-Identifier: Apache-2.0
 *
 * Implements `quorumd --restore FILE`, which loads the tree of a snapshot (backup.h) into an empty data directory. The
 * replica becomes the only member of a new ensemble. Works offline.
 *
 * The snapshot's sessions end after their timeouts, and lapsed ones at once. A snapshot of 0.3.0 or older does not name its
 * ensemble, and so needs --take-over=ID. Of the hosts that have followed, only an agent with `state` still refuses the
 * previous ensemble after a restart.
 */
#pragma once

#include "server/host/config.h"

struct take_over;

/* Builds a data directory from the snapshot at `path`, and describes the result in `text`. Fails with ERR_EXISTS if the
 * directory already holds a replica. If backup_read fails, the partial store and the log are removed, so the command can
 * be repeated. On failure, `error` gets one sentence.
 *
 * The keys that the NULL-terminated list names lose their secrets. Fails with ERR_CONFIG if the snapshot lacks one of them.
 *
 * A take-over without an id uses the lineage that the file names. Fails with ERR_CONFIG if that names none. */
enum err restore(const struct config *config, const char *path, const struct take_over *take_over,
                 const char *const *dropped_keys, struct buffer *text, struct buffer *error);
