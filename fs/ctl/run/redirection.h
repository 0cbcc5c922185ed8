/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells whether the caller of `quorumctl once` takes its standard output for the job's result.
 *
 * A host that skips a job prints nothing. So `once RECORD -- dump | gzip > f` gives f an empty dump on each
 * such host. Only the descriptors count, never the text of the line (docs/decisions.md, "A skipped job exits with 75").
 */
#pragma once

#include <sys/types.h>

enum redirection {
    REDIRECTION_NONE, /* also a log: `>>`, /dev/null, or wherever standard error goes too */
    REDIRECTION_FILE, /* `>` */
    REDIRECTION_PIPE, /* `|` */
};

/* `caller` is the process that has started quorumctl. A pipe is found only if /proc shows that process or the session's leader. */
enum redirection redirection_of_output(pid_t caller);
