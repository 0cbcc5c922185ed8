/* SPDX-License-Identifier: Apache-2.0
 *
 * Publishes everything that programs of this host have written, in all files and through mappings too,
 * before a lock is released. So the next owner of the lock sees those writes on any host.
 */
#pragma once

#include "fs/mount/base/process.h"
#include "fs/mount/kernel/order.h"
#include "fs/mount/nodes/inode.h"

struct unlock_flush_file;

/* The next step of a flush; unlock_flush.c describes the steps. */
enum unlock_flush_phase {
    PHASE_WRITES,
    PHASE_PAGES,
    PHASE_ALL,
    PHASE_DONE
};

/* Embedded by the caller; lives until `done` or unlock_flush_cancel. */
struct unlock_flush {
    void (*done)(struct unlock_flush *flush);
    struct mount *mount; /* this and the following are private; NULL: not waiting */
    struct process_family holder;
    enum unlock_flush_phase phase;
    bool runs;
    struct order_waiter pages;
    struct unlock_flush_file *files; /* the publishes being awaited */
};

/* Starts the flush. False: it has already finished, and `done` will not be called. */
bool unlock_flush_begin(struct unlock_flush *flush, struct mount *mount,
                        struct process_family holder);

/* Like unlock_flush_begin, but publishes nothing and waits only for this inode's patch in flight. */
bool unlock_flush_await_sent(struct unlock_flush *flush, struct mount *mount, struct inode *inode);
void unlock_flush_cancel(struct unlock_flush *flush);

/* Loop time of the last progress of the awaited publishes; 0: there are none. */
uint64_t unlock_flush_progress_ms(const struct unlock_flush *flush);
