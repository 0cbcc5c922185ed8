/* SPDX-License-Identifier: Apache-2.0
 *
 * Notices that a program is working through a directory or a tree, by counting its cache misses and its uses of nodes.
 * It then marks what is worth fetching, by the rules of prefetch.h. prefetch_run.c sends the requests.
 */
#include "fs/mount/nodes/prefetch_internal.h"

#include <sys/param.h>
#include <unistd.h>

#include "fs/mount/nodes/content.h"

/* A directory with at most this many children is listed at the first miss. A larger one needs a miss for every
 * CHILDREN_PER_MISS children, each within MISS_MS of the previous one. The listing then costs at most about as much as
 * the misses did. */
#define SMALL_DIR_CHILDREN 256u
#define CHILDREN_PER_MISS  128u
#define MISS_MS            1000u

/* If only names that have changed are missing, a directory needs at least this many misses. Otherwise a replaced file
 * would make all hosts list its directory. */
#define CHANGED_MISSES_MIN 32u

/* A program that uses this many nodes of one kind below a directory is assumed to use the others too. */
#define USES_MIN 8u

/* Returns the kinds that are wanted in a tree: the listings, and the data and ACLs that programs read there. */
static unsigned tree_kinds_of(const struct prefetch *prefetch)
{
    return KIND_BIT(CHILD_DIR) | (prefetch->first[CHILD_XATTRS] != 0 ? KIND_BIT(CHILD_XATTRS) : 0) |
           (prefetch->uses[CHILD_FILE] >= USES_MIN ? KIND_BIT(CHILD_FILE) : 0) |
           (prefetch->uses[CHILD_LINK] >= USES_MIN ? KIND_BIT(CHILD_LINK) : 0);
}

/* Records that a program needs this child. Returns true if another child of this kind was needed before. */
static bool is_second(struct prefetch *prefetch, enum child_kind kind, const struct inode *child)
{
    if (prefetch->first[kind] == 0) {
        prefetch->first[kind] = child->ino;
    }
    return prefetch->first[kind] != child->ino;
}

static struct prefetch *parent_of(const struct prefetch *prefetch)
{
    struct mount *mount = prefetch->mount;
    return prefetch_of(mount, inode_parent(mount, prefetch->dir), prefetch->caller);
}

/* Rule 3. */
static void walk(struct prefetch *prefetch)
{
    if (prefetch->is_walked) {
        return;
    }
    struct prefetch *parent = parent_of(prefetch);
    if (parent != NULL && is_second(parent, CHILD_DIR, prefetch->dir) && parent->tree_kinds == 0) {
        if (!parent->is_listed) {
            prefetch_want_listing(parent);
        }
        prefetch_want(parent, 0, tree_kinds_of(parent));
    }
    if (parent != NULL) {
        prefetch_want(prefetch, 0, parent->tree_kinds);
    }
    prefetch_set_walked(prefetch);
    /* The tree must remember how far it has been fetched for as long as the walk lasts. */
    for (unsigned steps = 0; parent != NULL && parent->tree_kinds != 0 && steps < INODE_DEPTH_MAX;
         steps++) {
        prefetch_renew(parent);
        parent = parent_of(parent);
    }
}

/* Rule 1. */
static void count_miss(struct prefetch *prefetch, bool has_changed)
{
    uint64_t now_ms = uv_now(prefetch->mount->loop);
    uint64_t children = prefetch->dir->attr.children;
    uint64_t misses_min = children > SMALL_DIR_CHILDREN ? children / CHILDREN_PER_MISS : 1;
    if (has_changed || prefetch->is_listed) {
        misses_min = MAX(misses_min, CHANGED_MISSES_MIN);
    }
    if (now_ms - prefetch->missed_ms < MISS_MS) {
        prefetch_renew(prefetch);
    } else {
        prefetch->misses = 0;
    }
    prefetch->missed_ms = now_ms;
    if (++prefetch->misses == USES_MIN && children > SMALL_DIR_CHILDREN) {
        walk(prefetch);
    }
    if (prefetch->misses >= misses_min) {
        prefetch->misses = 0;
        prefetch_want_listing(prefetch);
    }
}

/* Counts the first use of a node in all directories above it. */
static void count_use(struct prefetch *prefetch, enum child_kind kind)
{
    for (unsigned steps = 0; prefetch != NULL && steps < INODE_DEPTH_MAX; steps++) {
        if (++prefetch->uses[kind] == USES_MIN) {
            walk(prefetch);
            prefetch_want(prefetch, 0, prefetch->tree_kinds != 0 ? tree_kinds_of(prefetch) : 0);
        }
        prefetch = parent_of(prefetch);
    }
}

void prefetch_note_miss(struct mount *mount, struct inode *dir, struct caller *caller,
                        bool has_changed)
{
    struct prefetch *prefetch = prefetch_of(mount, dir, caller);
    if (prefetch != NULL) {
        count_miss(prefetch, has_changed);
    }
}

void prefetch_note_found(struct mount *mount, struct inode *dir, const struct inode *child,
                         struct caller *caller)
{
    /* Directories do not count, because a single path can lead through many. */
    if (dir->ahead.prefetch != NULL && !inode_has_lookups(child) &&
        inode_face(&child->attr) == FACE_FILE) {
        count_use(prefetch_of(mount, dir, caller), CHILD_DIR);
    }
}

void prefetch_note_listing(struct mount *mount, struct inode *dir, struct caller *caller)
{
    struct prefetch *prefetch = prefetch_of(mount, dir, caller);
    if (prefetch != NULL) {
        walk(prefetch);
    }
}

void prefetch_note_open(struct mount *mount, struct inode *inode, struct caller *caller, bool reads)
{
    bool is_ahead = inode->ahead.unread_bytes != 0;
    if (is_ahead && inode->publish == NULL && !caller_may(caller, &inode->attr, R_OK)) {
        content_drop(mount, inode);
    }
    prefetch_set_read(mount, inode);
    inode->is_wanted = true;
    bool is_miss = !is_ahead && inode->attr.data_bytes > 0 && content_current(inode) == NULL;
    if (!reads || (!is_ahead && !is_miss)) {
        return;
    }
    struct prefetch *prefetch = prefetch_of(mount, inode_parent(mount, inode), caller);
    enum child_kind kind = prefetch_data_kind(inode);
    /* One file that is fetched again and again says nothing about the others. */
    if (prefetch == NULL || prefetch->first[kind] == inode->ino) {
        return;
    }
    if (is_ahead) {
        prefetch_renew(prefetch);
    } else if (is_second(prefetch, kind, inode)) { /* Rule 2. */
        count_miss(prefetch, false /* has_changed */);
        prefetch_want(prefetch, KIND_BIT(kind), 0);
    }
    count_use(prefetch, kind);
}

void prefetch_note_xattrs(struct mount *mount, const struct inode *inode)
{
    if (mount->names_callers) {
        return; /* The answer for one user cannot be cached for all. */
    }
    struct prefetch *prefetch = prefetch_of(mount, inode_parent(mount, inode), NULL);
    if (prefetch != NULL && is_second(prefetch, CHILD_XATTRS, inode)) { /* Rule 2. */
        prefetch_want(prefetch, KIND_BIT(CHILD_XATTRS), 0);
    }
}

bool prefetch_may_serve(const struct inode *dir, const struct caller *caller, int access)
{
    return !dir->names.has_listed || caller_may(caller, &dir->attr, access);
}
