/* SPDX-License-Identifier: Apache-2.0
 *
 * Moves the mount's caches from one copy of a mirror to the next.
 */
#pragma once

#include "fs/mount/mirror_copy/backlog.h"

/* Gives the mount the applied messages of the backlog. */
void copy_switch_deliver(struct mount *mount, struct backlog *backlog);

/* Brings mount->copy to the state of `next`, and the mount's caches too, by the applied events. */
void copy_switch_by_events(struct mount *mount, struct copy *next, struct backlog *backlog);

/* Makes `copy` the one that the mount shows, after events were missed. The backlog must have no applied changes.
 * Brings all inodes of that copy up to date, and starts to reclaim the promises for the others. `is_restored` is true if
 * the inos might have changed their meaning (changes_restored). The former copy then belongs to the caller. */
void copy_switch_by_comparing(struct mount *mount, struct copy *copy, struct backlog *backlog,
                              bool is_restored);

/* Call after changes_unreported. Does its work for the nodes of mount->copy, now or at the end of the current switch. */
void copy_switch_resync(struct mount *mount);

/* Frees mount->copy, so that the mount works without one. */
void copy_switch_off(struct mount *mount);
