/* SPDX-License-Identifier: Apache-2.0
 *
 * Maps the table of jobs. Only the pages of slots that have been used take memory.
 */
#include "fs/mount/locks/job_table.h"

#include <sys/eventfd.h>
#include <sys/mman.h>
#include <unistd.h>

_Static_assert(sizeof(struct slot_status) == sizeof(long long) && ATOMIC_LLONG_LOCK_FREE == 2,
               "a lock for atomic variables would not work between processes");

struct job_table *job_table_new(void)
{
    struct job_table *table = mmap(NULL, sizeof *table, PROT_READ | PROT_WRITE,
                                   MAP_SHARED | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    if (table == MAP_FAILED) {
        return NULL;
    }
    table->supervisor = getpid();
    table->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    table->answer_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (table->wake_fd < 0 || table->answer_fd < 0) {
        job_table_free(table);
        return NULL;
    }
    return table;
}

void job_table_free(struct job_table *table)
{
    if (table->wake_fd >= 0) {
        (void)close(table->wake_fd);
    }
    if (table->answer_fd >= 0) {
        (void)close(table->answer_fd);
    }
    (void)munmap(table, sizeof *table);
}

bool job_table_is_held(const struct job_slot *slot)
{
    const struct slot_status status = slot->status;
    return status.state != SLOT_FREE && !slot->is_abandoned;
}

bool job_table_move(struct job_slot *slot, struct slot_status from, enum slot_state to)
{
    const struct slot_status next = {.serial = from.serial, .state = to};
    return atomic_compare_exchange_strong(&slot->status, &from, next);
}
