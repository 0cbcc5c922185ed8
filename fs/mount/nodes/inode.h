/* SPDX-License-Identifier: Apache-2.0
 *
 * The nodes that this mount knows: those that the kernel holds, and those in use here.
 *
 * A node has two faces, and the kernel sees each as an inode of its own: nodeid = ino << 1 | face.
 * The root of the mount, whatever its ino, is nodeid 1. The file face may have further nodeids (kinode.h).
 */
#ifndef QUORUMFS_INODE_H
#define QUORUMFS_INODE_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/stat.h>

#include "common/buffer.h"
#include "common/table.h"
#include "common/wire.h"
#include "fs/mount/base/handover.h"
#include "fs/mount/base/mount.h"
#include "fs/mount/nodes/kinode.h"

enum face {
    FACE_FILE = 0, /* and symlinks, fifos, sockets, devices */
    FACE_DIR = 1,
};

struct content;
struct fetch;
struct handle;
struct listing;
struct mapped;
struct owned;
struct publish;

/* Lives while a face is held by the kernel or `refs` is not zero. */
struct inode {
    uint64_t ino;
    UT_hash_handle hh;
    Wire__Attr attr; /* as committed, newest known; holds no pointers */
    char *name; /* under which it was last seen in attr.parent, NUL-terminated; NULL: unknown */
    struct handover_node *record;
    uint64_t *nlookup;       /* by face, in `record`: how often the kernel holds it */
    struct kinode kinode;    /* of slot 0, the first of the file face's */
    uint64_t named;          /* nodeid of the kinode that cached names lead to; 0: none */
    uint64_t written_nodeid; /* of the kinode that was last opened for writing, or truncated */
    bool writer_is_unnamed;  /* a name has led to another kinode while a writer had that one open */
    uint32_t refs;           /* handles, tasks, publishes, fetches */
    bool promised;           /* changes are pushed */
    bool gone;               /* removed from the tree */
    bool is_removed;         /* removed.c: its data may have to be copied */
    bool pages;              /* a kinode without a version may have pages */
    bool has_range_locks;    /* lock.c: programs of this host have asked for some */
    uint64_t
        moved_ms; /* moved.c: loop time of the last name that another host took away; 0: none */
    uint64_t visited_ms; /* loop time at which a worker last looked it up by its number; 0: never */
    uint64_t moved_mark; /* mount->change_count then */
    bool moves_often;    /* moved.c: another name was taken away shortly before that */
    uint64_t names_mark; /* mount->change_count at the last change of names in it */
    uint64_t names_number; /* names.c: under which its names are known; 0: none is */

    uint64_t missed_ms; /* prefetch.c: loop time of the last lookup in it that asked the replica */
    uint32_t misses;    /* in a row */
    bool is_prefetched;

    struct content *content; /* newest committed data known, or NULL (content.c) */
    uint32_t content_number; /* of its changes */
    struct inode *content_previous;
    struct inode *content_next;
    struct fetch *fetch;     /* the data is being read, or NULL (content.c) */
    struct handle *handles;  /* open files (handle.c) */
    struct publish *publish; /* unpublished changes, or NULL (publish.c) */
    struct mapped *mapped;   /* an open file can be mapped for writing; or NULL (mapped.c) */
    struct owned *owned;     /* it goes with somebody, or NULL (lifetime.c) */
    uint64_t moved_from;     /* replay_resync.c: ino of the directory that it has left; 0: none */
    uint64_t room; /* room.c: a length for which the quota above has room; of the pending patch */
    struct buffer xattrs;    /* ops_xattr.c: stored attributes, as they were */
    uint64_t xattrs_azxid;   /* with this attr.azxid; 0: not known */
    bool showed_capability;  /* the newest answer to the kernel had one */
    struct listing *listing; /* a page of the children, or NULL (listing.c) */
    uint32_t listings;       /* that the kernel has begun and not ended (listing.c) */
    uint32_t listing_ends;   /* replies with the last entry of a listing (listing_cookie) */
    uint64_t listings_ms;    /* until then it may take in parts of old ones; 0: it does not */
};

/* The name of the file in a directory that is the data of the directory. */
#define DATA_NAME ".znode-data"

/* The folder of the mount's own files in its root (own/own.h). Their nodeids have the highest bit set, which no
 * node of the tree has. */
#define OWN_NAME   ".quorumfs"
#define OWN_NODEID (1ull << 63)

static inline bool inode_is_own(uint64_t nodeid)
{
    return (nodeid & OWN_NODEID) != 0;
}

/* It is, or may come to be, shown as a directory. */
bool inode_may_be_dir(const Wire__Attr *attr);

/* The face under which a node is shown now. */
enum face inode_face(const Wire__Attr *attr);

/* Also its st_ino. */
uint64_t inode_nodeid(const struct mount *mount, uint64_t ino, enum face face);

/* NULL: not known. */
struct inode *inode_find(struct mount *mount, uint64_t ino);
struct inode *inode_of_nodeid(struct mount *mount, uint64_t nodeid, enum face *out_face);
/* The directory in which it was last seen; NULL for the root, or if that is not known. */
struct inode *inode_parent(struct mount *mount, const struct inode *inode);

/* Takes the attributes of an answer or event: the inode if it is known or `make` is set, else NULL
 * (or no memory). `grant` not 0: the answer's promise covers it; for a node that is not kept the
 * promise is given back. Older attributes than known ones change nothing. */
struct inode *inode_take(struct mount *mount, const Wire__Attr *attr, uint64_t grant, bool make);

/* A node that the kernel holds since an earlier program; its attributes are not known yet. NULL: no memory. */
struct inode *inode_adopt(struct mount *mount, struct handover_node *record);

/* A file that only this mount knew has become this node of the tree. The kernel goes on to know it by its old nodeid.
 * False: another inode is that node already; or no memory. */
bool inode_become(struct mount *mount, struct inode *inode, const Wire__Attr *attr);

void inode_ref(struct inode *inode);
void inode_unref(struct mount *mount, struct inode *inode); /* NULL is fine */

/* It has this name now, perhaps among others. Without memory the name is unknown. */
void inode_set_name(struct inode *inode, uint64_t parent, const void *name, size_t len);

/* It does not have this name any more. */
void inode_lose_name(struct inode *inode, uint64_t parent, const void *name, size_t len);

/* It is known to have this name in this directory. Of a file with several names one is known. */
bool inode_is_named(const struct inode *inode, uint64_t parent, const void *name, size_t name_len);

/* The kernel holds one more / `count` fewer of this nodeid, which is a directory's or that of a kinode. */
void inode_hold(struct inode *inode, uint64_t nodeid);
void inode_forget(struct mount *mount, uint64_t nodeid, uint64_t count);

bool inode_is_held(const struct inode *inode);

/* This face is the data of what is shown as a directory: the file DATA_NAME in it. Its mode and
 * owner are those of the directory, and cannot be set. */
bool inode_is_data(const struct inode *inode, enum face face);

/* S_IFDIR, S_IFREG, ... */
mode_t inode_type(const Wire__Attr *attr, enum face face);

/* How long the kernel may keep the attributes: not while there are unpublished changes. */
double inode_attr_timeout(const struct mount *mount, const struct inode *inode);

/* Frees all, at the end of the program. No file is open any more. */
void inode_free_all(struct mount *mount);

#endif
