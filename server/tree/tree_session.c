/* SPDX-License-Identifier: Apache-2.0
 *
 * Sessions, which only log entries open, attach and close.
 *
 * Invariants:
 *   1. A session's id is the index of the entry that opened it, so it is never reused.
 *   2. The epoch grows with every attach, and only then.
 *   3. Every session has one 'O' row, by which a repeated open finds it.
 *   4. A session belongs to the key of its last open or attach, and ends when that key is removed. Attaching with
 *      another key keeps it alive.
 *   5. No client can use an ending session. It has only ephemeral nodes and locks left, which successive
 *      SessionCloseOps remove.
 */
#include <string.h>

#include "common/check.h"
#include "common/plant.h"
#include "common/version.h"
#include "server/tree/tree_answer.h"
#include "server/tree/tree_lock.h"
#include "server/tree/tree_operation.h"
#include "server/tree/tree_staging.h"

/* All formats have the same layout. */
#define SESSION_FORMAT                 1u
#define SESSION_FORMAT_IN_ORDER        2u /* the session of a ZooKeeper client */
#define SESSION_FORMAT_IN_ORDER_ENDING 3u
#define SESSION_FORMAT_ENDING          4u

enum session_offset {
    SESSION_VERSION_OF_FORMAT = 0,
    SESSION_EPOCH = 1,
    SESSION_TIMEOUT = 9,
    SESSION_PASSWORD = 13,
    SESSION_OPENED_BY = 29, /* nonce of the open entry */
    SESSION_NONCE = 45,     /* nonce of the newest open or attach */
    SESSION_ROW_BYTES = 61,
    SESSION_KEY = 61, /* present if the client has a key or a name */
    SESSION_ROW_BYTES_KEY = 69,
    SESSION_NAMES = 69, /* optional: the client's host and program, each after its length */
    SESSION_ROW_BYTES_MAX = 69 + 1 + HOST_NAME_BYTES_MAX + 1 + PROGRAM_BYTES_MAX,
};

struct session_row {
    uint64_t id;
    uint64_t epoch;
    uint32_t timeout_ms;
    uint8_t password[PASSWORD_BYTES];
    uint8_t opened_by[NONCE_BYTES];
    uint8_t nonce[NONCE_BYTES];
    uint64_t key; /* 0: none */
    bool in_order;
    bool is_ending;
    struct client_name client;
};

/* Reads a length-prefixed name and returns the position after it. */
static const uint8_t *take_name(const uint8_t *from, char *to)
{
    size_t len = from[0];

    memcpy(to, from + 1, len);
    to[len] = '\0';
    return from + 1 + len;
}

static uint8_t *put_name(uint8_t *to, const char *name)
{
    size_t len = strlen(name);

    to[0] = (uint8_t)len;
    /* NOLINTNEXTLINE(bugprone-not-null-terminated-result): its length says where it ends */
    memcpy(to + 1, name, len);
    return to + 1 + len;
}

static void decode(const uint8_t *row, size_t len, uint64_t id, struct session_row *out)
{
    CHECK(len == SESSION_ROW_BYTES || len >= SESSION_ROW_BYTES_KEY);
    uint8_t format = row[SESSION_VERSION_OF_FORMAT];
    CHECK(format >= SESSION_FORMAT && format <= SESSION_FORMAT_ENDING);
    out->in_order = format == SESSION_FORMAT_IN_ORDER || format == SESSION_FORMAT_IN_ORDER_ENDING;
    out->is_ending = format >= SESSION_FORMAT_IN_ORDER_ENDING;
    out->id = id;
    out->epoch = get_be64(row + SESSION_EPOCH);
    out->timeout_ms = get_be32(row + SESSION_TIMEOUT);
    memcpy(out->password, row + SESSION_PASSWORD, PASSWORD_BYTES);
    memcpy(out->opened_by, row + SESSION_OPENED_BY, NONCE_BYTES);
    memcpy(out->nonce, row + SESSION_NONCE, NONCE_BYTES);
    out->key = len >= SESSION_ROW_BYTES_KEY ? get_be64(row + SESSION_KEY) : 0;
    out->client = (struct client_name){.host = ""};
    if (len > SESSION_ROW_BYTES_KEY) {
        (void)take_name(take_name(row + SESSION_NAMES, out->client.host), out->client.program);
    }
}

static bool load_any(struct tree *tree, uint64_t id, struct session_row *out)
{
    struct row_key key = key_of_session(id);

    if (!row_get(tree, &key, &tree->scratch.value)) {
        return false;
    }
    decode(tree->scratch.value.data, tree->scratch.value.len, id, out);
    return true;
}

/* Loads a session, unless it is ending. */
static bool load(struct tree *tree, uint64_t id, struct session_row *out)
{
    return load_any(tree, id, out) && !out->is_ending;
}

static uint8_t format_of(const struct session_row *session)
{
    if (session->is_ending) {
        return session->in_order ? SESSION_FORMAT_IN_ORDER_ENDING : SESSION_FORMAT_ENDING;
    }
    return session->in_order ? SESSION_FORMAT_IN_ORDER : SESSION_FORMAT;
}

static void store(struct tree *tree, const struct session_row *session)
{
    struct row_key key = key_of_session(session->id);
    uint8_t row[SESSION_ROW_BYTES_MAX];
    size_t len = session->key != 0 ? SESSION_ROW_BYTES_KEY : SESSION_ROW_BYTES;

    row[SESSION_VERSION_OF_FORMAT] = format_of(session);
    put_be64(row + SESSION_EPOCH, session->epoch);
    put_be32(row + SESSION_TIMEOUT, session->timeout_ms);
    memcpy(row + SESSION_PASSWORD, session->password, PASSWORD_BYTES);
    memcpy(row + SESSION_OPENED_BY, session->opened_by, NONCE_BYTES);
    memcpy(row + SESSION_NONCE, session->nonce, NONCE_BYTES);
    put_be64(row + SESSION_KEY, session->key);
    if (session->client.host[0] != '\0' || session->client.program[0] != '\0') {
        len = (size_t)(put_name(put_name(row + SESSION_NAMES, session->client.host),
                                session->client.program) -
                       row);
    }
    row_put(tree, &key, row, len);
}

static bool name_is_valid(const Wire__ClientName *name)
{
    return name == NULL ||
           (name->host.len <= HOST_NAME_BYTES_MAX && name->program.len <= PROGRAM_BYTES_MAX);
}

/* Copies a name as a C string. Names contain no NUL. */
static void copy_name(char *to, const ProtobufCBinaryData *name)
{
    if (name->len != 0) {
        memcpy(to, name->data, name->len);
    }
    to[name->len] = '\0';
}

static void set_client(struct session_row *session, const Wire__ClientName *name)
{
    if (name != NULL) {
        copy_name(session->client.host, &name->host);
        copy_name(session->client.program, &name->program);
    }
}

static bool key_is_there(struct tree *tree, uint64_t id)
{
    struct tree_client_key key;

    return id == 0 || tree_client_key_get(tree, id, &key);
}

static void fill_in(const struct session_row *session, struct tree_result *out)
{
    out->session = session->id;
    out->epoch = session->epoch;
    out->timeout_ms = session->timeout_ms;
    out->key = session->key;
    memcpy(out->password, session->password, PASSWORD_BYTES);
}

static uint32_t allowed_timeout(uint32_t asked_ms)
{
    if (asked_ms == 0) {
        return SESSION_TIMEOUT_MS_DEFAULT;
    }
    if (asked_ms < SESSION_TIMEOUT_MS_MIN) {
        return SESSION_TIMEOUT_MS_MIN;
    }
    return asked_ms > SESSION_TIMEOUT_MS_MAX ? SESSION_TIMEOUT_MS_MAX : asked_ms;
}

bool session_open_is_valid(const void *message)
{
    const Wire__SessionOpenOp *op = message;

    return op->password.len == PASSWORD_BYTES && op->nonce.len == NONCE_BYTES &&
           name_is_valid(op->client);
}

enum err tree_session_open(struct apply *apply, const void *message)
{
    const Wire__SessionOpenOp *op = message;
    struct tree *tree = apply->tree;
    struct row_key opened_by = key_of_nonce(op->nonce.data);
    struct session_row session = {
        .id = apply->zxid,
        .epoch = 1,
        .timeout_ms = allowed_timeout(op->timeout_ms),
        .in_order = op->in_order,
        .key = op->key,
    };
    uint8_t id[8];

    memcpy(apply->out->nonce, op->nonce.data, NONCE_BYTES);
    apply->out->session_open = true;
    if (!key_is_there(tree, op->key)) {
        return ERR_KEY_REMOVED;
    }
    if (row_get(tree, &opened_by, &tree->scratch.value)) {
        CHECK_OP(tree->scratch.value.len, ==, sizeof(id));
        CHECK(load(tree, get_be64(tree->scratch.value.data), &session));
        fill_in(&session, apply->out);
        apply->out->zxid = session.id;
        apply->out->replayed = true;
        return ERR_OK;
    }
    if (tree->session_count >= SESSIONS_MAX ||
        (op->in_order && tree->zookeeper_session_count >= ZK_SESSIONS_MAX)) {
        return ERR_LIMIT;
    }
    memcpy(session.password, op->password.data, PASSWORD_BYTES);
    memcpy(session.opened_by, op->nonce.data, NONCE_BYTES);
    memcpy(session.nonce, op->nonce.data, NONCE_BYTES);
    set_client(&session, op->client);
    store(tree, &session);
    put_be64(id, session.id);
    row_put(tree, &opened_by, id, sizeof(id));
    tree->session_count++;
    tree->zookeeper_session_count += op->in_order ? 1 : 0;
    if (op->in_order) {
        zookeeper_nodes_make(apply);
    }
    fill_in(&session, apply->out);
    apply->out->session_opened = true;
    return ERR_OK;
}

bool session_attach_is_valid(const void *message)
{
    const Wire__SessionAttachOp *op = message;

    return op->password.len == PASSWORD_BYTES && op->nonce.len == NONCE_BYTES &&
           name_is_valid(op->client);
}

enum err tree_session_attach(struct apply *apply, const void *message)
{
    const Wire__SessionAttachOp *op = message;
    struct tree *tree = apply->tree;
    struct session_row session;

    memcpy(apply->out->nonce, op->nonce.data, NONCE_BYTES);
    apply->out->session_open = true;
    apply->out->session = op->session;
    if (!load(tree, op->session, &session)) {
        return ERR_SESSION_EXPIRED;
    }
    if (memcmp(session.password, op->password.data, PASSWORD_BYTES) != 0) {
        return ERR_BAD_PASSWORD;
    }
    if (!key_is_there(tree, op->key)) {
        return ERR_KEY_REMOVED;
    }
    if (memcmp(session.nonce, op->nonce.data, NONCE_BYTES) == 0) {
        apply->out->replayed = true; /* a retry: a new epoch would lock out its own sender */
    } else {
        session.epoch++;
        session.timeout_ms =
            op->timeout_ms != 0 ? allowed_timeout(op->timeout_ms) : session.timeout_ms;
        if (session.in_order) {
            tree_answer_restart(tree, session.id);
        }
        if (session.in_order && tree->feature_level >= FEATURE_POSIX) {
            tree_stages_drop(tree, session.id); /* Stage numbers are per connection. */
        }
        memcpy(session.nonce, op->nonce.data, NONCE_BYTES);
        session.key = op->key;
        set_client(&session, op->client);
        store(tree, &session);
        apply->out->session_attached = true;
    }
    fill_in(&session, apply->out);
    return ERR_OK;
}

/* A batch of the nodes that a session owns. */
struct owned_nodes {
    struct buffer inos;
    size_t bytes_max;
    bool is_more;
};

static bool gather_ephemeral(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                             size_t value_len)
{
    struct owned_nodes *owned = arg;

    (void)value;
    (void)value_len;
    CHECK_OP(key_len, ==, 17);
    owned->is_more = owned->inos.len == owned->bytes_max;
    if (!owned->is_more) {
        CHECK(buffer_append(&owned->inos, key + 9, 8) == ERR_OK);
    }
    return !owned->is_more;
}

static bool ends_by_parts(const struct tree *tree)
{
    return tree->feature_level >= FEATURE_PARTS;
}

/* Removes as many of the session's nodes as fit into this entry. Returns true if more remain. The next entry resumes
 * where this one ended, because rescanning the tombstones would get slower each time. */
static bool drop_ephemerals(struct apply *apply, const struct session_row *session)
{
    struct tree *tree = apply->tree;
    uint64_t first = tree->ending_place.session == session->id ? tree->ending_place.ino : 0;
    struct row_key key = key_of_ephemeral(session->id, first);
    bool by_parts = ends_by_parts(tree);
    size_t part = by_parts ? ENDING_NODES_MAX : ENDING_NODES_OLD;
    size_t max = by_parts || session->is_ending ? part : EPHEMERALS_PER_SESSION_MAX;
    struct owned_nodes owned = {.bytes_max = by_parts || session->in_order ? 8 * max : SIZE_MAX};
    size_t bytes = 0;
    size_t i = 0;

    row_scan(tree, &key, 9, gather_ephemeral, &owned);
    bytes = PLANT(EPHEMERALS_STAY, 0, owned.is_more ? 8 * part : owned.inos.len);
    /* A directory is removed with its whole subtree, so check the number of changes each time. */
    while (i < bytes && !(by_parts && tree->output.change_count >= part) &&
           staging_drop(apply, get_be64(owned.inos.data + i), part)) {
        /* The node may already have been removed with an ancestor. */
        tree_dir_drop_all(apply, get_be64(owned.inos.data + i));
        i += 8;
    }
    if (i != 0) {
        first = get_be64(owned.inos.data + i - 8) + 1;
    }
    tree->ending_place = (struct ending_place){.session = session->id, .ino = first};
    buffer_done(&owned.inos);
    return owned.is_more || i < bytes;
}

/* Makes the session unusable and drops its locks, except held locks if `keeps` is set. Returns true if any locks
 * remain. One log entry can drop only a limited number. */
static bool disable_session(struct apply *apply, const struct session_row *session, bool keeps)
{
    struct row_key key = key_of_nonce(session->opened_by);
    bool is_more = false;

    tree_answers_drop(apply->tree, session->id);
    tree_stages_drop(apply->tree, session->id);
    is_more = PLANT(LOCKS_STAY, false, tree_locks_drop(apply, session->id, keeps));
    row_remove(apply->tree, &key);
    apply->out->session_closed = true;
    return is_more;
}

enum err tree_session_close(struct apply *apply, const void *message)
{
    const Wire__SessionCloseOp *op = message;
    struct tree *tree = apply->tree;
    struct row_key key = key_of_session(op->session);
    struct session_row session;
    bool is_more = false;
    bool keeps_locks = false;

    apply->out->session = op->session;
    apply->out->epoch = op->epoch;
    apply->out->session_close = true;
    if (!load_any(tree, op->session, &session)) {
        return ERR_SESSION_EXPIRED;
    }
    if (PLANT(CLOSE_OLD_EPOCH, false, session.epoch != op->epoch)) {
        return ERR_SESSION_MOVED;
    }
    is_more = drop_ephemerals(apply, &session);
    /* Keep held locks until the nodes are gone, so that the next holder sees none of these nodes. Waiting requests are
     * dropped now. */
    keeps_locks = is_more && ends_by_parts(tree);
    if (!session.is_ending) {
        is_more = disable_session(apply, &session, keeps_locks) || is_more;
    } else {
        is_more = tree_locks_drop(apply, session.id, keeps_locks) || is_more;
    }
    if (is_more) {
        session.is_ending = true;
        store(tree, &session);
        tree->ending_session = session.id;
        return ERR_OK;
    }
    row_remove(tree, &key);
    CHECK(tree->session_count > 0);
    tree->session_count--;
    tree->zookeeper_session_count -= session.in_order ? 1 : 0;
    if (tree->ending_session == session.id) {
        sessions_load(tree); /* Another session may be ending. */
    }
    return ERR_OK;
}

bool tree_session_get(struct tree *tree, uint64_t id, struct tree_session *out)
{
    struct session_row session;

    if (!load(tree, id, &session)) {
        return false;
    }
    *out = (struct tree_session){.id = session.id,
                                 .epoch = session.epoch,
                                 .timeout_ms = session.timeout_ms,
                                 .in_order = session.in_order,
                                 .key = session.key,
                                 .client = session.client};
    return true;
}

/* State of the scan in tree_ephemerals. */
struct owned {
    bool (*each)(void *arg, uint64_t ino);
    void *arg;
    bool is_end;
};

static bool list_owned(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                       size_t value_len)
{
    struct owned *owned = arg;

    (void)value;
    (void)value_len;
    CHECK_OP(key_len, ==, 17);
    owned->is_end = owned->each(owned->arg, get_be64(key + 9));
    return owned->is_end;
}

bool tree_ephemerals(struct tree *tree, uint64_t session, uint64_t ino,
                     bool (*each)(void *arg, uint64_t ino), void *arg)
{
    struct owned owned = {.each = each, .arg = arg, .is_end = true};
    struct row_key key = key_of_ephemeral(session, ino + 1);

    row_scan(tree, &key, 9, list_owned, &owned);
    return owned.is_end;
}

struct listing {
    bool (*each)(void *arg, const struct tree_session *session);
    void *arg;
};

static bool list_one(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                     size_t value_len)
{
    const struct listing *listing = arg;
    struct session_row session;

    CHECK_OP(key_len, ==, 9);
    decode(value, value_len, get_be64(key + 1), &session);
    return session.is_ending ||
           listing->each(listing->arg, &(struct tree_session){.id = session.id,
                                                              .epoch = session.epoch,
                                                              .timeout_ms = session.timeout_ms,
                                                              .in_order = session.in_order,
                                                              .key = session.key,
                                                              .client = session.client});
}

void tree_sessions(struct tree *tree, uint64_t after,
                   bool (*each)(void *arg, const struct tree_session *session), void *arg)
{
    struct listing listing = {.each = each, .arg = arg};
    struct row_key key = key_of_session(after + 1);

    row_scan(tree, &key, 1, list_one, &listing);
}

static bool count_one(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                      size_t value_len)
{
    struct tree *tree = arg;
    struct session_row session;

    CHECK_OP(key_len, ==, 9);
    decode(value, value_len, get_be64(key + 1), &session);
    tree->zookeeper_session_count += session.in_order ? 1 : 0;
    tree->ending_session = session.is_ending ? session.id : tree->ending_session;
    return true;
}

void sessions_load(struct tree *tree)
{
    struct row_key key = key_of_session(0);

    tree->zookeeper_session_count = 0;
    tree->ending_session = 0;
    row_scan(tree, &key, 1, count_one, tree);
}

bool tree_session_ending(struct tree *tree, struct tree_session *out)
{
    struct session_row session;

    if (tree->ending_session == 0) {
        return false;
    }
    CHECK(load_any(tree, tree->ending_session, &session) && session.is_ending);
    *out = (struct tree_session){
        .id = session.id, .epoch = session.epoch, .in_order = session.in_order};
    return true;
}

uint64_t tree_zookeeper_sessions(const struct tree *tree)
{
    return tree->zookeeper_session_count;
}
