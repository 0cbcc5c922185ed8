/* SPDX-License-Identifier: Apache-2.0
 *
 * The table of walks, by thread. The shared walk of unseen threads has thread 0, and never expects a second try.
 *
 * Invariant 1: the table is ordered by used_ms.
 * Invariant 2: a second try keeps its record in the handover until it is answered, because the next mount process may
 * get the request again.
 */
#include "fs/mount/tasks/retry.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "fs/mount/base/process_call.h"
#include "fs/mount/nodes/name_cache.h"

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
    walk->asked = (struct call_shape){0};
    walk->repeats = 0;
    walk->may_be_denied = false;
    walk->displaced.name = 0;
    walk->awaits_second_path = false;
}

void retry_free_walk(struct walk *walk)
{
    if (walk != NULL) {
        end_second_try(walk);
        free(walk);
    }
}

static struct walk *find_walk(struct mount *mount, pid_t tid)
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

struct walk *retry_find_walk(struct mount *mount, pid_t tid)
{
    return tid != 0 ? find_walk(mount, tid) : NULL;
}

/* Puts a walk into the table for the full time. Frees it and returns NULL if memory runs out. */
static struct walk *keep_walk(struct mount *mount, struct walk *walk)
{
    walk->used_ms = uv_now(mount->loop);
    HASH_ADD(hh, mount->tasks->walks, tid, sizeof walk->tid, walk);
    if (walk->hh.tbl == NULL) {
        retry_free_walk(walk);
        return NULL;
    }
    return walk;
}

/* Finds or makes the thread's walk, and keeps it for the full time. Returns NULL if memory runs out. */
static struct walk *use_walk(struct mount *mount, pid_t tid)
{
    struct walk *walk = find_walk(mount, tid);
    if (walk != NULL && walk->used_ms == uv_now(mount->loop)) {
        return walk;
    }
    if (walk != NULL) {
        HASH_DEL(mount->tasks->walks, walk);
    } else if ((walk = calloc(1, sizeof *walk)) == NULL) {
        return NULL;
    }
    walk->tid = tid;
    return keep_walk(mount, walk);
}

static pid_t tid_of(const struct task *task)
{
    return fuse_req_ctx(task->req)->pid;
}

/* ---- lookups ---- */

static uint64_t hash_of(const char *name)
{
    return name != NULL ? XXH3_64bits(name, strlen(name)) : 0;
}

static struct walk_step step_to(const struct inode *node, uint64_t dir, const char *name,
                                uint64_t mark)
{
    return (struct walk_step){.ino = node->ino,
                              .mark = mark,
                              .dir = dir,
                              .name = hash_of(name),
                              .uid = node->attr.uid,
                              .is_symlink = node->attr.kind == WIRE__KIND__KIND_SYMLINK};
}

/* A second try can end without a request, as when the kernel finds that the name of a mkdir(2) exists. */
static void notice_later_call(struct walk *walk)
{
    uint64_t hash = walk->call_hash != 0 ? process_call_hash(walk->tid) : 0;
    if (hash != 0 && hash != walk->call_hash) {
        end_second_try(walk);
    }
}

static const struct walk_step *find_node(const struct walk *walk, uint64_t ino)
{
    for (size_t i = 0; i < walk->count; i++) {
        if (walk->steps[i].ino == ino) {
            return &walk->steps[i];
        }
    }
    return NULL;
}

/* True if the current try has looked up `dir`. */
static bool has_reached(const struct walk *walk, const struct inode *dir)
{
    const struct walk_step *step = find_node(walk, dir->ino);
    return step != NULL && !step->is_early;
}

/* True if the lookup of `name` in `dir` can go on with a path of the current try. The kernel looks up a name twice if its
 * dentry was out of date. */
static bool continues(const struct walk *walk, const struct inode *dir, uint64_t name)
{
    const struct walk_step *last = walk->count > 0 ? &walk->steps[walk->count - 1] : NULL;
    return has_reached(walk, dir) || last == NULL || last->is_early || last->is_symlink ||
           (last->dir == dir->ino && last->name == name);
}

/* True if a missing name has ended the system call before this lookup in `dir`. If the kernel had a dentry for that name,
 * it looks into the same directory again. */
static bool has_ended_by_miss(const struct walk *walk, const struct inode *dir)
{
    return walk->has_missed && (walk->missed_dir != dir->ino || !has_reached(walk, dir));
}

/* A rename walks to both directories before it comes back to the name that has failed. Any other new path belongs to
 * the next system call, or to one that still has its second try: a failure before the last name does not spend it. */
static void note_new_path(struct walk *walk)
{
    if (!walk->awaits_second_path || walk->repeats > 0) {
        end_second_try(walk);
    }
    walk->awaits_second_path = false;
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

/* True if the walk has just reached `dir`. */
static bool stands_in(const struct walk *walk, const struct inode *dir)
{
    return walk->count > 0 && walk->steps[walk->count - 1].ino == dir->ino;
}

/* True if only a capability would let the caller change the node. */
static bool is_closed_to(const struct task *task, const struct inode *node)
{
    uid_t uid = fuse_req_ctx(task->req)->uid;
    return uid != 0 && uid != node->attr.uid && (node->attr.mode & (S_IWGRP | S_IWOTH)) == 0;
}

static void forget_name(struct walk *walk, uint64_t dir, uint64_t name)
{
    for (size_t i = 0; i < walk->count; i++) {
        if (walk->steps[i].dir == dir && walk->steps[i].name == name) {
            walk->steps[i].name = 0;
        }
    }
}

static void note_name(struct walk *walk, uint64_t dir, uint64_t name)
{
    walk->shape.name = name;
    walk->repeats += name == walk->asked.name ? 1 : 0;
    forget_name(walk, dir, name);
}

void retry_note_lookup(const struct task *task, const struct inode *dir, const char *name)
{
    const struct inode *found = task->inode;
    struct walk *walk = use_walk(task->mount, tid_of(task));
    if (walk == NULL) {
        return;
    }
    notice_later_call(walk);
    if (walk->has_missed && walk->missed_dir != dir->ino &&
        name_cache_find_node(task->mount, dir->ino) != NULL) {
        end_second_try(walk); /* The next system call has come here without a lookup. */
    }
    bool is_new_path = !continues(walk, dir, hash_of(name));
    note_name(walk, dir->ino, hash_of(name));
    walk->mark = task->mark;
    if (found == NULL) {
        walk->has_missed = true;
        walk->missed_dir = dir->ino;
        walk->missed_call = name_cache_gate(task->mount, dir) == GATE_AWAITS_NAMES
                                ? process_call_hash(walk->tid)
                                : 0;
        return;
    }
    if (has_ended_by_miss(walk, dir)) {
        end_second_try(walk);
    } else if (walk->attempt == ATTEMPT_UNASKED && is_new_path) {
        note_new_path(walk);
    }
    walk->may_be_denied |= walk->shape.name == walk->asked.name && is_closed_to(task, found);
    walk->has_missed = false;
    const struct walk_step *former = find_node(walk, found->ino);
    if (former != NULL && former->name != 0) {
        walk->displaced = *former;
    }
    add_step(walk, step_to(found, dir->ino, name, task->mark));
}

void retry_note_alias(const struct task *task)
{
    struct walk *walk = retry_find_walk(task->mount, tid_of(task));
    if (walk != NULL && stands_in(walk, task->inode)) {
        walk->steps[walk->count - 1].is_alias = true;
    }
}

const struct walk_step *retry_find_step(const struct walk *walk, uint64_t dir, const char *name)
{
    uint64_t hash = hash_of(name);
    for (size_t i = 0; i < walk->count && name != NULL; i++) {
        if (walk->steps[i].dir == dir && walk->steps[i].name == hash) {
            return &walk->steps[i];
        }
    }
    return NULL;
}

bool retry_is_unconfirmed(struct mount *mount, const struct walk_step *step)
{
    const struct inode *dir = inode_find(mount, step->dir);
    return dir != NULL && dir->names.lost_mark > MAX(step->mark, step->confirmed_mark);
}

bool retry_has_moved(struct mount *mount, const struct walk_step *step)
{
    const struct inode *node = inode_find(mount, step->ino);
    if (node != NULL && node->moved_mark > step->mark) {
        return true;
    }
    if (node == NULL || node->gone) {
        /* A removal by this host leaves no mark. A directory that the kernel has forgotten is in no current path. */
        const struct inode *former = inode_find(mount, step->dir);
        return former != NULL && (!former->promised || former->names.mark > step->mark);
    }
    return retry_is_unconfirmed(mount, step);
}

bool retry_has_new_rights(struct mount *mount, const struct walk_step *step)
{
    const struct inode *dir = inode_find(mount, step->dir);
    const struct inode *node = inode_find(mount, step->ino);
    return (dir != NULL && dir->rights_mark > step->mark) ||
           (node != NULL && node->rights_mark > step->mark);
}

/* ---- unasked second tries ---- */

static void resume_walk(struct task *task)
{
    (void)keep_walk(task->mount, task->walk);
    task->walk = NULL;
    task->then(task);
}

/* The lookup goes on after a timeout, because a failed lookup detaches the mounts below its name. */
static void barrier_answered(struct task *task, enum err err, const Wire__Answer *answer)
{
    (void)answer;
    if (task->gave_up) {
        task_fail(task, ERR_CANCELED);
        return;
    }
    task->walk->path.is_synced = err == ERR_OK;
    task_reply(task, resume_walk);
}

/* `name` is the hash of the name that has failed. */
static void begin_unasked(struct walk *walk, uint64_t name)
{
    end_second_try(walk);
    walk->attempt = ATTEMPT_UNASKED;
    walk->call_hash = process_call_hash(walk->tid);
    walk->asked.name = name;
    walk->path.is_synced = false;
    for (size_t i = 0; i < walk->count; i++) {
        walk->steps[i].is_early = true;
    }
}

/* Readers must not wait for the replica. chmod(2), truncate(2) and the like need not, because the kernel gives them
 * another try after a failed lookup. The task holds the walk meanwhile, so that it cannot expire. */
static void catch_up(struct task *task, struct walk *walk, void (*then)(struct task *task))
{
    if (mount_is_without_leader(task->mount) || !process_removes_or_opens_to_write(walk->tid) ||
        task_try_call(task, REQUEST_SYNC(), barrier_answered) != ERR_OK) {
        then(task);
        return;
    }
    HASH_DEL(task->mount->tasks->walks, walk);
    task->walk = walk;
    task->then = then;
}

static bool has_looked_into(const struct walk *walk, const struct inode *dir)
{
    for (size_t i = 0; i < walk->count; i++) {
        if (walk->steps[i].dir == dir->ino) {
            return true;
        }
    }
    return false;
}

void retry_note_failed_move(struct task *task, struct walk *walk, const struct inode *dir,
                            void (*then)(struct task *task))
{
    /* A directory among the steps is in the middle of the path, or else a new working directory. */
    bool may_be_midway = find_node(walk, dir->ino) != NULL;
    bool may_be_last_name = may_be_midway && !has_looked_into(walk, task->inode);
    begin_unasked(walk, walk->offered_name);
    walk->awaits_second_path = !may_be_last_name && process_renames(walk->tid);
    if (may_be_midway && walk->offered == inode_nodeid(task->mount, task->inode->ino, FACE_DIR)) {
        then(task); /* The kernel may repeat only this lookup, so the path must be checked. */
    } else {
        catch_up(task, walk, then);
    }
}

static void fail_as_stale(struct task *task)
{
    task_fail_in_order(task, ERR_STALE);
}

void retry_fail_lookup(struct task *task, const struct inode *dir, const char *name)
{
    if (tid_of(task) == 0) {
        retry_drop_outdated(task);
        /* A second try in the same directory gets ENOENT without asking the replica. */
        task_fail_in_order(task, dir->gone ? ERR_STALE : ERR_NO_NODE);
        return;
    }
    struct walk *walk = use_walk(task->mount, tid_of(task));
    bool may_retry = walk != NULL &&
                     (walk->attempt == ATTEMPT_FIRST || has_ended_by_miss(walk, dir)) &&
                     !process_makes_name(walk->tid);
    if (walk != NULL) {
        note_name(walk, dir->ino, hash_of(name));
        walk->has_missed = !may_retry;
        walk->missed_dir = dir->ino;
    }
    if (!may_retry) {
        task_fail_in_order(task, ERR_NO_NODE);
        return;
    }
    begin_unasked(walk, hash_of(name));
    walk->awaits_second_path = process_renames(walk->tid);
    /* The kernel may repeat only the second path of a rename, so the first one still counts. */
    walk->count = walk->awaits_second_path ? walk->count : 0;
    catch_up(task, walk, fail_as_stale);
}

bool retry_holds_lock(struct mount *mount, pid_t tid, const struct inode *dir)
{
    struct walk *walk = retry_find_walk(mount, tid);
    if (walk == NULL || !walk->has_missed || walk->missed_dir != dir->ino ||
        walk->missed_call == 0) {
        return process_lists(tid);
    }
    /* mkdir(2) and the like check the directory's mode once more after they have found the name free. */
    bool is_same_call = walk->missed_call == process_call_hash(tid);
    walk->missed_call = 0;
    return is_same_call && process_makes_name(tid);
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

/* True if a request is not proven to be the expected second try. The hash alone is no proof, because a loop makes its
 * calls with the same addresses. So the lookups of the last name are counted where the kernel may have refused a call. */
static bool is_doubtful(const struct walk *walk, bool changes_names, unsigned paths)
{
    const struct call_shape *shape = &walk->shape;
    bool has_hash = walk->call_hash != 0;
    if (walk->asked.kind == 0) {
        return walk->attempt == ATTEMPT_UNASKED && (!has_hash || !walk->path.is_synced);
    }
    unsigned namesakes = MIN(shape->namesakes, walk->asked.namesakes);
    /* Under the lock of its directory, a name is looked up at most twice. */
    if ((walk->may_be_denied && walk->repeats > paths + namesakes) ||
        (changes_names && walk->repeats > 2 * paths + namesakes)) {
        return true;
    }
    /* The last name of an open can be the target of a symlink that has just been switched. */
    bool is_same_name = shape->name == 0 || shape->name == walk->asked.name ||
                        (has_hash && shape->kind == KIND_OPEN && !walk->may_be_denied);
    return !is_same_name || (!has_hash && shape->kind != walk->asked.kind);
}

/* Counts the directories in the walk to `end` that are named like its last name, as in log/app/app. */
static unsigned count_namesakes(const struct task *task, const struct inode *end)
{
    unsigned count = 0;
    const struct walk_step *step = end != NULL ? find_node(task->walk, end->ino) : NULL;
    for (unsigned depth = 0; step != NULL && depth < WALK_STEPS_MAX; depth++) {
        bool is_last = depth == 0 && end == task->inode;
        count += !is_last && step->name == task->walk->shape.name ? 1 : 0;
        step = find_node(task->walk, step->dir);
    }
    return count;
}

/* Drops the steps to the node `ino`, and to the nodes that this host has removed. With `outdated_too`, drops all steps
 * that another host's change has overtaken. */
static void drop_steps(struct mount *mount, struct walk *walk, uint64_t ino, bool outdated_too)
{
    size_t kept = 0;
    for (size_t i = 0; i < walk->count; i++) {
        const struct walk_step *step = &walk->steps[i];
        const struct inode *node = inode_find(mount, step->ino);
        bool has_moved = retry_has_moved(mount, step);
        bool is_removed_here = (node == NULL || node->gone) && !has_moved;
        bool is_outdated = outdated_too && (has_moved || retry_has_new_rights(mount, step));
        if (step->ino != ino && !is_removed_here && !is_outdated) {
            walk->steps[kept++] = *step;
        }
    }
    walk->count = kept;
}

/* Adds the steps to `node` that the lookups of other threads may have pushed out. */
static void add_cached_path(struct mount *mount, struct walk *walk, const struct inode *node)
{
    for (unsigned depth = 0;
         node != NULL && node->ino != mount->root_ino && !node->gone && depth < WALK_STEPS_MAX;
         depth++) {
        const struct walk_step *known = find_node(walk, node->ino);
        const struct lent_name *lent = name_cache_find_node(mount, node->ino);
        uint64_t mark = lent != NULL ? MAX(lent->mark, walk->path.mark) : mount->change_count;
        add_step(walk, known != NULL ? *known : step_to(node, node->attr.parent, node->name, mark));
        node = inode_parent(mount, node);
    }
}

/* Returns the walk for a request of an unseen thread, or NULL if memory runs out. */
static struct walk *walk_of_unseen(struct task *task, uintptr_t kind,
                                   const struct inode *const ends[2])
{
    struct mount *mount = task->mount;
    struct walk *shared = use_walk(mount, 0);
    struct walk *walk = shared != NULL ? malloc(sizeof *walk) : NULL;
    if (walk == NULL) {
        return NULL;
    }
    drop_steps(mount, shared, UINT64_MAX, false /* outdated_too */);
    *walk = *shared;
    walk->is_doubtful = true;
    if (kind == KIND_OPEN && task->inode != NULL) {
        /* A later fchmod(2) must not answer for the path of this open. */
        drop_steps(mount, shared, task->inode->ino, false /* outdated_too */);
    } else if (ends[0] != NULL && task->inode == ends[0] && find_node(walk, ends[0]->ino) == NULL) {
        walk->count = 0;
        walk->mark = mount->change_count;
    }
    add_cached_path(mount, walk, ends[0]);
    add_cached_path(mount, walk, ends[1]);
    return walk;
}

/* ---- names that the kernel has used without a lookup (name_cache.h) ---- */

static void add_lent(struct walk *walk, const struct lent_name *lent)
{
    /* A second try has seen the changes for which the first one failed. */
    uint64_t mark = MAX(lent->mark, walk->attempt > ATTEMPT_UNASKED ? walk->path.mark : 0);
    add_step(walk, (struct walk_step){.ino = lent->ino,
                                      .mark = mark,
                                      .dir = lent->dir,
                                      .name = hash_of(lent->name),
                                      .uid = lent->uid});
}

/* Adds the lent names that lead to `node`, which may be NULL. */
static void add_lent_path(struct mount *mount, struct walk *walk, const struct inode *node)
{
    for (unsigned depth = 0; node != NULL && depth < WALK_STEPS_MAX - 2; depth++) {
        const struct lent_name *lent = name_cache_find_node(mount, node->ino);
        const struct walk_step *known = find_node(walk, node->ino);
        if (lent != NULL && (known == NULL || known->mark < lent->mark)) {
            add_lent(walk, lent);
        } else if (known != NULL) {
            add_step(walk, *known); /* New steps push out the oldest. */
        }
        node = inode_parent(mount, node);
    }
}

/* A name has no step if it was missing, or if a rename's second try has then found its node under the other name. */
static bool was_looked_up_without_step(const struct walk *walk, uint64_t dir, uint64_t name)
{
    return (walk->has_missed && walk->missed_dir == dir && walk->shape.name == name) ||
           (walk->attempt != ATTEMPT_FIRST && walk->displaced.dir == dir &&
            walk->displaced.name == name);
}

/* Returns the last name of one of the request's paths if the kernel may have used it without a lookup, or else NULL. */
static const struct lent_name *find_lent_end(const struct task *task,
                                             const struct walk_change *change, size_t i)
{
    const struct walk *walk = task->walk;
    const struct lent_name *lent = NULL;
    const struct walk_step *known = NULL;
    if (change->names[i] != NULL) {
        if (was_looked_up_without_step(walk, change->ends[i]->ino, hash_of(change->names[i]))) {
            return NULL;
        }
        lent = name_cache_find_name(task->mount, change->ends[i]->ino, change->names[i]);
        known = retry_find_step(walk, change->ends[i]->ino, change->names[i]);
    } else if (i == 0 && change->ends[0] == task->inode) {
        lent = name_cache_find_node(task->mount, task->inode->ino);
        /* A lookup of the node by this call would be the walk's last one. */
        known = !walk->has_missed && stands_in(walk, task->inode)
                    ? find_node(walk, task->inode->ino)
                    : NULL;
    }
    if (lent == NULL || known == NULL) {
        return lent;
    }
    return lent->lent_ms > walk->used_ms || lent->mark > known->mark ? lent : NULL;
}

/* Adds the steps that the kernel may have taken without a lookup. Returns true if a last name is among them. */
static bool add_lent_steps(struct task *task, const struct walk_change *change)
{
    struct walk *walk = task->walk;
    const struct lent_name *lasts[] = {find_lent_end(task, change, 0),
                                       find_lent_end(task, change, 1)};
    const struct walk before = *walk;
    if (lasts[0] != NULL && change->ends[1] == NULL) {
        if (walk->has_missed || walk->attempt == ATTEMPT_UNASKED) {
            end_second_try(walk);
        }
        walk->has_missed = false;
        walk->shape.name = hash_of(lasts[0]->name);
    }
    for (size_t i = 0; i < before.count; i++) {
        if (before.steps[i].is_symlink) {
            add_lent_path(task->mount, walk, inode_find(task->mount, before.steps[i].dir));
        }
    }
    add_lent_path(task->mount, walk, change->ends[0]);
    add_lent_path(task->mount, walk, change->ends[1]);
    const struct walk_step *newest =
        before.count > 0 ? find_node(walk, before.steps[before.count - 1].ino) : NULL;
    if (newest != NULL) {
        add_step(walk, *newest);
    }
    for (size_t i = 0; i < 2; i++) {
        if (lasts[i] != NULL) {
            forget_name(walk, lasts[i]->dir, hash_of(lasts[i]->name));
            add_lent(walk, lasts[i]);
        }
    }
    return lasts[0] != NULL || lasts[1] != NULL;
}

/* True if the unasked second try of a rename may not have walked both paths. If it has, it has looked up the source, and
 * the name that had failed. */
static bool is_partial(const struct walk *walk, const struct walk_change *change)
{
    if (walk->attempt != ATTEMPT_UNASKED || change->ends[1] == NULL) {
        return false;
    }
    const struct walk_step *source = retry_find_step(walk, change->ends[0]->ino, change->names[0]);
    return walk->repeats == 0 || (source != NULL && source->is_early);
}

enum attempt retry_take(struct task *task, uintptr_t kind, const struct walk_change *change)
{
    struct mount *mount = task->mount;
    const struct inode *const *ends = change->ends;
    name_cache_note_request(mount, tid_of(task));
    bool has_loans = mount->name_cache->by_node != NULL;
    struct walk *walk = retry_find_walk(mount, tid_of(task));
    task->path = (struct path_age){.mark = mount->change_count};
    if (walk == NULL && has_loans && tid_of(task) != 0 &&
        (walk = use_walk(mount, tid_of(task))) != NULL) {
        walk->mark = mount->change_count;
    }
    if (walk == NULL) {
        task->walk = tid_of(task) == 0 ? walk_of_unseen(task, kind, ends) : NULL;
        return ATTEMPT_FIRST;
    }
    HASH_DEL(mount->tasks->walks, walk);
    task->walk = walk;
    notice_later_call(walk);
    bool lacks_lookup = is_partial(walk, change);
    lacks_lookup |= has_loans && add_lent_steps(task, change);
    walk->shape.kind = kind;
    walk->shape.namesakes = count_namesakes(task, ends[0]) + count_namesakes(task, ends[1]);
    /* A second try looks up even lent names. */
    walk->is_doubtful =
        (lacks_lookup && walk->attempt != ATTEMPT_FIRST) ||
        is_doubtful(walk, kind != KIND_OPEN && task->inode != ends[0], ends[1] != NULL ? 2 : 1);
    if (walk->attempt > ATTEMPT_UNASKED && !walk->is_doubtful) {
        task->path = walk->path;
    }
    return walk->attempt;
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

void retry_drop_outdated(const struct task *task)
{
    struct walk *shared = tid_of(task) == 0 ? find_walk(task->mount, 0) : NULL;
    if (shared != NULL) {
        drop_steps(task->mount, shared, UINT64_MAX, true /* outdated_too */);
        shared->mark = shared->path.mark = task->mount->change_count;
    }
}

bool retry_ask(struct task *task, enum purpose purpose)
{
    struct mount *mount = task->mount;
    struct walk *walk = use_walk(mount, tid_of(task));
    if (walk == NULL) {
        return false;
    }
    if (walk->tid == 0) {
        retry_drop_outdated(task);
        task_fail(task, ERR_STALE);
        return true;
    }
    end_second_try(walk);
    walk->attempt = ATTEMPT_SAME_PATH;
    walk->mark = mount->change_count;
    if (task->walk != NULL) {
        walk->asked = task->walk->shape;
        walk->may_be_denied = task->walk->may_be_denied;
    }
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
    return (task->fi.flags == 0 && !process_opens(tid_of(task))) || process_reads(tid_of(task));
}

void retries_adopt(struct mount *mount)
{
    for (size_t i = 0; i < HANDOVER_RETRIES_MAX; i++) {
        struct handover_retry *record = &mount->handover->head->retries[i];
        struct walk *walk = record->tid != 0 ? use_walk(mount, record->tid) : NULL;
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
