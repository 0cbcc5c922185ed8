/* SPDX-License-Identifier: Apache-2.0
 *
 * The order of answers: what an operation with zxid Z returns is given to the kernel only when
 * every change with a smaller zxid is invisible in the kernel's caches. Else `mkdir lock && cat
 * state` reads an old `state`.
 *
 * An invalidation locks each page of a file, and writes it to us first if a mapping has changed it. So an
 * answer must not wait for invalidations while the kernel keeps pages locked, or holds their writes back,
 * until just this answer comes: both would wait for ever, unkillably. This is what Linux 5.15 to 6.18
 * holds during each request (its fs/fuse, and the callers in fs/ and mm/):
 *
 *   request                          the kernel holds                      the answer may wait for
 *   -------------------------------  ------------------------------------  -----------------------
 *   LOOKUP, READDIR, READDIRPLUS     the directory's lock, or nothing      replica, invalidations
 *   CREATE, MKNOD, MKDIR, SYMLINK    the directory's lock                  replica, invalidations
 *   UNLINK, RMDIR, RENAME, LINK      locks of directories and nodes        replica, invalidations
 *   OPEN, also with O_TRUNC          nothing                               replica, invalidations
 *   FLUSH                            nothing; its pages have been written  replica, invalidations
 *   FSYNC, FSYNCDIR, SETXATTR,
 *     REMOVEXATTR                    the node's lock                       replica, invalidations
 *   SETATTR without a length         the node's lock                       replica, invalidations
 *   SETATTR of a length              the node's lock, and all writes of
 *                                    its pages (FUSE_NOWRITE)              replica
 *   SETLK, SETLKW                    nothing                               replica, invalidations
 *   GETLK, GETXATTR, LISTXATTR       nothing                               replica
 *   GETATTR                          nothing; the node's lock in lseek(2)  replica, invalidations
 *   READ of pages                    the pages                             replica
 *   READ, directly                   nothing                               replica, invalidations
 *   READLINK                         the page of the target                replica
 *   WRITE of a page                  the page, or who waits for its write  replica, with -o sync alone
 *   WRITE, directly                  the node's lock                       replica, invalidations
 *   WRITE to .quorumfs/ctl           the node's lock; it has no pages      replica, invalidations
 *   RELEASE                          nothing; nobody waits for it          nothing
 *   STATFS, POLL                     nothing                               nothing
 *   FALLOCATE                        the node's lock                       nothing
 *   COPY_FILE_RANGE                  (not served: the kernel does it by READ and WRITE)
 *
 * Nobody who has a page locked waits for the lock of a node or directory: those who need both take the page
 * last. tests/mount/mapped.py has calls for each row.
 */
#ifndef QUORUMFS_ORDER_H
#define QUORUMFS_ORDER_H

#include "common/err.h"
#include "fs/mount/base/mount.h"

struct order;

enum err order_new(struct mount *mount); /* ERR_MEMORY */
void order_free(struct order *order);

/* Waits for invalidations. Embedded by the caller; lives until `done` or order_leave. */
struct order_waiter {
    struct order_waiter *prev;
    struct order_waiter *next;
    struct order_waiter **list; /* that it is in; NULL: it does not wait */
    uint64_t ticket;
    bool is_stuck; /* `done` comes because they take too long */
    void (*done)(struct order_waiter *waiter);
};

/* Calls waiter->done, from the loop, when all invalidations handed over until now have taken effect. False:
 * they have, and it will not be called. */
bool order_await(struct mount *mount, struct order_waiter *waiter);

/* The same for an answer to the kernel, which must not go while promises are being reclaimed, either: what they
 * miss is not known yet. `at_once`: the kernel keeps pages back until it has this answer. */
bool order_hold(struct mount *mount, struct order_waiter *answer, bool at_once);

/* Nothing for one that does not wait. */
void order_leave(struct order_waiter *waiter);

/* Some invalidations have finished, or one lasts, or promises have been reclaimed. One that lasts longer than
 * any answer of ours can take is stuck: then all held answers are given, locks with EIO; and if that does not
 * help, the connection with the kernel is cut, so that no process waits for ever (again.h: then it is mounted
 * again). */
void order_progress(struct mount *mount);

/* Makes every name that the kernel has cached ask once again. Takes no lock, may be called from
 * within an operation. */
void order_epoch(struct mount *mount);

/* The kernel caches no names from now on, as before Linux 6.16, and gets no epoch after this last one. */
void order_stop_caching_names(struct mount *mount);

/* A change of a name, of an inode's attributes, of an inode's data, to be pushed to the kernel. */
void order_name(struct mount *mount, uint64_t parent_nodeid, const void *name, size_t len);
void order_inode(struct mount *mount, uint64_t nodeid, bool attr_only);

/* The same for data whose last byte is known: afterwards the kernel knows that the file has at least so many bytes. */
void order_longer(struct mount *mount, uint64_t nodeid, uint64_t bytes, uint8_t last_byte);
/* Invalidates attributes before it returns. May be called within an operation. */
void order_attr_now(struct mount *mount, uint64_t nodeid);

/* The kernel has not taken in yet what it was told of this inode: its changed pages may still come. */
bool order_inode_waits(const struct mount *mount, uint64_t nodeid);

/* The kernel does not hold this nodeid any more. */
void order_forgotten(struct mount *mount, uint64_t nodeid);

#endif
