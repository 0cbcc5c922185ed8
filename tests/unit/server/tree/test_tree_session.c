/* SPDX-License-Identifier: Apache-2.0
 *
 * A session applies each of its commands exactly once, can cancel them, and owns ephemeral nodes.
 */
#include "tests/lib/tree_steps.h"

/* These steps take the sequence number of their command first. */
#define mkdir_as(sequence, ...) apply_as(sequence, MKDIR(__VA_ARGS__, ))
#define MKDIR(path, ...) \
    REQUEST_CREATE(AT(path), .kind = WIRE__KIND__KIND_DIR, .mode = 0755, __VA_ARGS__)
#define append_as(sequence, path) \
    apply_as(sequence, REQUEST_WRITE(AT(path), .append = wire_text("x")))
#define remove_as(sequence, path)      apply_as(sequence, REQUEST_REMOVE(AT(path)))
#define cancel_as(sequence, cancelled) apply_as(sequence, REQUEST_CANCEL(cancelled))

/* Each byte of the first session's password is 1. */
#define attach(password, nonce) fixture_attach(tested, tested->session, password, nonce)

TREE_FIXTURE(NULL);

static struct tree_session current_session(void)
{
    struct tree_session session;

    assert_true(tree_session_get(TREE, tested->session, &session));
    return session;
}

/* ---- open, attach, close ---- */

TEST_F(the_id_of_a_session_is_the_index_of_the_entry_that_opened_it)
{
    open_session(2);
    expect_result(.session == RESULT.zxid, .epoch == 1, .timeout_ms == SESSION_TIMEOUT_MS_DEFAULT,
                  .session_opened, .password[0] == 2, .nonce[15] == 2);
    assert_int_equal(current_session().epoch, 1);
    assert_false(tree_session_get(TREE, 999, &(struct tree_session){.id = 0}));
}

TEST_F(an_open_that_is_sent_again_gives_the_same_session)
{
    uint64_t first = tested->session;

    open_session(1);
    expect_result(.session == first, .session_opened == false, .replayed, .zxid == first);
}

TEST_F(an_attach_raises_the_epoch)
{
    assert_ok(attach(1, 7));
    expect_result(.epoch == 2, .session_attached, .session == tested->session, .nonce[0] == 7,
                  .password[0] == 1);
    assert_err(mkdir_as(1, "/a"), ERR_SESSION_MOVED);
    tested->epoch = 2;
    assert_ok(mkdir_as(2, "/a"));
}

TEST_F(an_attach_that_is_sent_again_keeps_the_epoch)
{
    assert_ok(attach(1, 7));
    assert_ok(attach(1, 7));
    expect_result(.epoch == 2, .session_attached == false, .replayed);
    assert_ok(attach(1, 8));
    assert_int_equal(RESULT.epoch, 3);
}

TEST_F(an_attach_needs_the_session_and_its_password)
{
    assert_err(attach(3, 7), ERR_BAD_PASSWORD);
    assert_int_equal(RESULT.nonce[0], 7);
    assert_err(fixture_attach(tested, 999, 1, 7), ERR_SESSION_EXPIRED);
    assert_int_equal(RESULT.nonce[0], 7);
    make_dir("/a");
}

TEST_F(a_close_ends_a_session)
{
    assert_ok(mkdir_as(1, "/a"));
    assert_ok(close_session(tested->session));
    expect_result(.session_closed, .session == tested->session, .epoch == 1);
    assert_err(mkdir_as(2, "/b"), ERR_SESSION_EXPIRED);
    assert_err(close_session(tested->session), ERR_SESSION_EXPIRED);
    assert_false(RESULT.session_closed);
    assert_err(attach(1, 7), ERR_SESSION_EXPIRED);
}

TEST_AT_LEVEL(a_close_with_an_older_epoch_does_nothing, FEATURE_BASE)
{
    assert_ok(attach(1, 7));
    assert_err(fixture_close(tested, tested->session, 1), ERR_SESSION_MOVED);
    assert_int_equal(current_session().epoch, 2);
    assert_ok(fixture_close(tested, tested->session, 2));
}

TEST_F(an_unknown_session_is_refused_before_any_other_check)
{
    tested->session = 12345;
    assert_err(mkdir_as(1, "bad path"), ERR_SESSION_EXPIRED);
    tested->session = 0;
    assert_err(mkdir_as(2, "/a"), ERR_SESSION_EXPIRED);
}

#define CLIENT(host_, program_) \
    WIRE(ClientName, client_name, .host = wire_text(host_), .program = wire_text(program_))
#define PASSWORD wire_text("sixteen bytes...")

static enum err open_named(Wire__ClientName *name)
{
    Wire__SessionOpenOp *op = WIRE(SessionOpenOp, session_open_op, .client = name,
                                   .password = PASSWORD, .nonce = PASSWORD);

    return apply_as_leader(REQUEST_OP(SESSION_OPEN, session_open, op));
}

static enum err attach_named(Wire__ClientName *name)
{
    Wire__SessionAttachOp *op =
        WIRE(SessionAttachOp, session_attach_op, .session = tested->session, .client = name,
             .password = PASSWORD, .nonce = wire_text("another nonce..."));

    return apply_as_leader(REQUEST_OP(SESSION_ATTACH, session_attach, op));
}

TEST_AT_LEVEL(a_session_has_the_name_of_its_client, FEATURE_BASE)
{
    raise_level(FEATURE_CLIENTS - 1);
    assert_err(open_named(CLIENT("web1", "quorumfs")), ERR_MALFORMED);
    raise_level(FEATURE_CLIENTS);
    assert_ok(open_named(CLIENT("web1", "quorumfs")));
    tested->session = RESULT.session;
    reopen();
    assert_string_equal(current_session().client.host, "web1");
    assert_string_equal(current_session().client.program, "quorumfs");

    assert_ok(attach_named(CLIENT("web2", "")));
    assert_string_equal(current_session().client.host, "web2");
    assert_string_equal(current_session().client.program, "");
    assert_err(attach_named(CLIENT(repeated('x', HOST_NAME_BYTES_MAX + 1), "")), ERR_MALFORMED);
}

/* ---- exactly once ---- */

TEST_F(a_repeated_command_is_answered_but_not_applied)
{
    assert_ok(mkdir_as(1, "/lock"));
    struct tree_result first = RESULT;
    assert_ok(mkdir_as(1, "/lock"));
    expect_result(.replayed, .zxid == first.zxid, .ino == first.ino, .has_attr, .has_parent_attr,
                  .name.len == 4, .change_count == 0);
    assert_err(mkdir_as(2, "/lock"), ERR_EXISTS);

    assert_ok(append_as(3, "/lock"));
    assert_ok(append_as(3, "/lock"));
    expect_data("/lock", "x");
    assert_int_equal(RESULT.attr.version, 1);
}

TEST_F(a_repeated_sequential_create_keeps_its_name)
{
    assert_ok(mkdir_as(1, "/job-", .sequential = true));
    assert_ok(mkdir_as(1, "/job-", .sequential = true));
    expect_name(RESULT.name, "job-0000000000");
    expect_attr("/", .children == 1);
}

TEST_F(a_refusal_is_saved_like_any_answer)
{
    assert_err(append_as(1, "/a"), ERR_NO_NODE);
    uint64_t zxid = RESULT.zxid;
    assert_ok(mkdir_as(2, "/a"));
    assert_err(append_as(1, "/a"), ERR_NO_NODE);
    expect_result(.replayed, .zxid == zxid);
}

TEST_F(a_saved_answer_about_a_removed_node_has_no_attributes)
{
    assert_ok(mkdir_as(1, "/a"));
    assert_ok(remove_as(2, "/a"));
    assert_ok(mkdir_as(1, "/a"));
    expect_result(.replayed, .has_attr == false);
    expect_node_count(1);
}

TEST_F(saved_answers_survive_a_restart_and_an_attach)
{
    assert_ok(mkdir_as(1, "/a"));
    reopen();
    assert_ok(attach(1, 9));
    tested->epoch = RESULT.epoch;
    assert_ok(mkdir_as(1, "/a"));
    assert_true(RESULT.replayed);
}

TEST_F(sequence_numbers_may_come_in_any_order_within_the_window)
{
    assert_ok(mkdir_as(3, "/c"));
    assert_ok(mkdir_as(1, "/a"));
    assert_ok(mkdir_as(2, "/b"));
    assert_false(RESULT.replayed);
    expect_attr("/", .children == 3);
}

TEST_F(a_command_that_has_left_the_window_has_lost_its_answer)
{
    assert_ok(mkdir_as(1, "/a"));
    assert_ok(mkdir_as(1 + SESSION_WINDOW, "/b"));
    assert_err(mkdir_as(1, "/a"), ERR_ANSWER_LOST);
    assert_ok(mkdir_as(1 + SESSION_WINDOW, "/b"));
    assert_true(RESULT.replayed);
}

TEST_F(a_command_whose_answer_the_client_has_is_not_applied)
{
    Wire__Command *command = WIRE(
        Command, command, .session = tested->session, .epoch = tested->epoch, .sequence = 5,
        .answered_below = 6, .identity = &tested->identity, .op = REQUEST_REMOVE(AT("/a"))->op);

    make_dir("/a");
    assert_err(fixture_apply_command(tested, command), ERR_ANSWER_LOST);
    command->answered_below = 5;
    assert_ok(fixture_apply_command(tested, command));
}

TEST_F(saved_answers_never_need_more_rows_than_the_window)
{
    size_t before = omap_count(tested->rows);

    for (size_t i = 0; i < SESSION_WINDOW + 100; i++) {
        assert_ok(append_as(i + 1, "/"));
    }
    assert_int_equal(omap_count(tested->rows), before + SESSION_WINDOW);
    Wire__Op *close = REQUEST_SESSION_CLOSE(tested->session, .epoch = 1, .by_client = true)->op;
    assert_ok(fixture_apply_command(tested, WIRE(Command, command, .op = close)));
    assert_true(omap_count(tested->rows) < before);
}

TEST_F(sessions_number_their_commands_separately)
{
    assert_ok(mkdir_as(1, "/a"));
    open_session(2);
    assert_ok(mkdir_as(1, "/b"));
    assert_false(RESULT.replayed);
}

/* ---- cancel ---- */

TEST_F(a_cancelled_command_that_was_not_applied_is_never_applied)
{
    assert_err(cancel_as(2, 1), ERR_CANCELED);
    assert_err(mkdir_as(1, "/lock"), ERR_CANCELED);
    assert_true(RESULT.replayed);
    expect_missing("/lock");
}

TEST_F(a_cancel_of_an_applied_write_gives_its_answer)
{
    assert_ok(append_as(1, "/"));
    assert_ok(cancel_as(2, 1));
    expect_result(.zxid == last_zxid() - 1, .sequence == 2, .has_attr);
    expect_data("/", "x");
    assert_err(append_as(3, "/no"), ERR_NO_NODE);
    assert_err(cancel_as(4, 3), ERR_NO_NODE);
}

TEST_F(a_cancel_undoes_a_create)
{
    assert_ok(mkdir_as(1, "/lock"));
    assert_err(cancel_as(2, 1), ERR_CANCELED);
    expect_result(.change_count == 1, .changes[0].kind == CHANGE_REMOVED);
    expect_missing("/lock");

    assert_err(mkdir_as(1, "/lock"), ERR_CANCELED);
    assert_err(cancel_as(2, 1), ERR_CANCELED);
    assert_true(RESULT.replayed);
    assert_ok(mkdir_as(3, "/lock"));
}

TEST_F(a_cancel_leaves_a_newer_node_with_the_same_name)
{
    assert_ok(mkdir_as(1, "/lock"));
    assert_ok(remove_as(2, "/lock"));
    assert_ok(mkdir_as(3, "/lock"));
    assert_ok(cancel_as(4, 1));
    expect_attr("/lock", .kind == NODE_DIR);
}

TEST_F(a_cancel_leaves_a_directory_with_children)
{
    assert_ok(mkdir_as(1, "/lock"));
    assert_ok(mkdir_as(2, "/lock/pid"));
    assert_ok(cancel_as(3, 1));
    expect_attr("/lock", .children == 1);
}

TEST_AT_LEVEL(a_cancel_leaves_a_file_that_has_been_written_from_its_level_on, FEATURE_BASE)
{
    for (uint32_t level = FEATURE_CANCELS - 1; level <= FEATURE_CANCELS; level++) {
        raise_level(level);
        make_file("/log", "");
        assert_ok(write_text("/log", "text"));
        assert_err(cancel(tested->sequence - 1), level == FEATURE_CANCELS ? ERR_OK : ERR_CANCELED);
        assert_err(lookup("/log"), level == FEATURE_CANCELS ? ERR_OK : ERR_NO_NODE);
    }
}

/* A program may move a file by link(2) and unlink(2). If a cancel then undid the link, the file would be lost. */
TEST_F(a_cancel_leaves_the_last_name_of_a_file)
{
    make_file("/a", "text");
    assert_ok(link_node("/a", "/b"));
    assert_ok(remove_node("/a"));
    assert_ok(cancel(tested->sequence - 1));
    expect_data("/b", "text");
}

TEST_F(a_cancel_must_name_an_earlier_command)
{
    assert_err(cancel_as(5, 5), ERR_INVALID);
    assert_err(cancel_as(6, 7), ERR_INVALID);
    assert_err(cancel_as(7, 0), ERR_INVALID);
}

/* ---- ephemeral nodes ---- */

TEST_F(ephemeral_nodes_are_removed_with_their_session)
{
    uint64_t first = tested->session;

    make_dir("/svc");
    make_ephemeral("/svc/a", NODE_FILE);
    expect_attr("/svc/a", .owner == first);
    make_ephemeral("/svc/b", NODE_PLAIN);
    open_session(2);
    make_ephemeral("/svc/c", NODE_FILE);

    assert_ok(close_session(first));
    expect_result(.change_count == 2, .changes[0].kind == CHANGE_REMOVED,
                  .changes[0].zxid == RESULT.zxid);
    expect_missing("/svc/a");
    expect_missing("/svc/b");
    expect_attr("/svc", .children == 1);
}

TEST_F(a_session_forgets_its_nodes_that_were_removed_or_replaced)
{
    make_ephemeral("/a", NODE_FILE);
    make_ephemeral("/b", NODE_FILE);
    make_ephemeral("/c", NODE_FILE);
    assert_ok(remove_node("/a"));
    assert_ok(rename_node("/b", "/d"));
    assert_ok(rename_node("/d", "/c"));
    recount();
    assert_ok(close_session(tested->session));
    assert_int_equal(RESULT.change_count, 1);
    expect_node_count(1);
}

TEST_AT_LEVEL(an_ephemeral_directory_is_removed_after_everything_below_it, FEATURE_BASE)
{
    uint64_t first = tested->session;

    make_ephemeral("/lock", NODE_DIR);
    make_file("/lock/pid", "1");
    make_dir("/lock/d");
    make_file("/lock/d/f", "2");
    expect_attr("/lock/pid", .owner == 0);
    open_session(2);
    make_ephemeral("/lock/d/of another", NODE_FILE);
    make_ephemeral("/stays", NODE_FILE);

    assert_ok(close_session(first));
    expect_result(.change_count == 5, .changes[4].parent == ROOT_INO);
    for (size_t i = 0; i < 5; i++) {
        assert_int_equal(RESULT.changes[i].kind, CHANGE_REMOVED);
        for (size_t earlier = 0; earlier < i; earlier++) {
            assert_int_not_equal(RESULT.changes[i].parent, RESULT.changes[earlier].ino);
        }
    }
    expect_node_count(2);
}

TEST_F(nested_ephemeral_nodes_of_one_session_are_removed_once)
{
    make_ephemeral("/lock", NODE_DIR);
    make_ephemeral("/lock/a", NODE_FILE);
    assert_ok(close_session(tested->session));
    assert_int_equal(RESULT.change_count, 2);
    expect_node_count(1);
}

TEST_AT_LEVEL(a_session_with_many_nodes_closes_in_one_entry_at_the_first_level, FEATURE_BASE)
{
    make_ephemeral("/d", NODE_DIR);
    make_numbered_files("/d/", 2000);
    assert_ok(close_session(tested->session));
    assert_int_equal(RESULT.change_count, 2001);
    expect_node_count(1);
    assert_int_equal(tree_data_bytes(TREE), 0);
}
