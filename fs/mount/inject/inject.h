/* SPDX-License-Identifier: Apache-2.0
 *
 * Injection turns changes made on other hosts into inotify events for the watchers on this host
 * (docs/reference/filesystem.md, "Watching files").
 *
 * The kernel generates such events only for system calls made on this host. Invalidating its caches wakes no watcher,
 * and FUSE has no message that does. So a worker process (injector.h) repeats the change on the mount, and ops_inject.c
 * answers from the state that is already committed. For example, after another host has run `mv a b`:
 *
 *     mount                                      worker
 *     invalidates the kernel's caches
 *     queues the rename, as there may be watchers
 *     gives the order                       ->   calls rename("a", "b")
 *     shows it the old names, reports success
 *     and changes nothing                   ->   the kernel generates MOVED_FROM and MOVED_TO
 *
 * A node's "face" is how the kernel sees it: as a file or as a directory. The kernel references a node while its
 * lookup count is above zero.
 *
 * Event loop thread only. On a mount without injection the functions do nothing.
 *
 * Some events differ from those of a local disk. A running executable gets no CLOSE_WRITE. A plain node that changes
 * its face gets the events of a removal and a creation. If a program writes to a file that another host has renamed
 * since its open, the write is reported twice, perhaps once under the old name.
 */
#pragma once

#include <sys/types.h>

#include "common/base/err.h"
#include "fs/mount/base/handover.h"
#include "fs/mount/base/mount.h"
#include "fs/mount/inject/injector.h"
#include "fs/mount/nodes/inode.h"

struct inject_name {
    uint64_t parent; /* ino of the directory, or INJECT_NOWHERE if unknown */
    char name[NAME_BYTES_SHOWN + 1];
};

#define INJECT_NOWHERE UINT64_MAX

/* An operation for a worker. It holds references to its inodes until it is done. */
struct inject_op {
    struct inject_op *prev; /* in the queue, by commit order */
    struct inject_op *next;
    struct inject_op *node_prev; /* in node->injections */
    struct inject_op *node_next;
    struct inject_what what;
    struct inject_name at;
    struct inject_name to; /* RENAME, EXCHANGE */
    struct inode *node;
    struct inode *other; /* RENAME: the replaced node, or NULL; EXCHANGE: the other node */
    /* An inotify watch is attached to one kernel inode (kinode) of a file. An injection by name reaches only the kinode
     * that the name resolves to. So the operation is repeated for each other kinode, as a "follow-up". */
    uint64_t kinode;      /* target nodeid if this is a follow-up, else 0 */
    uint64_t used_nodeid; /* the nodeids of `node` and `other` that the worker has used */
    uint64_t other_used_nodeid;
    struct handover_position position; /* just before the change */
    uint64_t ticket; /* the operation waits for the invalidations up to this number */
    /* If not 0, the worker does not move `node`. It moves an empty stand-in directory with this number instead
     * (own_dir). A stand-in is used if the kernel does not reference `node`. Moving the real directory would make
     * the kernel reference it. A program that looks up the new name during the move would then get ESTALE. */
    uint64_t stand_in;
    const struct inject_order *order; /* the order sent to a worker; NULL until then */
    uint64_t parked_nlookup; /* DIR: the lookup count of `node` when this try parked it, or 0 */
    unsigned failures;
    unsigned collisions;
    bool has_bad_path; /* the last try has not reached a directory */
    bool is_rescan;    /* stands for lost events, and gets no replacement if it is lost too */
    bool is_moved;     /* the kernel has already performed the rename */
    pid_t mover;       /* a thread that may rename the dentry, until the worker has; or 0 */
    /* True if this host has changed one of the names since `order` was sent. The worker's requests then fail. */
    bool changed_here;
};

/* True if the operation would remove a directory that a restore has brought back. */
static inline bool inject_is_outdated_rescan(const struct inject_op *op)
{
    return op->is_rescan && op->what.kind == INJECT_RMDIR && !op->node->gone;
}

/* Starts injection. Takes ownership of the control descriptor from injector_start. */
void inject_open(struct mount *mount, int control);

/* Reports that the mount exists with this device number, so workers may start. After a takeover, the mount is
 * interrupted at the position of the previous process. */
void inject_begin(struct mount *mount, dev_t device, bool is_takeover);

/* Drops the queue and disconnects the worker processes. */
void inject_close(struct mount *mount);

/* The state of an event's nodes before the event, as far as known. */
struct inject_before {
    bool had_data;
    enum face node;
    enum face parent;
    enum face to_parent;
};
struct inject_before inject_before(struct mount *mount, const Wire__Event *event);

/* Queues the injection of an event, unless the mount is interrupted. Call after updating the tables and queueing the kernel
 * invalidations. */
void inject_event(struct mount *mount, const Wire__Event *event,
                  const struct inject_before *before);

/* Call inject_interrupt before the mount misses an event, and inject_resume once its caches are current and its
 * promises are reclaimed. The changes in between are then fetched from the replica and injected. Both calls may be
 * repeated. */
void inject_interrupt(struct mount *mount);
void inject_resume(struct mount *mount);

/* Takes over the copy that a mirror has shown until now. If the replica cannot supply the missed changes, the watchers get
 * the difference between that copy and the present one. */
void inject_keep_former(struct mount *mount, struct copy *former);

/* Like inject_interrupt, if the log does not lead from the old state to the new one, as after a restore. */
void inject_lose_position(struct mount *mount);

/* True if a worker is carrying out an operation, or the mount is resuming. The next process could not continue
 * exactly there. */
bool inject_is_busy(const struct mount *mount);

/* Injects a change on all kinodes of the file except `nodeid`. The watchers of `nodeid` have already seen the
 * change. */
void inject_on_other_kinodes(struct mount *mount, struct inode *file, enum inject_kind kind,
                             uint64_t nodeid);
/* Like inject_on_other_kinodes, for data that this host has published. */
void inject_published(struct mount *mount, struct inode *file);

/* True if the node is a directory and its move might be queued or running. The result can be a false positive while
 * some other operation on the directory's name is being injected. */
bool inject_will_move(const struct mount *mount, const struct inode *dir);

/* True if an injection will change this name, or if missed changes are still to be injected. */
bool inject_is_pending(const struct mount *mount, uint64_t parent, const char *name);

/* Call for each LOOKUP when it arrives. Returns true if thread `tid` may have asked for the node's previous name instead
 * (docs/internals/mount.md, "Renamed lookups"). */
bool inject_note_lookup(struct mount *mount, uint64_t parent, const char *name, pid_t tid);

/* True if a worker is about to open the file for writing, or has it open. */
bool inject_will_open(const struct mount *mount, const struct inode *file);

/* Sends the watchers of a directory the event for a rescan, within a second. */
void inject_rescan_dir(struct mount *mount, struct inode *dir);

/* Call when invalidations have taken effect. Starts the operations that waited for them. */
void inject_progress(struct mount *mount);

/* Takes a name that this host has just changed out of the pending injections. The watchers hear of that newer change from
 * the kernel, and an older event would mislead them. */
void inject_touch(struct mount *mount, uint64_t parent, const char *name, size_t len);

/* True if `pid`, the caller of the current request, is a worker or an abandoned worker. */
bool inject_is_worker(const struct mount *mount, pid_t pid);

/* Call for each lookup in the mount's own directory. The lookup may be the "greeting" by which a new worker identifies
 * itself. */
void inject_greeted(const struct mount *mount, const char *name, pid_t pid);

/* Returns the current operation of this worker, or NULL. */
struct inject_op *inject_op_of(const struct mount *mount, pid_t pid);

/* Returns the whole name if worker `pid` uses the short form of a name in its operation. Otherwise returns `name`. */
const char *inject_whole_name(const struct mount *mount, pid_t pid, uint64_t parent_nodeid,
                              const char *name);

/* True if the operation makes a directory that the kernel has under that name already (INJECT_PARKING_NAME). */
bool inject_needs_parking(const struct inject_op *op);

/* Returns the directory that a worker may have parked in `parent`, or NULL. */
struct inode *inject_parked_in(const struct mount *mount, uint64_t parent_nodeid);

/* Finds the node that had this name before the oldest pending injection for the name. Returns false if no injection is
 * pending. Otherwise sets *out_node to that node, or to NULL if the name did not exist. *out_face says whether the node
 * was a file or a directory. */
bool inject_old_name(const struct mount *mount, uint64_t parent, const char *name,
                     struct inode **out_node, enum face *out_face);

/* Returns whether the operation treats op->node as a file or as a directory. */
enum face inject_face(const struct inject_op *op);

/* Parses a name of the form `node-NODEID`. Through such a name in the mount's own directory, a worker can reach any
 * node that the kernel references. Returns false if the name has another form. */
bool inject_parse_node_name(const char *name, uint64_t *out_nodeid);

struct inject_stats {
    uint64_t done;
    uint64_t dropped; /* events that were never delivered */
    size_t waiting;
};
struct inject_stats inject_stats(const struct mount *mount);
