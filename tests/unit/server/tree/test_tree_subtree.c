/* SPDX-License-Identifier: Apache-2.0
 *
 * A recursive removal takes a subtree away in batches, one for each entry.
 */
#include "tests/lib/tree_steps.h"

#define MANY (3u * REMOVE_NODES_MAX)
#define USER 7u

#define REMOVE_ALL(path)    REQUEST_REMOVE(AT(path), .recursive = true)
#define make_open_dir(path) make_with(path, NODE_DIR, .mode = 0777)

TREE_FIXTURE(NULL);

/* Repeats the operation as quorumctl does, and checks its last answer. Returns the number of removed nodes. */
static uint64_t remove_all(const char *path, enum err expected, const char *refused_path)
{
    uint64_t nodes = 0;

    do {
        (void)apply(REMOVE_ALL(path));
        expect_result(.removed_nodes <= REMOVE_NODES_MAX, .change_count == RESULT.removed_nodes);
        for (size_t i = 0; i < RESULT.change_count; i++) {
            expect_fields(RESULT.changes[i], .kind == CHANGE_REMOVED, .attr.children == 0);
        }
        nodes += RESULT.removed_nodes;
    } while (RESULT.err == ERR_OK && !RESULT.removed && RESULT.removed_nodes != 0);

    assert_err(RESULT.err, expected);
    if (refused_path != NULL) {
        expect_name(RESULT.name, refused_path);
    }
    return nodes;
}

TEST_F(a_subtree_is_removed_in_full_batches_with_an_event_for_each_node)
{
    make_open_dir("/d");
    make_open_dir("/d/e");
    make_open_dir("/d/e/f");
    make_numbered_files("/d/", MANY);
    make_numbered_files("/d/e/f/", MANY);
    assert_ok(link_node("/d/0", "/d/e/link"));
    assert_ok(link_node("/d/1", "/outside"));

    uint64_t sequence = tested->sequence;
    assert_int_equal(remove_all("/d", ERR_OK, ""), 2 * MANY + 4);
    assert_int_equal(tested->sequence - sequence, (2 * MANY + 4) / REMOVE_NODES_MAX + 1);
    expect_node_count(2);
    expect_data("/outside", "text");
    assert_err(apply(REMOVE_ALL("/d")), ERR_NO_NODE);
}

TEST_F(the_root_is_emptied_and_stays)
{
    make_numbered_files("/", REMOVE_NODES_MAX);
    assert_int_equal(remove_all("/", ERR_OK, ""), REMOVE_NODES_MAX);
    expect_attr("/", .children == 0);
}

TEST_F(nodes_created_before_the_cursor_are_removed_too)
{
    make_open_dir("/d");
    make_numbered_files("/d/", MANY);
    assert_ok(apply(REMOVE_ALL("/d")));

    struct tree_fixture remover = *tested;
    open_session(2);
    make_numbered_files("/d/new", 50);
    tested->session = remover.session;
    tested->sequence = remover.sequence;
    assert_int_equal(REMOVE_NODES_MAX + remove_all("/d", ERR_OK, ""), MANY + 50 + 1);
}

TEST_F(large_files_make_a_batch_shorter)
{
    make_open_dir("/d");
    make_numbered_files("/d/", 10);
    for (size_t i = 0; i < 10; i++) {
        assert_ok(write_with(formatted("/d/%zu", i), .truncate = true, .truncate_bytes = 60 * MIB,
                             .bytes_max = 64 * MIB));
    }
    assert_ok(apply(REMOVE_ALL("/d")));
    assert_int_equal(RESULT.removed_nodes, REMOVE_NODES_MAX / 61 + 1);
}

/* A user tries to remove /d, whose subdirectory /d/e has this mode. */
static void expect_refusal(uint32_t mode, enum err err, const char *refused_path)
{
    make_open_dir("/d");
    make_with("/d/e", NODE_DIR, .mode = mode);
    make_file("/d/e/0", "text");
    make_numbered_files("/d/", 20);
    become_user(USER);
    remove_all("/d", err, refused_path);
    become_trusted();
    expect_data("/d/e/0", "text");
    remove_all("/d", ERR_OK, "");
}

TEST_F(a_removal_stops_at_the_first_refused_node_and_names_it)
{
    expect_refusal(0755, ERR_ACCESS, "/e/0");
    expect_refusal(0766, ERR_ACCESS, "/e/0");
    expect_refusal(0733, ERR_ACCESS,
                   "/e"); /* Without read permission the file's name stays secret. */
    expect_refusal(01777, ERR_PERM, "/e/0");
}

TEST_F(a_top_directory_that_the_user_may_not_remove_is_emptied_and_stays)
{
    make_dir("/closed");
    make_open_dir("/closed/d");
    make_numbered_files("/closed/d/", 3);
    become_user(USER);
    remove_all("/closed/d", ERR_ACCESS, "");
    expect_attr("/closed/d", .children == 0);
}

TEST_F(a_directory_with_a_history_is_emptied_and_keeps_its_past)
{
    make_open_dir("/d");
    make_open_dir("/d/h");
    assert_ok(set_history("/d/h", KEEP));
    make_open_dir("/d/h/e");
    make_numbered_files("/d/h/e/", MANY);
    uint64_t then = last_zxid();

    remove_all("/d", ERR_HAS_HISTORY, "/h");
    expect_attr("/d/h", .children == 0);
    assert_ok(tree_lookup(TREE, ADDRESS(BY_PATH("/d/h/e/7"), .zxid = then), current_reader(),
                          &last_read.attr, NULL));
    assert_int_equal(last_read.attr.data_bytes, strlen("text"));
}

TEST_F(a_retry_gets_the_same_answer_and_removes_nothing)
{
    make_open_dir("/d");
    make_dir("/d/e");
    make_file("/d/e/0", "text");
    become_user(USER);
    assert_err(apply(REMOVE_ALL("/d")), ERR_ACCESS);
    uint64_t refused = tested->sequence;
    become_trusted();
    make_numbered_files("/d/", REMOVE_NODES_MAX);
    assert_ok(apply(REMOVE_ALL("/d")));
    reopen();

    assert_ok(apply_as(tested->sequence, REMOVE_ALL("/d")));
    expect_result(.replayed, .change_count == 0, .removed_nodes == REMOVE_NODES_MAX,
                  .removed == false);
    assert_ok(apply(REMOVE_ALL("/d")));
    assert_ok(apply_as(tested->sequence, REMOVE_ALL("/d")));
    expect_result(.replayed, .change_count == 0, .removed_nodes == 3, .removed);
    assert_err(apply_as(refused, REMOVE_ALL("/d")), ERR_ACCESS);
    assert_true(RESULT.replayed);
    expect_name(RESULT.name, "/e/0");
}

TEST_F(a_subtree_deeper_than_any_path_is_refused)
{
    make_open_dir("/d");
    for (size_t i = 0; i < PATH_BYTES_MAX / 200 + 2; i++) {
        assert_ok(apply(REQUEST_CREATE(AT_NAME(RESULT.ino, repeated('x', 200), 200),
                                       .kind = WIRE__KIND__KIND_DIR)));
    }
    uint64_t deepest = RESULT.ino;
    remove_all("/d", ERR_NAME_TOO_LONG, NULL);

    /* A removal that begins further down succeeds. */
    while (!RESULT.removed) {
        assert_ok(apply(REQUEST_REMOVE(AT_INO(deepest - 10), .recursive = true)));
    }
}

TEST_F(a_recursive_removal_takes_no_condition_and_is_no_part_of_a_transaction)
{
    make_open_dir("/d");
    assert_err(apply(TRANSACTION(PART(REMOVE, remove, REMOVE_ALL("/d")->op->remove))),
               ERR_MALFORMED);
    assert_err(apply(REQUEST_REMOVE(AT("/d"), .recursive = true, .if_version = true)),
               ERR_MALFORMED);
}

TEST_AT_LEVEL(a_recursive_removal_needs_its_level, FEATURE_SUBTREES)
{
    start_tree(FEATURE_SUBTREES - 1);
    make_open_dir("/d");
    assert_err(apply(REMOVE_ALL("/d")), ERR_MALFORMED);
}
