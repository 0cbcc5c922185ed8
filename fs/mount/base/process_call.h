/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells in which system call a thread waits for this mount. FUSE does not say that. process.h explains the terms.
 */
#pragma once

#include "fs/mount/base/process.h"

/* True if thread `tid` requests a process-associated lock, and false for an open file description lock (F_OFD_SETLK).
 * The thread must be blocked in fcntl(2). This test needs ptrace access. Returns false if the kind of lock is
 * unknown. */
bool process_locks_for_itself(pid_t tid);

/* True if the blocked thread `tid` is creating a mount. Without ptrace access only mount(8) is recognized. */
bool process_mounts(pid_t tid);

/* True if thread `tid` is blocked in read(2). This test needs ptrace access. Returns false if the system call is
 * unknown. */
bool process_reads(pid_t tid);
/* Like process_reads, for openat(2). */
bool process_opens(pid_t tid);
/* Likewise for getdents64(2). */
bool process_lists(pid_t tid);

/* True if thread `tid` is blocked in a system call that changes attributes or the length by path. Returns `if_unknown`
 * without ptrace access. */
bool process_changes_by_path(pid_t tid, bool if_unknown);

/* Returns a hash of the system call in which thread `tid` is blocked, with its arguments. Returns 0 without ptrace
 * access. */
uint64_t process_call_hash(pid_t tid);

/* True if thread `tid` is blocked in mkdir, mknod, symlink, link or bind. Returns false without ptrace access. */
bool process_makes_name(pid_t tid);
/* Likewise for rename. */
bool process_renames(pid_t tid);
/* Likewise for rename, unlink, rmdir, and an open that may write or create. The flags of openat2(2) are unknown. */
bool process_removes_or_opens_to_write(pid_t tid);
