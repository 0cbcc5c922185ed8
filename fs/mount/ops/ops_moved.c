/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps programs from getting ESTALE when they find a directory that another host has moved.
 *
 * The kernel keeps one dentry per directory inode, and moves that dentry when a lookup finds the directory in another
 * parent. For this it tries the filesystem's rename lock and the lock of the old parent. Programs hold these locks while
 * they wait for a replica. If either is taken, the kernel walks the path a second time, and then gives up with ESTALE.
 *
 * So the second try gets an "alias": a fresh nodeid for the directory, which has no dentry that would have to move. The
 * directories below an alias are aliases too. An alias serves only the programs that have reached it. The next lookup
 * offers the real nodeid again, because watches, mounts and working directories belong to that one.
 *
 * The kernel does not report whether it has moved a dentry. It has if the thread's next request is for the directory.
 * It has not if the thread looks the directory up again in the same system call (attempt.h).
 */
#include "fs/mount/ops/ops.h"

#include <sys/param.h>

#include "fs/mount/inject/inject.h"
#include "fs/mount/tasks/retry.h"

#define ALIAS_SLOTS (NODEID_SLOT_BITS / NODEID_SLOT_ONE)

bool ops_moved_is_elsewhere(const struct mount *mount, const struct inode *dir, uint64_t parent)
{
    /* An injection worker takes the dentry back to the old name before it moves it. */
    return inject_will_move(mount, dir) ||
           (dir->nlookup[FACE_DIR] > 0 && (dir->dentry.is_moving || dir->dentry.parent != parent));
}

void ops_moved_offer(struct inode *dir, uint64_t parent)
{
    struct dentry *dentry = &dir->dentry;
    if (dir->nlookup[FACE_DIR] == 0) {
        dentry->is_moving = false;
    } else if (dentry->parent != parent && !dentry->is_moving) {
        dentry->is_moving = true;
        dentry->nlookup = dir->nlookup[FACE_DIR];
    }
    dentry->nlookup = MIN(dentry->nlookup, dir->nlookup[FACE_DIR]);
    dentry->parent = parent;
}

void ops_moved_renamed(struct inode *dir, uint64_t parent)
{
    dir->dentry.parent = parent;
    dir->dentry.is_moving = false;
}

void ops_moved_note_request(fuse_req_t req, struct inode *dir, uint64_t nodeid)
{
    struct mount *mount = task_mount(req);
    struct walk *walk = retry_find_walk(mount, fuse_req_ctx(req)->pid);
    if (walk == NULL || walk->state.offered != nodeid) {
        return;
    }
    (void)retry_step(mount, walk, (struct attempt_event){.kind = ATTEMPT_ENTER, .nodeid = nodeid});
    if (walk->offer.parent == dir->dentry.parent && !inject_will_move(mount, dir)) {
        dir->dentry.is_moving = false;
    }
}

/* True if the kernel has the dentry of `dir` above that of `parent`. The move would give ELOOP, without a second try. */
static bool is_above(struct mount *mount, const struct inode *dir, const struct inode *parent)
{
    enum face face = FACE_DIR;
    for (unsigned steps = 0; parent != NULL && parent != dir && steps < INODE_DEPTH_MAX; steps++) {
        parent = parent->ino != mount->root_ino
                     ? inode_of_nodeid(mount, parent->dentry.parent, &face)
                     : NULL;
    }
    return parent == dir;
}

/* True if the kernel has returned the thread's offer by a FORGET. It does so if the name had the dentry of another
 * inode. It then drops that dentry and repeats the lookup, which is no second try. A FORGET names no thread, so all
 * offers since the last alias must have been returned. */
static bool has_returned_offer(const struct mount *mount, const struct walk *walk,
                               const struct inode *dir)
{
    return walk->offer.aliases == mount->handover->head->aliases &&
           dir->nlookup[FACE_DIR] <= (dir->dentry.is_moving ? dir->dentry.nlookup : 0);
}

static void reply_alias(struct named_task *named)
{
    struct task *task = &named->task;
    struct mount *mount = task->mount;
    uint64_t slot = mount->handover->head->aliases++ % ALIAS_SLOTS + 1;
    retry_note_alias(task);
    ops_reply_nodeid(named,
                     inode_nodeid(mount, task->inode->ino, FACE_DIR) + slot * NODEID_SLOT_ONE);
}

static void reply_moved(struct task *task)
{
    struct named_task *named = (void *)task;
    struct mount *mount = task->mount;
    struct inode *dir = task->inode;
    struct walk *walk = retry_find_walk(mount, ops_tid(task));
    struct attempt_event event = {
        .kind = ATTEMPT_DIR,
        .nodeid = inode_nodeid(mount, dir->ino, FACE_DIR),
        .is_elsewhere = ops_moved_is_elsewhere(mount, dir, named->parent_nodeid),
        /* The kernel repeats a lookup whose dentry it has dropped. That is no second try. */
        .cannot_fail = named->may_be_renamed && !dir->dentry.is_moving &&
                       dir->dentry.parent == named->parent_nodeid,
        .was_returned = walk != NULL && has_returned_offer(mount, walk, dir),
        .has_waited = named->has_waited};
    if (event.is_elsewhere) {
        event.would_loop = is_above(mount, dir, named->parent);
        event.call = process_call(ops_tid(task));
    }
    enum attempt_action action = event.would_loop ? ATTEMPT_ALIAS : ATTEMPT_ANSWER;
    if (walk != NULL) {
        action = retry_step(mount, walk, event);
    }
    if (walk != NULL && event.is_elsewhere) {
        walk->offer.parent = named->parent_nodeid;
        walk->offer.aliases = mount->handover->head->aliases;
    }
    if (action == ATTEMPT_BARRIER) {
        named->has_waited = true;
        retry_confirm(task, walk, named->parent, ops_lookup_again);
    } else if (action == ATTEMPT_ALIAS) {
        dir->dentry.nlookup = dir->nlookup[FACE_DIR];
        reply_alias(named);
    } else {
        ops_reply_nodeid(named, event.nodeid);
    }
}

void ops_moved_reply(struct named_task *named)
{
    struct task *task = &named->task;
    struct mount *mount = task->mount;
    uint64_t nodeid = inode_nodeid(mount, task->inode->ino, FACE_DIR);
    const struct walk *walk = retry_find_walk(mount, ops_tid(task));
    if (inode_is_alias(named->parent_nodeid)) {
        reply_alias(named);
    } else if (inject_is_worker(mount, ops_tid(task))) {
        ops_reply_nodeid(named, nodeid); /* A worker retries by itself. */
    } else if (walk != NULL && walk->state.offered == nodeid) {
        task_pause(task, reply_moved); /* The FORGET of a returned offer can follow this LOOKUP. */
    } else {
        reply_moved(task);
    }
}
