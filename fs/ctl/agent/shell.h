/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs the commands of watch --exec with /bin/sh, and can keep the end of their output.
 */
#pragma once

#include "fs/ctl/agent/template/mask.h"
#include "fs/ctl/core/ctl.h"

#define SHELL_TAIL_BYTES 4096u
#define SHELL_LONG_MS    10000u /* a command that runs longer is worth a report */
#define SHELL_NOT_RUN    (-1)   /* the host could not start the shell */
#define SHELL_CANCELED   (-2)   /* see is_obsolete */
#define SHELL_TIMED_OUT  124    /* as for timeout(1) */

/* Relays one output stream of the commands to the same stream of quorumctl. */
struct shell_relay {
    uv_poll_t poll;             /* `data` is NULL while the relay is closed */
    int ends[2];                /* read and write end of the pipe */
    int to;                     /* -1: nowhere */
    const struct omap *secrets; /* shell.secrets of the last command */
    struct mask mask;
    size_t tail_len;
    uint8_t tail[SHELL_TAIL_BYTES]; /* the end of the last command's output */
};

/* The caller sets the fields up to hook_arg and zeroes the rest. The struct must not move. */
struct shell {
    struct ctl *ctl;
    uint64_t timeout_ms;          /* 0: none */
    void (*runs_long)(void *arg); /* called once for a command, after SHELL_LONG_MS; may be NULL */
    void *arg;
    bool is_quiet;              /* captured output is not relayed */
    const struct omap *secrets; /* if not NULL, captured output shows these as *** */
    /* If not NULL, the new process calls this before it becomes the shell. On failure it returns false and sets errno. */
    bool (*enter)(void *arg);
    /* If not NULL, this is asked a few times a second. The command is killed once it returns true. It may run the loop. */
    bool (*is_obsolete)(void *arg);
    void *hook_arg;     /* for these two */
    int start_errno;    /* the cause of SHELL_NOT_RUN */
    bool has_timed_out; /* the last command was ended because of timeout_ms */
    struct shell_relay relays[2];
};

/* Runs a command, and returns the exit status as a shell does, or one of the three above. Ends the command with its
 * descendants after the timeout, or a few seconds after a signal has asked quorumctl to stop.
 * If `captures` is set, the command's output is relayed through pipes. Otherwise the command inherits the output
 * streams of quorumctl. */
int shell_run(struct shell *shell, const char *command, bool captures);

/* Appends the end of the last command's standard output, then the end of its standard error. The real order between the
 * two streams is unknown. Standard error comes last because a long report keeps only the end of this text. */
void shell_tail(const struct shell *shell, struct buffer *out);

void shell_done(struct shell *shell);

/* Closes a handle whose `data` is not NULL, and waits for that. */
void shell_close_handle(uv_handle_t *handle);
