/* SPDX-License-Identifier: Apache-2.0
 *
 * Delays replies until earlier invalidations are done. The kernel gets the result of an operation only after its caches
 * are invalidated for every change with a smaller zxid. Otherwise `mkdir lock && cat state` could read an old
 * `state`. No reply waits for the invalidation of a name (nodes/name_cache.h).
 *
 * An invalidation locks each page of a file, and first writes the page back to us if a mapping has changed it. During
 * some requests the kernel keeps pages locked, or delays their writeback, until it has our answer. Such an answer must
 * not wait for invalidations, because that would be an unkillable deadlock. This is what Linux 5.15 to 6.18 holds
 * during each request (its fs/fuse, and the callers in fs/ and mm/):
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
 *   WRITE of a page                  the page, or waits for its write      replica, only with -o sync
 *   WRITE, directly                  the node's lock                       replica, invalidations
 *   WRITE to .quorumfs/ctl           the node's lock; it has no pages      replica, invalidations
 *   RELEASE                          nothing; nobody waits for it          nothing
 *   STATFS, POLL                     nothing                               nothing
 *   FALLOCATE                        the node's lock                       nothing
 *   COPY_FILE_RANGE                  the lock of the target node           replica
 *
 * Changes of the data also wait for the invalidations of the file's other kernel inodes. That wait gives up if an
 * invalidation is blocked, so it cannot deadlock (ops_reply_when_shown).
 *
 * No thread waits for the lock of a node or directory while it has a page locked. A thread that needs both kinds of
 * lock takes the page lock last. tests/mount/mapped.py has calls for each row.
 */
#pragma once

#include "fs/mount/base/mount.h"
#include "fs/mount/kernel/inval.h"

/* mount->order. */
struct order {
    struct order_waiter *answers; /* replies to the kernel (order_await_answer), by ticket */
    struct order_waiter *waiters; /* other waiters (order_await), by ticket */
    uint64_t seen_ms;             /* last result of inval_running_ms */
    uint64_t stuck_for_ms;        /* seen_ms minus outages and stalls of this process */
    bool is_aborted;              /* the connection was aborted because of a stuck invalidation */
};

/* A wait for invalidations. The caller embeds this struct and must keep it alive until `done` is called or until
 * order_leave. */
struct order_waiter {
    struct order_waiter *prev;
    struct order_waiter *next;
    struct order_waiter **list; /* the list that contains the waiter; NULL if not waiting */
    uint64_t ticket;            /* number of the last invalidation to wait for (inval.h) */
    bool is_stuck;              /* set if `done` is called because an invalidation is stuck */
    bool
        is_local; /* the reply depends on no answer of a replica, so it need not wait for a reclaim */
    void (*done)(struct order_waiter *waiter);
};

/* Registers a waiter. The event loop calls waiter->done once all invalidations queued so far have taken effect. If
 * there is nothing to wait for, returns false and never calls waiter->done. */
bool order_await(struct mount *mount, struct order_waiter *waiter);

/* Like order_await, for a reply to the kernel. Returns false if the caller can reply now. A reply also waits while the
 * mount reclaims its promises after a reconnect, because the missed changes are not known yet. `at_once` skips the
 * wait. Set `at_once` if the kernel keeps pages locked until this reply arrives. */
bool order_await_answer(struct mount *mount, struct order_waiter *answer, bool at_once);

/* Cancels the wait. Does nothing if the waiter is not waiting. */
void order_leave(struct order_waiter *waiter);

/* Call when invalidations have finished, periodically while one is running, and after promises have been reclaimed.
 *
 * Also detects a stuck invalidation. An invalidation is stuck if it lasts longer than the slowest possible reply of
 * this mount. The waiting replies are then sent anyway, but lock requests get EIO. If the invalidation stays stuck, the
 * FUSE connection is aborted, so that no process waits forever. The supervisor then mounts again (supervisor.h). */
void order_progress(struct mount *mount);

/* Queues the invalidation of an inode's attributes, and also of its data unless `attr_only` is set. */
void order_inode(struct mount *mount, uint64_t nodeid, bool attr_only);

/* Like order_inode, for a file that has grown. Afterwards the kernel knows the new length. */
void order_extend(struct mount *mount, uint64_t nodeid, const struct growth *growth);
/* Invalidates the attributes synchronously. A request handler can safely call this function. */
void order_attr_now(struct mount *mount, uint64_t nodeid);

/* True if an invalidation of this inode is pending. The kernel might then still write back the inode's dirty pages. */
bool order_inode_waits(const struct mount *mount, uint64_t nodeid);

/* Call when the kernel no longer references this nodeid. Drops its invalidations. */
void order_forgotten(struct mount *mount, uint64_t nodeid);
