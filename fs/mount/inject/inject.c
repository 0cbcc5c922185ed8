/* SPDX-License-Identifier: Apache-2.0
 *
 * The queue of injection operations, and the table of names that they will change.
 *
 * An operation that is dropped is logged as event_lost. That happens above INJECT_QUEUE_MAX, for example, or if programs
 * look up a new directory without a pause.
 *
 * Invariant 1: the queue is in commit order. An operation starts when no older queued operation shares a node or a
 * directory with it.
 * Invariant 2: a queued operation holds references to its inodes, so their numbers stay valid.
 * Invariant 3: a worker sees the tree as it was before the queued operations. The names that those operations change
 * resolve to the old nodes (inject_old_name), and paths use the old names (inject_place.c).
 */
#include "fs/mount/inject/inject_internal.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "common/base/check.h"
#include "common/base/logging.h"
#include "common/base/text.h"
#include "fs/mount/kernel/order.h"
#include "fs/mount/nodes/name_cache.h"

#define LOOK_MAX 64u /* how many queued operations are searched for one that can start */

#define MINOR_WITH_STABLE_NAMES 42u  /* protocol version of Linux 6.14 */
#define ANY_THREAD              (-1) /* as inject_op.mover: several threads, or an unseen one */

/* A name that queued operations will change. `count` is the number of those operations. */
struct pending {
    UT_hash_handle hh;
    size_t count;
    struct pending_key {
        uint64_t parent;
        char name[NAME_BYTES_SHOWN + 1];
    } key;
};

/* ---- names ---- */

static void key_set(struct pending_key *key, uint64_t parent, const char *name, size_t len)
{
    memset(key, 0, sizeof *key);
    key->parent = parent;
    memcpy(key->name, name, len);
}

static struct pending *pending_find(const struct injection *injection, uint64_t parent,
                                    const char *name, size_t len)
{
    struct pending_key key;
    struct pending *pending = NULL;
    key_set(&key, parent, name, len);
    HASH_FIND(hh, injection->pending, &key, sizeof key, pending);
    return pending;
}

static void pending_add(struct injection *injection, uint64_t parent, const char *name)
{
    if (parent == INJECT_NOWHERE) {
        return;
    }
    struct pending *pending = pending_find(injection, parent, name, strlen(name));
    if (pending == NULL) {
        pending = xcalloc(1, sizeof *pending);
        key_set(&pending->key, parent, name, strlen(name));
        HASH_ADD(hh, injection->pending, key, sizeof pending->key, pending);
    }
    pending->count++;
}

static void pending_remove(struct injection *injection, uint64_t parent, const char *name)
{
    if (parent == INJECT_NOWHERE) {
        return;
    }
    struct pending *pending = pending_find(injection, parent, name, strlen(name));
    CHECK(pending != NULL && pending->count > 0);
    if (--pending->count == 0) {
        HASH_DEL(injection->pending, pending);
        free(pending);
    }
}

static bool is_at(const struct inject_op *op, uint64_t parent, const char *name)
{
    return op->at.parent == parent && strcmp(op->at.name, name) == 0;
}

static bool is_to(const struct inject_op *op, uint64_t parent, const char *name)
{
    return inject_has_two_places(op->what.kind) && op->to.parent == parent &&
           strcmp(op->to.name, name) == 0;
}

/* ---- lost events ----
 *
 * An event that cannot be injected is counted, and the first such event in a directory is logged with its path. In
 * place of the lost events, the watchers of the directory and of the file are told to rescan. This happens within a
 * second after the queue has room again. */

/* A directory or file whose watchers have missed an event. */
struct lost {
    UT_hash_handle hh;
    struct inode *node; /* one reference */
    uint64_t zxid;      /* the watchers have heard of the changes up to this entry */
};

static void log_lost(const struct injection *injection, const struct inject_name *name,
                     const struct inode *node, const char *reason)
{
    const struct inode *dir = inode_find(injection->mount, name->parent);
    AUTO(buffer_done) struct buffer path = {0};
    AUTO(buffer_done) struct buffer word = {0};
    inode_path(injection->mount, dir != NULL ? dir : node, &path);
    if (dir != NULL) {
        buffer_printf(&path, "/%s", name->name);
    }
    text_escape(&word, path.data, path.len, true /* blanks_too */);
    log_warn("replay", "event_lost", "path=%.*s reason=%s", (int)word.len, (const char *)word.data,
             reason);
}

bool inject_note_lost(struct injection *injection, struct inode *inode, uint64_t zxid)
{
    struct lost *lost = NULL;
    HASH_FIND_PTR(injection->lost, &inode, lost);
    if (lost != NULL) {
        return false;
    }
    lost = xcalloc(1, sizeof *lost);
    lost->node = inode;
    lost->zxid = zxid;
    HASH_ADD_PTR(injection->lost, node, lost);
    inode_ref(inode);
    return true;
}

/* Records that the operation's event about this name was lost. `reason` is one word. */
static void note_lost_name(struct injection *injection, const struct inject_op *op,
                           const struct inject_name *name, const char *reason)
{
    uint64_t zxid = op->position.zxid;
    bool is_first = inode_has_lookups(op->node) && inject_note_lost(injection, op->node, zxid);
    if (inject_is_referenced_dir(injection->mount, name->parent)) {
        is_first = inject_note_lost(injection, inode_find(injection->mount, name->parent), zxid);
    }
    if (is_first) {
        log_lost(injection, name, op->node, reason);
    }
}

void inject_rescan_dir(struct mount *mount, struct inode *dir)
{
    if (mount->injection != NULL && dir->nlookup[FACE_DIR] > 0) {
        (void)inject_note_lost(mount->injection, dir, mount->injection->position.zxid);
    }
}

void inject_rescan(struct injection *injection)
{
    while (injection->lost != NULL && injection->stats.waiting < INJECT_QUEUE_MAX / 2) {
        struct lost *lost = injection->lost;
        HASH_DEL(injection->lost, lost);
        if (!injection->is_closing) {
            inject_queue_rescan(injection, lost->node, lost->zxid);
        }
        inode_unref(injection->mount, lost->node);
        free(lost);
    }
}

void inject_save_position(const struct injection *injection)
{
    const struct inject_op *oldest = injection->queue;
    struct handover_position position = oldest != NULL ? oldest->position : injection->position;
    if (injection->has_gap || injection->lost != NULL || injection->rescans > 0) {
        position.zxid = 0;
    }
    position.is_current = position.zxid != 0 && oldest == NULL && injection->source == INJECT_LIVE;
    injection->mount->handover->head->injected = position;
}

/* ---- operations ---- */

void inject_op_free(struct injection *injection, struct inject_op *op)
{
    inode_unref(injection->mount, op->node);
    inode_unref(injection->mount, op->other);
    free(op);
}

/* Dequeues and frees the operation. */
static void op_end(struct injection *injection, struct inject_op *op)
{
    CHECK(op->order == NULL);
    DL_DELETE(injection->queue, op);
    DL_DELETE2(op->node->injections, op, node_prev, node_next);
    injection->stats.waiting--;
    injection->moves -= inject_moves_dir(op) ? 1 : 0;
    injection->rescans -= op->is_rescan ? 1 : 0;
    if (inject_changes_names(op->what.kind)) {
        pending_remove(injection, op->at.parent, op->at.name);
    }
    if (inject_has_two_places(op->what.kind)) {
        pending_remove(injection, op->to.parent, op->to.name);
    }
    inject_op_free(injection, op);
    inject_save_position(injection);
}

static void note_lost(struct injection *injection, const struct inject_op *op, const char *reason)
{
    injection->stats.dropped++;
    if (op->is_rescan || injection->is_closing) {
        return;
    }
    note_lost_name(injection, op, &op->at, reason);
    if (inject_has_two_places(op->what.kind)) {
        note_lost_name(injection, op, &op->to, reason);
    }
}

void inject_op_drop(struct injection *injection, struct inject_op *op, const char *reason)
{
    note_lost(injection, op, reason);
    op_end(injection, op);
}

/* True if the operation concerns this node or directory. */
static bool op_involves(const struct inject_op *op, uint64_t ino)
{
    return op->at.parent == ino || op->node->ino == ino ||
           (op->other != NULL && op->other->ino == ino) ||
           (inject_has_two_places(op->what.kind) && op->to.parent == ino);
}

/* True if `op` must wait for `older`. A directory move conflicts with every operation, because it changes all paths
 * through the directory. */
static bool op_conflicts(const struct inject_op *op, const struct inject_op *older)
{
    return inject_moves_dir(op) || inject_moves_dir(older) || op_involves(older, op->at.parent) ||
           op_involves(older, op->node->ino) ||
           (op->other != NULL && op_involves(older, op->other->ino)) ||
           (inject_has_two_places(op->what.kind) && op_involves(older, op->to.parent));
}

struct inject_op *inject_next(const struct injection *injection)
{
    if (injection->queue == NULL || name_cache_delays_injection(injection->mount)) {
        return NULL;
    }
    uint64_t done = inval_inodes_done(injection->mount->inval);
    unsigned looked = 0;
    struct inject_op *op = NULL;
    DL_FOREACH(injection->queue, op)
    {
        if (++looked > LOOK_MAX) {
            return NULL;
        }
        bool free_to_start = op->order == NULL && op->ticket <= done;
        const struct inject_op *older = injection->queue;
        for (; free_to_start && older != op; older = older->next) {
            free_to_start = !op_conflicts(op, older);
        }
        if (free_to_start) {
            return op;
        }
    }
    return NULL;
}

/* Repeats an operation on the kinodes that it has not reached. */
static void repeat_on_other_kinodes(struct mount *mount, const struct inject_op *op)
{
    enum inject_kind kind = op->what.kind;
    if (op->kinode != 0 || inject_face(op) == FACE_DIR || inject_makes_node(kind)) {
        return;
    }
    inject_on_other_kinodes(mount, op->node, kind == INJECT_EXCHANGE ? INJECT_RENAME : kind,
                            op->used_nodeid);
    if (op->other != NULL) {
        inject_on_other_kinodes(mount, op->other,
                                kind == INJECT_EXCHANGE ? INJECT_RENAME : INJECT_UNLINK,
                                op->other_used_nodeid);
    }
}

/* Queues a change of a node again if this host has taken away the name in the operation. The node's watchers, and those
 * of its new name, have not heard of the change yet. Returns false if the name is still right. */
static bool follow_node(struct injection *injection, const struct inject_op *op)
{
    struct inode *node = op->node;
    bool has_name = !node->gone && node->name != NULL;
    if (inject_changes_names(op->what.kind) || op->at.parent == INJECT_NOWHERE ||
        op->at.parent == node->ino ||
        (has_name && inode_is_named(node, op->at.parent, op->at.name, strlen(op->at.name)))) {
        return false;
    }
    const struct inject_subject now = inject_subject(has_name ? node->attr.parent : INJECT_NOWHERE,
                                                     node->name, node, inject_face(op));
    inject_queue_change(injection, op->what.kind, &now);
    return true;
}

/* True if the operation would create a name that this host has changed since, or remove a living directory. */
static bool is_superseded(const struct inject_op *op)
{
    return (inject_makes_node(op->what.kind) && op->at.parent == INJECT_NOWHERE) ||
           inject_is_outdated_rescan(op);
}

/* True if the kernel has forgotten the directory since the creation was queued, so that nobody can be watching it. */
static bool is_unwatched_creation(const struct inject_op *op)
{
    return inject_makes_node(op->what.kind) && op->order->at.nodeid == OWN_NODEID;
}

void inject_answered(struct injection *injection, struct inject_op *op, struct inject_result result)
{
    /* A worker gets ENOMEM for a missing name (ops_lookup.c). */
    int error = result.error == ENOMEM ? ENOENT : result.error;
    inject_order_ended(injection, op->order);
    /* Keep op->order set during the calls that queue operations, so that no other worker takes `op` meanwhile. */
    bool is_done = error == 0 || is_superseded(op) || is_unwatched_creation(op) ||
                   (error == ENOENT && follow_node(injection, op));
    bool has_collided = error == ESTALE || (error == EEXIST && op->what.kind == INJECT_DIR);
    /* The last try goes by nodeid. It would move the dentry of a covered directory, and so detach the mount on top. */
    if (!is_done && error != EXDEV &&
        (op->changed_here || (has_collided && ++op->collisions < INJECT_COLLISIONS_MAX) ||
         ++op->failures < INJECT_TRIES)) {
        op->order = NULL;
        op->has_bad_path = result.has_bad_path;
        op->is_moved = false;
        op->parked_nlookup = 0;
        op->changed_here = false;
        return;
    }
    repeat_on_other_kinodes(injection->mount, op);
    op->order = NULL;
    if (is_done) {
        op->node->awaits_close = op->what.kind == INJECT_MODIFY ||
                                 (op->node->awaits_close && !inject_opens(op->what.kind));
        injection->stats.done++;
        op_end(injection, op);
    } else {
        inject_op_drop(injection, op, strerrorname_np(error));
    }
}

void inject_queue(struct injection *injection, struct inject_op *op)
{
    op->position = injection->position;
    if (injection->stats.waiting >= INJECT_QUEUE_MAX) {
        note_lost(injection, op, "too_many");
        inject_op_free(injection, op);
        return;
    }
    if (inject_changes_names(op->what.kind)) {
        pending_add(injection, op->at.parent, op->at.name);
    }
    if (inject_has_two_places(op->what.kind)) {
        pending_add(injection, op->to.parent, op->to.name);
    }
    op->ticket = inval_inodes_queued(injection->mount->inval);
    injection->stats.waiting++;
    injection->moves += inject_moves_dir(op) ? 1 : 0;
    injection->rescans += op->is_rescan ? 1 : 0;
    DL_APPEND(injection->queue, op);
    DL_APPEND2(op->node->injections, op, node_prev, node_next);
    inject_workers_start(injection);
}

/* ---- for the handlers of requests ---- */

/* Takes one name out of an operation. The rest is still injected, for the watchers of the other name and of the nodes. */
static void cut_name(struct injection *injection, struct inject_op *op, struct inject_name *name)
{
    pending_remove(injection, name->parent, name->name);
    name->parent = INJECT_NOWHERE;
    op->changed_here = op->order != NULL;
    if (name == &op->to && op->what.kind == INJECT_RENAME) {
        /* The kernel has the node under a newer name, and a directory must keep that dentry. */
        op->stand_in = inject_moves_dir(op) ? ++injection->last_moved : 0;
        op->other_used_nodeid =
            INJECT_NOWHERE; /* All kinodes of a replaced file get a follow-up. */
    }
}

void inject_touch(struct mount *mount, uint64_t parent, const char *name, size_t len)
{
    struct injection *injection = mount->injection;
    struct inject_op *op = NULL;
    struct inject_op *next = NULL;
    if (injection == NULL || pending_find(injection, parent, name, len) == NULL) {
        return;
    }
    DL_FOREACH_SAFE(injection->queue, op, next)
    {
        if (inject_changes_names(op->what.kind) && is_at(op, parent, name)) {
            cut_name(injection, op, &op->at);
        }
        if (is_to(op, parent, name)) {
            cut_name(injection, op, &op->to);
        }
        if (is_superseded(op) && op->order == NULL) {
            op_end(injection, op);
        }
    }
}

bool inject_will_move(const struct mount *mount, const struct inode *dir)
{
    if (mount->injection == NULL || mount->injection->moves == 0 ||
        inode_face(&dir->attr) != FACE_DIR) {
        return false;
    }
    /* Its present name is not pending if this host has renamed it since. */
    for (const struct inject_op *op = dir->injections; op != NULL; op = op->node_next) {
        if (inject_moves_dir(op)) {
            return true;
        }
    }
    return dir->name != NULL &&
           pending_find(mount->injection, dir->attr.parent, dir->name, strlen(dir->name)) != NULL;
}

bool inject_is_pending(const struct mount *mount, uint64_t parent, const char *name)
{
    const struct injection *injection = mount->injection;
    return injection != NULL && (injection->source != INJECT_LIVE ||
                                 pending_find(injection, parent, name, strlen(name)) != NULL);
}

bool inject_will_open(const struct mount *mount, const struct inode *file)
{
    const struct inject_op *op = mount->injection != NULL ? file->injections : NULL;
    while (op != NULL && !inject_opens(op->what.kind)) {
        op = op->node_next;
    }
    return op != NULL;
}

/* Returns the node that the operation renames to this name, or NULL. */
static const struct inode *renamed_to(const struct inject_op *op, uint64_t parent, const char *name)
{
    if (is_to(op, parent, name)) {
        return op->node;
    }
    return op->what.kind == INJECT_EXCHANGE && is_at(op, parent, name) ? op->other : NULL;
}

/* True if a queued LOOKUP would show no sign of a rename between these names. */
static bool look_alike(const struct inject_name *one, const struct inject_name *other)
{
    return one->parent == other->parent && strlen(one->name) == strlen(other->name);
}

/* A lookup takes the dentry of a directory straight to its last name, so the earlier queued renames count too. */
static bool may_leave_no_trace(const struct inject_op *op)
{
    for (const struct inject_op *older = op->node->injections; older != op;
         older = older->node_next) {
        if (inject_moves_dir(older) && look_alike(&older->at, &op->to)) {
            return true;
        }
    }
    return look_alike(&op->at, &op->to);
}

bool inject_note_lookup(struct mount *mount, uint64_t parent, const char *name, pid_t tid)
{
    if (mount->fuse_minor >= MINOR_WITH_STABLE_NAMES || mount->injection == NULL ||
        pending_find(mount->injection, parent, name, strlen(name)) == NULL ||
        inject_is_worker(mount, tid)) {
        return false;
    }
    bool may_be_renamed = false;
    for (struct inject_op *op = mount->injection->queue; op != NULL; op = op->next) {
        const struct inode *node = renamed_to(op, parent, name);
        bool is_dir = node != NULL && inode_face(&node->attr) == FACE_DIR;
        /* Dropping the dentry of a directory detaches the mounts below it. */
        if (node == NULL || (is_dir && !may_leave_no_trace(op))) {
            continue;
        }
        if (op->mover != 0 && op->mover != tid) {
            may_be_renamed = true;
        }
        /* A directory has only one dentry, so this lookup can rename it. */
        if (is_dir && !op->is_moved) {
            op->mover = tid == 0 || may_be_renamed ? ANY_THREAD : tid;
        }
    }
    return may_be_renamed;
}

enum face inject_face(const struct inject_op *op)
{
    return S_ISDIR(op->what.mode) ? FACE_DIR : FACE_FILE;
}

bool inject_old_name(const struct mount *mount, uint64_t parent, const char *name,
                     struct inode **out_node, enum face *out_face)
{
    const struct inject_op *op = NULL;
    *out_node = NULL;
    if (pending_find(mount->injection, parent, name, strlen(name)) == NULL) {
        return false;
    }
    DL_FOREACH(mount->injection->queue, op)
    {
        if (!inject_changes_names(op->what.kind)) {
            continue;
        }
        if (is_at(op, parent, name)) {
            bool was_there = op->what.kind == INJECT_UNLINK || op->what.kind == INJECT_RMDIR ||
                             inject_has_two_places(op->what.kind);
            *out_node = was_there ? op->node : NULL;
            *out_face = inject_face(op);
            return true;
        }
        if (is_to(op, parent, name)) {
            *out_node = op->other;
            *out_face = op->other != NULL ? inode_face(&op->other->attr) : FACE_FILE;
            return true;
        }
    }
    return false;
}

struct inject_stats inject_stats(const struct mount *mount)
{
    return mount->injection != NULL ? mount->injection->stats : (struct inject_stats){0};
}
