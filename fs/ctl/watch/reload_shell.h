/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs the commands of watch --exec with /bin/sh, and can keep the end of their output.
 */
#pragma once

#include "fs/ctl/core/ctl.h"

#define SHELL_TAIL_BYTES 4096u

/* Relays one output stream of the commands to the same stream of quorumctl. */
struct shell_relay {
    uv_poll_t poll; /* `data` is NULL while the relay is closed */
    int ends[2];    /* read and write end of the pipe */
    int to;
    size_t tail_len;
    uint8_t tail[SHELL_TAIL_BYTES]; /* the end of the last command's output */
};

/* The caller sets `loop` and zeroes the rest. The struct must not move. */
struct shell {
    uv_loop_t *loop;
    struct shell_relay relays[2];
};

/* Runs a command to completion, even if a signal asks quorumctl to stop meanwhile. Returns the exit status as a shell
 * does. If `captures` is set, the command's output is relayed through pipes. Otherwise the command inherits the output
 * streams of quorumctl. */
int shell_run(struct shell *shell, const char *command, bool captures);

/* Appends the end of the last command's standard output, then the end of its standard error. The real order between the
 * two streams is unknown. Standard error comes last because a long report keeps only the end of this text. */
void shell_tail(const struct shell *shell, struct buffer *out);

void shell_done(struct shell *shell);
