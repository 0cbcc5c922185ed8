/* SPDX-License-Identifier: Apache-2.0
 *
 * Stores locks as rows.
 *
 * Invariants:
 *   1. Each lock has an 'L' row, keyed by its node, and a 'K' row, keyed by its session. When a session ends, its locks
 *      are found by the 'K' rows.
 *   2. The row 'K' be64(session) counts the session's locks. It is absent if the count is 0.
 *   3. No row of a set sorts before the `from` key of the set's lock_front.
 *   4. Each lock of a lapsed session has a second 'L' row, keyed by its type.
 */
#include "server/tree/locks/lock.h"

#define LOCK_FORMAT_BASE  1u
#define LOCK_FORMAT_ASKED 2u  /* from FEATURE_ZOOKEEPER on */
#define LOCK_FORMAT_SINCE 3u  /* from FEATURE_CLIENTS on */
#define LOCK_FORMAT_NAMED 4u  /* from FEATURE_PASSING on */
#define LOCK_FORMAT_LINKS 5u  /* from FEATURE_LAPSES on */
#define LOCK_LAPSED       'l' /* stands in the place of the state in the key of invariant 4 */
#define LOCK_ROW_BYTES    (68u + LOCK_PROGRAM_BYTES_MAX + LOCK_COMMAND_BYTES_MAX)

/* A lock's row holds a format byte and these fields. LOCK_FORMAT_BASE ends before `asked`. LOCK_FORMAT_ASKED ends
 * before `since_ns`. LOCK_FORMAT_SINCE ends before `passes`, and LOCK_FORMAT_NAMED before `has_lost_name`. */
static const struct row_field lock_fields[] = {
    ROW_FIELD(tree_lock, type, 1),
    ROW_FIELD(tree_lock, session, 8),
    ROW_FIELD(tree_lock, owner, 8),
    ROW_FIELD(tree_lock, start, 8),
    ROW_FIELD(tree_lock, end, 8),
    ROW_FIELD(tree_lock, zxid, 8),
    ROW_FIELD(tree_lock, pid, 4),
    ROW_FIELD(tree_lock, asked, 8),
    ROW_FIELD(tree_lock, since_ns, 8),
    ROW_FIELD(tree_lock, passes, 1),
    ROW_FIELD(tree_lock, program, LOCK_PROGRAM_BYTES_MAX),
    ROW_FIELD(tree_lock, has_lost_name, 1),
    ROW_FIELD(tree_lock, user, 4),
    ROW_FIELD(tree_lock, command, LOCK_COMMAND_BYTES_MAX),
    {0},
};

static const size_t row_bytes[] = {[LOCK_FORMAT_BASE] = 46,
                                   [LOCK_FORMAT_ASKED] = 54,
                                   [LOCK_FORMAT_SINCE] = 62,
                                   [LOCK_FORMAT_NAMED] = 63 + LOCK_PROGRAM_BYTES_MAX,
                                   [LOCK_FORMAT_LINKS] = LOCK_ROW_BYTES};

/* Offsets in the key of a 'K' row. */
enum index_offset {
    INDEX_OWNER = 9,
    INDEX_STATE = 17,
    INDEX_SPACE = 18,
    INDEX_INO = 19,
    INDEX_START_OR_TICKET = 27,
    INDEX_BYTES = 35,
};

static uint8_t format_of(const struct tree *tree)
{
    if (tree->feature_level >= FEATURE_LAPSES) {
        return LOCK_FORMAT_LINKS;
    }
    if (tree->feature_level >= FEATURE_PASSING) {
        return LOCK_FORMAT_NAMED;
    }
    if (tree->feature_level >= FEATURE_CLIENTS) {
        return LOCK_FORMAT_SINCE;
    }
    return tree->feature_level >= FEATURE_ZOOKEEPER ? LOCK_FORMAT_ASKED : LOCK_FORMAT_BASE;
}

static void decode(const uint8_t *row, size_t len, struct tree_lock *out)
{
    CHECK(row[0] <= LOCK_FORMAT_LINKS && len == row_bytes[row[0]]);
    *out = (struct tree_lock){0};
    fields_decode(lock_fields, row + 1, len - 1, out);
}

/* Builds the key prefix of a set's 'L' rows in this state, and appends the first `count` elements of `numbers`. */
static struct row_key key_of_set(struct lock_set set, enum lock_state state,
                                 const uint64_t *numbers, size_t count)
{
    struct row_key key = key_of(LOCK_ROW, set.ino);

    key_append(&key, set.space, 1);
    key_append(&key, state, 1);
    for (size_t i = 0; i < count; i++) {
        key_append(&key, numbers[i], 8);
    }
    return key;
}

static struct row_key key_of_lock(struct lock_set set, enum lock_state state,
                                  const struct tree_lock *lock)
{
    return state == LOCK_HELD
               ? key_of_set(set, state, (uint64_t[]){lock->session, lock->owner, lock->start}, 3)
               : key_of_set(set, state, &lock->zxid, 1);
}

/* The prefix of an owner's 'K' rows in this state and space. */
static struct row_key key_of_owner(const struct tree_lock *owner, enum lock_state state,
                                   enum lock_space space)
{
    struct row_key key = key_of_pair(SESSION_LOCK_ROW, owner->session, owner->owner);

    key_append(&key, state, 1);
    key_append(&key, space, 1);
    return key;
}

static struct row_key key_of_index(struct lock_set set, enum lock_state state,
                                   const struct tree_lock *lock)
{
    struct row_key key = key_of_owner(lock, state, set.space);

    key_append(&key, set.ino, 8);
    key_append(&key, state == LOCK_HELD ? lock->start : lock->zxid, 8);
    return key;
}

static struct row_key key_of_lapsed_type(struct lock_set set, enum lock_type type)
{
    struct row_key key = key_of(LOCK_ROW, set.ino);

    key_append(&key, set.space, 1);
    key_append(&key, LOCK_LAPSED, 1);
    key_append(&key, type, 1);
    return key;
}

static struct row_key key_of_lapsed(struct lock_set set, enum lock_state state,
                                    const struct tree_lock *lock)
{
    struct row_key key = key_of_lapsed_type(set, lock->type);

    key_append(&key, state, 1);
    key_append(&key, lock->session, 8);
    key_append(&key, lock->owner, 8);
    key_append(&key, state == LOCK_HELD ? lock->start : lock->zxid, 8);
    return key;
}

/* ---- the first row of a set ---- */

/* A lock_front remembers the first live row of a lock set, so that scans can start there. The rows of a long queue of waiters
 * reach RocksDB, so each leaves a tombstone until the next reclaim. Without the lock_front, every handover would step over
 * those of all earlier waiters. */

static struct lock_front *front_of(struct tree *tree, enum lock_state state)
{
    return state == LOCK_HELD ? &tree->locks_held : &tree->locks_waiting;
}

static bool front_is_of(const struct lock_front *front, const struct row_key *key)
{
    return front->prefix_len != 0 && key->len >= front->prefix_len &&
           memcmp(front->from.bytes, key->bytes, front->prefix_len) == 0;
}

struct visit {
    struct lock_front *front; /* where to record the first row found, or NULL */
    lock_fn *each;
    void *arg;
};

static bool visit_lock(void *arg, const struct row *row)
{
    struct visit *visit = arg;
    struct tree_lock lock;

    decode(row->value, row->value_len, &lock);
    if (visit->front != NULL) {
        visit->front->from.len = row->key_len;
        memcpy(visit->front->from.bytes, row->key, row->key_len);
        visit->front = NULL;
    }
    return visit->each(visit->arg, &lock);
}

bool lock_each(struct tree *tree, struct lock_set set, enum lock_state state, lock_fn *each,
               void *arg)
{
    struct row_key prefix = key_of_set(set, state, NULL, 0);
    struct lock_front *front = front_of(tree, state);
    struct visit visit = {.front = front, .each = each, .arg = arg};

    if (!front_is_of(front, &prefix)) {
        *front = (struct lock_front){.from = prefix, .prefix_len = prefix.len};
    }
    bool is_at_end = row_scan(tree, front->from, prefix.len, visit_lock, &visit);
    /* If visit.front is still set, the scan found no row, so the lock set is empty. Future scans can start at the end
     * of the set's key range until a row is stored. */
    if (visit.front != NULL) {
        front->from = key_of_set(set, state, &(uint64_t){UINT64_MAX}, 1);
    }
    return is_at_end;
}

bool lock_each_of_owner(struct tree *tree, struct lock_set set, const struct tree_lock *owner,
                        lock_fn *each, void *arg)
{
    struct row_key key = key_of_set(set, LOCK_HELD, (uint64_t[]){owner->session, owner->owner}, 2);

    return row_scan(tree, key, key.len, visit_lock, &(struct visit){.each = each, .arg = arg});
}

bool lock_each_of_holder(struct tree *tree, struct lock_set set, uint64_t session, lock_fn *each,
                         void *arg)
{
    struct row_key key = key_of_set(set, LOCK_HELD, &session, 1);

    return row_scan(tree, key, key.len, visit_lock, &(struct visit){.each = each, .arg = arg});
}

bool lock_each_lapsed(struct tree *tree, struct lock_set set, enum lock_type type, lock_fn *each,
                      void *arg)
{
    struct row_key key = key_of_lapsed_type(set, type);

    return row_scan(tree, key, key.len, visit_lock, &(struct visit){.each = each, .arg = arg});
}

bool lock_stop(void *arg, const struct tree_lock *lock)
{
    (void)arg;
    (void)lock;
    return false;
}

struct visit_index {
    indexed_lock_fn *each;
    void *arg;
};

static bool visit_index(void *arg, const struct row *row)
{
    const struct visit_index *visit = arg;
    const uint8_t *key = row->key;

    if (row->key_len == INDEX_OWNER) {
        return true; /* skip the row with the session's count */
    }
    CHECK_OP(row->key_len, ==, INDEX_BYTES);
    uint64_t number = get_be64(key + INDEX_START_OR_TICKET);
    const struct indexed_lock found = {
        .set = {.ino = get_be64(key + INDEX_INO), .space = (enum lock_space)key[INDEX_SPACE]},
        .state = (enum lock_state)key[INDEX_STATE],
        .lock = {.session = get_be64(key + 1),
                 .owner = get_be64(key + INDEX_OWNER),
                 .start = number,
                 .zxid = number},
    };
    return visit->each(visit->arg, &found);
}

void lock_each_of_session(struct tree *tree, uint64_t session, indexed_lock_fn *each, void *arg)
{
    row_scan(tree, key_of(SESSION_LOCK_ROW, session), INDEX_OWNER, visit_index,
             &(struct visit_index){each, arg});
}

struct to_reader {
    tree_lock_fn *each;
    void *arg;
};

static bool visit_row(void *arg, const struct indexed_lock *found)
{
    const struct to_reader *reader = arg;

    return reader->each(reader->arg, found->set.ino, found->set.space, found->state == LOCK_WAITS);
}

void tree_locks_of_session(struct tree *tree, uint64_t session, tree_lock_fn *each, void *arg)
{
    lock_each_of_session(tree, session, visit_row, &(struct to_reader){each, arg});
}

void lock_each_range_wait(struct tree *tree, const struct tree_lock *owner, indexed_lock_fn *each,
                          void *arg)
{
    row_scan(tree, key_of_owner(owner, LOCK_WAITS, LOCK_RANGE), INDEX_INO, visit_index,
             &(struct visit_index){each, arg});
}

bool lock_owner_waits_for_range(struct tree *tree, const struct tree_lock *owner)
{
    return row_has_prefix(tree, key_of_owner(owner, LOCK_WAITS, LOCK_RANGE));
}

bool lock_owner_is_known(struct tree *tree, const struct tree_lock *owner)
{
    return row_has_prefix(tree, key_of_pair(SESSION_LOCK_ROW, owner->session, owner->owner));
}

bool lock_load(struct tree *tree, struct lock_set set, enum lock_state state,
               const struct tree_lock *which, struct tree_lock *out)
{
    const struct buffer *row = row_read(tree, key_of_lock(set, state, which));

    if (row != NULL) {
        decode(row->data, row->len, out);
    }
    return row != NULL;
}

uint64_t tree_session_locks(struct tree *tree, uint64_t session)
{
    return row_number(tree, key_of(SESSION_LOCK_ROW, session));
}

static void put_lock(struct tree *tree, struct row_key key, const struct tree_lock *lock)
{
    uint8_t row[LOCK_ROW_BYTES] = {format_of(tree)};

    fields_encode(lock_fields, lock, row + 1);
    row_put(tree, key, row, row_bytes[row[0]]);
}

void lock_index_lapsed(struct tree *tree, struct lock_set set, enum lock_state state,
                       const struct tree_lock *lock)
{
    put_lock(tree, key_of_lapsed(set, state, lock), lock);
}

void lock_unindex_lapsed(struct tree *tree, struct lock_set set, enum lock_state state,
                         const struct tree_lock *lock)
{
    CHECK(lock->type != LOCK_NONE);
    row_remove(tree, key_of_lapsed(set, state, lock));
}

void lock_store(struct tree *tree, struct lock_set set, enum lock_state state,
                const struct tree_lock *lock)
{
    struct row_key key = key_of_lock(set, state, lock);
    struct lock_front *front = front_of(tree, state);

    put_lock(tree, key, lock);
    if (session_is_lapsed(tree, lock->session)) {
        lock_index_lapsed(tree, set, state, lock);
    }
    if (front_is_of(front, &key) &&
        omap_compare(key.bytes, key.len, front->from.bytes, front->from.len) < 0) {
        front->from = key;
    }
    row_put(tree, key_of_index(set, state, lock), "", 0);
    row_add_count(tree, key_of(SESSION_LOCK_ROW, lock->session), 1);
    tree->lock_count++;
}

void lock_remove(struct tree *tree, struct lock_set set, enum lock_state state,
                 const struct tree_lock *lock)
{
    if (session_is_lapsed(tree, lock->session)) {
        lock_unindex_lapsed(tree, set, state, lock);
    }
    row_remove(tree, key_of_lock(set, state, lock));
    row_remove(tree, key_of_index(set, state, lock));
    row_add_count(tree, key_of(SESSION_LOCK_ROW, lock->session), -1);
    tree->lock_count--;
}

uint64_t tree_lock_count(const struct tree *tree)
{
    return tree->lock_count;
}

static bool count_index(void *arg, const struct row *row)
{
    *(uint64_t *)arg += row->key_len == INDEX_BYTES ? 1 : 0;
    return true;
}

void locks_load(struct tree *tree)
{
    row_scan(tree, key_of(SESSION_LOCK_ROW, 0), 1, count_index, &tree->lock_count);
}

struct all_locks {
    tree_node_lock_fn *each;
    void *arg;
    enum lock_space space;
    bool waits;
};

static bool list_one(void *arg, const struct tree_lock *lock)
{
    const struct all_locks *all = arg;

    return all->each(all->arg, all->space, all->waits, lock);
}

void tree_locks_of_node(struct tree *tree, uint64_t ino, tree_node_lock_fn *each, void *arg)
{
    for (enum lock_space space = LOCK_FLOCK; space <= LOCK_SLOTS; space++) {
        struct lock_set set = {.ino = ino, .space = space};
        if (!lock_each(tree, set, LOCK_HELD, list_one,
                       &(struct all_locks){each, arg, space, false}) ||
            !lock_each(tree, set, LOCK_WAITS, list_one,
                       &(struct all_locks){each, arg, space, true})) {
            return;
        }
    }
}
