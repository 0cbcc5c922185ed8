/* SPDX-License-Identifier: Apache-2.0
 *
 * Conditions set with `user.znode.if-version`: the next change of a file succeeds only if its data has that version.
 *
 * A program sets the attribute by path, then opens the file and writes. So a condition belongs to the thread that set
 * it. It can apply to other threads in these cases:
 * - A thread without a condition of its own uses the newest condition of its process, because some languages move work
 *   between threads. If its process has none either, it uses a condition of an ancestor process.
 * - If the process that set the condition has exited, its nearest living ancestor inherits the condition. The condition
 *   then also applies to that ancestor's descendants. This serves shell scripts: setfattr(1) and any sudo(8) have
 *   exited by the time the shell writes.
 *
 * A condition applies to one change and is then consumed. But the consumer might be a different thread or a child
 * process. The condition was possibly not meant for that change. So in this case the condition still applies for a
 * while to the thread that set it.
 */
#pragma once

#include <sys/types.h>

#include "fs/mount/nodes/inode.h"

enum condition_found {
    CONDITION_NONE,
    CONDITION_VERSION,
    CONDITION_REPLACED, /* the condition was set on an earlier file of the same name */
};

/* Sets a condition for thread `tid`, replacing the thread's previous condition on this file. Fails with ERR_XATTRS_FULL
 * if there are too many conditions, or with ERR_MEMORY. */
enum err condition_set(struct mount *mount, const struct inode *inode, pid_t tid, uint32_t version);

/* Consumes the condition that applies to a change by thread `tid`. If `only_own` is set, only a condition that `tid`
 * itself has set is considered. Set `only_own` if the change is already conditional. */
enum condition_found condition_take(struct mount *mount, const struct inode *inode, pid_t tid,
                                    bool only_own, uint32_t *out_version);

/* Call at unmount. */
void condition_free_all(struct mount *mount);
