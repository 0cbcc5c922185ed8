/* SPDX-License-Identifier: Apache-2.0
 *
 * Pauses processes, so that a job can wait for the fate of its session (docs/reference/locks.md, "Pausing jobs").
 *
 * SIGSTOP would not do: `fg` or systemd would continue the job, and its shell would take the stop for the end of the command.
 * So a child of the caller, the "tracer", holds each thread with ptrace(2). No parent sees that, and no signal but SIGKILL
 * ends it. The kernel kills the paused processes if the caller or the tracer dies.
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
#include <sys/types.h>

#include "common/base/array.h"

/* A round must fit into the buffer of a socket. Further processes stay PAUSE_PENDING. */
#define PAUSE_PROCESSES_MAX 16384u

/* The state of a job is the highest of its processes' states. */
enum pause_state {
    /* It does no work: it is paused, it has ended, or it is timeout(1), whose limit must hold in an outage too. */
    PAUSE_HOLDS,
    PAUSE_PENDING, /* no round has reached it yet, or it is held up in execve(2) */
    PAUSE_REFUSED, /* it cannot be traced, as under Yama or a debugger */
    PAUSE_SIGNALLED, /* it is paused, and TERM, INT or QUIT waits for it; the caller must kill the job */
};

struct pause_row {
    pid_t pid;
    enum pause_state state;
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
 * been collected or memory runs out. */
bool pause_ask(struct pause *pause, const pid_t *pids, size_t count);

/* Does all four steps for the descendants of `parent`, and returns their state. The tracer is left out, and so is `spared`,
 * which may be 0, with its descendants. */
enum pause_state pause_descendants(struct pause *pause, pid_t parent, pid_t spared);

/* Kills the processes of the last round, and ends the tracer. */
void pause_close(struct pause *pause);
