/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads and changes the record of `quorumctl once` at ctl->path. Each wait ends after ctl->timeout_ms, which must not be 0.
 *
 * A missing directory is an error, because without its mount the path would name another place in the tree, and start a
 * second record there. An ephemeral file, or one with other data, is refused and stays. In a bind mount of a
 * subdirectory, a user's job needs --key.
 */
#pragma once

#include "fs/ctl/core/ctl.h"
#include "fs/ctl/run/tick.h"

struct record_file {
    struct record record;
    uint64_t ino;
    uint32_t version;
};

/* Fails with ERR_INVALID if the node is anything but a record, and with the errors of requests. */
enum err record_file_read(struct ctl *ctl, struct record_file *out);

/* Waits until a read shows all that has been committed. Not for a keeper, because it resets SIGCHLD. */
enum err record_file_sync(struct ctl *ctl);

/* Applies tick_move to the newest record, which is left in *out_file. The verdict of a move that was made is TICK_WRITTEN.
 * Fails like record_file_read, and with ERR_UNSUPPORTED if the caller has no way to write. The move may have been made despite
 * an error. */
enum err record_file_move(struct ctl *ctl, struct tick_caller *caller, struct record_file *out_file,
                          enum tick_verdict *out_verdict);

/* Like ctl_fail, for an error of these functions. */
enum ctl_exit record_file_fail(const struct ctl *ctl, enum err err);
