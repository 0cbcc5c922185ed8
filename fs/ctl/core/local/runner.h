/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs a shell command so that its caller can end it with all that it has started:
 *
 *     quorumctl ---- runner ---- /bin/sh -c COMMAND ---- curl
 *
 * The runner is a process that adopts the command's orphans. A process group would not do, because timeout(1) and setsid(1)
 * leave it. And quorumctl could not tell those orphans from the workers of a program, or of an earlier command's daemon.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

#define RUNNER_ACTION_TERM_MS 2000u /* between SIGTERM and SIGKILL */
#define RUNNER_PROBE_TERM_MS  200u  /* the same; sudo can pass on only the first signal */

enum runner_kind {
    /* A command that may change the host, such as a reload. It goes on if quorumctl is killed, and a daemon that it has started
     * outlives its normal end. It shares the process group, the terminal and the inherited descriptors of quorumctl. */
    RUNNER_ACTION,
    /* A command that only looks. Nothing of it outlives its end, or that of quorumctl. It has a session of its own. */
    RUNNER_PROBE,
};

struct runner {
    enum runner_kind kind;
    const char *command;
    int outputs[2]; /* become its standard output and standard error */
    /* If not NULL, the new process calls this before it becomes the shell. On failure it returns false and sets errno. */
    bool (*enter)(void *arg);
    void *arg;
};

/* Returns the pid of a new runner, which the caller reaps, or -1 with errno. The runner exits with the command's status, as a shell
 * reports it. For an action, this waits until the shell has started. For a probe it never waits: a shell that cannot start gives a
 * line in the output, and CTL_NOT_RUN. */
pid_t runner_start(const struct runner *runner);

/* Makes a runner end the command with all its descendants. The runner exits once they are gone, which may be never. */
void runner_end(pid_t runner);

/* Adds output to a tail of *tail_len bytes, which keeps only the last tail_bytes. */
void runner_keep_tail(void *tail, size_t tail_bytes, size_t *tail_len, const void *bytes,
                      size_t len);
