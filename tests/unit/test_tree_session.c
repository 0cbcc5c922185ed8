/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the tree: sessions, exactly once, cancel, ephemeral nodes.
 */
#include "common/version.h"
#include "tests/lib/messages.h"
#include "tests/lib/test.h"
#include "tests/lib/tree_fixture.h"

/* Creates a directory as the command with this sequence number. */
static enum err create_as(struct tree_fixture *fixture, uint64_t sequence, const char *path,
                          bool sequential)
{
    return fixture_apply_as(fixture, sequence,
                            REQUEST_CREATE(AT(path), .kind = WIRE__KIND__KIND_DIR, .mode = 0755,
                                           .sequential = sequential)
                                ->op);
}

static enum err append_as(struct tree_fixture *fixture, uint64_t sequence, const char *path)
{
    return fixture_apply_as(fixture, sequence,
                            REQUEST_WRITE(AT(path), .append = wire_bytes("x", 1))->op);
}

static enum err cancel_as(struct tree_fixture *fixture, uint64_t sequence, uint64_t canceled)
{
    return fixture_apply_as(fixture, sequence, REQUEST_CANCEL(canceled)->op);
}

FIXTURE(struct tree_fixture, fixture_setup, fixture_teardown);

/* ---- open, attach, close ---- */

TEST_F(session_id_is_the_index_of_its_open_entry)
{
    struct tree_session session;

    fixture_open(fixture, 2);
    assert_int_equal(fixture->result.session, fixture->result.zxid);
    assert_int_equal(fixture->result.epoch, 1);
    assert_int_equal(fixture->result.timeout_ms, SESSION_TIMEOUT_MS_DEFAULT);
    assert_true(fixture->result.session_opened);
    assert_int_equal(fixture->result.password[0], 2);
    assert_int_equal(fixture->result.nonce[15], 2);
    assert_true(tree_session_get(fixture->tree, fixture->session, &session));
    assert_int_equal(session.epoch, 1);
    assert_false(tree_session_get(fixture->tree, 999, &session));
}

TEST_F(open_that_is_sent_again_gives_the_same_session)
{
    uint64_t first = fixture->session;

    fixture_open(fixture, 1);
    assert_int_equal(fixture->session, first);
    assert_false(fixture->result.session_opened);
    assert_true(fixture->result.replayed);
    assert_int_equal(fixture->result.zxid, first);
}

TEST_F(attach_raises_the_epoch)
{
    assert_int_equal(fixture_attach(fixture, fixture->session, 1, 7), ERR_OK);
    assert_int_equal(fixture->result.epoch, 2);
    assert_true(fixture->result.session_attached);
    assert_int_equal(fixture->result.session, fixture->session);
    assert_int_equal(fixture->result.nonce[0], 7);
    assert_int_equal(fixture->result.password[0], 1);
    assert_int_equal(fixture_create(fixture, "/a", NODE_DIR, NULL), ERR_SESSION_MOVED);
    fixture->epoch = 2;
    assert_int_equal(fixture_create(fixture, "/a", NODE_DIR, NULL), ERR_OK);
}

TEST_F(attach_that_is_sent_again_keeps_the_epoch)
{
    assert_int_equal(fixture_attach(fixture, fixture->session, 1, 7), ERR_OK);
    assert_int_equal(fixture_attach(fixture, fixture->session, 1, 7), ERR_OK);
    assert_int_equal(fixture->result.epoch, 2);
    assert_false(fixture->result.session_attached);
    assert_true(fixture->result.replayed);
    assert_int_equal(fixture_attach(fixture, fixture->session, 1, 8), ERR_OK);
    assert_int_equal(fixture->result.epoch, 3);
}

TEST_F(attach_needs_session_and_password)
{
    assert_int_equal(fixture_attach(fixture, fixture->session, 3, 7), ERR_BAD_PASSWORD);
    assert_int_equal(fixture->result.nonce[0], 7);
    assert_int_equal(fixture_attach(fixture, 999, 1, 7), ERR_SESSION_EXPIRED);
    assert_int_equal(fixture->result.nonce[0], 7);
    assert_int_equal(fixture_create(fixture, "/a", NODE_DIR, NULL), ERR_OK);
}

TEST_F(close_ends_a_session)
{
    assert_int_equal(fixture_create(fixture, "/a", NODE_DIR, NULL), ERR_OK);
    assert_int_equal(fixture_close(fixture, fixture->session, 1), ERR_OK);
    assert_true(fixture->result.session_closed);
    assert_int_equal(fixture->result.session, fixture->session);
    assert_int_equal(fixture->result.epoch, 1);
    assert_int_equal(fixture_create(fixture, "/b", NODE_DIR, NULL), ERR_SESSION_EXPIRED);
    assert_int_equal(fixture_close(fixture, fixture->session, 1), ERR_SESSION_EXPIRED);
    assert_false(fixture->result.session_closed);
    assert_int_equal(fixture_attach(fixture, fixture->session, 1, 7), ERR_SESSION_EXPIRED);
}

TEST_F(close_with_an_older_epoch_does_nothing)
{
    struct tree_session session;

    assert_int_equal(fixture_attach(fixture, fixture->session, 1, 7), ERR_OK);
    assert_int_equal(fixture_close(fixture, fixture->session, 1), ERR_SESSION_MOVED);
    assert_true(tree_session_get(fixture->tree, fixture->session, &session));
    assert_int_equal(fixture_close(fixture, fixture->session, 2), ERR_OK);
}

TEST_F(unknown_session_is_expired_before_anything_else)
{
    fixture->session = 12345;
    assert_int_equal(fixture_create(fixture, "bad path", NODE_DIR, NULL), ERR_SESSION_EXPIRED);
    fixture->session = 0;
    assert_int_equal(fixture_create(fixture, "/a", NODE_DIR, NULL), ERR_SESSION_EXPIRED);
}

/* ---- exactly once ---- */

TEST_F(a_repeated_command_is_answered_but_not_applied)
{
    uint64_t zxid = 0;
    uint64_t ino = 0;

    assert_int_equal(create_as(fixture, 1, "/lock", false), ERR_OK);
    zxid = fixture->result.zxid;
    ino = fixture->result.ino;
    assert_int_equal(create_as(fixture, 1, "/lock", false), ERR_OK);
    assert_true(fixture->result.replayed);
    assert_int_equal(fixture->result.zxid, zxid);
    assert_int_equal(fixture->result.ino, ino);
    assert_true(fixture->result.has_attr);
    assert_true(fixture->result.has_parent_attr);
    assert_int_equal(fixture->result.name.len, 4);
    assert_int_equal(fixture->result.change_count, 0);
    assert_int_equal(create_as(fixture, 2, "/lock", false), ERR_EXISTS);
    assert_int_equal(append_as(fixture, 3, "/lock"), ERR_OK);
    assert_int_equal(append_as(fixture, 3, "/lock"), ERR_OK);
    fixture_expect_data(fixture, "/lock", "x");
    assert_int_equal(fixture->result.attr.version, 1);
}

TEST_F(a_repeated_sequential_create_keeps_its_name)
{
    assert_int_equal(create_as(fixture, 1, "/job-", true), ERR_OK);
    assert_int_equal(create_as(fixture, 1, "/job-", true), ERR_OK);
    assert_int_equal(fixture->result.name.len, 14);
    assert_memory_equal(fixture->result.name.bytes, "job-0000000000", 14);
    assert_int_equal(fixture_attr(fixture, "/").children, 1);
}

TEST_F(refusals_are_kept_too)
{
    uint64_t zxid = 0;

    assert_int_equal(append_as(fixture, 1, "/a"), ERR_NO_NODE);
    zxid = fixture->result.zxid;
    assert_int_equal(create_as(fixture, 2, "/a", false), ERR_OK);
    assert_int_equal(append_as(fixture, 1, "/a"), ERR_NO_NODE);
    assert_true(fixture->result.replayed);
    assert_int_equal(fixture->result.zxid, zxid);
}

TEST_F(answer_of_a_node_that_is_gone_has_no_attributes)
{
    assert_int_equal(create_as(fixture, 1, "/a", false), ERR_OK);
    fixture->sequence = 1;
    assert_int_equal(fixture_remove(fixture, "/a", WIRE__REMOVE_WHAT__REMOVE_ANY), ERR_OK);
    assert_int_equal(create_as(fixture, 1, "/a", false), ERR_OK);
    assert_true(fixture->result.replayed);
    assert_false(fixture->result.has_attr);
    assert_int_equal(tree_node_count(fixture->tree), 1);
}

TEST_F(answers_survive_a_restart_and_an_attach)
{
    assert_int_equal(create_as(fixture, 1, "/a", false), ERR_OK);
    fixture_reopen(fixture);
    assert_int_equal(fixture_attach(fixture, fixture->session, 1, 9), ERR_OK);
    fixture->epoch = fixture->result.epoch;
    assert_int_equal(create_as(fixture, 1, "/a", false), ERR_OK);
    assert_true(fixture->result.replayed);
}

TEST_F(sequences_may_come_in_any_order_within_the_window)
{
    assert_int_equal(create_as(fixture, 3, "/c", false), ERR_OK);
    assert_int_equal(create_as(fixture, 1, "/a", false), ERR_OK);
    assert_int_equal(create_as(fixture, 2, "/b", false), ERR_OK);
    assert_false(fixture->result.replayed);
    assert_int_equal(fixture_attr(fixture, "/").children, 3);
}

TEST_F(sequence_older_than_its_slot_has_lost_its_answer)
{
    assert_int_equal(create_as(fixture, 1, "/a", false), ERR_OK);
    assert_int_equal(create_as(fixture, 1 + SESSION_WINDOW, "/b", false), ERR_OK);
    assert_int_equal(create_as(fixture, 1, "/a", false), ERR_ANSWER_LOST);
    assert_int_equal(create_as(fixture, 1 + SESSION_WINDOW, "/b", false), ERR_OK);
    assert_true(fixture->result.replayed);
}

TEST_F(a_command_whose_answer_the_client_has_is_not_applied)
{
    assert_int_equal(create_as(fixture, 1, "/a", false), ERR_OK);
    Wire__Command *command = WIRE(
        Command, command, .session = fixture->session, .epoch = fixture->epoch, .sequence = 5,
        .answered_below = 6, .identity = &fixture->identity, .op = REQUEST_REMOVE(AT("/a"))->op);
    assert_int_equal(fixture_apply_command(fixture, command), ERR_ANSWER_LOST);
    command->answered_below = 5;
    assert_int_equal(fixture_apply_command(fixture, command), ERR_OK);
}

TEST_F(kept_answers_never_need_more_rows_than_the_window)
{
    size_t before = omap_count(fixture->rows);

    for (uint64_t i = 1; i <= SESSION_WINDOW + 100; i++) {
        assert_int_equal(append_as(fixture, i, "/"), ERR_OK);
    }
    assert_int_equal(omap_count(fixture->rows), before + SESSION_WINDOW);
    assert_int_equal(fixture_close(fixture, fixture->session, 1), ERR_OK);
    assert_true(omap_count(fixture->rows) < before);
}

TEST_F(sessions_number_their_commands_separately)
{
    assert_int_equal(create_as(fixture, 1, "/a", false), ERR_OK);
    fixture_open(fixture, 2);
    assert_int_equal(create_as(fixture, 1, "/b", false), ERR_OK);
    assert_false(fixture->result.replayed);
}

/* ---- cancel ---- */

TEST_F(a_cancelled_command_that_was_not_applied_is_never_applied)
{
    struct node_attr attr;

    assert_int_equal(cancel_as(fixture, 2, 1), ERR_CANCELED);
    assert_int_equal(create_as(fixture, 1, "/lock", false), ERR_CANCELED);
    assert_true(fixture->result.replayed);
    assert_int_equal(fixture_lookup(fixture, "/lock", &attr), ERR_NO_NODE);
}

TEST_F(cancel_of_an_applied_write_gives_its_answer)
{
    uint64_t zxid = 0;

    assert_int_equal(append_as(fixture, 1, "/"), ERR_OK);
    zxid = fixture->result.zxid;
    assert_int_equal(cancel_as(fixture, 2, 1), ERR_OK);
    assert_int_equal(fixture->result.zxid, zxid);
    assert_int_equal(fixture->result.sequence, 2);
    assert_true(fixture->result.has_attr);
    fixture_expect_data(fixture, "/", "x");
    assert_int_equal(append_as(fixture, 3, "/no"), ERR_NO_NODE);
    assert_int_equal(cancel_as(fixture, 4, 3), ERR_NO_NODE);
}

TEST_F(a_cancel_undoes_a_created_lock)
{
    struct node_attr attr;

    assert_int_equal(create_as(fixture, 1, "/lock", false), ERR_OK);
    assert_int_equal(cancel_as(fixture, 2, 1), ERR_CANCELED);
    assert_int_equal(fixture->result.change_count, 1);
    assert_int_equal(fixture->result.changes[0].kind, CHANGE_REMOVED);
    assert_int_equal(fixture_lookup(fixture, "/lock", &attr), ERR_NO_NODE);
    assert_int_equal(create_as(fixture, 1, "/lock", false), ERR_CANCELED);
    assert_int_equal(cancel_as(fixture, 2, 1), ERR_CANCELED);
    assert_true(fixture->result.replayed);
    assert_int_equal(create_as(fixture, 3, "/lock", false), ERR_OK);
}

TEST_F(cancel_leaves_a_lock_that_somebody_else_has_made_since)
{
    assert_int_equal(create_as(fixture, 1, "/lock", false), ERR_OK);
    fixture->sequence = 1;
    assert_int_equal(fixture_remove(fixture, "/lock", WIRE__REMOVE_WHAT__REMOVE_ANY), ERR_OK);
    assert_int_equal(create_as(fixture, 3, "/lock", false), ERR_OK);
    assert_int_equal(cancel_as(fixture, 4, 1), ERR_OK);
    assert_int_equal(fixture_attr(fixture, "/lock").kind, NODE_DIR);
}

TEST_F(cancel_leaves_a_directory_that_is_in_use)
{
    assert_int_equal(create_as(fixture, 1, "/lock", false), ERR_OK);
    assert_int_equal(create_as(fixture, 2, "/lock/pid", false), ERR_OK);
    assert_int_equal(cancel_as(fixture, 3, 1), ERR_OK);
    assert_int_equal(fixture_attr(fixture, "/lock").children, 1);
}

TEST_F(cancel_leaves_a_file_that_somebody_has_written)
{
    struct node_attr attr;

    for (uint32_t level = FEATURE_CANCELS - 1; level <= FEATURE_CANCELS; level++) {
        bool stays = level == FEATURE_CANCELS;
        assert_int_equal(fixture_raise(fixture, level), ERR_OK);
        assert_int_equal(fixture_create(fixture, "/log", NODE_FILE, ""), ERR_OK);
        uint64_t made = fixture->sequence;
        assert_int_equal(fixture_write(fixture, "/log", "text"), ERR_OK);
        assert_int_equal(cancel_as(fixture, ++fixture->sequence, made),
                         stays ? ERR_OK : ERR_CANCELED);
        assert_int_equal(fixture_lookup(fixture, "/log", &attr), stays ? ERR_OK : ERR_NO_NODE);
    }
}

/* A program may move a file by link(2) and unlink(2). */
TEST_F(cancel_leaves_the_last_name_of_a_file)
{
    assert_int_equal(fixture_raise(fixture, FEATURE_CANCELS), ERR_OK);
    assert_int_equal(fixture_create(fixture, "/a", NODE_FILE, "text"), ERR_OK);
    assert_int_equal(fixture_link(fixture, "/a", "/b"), ERR_OK);
    uint64_t linked = fixture->sequence;
    assert_int_equal(fixture_remove(fixture, "/a", WIRE__REMOVE_WHAT__REMOVE_ANY), ERR_OK);
    assert_int_equal(cancel_as(fixture, ++fixture->sequence, linked), ERR_OK);
    fixture_expect_data(fixture, "/b", "text");
}

TEST_F(cancel_of_itself_or_the_future_is_invalid)
{
    assert_int_equal(cancel_as(fixture, 5, 5), ERR_INVALID);
    assert_int_equal(cancel_as(fixture, 6, 7), ERR_INVALID);
    assert_int_equal(cancel_as(fixture, 7, 0), ERR_INVALID);
}

/* ---- ephemeral nodes ---- */

TEST_F(ephemeral_nodes_go_with_their_session)
{
    uint64_t first = fixture->session;
    struct node_attr attr;

    assert_int_equal(fixture_create(fixture, "/svc", NODE_DIR, NULL), ERR_OK);
    assert_int_equal(fixture_create_ephemeral(fixture, "/svc/a", NODE_FILE), ERR_OK);
    assert_int_equal(fixture_attr(fixture, "/svc/a").owner, first);
    assert_int_equal(fixture_create_ephemeral(fixture, "/svc/b", NODE_PLAIN), ERR_OK);
    fixture_open(fixture, 2);
    assert_int_equal(fixture_create_ephemeral(fixture, "/svc/c", NODE_FILE), ERR_OK);
    assert_int_equal(fixture_close(fixture, first, 1), ERR_OK);
    assert_int_equal(fixture->result.change_count, 2);
    assert_int_equal(fixture->result.changes[0].kind, CHANGE_REMOVED);
    assert_int_equal(fixture->result.changes[0].zxid, fixture->result.zxid);
    assert_int_equal(fixture_lookup(fixture, "/svc/a", &attr), ERR_NO_NODE);
    assert_int_equal(fixture_lookup(fixture, "/svc/b", &attr), ERR_NO_NODE);
    assert_int_equal(fixture_attr(fixture, "/svc").children, 1);
}

TEST_F(ephemeral_node_that_was_removed_or_renamed_is_no_trouble)
{
    assert_int_equal(fixture_create_ephemeral(fixture, "/a", NODE_FILE), ERR_OK);
    assert_int_equal(fixture_create_ephemeral(fixture, "/b", NODE_FILE), ERR_OK);
    assert_int_equal(fixture_create_ephemeral(fixture, "/c", NODE_FILE), ERR_OK);
    assert_int_equal(fixture_remove(fixture, "/a", WIRE__REMOVE_WHAT__REMOVE_ANY), ERR_OK);
    assert_int_equal(fixture_rename(fixture, "/b", "/d", FIXTURE_RENAME), ERR_OK);
    assert_int_equal(fixture_rename(fixture, "/d", "/c", FIXTURE_RENAME), ERR_OK);
    fixture_recount(fixture);
    assert_int_equal(fixture_close(fixture, fixture->session, 1), ERR_OK);
    assert_int_equal(fixture->result.change_count, 1);
    assert_int_equal(tree_node_count(fixture->tree), 1);
}

TEST_F(ephemeral_directory_takes_all_below_it_along_children_first)
{
    uint64_t first = fixture->session;
    const struct tree_change *changes = NULL;

    assert_int_equal(fixture_create_ephemeral(fixture, "/lock", NODE_DIR), ERR_OK);
    assert_int_equal(fixture_create(fixture, "/lock/pid", NODE_FILE, "1"), ERR_OK);
    assert_int_equal(fixture_create(fixture, "/lock/d", NODE_DIR, NULL), ERR_OK);
    assert_int_equal(fixture_create(fixture, "/lock/d/f", NODE_FILE, "2"), ERR_OK);
    assert_int_equal(fixture_attr(fixture, "/lock/pid").owner, 0);
    fixture_open(fixture, 2);
    assert_int_equal(fixture_create_ephemeral(fixture, "/lock/d/of another", NODE_FILE), ERR_OK);
    assert_int_equal(fixture_create_ephemeral(fixture, "/stays", NODE_FILE), ERR_OK);
    assert_int_equal(fixture_close(fixture, first, 1), ERR_OK);
    assert_int_equal(fixture->result.change_count, 5);
    changes = fixture->result.changes;
    for (size_t i = 0; i < 5; i++) {
        assert_int_equal(changes[i].kind, CHANGE_REMOVED);
        for (size_t j = i + 1; j < 5; j++) {
            assert_int_not_equal(changes[j].parent, changes[i].ino);
        }
    }
    assert_int_equal(changes[4].parent, ROOT_INO);
    assert_int_equal(tree_node_count(fixture->tree), 2);
}

TEST_F(nested_ephemeral_nodes_of_one_session_go_once)
{
    assert_int_equal(fixture_create_ephemeral(fixture, "/lock", NODE_DIR), ERR_OK);
    assert_int_equal(fixture_create_ephemeral(fixture, "/lock/a", NODE_FILE), ERR_OK);
    assert_int_equal(fixture_close(fixture, fixture->session, 1), ERR_OK);
    assert_int_equal(fixture->result.change_count, 2);
    assert_int_equal(tree_node_count(fixture->tree), 1);
}

TEST_F(session_with_many_nodes_closes_in_one_entry)
{
    char path[32];

    assert_int_equal(fixture_create_ephemeral(fixture, "/d", NODE_DIR), ERR_OK);
    for (unsigned i = 0; i < 2000; i++) {
        (void)snprintf(path, sizeof(path), "/d/%u", i);
        assert_int_equal(fixture_create(fixture, path, NODE_FILE, "x"), ERR_OK);
    }
    assert_int_equal(fixture_close(fixture, fixture->session, 1), ERR_OK);
    assert_int_equal(fixture->result.change_count, 2001);
    assert_int_equal(tree_node_count(fixture->tree), 1);
    assert_int_equal(tree_data_bytes(fixture->tree), 0);
}

/* The command as a replica sends it for a named client. `attach`: to the current session. */
static enum err come_as(struct tree_fixture *fixture, bool attach, const char *host,
                        const char *program)
{
    uint8_t password[16] = {77};
    uint8_t nonce[16] = {attach ? 78 : 77};

    Wire__ClientName *name = WIRE(ClientName, client_name, .host = wire_bytes(host, strlen(host)),
                                  .program = wire_bytes(program, strlen(program)));
    Wire__SessionOpenOp *open = WIRE(SessionOpenOp, session_open_op, .client = name,
                                     .password = wire_bytes(password, sizeof(password)));
    Wire__SessionAttachOp *again =
        WIRE(SessionAttachOp, session_attach_op, .client = name, .password = open->password);
    open->nonce = wire_bytes(nonce, sizeof(nonce));
    again->nonce = open->nonce;
    again->session = fixture->session;
    Wire__Op *op = WIRE(
        Op, op, .body_case = attach ? WIRE__OP__BODY_SESSION_ATTACH : WIRE__OP__BODY_SESSION_OPEN);
    if (attach) {
        op->session_attach = again;
    } else {
        op->session_open = open;
    }
    enum err err = fixture_apply_command(fixture, WIRE(Command, command, .op = op));
    fixture->session = err == ERR_OK ? fixture->result.session : fixture->session;
    return err;
}

TEST_F(session_has_the_name_of_its_client)
{
    struct tree_session session;
    char long_name[HOST_NAME_BYTES_MAX + 2];

    assert_int_equal(fixture_raise(fixture, FEATURE_CLIENTS - 1), ERR_OK);
    assert_int_equal(come_as(fixture, /* attach */ false, "web1", "quorumfs"), ERR_MALFORMED);
    assert_int_equal(fixture_raise(fixture, FEATURE_CLIENTS), ERR_OK);
    assert_int_equal(come_as(fixture, /* attach */ false, "web1", "quorumfs"), ERR_OK);
    fixture_reopen(fixture);
    assert_true(tree_session_get(fixture->tree, fixture->session, &session));
    assert_string_equal(session.client.host, "web1");
    assert_string_equal(session.client.program, "quorumfs");
    assert_int_equal(come_as(fixture, /* attach */ true, "web2", ""), ERR_OK);
    assert_true(tree_session_get(fixture->tree, fixture->session, &session));
    assert_string_equal(session.client.host, "web2");
    assert_string_equal(session.client.program, "");
    memset(long_name, 'x', sizeof(long_name) - 1);
    long_name[sizeof(long_name) - 1] = '\0';
    assert_int_equal(come_as(fixture, /* attach */ true, long_name, ""), ERR_MALFORMED);
}
