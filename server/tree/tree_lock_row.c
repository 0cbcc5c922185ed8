/* SPDX-License-Identifier: Apache-2.0
 *
 * Stores locks as rows.
 *
 * Invariants:
 *   1. 'L' and 'K' rows correspond one to one. The end of a session finds its locks by the 'K' rows.
 *   2. A session's count is the number of its 'K' rows. A count of 0 has no row.
 *   3. No row of a set sorts before the `from` key of the set's lock_front.
 */
#include "server/tree/tree_lock_row.h"

#include <string.h>

#include "common/check.h"
#include "common/version.h"
#include "server/tree/tree_internal.h"

#define LOCK_FORMAT_BASE  1u
#define LOCK_FORMAT_ASKED 2u /* from FEATURE_ZOOKEEPER on */
#define LOCK_FORMAT_SINCE 3u /* from FEATURE_CLIENTS on */

enum lock_offset {
    LOCK_VERSION_OF_FORMAT = 0,
    LOCK_TYPE = 1,
    LOCK_SESSION = 2,
    LOCK_OWNER = 10,
    LOCK_START = 18,
    LOCK_END = 26,
    LOCK_ZXID = 34,
    LOCK_PID = 42,
    LOCK_ROW_BYTES_BASE = 46,
    LOCK_ASKED = 46,
    LOCK_ROW_BYTES_ASKED = 54,
    LOCK_SINCE = 54,
    LOCK_ROW_BYTES = 62,
};

/* Offsets in the key of a 'K' row. */
enum index_offset {
    INDEX_OWNER = 9,
    INDEX_STATE = 17,
    INDEX_SPACE = 18,
    INDEX_INO = 19,
    INDEX_START_OR_TICKET = 27,
    INDEX_BYTES = 35,
};

static size_t row_bytes(uint8_t format)
{
    return format == LOCK_FORMAT_BASE    ? LOCK_ROW_BYTES_BASE
           : format == LOCK_FORMAT_ASKED ? LOCK_ROW_BYTES_ASKED
                                         : LOCK_ROW_BYTES;
}

static uint8_t format_of(const struct tree *tree)
{
    return tree->feature_level >= FEATURE_CLIENTS     ? LOCK_FORMAT_SINCE
           : tree->feature_level >= FEATURE_ZOOKEEPER ? LOCK_FORMAT_ASKED
                                                      : LOCK_FORMAT_BASE;
}

static void decode(const uint8_t *row, size_t len, struct tree_lock *out)
{
    uint8_t format = row[LOCK_VERSION_OF_FORMAT];

    CHECK(format >= LOCK_FORMAT_BASE && format <= LOCK_FORMAT_SINCE);
    CHECK_OP(len, ==, row_bytes(format));
    *out = (struct tree_lock){
        .type = (enum lock_type)row[LOCK_TYPE],
        .session = get_be64(row + LOCK_SESSION),
        .owner = get_be64(row + LOCK_OWNER),
        .start = get_be64(row + LOCK_START),
        .end = get_be64(row + LOCK_END),
        .zxid = get_be64(row + LOCK_ZXID),
        .pid = get_be32(row + LOCK_PID),
        .asked = format >= LOCK_FORMAT_ASKED ? get_be64(row + LOCK_ASKED) : 0,
        .since_ns = format >= LOCK_FORMAT_SINCE ? (int64_t)get_be64(row + LOCK_SINCE) : 0,
    };
}

static struct row_key key_of_holder(struct lock_set set, uint64_t session)
{
    struct row_key key = key_of_locks(set.ino, (uint8_t)set.space, LOCK_HELD);

    key_append_be64(&key, session);
    return key;
}

static struct row_key key_of_owner(struct lock_set set, uint64_t session, uint64_t owner)
{
    struct row_key key = key_of_holder(set, session);

    key_append_be64(&key, owner);
    return key;
}

static struct row_key key_of_lock(struct lock_set set, enum lock_state state,
                                  const struct tree_lock *lock)
{
    struct row_key key;

    if (state == LOCK_HELD) {
        key = key_of_owner(set, lock->session, lock->owner);
        key_append_be64(&key, lock->start);
    } else {
        key = key_of_locks(set.ino, (uint8_t)set.space, LOCK_WAITS);
        key_append_be64(&key, lock->zxid);
    }
    return key;
}

static struct row_key key_of_index(struct lock_set set, enum lock_state state,
                                   const struct tree_lock *lock)
{
    struct row_key key = key_of_session_locks(lock->session);

    key_append_be64(&key, lock->owner);
    CHECK_OP(key.len, ==, INDEX_STATE);
    key.bytes[key.len++] = (uint8_t)state;
    key.bytes[key.len++] = (uint8_t)set.space;
    key_append_be64(&key, set.ino);
    key_append_be64(&key, state == LOCK_HELD ? lock->start : lock->zxid);
    CHECK_OP(key.len, ==, INDEX_BYTES);
    return key;
}

/* ---- where the rows of a set begin ---- */

/* A lock_front remembers the first live row of a set. Each handover of a lock leaves a tombstone. A scan from the
 * prefix would have to skip all of them, even for some time after the store has flushed them. */

static struct lock_front *front_of(struct tree *tree, enum lock_state state)
{
    return state == LOCK_HELD ? &tree->locks_held : &tree->locks_waiting;
}

static bool front_is_of(const struct lock_front *front, const struct row_key *key)
{
    return front->prefix_len != 0 && key->len >= front->prefix_len &&
           memcmp(front->from.bytes, key->bytes, front->prefix_len) == 0;
}

static bool key_is_before(const struct row_key *a, const struct row_key *b)
{
    size_t len = a->len < b->len ? a->len : b->len;
    int order = memcmp(a->bytes, b->bytes, len);

    return order < 0 || (order == 0 && a->len < b->len);
}

static void front_note(struct lock_front *front, const struct row_key *stored)
{
    if (front_is_of(front, stored) && key_is_before(stored, &front->from)) {
        front->from = *stored;
    }
}

struct visit {
    struct lock_front *front; /* records the first row; NULL: done or not needed */
    lock_fn *each;
    void *arg;
};

static bool visit_lock(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                       size_t value_len)
{
    struct visit *visit = arg;
    struct tree_lock lock;

    decode(value, value_len, &lock);
    if (visit->front != NULL) {
        visit->front->from.len = key_len;
        memcpy(visit->front->from.bytes, key, key_len);
        visit->front = NULL;
    }
    return visit->each(visit->arg, &lock);
}

void lock_each(struct tree *tree, struct lock_set set, enum lock_state state, lock_fn *each,
               void *arg)
{
    struct row_key prefix = key_of_locks(set.ino, (uint8_t)set.space, (uint8_t)state);
    struct lock_front *front = front_of(tree, state);
    struct visit visit = {.front = front, .each = each, .arg = arg};
    struct row_key from;

    if (!front_is_of(front, &prefix)) {
        front->from = prefix;
        front->prefix_len = prefix.len;
    }
    from = front->from;
    row_scan(tree, &from, prefix.len, visit_lock, &visit);
    if (visit.front != NULL) { /* The set is empty: the next stored row is the first. */
        front->from = prefix;
        key_append_be64(&front->from, UINT64_MAX);
    }
}

static void scan_held(struct tree *tree, const struct row_key *prefix, lock_fn *each, void *arg)
{
    struct visit visit = {.each = each, .arg = arg};

    row_scan(tree, prefix, prefix->len, visit_lock, &visit);
}

void lock_each_of_owner(struct tree *tree, struct lock_set set, const struct tree_lock *owner,
                        lock_fn *each, void *arg)
{
    struct row_key key = key_of_owner(set, owner->session, owner->owner);

    scan_held(tree, &key, each, arg);
}

void lock_each_of_holder(struct tree *tree, struct lock_set set, uint64_t session, lock_fn *each,
                         void *arg)
{
    struct row_key key = key_of_holder(set, session);

    scan_held(tree, &key, each, arg);
}

struct visit_index {
    lock_of_session_fn *each;
    void *arg;
};

static bool visit_index(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                        size_t value_len)
{
    const struct visit_index *visit = arg;
    struct lock_set set;

    (void)value;
    (void)value_len;
    if (key_len == INDEX_OWNER) {
        return true; /* skip the row with the session's count */
    }
    CHECK_OP(key_len, ==, INDEX_BYTES);
    set = (struct lock_set){.ino = get_be64(key + INDEX_INO),
                            .space = (enum lock_space)key[INDEX_SPACE]};
    return visit->each(visit->arg, set, (enum lock_state)key[INDEX_STATE],
                       get_be64(key + INDEX_OWNER), get_be64(key + INDEX_START_OR_TICKET));
}

static void scan_index(struct tree *tree, const struct row_key *prefix, lock_of_session_fn *each,
                       void *arg)
{
    struct visit_index visit = {.each = each, .arg = arg};

    row_scan(tree, prefix, prefix->len, visit_index, &visit);
}

void lock_each_of_session(struct tree *tree, uint64_t session, lock_of_session_fn *each, void *arg)
{
    struct row_key key = key_of_session_locks(session);

    scan_index(tree, &key, each, arg);
}

struct to_reader {
    tree_lock_fn *each;
    void *arg;
};

static bool visit_row(void *arg, struct lock_set set, enum lock_state state, uint64_t owner,
                      uint64_t start_or_ticket)
{
    const struct to_reader *reader = arg;

    (void)owner;
    (void)start_or_ticket;
    return reader->each(reader->arg, set.ino, set.space, state == LOCK_WAITS);
}

void tree_locks_of_session(struct tree *tree, uint64_t session, tree_lock_fn *each, void *arg)
{
    struct to_reader reader = {.each = each, .arg = arg};

    lock_each_of_session(tree, session, visit_row, &reader);
}

void lock_each_range_wait(struct tree *tree, const struct tree_lock *owner,
                          lock_of_session_fn *each, void *arg)
{
    struct row_key key = key_of_session_locks(owner->session);

    key_append_be64(&key, owner->owner);
    key.bytes[key.len++] = LOCK_WAITS;
    key.bytes[key.len++] = LOCK_RANGE;
    CHECK_OP(key.len, ==, INDEX_INO);
    scan_index(tree, &key, each, arg);
}

static bool stop_at_first(void *arg, struct lock_set set, enum lock_state state, uint64_t owner,
                          uint64_t start_or_ticket)
{
    (void)set;
    (void)state;
    (void)owner;
    (void)start_or_ticket;
    *(bool *)arg = true;
    return false;
}

bool lock_owner_is_known(struct tree *tree, const struct tree_lock *owner)
{
    struct row_key key = key_of_session_locks(owner->session);
    bool is_found = false;

    key_append_be64(&key, owner->owner);
    scan_index(tree, &key, stop_at_first, &is_found);
    return is_found;
}

bool lock_load(struct tree *tree, struct lock_set set, enum lock_state state,
               const struct tree_lock *which, struct tree_lock *out)
{
    struct row_key key = key_of_lock(set, state, which);

    if (!row_get(tree, &key, &tree->scratch.value)) {
        return false;
    }
    decode(tree->scratch.value.data, tree->scratch.value.len, out);
    return true;
}

uint64_t lock_count(struct tree *tree, uint64_t session)
{
    struct row_key key = key_of_session_locks(session);

    return row_count(tree, &key);
}

static void set_count(struct tree *tree, uint64_t session, uint64_t count)
{
    struct row_key key = key_of_session_locks(session);

    row_count_set(tree, &key, count);
}

void lock_store(struct tree *tree, struct lock_set set, enum lock_state state,
                const struct tree_lock *lock)
{
    struct row_key key = key_of_lock(set, state, lock);
    uint8_t row[LOCK_ROW_BYTES];

    row[LOCK_VERSION_OF_FORMAT] = format_of(tree);
    row[LOCK_TYPE] = (uint8_t)lock->type;
    put_be64(row + LOCK_SESSION, lock->session);
    put_be64(row + LOCK_OWNER, lock->owner);
    put_be64(row + LOCK_START, lock->start);
    put_be64(row + LOCK_END, lock->end);
    put_be64(row + LOCK_ZXID, lock->zxid);
    put_be32(row + LOCK_PID, lock->pid);
    put_be64(row + LOCK_ASKED, lock->asked);
    put_be64(row + LOCK_SINCE, (uint64_t)lock->since_ns);
    row_put(tree, &key, row, row_bytes(row[LOCK_VERSION_OF_FORMAT]));
    front_note(front_of(tree, state), &key);
    key = key_of_index(set, state, lock);
    row_put(tree, &key, "", 0);
    set_count(tree, lock->session, lock_count(tree, lock->session) + 1);
    tree->lock_count++;
}

void lock_remove(struct tree *tree, struct lock_set set, enum lock_state state,
                 const struct tree_lock *lock)
{
    struct row_key key = key_of_lock(set, state, lock);
    uint64_t count = lock_count(tree, lock->session);

    CHECK(count > 0);
    row_remove(tree, &key);
    key = key_of_index(set, state, lock);
    row_remove(tree, &key);
    set_count(tree, lock->session, count - 1);
    tree->lock_count--;
}

uint64_t tree_lock_count(const struct tree *tree)
{
    return tree->lock_count;
}

static bool count_index(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                        size_t value_len)
{
    (void)key;
    (void)value;
    (void)value_len;
    *(uint64_t *)arg += key_len == INDEX_BYTES ? 1 : 0;
    return true;
}

void locks_load(struct tree *tree)
{
    struct row_key key = key_of_session_locks(0);

    tree->lock_count = 0;
    row_scan(tree, &key, 1, count_index, &tree->lock_count);
}

struct all_locks {
    tree_node_lock_fn *each;
    void *arg;
    enum lock_space space;
    bool waits;
    bool is_over;
};

static bool tell_one(void *arg, const struct tree_lock *lock)
{
    struct all_locks *all = arg;

    all->is_over = !all->each(all->arg, all->space, all->waits, lock);
    return !all->is_over;
}

void tree_locks_of_node(struct tree *tree, uint64_t ino, tree_node_lock_fn *each, void *arg)
{
    struct all_locks all = {.each = each, .arg = arg};

    for (enum lock_space space = LOCK_FLOCK; space <= LOCK_SLOTS; space++) {
        struct lock_set set = {.ino = ino, .space = space};
        all.space = space;
        for (int i = 0; i < 2 && !all.is_over; i++) {
            all.waits = i == 1;
            lock_each(tree, set, all.waits ? LOCK_WAITS : LOCK_HELD, tell_one, &all);
        }
    }
}
