/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds out whether a borrower has run: by its next request, or by what /proc says of its thread.
 */
#include "fs/mount/nodes/borrower.h"

#include "common/base/clock.h"
#include "fs/mount/base/process.h"

#define PROGRESS_TICKS 3u /* at least 10 ms of CPU time; consuming a reply takes microseconds */

size_t borrower_find(const struct mount *mount, pid_t tid)
{
    size_t i = 0;
    while (i < HANDOVER_BORROWERS_MAX && mount->handover->head->borrowers[i] != tid) {
        i++;
    }
    return i;
}

bool borrower_add(struct mount *mount, struct loan *loan, pid_t tid)
{
    size_t i = borrower_find(mount, 0);
    if (i == HANDOVER_BORROWERS_MAX || tid == 0) {
        return false;
    }
    mount->handover->head->borrowers[i] = tid;
    mount->name_cache->borrowers[i] =
        (struct borrower){.loan = loan, .since_ms = clock_monotonic_ms()};
    mount->name_cache->borrower_count++;
    loan->borrowers++;
    return true;
}

void borrower_confirm(struct mount *mount, size_t i)
{
    struct name_cache *cache = mount->name_cache;
    struct loan *loan = cache->borrowers[i].loan;
    mount->handover->head->lent_until_ms = clock_monotonic_ms() + LOAN_MS + SLACK_MS;
    mount->handover->head->borrowers[i] = 0;
    cache->borrowers[i].loan = NULL;
    cache->borrower_count--;
    if (loan == NULL || --loan->borrowers > 0 || !loan_is_active(loan)) {
        return;
    }
    loan->until_ms = mount->handover->head->lent_until_ms;
    if (loan->state == LOAN_LENT && loan->is_superseded) {
        loan_end(cache, loan);
    } else if (loan->state == LOAN_LENT) {
        loan_set_state(cache, loan, LOAN_LENT);
    }
}

bool borrower_has_run(struct borrower *borrower, pid_t tid)
{
    const struct thread_progress progress = process_progress(tid);
    switch (progress.state) {
    case THREAD_RESTS:
        return true;
    case THREAD_BLOCKED:
        /* It may wait for a directory's lock whose holder waits at a gate, so this needs a limit. */
        return clock_monotonic_ms() - borrower->since_ms >= LOAN_MS;
    case THREAD_UNKNOWN:
        return false;
    case THREAD_RUNNABLE:
        break;
    }
    if (borrower->enough_ticks == 0) {
        borrower->enough_ticks = progress.ticks + PROGRESS_TICKS;
    }
    return progress.ticks >= borrower->enough_ticks;
}

void borrower_look(struct mount *mount, const struct loan *loan)
{
    uint64_t now_ms = clock_monotonic_ms();
    for (size_t i = 0; i < HANDOVER_BORROWERS_MAX; i++) {
        struct borrower *borrower = &mount->name_cache->borrowers[i];
        pid_t tid = mount->handover->head->borrowers[i];
        bool is_due =
            loan != NULL ? borrower->loan == loan : now_ms - borrower->since_ms >= TICK_MS;
        if (tid != 0 && is_due && borrower_has_run(borrower, tid)) {
            borrower_confirm(mount, i);
        }
    }
}
