/* SPDX-License-Identifier: Apache-2.0
 *
 * Remembers which files lack this host's last change, so that a later call can report what a shell has ignored. This is
 * the part of the inode's record of losses (files/handle_loss.h) that outlasts its open files.
 *
 *     report > f.new       the disks fill up; close(2) fails, and the shell's status is 0      losses_note
 *     mv f.new f           would replace the last good report with none or a half: EIO         losses_fail_rename
 *
 * A loss belongs to one content of the file. So it ends when any host changes the data or removes the file, but not with
 * a chmod or a new name. The records are in the handover memory, and outlast a reload or crash.
 *
 * The table holds about 4,000 files. A rename also fails after a refused write(2), or after an open with O_TRUNC that
 * an outage has refused. By then `mv -b` has already moved its target to the backup's name.
 */
#pragma once

#include "fs/mount/nodes/inode.h"

struct loss {
    bool is_reported; /* by a write(2) or fsync(2) */
    /* An earlier change of this host may still arrive in the tree. That one does not end the loss. */
    bool follows_publish;
    bool is_partial; /* the file may have the beginning of the new content whose rest is lost */
};

/* Records that a change of the file was dropped or refused. */
void losses_note(struct mount *mount, const struct inode *inode, struct loss loss);

/* Records and logs the unpublished changes of a crashed process whose kernel connection cannot be taken over. Call before
 * handover_clear. Returns their number. */
uint64_t losses_inherit(struct mount *mount);

/* Call when a publish of the file begins, and before its inode is freed. */
void losses_update(struct mount *mount, const struct inode *inode);

/* Call after losses_update if that publish does not make up for the loss. */
void losses_outlast_publish(struct mount *mount, const struct inode *inode);

/* Describes the loss of the changes that a crashed process has left, from their HANDOVER_NODE_ bits. */
struct loss losses_of_crash(uint32_t unpublished);

/* True if the file lacks its last change, as far as the mount knows. */
bool losses_has(struct mount *mount, uint64_t ino);

/* Each of these returns true once after a loss, because a call that always failed would block a script for good. An
 * fsync(2) fails only if the loss is unreported. A rename fails only if the file is empty or partial: otherwise it has its
 * earlier content, which `sed -i~` and logrotate must be able to move away. */
bool losses_fail_sync(struct mount *mount, const struct inode *inode);
bool losses_fail_rename(struct mount *mount, const struct inode *inode);
