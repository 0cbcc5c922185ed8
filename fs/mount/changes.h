/* SPDX-License-Identifier: Apache-2.0
 *
 * Applies changes made elsewhere, from the event stream, to this mount's tables and the kernel's caches.
 */
#pragma once

#include "fs/mount/base/mount.h"

/* Applies one event. Events arrive in commit order. */
void changes_event(struct mount *mount, const Wire__Event *event);

/* Reclaims the promises after the client has attached to a replica, perhaps a different one. */
void changes_attached(struct mount *mount);

/* Records that the connection is lost, so that events are being missed. */
void changes_detached(struct mount *mount);

/* Forgets the cached state so that it is fetched again. Call before changes_attached when the ensemble has come back
 * with older data than this mount has seen (client_status.restores). */
void changes_restored(struct mount *mount);
