/* SPDX-License-Identifier: Apache-2.0
 *
 * A mount has two processes: the serving process and the holder. The holder restarts the program if the serving process
 * is killed, or if the FUSE connection ends without an unmount. The restart uses the binary that is on disk at that
 * time. Without the holder, every program would get ENOTCONN until somebody mounts again. The holder keeps the FUSE
 * connection open, so requests wait during the restart. The new process then takes the connection over (adopt.h).
 *
 * The holder also signals the jobs that are about to lose their locks (locks/stopper.h).
 */
#pragma once

#include <stdbool.h>
#include <sys/types.h>

#define HOLDER_NAME    "quorumfs-holder" /* as ps(1) shows it */
#define HOLDER_DELETED " (deleted)" /* the kernel adds this to the path of a replaced program */

/* Call first in main: records how and where the program was started. `argv` must stay valid. Returns the number of
 * arguments that make up the mount's command line. */
int holder_prepare(int argc, char **argv);

/* True if a holder has started this program only for a trial (trial.h). */
bool holder_is_trial(void);

/* Returns the exit code by which a trial tells the holder that it has passed. */
int holder_trial_code(void);

/* True if a holder process has restarted this program. In that case no parent is waiting for the result of the
 * start. */
bool holder_has_restarted(void);

/* Forks the serving process. Returns like fork(2): 0 in the new process, and -1 with errno on failure. */
pid_t holder_fork(void);

/* These functions return the descriptors that survive if the serving process is killed (handover.h). holder_memory
 * returns the shared memory. holder_device returns the FUSE connection of the previous process, or -1. */
int holder_memory(void);
int holder_device(void);

/* Returns the table that the serving process shares with the holder. Call after holder_fork. */
struct job_table *holder_jobs(void);

/* Runs in the serving process. Tells the holder process that the mount is ready. `device` is the FUSE connection. Unless the
 * kernel can resend requests, the next process takes it over only after holder_restart. */
void holder_serving(int device, bool can_resend);

enum holder_trial {
    HOLDER_TRIAL_RUNS,
    HOLDER_TRIAL_PASSED,
    HOLDER_TRIAL_FAILED,
};

/* These run in the serving process, and do not block. holder_trial_begin asks the holder for a trial of the installed
 * program, and returns false if the holder is gone. Then call holder_trial_result until the trial has ended. */
bool holder_trial_begin(void);
enum holder_trial holder_trial_result(void);

/* Runs in the serving process. Exits the process, and a new process then takes over. Call only while the device is idle.
 * Returns only if the holder process is gone. */
void holder_restart(void);

/* Runs in the holder process. Waits until the mount at this absolute path has ended, and returns the exit code.
 * Forwards SIGTERM, SIGINT and SIGHUP. Does not return if the program has to be restarted. */
int holder_wait(pid_t pid, const char *mountpoint);
