/* SPDX-License-Identifier: Apache-2.0
 *
 * Fetches all children of a directory when a program looks up many of them, as `ls -l` does. This takes one request per
 * page of names instead of one per name. READDIRPLUS is not enough: the kernel asks for attributes only with the first
 * page of a listing, and not at all while it has the listing cached.
 */
#pragma once

#include "fs/mount/nodes/inode.h"

/* Call when a lookup in this directory had to ask the replica and found the name. */
void prefetch_note_miss(struct mount *mount, struct inode *dir);

/* Creates mount->prefetch_timer. Fails with ERR_MEMORY. */
enum err prefetches_new(struct mount *mount);
/* Call after all calls to the replica have ended. */
void prefetches_end(struct mount *mount);
