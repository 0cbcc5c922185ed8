/* SPDX-License-Identifier: Apache-2.0
 *
 * The sessions and zxids that an import brings from ZooKeeper.
 */
#include "tests/lib/tree_steps.h"

#define EPOCH  ((uint64_t)1 << 32)
#define LOGGED (3 * EPOCH + 50)
#define ID     0x0100000012340000u

#define PASSWORD BYTES("sixteen letters.")
#define finish(whole) \
    apply(REQUEST_ZXID(0, .opens = true, .admits = (whole), .target = wire_text("/")))
#define begin_move()              \
    apply(REQUEST_ZXID(6 * EPOCH, \
                       .move = WIRE(Move, move, .logged_zxid = LOGGED, .epoch_zxid = 5 * EPOCH)))
#define seal(path, count)                                            \
    apply(REQUEST_STAMP(AT(path), .children = (count), .creates = 9, \
                        .zxids = WIRE(Zxids, zxids, .czxid = 11, .mzxid = 12, .pzxid = 13)))
#define expect_zxids(path, ...) expect_fields(zxids_of(path), __VA_ARGS__)

static void close_and_begin(void)
{
    assert_ok(apply(REQUEST_ZXID(6 * EPOCH, .closes = true, .target = wire_text("/"))));
    assert_ok(begin_move());
}

TREE_FIXTURE(close_and_begin);

static enum err import(uint64_t id)
{
    Wire__ImportedSession *session =
        WIRE(ImportedSession, imported_session, .id = id, .timeout_ms = 7000, .password = PASSWORD);

    return apply(REQUEST_ZXID(0, .n_sessions = 1, .sessions = &session));
}

static enum err attach(uint64_t id, bool in_order)
{
    Wire__SessionAttachOp *op = WIRE(SessionAttachOp, session_attach_op, .session = id,
                                     .password = PASSWORD, .nonce = PASSWORD, .in_order = in_order);

    return fixture_apply_command(
        tested, WIRE(Command, command, .op = WIRE_OP(SESSION_ATTACH, .session_attach = op)));
}

static struct node_zxids zxids_of(const char *path)
{
    const struct node_attr attr = attr_of(path);

    return tree_zookeeper_zxids(TREE, &attr);
}

static bool lacks(uint64_t id, uint64_t seen)
{
    uint64_t zxid = 0;

    return tree_move_lacks(TREE, id, seen, &zxid);
}

TEST_F(a_password_works_only_after_a_whole_import_and_only_for_zookeeper_clients)
{
    assert_ok(import(ID));
    reopen();
    assert_err(attach(ID, true), ERR_BAD_PASSWORD);
    assert_ok(finish(true));
    reopen();
    assert_err(attach(ID, false), ERR_BAD_PASSWORD);
    assert_ok(attach(ID, true));
    expect_result(.timeout_ms == 7000, .epoch == 1);
}

TEST_F(an_opening_without_a_whole_copy_admits_no_session)
{
    assert_ok(import(ID));
    assert_ok(finish(false));
    assert_err(attach(ID, true), ERR_BAD_PASSWORD);
    assert_err(finish(true), ERR_SUPERSEDED);
    assert_err(import(ID + 1), ERR_SUPERSEDED);
    assert_err(begin_move(), ERR_SUPERSEDED);
}

TEST_F(a_later_import_admits_no_session_of_an_earlier_one)
{
    assert_ok(import(ID));
    assert_ok(begin_move());
    assert_ok(finish(true));
    assert_err(attach(ID, true), ERR_BAD_PASSWORD);
}

TEST_F(only_the_importer_adds_to_the_copy)
{
    assert_ok(import(ID));
    assert_err(create_with("/e", NODE_PLAIN, .owner = tested->session), ERR_SUPERSEDED);
    open_session(2);
    assert_err(import(ID + 1), ERR_SUPERSEDED);
    assert_err(create_with("/e", NODE_PLAIN, .owner = ID), ERR_SUPERSEDED);
    assert_err(seal("/", 1), ERR_SUPERSEDED);
    assert_err(finish(true), ERR_SUPERSEDED);
}

TEST_F(a_session_of_any_myid_owns_its_node_until_it_ends)
{
    static const uint64_t ids[] = {1000, ID, 0x8000000012340000u, 0xff00000012340000u,
                                   UINT64_MAX - 1};

    for (size_t i = 0; i < COUNT(ids); i++) {
        assert_ok(import(ids[i]));
        make_with("/e", NODE_PLAIN, .owner = ids[i]);
        reopen();
        expect_attr("/e", .owner == ids[i], .ttl_ms == 0, .container == false);
        assert_ok(fixture_close(tested, ids[i], 0));
        expect_missing("/e");
    }
    assert_err(import(0), ERR_MALFORMED);
    assert_err(import(UINT64_MAX), ERR_MALFORMED);
    assert_err(import(tested->session), ERR_EXISTS);
}

TEST_F(a_new_session_skips_a_taken_id)
{
    uint64_t taken = last_zxid() + 2;

    assert_ok(import(taken));
    assert_ok(open_numbered_session(5, /* in_order */ false));
    expect_result(.zxid == taken, .session != taken);
    assert_int_equal(session_id_index(RESULT.session), taken);
}

TEST_F(a_node_shows_each_zxid_of_its_source_until_that_changes)
{
    static char large[3 * DATA_INLINE_BYTES_MAX];

    make_plain("/a", "x");
    assert_ok(seal("/a", 0));
    reopen();
    expect_zxids("/a", .czxid == 11, .mzxid == 12, .pzxid == 13);
    expect_attr("/a", .creates == 9);
    memset(large, 'x', sizeof large - 1);
    assert_ok(write_text("/a", large));
    expect_zxids("/a", .czxid == 11, .mzxid > 7 * EPOCH, .pzxid == 13);
    assert_ok(write_text("/a", "short"));
    make_plain("/a/child", "");
    expect_zxids("/a", .czxid == 11, .pzxid > 7 * EPOCH);
    expect_data("/a", "short");
}

TEST_F(a_node_with_other_children_than_at_the_source_gets_a_new_pzxid)
{
    make_plain("/a", "x");
    assert_ok(seal("/a", 1));
    expect_zxids("/a", .mzxid == 12, .pzxid > 7 * EPOCH);
}

TEST_F(a_client_is_ahead_of_the_files_only_if_it_has_seen_a_later_change)
{
    assert_ok(import(ID));
    assert_ok(finish(true));
    assert_false(lacks(ID, LOGGED));
    assert_true(lacks(ID, LOGGED + 1));
    assert_true(lacks(ID + 1, LOGGED + 1));
    assert_false(lacks(ID, 5 * EPOCH));
    assert_true(lacks(ID, 4 * EPOCH + 1));
    assert_true(lacks(ID, 6 * EPOCH));
    assert_false(lacks(ID + 1, tree_zookeeper_zxid(TREE, last_zxid())));
    assert_ok(attach(ID, true));
    assert_false(lacks(ID, tree_zookeeper_zxid(TREE, last_zxid())));
}
