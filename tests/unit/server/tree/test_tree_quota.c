/* SPDX-License-Identifier: Apache-2.0
 *
 * A quota limits the nodes and bytes below a directory. test_tree_model.c and the teardown of every test compare its
 * counts with a recount.
 */
#include <errno.h>

#include "tests/lib/tree_steps.h"

#define set_quota(path, node_limit, byte_limit)                                       \
    quota_with(path, .set_nodes = true, .nodes_max = (node_limit), .set_bytes = true, \
               .bytes_max = (byte_limit))
#define expect_usage(path, node_count, byte_count)                                      \
    expect_fields(quota_above(path), .ino == attr_of(path).ino, .nodes == (node_count), \
                  .bytes == (byte_count))
#define expect_no_quota(path) assert_int_equal(quota_above(path).ino, UINT64_MAX)

TREE_FIXTURE(NULL);

static void make_quota_dir(const char *path, uint64_t nodes_max, uint64_t bytes_max)
{
    make_dir(path);
    assert_ok(set_quota(path, nodes_max, bytes_max));
}

/* ---- counting and refusing ---- */

TEST_F(existing_nodes_are_counted_when_a_quota_is_set)
{
    make_plain("/q", "own");
    make_dir("/q/d");
    make_file("/q/d/f", "12345");
    make_node("/q/l", NODE_SYMLINK, "to");
    make_file("/other", "123456789");

    assert_ok(set_quota("/q", 100, 1000));
    assert_int_equal(RESULT.attr.ino, attr_of("/q").ino);
    expect_usage("/q", 3, 10);
    reopen();
    expect_usage("/q", 3, 10);
    assert_int_equal(quota_above("/q/d/f").ino, attr_of("/q").ino);
    expect_no_quota("/other");
    expect_no_quota("/");
}

TEST_F(nodes_above_the_limit_are_refused)
{
    make_quota_dir("/q", 2, 0);
    make_dir("/q/a");
    make_file("/q/a/b", "any length");
    assert_err(create_node("/q/a/c", NODE_FILE, NULL), ERR_QUOTA);
    assert_int_equal(err_errno(ERR_QUOTA), EDQUOT);
    make_file("/c", NULL);
    assert_ok(write_text("/q/a/b", "a longer one than before"));

    assert_ok(remove_node("/q/a/b"));
    make_file("/q/a/c", NULL);
    assert_err(create_node("/q/b", NODE_FILE, NULL), ERR_QUOTA);
}

TEST_F(bytes_above_the_limit_are_refused)
{
    make_plain("/q", "12");
    assert_ok(set_quota("/q", 0, 10));
    make_file("/q/f", "12345678");
    expect_usage("/q", 1, 10);
    assert_err(write_text("/q/f", "123456789"), ERR_QUOTA);
    assert_err(create_node("/q/g", NODE_FILE, "1"), ERR_QUOTA);
    make_file("/q/g", NULL);

    /* The directory's own data counts too. */
    assert_err(write_text("/q", "123"), ERR_QUOTA);
    assert_ok(write_text("/q", "1"));
    assert_ok(write_text("/q/f", "123456789"));
    assert_ok(write_text("/q/f", "987654321"));
    expect_usage("/q", 2, 10);
}

TEST_F(accepted_bytes_may_fill_twice_the_quota)
{
    make_dir("/q");
    assert_ok(set_quota("/q", 0, 4));
    make_file("/q/f", "1234");
    assert_ok(write_with("/q/f", .append = wire_text("5678"), .is_accepted = true));
    assert_err(write_with("/q/f", .append = wire_text("9"), .is_accepted = true), ERR_QUOTA);
    expect_usage("/q", 1, 8);
}

TEST_F(usage_above_a_new_limit_may_shrink_but_not_grow)
{
    make_dir("/q");
    make_file("/q/a", "1234");
    make_file("/q/b", "1234");
    assert_ok(set_quota("/q", 1, 3));
    assert_err(write_text("/q/a", "12345"), ERR_QUOTA);
    assert_ok(write_text("/q/a", "123"));
    assert_ok(rename_node("/q/a", "/q/c"));

    assert_err(create_node("/q/d", NODE_FILE, NULL), ERR_QUOTA);
    assert_ok(remove_node("/q/b"));
    assert_err(create_node("/q/d", NODE_FILE, NULL), ERR_QUOTA);
    assert_ok(remove_node("/q/c"));
    make_file("/q/d", NULL);
}

TEST_F(a_node_counts_in_the_quotas_of_all_its_ancestors)
{
    make_dir("/q");
    make_quota_dir("/q/r", 5, 0);
    assert_ok(set_quota("/", 10, 0));
    assert_ok(set_quota("/q", 3, 0));
    make_file("/q/r/1", "x");
    make_file("/q/r/2", "x");
    assert_err(create_node("/q/r/3", NODE_FILE, "x"), ERR_QUOTA);
    expect_usage("/q/r", 2, 2);
    expect_usage("/q", 3, 2);
    expect_usage("/", 4, 2);
}

#define write_upload(...) \
    write_with("/q/f", .upload_parts = 2, .bytes_max = FILE_BYTES_LIMIT, .upload = __VA_ARGS__)

TEST_F(large_and_uploaded_data_count_with_their_final_size)
{
    make_quota_dir("/q", 0, 3 * MIB);
    make_file("/q/f", "x");
    for (uint32_t part = 0; part < 2; part++) {
        assert_ok(upload_with(1, part, .append = wire_text(repeated('x', MIB))));
        assert_ok(upload_with(2, part, .append = wire_text(repeated('x', MIB))));
    }
    expect_usage("/q", 1, 1);

    assert_ok(write_upload(1));
    expect_usage("/q", 1, 2 * MIB + 1);
    assert_err(write_upload(2), ERR_QUOTA);
    assert_ok(write_upload(2, .truncate = true));
    expect_usage("/q", 1, 2 * MIB);
    assert_ok(remove_node("/q/f"));
    expect_usage("/q", 0, 0);
}

TEST_F(nodes_that_end_with_a_session_are_subtracted)
{
    make_quota_dir("/q", 5, 5);
    make_ephemeral("/q/lock", NODE_DIR);
    make_file("/q/lock/pid", "12");
    expect_usage("/q", 2, 2);
    assert_ok(close_session(tested->session));
    expect_usage("/q", 0, 0);
}

TEST_F(a_rename_into_or_out_of_a_quota_is_refused)
{
    make_quota_dir("/q", 10, 0);
    make_quota_dir("/r", 10, 0);
    make_dir("/q/d");
    make_file("/q/d/f", "x");
    make_dir("/d");
    assert_err(rename_node("/q/d", "/e"), ERR_CROSS_QUOTA);
    assert_err(rename_node("/q/d/f", "/e"), ERR_CROSS_QUOTA);
    assert_err(rename_node("/d", "/q/e"), ERR_CROSS_QUOTA);
    assert_err(rename_node("/q/d", "/r/d"), ERR_CROSS_QUOTA);
    assert_err(exchange("/q/d", "/d"), ERR_CROSS_QUOTA);
    assert_int_equal(err_errno(ERR_CROSS_QUOTA), EXDEV);
    assert_ok(rename_node("/q/d/f", "/q/f"));

    /* The quota's own directory moves with its contents. */
    assert_ok(rename_node("/q", "/d/q"));
    expect_usage("/d/q", 2, 1);
    assert_err(rename_node("/d/q", "/r/q"), ERR_CROSS_QUOTA);
    assert_ok(exchange("/d/q", "/r"));
    expect_usage("/r", 2, 1);
}

TEST_F(a_replaced_node_is_subtracted)
{
    make_quota_dir("/q", 2, 0);
    make_file("/q/a", "1");
    make_file("/q/b", "23");
    assert_ok(rename_node("/q/a", "/q/b"));
    expect_usage("/q", 1, 1);
}

TEST_F(the_parts_of_a_failed_transaction_are_not_counted)
{
    make_quota_dir("/q", 1, 0);
    assert_err(apply(TRANSACTION(PART_CREATE("/q/a", NODE_FILE), PART_CREATE("/q/b", NODE_FILE))),
               ERR_QUOTA);
    expect_usage("/q", 0, 0);
    assert_ok(apply(TRANSACTION(PART_CREATE("/q/a", NODE_FILE))));
    expect_usage("/q", 1, 0);
}

/* ---- setting and removing a quota ---- */

TEST_F(setting_both_limits_to_zero_removes_the_quota)
{
    assert_ok(set_quota("/", 0, 0));
    expect_no_quota("/");
    assert_ok(set_quota("/", 3, 4));
    assert_ok(quota_with("/", .set_nodes = true));
    expect_fields(quota_above("/"), .nodes_max == 0, .bytes_max == 4);
    assert_ok(quota_with("/", .set_bytes = true));
    expect_no_quota("/");
    make_numbered_files("/", 5);
}

TEST_F(a_quota_is_removed_with_its_directory_unless_the_removal_is_undone)
{
    make_quota_dir("/q", 1, 0);
    assert_err(apply(TRANSACTION(PART_REMOVE("/q"), PART_CHECK("/none"))), ERR_NO_NODE);
    make_file("/q/a", NULL);
    assert_err(create_node("/q/b", NODE_FILE, NULL), ERR_QUOTA);

    assert_ok(remove_node("/q/a"));
    assert_ok(apply(TRANSACTION(PART_REMOVE("/q"))));
    make_dir("/q");
    expect_no_quota("/q");
}

TEST_F(only_root_sets_a_quota_and_only_on_directories)
{
    make_file("/f", NULL);
    assert_err(set_quota("/f", 1, 0), ERR_NOT_DIR);
    assert_err(set_quota("/none", 1, 0), ERR_NO_NODE);
    become_user(7);
    assert_err(set_quota("/", 9, 0), ERR_PERM);
    become_user(0);
    assert_ok(set_quota("/", 9, 0));
}

TEST_F(a_malformed_quota_is_refused)
{
    assert_err(quota_with("/", ), ERR_MALFORMED);
    assert_err(quota_with("/", .nodes_max = 1, .set_bytes = true), ERR_MALFORMED);
}

TEST_F(the_number_of_quotas_is_limited)
{
    for (size_t i = 0; i < QUOTAS_MAX; i++) {
        make_quota_dir(formatted("/%zu", i), 1, 0);
    }
    make_dir("/more");
    assert_err(set_quota("/more", 1, 0), ERR_QUOTAS_FULL);
    reopen();
    assert_ok(set_quota("/7", 2, 0)); /* /7 already has a quota. */
    assert_ok(remove_node("/7"));
    assert_ok(set_quota("/more", 1, 0));
}

static enum err set_quota_again(const char *path)
{
    tested->sequence--;
    return set_quota(path, 1, 0);
}

/* Older replicas save ERR_LIMIT, and all replicas must have the same rows. */
TEST_AT_LEVEL(a_saved_answer_names_the_limit_from_its_level_on, FEATURE_ZOOKEEPER)
{
    raise_level(FEATURE_NAMED_LIMITS - 1);
    for (size_t i = 0; i < QUOTAS_MAX; i++) {
        make_quota_dir(formatted("/%zu", i), 1, 0);
    }
    assert_err(set_quota("/", 1, 0), ERR_QUOTAS_FULL);
    assert_err(set_quota_again("/"), ERR_LIMIT);
    raise_level(FEATURE_NAMED_LIMITS);
    assert_err(set_quota("/", 1, 0), ERR_QUOTAS_FULL);
    assert_err(set_quota_again("/"), ERR_QUOTAS_FULL);
}

TEST_F(a_quota_over_more_nodes_than_one_entry_can_count_is_refused)
{
    make_dir("/d");
    make_numbered_files("/d/", QUOTA_COUNT_MAX - 1);
    assert_ok(set_quota("/", 1, 0));
    expect_usage("/", QUOTA_COUNT_MAX, (QUOTA_COUNT_MAX - 1) * strlen("text"));
    assert_ok(set_quota("/", 0, 0));

    make_file("/e", NULL);
    assert_err(set_quota("/", 1, 0), ERR_SUBTREE_FULL);
    expect_no_quota("/");
    assert_ok(set_quota("/d", 1, 0));
}

TEST_AT_LEVEL(a_quota_needs_its_level, FEATURE_ZOOKEEPER)
{
    start_tree(FEATURE_BASE);
    assert_err(set_quota("/", 9, 0), ERR_MALFORMED);
    raise_level(FEATURE_ZOOKEEPER);
    assert_ok(set_quota("/", 9, 0));
}
