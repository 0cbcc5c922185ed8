/* SPDX-License-Identifier: Apache-2.0
 *
 * A family is a program and all its descendants. This module makes sure that none of them survives.
 *
 * This process is a subreaper (PR_SET_CHILD_SUBREAPER): orphaned descendants become its children.
 * Killing the children repeatedly until none is left therefore ends the whole family, even
 * processes that have left the program's process group.
 */
#pragma once

#include <stdbool.h>

#include <sys/types.h>

#define FAMILY_GENERATIONS_MAX 32u /* of one walk through /proc */

struct family {
    pid_t program;     /* 0 before the program starts */
    bool shares_group; /* it is in the process group of this process; otherwise it leads one */
    /* This process had no children before family_begin, and the kernel can list the process's children. */
    bool has_all_children;
    bool ended; /* the program has ended; `status` is from waitpid */
    int status;
    int stopped;   /* signal that stopped the program since the last check, or 0 */
    bool is_empty; /* no process of the family is left */
    /* The running probe (runner.h), or 0. It is reaped here, but is no member: a stuck one must not hold up the next leader. */
    pid_t probe;
    int probe_code; /* the exit code of the last one */
};

/* Makes this process a subreaper. Call before the program is started. */
void family_begin(struct family *family);

/* The same for a program that stays in the group of this process. */
void family_begin_in_same_group(struct family *family);

/* Collects the status of all children that have ended or stopped. Call after each SIGCHLD. */
void family_reap(struct family *family);

/* Collects only the probe. Returns true if none is left. */
bool family_reap_probe(struct family *family);

/* For a process without a loop: waits a moment for SIGCHLD, which must be blocked, and calls family_reap. */
void family_pause(struct family *family);

/* Sends SIGTERM to the program's process group, or with `shares_group` to the program and its descendants. */
void family_terminate(const struct family *family);

/* Kills the program and its descendants with SIGKILL, and reaps them. If processes remain, call this again at the next
 * SIGCHLD. If `has_all_children` is false, only the program and a process group that it leads are killed. */
void family_kill(struct family *family);

/* The program's exit code, or 128 plus the number of the signal that killed it. */
int family_code(const struct family *family);
