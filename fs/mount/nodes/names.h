/* SPDX-License-Identifier: Apache-2.0
 *
 * Caches the mapping from names to inos, so that a lookup needs no request to a replica. The kernel caches no names
 * (docs/internals/mount.md, "The name cache"), so it asks for each component of each path, unless
 * name_cache.h lends it one.
 *
 * The replica's promise to report changes of a directory covers all its names, including names that do not exist. Code
 * that learns of a change must remove the name from this cache. The cache holds a name for each cached node, and at
 * most NAMES_KNOWN_MAX more.
 */
#pragma once

#include "fs/mount/nodes/inode.h"

/* Stands for the ino of a name that does not exist. */
#define NAMES_NO_NODE UINT64_MAX

/* Caches the ino of a name in this directory. Does nothing if memory runs out. */
void names_learn(struct mount *mount, struct inode *dir, const void *name, size_t len,
                 uint64_t ino);

/* Caches the fact that this host has removed the name. */
void names_learn_removed(struct mount *mount, struct inode *dir, const void *name, size_t len);

/* Caches the fact that the directory is empty. Lookups of new names then need no request. */
void names_learn_empty(struct mount *mount, struct inode *dir);

/* These functions cache the names of a listing. Call names_end_listing only if the directory has not changed since the
 * first page, if dir->names.number is still the result of names_begin_listing, and if names_learn_listed has returned
 * true for all names. Lookups of other names then need no request, but only if dir->names.was_listed is set. Reading
 * ahead must not make a program miss a new file that it has been told about. */
uint64_t names_begin_listing(struct mount *mount, struct inode *dir);
bool names_learn_listed(struct mount *mount, struct inode *dir, const void *name, size_t len,
                        uint64_t ino);
void names_end_listing(struct inode *dir);

/* Looks up a name in the cache. Returns false if the name is not cached. */
bool names_find(const struct mount *mount, const struct inode *dir, const void *name, size_t len,
                uint64_t *out_ino);

/* True if a complete listing of the directory lacks the name. */
bool names_is_unlisted(const struct mount *mount, const struct inode *dir, const void *name,
                       size_t len);

/* True if the name has changed since all names of the directory were known. */
bool names_has_changed(const struct mount *mount, const struct inode *dir, const void *name,
                       size_t len);

/* Records that another host has removed the name. names_may_have_had is true for such names, and for some others. */
void names_note_removed(struct inode *dir, const void *name, size_t len);
bool names_may_have_had(const struct inode *dir, const void *name, size_t len);

/* names_forget removes one name from the cache. names_forget_all removes all names of a directory. */
void names_forget(struct mount *mount, struct inode *dir, const void *name, size_t len);
void names_forget_all(struct inode *dir);

/* mount->names. */
struct names {
    struct known_name *table;
    uint64_t numbers; /* the last names.number assigned */
    /* The highest names.number among the evicted names. A directory with this number or a lower one may have lost a
     * name, so its has_all_names cannot be trusted. */
    uint64_t evicted;
};

void names_done(struct names *names);
