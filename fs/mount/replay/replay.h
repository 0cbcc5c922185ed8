/* SPDX-License-Identifier: Apache-2.0
 *
 * Replay turns changes made on other hosts into kernel events for the watchers on this host
 * (docs/filesystem.md, "Watching files"). If a change may have watchers, its replay is queued and runs after the
 * kernel's caches are invalidated. A worker process (replayer.h) repeats the change on the mount, and ops_replay.c
 * answers from the state that is already committed.
 *
 * A node's "face" is how the kernel sees it: as a file or as a directory. The kernel references a node while its
 * lookup count is above zero.
 *
 * Event loop thread only. On a mount without replay the functions do nothing.
 */
#pragma once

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

/* An operation for a worker. It holds references to its inodes until it is done. */
struct replay_op {
    struct replay_op *prev; /* in the queue, by commit order */
    struct replay_op *next;
    struct replay_what what;
    struct replay_name at;
    struct replay_name to; /* RENAME, EXCHANGE */
    struct inode *node;
    struct inode *other; /* RENAME: the replaced node, or NULL; EXCHANGE: the other node */
    /* A watch is attached to one kinode of a file. The first operation reaches only the kinode that the name resolves
     * to. Each other kinode gets a follow-up operation. */
    uint64_t kinode;      /* the target nodeid of such a follow-up; else 0 */
    uint64_t used_nodeid; /* the nodeids of `node` and `other` that the worker has used */
    uint64_t other_used_nodeid;
    uint64_t ticket; /* the operation waits for the invalidations up to this number */
    /* If not 0, the kernel did not reference `node`, and the worker moves an empty directory with this number
     * (own_folder) instead. Moving the real directory would make the kernel reference it, and lookups of its new name
     * would get ESTALE during the move. */
    uint64_t stand_in;
    const struct replay_order *order; /* as sent to a worker; NULL: not started */
    unsigned failures;
    unsigned collisions;
    bool is_catch_up;  /* makes up for lost events, and is not made up for if it is lost too */
    bool is_moved;     /* the kernel has done the rename */
    bool changed_here; /* this host has changed the name since: the replay will fail */
};

/* Starts replay. Takes ownership of the control descriptor from replayer_start. ERR_MEMORY. */
enum err replay_open(struct mount *mount, int control);

/* Reports that the mount exists with this device number, so workers may start. */
void replay_begin(struct mount *mount, dev_t device);

/* Drops the queue and releases the worker processes. The loop calls `closed`. */
void replay_close(struct mount *mount, void (*closed)(void *arg), void *arg);

/* The state of an event's nodes before the event, as far as known. */
struct replay_before {
    bool had_data; /* the node had data */
    enum face node;
    enum face parent;
    enum face to_parent;
};
struct replay_before replay_before(struct mount *mount, const Wire__Event *event);

/* Queues the replay of an event. Call after updating the tables and queueing the kernel invalidations. */
void replay_event(struct mount *mount, const Wire__Event *event,
                  const struct replay_before *before);

/* Call when the mount starts and ends reclaiming its promises after a reconnect. All inodes are kept in memory
 * meanwhile, and until the resulting replays are queued, so that the old names of changed nodes stay known. */
void replay_reclaiming(struct mount *mount);
void replay_reclaimed(struct mount *mount);

/* Replays the difference for a node that changed or was removed while no changes were pushed. `old` has its
 * attributes from before. */
void replay_resync(struct mount *mount, struct inode *node, const Wire__Attr *old);

/* Repeats a change for the file's other kinodes; the watchers of kinode `nodeid` have seen it already. */
void replay_on_other_kinodes(struct mount *mount, struct inode *file, enum replay_kind kind,
                             uint64_t nodeid);
/* Like replay_on_other_kinodes, for data that this host has published. */
void replay_published(struct mount *mount, struct inode *file);

/* True if the node is a directory whose move may be queued or running. May also be true during another replay on its
 * name. */
bool replay_will_move(const struct mount *mount, const struct inode *dir);

/* True if a worker is about to open the file for writing, or has it open. */
bool replay_will_open(const struct mount *mount, const struct inode *file);

/* True if a worker may hold kernel locks for a change of names, and can finish without the lock of `dir`. A request
 * that holds the lock of `dir` can then wait for the worker. `dir` may be NULL. */
bool replay_holds_other_lock(const struct mount *mount, const struct inode *dir);
/* Keeps workers from starting name changes before this time (clock_monotonic_ms); 0 ends the pause. */
void replay_pause(struct mount *mount, uint64_t until_ms);

/* Call when invalidations have taken effect. Starts the operations that waited for them. */
void replay_progress(struct mount *mount);

/* Drops the pending replays on a name that this host has just changed. */
void replay_touch(struct mount *mount, uint64_t parent, const char *name, size_t len);

/* True if a replay is pending on the name, which must then not be cached. */
bool replay_is_pending(const struct mount *mount, uint64_t parent, const char *name, size_t len);

/* True if `pid`, the caller of the current request, is a worker or an abandoned worker. */
bool replay_is_worker(const struct mount *mount, pid_t pid);

/* Call for a lookup in the mount's own folder: it may be the greeting by which a worker identifies itself. */
void replay_greeted(const struct mount *mount, const char *name, pid_t pid);

/* Returns the current operation of this worker, or NULL. */
struct replay_op *replay_op_of(const struct mount *mount, pid_t pid);

/* Finds the node that had the name before its oldest pending replay. False: no replay is pending. *out_node is the
 * node at that time, or NULL if there was none; *out_face is its face. */
bool replay_old_name(const struct mount *mount, uint64_t parent, const char *name,
                     struct inode **out_node, enum face *out_face);

/* The face of op->node that the operation is about. */
enum face replay_face(const struct replay_op *op);

/* Parses `node-NODEID`, the name in the mount's own folder by which a worker reaches any node that the kernel
 * holds. False: the name has another form. */
bool replay_parse_node_name(const char *name, uint64_t *out_nodeid);

struct replay_stats {
    uint64_t done;
    uint64_t dropped; /* events that were never delivered */
    size_t waiting;
};
struct replay_stats replay_stats(const struct mount *mount);
