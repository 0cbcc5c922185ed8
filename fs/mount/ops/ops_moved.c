/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps programs from getting ESTALE when they find a directory that another host has moved.
 *
 * The kernel keeps one dentry per directory, and moves that dentry when a lookup finds the directory elsewhere. For
 * this it needs the filesystem's rename lock and the lock of the old parent. If either lock is taken, the kernel walks
 * the path once more. If the second try fails too, the program gets ESTALE.
 *
 * Replay workers and name invalidations take the same locks. Both might in turn be waiting for the program, so the
 * mount cannot delay the first try until they are done. But the mount can protect the second try. It pauses workers and
 * invalidations, and answers the thread's lookups only when the locks are free. The pause ends when the thread has
 * entered the directory.
 */
#include "fs/mount/ops/ops.h"

#include "common/clock.h"
#include "fs/mount/files/reader.h"
#include "fs/mount/files/recognized.h"
#include "fs/mount/kernel/inval.h"
#include "fs/mount/nodes/moved.h"
#include "fs/mount/replay/replay.h"
#include "fs/mount/tasks/retry.h"

/* Limits how often a request pauses to wait for a kernel lock. A limit is needed because the holder of that lock might
 * itself be waiting for the program. The mount cannot always detect such a deadlock. */
#define PAUSES_MAX 100u

/* Each lookup pauses workers and invalidations for RETRY_PAUSE_MS. Further lookups extend the pause to about
 * RETRY_PAUSE_MS_MAX in total. Workers and invalidations then run for GAP_MS before the next pause. */
#define RETRY_PAUSE_MS     20u
#define RETRY_PAUSE_MS_MAX 200u
#define GAP_MS             2u

static void set_pause(struct mount *mount, uint64_t until_ms)
{
    mount->retry_pause.until_ms = until_ms;
    inval_names_pause(mount->inval, until_ms);
    replay_pause(mount, until_ms);
}

bool ops_pause_for_retry(const struct task *task, const struct inode *dir)
{
    struct mount *mount = task->mount;
    struct retry_pause *current = &mount->retry_pause;
    pid_t tid = ops_tid(task);
    uint64_t now_ms = clock_monotonic_ms();
    if (now_ms >= current->until_ms + GAP_MS) {
        *current = (struct retry_pause){.tid = tid, .since_ms = now_ms};
    }
    current->tid = current->tid == tid ? tid : -1;
    if (now_ms - current->since_ms < RETRY_PAUSE_MS_MAX) {
        set_pause(mount, now_ms + RETRY_PAUSE_MS);
    }
    uint64_t locked = inval_names_dir(mount->inval);
    return replay_holds_other_lock(mount, dir) ||
           (locked != 0 && (dir == NULL || locked != inode_nodeid(mount, dir->ino, FACE_DIR)));
}

/* True if the kernel might know the directory by another name: either an old name, or the name that a replay worker
 * used. */
static bool may_be_elsewhere(const struct mount *mount, const struct inode *dir)
{
    return moved_itself_lately(mount, dir) ||
           (dir->visited_ms != 0 && uv_now(mount->loop) - dir->visited_ms < RETRY_PAUSE_MS_MAX);
}

void ops_reply_found(struct task *task)
{
    struct named_task *named = (void *)task;
    struct mount *mount = task->mount;
    const struct inode *inode = task->inode;
    pid_t tid = ops_tid(task);
    bool is_for_program = inode != NULL && !replay_is_worker(mount, tid);
    bool is_known_dir = is_for_program && inode->nlookup[FACE_DIR] > 0;
    /* Treat a directory as known to the kernel if its move is still to be replayed. The reason is that the replay
     * worker will create a dentry for the old name, possibly before the kernel has processed this reply. */
    bool will_move = is_for_program && replay_will_move(mount, inode);
    bool is_moved = (is_known_dir || will_move) && may_be_elsewhere(mount, inode);
    bool may_be_retry = retry_is_possible(mount, tid);
    if (may_be_retry && !is_moved &&
        (moved_lately(mount, named->parent) || replay_will_move(mount, named->parent))) {
        /* The thread has entered the moved directory, so it needs the pause no longer. */
        may_be_retry = false;
        if (mount->retry_pause.tid == tid) {
            set_pause(mount, 0);
        }
    }
    /* Pause the workers if this directory has just moved. Also pause them if this lookup may be part of the kernel's
     * second try, because the moved directory may come later in the path. But do not pause for an older move that is
     * still waiting for its replay. Otherwise a program that polls the moved directory would keep the workers paused
     * forever. */
    bool needs_pause = is_moved || (may_be_retry && is_known_dir && !will_move);
    if (needs_pause && ops_pause_for_retry(task, named->parent) && named->pauses++ < PAUSES_MAX) {
        task_pause(task, ops_reply_found);
        return;
    }
    if (is_moved || will_move) {
        retry_may_come(mount, tid);
    }
    struct handle *cached = inode != NULL ? recognized_note_lookup(task->inode, tid) : NULL;
    if (cached != NULL) {
        reader_follow(mount, cached);
        task_reply(task, ops_reply_entry);
    } else {
        ops_reply_entry(task);
    }
}
