/* SPDX-License-Identifier: Apache-2.0
 *
 * Collects the locked and the ephemeral nodes from the indexes of the sessions, so the size of the tree does not matter.
 */
#include "server/http/lock_table.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "server/base/state.h"
#include "server/http/answer.h"
#include "server/http/public_log.h"
#include "server/tree/nodes/guarded.h"
#include "server/tree/nodes/history.h"

/* These bound the time for which the page blocks the replica. */
#define SESSIONS_READ   4096u
#define MARKS_MAX       8192u
#define ROWS_SHOWN      500u
#define NODE_ROWS_SHOWN 100u /* so that one crowd does not hide all other locks */

/* In the order of the table. */
enum rank {
    RANK_AWAITED,
    RANK_HELD,
    RANK_MADE,
};

struct mark {
    uint64_t ino;
    enum rank rank;
};

struct node_lock {
    enum lock_space space;
    bool waits;
    struct tree_lock lock;
};

struct table {
    struct replica *replica;
    json_t *rows;
    bool is_cut;
    size_t session_count;
    uint64_t sessions[SESSIONS_READ];
    size_t mark_count;
    struct mark marks[MARKS_MAX];
    size_t lock_count; /* of the current node */
    struct node_lock locks[NODE_ROWS_SHOWN];
};

/* ---- finding the nodes ---- */

static bool has_room(struct table *table, size_t count, size_t count_max)
{
    table->is_cut = table->is_cut || count >= count_max;
    return count < count_max;
}

static bool add_session(void *arg, const struct tree_session *session)
{
    struct table *table = arg;

    if (!has_room(table, table->session_count, SESSIONS_READ)) {
        return false;
    }
    table->sessions[table->session_count++] = session->id;
    return true;
}

static bool add_mark(struct table *table, uint64_t ino, enum rank rank)
{
    if (!has_room(table, table->mark_count, MARKS_MAX)) {
        return false;
    }
    table->marks[table->mark_count++] = (struct mark){ino, rank};
    return true;
}

static bool mark_lock(void *arg, uint64_t ino, enum lock_space space, bool waits)
{
    (void)space;
    return add_mark(arg, ino, waits ? RANK_AWAITED : RANK_HELD);
}

static bool mark_ephemeral(void *arg, uint64_t ino)
{
    return add_mark(arg, ino, RANK_MADE);
}

static int compare_numbers(uint64_t left, uint64_t right)
{
    return (left > right) - (left < right);
}

static int by_ino(const void *a, const void *b)
{
    const struct mark *left = a;
    const struct mark *right = b;

    return left->ino != right->ino ? compare_numbers(left->ino, right->ino)
                                   : compare_numbers(left->rank, right->rank);
}

static int by_rank(const void *a, const void *b)
{
    const struct mark *left = a;
    const struct mark *right = b;

    return left->rank != right->rank ? compare_numbers(left->rank, right->rank)
                                     : compare_numbers(left->ino, right->ino);
}

/* Leaves one mark for each node, in the order of the table. */
static void find_nodes(struct table *table)
{
    struct tree *tree = table->replica->tree;
    size_t kept = 0;

    tree_sessions(tree, 0, add_session, table);
    for (size_t i = 0; i < table->session_count; i++) {
        tree_locks_of_session(tree, table->sessions[i], mark_lock, table);
    }
    for (size_t i = 0; i < table->session_count; i++) {
        (void)tree_ephemerals(tree, table->sessions[i], 0, mark_ephemeral, table);
    }
    qsort(table->marks, table->mark_count, sizeof(struct mark), by_ino);
    for (size_t i = 0; i < table->mark_count; i++) {
        if (kept == 0 || table->marks[kept - 1].ino != table->marks[i].ino) {
            table->marks[kept++] = table->marks[i];
        }
    }
    table->mark_count = kept;
    qsort(table->marks, kept, sizeof(struct mark), by_rank);
}

/* ---- the rows of a node ---- */

static json_t *text_json(const char *text)
{
    return json_of_name(text, strlen(text));
}

static json_t *row_new(struct table *table, const struct buffer *path,
                       const struct tree_session *session)
{
    json_t *row =
        json_pack("{s:o, s:o, s:o, s:o}", "path", json_of_name(path->data, path->len), "session",
                  json_sprintf("0x%" PRIx64, session->id), "host", text_json(session->client.host),
                  "program", text_json(session->client.program));

    return json_array_append_new(table->rows, row) == 0 ? row : NULL;
}

static struct tree_session session_of(struct tree *tree, uint64_t id)
{
    struct tree_session session;

    return tree_session_get(tree, id, &session) ? session : (struct tree_session){.id = id};
}

static void add_lock_row(struct table *table, const struct buffer *path,
                         const struct node_lock *held)
{
    static const char *const kinds[] = {
        [LOCK_FLOCK] = "flock", [LOCK_RANGE] = "fcntl", [LOCK_SLOTS] = "slot"};
    const struct tree_lock *lock = &held->lock;
    const struct tree_session session = session_of(table->replica->tree, lock->session);
    json_t *range = NULL;

    if (held->space == LOCK_RANGE && lock->end == UINT64_MAX) {
        range = json_sprintf("from byte %" PRIu64, lock->start);
    } else if (held->space == LOCK_RANGE) {
        range = json_sprintf("bytes %" PRIu64 " to %" PRIu64, lock->start, lock->end);
    }
    (void)json_object_update_new(
        row_new(table, path, &session),
        json_pack("{s:s, s:b, s:b, s:b, s:I, s:I, s:o*, s:o*, s:o, s:o*}", "kind",
                  kinds[held->space], "waits", held->waits, "shared", lock->type == LOCK_READ,
                  "lapsed", session.lapsed_ns != 0, "since_ms",
                  (json_int_t)(lock->since_ns / 1000000), "pid", (json_int_t)lock->pid, "uid",
                  lock->user != 0 ? json_integer(lock->user - 1) : NULL, "program",
                  lock->program[0] != '\0' ? text_json(lock->program) : NULL, "command",
                  text_json(lock->command), "range", range));
}

static void add_maker_row(struct table *table, const struct buffer *path,
                          const struct node_attr *attr, const struct buffer *holder)
{
    const struct tree_session session = session_of(table->replica->tree, attr->owner);
    /* A zero byte and the creator's key may follow the text (writer.h). */
    size_t len = holder->len != 0 ? strnlen((const char *)holder->data, holder->len) : 0;

    (void)json_object_update_new(row_new(table, path, &session),
                                 json_pack("{s:s, s:I, s:I, s:o}", "kind", "node", "since_ms",
                                           (json_int_t)(attr->birth_ns / 1000000), "uid",
                                           (json_int_t)attr->uid, "maker",
                                           json_of_name(holder->data, len)));
}

static bool take_lock(void *arg, enum lock_space space, bool waits, const struct tree_lock *lock)
{
    struct table *table = arg;

    if (!has_room(table, table->lock_count, NODE_ROWS_SHOWN)) {
        return false;
    }
    table->locks[table->lock_count++] = (struct node_lock){space, waits, *lock};
    return true;
}

static void skip_xattr(void *arg, const uint8_t *name, size_t name_len, const uint8_t *value,
                       size_t value_len)
{
    (void)arg, (void)name, (void)name_len, (void)value, (void)value_len;
}

/* Returns false if the node is not public. */
static bool read_node(struct replica *replica, uint64_t ino, struct buffer *out_path,
                      struct node_attr *out_attr, struct buffer *out_holder)
{
    const struct tree_identity who = anonymous();
    const struct tree_identity nobody = {.uid = UID_NOBODY, .gid = UID_NOBODY}; /* for modes */
    const struct node_name root = {.len = 1, .bytes = (const uint8_t *)"/"};

    if (replica->options.hides_tree || tree_path(replica->tree, ino, out_path) != ERR_OK) {
        return false;
    }
    const struct tree_address at = {.path = out_path->data, .path_len = out_path->len};
    size_t dir_len = (size_t)((const uint8_t *)memrchr(at.path, '/', at.path_len) - at.path);
    return tree_try_read(replica->tree, &at, &who, 0, 0, out_attr, out_holder) == ERR_OK &&
           tree_is_discoverable(replica->tree, &at, &nobody, root) &&
           public_check_listable(replica->tree, at.path, dir_len, 0) == ERR_OK &&
           tree_try_xattrs(replica->tree, &at, &who, skip_xattr, NULL, out_attr, out_holder) ==
               ERR_OK;
}

static void add_node(struct table *table, uint64_t ino)
{
    struct buffer path = {0};
    struct buffer holder = {0};
    struct node_attr attr;

    if (read_node(table->replica, ino, &path, &attr, &holder)) {
        if (attr.owner != 0) {
            add_maker_row(table, &path, &attr, &holder);
        }
        table->lock_count = 0;
        tree_locks_of_node(table->replica->tree, ino, take_lock, table);
        for (size_t i = 0; i < table->lock_count; i++) {
            add_lock_row(table, &path, &table->locks[i]);
        }
    } else {
        (void)json_array_append_new(table->rows, json_pack("{s:n}", "path"));
    }
    buffer_done(&holder);
    buffer_done(&path);
}

void lock_table_put(struct replica *replica, json_t *to)
{
    AUTO_FREE struct table *table = xcalloc(1, sizeof *table);

    table->replica = replica;
    table->rows = json_array();
    find_nodes(table);
    for (size_t i = 0;
         i < table->mark_count && has_room(table, json_array_size(table->rows), ROWS_SHOWN); i++) {
        add_node(table, table->marks[i].ino);
    }
    (void)json_object_set_new(to, "locks", table->rows);
    (void)json_object_set_new(to, "more_locks", json_boolean(table->is_cut));
}
