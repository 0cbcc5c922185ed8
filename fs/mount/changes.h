/* SPDX-License-Identifier: Apache-2.0
 *
 * The changes of other clients arrive as events from the replica. This module applies these changes to the mount's
 * tables and to the kernel's caches.
 */
#pragma once

#include "fs/mount/base/mount.h"

/* Applies one event. Events arrive in commit order. */
void changes_event(struct mount *mount, const Wire__Event *event);

/* Reclaims the cache promises after the client has connected to a replica, which may be a different one than before. */
void changes_attached(struct mount *mount);

/* Records that the connection is lost and that the mount is missing events. */
void changes_detached(struct mount *mount);

/* Forgets the cached state, so that the mount fetches it again. Call before changes_attached if the ensemble was
 * restored from an older copy (client_status.restores). */
void changes_restored(struct mount *mount);
