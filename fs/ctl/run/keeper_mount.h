/* SPDX-License-Identifier: Apache-2.0
 *
 * What a keeper asks of the mount that has its lock's path: the fate of the lock (mount_lock.h), and that of the program's writes
 * (mount_writes.h). Private to keeper.c.
 */
#pragma once

#include "fs/ctl/run/keeper.h"

/* Call after the program's end. If the mount does not answer, only the way in which the program has ended tells. */
bool keeper_was_stopped_by_mount(struct keeper *keeper);

/* `fate` ends the sentence "the program was". */
void keeper_report_stop_by_mount(struct keeper *keeper, const char *fate);

/* True if the program depends on the keeper's own session. Under a mount's lock only a leader does, for its node `leader`. */
bool keeper_guards_lease(const struct keeper *keeper);

/* Waits for the writes of a program that has ended with `code`, and returns the command's exit code. May end the process, as
 * keeper_run says. */
enum ctl_exit keeper_finish_writes(struct keeper *keeper, enum ctl_exit code);
