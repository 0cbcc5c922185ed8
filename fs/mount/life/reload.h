/* SPDX-License-Identifier: Apache-2.0
 *
 * Replaces the serving process with the installed program, as soon as nothing would be lost and that program has passed
 * its trial (trial.h). Event loop thread only.
 *
 * The reload waits for a moment without unpublished data, calls in progress, locks, ephemeral nodes, old versions,
 * undelivered events, and open files in `.quorumfs`. Beside a writer that never pauses for 0.1 s, it can wait until the
 * close. The mount keeps its session timeout, even if the new program has another default, because a running `quorumctl
 * lock` may rely on it.
 */
#pragma once

#include "fs/mount/base/mount.h"

/* Starts zeroed. */
struct reload {
    bool is_on_trial;         /* the supervisor is running a trial */
    uint64_t due_ms;          /* earliest time of the next trial */
    uint64_t pause_ms;        /* pause after the last failed trial */
    uint64_t passed_ms;       /* when the last trial has passed */
    uint64_t passed_until_ms; /* a passed trial counts until then */
    unsigned logged_reasons;  /* a bit for each reason to wait that the log has */
};

/* Makes the next trial start without a pause. Call when it has a better chance than the last one. */
void reload_hurry(struct reload *reload);

/* Call regularly while a reload is wanted. Exits the process when the time has come. Returns false if a reload is
 * impossible, because the supervisor is gone. */
bool reload_tick(struct reload *reload, struct mount *mount);
