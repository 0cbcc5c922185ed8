/* SPDX-License-Identifier: Apache-2.0
 *
 * Composes the host's reports from the agent's result, the health of the service and the edited files.
 *
 * A host counts as waiting until it has a result, also after a reload of its agent. The report says why if the agent is
 * trying again, as for a full disk, a TMPDIR that it cannot write or a shell that it cannot start, or if a command has run
 * for more than 10 s. Edits are looked for once in each `health_interval`.
 */
#pragma once

#include "fs/ctl/agent/context.h"
#include "fs/ctl/agent/reporter.h"
#include "fs/ctl/agent/service.h"

/* The caller sets `context` and prepares `reporter`, and zeroes the rest. */
struct status {
    struct context *context;
    struct reporter reporter;
    bool is_pinned;        /* at the last query */
    bool awaits_writer;    /* the last version had an open file, so no restart is under way */
    bool has_reported;     /* this process has reported since the path got its history */
    struct report refusal; /* only its output */
    struct report trouble; /* only the health and the edits, with their output */
    struct report sent;    /* the last report, without `trouble` */
};

/* Keeps the output for the reports of a refusal. */
void status_set_refusal(struct status *status, const struct buffer *output);

/* Keeps the health and the names of edited files for the next reports, and logs their changes. Returns true if the
 * ensemble needs a new report. */
bool status_set_trouble(struct status *status, const struct agent *agent,
                        const struct service *service, const struct buffer *edited);

/* The same for the host's values. */
bool status_set_values(struct status *status, const struct values_report *values);
bool status_set_closed_dir(struct status *status, const char *dir);

void status_send(struct status *status, const struct agent *agent);

/* Logs and reports why the host has no result for the new version yet. */
void status_send_waiting(struct status *status, const struct agent *agent, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Says that the last result is outdated. May be called during any action. */
void status_send_outdated(struct status *status);

/* Repeats the last report, with the present trouble. */
void status_send_again(struct status *status);
