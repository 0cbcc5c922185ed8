/* SPDX-License-Identifier: Apache-2.0
 *
 * The locks of lapsed sessions (ops/lapse.h): whether they are in anybody's way, and their removal when they are.
 *
 * A whole fleet can lapse with shared locks on one file. So no step here scans the locks that are compatible with a
 * shared flock. They have an index by type instead (locks/lock_row.c, invariant 4).
 */
#include "common/base/plant.h"
#include "server/tree/locks/lock.h"

/* ---- the locks of one session ---- */

static bool gather_found(void *arg, const struct indexed_lock *found)
{
    append(arg, found, sizeof(*found));
    return true;
}

bool lock_each_loaded(struct tree *tree, uint64_t session, loaded_lock_fn *each)
{
    struct buffer list = {0};
    bool goes_on = true;

    lock_each_of_session(tree, session, gather_found, &list);
    const struct indexed_lock *found = (const void *)list.data;
    for (size_t i = 0; goes_on && i < list.len / sizeof(*found); i++) {
        struct indexed_lock loaded = found[i];
        CHECK(lock_load(tree, found[i].set, found[i].state, &found[i].lock, &loaded.lock));
        goes_on = each(tree, &loaded);
    }
    buffer_done(&list);
    return goes_on;
}

static bool add_to_index(struct tree *tree, const struct indexed_lock *found)
{
    lock_index_lapsed(tree, found->set, found->state, &found->lock);
    return true;
}

static bool remove_from_index(struct tree *tree, const struct indexed_lock *found)
{
    lock_unindex_lapsed(tree, found->set, found->state, &found->lock);
    return true;
}

void locks_lapse(struct apply *apply, struct session_row *session)
{
    CHECK(session->info.lapsed_ns == 0);
    lock_each_loaded(apply->tree, session->info.id, add_to_index);
    session->info.lapsed_ns = MAX(apply->now_ns, 1);
    session_row_store(apply->tree, session);
    apply->tree->lapsed_count++;
}

void locks_end_lapse(struct tree *tree, struct session_row *session)
{
    CHECK(session->info.lapsed_ns != 0 && tree->lapsed_count > 0);
    lock_each_loaded(tree, session->info.id, remove_from_index);
    session->info.lapsed_ns = 0;
    session_row_store(tree, session);
    tree->lapsed_count--;
}

/* ---- waiting requests ---- */

static bool take_first(void *arg, const struct tree_lock *lock)
{
    *(struct tree_lock *)arg = *lock;
    return false;
}

/* True if another lapsed session shares the bytes of this read lock. No request of a third session conflicts with those,
 * so the queue need not be read. A request of that session itself would be in the index. */
static bool is_shared_with_lapsed(struct tree *tree, struct lock_set set,
                                  const struct tree_lock *own)
{
    struct tree_lock other;

    return own->type == LOCK_READ && tree->lapsed_count != 0 &&
           lock_each_lapsed(tree, set, LOCK_WRITE, lock_stop, NULL) &&
           !lock_each_lapsed(tree, set, LOCK_READ, take_first, &other) &&
           other.start <= own->start && own->end <= other.end;
}

static bool is_compatible(void *arg, const struct tree_lock *request)
{
    const struct tree_lock *own = arg;

    return request->session == own->session || !lock_conflicts(request, own);
}

static bool is_unwanted(struct tree *tree, const struct indexed_lock *found)
{
    struct tree_lock own = found->lock;

    if (lock_each(tree, found->set, LOCK_WAITS, lock_stop, NULL)) {
        return true; /* Nobody waits. */
    }
    return is_shared_with_lapsed(tree, found->set, &own) ||
           lock_each(tree, found->set, LOCK_WAITS, is_compatible, &own);
}

bool locks_are_unwanted(struct tree *tree, uint64_t session)
{
    return PLANT(LAPSE_IGNORES_WAITERS, true, lock_each_loaded(tree, session, is_unwanted));
}

/* ---- rivals ---- */

struct rivals {
    const struct tree_lock *wanted;
    struct buffer *sessions;
};

static bool gather_rival(void *arg, const struct tree_lock *lock)
{
    const struct rivals *rivals = arg;

    if (lock_conflicts(lock, rivals->wanted)) {
        append_number(rivals->sessions, lock->session, 8);
    }
    return true;
}

void lock_find_lapsed(struct tree *tree, struct lock_set set, const struct tree_lock *wanted,
                      struct buffer *sessions)
{
    struct rivals rivals = {.wanted = wanted, .sessions = sessions};

    if (tree->lapsed_count == 0) {
        return;
    }
    lock_each_lapsed(tree, set, LOCK_WRITE, gather_rival, &rivals);
    if (wanted->type == LOCK_WRITE) {
        lock_each_lapsed(tree, set, LOCK_READ, gather_rival, &rivals);
    }
}

void locks_take_from_lapsed(struct apply *apply, uint64_t id)
{
    struct tree *tree = apply->tree;
    struct session_row session;

    CHECK(session_row_load(tree, id, &session));
    if (session.info.lapsed_ns == 0) {
        return; /* It had several locks in the way. */
    }
    locks_end_lapse(tree, &session);
    while (tree_locks_drop(apply, id, /* waits_only */ false)) {
    }
    append(&tree->output.ended, &id, PLANT(LAPSED_OUTLIVES_LOCKS, 0, sizeof(id)));
}

/* ---- the paths of locked files ---- */

struct path_check {
    struct tree *tree;
    uint64_t zxid;
    bool has_moved;
};

static void check_name(void *arg, uint64_t parent, struct node_name name, uint64_t moved)
{
    struct path_check *check = arg;
    struct node dir = {.row = {0}};

    (void)name;
    while (moved <= check->zxid && parent != ROOT_INO) {
        CHECK(node_load(check->tree, parent, &dir));
        moved = dir.attr.moved;
        parent = dir.attr.parent;
    }
    check->has_moved = check->has_moved || moved > check->zxid;
    node_done(&dir);
}

/* True if the node is gone, or if it or a directory above it has got its name after the entry `zxid`. */
static bool has_moved_since(struct tree *tree, uint64_t ino, uint64_t zxid)
{
    struct node node = {.row = {0}};
    struct path_check check = {.tree = tree, .zxid = zxid};

    if (!node_load(tree, ino, &node)) {
        check.has_moved = true;
    } else if (node_is_linked(&node.attr)) {
        tree_names(tree, ino, check_name, &check);
    } else {
        check_name(&check, node.attr.parent, node.name, node.attr.moved);
    }
    node_done(&node);
    return check.has_moved;
}

static bool has_its_paths(struct tree *tree, const struct indexed_lock *found)
{
    return !found->lock.has_lost_name && !has_moved_since(tree, found->set.ino, found->lock.zxid);
}

bool locks_have_their_paths(struct tree *tree, uint64_t session)
{
    return lock_each_loaded(tree, session, has_its_paths);
}

static bool find_oldest(void *arg, const struct tree_lock *lock)
{
    uint64_t *zxid = arg;

    *zxid = MIN(*zxid, lock->zxid);
    return true;
}

void lock_note_moves(struct tree *tree, struct lock_set set, struct tree_lock *granted)
{
    struct session_row session;
    uint64_t zxid = granted->zxid;

    if (tree->lapsed_count == 0 || !session_row_load(tree, granted->session, &session) ||
        session.info.lapsed_ns == 0) {
        return;
    }
    lock_each_of_owner(tree, set, granted, find_oldest, &zxid);
    granted->has_lost_name = granted->has_lost_name || has_moved_since(tree, set.ino, zxid);
}

static void mark_lost_name(struct tree *tree, struct lock_set set, enum lock_state state)
{
    struct buffer locks = {0};

    lock_list_read(tree, set, state, SIZE_MAX, &locks);
    for (size_t i = 0; i < lock_list_count(&locks); i++) {
        struct tree_lock lock = *lock_list_at(&locks, i);
        if (!lock.has_lost_name) {
            lock_remove(tree, set, state, &lock);
            lock.has_lost_name = true;
            lock_store(tree, set, state, &lock);
        }
    }
    buffer_done(&locks);
}

void locks_note_lost_name(struct tree *tree, uint64_t ino)
{
    if (tree->feature_level < FEATURE_LAPSES || tree->lock_count == 0) {
        return;
    }
    for (enum lock_space space = LOCK_FLOCK; space <= LOCK_SLOTS; space++) {
        mark_lost_name(tree, (struct lock_set){ino, space}, LOCK_HELD);
        mark_lost_name(tree, (struct lock_set){ino, space}, LOCK_WAITS);
    }
}
