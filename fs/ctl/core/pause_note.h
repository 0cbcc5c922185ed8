/* SPDX-License-Identifier: Apache-2.0
 *
 * Lets `quorumctl status` find a job that a keeper with a session of its own has paused. No mount knows of such a job.
 *
 * The note is the name of a descriptor of the keeper, which /proc shows. So it needs no directory, ends with its process, and
 * is hidden from other users.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#define KEEPER_NAME "quorum-keeper" /* of the process */

/* Starts zeroed. */
struct pause_note {
    bool is_shown;
    int fd;
};

/* Both do nothing if the note is in that state already. A long path loses its beginning. `servers` may be NULL. */
void pause_note_show(struct pause_note *note, const char *servers, const char *path);
void pause_note_hide(struct pause_note *note);

struct paused_job {
    pid_t pid; /* of the quorumctl that the user has started */
    uid_t uid;
    uint64_t seconds;
    const char *path; /* valid during the visit */
};

/* Visits the notes that the caller may see. Unless `servers` is NULL, only those of keepers with the same list count. */
void pause_notes_each(const char *servers, void (*visit)(void *arg, const struct paused_job *job),
                      void *arg);
