/* SPDX-License-Identifier: Apache-2.0
 *
 * Replay: changes made elsewhere become the kernel's own events for the watchers of this host
 * (docs/filesystem.md, "Watching files"). A change that the kernel may have watchers for is queued
 * behind its invalidation; a worker process (replayer.h) does it again on the mount, and
 * ops_replay.c answers from the state that is committed already.
 *
 * Thread of the loop. Everything is fine with a mount without replay: then nothing happens.
 */
#ifndef QUORUMFS_REPLAY_H
#define QUORUMFS_REPLAY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "common/err.h"
#include "fs/mount/base/mount.h"
#include "fs/mount/nodes/inode.h"
#include "fs/mount/replay/replayer.h"

/* A name in a directory of the tree. */
struct replay_name {
    uint64_t parent; /* ino; REPLAY_NOWHERE: unknown */
    char name[NAME_BYTES_SHOWN + 1];
};

#define REPLAY_NOWHERE UINT64_MAX

/* What a worker is to do. The inodes are held until it is done. */
struct replay_op {
    struct replay_op *prev; /* in the queue, by commit order */
    struct replay_op *next;
    struct replay_what what;
    struct replay_name at;
    struct replay_name to; /* RENAME, EXCHANGE */
    struct inode *node;
    struct inode *other; /* RENAME: what was replaced, or NULL; EXCHANGE: the other node */
    /* A watch is on one kinode of a file. An operation reaches the one that the name leads to, and one more operation
     * follows for each other kinode. */
    uint64_t kinode;  /* the nodeid of such an other one; else 0 */
    uint64_t reached; /* the nodeids of `node` and `other` that the worker has used */
    uint64_t other_reached;
    uint64_t ticket; /* starts when these invalidations have taken effect */
    /* Not 0: the worker moves an empty directory of this number (own_folder) in the place of `node`, which the kernel
     * did not hold. While a directory that it knows is moved, whoever looks it up by the new name gets ESTALE. */
    uint64_t stand_in;
    const struct replay_order *order; /* as a worker has got it; NULL: it waits */
    unsigned failures;
    unsigned collisions;
    bool is_catch_up; /* for lost events; if it is lost too, no other follows */
    bool is_moved;    /* the kernel has done the rename */
    bool touched;     /* an operation of this host has changed the name since: it will fail */
};

/* Begins, with the control descriptor of replayer_start (owned from here on). ERR_MEMORY. */
enum err replay_open(struct mount *mount, int control);

/* The mount is there, as this device: workers may come. */
void replay_begin(struct mount *mount, dev_t device);

/* Drops what is queued, lets the processes go; `closed` comes from the loop. */
void replay_close(struct mount *mount, void (*closed)(void *arg), void *arg);

/* How the nodes of an event were before it, as far as they are known. */
struct replay_before {
    bool had_data; /* the node */
    enum face node;
    enum face parent;
    enum face to_parent;
};
struct replay_before replay_before(struct mount *mount, const Wire__Event *event);

/* An event that has been applied to the tables and handed to the kernel's invalidation. */
void replay_event(struct mount *mount, const Wire__Event *event,
                  const struct replay_before *before);

/* Promises are being reclaimed: the nodes that the kernel holds now are kept until that is over
 * (replay_reclaimed) and all that came of it is queued, so that what has changed is known by name. */
void replay_reclaiming(struct mount *mount);
void replay_reclaimed(struct mount *mount);

/* A node that is another than it was when changes were last pushed (or gone): `old` are its attributes
 * of then. */
void replay_resync(struct mount *mount, struct inode *node, const Wire__Attr *old);

/* The watchers of the kinode with this nodeid have heard of a change. Tells those of the file's other kinodes. */
void replay_on_other_kinodes(struct mount *mount, struct inode *file, enum replay_kind kind,
                             uint64_t nodeid);
/* The same for data that this host has published. */
void replay_published(struct mount *mount, struct inode *file);

/* True if a worker is about to open the file for writing, or has it open. */
bool replay_will_open(const struct mount *mount, const struct inode *file);

/* For ops_moved.c. True if a worker changes a name now, and does not need the lock of this directory (or NULL) for that. */
bool replay_works_beside(const struct mount *mount, const struct inode *dir);
/* No worker begins to change a name before this time (clock_monotonic_ms); 0 ends that. */
void replay_hold(struct mount *mount, uint64_t until_ms);

/* Invalidations have taken effect. */
void replay_progress(struct mount *mount);

/* An operation of this host has changed this name: what was to be replayed on it is dropped. */
void replay_touch(struct mount *mount, uint64_t parent, const char *name, size_t len);

/* The name waits for a replay: it must not be cached. */
bool replay_is_pending(const struct mount *mount, uint64_t parent, const char *name, size_t len);

/* The caller of the request that is handled now is one of the workers, or was. */
bool replay_is_worker(const struct mount *mount, pid_t pid);

/* This name was looked up in the mount's own folder: perhaps by a worker that tells who it is. */
void replay_greeted(const struct mount *mount, const char *name, pid_t pid);

/* What this worker does now, or NULL. */
struct replay_op *replay_op_of(const struct mount *mount, pid_t pid);

/* How the name was before the oldest replay that waits for it. False: none waits. *out_node: the node
 * then, shown with this face; NULL: there was none. */
bool replay_old_name(const struct mount *mount, uint64_t parent, const char *name,
                     struct inode **out_node, enum face *out_face);

/* The face of op->node that the operation is about. */
enum face replay_face(const struct replay_op *op);

/* In the mount's own folder a worker finds each node that the kernel holds by this name. False: it is another name. */
bool replay_parse_node_name(const char *name, uint64_t *out_nodeid);

struct replay_figures {
    uint64_t done;
    uint64_t dropped; /* events that nobody was told */
    size_t waiting;
};
struct replay_figures replay_figures(const struct mount *mount);

#endif
