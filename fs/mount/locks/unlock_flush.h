/* SPDX-License-Identifier: Apache-2.0
 *
 * Publishes this host's writes before a lock is released. This covers all programs and all files, and includes writes
 * through mappings. So the next owner of the lock sees those writes on any host.
 */
#pragma once

#include "fs/mount/base/process.h"
#include "fs/mount/kernel/order.h"
#include "fs/mount/nodes/inode.h"

struct unlock_flush_file;

/* The next step of a flush; unlock_flush.c describes the steps. */
enum unlock_flush_phase {
    PHASE_WRITES, /* nothing is published yet */
    PHASE_PAGES,  /* the data from write(2) is on its way; mappings may have dirty pages */
    PHASE_ALL,    /* the kernel has been told to write those pages back */
    PHASE_DONE,   /* no step is left; only publishes may still be awaited */
};

/* The caller embeds this struct. The struct must stay alive until `done` or unlock_flush_cancel is called. */
struct unlock_flush {
    void (*done)(struct unlock_flush *flush);
    bool is_for_name; /* the name that goes may be no lock, so a new content may be half written */
    bool is_for_exit; /* the holder exits normally, and is about to close its other files */
    /* This and the following fields are private. `mount` is NULL unless the flush is waiting. */
    struct mount *mount;
    struct process_family holder;
    enum unlock_flush_phase phase;
    bool runs;
    struct order_waiter pages;
    struct unlock_flush_file *files; /* the publishes being awaited */
};

/* A holder without relatives. Its flush leaves every new content unpublished. */
#define UNLOCK_FLUSH_NOBODY ((struct process_family){.tgid = -1})

/* Starts the flush. Returns false if the flush has finished at once; `done` is then not called. */
bool unlock_flush_begin(struct unlock_flush *flush, struct mount *mount,
                        struct process_family holder);

void unlock_flush_cancel(struct unlock_flush *flush);

/* Returns the loop time at which the awaited publishes last made progress, or 0 if the flush awaits none. */
uint64_t unlock_flush_progress_ms(const struct unlock_flush *flush);
