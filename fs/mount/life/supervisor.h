/* SPDX-License-Identifier: Apache-2.0
 *
 * A mount has two processes: the serving process (life.h) and the supervisor.
 *
 * If a FUSE server dies, every program gets ENOTCONN until somebody mounts again. A new mount does not repair that,
 * because open files, working directories and the bind mounts of containers still lead to the dead one. So the
 * supervisor keeps the FUSE connection open. For example, if the serving process is killed, a read(2) just waits. The
 * supervisor restarts the program, and the new serving process takes the connection and the open files over (adopt.h).
 *
 * The supervisor also restarts the program if the FUSE connection ends without an unmount. Each restart uses the binary
 * that is on disk at that time. And it signals the jobs that are about to lose their locks (locks/stopper.h).
 */
#pragma once

#include <stdbool.h>
#include <sys/types.h>

#define SUPERVISOR_NAME    "quorumfs-holder" /* as ps(1) shows it */
#define SUPERVISOR_DELETED " (deleted)" /* the kernel adds this to the path of a replaced program */

/* Call first in main: records how and where the program was started. `argv` must stay valid. Returns the number of
 * arguments that make up the mount's command line. */
int supervisor_prepare(int argc, char **argv);

/* True if a supervisor has started this program only for a trial (trial.h). */
bool supervisor_is_trial(void);

/* Runs in a trial. Returns the path in the tree that is mounted, or "" before the first mount. */
const char *supervisor_trial_root(void);

/* True if a supervisor has restarted this program. In that case no parent is waiting for the result of the
 * start. */
bool supervisor_has_restarted(void);

/* Forks the serving process. Returns like fork(2): 0 in the new process, and -1 with errno on failure. */
pid_t supervisor_fork(void);

/* These functions return the descriptors that survive if the serving process is killed (handover.h). supervisor_memory
 * returns the shared memory. supervisor_device returns the FUSE connection of the previous process, or -1. */
int supervisor_memory(void);
int supervisor_device(void);

/* Returns the table that the serving process shares with the supervisor. Call after supervisor_fork. */
struct job_table *supervisor_jobs(void);

/* Runs in the serving process. Tells the supervisor that the mount is ready. `device` is the FUSE connection. Unless the
 * kernel can resend requests, the next process takes it over only after supervisor_restart. */
void supervisor_serving(int device, bool can_resend);

/* Makes `systemctl status` show these two texts in one line. Never waits, and sends only a line that has changed. */
void supervisor_show_status(const char *state, const char *detail);

enum supervisor_trial {
    SUPERVISOR_TRIAL_RUNS,   /* the installed program has no result yet */
    SUPERVISOR_TRIAL_PASSED, /* it has reached the ensemble, and may take over */
    SUPERVISOR_TRIAL_FAILED, /* it has not, so the old program goes on serving */
};

/* These run in the serving process, and do not block. supervisor_trial_begin asks the supervisor for a trial of the installed
 * program, and returns false if the supervisor is gone. Then call supervisor_trial_result until the trial has ended. */
bool supervisor_trial_begin(void);
enum supervisor_trial supervisor_trial_result(void);

/* Runs in the serving process. Exits the process, and a new process then takes over. Call only while the device is idle.
 * Returns only if the supervisor is gone. */
void supervisor_restart(void);

/* Runs in the supervisor. Waits until the mount at this absolute path has ended, and returns the exit code.
 * Forwards SIGTERM, SIGINT and SIGHUP. Does not return if the program has to be restarted. */
int supervisor_wait(pid_t pid, const char *mountpoint);
