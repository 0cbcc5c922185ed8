/* SPDX-License-Identifier: Apache-2.0
 *
 * The table of walks, by thread.
 *
 * Invariant 1: the table is ordered by used_ms.
 * Invariant 2: a second try keeps its record in the handover until it is answered, because the next mount process may
 * get the request again.
 */
#include "fs/mount/tasks/retry.h"

#include <stdlib.h>
#include <string.h>

#include "fs/mount/nodes/names.h"

/* A walk is dropped if its thread has made no lookup for this long, or to make room. */
#define WALK_MS   10000u
#define WALKS_MAX 8192u

/* ---- the table ---- */

static void end_second_try(struct walk *walk)
{
    if (walk->record != NULL) {
        walk->record->tid = 0;
        walk->record = NULL;
    }
    walk->attempt = ATTEMPT_FIRST;
    walk->purpose = FOR_ANYTHING;
    walk->call_hash = 0;
}

void retry_free_walk(struct walk *walk)
{
    if (walk != NULL) {
        end_second_try(walk);
        free(walk);
    }
}

struct walk *retry_find_walk(struct mount *mount, pid_t tid)
{
    struct walk *walk = NULL;
    while ((walk = mount->tasks->walks) != NULL &&
           (walk->used_ms + WALK_MS <= uv_now(mount->loop) ||
            HASH_COUNT(mount->tasks->walks) > WALKS_MAX)) {
        HASH_DEL(mount->tasks->walks, walk);
        retry_free_walk(walk);
    }
    HASH_FIND(hh, mount->tasks->walks, &tid, sizeof tid, walk);
    return walk;
}

/* Finds or makes the thread's walk, and keeps it for the full time. Returns NULL if the thread is unknown or memory
 * runs out. */
static struct walk *use_walk(struct mount *mount, pid_t tid)
{
    struct walk *walk = retry_find_walk(mount, tid);
    if (walk != NULL && walk->used_ms == uv_now(mount->loop)) {
        return walk;
    }
    if (walk != NULL) {
        HASH_DEL(mount->tasks->walks, walk);
    } else if (tid == 0 || (walk = calloc(1, sizeof *walk)) == NULL) {
        return NULL;
    }
    walk->tid = tid;
    walk->used_ms = uv_now(mount->loop);
    HASH_ADD(hh, mount->tasks->walks, tid, sizeof walk->tid, walk);
    if (walk->hh.tbl == NULL) {
        retry_free_walk(walk);
        return NULL;
    }
    return walk;
}

static pid_t tid_of(const struct task *task)
{
    return fuse_req_ctx(task->req)->pid;
}

/* ---- lookups ---- */

/* True if the lookup of `ino` in `dir` can belong to the same system call as the walk's last lookup. The kernel looks up
 * a name twice if its dentry was out of date. For a rename it walks to both directories before it looks into them. */
static bool continues(const struct walk *walk, const struct inode *dir, uint64_t ino)
{
    for (size_t i = 0; i < walk->count; i++) {
        if (walk->steps[i].ino == dir->ino) {
            return true;
        }
    }
    const struct walk_step *last = walk->count > 0 ? &walk->steps[walk->count - 1] : NULL;
    return last == NULL || last->is_symlink || last->ino == ino;
}

/* Appends a step, in place of an earlier one for the same node or else of the oldest. */
static void add_step(struct walk *walk, struct walk_step step)
{
    size_t i = 0;
    while (i < walk->count && walk->steps[i].ino != step.ino) {
        i++;
    }
    i = i == WALK_STEPS_MAX ? 0 : i;
    if (i < walk->count) {
        walk->count--;
        memmove(&walk->steps[i], &walk->steps[i + 1], (walk->count - i) * sizeof step);
    }
    walk->steps[walk->count++] = step;
}

/* True if the walk has just reached `dir`. A miss there need not end the system call: if the kernel had a dentry for the
 * name, it looks again, and another host may have brought the name back meanwhile. */
static bool stands_in(const struct walk *walk, const struct inode *dir)
{
    return walk->count > 0 && walk->steps[walk->count - 1].ino == dir->ino;
}

void retry_note_lookup(const struct task *task, const struct inode *dir)
{
    const struct inode *found = task->inode;
    struct walk *walk = use_walk(task->mount, tid_of(task));
    if (walk == NULL) {
        return;
    }
    if (found == NULL) {
        walk->has_missed = true;
        return;
    }
    /* A second try can end without a request, for example with ENOENT. The next system call is a first try again. */
    if ((walk->has_missed && !stands_in(walk, dir)) ||
        (walk->attempt == ATTEMPT_UNASKED && !continues(walk, dir, found->ino))) {
        end_second_try(walk);
    }
    walk->has_missed = false;
    add_step(walk, (struct walk_step){.ino = found->ino,
                                      .mark = task->mark,
                                      .is_symlink = found->attr.kind == WIRE__KIND__KIND_SYMLINK});
}

void retry_fail_lookup(struct task *task)
{
    struct walk *walk = use_walk(task->mount, tid_of(task));
    bool may_retry = walk != NULL && (walk->attempt == ATTEMPT_FIRST || walk->has_missed) &&
                     !process_makes_name(walk->tid);
    if (may_retry) {
        end_second_try(walk);
        walk->attempt = ATTEMPT_UNASKED;
        walk->call_hash = process_call_hash(walk->tid);
        walk->count = 0;
    }
    if (walk != NULL) {
        walk->has_missed = !may_retry;
    }
    task_fail_in_order(task, may_retry ? ERR_STALE : ERR_NO_NODE);
}

enum purpose retry_look_up(struct mount *mount, pid_t tid)
{
    struct walk *walk = retry_find_walk(mount, tid);
    if (walk == NULL || walk->attempt <= ATTEMPT_UNASKED) {
        return FOR_ANYTHING;
    }
    walk->attempt = ATTEMPT_LOOKED_UP;
    return walk->purpose;
}

/* ---- the request at the end of a walk ---- */

/* True if the second try has ended without a request, as when the kernel finds that the name of a mkdir(2) exists. */
static bool is_in_later_call(const struct walk *walk)
{
    uint64_t hash = walk->call_hash != 0 ? process_call_hash(walk->tid) : 0;
    return hash != 0 && hash != walk->call_hash;
}

enum attempt retry_take(struct task *task)
{
    struct walk *walk = retry_find_walk(task->mount, tid_of(task));
    if (walk != NULL && is_in_later_call(walk)) {
        end_second_try(walk);
    }
    enum attempt attempt = walk != NULL ? walk->attempt : ATTEMPT_FIRST;
    if (walk != NULL) {
        HASH_DEL(task->mount->tasks->walks, walk);
    }
    task->walk = walk;
    task->path = attempt > ATTEMPT_UNASKED ? walk->path
                                           : (struct path_age){.mark = task->mount->change_count};
    return attempt;
}

/* True if the path to `node` can have led through this step. The target of a symlink is unknown here. */
static bool leads_to(struct mount *mount, const struct walk_step *step, const struct inode *node)
{
    for (unsigned depth = 0; node != NULL && node->ino != step->ino && depth < INODE_DEPTH_MAX;
         depth++) {
        node = inode_parent(mount, node);
    }
    return node != NULL || step->is_symlink;
}

static bool has_path_to(const struct task *task, const struct inode *node)
{
    for (size_t i = 0; task->walk != NULL && i < task->walk->count; i++) {
        if (leads_to(task->mount, &task->walk->steps[i], node)) {
            return true;
        }
    }
    return false;
}

static bool has_changed(struct mount *mount, const struct walk_step *step)
{
    const struct inode *node = inode_find(mount, step->ino);
    if (node == NULL || node->gone || node->moved_mark > step->mark) {
        return true;
    }
    /* After a reconnect the mount knows only that the directory has changed, and has forgotten its names. */
    const struct inode *dir = inode_parent(mount, node);
    uint64_t ino = 0;
    return dir != NULL && dir->names.mark > step->mark && node->name != NULL &&
           !names_find(mount, dir, node->name, strlen(node->name), &ino);
}

bool retry_is_outdated(const struct task *task, const struct inode *node)
{
    for (size_t i = 0; task->walk != NULL && i < task->walk->count; i++) {
        const struct walk_step *step = &task->walk->steps[i];
        if (has_changed(task->mount, step) && leads_to(task->mount, step, node)) {
            return true;
        }
    }
    return false;
}

static void path_synced(struct task *task)
{
    const struct inode *const *ends = task->path_ends;
    task->path.is_synced = true;
    if ((!retry_is_outdated(task, ends[0]) && !retry_is_outdated(task, ends[1])) ||
        !retry_ask(task, FOR_ANYTHING)) {
        task->then(task);
    }
}

/* `then` is called at once if `is_needed` is false. Without a leader the change fails at once anyway. */
static void check_path(struct task *task, bool is_needed, void (*then)(struct task *task))
{
    task->then = then;
    if (is_needed && !mount_is_without_leader(task->mount)) {
        task_barrier_for_change(task, path_synced);
    } else {
        then(task);
    }
}

/* True if the kernel has just looked up task->inode for this request. It sends the same request for fchmod(2) and the
 * like, which it would not retry. It does not report open directories. */
static bool is_by_path(const struct task *task)
{
    const struct walk *walk = task->walk;
    const struct inode *inode = task->inode;
    if (walk == NULL || walk->has_missed || !has_path_to(task, inode)) {
        return false;
    }
    bool is_closed_file = inode->handles == NULL && inode->nlookup[FACE_DIR] == 0;
    return process_changes_by_path(walk->tid, is_closed_file /* if_unknown */);
}

void retry_check_node(struct task *task, void (*then)(struct task *task))
{
    task->path_ends[0] = task->inode;
    check_path(task, retry_take(task) == ATTEMPT_FIRST && is_by_path(task), then);
}

void retry_check_dirs(struct task *task, const struct inode *dir, const struct inode *other,
                      void (*then)(struct task *task))
{
    task->path_ends[0] = dir;
    task->path_ends[1] = other;
    bool is_first = retry_take(task) == ATTEMPT_FIRST;
    if (!dir->gone) {
        check_path(task, is_first && (has_path_to(task, dir) || has_path_to(task, other)), then);
    } else if (!is_first || !has_path_to(task, dir) || !retry_ask(task, FOR_ANYTHING)) {
        task_fail(task, ERR_NO_NODE);
    }
}

/* Returns NULL if all records are in use. */
static struct handover_retry *record_second_try(struct mount *mount, const struct walk *walk)
{
    struct handover_retry *records = mount->handover->head->retries;
    for (size_t i = 0; i < HANDOVER_RETRIES_MAX; i++) {
        if (records[i].tid == 0) {
            records[i] = (struct handover_retry){.tid = walk->tid, .purpose = walk->purpose};
            return &records[i];
        }
    }
    return NULL;
}

bool retry_ask(struct task *task, enum purpose purpose)
{
    struct mount *mount = task->mount;
    struct walk *walk = use_walk(mount, tid_of(task));
    if (walk == NULL) {
        return false;
    }
    end_second_try(walk);
    walk->attempt = ATTEMPT_SAME_PATH;
    walk->purpose = purpose;
    walk->call_hash = process_call_hash(walk->tid);
    walk->path = (struct path_age){.is_synced = task->path.is_synced, .mark = mount->change_count};
    walk->has_missed = false;
    walk->record = record_second_try(mount, walk);
    task_fail(task, ERR_STALE);
    return true;
}

bool retry_is_impossible(const struct task *task)
{
    /* The kernel adds O_LARGEFILE to the flags of every open(2), except for some programs of 32 bits. */
    return task->fi.flags == 0 || process_reads(tid_of(task));
}

void retries_adopt(struct mount *mount)
{
    for (size_t i = 0; i < HANDOVER_RETRIES_MAX; i++) {
        struct handover_retry *record = &mount->handover->head->retries[i];
        struct walk *walk = use_walk(mount, record->tid);
        if (walk == NULL || walk->record != NULL) {
            record->tid = 0;
            continue;
        }
        walk->attempt = ATTEMPT_SAME_PATH;
        walk->purpose = (enum purpose)record->purpose;
        walk->path.mark = mount->change_count;
        walk->record = record;
    }
}

void retries_free(struct mount *mount)
{
    while (mount->tasks->walks != NULL) {
        struct walk *walk = mount->tasks->walks;
        HASH_DEL(mount->tasks->walks, walk);
        free(walk); /* Its record stays, for the next mount process. */
    }
}
