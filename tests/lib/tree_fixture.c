/* SPDX-License-Identifier: Apache-2.0
 *
 * The fixture of the tree's tests. It uses the tree through tree.h only, and compares the rows with a walk of the tree.
 */
#include "tests/lib/tree_fixture.h"

#include "common/base/version.h"
#include "tests/lib/history_check.h"
#include "tests/lib/kv_memory.h"
#include "tests/lib/messages.h"
#include "tests/lib/test.h"

static const struct tree_identity trusted = {.trusted = true};

uint64_t fixture_random(uint64_t *state)
{
    *state ^= *state >> 12;
    *state ^= *state << 25;
    *state ^= *state >> 27;
    return *state * 0x2545f4914f6cdd1dULL;
}

static ProtobufCBinaryData text_bytes(const char *text)
{
    return wire_bytes(text, text != NULL ? strlen(text) : 0);
}

/* ---- creating and freeing ---- */

struct tree_fixture *fixture_new(void)
{
    struct tree_fixture *fixture = calloc(1, sizeof(*fixture));
    struct kv kv;

    assert_non_null(fixture);
    fixture->rows = omap_new();
    assert_non_null(fixture->rows);
    kv = kv_memory(fixture->rows);
    fixture->tree = tree_new(&kv);
    assert_non_null(fixture->tree);
    fixture->now_ns = 1000;
    wire__identity__init(&fixture->identity);
    fixture_become_trusted(fixture);
    return fixture;
}

void fixture_free(struct tree_fixture *fixture)
{
    tree_free(fixture->tree);
    omap_free(fixture->rows);
    buffer_done(&fixture->packed);
    free(fixture);
}

void fixture_reopen(struct tree_fixture *fixture)
{
    struct kv kv = kv_memory(fixture->rows);

    tree_free(fixture->tree);
    fixture->tree = tree_new(&kv);
    assert_non_null(fixture->tree);
}

int fixture_setup(void **state)
{
    struct tree_fixture *fixture = fixture_new();

    fixture_open(fixture, 1);
    assert_int_equal(fixture_raise(fixture, FEATURE_LEVEL_MAX), ERR_OK);
    *state = fixture;
    return 0;
}

int fixture_teardown(void **state)
{
    fixture_recount(*state);
    fixture_free(*state);
    return 0;
}

/* ---- recount ---- */

struct count {
    struct buffer inos;   /* nodes whose children are still to be counted */
    struct buffer linked; /* inos of files with several names, once for each name found */
    uint64_t names;
    uint64_t nodes;
    uint64_t data_bytes;
    uint64_t large;
    uint64_t chunks; /* an upper bound: chunks of zeros may be missing */
    uint64_t with_xattrs;
    uint64_t with_acl;
    uint64_t ephemeral;
    uint64_t reapable;
    /* the session (be64) of each name that is removed when its session ends */
    struct buffer sessions;
    uint64_t children; /* children of the directory being listed */
    uint64_t subdirs;
};

/* Records a name. Returns false if the file was already counted under another name. */
static bool is_first_name(struct count *count, const struct node_attr *attr)
{
    const uint64_t *linked = (const void *)count->linked.data;
    bool is_first = true;

    count->names++;
    if (attr->links > 1) {
        for (size_t i = 0; i < count->linked.len / 8; i++) {
            is_first = is_first && linked[i] != attr->ino;
        }
        buffer_append(&count->linked, &attr->ino, 8);
    }
    return is_first;
}

static void note_session(struct count *count, const struct node_attr *attr)
{
    uint64_t session = attr->owner != 0 ? attr->owner : attr->within;

    if (session != 0) {
        buffer_append_be64(&count->sessions, session);
    }
}

static void count_node(struct count *count, const struct node_attr *attr)
{
    count->nodes++;
    count->data_bytes += attr->data_bytes;
    count->large += attr->data_bytes > DATA_INLINE_BYTES_MAX;
    count->ephemeral += attr->owner != 0;
    count->reapable += attr->container || attr->ttl_ms != 0;
    assert_true(attr->owner == 0 || attr->within == 0);
    count->with_xattrs += attr->has_xattrs;
    count->with_acl += attr->has_acl;
    if (attr->data_bytes > DATA_CHUNK_BYTES) {
        count->chunks += (attr->data_bytes - 1) / DATA_CHUNK_BYTES;
    }
    assert_int_equal(attr->cversion, (uint32_t)(2 * attr->creates - attr->children));
    /* `creates` does not count the two built-in nodes for ZooKeeper clients, hence the + 2. */
    assert_true(attr->children <= attr->creates + 2);
    if (attr->kind == NODE_DIR || attr->kind == NODE_PLAIN) {
        buffer_append_be64(&count->inos, attr->ino);
    } else {
        assert_int_equal(attr->creates, 0);
    }
}

static bool count_child(void *arg, const uint8_t *name, size_t name_len, uint64_t cookie, bool same,
                        const struct node_attr *attr)
{
    struct count *count = arg;

    (void)same;
    assert_true(name_len > 0 && name[0] != '/');
    assert_true(cookie >= 16 && cookie <= INT64_MAX);
    count->children++;
    count->subdirs += attr->kind == NODE_DIR;
    note_session(count, attr);
    if (is_first_name(count, attr)) {
        count_node(count, attr);
    }
    return true;
}

/* Counts the rows by their first byte. Further chunks of data count as 'd', counts of ephemeral nodes as 'e', names
 * of files with several links as 'p', and former names as 'b'. */
static void count_rows(struct tree_fixture *fixture, uint64_t *rows)
{
    const struct omap_entry *entry = omap_seek(fixture->rows, "", 0);

    while (entry != NULL) {
        bool is_chunk = entry->key_len == 13 && entry->key[0] == 'D';
        bool is_count = entry->key_len == 9 && entry->key[0] == 'E';
        bool is_name = entry->key_len > 9 && entry->key[0] == 'P';
        bool is_former = entry->key_len > 9 && entry->key[0] == 'B';
        assert_true(entry->key_len > 0);
        rows[is_chunk ? 'd' : is_count ? 'e' : is_name ? 'p' : is_former ? 'b' : entry->key[0]]++;
        entry = omap_next(fixture->rows, entry);
    }
}

/* Only existing nodes have a former name. */
static void check_former_names(struct tree_fixture *fixture)
{
    const struct omap_entry *entry = omap_seek(fixture->rows, "B", 1);

    for (; entry != NULL && entry->key[0] == 'B'; entry = omap_next(fixture->rows, entry)) {
        struct tree_address at = {
            .ino = get_be64(entry->key_len == 9 ? entry->key + 1 : entry->value)};
        struct node_attr attr;
        assert_int_equal(tree_lookup(fixture->tree, &at, &trusted, &attr, NULL), ERR_OK);
    }
}

/* Checks that each session's count of uploaded bytes equals both the total of its parts and the total of its uploads. */
static uint64_t check_uploads(struct tree_fixture *fixture)
{
    const struct omap_entry *entry = omap_seek(fixture->rows, "T", 1);
    uint64_t sum = 0;
    uint64_t uploaded = 0;
    uint64_t sessions = 0;

    for (; entry != NULL && entry->key[0] == 'T'; entry = omap_next(fixture->rows, entry)) {
        if (entry->key_len == 9) {
            assert_int_equal(sum, uploaded);
            sum = get_be64(entry->value);
            uploaded = 0;
            sessions++;
            assert_true(sum != 0 && sum <= UPLOADED_BYTES_MAX);
        } else if (entry->key_len == 21) {
            uploaded += entry->value_len + UPLOAD_PART_BYTES;
        } else {
            assert_int_equal(entry->key_len, 17);
        }
    }
    assert_int_equal(sum, uploaded);
    return sessions;
}

/* Every session has the right count of its ephemeral nodes. */
static void check_ephemerals(struct tree_fixture *fixture, const struct count *count,
                             uint64_t count_rows)
{
    const struct omap_entry *entry = omap_seek(fixture->rows, "E", 1);
    uint64_t sum = 0;

    if (tree_feature_level(fixture->tree) < FEATURE_ZOOKEEPER) {
        assert_int_equal(count_rows, 0);
        return;
    }
    for (; entry != NULL && entry->key[0] == 'E'; entry = omap_next(fixture->rows, entry)) {
        uint64_t session = get_be64(entry->key + 1);
        uint64_t found = 0;
        if (entry->key_len != 9) {
            continue;
        }
        for (size_t i = 0; i < count->sessions.len; i += 8) {
            found += get_be64(count->sessions.data + i) == session;
        }
        assert_true(found != 0);
        assert_int_equal(tree_session_ephemerals(fixture->tree, session), found);
        sum += found;
    }
    assert_int_equal(sum, count->sessions.len / 8);
    assert_int_equal(tree_owned_count(fixture->tree), count->ephemeral);
}

static void check_path(struct tree_fixture *fixture, const struct node_attr *attr)
{
    struct buffer path = {0};
    struct node_attr found;

    assert_int_equal(tree_path(fixture->tree, attr->ino, &path), ERR_OK);
    struct tree_address at = {.path = path.data, .path_len = path.len};
    assert_int_equal(path.data[path.len], 0);
    assert_int_equal(tree_lookup(fixture->tree, &at, &trusted, &found, NULL), ERR_OK);
    assert_int_equal(found.ino, attr->ino);
    assert_int_equal(found.parent, attr->parent);
    assert_int_equal(found.azxid, attr->azxid);
    assert_int_equal(found.children, attr->children);
    buffer_done(&path);
}

static bool add_child(void *arg, const uint8_t *name, size_t name_len, uint64_t cookie, bool same,
                      const struct node_attr *attr)
{
    struct count *count = arg;

    (void)name;
    (void)name_len;
    (void)cookie;
    (void)same;
    if (!is_first_name(count, attr)) {
        return true;
    }
    count->nodes++;
    count->data_bytes += attr->data_bytes;
    if (attr->children != 0) {
        buffer_append_be64(&count->inos, attr->ino);
    }
    return true;
}

/* Every quota has the right counts for the nodes below its directory. */
static void check_quota(struct tree_fixture *fixture, uint64_t ino)
{
    struct count count = {.nodes = 0};
    struct tree_quota quota;
    struct node_attr attr;
    bool end = false;

    buffer_append_be64(&count.inos, ino);
    for (size_t i = 0; i < count.inos.len; i += 8) {
        struct tree_address at = {.ino = get_be64(count.inos.data + i)};
        assert_int_equal(
            tree_children(fixture->tree, &at, &trusted, 0, add_child, &count, &attr, &end), ERR_OK);
        count.data_bytes += i == 0 ? attr.data_bytes : 0;
    }
    assert_true(tree_quota_get(fixture->tree, ino, &quota));
    assert_int_equal(quota.ino, ino);
    assert_true(quota.nodes_max != 0 || quota.bytes_max != 0);
    assert_int_equal(quota.nodes, count.nodes);
    assert_int_equal(quota.bytes, count.data_bytes);
    buffer_done(&count.inos);
    buffer_done(&count.linked);
}

static void check_quotas(struct tree_fixture *fixture)
{
    const struct omap_entry *entry = omap_seek(fixture->rows, "Q", 1);

    for (; entry != NULL && entry->key[0] == 'Q'; entry = omap_next(fixture->rows, entry)) {
        check_quota(fixture, get_be64(entry->key + 1));
    }
}

struct session_counts {
    uint64_t all;
    uint64_t opened; /* not imported */
};

static bool count_session(void *arg, const struct tree_session *session)
{
    struct session_counts *counts = arg;

    assert_true(session->id != 0 && (session->epoch != 0 || session->imported != 0));
    counts->all++;
    counts->opened += session->imported == 0 ? 1 : 0;
    return true;
}

/* Checks that the walk found each file with several names once for each name. Returns the number of such files. */
static uint64_t check_links(struct tree_fixture *fixture, const struct count *count)
{
    const uint64_t *linked = (const void *)count->linked.data;
    size_t len = count->linked.len / 8;
    uint64_t files = 0;

    for (size_t i = 0; i < len; i++) {
        struct tree_address at = {.ino = linked[i]};
        struct node_attr attr;
        uint64_t names = 0;
        bool is_first = true;
        for (size_t j = 0; j < len; j++) {
            names += linked[j] == linked[i];
            is_first = is_first && (j >= i || linked[j] != linked[i]);
        }
        assert_int_equal(tree_lookup(fixture->tree, &at, &trusted, &attr, NULL), ERR_OK);
        assert_int_equal(attr.links, names);
        files += is_first;
    }
    return files;
}

/* Each saved answer belongs to a session that lives or has a record, and the sizes of the records add up. */
static void check_answers(const struct tree_fixture *fixture)
{
    uint64_t total = 0;
    uint64_t recorded = 0;
    uint64_t counted = 0;
    int64_t unqueued = 0;

    for (const struct omap_entry *row = omap_seek(fixture->rows, "W", 1);
         row != NULL && row->key[0] == 'W'; row = omap_next(fixture->rows, row)) {
        uint64_t session = get_be64(row->key + 1);
        if (session == 0 && row->key_len == 9) {
            total = get_be64(row->value);
        } else if (session == 0) {
            unqueued--;
        } else if (row->key_len == 9) {
            unqueued++;
            recorded += get_be64(row->value + row->value_len - 8);
            counted += KIB;
        } else if (omap_get(fixture->rows, row->key, 9) != NULL) {
            counted += row->value_len;
        } else {
            assert_true(tree_session_get(fixture->tree, session, &(struct tree_session){.id = 0}));
        }
    }
    assert_int_equal(unqueued, 0);
    assert_int_equal(recorded, total);
    assert_int_equal(counted, total);
    assert_true(total <= KEPT_ANSWERS_BYTES_MAX);
}

void fixture_recount(struct tree_fixture *fixture)
{
    struct count count = {.nodes = 0};
    struct tree_address root = {.ino = ROOT_INO};
    uint64_t rows[256] = {0};
    struct session_counts sessions = {0};
    struct node_attr attr;
    bool end = false;

    assert_int_equal(tree_lookup(fixture->tree, &root, &trusted, &attr, NULL), ERR_OK);
    count_node(&count, &attr);
    for (size_t i = 0; i < count.inos.len; i += 8) {
        struct tree_address at = {.ino = get_be64(count.inos.data + i)};
        count.children = 0;
        count.subdirs = 0;
        assert_int_equal(
            tree_children(fixture->tree, &at, &trusted, 0, count_child, &count, &attr, &end),
            ERR_OK);
        assert_true(end);
        assert_int_equal(attr.children, count.children);
        assert_int_equal(attr.subdirs, count.subdirs);
        check_path(fixture, &attr);
    }
    tree_sessions(fixture->tree, 0, count_session, &sessions);
    count_rows(fixture, rows);
    assert_int_equal(tree_node_count(fixture->tree), count.nodes);
    assert_int_equal(tree_data_bytes(fixture->tree), count.data_bytes);
    assert_int_equal(rows['R'], 1);
    assert_int_equal(rows['N'], count.names);
    assert_int_equal(rows['P'], count.nodes - 1);
    assert_int_equal(rows['F'], check_links(fixture, &count));
    assert_int_equal(rows['p'], count.linked.len / 8);
    assert_int_equal(rows['D'], count.large + rows['I']);
    assert_true(rows['d'] <= count.chunks || rows['I'] != 0);
    history_recount(fixture);
    assert_int_equal(rows['X'], count.with_xattrs);
    assert_int_equal(rows['A'], count.with_acl);
    assert_true(check_uploads(fixture) <= sessions.all);
    assert_int_equal(rows['E'], count.ephemeral);
    check_ephemerals(fixture, &count, rows['e']);
    assert_int_equal(rows['G'], count.reapable);
    check_quotas(fixture);
    check_former_names(fixture);
    assert_true(rows['b'] <= rows['B']);
    assert_int_equal(rows['S'], sessions.all);
    assert_int_equal(rows['O'], sessions.opened);
    check_answers(fixture);
    buffer_done(&count.inos);
    buffer_done(&count.linked);
    buffer_done(&count.sessions);
}

/* ---- applying ---- */

enum err fixture_apply_bytes(struct tree_fixture *fixture, const uint8_t *bytes, size_t len)
{
    struct tree_entry entry = {
        .index = tree_applied_index(fixture->tree) + 1,
        .term = 1,
        .time_ns = fixture->now_ns++,
        .command = true,
        .data = bytes,
        .len = len,
    };
    struct omap *before = history_rows_copy(fixture);

    fixture->pauses = 0;
    while (!tree_apply(fixture->tree, &entry, &fixture->result)) {
        fixture->pauses++;
        if (fixture->between_iterations != NULL) {
            fixture->between_iterations(fixture);
        }
    }
    assert_int_equal(tree_applied_index(fixture->tree), entry.index);
    history_rows_expect_kept(fixture, before);
    if (fixture->result.err != ERR_OK && fixture->result.err != ERR_CANCELED) {
        assert_int_equal(fixture->result.change_count, 0);
    }
    return fixture->result.err;
}

enum err fixture_apply_command(struct tree_fixture *fixture, const Wire__Command *command)
{
    buffer_clear(&fixture->packed);
    assert_int_equal(wire_pack(&command->base, &fixture->packed), ERR_OK);
    return fixture_apply_bytes(fixture, fixture->packed.data, fixture->packed.len);
}

enum err fixture_apply_as(struct tree_fixture *fixture, uint64_t sequence, Wire__Op *op)
{
    Wire__Command *command =
        WIRE(Command, command, .session = fixture->session, .epoch = fixture->epoch,
             .sequence = sequence, .identity = &fixture->identity,
             .enforces_limits = fixture->enforces_limits, .op = op);
    return fixture_apply_command(fixture, command);
}

enum err fixture_apply(struct tree_fixture *fixture, Wire__Op *op)
{
    return fixture_apply_as(fixture, ++fixture->sequence, op);
}

/* ---- sessions ---- */

static enum err apply_without_session(struct tree_fixture *fixture, Wire__Op *op)
{
    return fixture_apply_command(fixture, WIRE(Command, command, .op = op));
}

static void open_session(struct tree_fixture *fixture, uint8_t seed, bool in_order)
{
    uint8_t bytes[16];

    memset(bytes, seed, sizeof(bytes));
    Wire__Op *op = OP(SESSION_OPEN, session_open,
                      WIRE(SessionOpenOp, session_open_op, .in_order = in_order,
                           .password = wire_bytes(bytes, sizeof(bytes)),
                           .nonce = wire_bytes(bytes, sizeof(bytes))));
    assert_int_equal(apply_without_session(fixture, op), ERR_OK);
    fixture->session = fixture->result.session;
    fixture->epoch = fixture->result.epoch;
    fixture->sequence = 0;
}

void fixture_open(struct tree_fixture *fixture, uint8_t seed)
{
    open_session(fixture, seed, /* in_order */ false);
}

void fixture_open_in_order(struct tree_fixture *fixture, uint8_t seed)
{
    open_session(fixture, seed, /* in_order */ true);
}

enum err fixture_raise(struct tree_fixture *fixture, uint32_t level)
{
    return apply_without_session(
        fixture,
        OP(FEATURE_LEVEL, feature_level, WIRE(FeatureLevelOp, feature_level_op, .level = level)));
}

enum err fixture_attach(struct tree_fixture *fixture, uint64_t session, uint8_t password_seed,
                        uint8_t nonce_seed)
{
    uint8_t password[16];
    uint8_t nonce[16];

    memset(password, password_seed, sizeof(password));
    memset(nonce, nonce_seed, sizeof(nonce));
    Wire__Op *op = OP(SESSION_ATTACH, session_attach,
                      WIRE(SessionAttachOp, session_attach_op, .session = session,
                           .password = wire_bytes(password, sizeof(password)),
                           .nonce = wire_bytes(nonce, sizeof(nonce))));
    return apply_without_session(fixture, op);
}

enum err fixture_close(struct tree_fixture *fixture, uint64_t session, uint64_t epoch)
{
    return apply_without_session(fixture, REQUEST_SESSION_CLOSE(session, .epoch = epoch)->op);
}

void fixture_become(struct tree_fixture *fixture, uint32_t uid, uint32_t gid)
{
    fixture->identity.trusted = false;
    fixture->identity.zookeeper = wire_bytes(NULL, 0);
    fixture->identity.uid = uid;
    fixture->identity.gid = gid;
}

void fixture_become_trusted(struct tree_fixture *fixture)
{
    fixture_become(fixture, 0, 0);
    fixture->identity.trusted = true;
}

struct tree_identity fixture_reader(const struct tree_fixture *fixture)
{
    return (struct tree_identity){
        .trusted = fixture->identity.trusted,
        .zookeeper = fixture->identity.zookeeper.data,
        .zookeeper_len = fixture->identity.zookeeper.len,
        .uid = fixture->identity.uid,
        .gid = fixture->identity.gid,
        .group_count = fixture->identity.n_groups,
        .groups = fixture->identity.groups,
    };
}

/* ---- operations ---- */

enum err fixture_create_with(struct tree_fixture *fixture, const char *path, Wire__CreateOp *op)
{
    Wire__CreateOp create = *op;

    create.at = AT(path);
    return fixture_apply(fixture, OP(CREATE, create, &create));
}

enum err fixture_create(struct tree_fixture *fixture, const char *path, enum node_kind kind,
                        const char *data)
{
    return fixture_create_with(fixture, path,
                               CREATE_OP(.kind = (Wire__Kind)kind,
                                         .mode = kind == NODE_DIR ? 0755 : 0644,
                                         .data = text_bytes(data)));
}

enum err fixture_write_with(struct tree_fixture *fixture, const char *path, Wire__WriteOp *op)
{
    Wire__WriteOp write = *op;

    write.at = AT(path);
    return fixture_apply(fixture, OP(WRITE, write, &write));
}

enum err fixture_write(struct tree_fixture *fixture, const char *path, const char *text)
{
    return fixture_write_with(fixture, path,
                              WRITE_OP(.truncate = true, .append = text_bytes(text)));
}

enum err fixture_setattr(struct tree_fixture *fixture, const char *path, Wire__SetattrOp *op)
{
    op->at = AT(path);
    return fixture_apply(fixture, OP(SETATTR, setattr, op));
}

enum err fixture_remove(struct tree_fixture *fixture, const char *path, Wire__RemoveWhat what)
{
    return fixture_apply(fixture, REQUEST_REMOVE(AT(path), .what = what)->op);
}

enum err fixture_remove_any(struct tree_fixture *fixture, const char *path)
{
    return fixture_remove(fixture, path, WIRE__REMOVE_WHAT__REMOVE_ANY);
}

enum err fixture_rename(struct tree_fixture *fixture, const char *from, const char *to, int flags)
{
    Wire__Op *any =
        REQUEST_RENAME(AT(from), .to = AT(to), .no_replace = (flags & FIXTURE_NO_REPLACE) != 0,
                       .exchange = (flags & FIXTURE_EXCHANGE) != 0)
            ->op;
    return fixture_apply(fixture, any);
}

enum err fixture_expire(struct tree_fixture *fixture, uint64_t ino, uint64_t age_ms)
{
    return apply_without_session(
        fixture, OP(EXPIRE, expire, WIRE(ExpireOp, expire_op, .ino = ino, .age_ms = age_ms)));
}

/* ---- reading ---- */

enum err fixture_lookup(struct tree_fixture *fixture, const char *path, struct node_attr *out)
{
    struct tree_address at = {.path = (const uint8_t *)path, .path_len = strlen(path)};
    struct tree_identity who = fixture_reader(fixture);

    return tree_lookup(fixture->tree, &at, &who, out, NULL);
}

struct node_attr fixture_attr(struct tree_fixture *fixture, const char *path)
{
    struct tree_address at = {.path = (const uint8_t *)path, .path_len = strlen(path)};
    struct node_attr attr;

    assert_int_equal(tree_lookup(fixture->tree, &at, &trusted, &attr, NULL), ERR_OK);
    return attr;
}

void fixture_expect_data(struct tree_fixture *fixture, const char *path, const char *text)
{
    struct tree_address at = {.path = (const uint8_t *)path, .path_len = strlen(path)};
    struct node_attr attr;
    struct buffer data = {0};

    assert_int_equal(tree_read(fixture->tree, &at, &trusted, 0, FILE_BYTES_MAX, &attr, &data),
                     ERR_OK);
    assert_int_equal(attr.data_bytes, strlen(text));
    assert_int_equal(data.len, strlen(text));
    if (data.len != 0) {
        assert_memory_equal(data.data, text, data.len);
    }
    buffer_done(&data);
}

void fixture_expect_path(struct tree_fixture *fixture, uint64_t ino, const char *path)
{
    struct buffer found = {0};

    assert_int_equal(tree_path(fixture->tree, ino, &found), ERR_OK);
    assert_string_equal((const char *)found.data, path);
    assert_int_equal(found.len, strlen(path));
    buffer_done(&found);
}
