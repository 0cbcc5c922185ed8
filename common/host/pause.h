/* SPDX-License-Identifier: Apache-2.0
 *
 * Pauses processes, so that a job can wait for the fate of its session (docs/reference/locks.md, "Pausing jobs").
 *
 * SIGSTOP would not do: `fg` or systemd would continue the job, and its shell would take the stop for the end of the command.
 * So a child of the caller, the "tracer", holds each thread with ptrace(2). No parent sees that, and no signal but SIGKILL
 * ends it. A call that the pause cuts short is finished afterwards (pause_rest.h). The kernel kills the paused processes if the caller or the tracer dies.
 *
 * The caller works in rounds, and no call blocks:
 *
 *     pause_collect    takes the answer to the last round
 *     (the caller lists the processes of the job)
 *     pause_state_of   the job is paused if each of them is PAUSE_HOLDS; only then can none have forked unseen
 *     pause_ask        begins a round with that list; a process that is no longer listed goes on
 *
 * The rounds must go on during the pause, because only they notice a signal.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "common/base/array.h"

/* A round must fit into the buffer of a socket. Further processes stay PAUSE_PENDING. */
#define PAUSE_PROCESSES_MAX 16384u

/* The state of a job is the highest of its processes' states. */
enum pause_state {
    /* It does no work: it is paused, it has ended, or it is timeout(1), whose limit must hold in an outage too. */
    PAUSE_HOLDS,
    PAUSE_PENDING, /* no round has reached it yet, or it is held up in execve(2) */
    /* It cannot be traced, as under Yama or a debugger. Or the pause has cut a call that cannot be finished; then the process is killed
     * instead of going on. */
    PAUSE_REFUSED,
    /* It is paused, and TERM, INT or QUIT waits for it, which no process below a taker has sent. The caller must kill the job. */
    PAUSE_SIGNALLED,
};

/* The caller sets the first two fields. A process may have a row for each of its jobs. */
struct pause_row {
    pid_t pid;
    /* The process that has taken the job's lock. All others of the job count as below it, except for its ancestors. */
    pid_t taker;
    uint16_t
        inner_signals; /* pending signals from below a taker, as in /proc; their sender may have exited since */
    enum pause_state state : 8;
};

/* Ordered by pid. */
NAMED_ARRAY(pause_rows, struct pause_row);

/* Starts zeroed. */
struct pause {
    pid_t tracer; /* 0 if there is none; it lives until pause_close, and the caller collects it */
    int socket;   /* valid with a tracer; readable when a round has been answered */
    bool is_asking;
    struct pause_rows rows;
};

/* Takes the answer to the last round, if it has come. */
void pause_collect(struct pause *pause);

enum pause_state pause_state_of(const struct pause *pause, pid_t pid);

/* Begins a round, after which exactly these processes are paused. Returns false, and does nothing, if the last round has not
 * been collected. */
bool pause_ask(struct pause *pause, const struct pause_row *wanted, size_t count);

/* Does all four steps for the descendants of `parent`, which is their taker, and returns their state. The tracer is left out. */
enum pause_state pause_descendants(struct pause *pause, pid_t parent);

/* True if this process is a timeout(1) whose child the tracer of any caller holds. */
bool pause_is_timeout_of_paused(pid_t pid);

/* Kills the processes of the last round, and ends the tracer. */
void pause_close(struct pause *pause);
