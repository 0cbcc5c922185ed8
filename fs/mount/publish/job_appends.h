/* SPDX-License-Identifier: Apache-2.0
 *
 * Remembers which appended bytes of a change come from jobs. A daemon and a job often share a log. A lost session must drop the
 * job's lines, but not the daemon's (locks/fence.h).
 */
#pragma once

#include <stdbool.h>
#include <sys/types.h>

#include "common/base/array.h"
#include "common/base/buffer.h"

struct job_span {
    size_t start;
    size_t end;
};

/* Starts zeroed. */
struct job_appends {
    ARRAY(struct job_span) spans; /* ascending, with gaps between them */
    size_t noted_len;             /* the bytes before this have been judged */
    bool is_unknown;              /* any of the bytes may come from a job */
    pid_t job_tid;                /* the last writer that was found to belong to a job */
};

void job_appends_done(struct job_appends *appends);

/* Records whether the bytes since the last call, up to the length `len`, come from a job. */
void job_appends_note(struct job_appends *appends, size_t len, bool is_of_job);

/* Removes the bytes of jobs from `bytes`. Returns false, and changes nothing, if no other bytes are known. */
bool job_appends_remove(struct job_appends *appends, struct buffer *bytes);
