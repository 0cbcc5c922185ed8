/* SPDX-License-Identifier: Apache-2.0
 *
 * New files whose first content is still being written (docs/filesystem.md, "New files").
 *
 * A program that makes a file by open(2) takes its name at once, and writes afterwards. The tree marks such a file as
 * unfinished, and readers on other hosts wait for it. The first publish ends that. If there is none, the mount that made the
 * file finishes it: when the program locks or closes it, and after a second at the latest.
 */
#ifndef QUORUMFS_UNFINISHED_H
#define QUORUMFS_UNFINISHED_H

#include <stdbool.h>

#include "fs/mount/files/handle.h"

/* The open of this handle has made the file. */
void unfinished_made(struct mount *mount, struct handle *handle);
/* The program asks for a lock through it, or has closed it. */
void unfinished_locked(struct mount *mount, struct handle *handle);
void unfinished_closed(struct mount *mount, struct handle *handle);

/* True if another host is about to publish the first content of the file. */
bool unfinished_is_awaited(const struct mount *mount, const struct inode *inode);

enum err unfinished_new(struct mount *mount); /* ERR_MEMORY */
void unfinished_free(struct mount *mount);

#endif
