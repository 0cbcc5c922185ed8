/* SPDX-License-Identifier: Apache-2.0
 *
 * A cache from names to inos: a hit needs no request and no replica. The kernel caches names too, but only from Linux
 * 6.16 on, and it looks them all up again after each epoch (order.h).
 *
 * The promise on a directory covers its names, including missing ones. Code that learns of a change must forget the
 * name here. The cache holds at most NAMES_KNOWN_MAX names and evicts the oldest.
 */
#pragma once

#include "fs/mount/nodes/inode.h"

/* Stands for the ino of a name that does not exist. */
#define NAMES_NO_NODE UINT64_MAX

/* Caches the ino of a name in this directory. Does nothing without memory. */
void names_learn(struct mount *mount, struct inode *dir, const void *name, size_t len,
                 uint64_t ino);

/* Caches that the directory has no names. Until another host changes it, lookups of new names then need no request. */
void names_learn_empty(struct mount *mount, struct inode *dir);

/* False: the name is not cached. */
bool names_find(const struct mount *mount, const struct inode *dir, const void *name, size_t len,
                uint64_t *out_ino);

/* Forget one name, or all names of a directory. */
void names_forget(struct mount *mount, struct inode *dir, const void *name, size_t len);
void names_forget_all(struct inode *dir);

enum err names_new(struct mount *mount); /* ERR_MEMORY */
void names_free(struct names *names);
