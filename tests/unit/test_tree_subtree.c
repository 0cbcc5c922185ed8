/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the tree: the recursive removal.
 */
#include "common/limits.h"
#include "common/version.h"
#include "fs/client/request.h"
#include "tests/lib/test.h"
#include "tests/lib/tree_fixture.h"

#define MANY (3u * REMOVE_NODES_MAX)
#define USER 7u

static int setup(void **state)
{
    (void)fixture_setup(state);
    return fixture_raise(*state, FEATURE_SUBTREES) == ERR_OK ? 0 : -1;
}

FIXTURE(struct tree_fixture, setup, fixture_teardown);

static void make(struct tree_fixture *fixture, const char *path, Wire__Kind kind, uint32_t mode)
{
    Wire__CreateOp *create = WIRE(CreateOp, create_op, .kind = kind, .mode = mode);

    assert_int_equal(fixture_create_with(fixture, path, create), ERR_OK);
}

static void make_dir(struct tree_fixture *fixture, const char *path)
{
    make(fixture, path, WIRE__KIND__KIND_DIR, 0777);
}

static void make_files(struct tree_fixture *fixture, const char *prefix, unsigned count)
{
    char path[64];

    for (unsigned i = 0; i < count; i++) {
        (void)snprintf(path, sizeof(path), "%s%u", prefix, i);
        assert_int_equal(fixture_create(fixture, path, NODE_FILE, "text"), ERR_OK);
    }
}

/* Repeats the operation as quorumctl does. Adds up the removed nodes in *nodes. */
static enum err remove_all(struct tree_fixture *fixture, const char *path, uint64_t *nodes)
{
    const struct tree_result *result = &fixture->result;
    enum err err = ERR_OK;

    do {
        err = fixture_remove_subtree(fixture, path);
        assert_true(result->removed_nodes <= REMOVE_NODES_MAX);
        assert_int_equal(result->change_count, result->removed_nodes);
        for (size_t i = 0; i < result->change_count; i++) {
            assert_int_equal(result->changes[i].kind, CHANGE_REMOVED);
            assert_int_equal(result->changes[i].attr.children, 0);
        }
        *nodes += result->removed_nodes;
    } while (err == ERR_OK && !result->removed && result->removed_nodes != 0);
    return err;
}

static void expect_name(const struct tree_fixture *fixture, const char *name)
{
    assert_int_equal(fixture->result.name.len, strlen(name));
    assert_memory_equal(fixture->result.name.bytes, name, strlen(name));
}

static void expect_refusal(struct tree_fixture *fixture, const char *path, enum err err,
                           const char *name)
{
    uint64_t nodes = 0;

    assert_int_equal(remove_all(fixture, path, &nodes), err);
    expect_name(fixture, name);
}

static void resend(struct tree_fixture *fixture, uint64_t sequence, enum err err)
{
    Wire__Request *request = REQUEST_REMOVE(AT_PATH("/d", 2), .recursive = true);

    assert_int_equal(fixture_apply_as(fixture, sequence, request->op), err);
    assert_true(fixture->result.replayed);
    assert_int_equal(fixture->result.change_count, 0);
}

TEST_F(a_subtree_is_removed_in_full_batches_with_an_event_for_each_node)
{
    uint64_t nodes = 0;

    make_dir(fixture, "/d");
    make_dir(fixture, "/d/e");
    make_dir(fixture, "/d/e/f");
    make_files(fixture, "/d/", MANY);
    make_files(fixture, "/d/e/f/", MANY);
    assert_int_equal(fixture_link(fixture, "/d/0", "/d/e/link"), ERR_OK);
    assert_int_equal(fixture_link(fixture, "/d/1", "/outside"), ERR_OK);
    uint64_t sequence = fixture->sequence;
    assert_int_equal(remove_all(fixture, "/d", &nodes), ERR_OK);
    assert_int_equal(nodes, 2 * MANY + 4);
    assert_int_equal(fixture->sequence - sequence, nodes / REMOVE_NODES_MAX + 1);
    assert_int_equal(tree_node_count(fixture->tree), 2);
    fixture_expect_data(fixture, "/outside", "text");
    assert_int_equal(fixture_remove_subtree(fixture, "/d"), ERR_NO_NODE);
}

TEST_F(the_root_is_emptied_and_stays)
{
    uint64_t nodes = 0;

    make_files(fixture, "/", REMOVE_NODES_MAX);
    assert_int_equal(remove_all(fixture, "/", &nodes), ERR_OK);
    assert_int_equal(nodes, REMOVE_NODES_MAX);
    assert_int_equal(fixture_attr(fixture, "/").children, 0);
}

TEST_F(nodes_created_before_the_cursor_are_removed_too)
{
    uint64_t nodes = REMOVE_NODES_MAX;

    make_dir(fixture, "/d");
    make_files(fixture, "/d/", MANY);
    assert_int_equal(fixture_remove_subtree(fixture, "/d"), ERR_OK);
    struct tree_fixture remover = *fixture;
    fixture_open(fixture, 2);
    make_files(fixture, "/d/new", 50);
    fixture->session = remover.session;
    fixture->epoch = remover.epoch;
    fixture->sequence = remover.sequence;
    assert_int_equal(remove_all(fixture, "/d", &nodes), ERR_OK);
    assert_int_equal(nodes, MANY + 50 + 1);
}

TEST_F(large_files_make_a_batch_shorter)
{
    Wire__WriteOp *grow = WIRE(WriteOp, write_op, .truncate = true, .truncate_bytes = 60 * MIB,
                               .bytes_max = 64 * MIB);
    char path[16];

    make_dir(fixture, "/d");
    make_files(fixture, "/d/", 10);
    for (unsigned i = 0; i < 10; i++) {
        (void)snprintf(path, sizeof(path), "/d/%u", i);
        assert_int_equal(fixture_write_with(fixture, path, grow), ERR_OK);
    }
    assert_int_equal(fixture_remove_subtree(fixture, "/d"), ERR_OK);
    assert_int_equal(fixture->result.removed_nodes, REMOVE_NODES_MAX / 61 + 1);
}

TEST_F(a_removal_stops_at_the_first_refused_node_and_names_it)
{
    static const struct {
        uint32_t mode;
        enum err err;
        const char *name;
    } cases[] = {
        {0755, ERR_ACCESS, "/e/0"}, /* no write permission */
        {0766, ERR_ACCESS, "/e/0"}, /* no search permission */
        {0733, ERR_ACCESS, "/e"},   /* no read permission: the name of the file stays secret */
        {01777, ERR_PERM, "/e/0"},
    };

    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        make_dir(fixture, "/d");
        make(fixture, "/d/e", WIRE__KIND__KIND_DIR, cases[i].mode);
        make_files(fixture, "/d/e/", 1);
        make_files(fixture, "/d/", 20);
        fixture_become(fixture, USER, USER);
        expect_refusal(fixture, "/d", cases[i].err, cases[i].name);
        fixture_become_trusted(fixture);
        fixture_expect_data(fixture, "/d/e/0", "text");
        expect_refusal(fixture, "/d", ERR_OK, "");
    }
}

TEST_F(a_refused_top_is_emptied_and_stays)
{
    make(fixture, "/closed", WIRE__KIND__KIND_DIR, 0755);
    make_dir(fixture, "/closed/d");
    make_files(fixture, "/closed/d/", 3);
    fixture_become(fixture, USER, USER);
    expect_refusal(fixture, "/closed/d", ERR_ACCESS, "");
    assert_int_equal(fixture_attr(fixture, "/closed/d").children, 0);
}

TEST_F(a_directory_with_a_history_is_emptied_and_keeps_its_past)
{
    struct tree_address past = {.path = (const uint8_t *)"/d/h/e/7", .path_len = 8};
    struct tree_identity reader = fixture_reader(fixture);
    struct node_attr attr;

    make_dir(fixture, "/d");
    make_dir(fixture, "/d/h");
    assert_int_equal(fixture_history(fixture, "/d/h", WIRE(HistoryOp, history_op, )), ERR_OK);
    make_dir(fixture, "/d/h/e");
    make_files(fixture, "/d/h/e/", MANY);
    past.zxid = fixture->result.zxid;
    expect_refusal(fixture, "/d", ERR_HAS_HISTORY, "/h");
    assert_int_equal(fixture_attr(fixture, "/d/h").children, 0);
    assert_int_equal(tree_lookup(fixture->tree, &past, &reader, &attr, NULL), ERR_OK);
    assert_int_equal(attr.data_bytes, strlen("text"));
}

TEST_F(a_retry_gets_the_same_answer_and_removes_nothing)
{
    make_dir(fixture, "/d");
    make(fixture, "/d/e", WIRE__KIND__KIND_DIR, 0755);
    make_files(fixture, "/d/e/", 1);
    fixture_become(fixture, USER, USER);
    assert_int_equal(fixture_remove_subtree(fixture, "/d"), ERR_ACCESS);
    uint64_t refused = fixture->sequence;
    fixture_become_trusted(fixture);
    make_files(fixture, "/d/", REMOVE_NODES_MAX);
    assert_int_equal(fixture_remove_subtree(fixture, "/d"), ERR_OK);
    uint64_t first = fixture->sequence;
    fixture_reopen(fixture);
    resend(fixture, first, ERR_OK);
    assert_int_equal(fixture->result.removed_nodes, REMOVE_NODES_MAX);
    assert_false(fixture->result.removed);
    assert_int_equal(fixture_remove_subtree(fixture, "/d"), ERR_OK);
    resend(fixture, first + 1, ERR_OK);
    assert_int_equal(fixture->result.removed_nodes, 3);
    assert_true(fixture->result.removed);
    resend(fixture, refused, ERR_ACCESS);
    expect_name(fixture, "/e/0");
}

TEST_F(a_subtree_deeper_than_any_path_is_refused)
{
    char name[200];
    uint64_t nodes = 0;

    make_dir(fixture, "/d");
    memset(name, 'x', sizeof(name));
    for (size_t i = 0; i < PATH_BYTES_MAX / sizeof(name) + 2; i++) {
        Wire__Address *at = WIRE(Address, address, .ino = fixture->result.ino,
                                 .name = wire_bytes(name, sizeof(name)));
        assert_int_equal(
            fixture_apply(fixture, REQUEST_CREATE(at, .kind = WIRE__KIND__KIND_DIR)->op), ERR_OK);
    }
    uint64_t deepest = fixture->result.ino;
    assert_int_equal(remove_all(fixture, "/d", &nodes), ERR_NAME_TOO_LONG);
    /* A removal that begins further down succeeds. */
    for (Wire__Address *at = AT_INO(deepest - 10); !fixture->result.removed;) {
        assert_int_equal(fixture_apply(fixture, REQUEST_REMOVE(at, .recursive = true)->op), ERR_OK);
    }
}

TEST_F(the_operation_takes_no_condition_and_is_no_part_of_a_transaction)
{
    Wire__Op *op = REQUEST_REMOVE(AT_PATH("/d", 2), .recursive = true)->op;
    Wire__Part *part = WIRE(Part, part, .body_case = WIRE__PART__BODY_REMOVE, .remove = op->remove);
    Wire__MultiOp *multi = WIRE(MultiOp, multi_op, .n_parts = 1, .parts = &part);

    make_dir(fixture, "/d");
    assert_int_equal(fixture_apply(fixture, REQUEST_OP(MULTI, multi, multi)->op), ERR_MALFORMED);
    op->remove->if_version = true;
    assert_int_equal(fixture_apply(fixture, op), ERR_MALFORMED);
}

TEST_WITH(a_lower_feature_level_refuses_the_operation, fixture_setup, fixture_teardown)
{
    assert_int_equal(fixture_raise(fixture, FEATURE_SUBTREES - 1), ERR_OK);
    make_dir(fixture, "/d");
    assert_int_equal(fixture_remove_subtree(fixture, "/d"), ERR_MALFORMED);
}
