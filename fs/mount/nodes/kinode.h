/* SPDX-License-Identifier: Apache-2.0
 *
 * Kinodes: the inodes that the kernel has for one file.
 *
 * The kernel keeps one length and one set of pages for each of its inodes. So programs that must see different contents
 * of a file use different kinodes, which all show the same st_ino. A kinode with readers keeps showing the content that
 * the readers opened. That content is the kinode's "version" (files/version.h). A kinode without a version shows the
 * file as it is now, and changes in place.
 *
 * The nodeid of a kinode is computed from the fields below, so every host and every later mount process understands it:
 *
 *     bit 63         62            61 .. 46   45 .. 1   0
 *     OWN_NODEID     temporary     slot       ino       face
 *
 * Most files only use slot 0. All other kinodes are "additional". An O_TMPFILE file has a temporary nodeid, which
 * becomes an additional kinode when the file gets a name. Temporary nodeids with the face of a directory belong to the
 * view of the past (view/view.h).
 */
#pragma once

#include <sys/types.h>

#include "fs/mount/base/handover.h"
#include "fs/mount/base/mount.h"

struct inode;

/* The kind of open(2) for which a program looks up a name, if that is known (tasks/retry.h). */
enum purpose {
    FOR_ANYTHING,
    FOR_READING,
    FOR_WRITING,
};

/*              first reader              file changes                new content is no extension
 *     NONE ------------------> CURRENT ----------------> UNCHECKED ------------------------------> OLD
 *                                 ^                        |   ^                                    |
 *                                 +--- new content extends +   +----------- file changes -----------+
 *
 * Every state leads to NONE when the last reader leaves. */
enum version_state {
    VERSION_NONE,      /* the kinode has no reader that keeps a version */
    VERSION_CURRENT,   /* the version is the newest content */
    VERSION_UNCHECKED, /* the file has changed, and has not been compared with the version yet */
    VERSION_OLD,       /* the version is no longer a prefix of the file */
};

struct version {
    enum version_state state;
    /* One reference, or NULL if the content was lost with the previous mount process. */
    struct content *content;
    /* The size that stat reports. After the file has grown, this stays below content->len as long as the kernel still
     * caches the old last page. */
    uint64_t bytes;
    int64_t mtime_ns;
    int64_t ctime_ns;
    /* The last thread that was found not to be an NFS server. Its next request skips that check (ops_read.c). */
    pid_t reader_tid;
};

struct kinode {
    struct kinode *next; /* next kinode of the same file, by ascending nodeid */
    uint64_t nodeid;
    struct handover_node *record; /* slot 0 shares the inode's record */
    uint32_t opens;
    uint32_t readers; /* number of opens that read the version */
    uint32_t pollers; /* the readers with O_NONBLOCK (files/version.h) */
    uint32_t writers;
    struct version version;
    /* Between the LOOKUP and the OPEN of one open(2), the kinode is reserved for the purpose of that open. Until
     * `reserved_until_ms`, it is not chosen for an open with another purpose. */
    enum purpose reserved_for;
    uint64_t reserved_until_ms;
    bool has_cached_attr; /* the kernel may have cached the attributes */
    bool is_outdated;     /* the kernel may have the length or pages of an earlier content */
    uint64_t contents;    /* counts the changes of version.content */
};

/* ---- nodeids ---- */

/* Returns a nodeid for a file without a name. Nodeids are never reused, not even by the next process. */
uint64_t kinode_temporary_nodeid(struct mount *mount);
bool kinode_is_temporary(uint64_t nodeid);
/* Returns the ino of the node that `nodeid` refers to. The nodeid must be one of the tree. */
uint64_t kinode_ino(const struct mount *mount, uint64_t nodeid);

/* ---- the kinodes of a file ---- */

/* Returns NULL if the file has no such kinode. */
struct kinode *kinode_find(struct inode *inode, uint64_t nodeid);
/* Finds or adds the kinode. Returns NULL if memory runs out. */
struct kinode *kinode_add(struct mount *mount, struct inode *inode, uint64_t nodeid);

/* True if a program can use the kinode for this purpose without disturbing other programs. */
bool kinode_suits(const struct mount *mount, const struct kinode *kinode, enum purpose purpose);
/* Returns a kinode that suits the purpose, creating one if necessary. Falls back to slot 0 if memory runs out. */
struct kinode *kinode_choose(struct mount *mount, struct inode *inode, enum purpose purpose);
/* Call before answering a lookup with this kinode. Returns false if the kernel must not cache the name. */
bool kinode_take_name(struct mount *mount, struct inode *inode, const struct kinode *kinode);
/* Makes the kernel look up the names of the file again, unless they already resolve to `kinode`. `kinode` may be
 * NULL. */
void kinode_drop_other_names(struct mount *mount, struct inode *inode, const struct kinode *kinode);

/* kinode_add_lookup raises the kernel's lookup count by one. kinode_forget lowers it by `count`, and may free the
 * kinode. */
void kinode_add_lookup(struct inode *inode, struct kinode *kinode);
void kinode_forget(struct mount *mount, struct inode *inode, struct kinode *kinode, uint64_t count);
bool kinode_has_lookups(const struct inode *inode, const struct kinode *kinode);
/* Frees the kinode if the kernel does not reference it and no program has it open. */
void kinode_free_if_unused(struct mount *mount, struct inode *inode, struct kinode *kinode);

/* True if the kinode has no version, or its version is the file's whole current content. */
bool kinode_is_current(const struct kinode *kinode);

/* ---- changes ---- */

/* Call when the data of the file has changed. Readers keep their versions, but new lookups get another kinode. */
void kinodes_outdate(struct mount *mount, struct inode *inode);
/* Like kinodes_outdate, but for an unpublished write made on this host. Also invalidates the kernel's cached attributes
 * before it returns, so that programs on this host see the write at once. */
void kinodes_note_write(struct mount *mount, struct inode *inode);

/* Invalidates the attributes of all kinodes. */
void kinodes_invalidate_attr(struct mount *mount, struct inode *inode);
/* Invalidates the attributes and pages of those kinodes that keep no version. */
void kinodes_invalidate_pages(struct mount *mount, struct inode *inode);
/* True if an invalidation of any kinode of the file is pending. */
bool kinodes_are_being_invalidated(const struct mount *mount, const struct inode *inode);

/* ---- the life of an inode ---- */

/* Frees the additional kinodes and the versions. */
void kinodes_done(struct mount *mount, struct inode *inode);

/* Call before an unnamed file becomes the node `ino`. The file's kinode becomes an additional kinode of that node.
 * Fails with ERR_MEMORY. */
enum err kinodes_renumber(struct mount *mount, struct inode *inode, uint64_t ino);

/* True if this record of the handover memory belongs to an additional kinode. kinode_record_ino returns the ino of that
 * kinode's file. */
bool kinode_is_record(const struct handover_node *record);
uint64_t kinode_record_ino(const struct handover_node *record);
/* Takes over an additional kinode from the previous process. Fails with ERR_MEMORY. */
enum err kinode_adopt(struct mount *mount, struct inode *inode, struct handover_node *record);
