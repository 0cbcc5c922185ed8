/* SPDX-License-Identifier: Apache-2.0
 *
 * The nodes that this mount knows: those that the kernel references, and those in use here.
 *
 * A node has two faces: it can appear as a file and as a directory. The kernel sees each face as a separate inode:
 * nodeid = (ino << 1) + face. The root of the mount is nodeid 1, whatever its ino. The file face may have further
 * nodeids (kinode.h).
 */
#pragma once

#include <sys/stat.h>

#include "common/buffer.h"
#include "common/limits.h"
#include "common/table.h"
#include "common/wire.h"
#include "fs/mount/nodes/kinode.h"

enum face {
    FACE_FILE = 0, /* also symlinks, fifos, sockets and devices */
    FACE_DIR = 1,
};

/* Lives while a face is referenced by the kernel or `refs` is not zero. */
struct inode {
    uint64_t ino;
    UT_hash_handle hh;
    Wire__Attr attr; /* the newest committed attributes known; holds no pointers */
    char *name;      /* last known name in attr.parent, NUL-terminated; NULL: unknown */
    struct handover_node *record;
    uint64_t *nlookup;       /* the kernel's lookup count per face; points into `record` */
    struct kinode kinode;    /* slot 0, the head of the file face's kinodes */
    uint64_t named;          /* nodeid that the kernel's cached names lead to; 0: none */
    uint64_t written_nodeid; /* the kinode that was last opened for writing, or truncated */
    bool writer_is_unnamed;  /* a writer has a kinode open that the name no longer leads to */
    uint32_t refs;           /* held by handles, tasks, publishes and fetches */
    bool promised;           /* the replica reports changes of this node */
    bool gone;               /* removed from the tree */
    bool awaits_copy;        /* removed.c: the file is in mount->removed */
    bool pages;              /* a kinode without a version may have cached pages */
    bool has_range_locks;    /* lock.c: programs of this host have requested range locks */
    uint64_t moved_ms; /* moved.c: loop time when another host last removed a name; 0: never */
    /* loop time at which a replay worker last looked up the node by nodeid; 0: never */
    uint64_t visited_ms;
    uint64_t moved_mark;   /* mount->change_count at moved_ms */
    bool moves_often;      /* moved.c: another name was removed shortly before moved_ms */
    uint64_t names_mark;   /* mount->change_count at the last change of its entries */
    uint64_t names_number; /* names.c: key of its cached names; 0: none are cached */
    bool has_all_names;    /* names.c: a name that was never cached does not exist */

    uint64_t missed_ms; /* prefetch.c: loop time of the last cache miss in this directory */
    uint32_t misses;    /* prefetch.c: consecutive cache misses */
    bool is_prefetched;

    struct content *content; /* newest committed data known, or NULL (content.c) */
    uint32_t content_number; /* counts changes of `content` */
    struct inode *content_previous;
    struct inode *content_next;
    struct fetch *fetch;       /* the data is being read, or NULL (content.c) */
    struct handle *handles;    /* open files (handle.c) */
    struct publish *publish;   /* unpublished changes, or NULL (publish.c) */
    uint32_t mappable_handles; /* open files that can be mapped for writing (mapped.c) */
    struct mapped *mapped;     /* the pages of those files, or NULL (mapped.c) */
    struct owned *owned;       /* set if the node's lifetime is tied to an owner (lifetime.c) */
    uint64_t moved_from;       /* replay_resync.c: ino of the directory that it has left; 0: none */
    /* quota.c: the file may grow to this length without exceeding the quota of its directories */
    uint64_t quota_length;
    struct buffer xattrs;    /* ops_xattr.c: cache of the stored attributes */
    uint64_t xattrs_azxid;   /* attr.azxid of `xattrs`; 0: not cached */
    bool showed_capability;  /* the kernel has read a file capability and not removed it */
    struct listing *listing; /* a page of the children, or NULL (listing.c) */
    uint32_t listings;       /* listings that the kernel has in progress (listing.c) */
    uint32_t listing_ends;   /* replies with the last entry of a listing (listing_cookie) */
    /* until this time the kernel may cache parts of stale listings; 0: never */
    uint64_t listings_ms;
};

/* The name under which a directory's own data appears as a file in that directory. */
#define DATA_NAME ".znode-data"

/* The folder of the mount's own files in its root (own/own.h). Their nodeids have the highest bit set, which no
 * node of the tree has. */
#define OWN_NAME   ".quorumfs"
#define OWN_NODEID (1ull << 63)

static inline bool inode_is_own(uint64_t nodeid)
{
    return (nodeid & OWN_NODEID) != 0;
}

/* True if the node is shown as a directory, or may be later. */
bool inode_may_be_dir(const Wire__Attr *attr);

/* The face under which a node is shown now. */
enum face inode_face(const Wire__Attr *attr);

/* The nodeid, which is also the st_ino. */
uint64_t inode_nodeid(const struct mount *mount, uint64_t ino, enum face face);

/* NULL: not known. */
struct inode *inode_find(struct mount *mount, uint64_t ino);
struct inode *inode_of_nodeid(struct mount *mount, uint64_t nodeid, enum face *out_face);

/* Bounds a walk to the root. Cached parents can form a cycle while the mount has seen only some directory renames. */
#define INODE_DEPTH_MAX (PATH_BYTES_MAX / 2u)

/* The directory in which the node was last seen; NULL for the root, or if unknown. */
struct inode *inode_parent(struct mount *mount, const struct inode *inode);

/* Updates the inode from the attributes of an answer or event; attributes older than the known ones are ignored.
 * Returns the inode, or NULL if it is unknown and `make` is not set, or without memory. A nonzero `grant` means that
 * the answer's promise covers the node; if no inode is kept, the promise is released. */
struct inode *inode_take(struct mount *mount, const Wire__Attr *attr, uint64_t grant, bool make);

/* Creates the inode for a node that the kernel looked up through the previous mount process. Its attributes are not
 * known yet. NULL: no memory. */
struct inode *inode_adopt(struct mount *mount, struct handover_node *record);

/* Turns a file that only this mount knew into the tree node `attr`. The kernel keeps using the old nodeid. False: that
 * node already has an inode, or no memory. */
bool inode_become(struct mount *mount, struct inode *inode, const Wire__Attr *attr);

void inode_ref(struct inode *inode);
void inode_unref(struct mount *mount, struct inode *inode); /* NULL is fine */

/* Records a name of the node, which may have others. Without memory the name becomes unknown. */
void inode_set_name(struct inode *inode, uint64_t parent, const void *name, size_t len);

/* Records that the node has lost this name. */
void inode_lose_name(struct inode *inode, uint64_t parent, const void *name, size_t len);

/* True if this is the node's recorded name and directory. Only one name of a file with hard links is recorded. */
bool inode_is_named(const struct inode *inode, uint64_t parent, const void *name, size_t name_len);

/* Raise by one, or lower by `count`, the kernel's lookup count of a directory's or kinode's nodeid. */
void inode_add_lookup(struct inode *inode, uint64_t nodeid);
void inode_forget(struct mount *mount, uint64_t nodeid, uint64_t count);

bool inode_has_lookups(const struct inode *inode);

/* True if this face is the file DATA_NAME of a node shown as a directory. That file has the mode and owner of the
 * directory; they cannot be set. */
bool inode_is_data(const struct inode *inode, enum face face);

/* S_IFDIR, S_IFREG, ... */
mode_t inode_type(const Wire__Attr *attr, enum face face);

/* How long the kernel may cache the attributes. The result is 0 while there are unpublished changes. */
double inode_attr_timeout(const struct mount *mount, const struct inode *inode);

/* Frees all inodes at exit. No file may be open any more. */
void inode_free_all(struct mount *mount);
