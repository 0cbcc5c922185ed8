/* SPDX-License-Identifier: Apache-2.0
 *
 * Applies the changes that other clients have made to this mount's tables and to the kernel's caches. The changes
 * arrive as events from the replica.
 */
#pragma once

#include "fs/mount/base/mount.h"

/* Applies one event. Events arrive in commit order. */
void changes_event(struct mount *mount, const Wire__Event *event);

/* Reclaims the cache promises after the client has connected to a replica, which may be a different one than before. */
void changes_attached(struct mount *mount);

/* Records that the connection is lost and that the mount is missing events. */
void changes_detached(struct mount *mount);

/* Forgets the cached state so that it is fetched again. Call before changes_attached when the ensemble has come back
 * with older data than this mount has seen (client_status.restores). */
void changes_restored(struct mount *mount);
