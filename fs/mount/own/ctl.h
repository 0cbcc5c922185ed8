/* SPDX-License-Identifier: Apache-2.0
 *
 * `.quorumfs/ctl`: operations that a shell cannot express with plain files. Each line is a command
 * (fs/mount/own/ctl_line.h). write(2) returns when the command is done, and reports its errno. The answer is read from
 * the same descriptor:
 *
 *     create -s /q/job- data      ok /q/job-0000000007
 *     set -v 3 /config text       ok 4                          (the version)
 *     delete -v 4 /config         ok
 *     check -v 4 /config          ok 4
 *     sync                        ok 1234                       (the zxid; a read barrier)
 *     multi, lines, commit        ok, ok queued, ok RESULT ...  (one for each line; - if there is none)
 *     anything that fails         error ESTALE the version is another
 *
 * Several lines in one write run in order until one fails. The next write discards an unread
 * answer. Each open file has a transaction of its own; it ends with
 * `commit`, `abort` or the last close. Each command is checked against the caller's permissions.
 */
#pragma once

#define FUSE_USE_VERSION 314
#include <fuse_lowlevel.h>

extern const struct fuse_lowlevel_ops ctl_operations;
