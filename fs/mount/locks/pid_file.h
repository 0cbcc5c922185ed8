/* SPDX-License-Identifier: Apache-2.0
 *
 * Recognises a pid file: a file that has its locker's own pid, with only blanks around it. Daemons such as cron and atd write one
 * under a lock. apt and Python's filelock lock an empty file, and a counter holds another number. One that happens to reach
 * its writer's pid makes a job too.
 */
#pragma once

#include "fs/mount/base/process.h"

/* Returns the number if the bytes hold nothing else but blanks, and else 0. Zero bytes may follow it, because many daemons write the
 * end of their C string too. */
pid_t pid_file_parse(const void *bytes, size_t len);

/* Tells whether getpid(2) gives `number` in the blocked thread `tid`, which may be in an inner pid namespace. */
enum answer pid_file_is_of(pid_t tid, pid_t number);
