/* SPDX-License-Identifier: Apache-2.0
 *
 * "Settling" publishes everything that programs of this host have written, in all files and through mappings too,
 * before a lock is released. So the next owner of the lock sees those writes on any host.
 */
#ifndef QUORUMFS_SETTLE_H
#define QUORUMFS_SETTLE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "fs/mount/base/process.h"
#include "fs/mount/kernel/order.h"
#include "fs/mount/nodes/inode.h"

struct settle_part;

/* Embedded by the caller; lives until `done` or settle_cancel. */
struct settle {
    void (*done)(struct settle *settle);
    struct mount *mount; /* this and the following are private; NULL: not waiting */
    struct process_family holder;
    int stage;
    bool runs;
    struct order_waiter pages;
    struct settle_part *parts; /* publishes that it waits for */
};

/* Starts settling. False: it has already finished, and `done` will not be called. */
bool settle_begin(struct settle *settle, struct mount *mount, struct process_family holder);

/* Like settle_begin, but publishes nothing and waits only for this inode's patch under way. */
bool settle_await_sent(struct settle *settle, struct mount *mount, struct inode *inode);
void settle_cancel(struct settle *settle);

/* Loop time of the last progress of the awaited publishes; 0: there are none. */
uint64_t settle_progress_ms(const struct settle *settle);

#endif
