/* SPDX-License-Identifier: Apache-2.0
 *
 * The threads that have been lent a name. The kernel starts a loan only when its borrower next runs, so the name cache must
 * know that moment.
 */
#pragma once

#include "fs/mount/nodes/loan.h"

#define LOAN_MS  1000u /* also the pause of readers if a name cannot be invalidated */
#define SLACK_MS 30u   /* the kernel counts in ticks of up to 10 ms, and rounds up */
#define TICK_MS  25u

/* Returns HANDOVER_BORROWERS_MAX if the thread is no borrower. Thread 0 finds a free record. */
size_t borrower_find(const struct mount *mount, pid_t tid);
/* Returns false if there is no room. */
bool borrower_add(struct mount *mount, struct loan *loan, pid_t tid);
/* The borrower has consumed its reply, so its loan has begun by now. */
void borrower_confirm(struct mount *mount, size_t i);
/* Asks /proc. A runnable thread counts once it has had enough CPU time since the first call. */
bool borrower_has_run(struct borrower *borrower, pid_t tid);
/* Looks at the borrowers of one loan, or with NULL at all that have had time for their next request. */
void borrower_look(struct mount *mount, const struct loan *loan);
