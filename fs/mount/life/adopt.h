/* SPDX-License-Identifier: Apache-2.0
 *
 * Takes over the FUSE connection of a killed mount process, with the nodes that the kernel references and the files
 * that programs have open. Unpublished changes and locks are lost.
 *
 * A file with unpublished data gives EIO until it is opened again or emptied. A descriptor with a lock, of
 * O_TMPFILE, or of a file in `.quorumfs` always does. The calls and mapped pages of a process that was killed meanwhile
 * are refused. A change of a name, a create with O_EXCL, an append, or the creation or removal of an extended attribute
 * that was in progress is never repeated, and gives ETIMEDOUT.
 *
 * The supervisor mounts afresh if the new program needs other kernel features or has failed five times in a row, if the
 * mounted directory is gone from the tree, or if the ensemble was restored from older copies.
 */
#pragma once

#include "common/base/err.h"
#include "fs/mount/base/mount.h"

/* Before a reload, saves the state that is not in the handover all the time. */
void adopt_prepare(struct mount *mount);

/* Step 1: creates the inodes recorded in mount->handover and requests their state from the replica. The event loop
 * calls `done` later, with ERR_CLOSED if the connection to the replica was lost meanwhile. */
enum err adopt_nodes(struct mount *mount, void (*done)(void *arg, enum err err), void *arg);

/* Step 2, once the device exists: reopens the files and invalidates the kernel's caches. `has_crashed` is false after a
 * reload. */
void adopt_files(struct mount *mount, bool has_crashed);
