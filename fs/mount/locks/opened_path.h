/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds out whether the path of an open(2) was still current. An open for reading does not ask the ensemble, so it can
 * get a file that another host has already replaced or moved. A lock on that file would exclude nobody.
 *
 * A read barrier after the open shows every move that preceded the open. If the mount has seen no move by then, the
 * path was current, and later moves do not matter. If it has seen one, it cannot know which came first.
 *
 * An event with a later date than the open does the work of that barrier, because events come in the order of their
 * dates. So a move just after an open does not count against it.
 *
 * If the host's clock is 2 s off, the mount can miss the move, and grant the lock. A shared lock on a file that is not
 * empty is granted without this check, so SQLite's readers work while another host replaces the database.
 */
#pragma once

#include "fs/mount/tasks/task.h"

/* Sets handle->path for a new open file. If the file stays open, a barrier in the background soon settles the path. */
void opened_path_begin(struct mount *mount, struct handle *handle, struct path_age age);

/* Settles a path that is PATH_UNCHECKED. Call after a barrier that began after the open, and only if the mount knows
 * all changes that it has missed. */
void opened_path_settle(struct mount *mount, struct handle *handle);

/* Call for each event, before it is applied. Settles the paths of the files that were opened before its date. */
void opened_paths_note_event(struct mount *mount, const Wire__Event *event);

/* mount->opened_paths. */
struct opened_paths {
    struct timer timer;
    uint64_t barrier_ms; /* loop time at which the barrier in flight was sent, or 0 */
};
