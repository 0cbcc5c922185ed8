/* SPDX-License-Identifier: Apache-2.0
 *
 * Caches the mapping from names to inos, so that a lookup needs no request to a replica. The kernel caches names too,
 * but only from Linux 6.16 on, and it looks them all up again after each new epoch (order.h).
 *
 * The replica's promise to report changes of a directory covers all its names, including names that do not exist. Code
 * that learns of a change must remove the name from this cache. The cache holds at most NAMES_KNOWN_MAX names and
 * evicts the oldest.
 */
#pragma once

#include "fs/mount/nodes/inode.h"

/* Stands for the ino of a name that does not exist. */
#define NAMES_NO_NODE UINT64_MAX

/* Caches the ino of a name in this directory. Does nothing if memory runs out. */
void names_learn(struct mount *mount, struct inode *dir, const void *name, size_t len,
                 uint64_t ino);

/* Caches the fact that the directory is empty. Until another host changes the directory, lookups of new names need no
 * request. */
void names_learn_empty(struct mount *mount, struct inode *dir);

/* Looks up a name in the cache. Returns false if the name is not cached. */
bool names_find(const struct mount *mount, const struct inode *dir, const void *name, size_t len,
                uint64_t *out_ino);

/* names_forget removes one name from the cache. names_forget_all removes all names of a directory. */
void names_forget(struct mount *mount, struct inode *dir, const void *name, size_t len);
void names_forget_all(struct inode *dir);

enum err names_new(struct mount *mount); /* Fails with ERR_MEMORY. */
void names_free(struct names *names);
