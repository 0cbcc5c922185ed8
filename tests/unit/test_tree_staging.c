/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the tree: staging places, nodes restored from a snapshot with all their attributes, and the last writer
 * of a file.
 */
#include "common/limits.h"
#include "common/version.h"
#include "tests/lib/messages.h"
#include "tests/lib/test.h"
#include "tests/lib/tree_fixture.h"

#define MANY (3u * ENDING_NODES_MAX)

static int setup(void **state)
{
    (void)fixture_setup(state);
    return fixture_raise(*state, FEATURE_WRITERS) == ERR_OK ? 0 : -1;
}

FIXTURE(struct tree_fixture, setup, fixture_teardown);

static enum err stage(struct tree_fixture *fixture, const char *path)
{
    return fixture_create_with(
        fixture, path,
        CREATE_OP(.kind = WIRE__KIND__KIND_DIR, .mode = 0700, .ephemeral = true, .staging = true));
}

static void make(struct tree_fixture *fixture, const char *path, enum node_kind kind)
{
    assert_int_equal(fixture_create(fixture, path, kind, kind == NODE_DIR ? NULL : "text"), ERR_OK);
}

/* Creates files in /s/t and in a subdirectory. */
static void fill(struct tree_fixture *fixture, unsigned count)
{
    char path[32];

    make(fixture, "/s/t", NODE_DIR);
    make(fixture, "/s/t/d", NODE_DIR);
    for (unsigned i = 0; i < count; i++) {
        (void)snprintf(path, sizeof(path), i % 2 == 0 ? "/s/t/%u" : "/s/t/d/%u", i);
        make(fixture, path, NODE_FILE);
    }
}

/* Ends the session and returns the number of entries that this took. */
static unsigned end_session(struct tree_fixture *fixture, uint64_t session)
{
    struct tree_session ending;
    unsigned entries = 1;

    assert_int_equal(fixture_close(fixture, session, 1), ERR_OK);
    for (; tree_session_ending(fixture->tree, &ending); entries++) {
        /* The bound covers the removals and their reports on the directories. */
        assert_true(fixture->result.change_count <= ENDING_NODES_MAX);
        if (entries == 2) {
            fixture_reopen(fixture); /* The progress is stored in rows only. */
        }
        assert_int_equal(fixture_close(fixture, session, ending.epoch), ERR_OK);
    }
    return entries;
}

TEST_F(nodes_left_in_a_staging_place_are_removed_in_parts_with_its_session)
{
    uint64_t maker = fixture->session;
    uint64_t nodes = tree_node_count(fixture->tree);
    struct node_attr attr;

    assert_int_equal(stage(fixture, "/s"), ERR_OK);
    fill(fixture, MANY);
    assert_int_equal(fixture_link(fixture, "/s/t/0", "/s/t/d/link"), ERR_OK);
    assert_int_equal(tree_session_ephemerals(fixture->tree, maker), 1);
    fixture_open(fixture, 7);
    assert_in_range(end_session(fixture, maker), 4, 6);
    assert_int_equal(fixture_lookup(fixture, "/s", &attr), ERR_NO_NODE);
    assert_int_equal(tree_node_count(fixture->tree), nodes);
}

/* Returns the digest of a tree after the end of a session that had a staging place among other nodes. */
static uint64_t digest_behind_end(bool restarts)
{
    struct tree_fixture *fixture = NULL;
    struct tree_session ending = {.epoch = 1};
    uint64_t maker = 0;
    uint64_t digest = 0;
    char path[16];

    assert_int_equal(setup((void **)&fixture), 0);
    maker = fixture->session;
    Wire__CreateOp *create = CREATE_OP(.kind = WIRE__KIND__KIND_FILE, .ephemeral = true);
    for (unsigned i = 0; i < MANY; i++) {
        (void)snprintf(path, sizeof(path), "/e%u", i);
        assert_int_equal(fixture_create_with(fixture, path, create), ERR_OK);
        if (i == MANY / 2) {
            assert_int_equal(stage(fixture, "/s"), ERR_OK);
            fill(fixture, MANY);
        }
    }
    fixture_open(fixture, 7);
    do {
        assert_int_equal(fixture_close(fixture, maker, ending.epoch), ERR_OK);
        if (restarts) {
            fixture_reopen(fixture);
        }
    } while (tree_session_ending(fixture->tree, &ending));
    assert_int_equal(tree_node_count(fixture->tree), 1);
    digest = tree_digest(fixture->tree);
    assert_int_equal(fixture_teardown((void **)&fixture), 0);
    return digest;
}

TEST(a_replica_that_starts_anew_removes_the_same_nodes_in_each_entry)
{
    assert_int_equal(digest_behind_end(/* restarts */ true), digest_behind_end(false));
}

TEST_F(a_node_that_was_moved_out_of_a_staging_place_stays)
{
    uint64_t maker = fixture->session;

    make(fixture, "/old", NODE_DIR);
    make(fixture, "/old/a", NODE_FILE);
    assert_int_equal(stage(fixture, "/s"), ERR_OK);
    fill(fixture, 10);
    assert_int_equal(fixture_rename(fixture, "/s/t", "/old", FIXTURE_EXCHANGE), ERR_OK);
    fixture_open(fixture, 7);
    assert_int_equal(end_session(fixture, maker), 1);
    assert_int_equal(fixture_attr(fixture, "/old").children, 6);
    fixture_expect_data(fixture, "/old/d/1", "text");
}

/* A restored node has its former attributes and no others. */
TEST_F(a_staging_place_takes_no_acl_and_no_lifetime_from_its_directory)
{
    /* u::rwx u:1001:rwx g::r-x m::rwx o::r-x */
    static const uint8_t acl[] = {2,   0,   0,   0,    1,   0,    7,    0,   255, 255, 255,
                                  255, 2,   0,   7,    0,   0xe9, 3,    0,   0,   4,   0,
                                  5,   0,   255, 255,  255, 255,  0x10, 0,   7,   0,   255,
                                  255, 255, 255, 0x20, 0,   5,    0,    255, 255, 255, 255};
    static const char name[] = "system.posix_acl_default";

    make(fixture, "/d", NODE_DIR);
    Wire__XattrOp *inherited = XATTR_OP(.name = wire_bytes(name, strlen(name)),
                                        .value = wire_bytes(acl, sizeof(acl)), .beyond_user = true);
    assert_int_equal(fixture_xattr(fixture, "/d", inherited), ERR_OK);
    Wire__SetattrOp *policy =
        SETATTR_OP(.set_lifetime = true, .lifetime = WIRE__LIFETIME__LIFETIME_SESSION);
    assert_int_equal(fixture_setattr(fixture, "/d", policy), ERR_OK);
    assert_int_equal(stage(fixture, "/d/s"), ERR_OK);
    make(fixture, "/d/s/f", NODE_FILE);
    make(fixture, "/d/f", NODE_FILE);
    assert_false(fixture_attr(fixture, "/d/s/f").has_xattrs);
    assert_true(fixture_attr(fixture, "/d/f").has_xattrs);
    /* In a directory for ephemeral files a persistent one could have no second name. */
    make(fixture, "/d/s/t", NODE_DIR);
    assert_int_equal(fixture_link(fixture, "/d/s/f", "/d/s/t/f"), ERR_OK);
}

TEST_F(only_trusted_clients_make_a_staging_place_and_none_in_an_ephemeral_directory)
{
    Wire__CreateOp *create =
        CREATE_OP(.kind = WIRE__KIND__KIND_DIR, .mode = 0777, .ephemeral = true);
    assert_int_equal(fixture_create_with(fixture, "/e", create), ERR_OK);
    assert_int_equal(stage(fixture, "/e/s"), ERR_CROSS_EPHEMERAL);
    create->staging = true;
    create->ephemeral = false;
    assert_int_equal(fixture_create_with(fixture, "/s", create), ERR_MALFORMED);
    fixture_become(fixture, 0, 0);
    assert_int_equal(stage(fixture, "/s"), ERR_PERM);
}

TEST_F(a_restored_node_gets_all_its_attributes_back)
{
    Wire__StampOp stamp = WIRE__STAMP_OP__INIT;
    struct tree_address address = {.path = (const uint8_t *)"/d", .path_len = 2};
    struct tree_identity reader = fixture_reader(fixture);
    struct buffer writer = {0};
    int64_t written_ns = 0;
    struct node_attr attr;

    make(fixture, "/d", NODE_PLAIN);
    stamp.at = AT("/d");
    stamp.version = 5;
    stamp.aversion = 6;
    stamp.birth_ns = 7;
    stamp.mtime_ns = 8;
    stamp.whole = true;
    stamp.mode = 01750;
    stamp.uid = 9;
    stamp.gid = 10;
    stamp.atime_ns = 11;
    stamp.children_mtime_ns = 12;
    stamp.creates = 13;
    stamp.lifetime = WIRE__LIFETIME__LIFETIME_PARENT;
    stamp.face = WIRE__FACE__FACE_DIR;
    stamp.writer = wire_bytes("host 1 vi", 9);
    stamp.written_ns = 14;
    assert_int_equal(fixture_apply(fixture, OP(STAMP, stamp, &stamp)), ERR_OK);
    fixture_reopen(fixture);
    attr = fixture_attr(fixture, "/d");
    assert_int_equal(attr.version, 5);
    assert_int_equal(attr.cversion, 26);
    assert_int_equal(attr.aversion, 6);
    assert_int_equal(attr.mode, 01750);
    assert_int_equal(attr.uid, 9);
    assert_int_equal(attr.gid, 10);
    assert_int_equal(attr.atime_ns, 11);
    assert_int_equal(attr.children_mtime_ns, 12);
    assert_int_equal(attr.lifetime, LIFE_PARENT);
    assert_int_equal(attr.face, FACE_AS_DIR);
    fixture_expect_data(fixture, "/d", "text");
    assert_int_equal(tree_writer(fixture->tree, &address, &reader, &writer, &written_ns), ERR_OK);
    assert_int_equal(writer.len, 9);
    assert_int_equal(written_ns, 14);
    buffer_done(&writer);
}

static void expect_writer(struct tree_fixture *fixture, const char *path, const char *expected)
{
    struct tree_address address = {.path = (const uint8_t *)path, .path_len = strlen(path)};
    struct tree_identity reader = fixture_reader(fixture);
    struct buffer writer = {0};
    int64_t written_ns = 0;

    assert_int_equal(tree_writer(fixture->tree, &address, &reader, &writer, &written_ns), ERR_OK);
    assert_int_equal(writer.len, strlen(expected));
    if (writer.len != 0) {
        assert_memory_equal(writer.data, expected, writer.len);
    }
    assert_int_equal(written_ns != 0, writer.len != 0);
    buffer_done(&writer);
}

static void become(struct tree_fixture *fixture, const char *writer)
{
    fixture->identity.writer = wire_bytes(writer, strlen(writer));
}

/* This holds whatever else the row has: flags, a holder, inline or separate data. */
TEST_F(the_last_writer_stays_with_the_data)
{
    char large[2 * DATA_INLINE_BYTES_MAX];

    memset(large, 'x', sizeof(large));
    large[sizeof(large) - 1] = '\0';
    become(fixture, "");
    make(fixture, "/a", NODE_FILE);
    expect_writer(fixture, "/a", "");
    become(fixture, "web1 0 vi");
    assert_int_equal(fixture_write(fixture, "/a", "by vi"), ERR_OK);
    become(fixture, "web2 7 sed");
    make(fixture, "/b", NODE_PLAIN);
    Wire__XattrOp *xattr = XATTR_OP(.name = wire_bytes("user.a", 6), .value = wire_bytes("b", 1));
    assert_int_equal(fixture_xattr(fixture, "/a", xattr), ERR_OK);
    Wire__SetattrOp *chmod = SETATTR_OP(.set_mode = true, .mode = 0600);
    assert_int_equal(fixture_setattr(fixture, "/a", chmod), ERR_OK);
    assert_int_equal(fixture_rename(fixture, "/a", "/c", FIXTURE_RENAME), ERR_OK);
    assert_int_equal(fixture_link(fixture, "/c", "/d"), ERR_OK);
    fixture_reopen(fixture);
    expect_writer(fixture, "/c", "web1 0 vi");
    expect_writer(fixture, "/d", "web1 0 vi");
    expect_writer(fixture, "/b", "web2 7 sed");
    fixture_expect_data(fixture, "/d", "by vi");
    assert_int_equal(fixture_write(fixture, "/b", large), ERR_OK);
    expect_writer(fixture, "/b", "web2 7 sed");
    assert_int_equal(fixture_write(fixture, "/b", "short"), ERR_OK);
    fixture_expect_data(fixture, "/b", "short");
    /* An older program does not name itself, so the writer is unknown. */
    become(fixture, "");
    assert_int_equal(fixture_write(fixture, "/c", "?"), ERR_OK);
    assert_int_equal(fixture_write(fixture, "/b", "?"), ERR_OK);
    expect_writer(fixture, "/d", "");
    expect_writer(fixture, "/b", "");
    fixture_expect_data(fixture, "/b", "?");
}

static int64_t written_ns(struct tree_fixture *fixture, const char *path)
{
    struct tree_address address = {.path = (const uint8_t *)path, .path_len = strlen(path)};
    struct tree_identity reader = fixture_reader(fixture);
    struct buffer writer = {0};
    int64_t time_ns = 0;

    assert_int_equal(tree_writer(fixture->tree, &address, &reader, &writer, &time_ns), ERR_OK);
    buffer_done(&writer);
    return time_ns;
}

TEST_F(the_time_of_the_last_write_does_not_change_with_the_mtime)
{
    int64_t time_ns = 0;

    become(fixture, "web1 0 vi");
    make(fixture, "/a", NODE_FILE);
    time_ns = fixture_attr(fixture, "/a").mtime_ns;
    assert_int_equal(written_ns(fixture, "/a"), time_ns);
    Wire__SetattrOp *touch = SETATTR_OP(.set_mtime = true);
    for (touch->mtime_ns = 1; touch->mtime_ns < 4; touch->mtime_ns++) {
        assert_int_equal(fixture_setattr(fixture, "/a", touch), ERR_OK);
        assert_int_equal(fixture_attr(fixture, "/a").mtime_ns, touch->mtime_ns);
        assert_int_equal(written_ns(fixture, "/a"), time_ns);
    }
    expect_writer(fixture, "/a", "web1 0 vi");
    fixture_expect_data(fixture, "/a", "text");
    assert_int_equal(fixture_write(fixture, "/a", "new"), ERR_OK);
    assert_true(written_ns(fixture, "/a") > time_ns);
}

TEST_F(a_user_who_may_not_read_a_file_learns_nothing_of_its_writer)
{
    struct tree_address address = {.path = (const uint8_t *)"/a", .path_len = 2};
    struct tree_identity reader;
    struct buffer writer = {0};
    int64_t written_ns = 0;

    become(fixture, "web1 0 vi");
    make(fixture, "/a", NODE_FILE);
    Wire__SetattrOp *chmod = SETATTR_OP(.set_mode = true, .mode = 0600);
    assert_int_equal(fixture_setattr(fixture, "/a", chmod), ERR_OK);
    fixture_become(fixture, 7, 7);
    reader = fixture_reader(fixture);
    assert_int_equal(tree_writer(fixture->tree, &address, &reader, &writer, &written_ns),
                     ERR_ACCESS);
    assert_int_equal(writer.len, 0);
    assert_int_equal(written_ns, 0);
    buffer_done(&writer);
}

TEST_F(a_node_with_children_is_not_replaced_whatever_it_looks_like)
{
    make(fixture, "/plain", NODE_PLAIN);
    make(fixture, "/plain/child", NODE_FILE);
    make(fixture, "/file", NODE_FILE);
    Wire__Op *any = REQUEST_STAMP(AT("/plain"), .whole = true, .face = WIRE__FACE__FACE_FILE)->op;
    assert_int_equal(fixture_apply(fixture, any), ERR_OK);
    assert_int_equal(fixture_rename(fixture, "/file", "/plain", FIXTURE_RENAME), ERR_NOT_EMPTY);
}
