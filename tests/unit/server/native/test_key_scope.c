/* SPDX-License-Identifier: Apache-2.0
 *
 * A client whose key is bound to a directory tries every message of the native protocol with nodes outside, named
 * in every way: all are refused, and no answer reveals those nodes.
 *
 * The tables below have a row for each member of the oneofs of wire.proto; a new one without a row fails the
 * test. Each row is a message that succeeds inside, so that the refusal outside means something.
 */
#include "server/base/state.h"
#include "tests/lib/bound_client.h"

FIXTURE(void, bound_setup, bound_teardown);

/* Defines a test that runs twice: with a read-only key and with a key that may write. */
#define TEST_BOTH_KEYS(name)                                              \
    static void name(test_fixture *fixture);                              \
    TEST_WITH(name##_if_read_only, bound_setup_read_only, bound_teardown) \
    {                                                                     \
        name(fixture);                                                    \
    }                                                                     \
    TEST_F(name)

/* ---- addresses ---- */

/* The ways to name a node. */
enum naming {
    BY_PATH,
    BY_INO,
    BY_NAME,
    NAMINGS,
};

/* Returns an address outside the key's directory: of an existing file if `exists`, else of a missing file. */
static Wire__Address outside(enum naming naming, bool exists)
{
    static const char name[] = OUT_MARK "-file";
    Wire__Address at = WIRE__ADDRESS__INIT;

    if (naming == BY_PATH) {
        at.path = exists ? wire_text(bound_paths[OUT_FILE]) : wire_text("/nowhere");
    } else if (naming == BY_INO) {
        at.ino = exists ? bound.ino[OUT_FILE] : 1u << 30;
    } else {
        at.ino = bound.ino[OUT_DIR];
        at.name = exists ? wire_text(name) : wire_text("nothing");
    }
    return at;
}

/* Returns the n-th address of a message, or NULL if it has fewer. */
static Wire__Address **address_of(ProtobufCMessage *message, size_t n)
{
    const ProtobufCMessageDescriptor *type = message->descriptor;

    for (unsigned i = 0; i < type->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &type->fields[i];
        if (field->type == PROTOBUF_C_TYPE_MESSAGE &&
            field->descriptor == &wire__address__descriptor && n-- == 0) {
            return (Wire__Address **)(void *)((char *)message + field->offset);
        }
    }
    return NULL;
}

/* Redirects each address in `message` to a node outside the key's directory, and sends `request`, which contains
 * `message`. Every way of naming a node is tried. Unless `before` is ERR_OK, it is expected instead of the usual
 * refusal. Returns the number of addresses. */
static size_t try_outside(Wire__Request *request, ProtobufCMessage *message, enum err before)
{
    Wire__Address **at = NULL;
    size_t n = 0;

    while ((at = address_of(message, n)) != NULL) {
        Wire__Address *inside = *at;
        for (unsigned try = 0; try < 2 * NAMINGS; try++) {
            enum err expected = try / 2 == BY_PATH ? ERR_ACCESS : ERR_STALE;
            Wire__Address address = outside(try / 2, try % 2 == 0);
            *at = &address;
            enum err err = BOUND_ASK(request);
            if (err != (before != ERR_OK ? before : expected)) {
                fail_msg("%s outside, address %zu, naming %u: %s", message->descriptor->name, n,
                         try / 2, err_name(err));
            }
        }
        *at = inside;
        n++;
    }
    return n;
}

/* ---- the tables ---- */

struct row {
    const char *name;          /* the member's name in the oneof */
    ProtobufCMessage *message; /* a message that succeeds inside the key's directory */
    /* result inside the key's directory; `read_only` is the result with a read-only key */
    enum err inside;
    enum err read_only;
    bool has_address;
};

/* The arguments after the name are the message and further fields of the row. */
#define ROW(name_, ...)                                            \
    {                                                              \
        .name = #name_, .message = (ProtobufCMessage *)__VA_ARGS__ \
    }
#define CHANGES .has_address = true, .read_only = ERR_KEY_READ_ONLY

/* Returns the row for a member of a oneof. */
static struct row *row_of(struct row *rows, size_t count, const char *name)
{
    size_t i = 0;

    while (i < count && strcmp(rows[i].name, name) != 0) {
        i++;
    }
    if (i == count) {
        fail_msg("no row for '%s': say here what a bound client may do with it", name);
    }
    return &rows[i];
}

static void try_row(struct row *row, Wire__Request *request)
{
    enum err before = bound.is_read_only ? row->read_only : ERR_OK;
    enum err expected = before != ERR_OK ? before : row->inside;

    bound_restore();
    assert_int_equal(try_outside(request, row->message, before) != 0, row->has_address);
    enum err err = BOUND_ASK(request);
    if (err != expected) {
        fail_msg("%s inside: %s", row->name, err_name(err));
    }
}

static void try_parts(struct row *rows, size_t count)
{
    const ProtobufCMessageDescriptor *parts = &wire__part__descriptor;

    for (unsigned i = 0; i < parts->n_fields; i++) {
        struct row *row = row_of(rows, count, parts->fields[i].name);
        Wire__Part part = WIRE__PART__INIT;
        Wire__Part *pointer = &part;
        part.body_case = (Wire__Part__BodyCase)parts->fields[i].id;
        part.create = (void *)row->message;
        try_row(row, REQUEST_MULTI(&pointer, 1));
    }
}

/* If `is_last`, tries only the operation that closes the session. Otherwise tries all other operations. */
static void try_operations(struct row *rows, size_t count, bool is_last)
{
    const ProtobufCMessageDescriptor *ops = &wire__op__descriptor;

    for (unsigned i = 0; i < ops->n_fields; i++) {
        struct row *row = row_of(rows, count, ops->fields[i].name);
        Wire__Request *request = REQUEST_OP(CREATE, create, (void *)row->message);
        request->op->body_case = (Wire__Op__BodyCase)ops->fields[i].id;
        if ((ops->fields[i].id == WIRE__OP__BODY_SESSION_CLOSE) == is_last) {
            try_row(row, request);
        }
    }
}

TEST_BOTH_KEYS(no_operation_leaves_the_directory_of_its_key)
{
    Wire__Address *file = AT("/in/file");
    Wire__Address *new = AT("/in/new");
    const uint8_t secret[KEY_SECRET_BYTES] = {0};
    Wire__Part *check = PART(CHECK, check, WIRE(CheckOp, check_op, .at = file));
    struct row rows[] = {
        ROW(create, CREATE_OP(.at = new, .kind = WIRE__KIND__KIND_FILE), CHANGES),
        ROW(write, WRITE_OP(.at = file, .append = wire_text("x")), CHANGES),
        ROW(setattr, SETATTR_OP(.at = file, .from = file), CHANGES),
        ROW(chunk, WIRE(ChunkOp, chunk_op, .upload = 2, .number = 1, .from = file), CHANGES,
            .inside = ERR_INVALID),
        ROW(remove, REMOVE_OP(.at = file), CHANGES),
        ROW(rename, WIRE(RenameOp, rename_op, .from = file, .to = new), CHANGES),
        ROW(link, WIRE(LinkOp, link_op, .at = AT("/in/file"), .to = AT("/in/new")), CHANGES),
        ROW(xattr, XATTR_OP(.at = file, .name = wire_text("user.x"), .value = wire_text("x")),
            CHANGES),
        ROW(quota, QUOTA_OP(.at = AT("/in/dir"), .set_nodes = true), CHANGES),
        ROW(history, WIRE(HistoryOp, history_op, .at = AT("/in/dir")), CHANGES),
        ROW(expire, WIRE(ExpireOp, expire_op, ), .inside = ERR_MALFORMED),
        ROW(report, WIRE(ReportOp, report_op, .at = file, .host = wire_text("a")),
            .has_address = true, .inside = ERR_NO_HISTORY),
        ROW(rollout, WIRE(RolloutOp, rollout_op, .at = file), CHANGES, .inside = ERR_NO_HISTORY),
        ROW(stamp, WIRE(StampOp, stamp_op, .at = file), CHANGES),
        ROW(check, WIRE(CheckOp, check_op, .at = file), .has_address = true),
        ROW(multi, WIRE(MultiOp, multi_op, .n_parts = 1, .parts = &check)),
        ROW(lock, LOCK_OP(.ino = bound.ino[IN_DIR], .end = UINT64_MAX,
                          .type = WIRE__LOCK_TYPE__LOCK_TYPE_READ,
                          .space = WIRE__LOCK_SPACE__LOCK_SPACE_FLOCK)),
        ROW(stage, UPLOAD_OP(.upload = 1, .append = wire_text("x")),
            .read_only = ERR_KEY_READ_ONLY),
        ROW(cancel, WIRE(CancelOp, cancel_op, .sequence = 0), .inside = ERR_INVALID),
        ROW(refused, WIRE(RefusedOp, refused_op, )),
        ROW(zxid, WIRE(ZxidOp, zxid_op, .above = 1), .inside = ERR_NOT_ADMIN),
        ROW(key,
            WIRE(KeyOp, key_op, .name = wire_text("mine"), .path = wire_text("/"),
                 .secret = wire_bytes(secret, sizeof secret)),
            .inside = ERR_NOT_ADMIN),
        ROW(session_open, WIRE(SessionOpenOp, session_open_op, ), .inside = ERR_MALFORMED),
        ROW(session_attach, WIRE(SessionAttachOp, session_attach_op, ), .inside = ERR_MALFORMED),
        ROW(scrub, WIRE(ScrubOp, scrub_op, ), .inside = ERR_MALFORMED),
        ROW(feature_level, WIRE(FeatureLevelOp, feature_level_op, .level = 7),
            .inside = ERR_MALFORMED),
        ROW(reap, WIRE(ReapOp, reap_op, ), .inside = ERR_MALFORMED),
        ROW(config, WIRE(ConfigOp, config_op, ), .inside = ERR_MALFORMED),
        ROW(session_close, WIRE(SessionCloseOp, session_close_op, .session = bound.root->session,
                                .epoch = bound.root->epoch)),
    };
    size_t count = COUNT(rows);
    uint64_t dir = bound_attr(bound_paths[OUT_DIR]).azxid;
    uint64_t file_out = bound_attr(bound_paths[OUT_FILE]).azxid;

    try_parts(rows, count);
    try_operations(rows, count, /* is_last */ false);
    try_operations(rows, count, /* is_last */ true);
    assert_int_equal(bound_attr(bound_paths[OUT_DIR]).azxid, dir);
    assert_int_equal(bound_attr(bound_paths[OUT_FILE]).azxid, file_out);
    ROOT_DOES(REQUEST_SYNC()); /* Root's session was not closed. */
}

TEST_BOTH_KEYS(no_read_leaves_the_directory_of_its_key)
{
    Wire__Address *file = AT("/in/file");
    struct row rows[] = {
        ROW(lookup, WIRE(LookupRead, lookup_read, .at = file), .has_address = true),
        ROW(data, WIRE(DataRead, data_read, .at = file, .bytes_max = 100), .has_address = true),
        ROW(children, WIRE(ChildrenRead, children_read, .at = AT("/in")), .has_address = true),
        ROW(xattrs, WIRE(XattrsRead, xattrs_read, .at = file), .has_address = true),
        ROW(statfs, WIRE(StatfsRead, statfs_read, .at = file), .has_address = true),
        ROW(lock, WIRE(LockRead, lock_read, .ino = bound.ino[IN_FILE])),
        ROW(locks, WIRE(LocksRead, locks_read, .at = file), .has_address = true),
        ROW(history, WIRE(HistoryRead, history_read, .at = file), .has_address = true,
            .inside = ERR_NO_HISTORY),
        ROW(log, WIRE(LogRead, log_read, .at = file), .has_address = true,
            .inside = ERR_NO_HISTORY),
        ROW(rollout, WIRE(RolloutRead, rollout_read, .at = file), .has_address = true,
            .inside = ERR_NO_HISTORY),
        /* test_subtrees.c tries it with Request.for_mirror. */
        ROW(mirror, WIRE(MirrorRead, mirror_read, .at = file), .has_address = true,
            .inside = ERR_INVALID),
        ROW(slow, WIRE(SlowRead, slow_read, ), .inside = ERR_NOT_ADMIN),
        ROW(scrub, WIRE(ScrubRead, scrub_read, ), .inside = ERR_NOT_ADMIN),
        ROW(hosts, WIRE(HostsRead, hosts_read, ), .inside = ERR_NOT_ADMIN),
        ROW(sync, WIRE(SyncRead, sync_read, )),
        ROW(status, WIRE(StatusRead, status_read, )),
        ROW(members, WIRE(MembersRead, members_read, )),
        ROW(sessions, WIRE(SessionsRead, sessions_read, )),
        ROW(members_change, WIRE(MembersChange, members_change, ), .inside = ERR_NOT_ADMIN),
        ROW(session_kill, WIRE(SessionKill, session_kill, .session = bound.root->session),
            .inside = ERR_NOT_ADMIN),
        ROW(keys, WIRE(KeysRead, keys_read, ), .inside = ERR_NOT_ADMIN),
        ROW(save, WIRE(Save, save, ), .inside = ERR_NOT_ADMIN),
    };
    size_t count = COUNT(rows);
    const ProtobufCMessageDescriptor *type = &wire__request__descriptor;

    for (unsigned i = 0; i < type->n_fields; i++) {
        bool is_body = (type->fields[i].flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0;
        if (is_body && type->fields[i].id != WIRE__REQUEST__BODY_OP) {
            struct row *row = row_of(rows, count, type->fields[i].name);
            try_row(row,
                    WIRE(Request, request, .body_case = (Wire__Request__BodyCase)type->fields[i].id,
                         .lookup = (void *)row->message));
        }
    }
}

/* ---- locks ---- */

static enum err lock(uint64_t ino, Wire__LockType type)
{
    return BOUND_ASK(REQUEST_LOCK(ino, .space = WIRE__LOCK_SPACE__LOCK_SPACE_FLOCK, .owner = 1,
                                  .type = type, .end = UINT64_MAX));
}

TEST_F(no_lock_is_taken_or_seen_outside)
{
    ROOT_DOES(REQUEST_LOCK(bound.ino[OUT_FILE], .owner = 1, .end = UINT64_MAX,
                           .space = WIRE__LOCK_SPACE__LOCK_SPACE_FLOCK,
                           .type = WIRE__LOCK_TYPE__LOCK_TYPE_WRITE));
    for (enum bound_node node = OUT_DIR; node < NODES; node++) {
        assert_int_equal(lock(bound.ino[node], WIRE__LOCK_TYPE__LOCK_TYPE_READ), ERR_STALE);
        assert_int_equal(BOUND_ASK(REQUEST_LOCK_READ(
                             bound.ino[node], .space = WIRE__LOCK_SPACE__LOCK_SPACE_FLOCK,
                             .type = WIRE__LOCK_TYPE__LOCK_TYPE_READ, .end = UINT64_MAX)),
                         ERR_STALE);
    }
}

TEST_F(a_lock_can_be_released_wherever_its_node_is_now)
{
    assert_ok(lock(bound.ino[IN_FILE], WIRE__LOCK_TYPE__LOCK_TYPE_READ));
    ROOT_RENAMES("/in/file", OUTSIDE "/moved");
    /* The client may query its locks, but take no more. */
    assert_ok(BOUND_ASK(REQUEST_LOCK_READ(bound.ino[IN_FILE])));
    assert_int_equal(lock(bound.ino[IN_FILE], WIRE__LOCK_TYPE__LOCK_TYPE_WRITE), ERR_STALE);
    assert_ok(lock(bound.ino[IN_FILE], WIRE__LOCK_TYPE__LOCK_TYPE_NONE));
    assert_int_equal(tree_session_locks(the_fixture->replica->tree, bound.conn->session), 0);
    assert_int_equal(BOUND_ASK(REQUEST_LOCK_READ(bound.ino[IN_FILE])), ERR_STALE);
}

TEST_WITH(a_key_that_may_only_read_takes_only_read_locks, bound_setup_read_only, bound_teardown)
{
    assert_int_equal(lock(bound.ino[IN_FILE], WIRE__LOCK_TYPE__LOCK_TYPE_WRITE), ERR_KEY_READ_ONLY);
    assert_ok(lock(bound.ino[IN_FILE], WIRE__LOCK_TYPE__LOCK_TYPE_READ));
    assert_ok(lock(bound.ino[IN_FILE], WIRE__LOCK_TYPE__LOCK_TYPE_NONE));
}

/* ---- the directory itself ---- */

TEST_F(a_key_cannot_move_its_own_directory)
{
    Wire__Address *const names[] = {AT("/in"), AT_INO(bound.ino[IN_DIR])};

    assert_ok(BOUND_ASK(REQUEST_REMOVE(AT("/in/file"))));
    for (size_t i = 0; i < 2; i++) {
        assert_int_equal(BOUND_ASK(REQUEST_REMOVE(names[i])), ERR_ACCESS);
        assert_int_equal(BOUND_ASK(REQUEST_RENAME(names[i], .to = AT("/in/new"))), ERR_ACCESS);
        assert_int_equal(
            BOUND_ASK(REQUEST_RENAME(AT("/in/file"), .to = names[i], .exchange = true)),
            ERR_ACCESS);
        assert_int_equal(BOUND_ASK(REQUEST_QUOTA(names[i], .set_nodes = true)), ERR_ACCESS);
    }
    assert_int_equal(BOUND_ASK(REQUEST_REMOVE(AT_NAME(ROOT_INO, "in", 2))), ERR_STALE);
    /* A sequential name with this prefix lies beside the directory, not in it. */
    assert_int_equal(
        BOUND_ASK(REQUEST_CREATE(AT("/in"), .kind = WIRE__KIND__KIND_FILE, .sequential = true)),
        ERR_ACCESS);
    assert_ok(BOUND_ASK(REQUEST_SETATTR(AT("/in"), .set_mode = true, .mode = 0755)));
}

TEST_F(without_its_directory_a_key_sees_nothing)
{
    assert_ok(lock(bound.ino[IN_FILE], WIRE__LOCK_TYPE__LOCK_TYPE_READ));
    ROOT_RENAMES("/in", OUTSIDE "/in");
    assert_int_equal(BOUND_ASK(REQUEST_LOOKUP(AT("/in"))), ERR_NO_NODE);
    assert_int_equal(BOUND_ASK(REQUEST_LOOKUP(AT_INO(bound.ino[IN_DIR]))), ERR_STALE);
    assert_int_equal(BOUND_ASK(REQUEST_LOOKUP(AT_INO(bound.ino[IN_FILE]))), ERR_STALE);
    assert_int_equal(BOUND_ASK(REQUEST_CREATE(AT("/in"), .kind = WIRE__KIND__KIND_DIR)),
                     ERR_ACCESS);
    assert_ok(lock(bound.ino[IN_FILE], WIRE__LOCK_TYPE__LOCK_TYPE_NONE));
    /* A new directory at the same path belongs to the key. */
    bound_make(IN_DIR);
    bound_make(IN_FILE);
    assert_ok(BOUND_ASK(REQUEST_LOOKUP(AT_INO(bound.ino[IN_FILE]))));
}

TEST_F(a_create_is_not_undone_after_its_node_has_moved_outside)
{
    assert_ok(BOUND_ASK(REQUEST_CREATE(AT("/in/new"), .kind = WIRE__KIND__KIND_FILE)));
    ROOT_RENAMES("/in/new", OUTSIDE "/new");
    assert_ok(BOUND_ASK(REQUEST_CANCEL(bound.conn->sequence)));
    ROOT_DOES(REQUEST_LOOKUP(AT(OUTSIDE "/new")));
}

TEST_F(a_read_of_the_past_reveals_nothing_of_a_node_that_is_outside_now)
{
    Wire__Address *then = AT("/in/dir");

    ROOT_DOES(REQUEST_HISTORY(AT("/")));
    then->zxid = the_fixture->replica->applied_index;
    ROOT_RENAMES("/in/dir", OUTSIDE "/moved");
    ROOT_DOES(REQUEST_QUOTA(AT(OUTSIDE "/moved"), .set_nodes = true, .nodes_max = 7));
    assert_int_equal(BOUND_ASK(REQUEST_LOCKS(then)), ERR_INVALID);
    assert_int_equal(BOUND_ASK(REQUEST_STATFS(then)), ERR_INVALID);
    assert_ok(BOUND_ASK(REQUEST_XATTRS(then)));
    assert_null(bound.conn->answer->quota);
}

TEST_F(a_condition_reveals_nothing_outside)
{
    Wire__Seen *seen = WIRE(Seen, seen, .at = AT_INO(bound.ino[IN_FILE]));
    Wire__Request *request = REQUEST_SETATTR(AT("/in"));

    request->seen = &seen;
    request->n_seen = 1;
    assert_ok(BOUND_ASK(request));
    seen->at->ino = bound.ino[OUT_FILE];
    assert_int_equal(BOUND_ASK(request), ERR_SUPERSEDED);
}
