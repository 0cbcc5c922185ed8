/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides whether a FLUSH publishes. Pure.
 *
 * The kernel sends a FLUSH for each close of each copy of a descriptor. Shells close a copy before anything is
 * written, and `{ cat a; cat b; } > f` closes one after each cat, so publishing every time would show half files. A
 * file is complete when its opener closes it and no other writer of the descriptor still runs. A program that passes
 * the file to a child as output may close it before the child writes. The file is then complete when the last copy is
 * closed.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* The facts about one FLUSH of one open file. */
struct publish_question {
    bool written;         /* the file has unpublished writes; O_TRUNC alone does not count */
    bool closed;          /* the file has unpublished changes, and the last descriptor is closed */
    int32_t flusher;      /* tgid; 0: unknown (another pid namespace) */
    int32_t opener;       /* tgid; 0: unknown */
    bool opener_gone;     /* the opener has exited */
    bool flusher_wrote;   /* the flusher is among the writers */
    size_t writers_alive; /* processes other than the flusher that wrote and still run */
};

/* True: publish now, within the FLUSH. False: at RELEASE at the latest. */
bool publish_at_flush(const struct publish_question *question);
