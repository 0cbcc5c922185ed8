/* SPDX-License-Identifier: Apache-2.0
 *
 * A file of the tree may have several names.
 */
#include "tests/lib/tree_steps.h"

TREE_FIXTURE(NULL);

TEST_F(all_names_share_data_and_attributes)
{
    make_dir("/dir");
    make_file("/a", "text");
    assert_ok(link_node("/a", "/dir/b"));
    expect_result(.attr.links == 2, .parent_attr.ino == attr_of("/dir").ino);
    expect_attr("/a", .ino == attr_of("/dir/b").ino, .links == 2, .parent == ROOT_INO);
    expect_attr("/dir", .children == 1);

    assert_ok(write_text("/dir/b", "other"));
    expect_data("/a", "other");
    change_mode("/a", 0600);
    expect_attr("/dir/b", .mode == 0600);
    reopen();
    expect_attr("/dir/b", .mode == 0600);
}

TEST_F(data_of_any_length_stays_with_the_file)
{
    static const size_t lengths[] = {0, 1, DATA_INLINE_BYTES_MAX, DATA_INLINE_BYTES_MAX + 1, 5000};
    const char *text = NULL;

    make_file("/a", "text");
    assert_ok(link_node("/a", "/b"));
    for (size_t i = 0; i < COUNT(lengths); i++) {
        text = repeated((char)('a' + i), lengths[i]);
        assert_ok(write_text(i % 2 == 0 ? "/a" : "/b", text));
        expect_data("/a", text);
        expect_data("/b", text);
    }
    assert_ok(remove_file("/a"));
    expect_data("/b", text);
}

TEST_F(a_file_that_is_back_to_one_name_has_the_rows_of_an_ordinary_file)
{
    make_file("/a", "text");
    assert_int_equal(count_tree_rows("F"), 0);
    const struct omap_entry *row = omap_seek(tested->rows, "N", 1);
    const size_t len = row->value_len;
    const uint8_t format = row->value[0];

    assert_ok(link_node("/a", "/b"));
    assert_int_equal(count_tree_rows("F"), 1);
    assert_int_equal(count_tree_rows("P"), 3);
    assert_ok(remove_node("/b"));
    assert_int_equal(count_tree_rows("F"), 0);
    assert_int_equal(count_tree_rows("P"), 1);
    assert_int_equal(count_tree_rows("N"), 1);
    assert_ok(lookup("/a"));
    row = omap_seek(tested->rows, "N", 1);
    expect_fields(*row, .value_len == len, .value[0] == format);
}

TEST_F(a_file_stays_until_its_last_name_is_removed)
{
    make_file("/a", "text");
    uint64_t ino = RESULT.ino;
    assert_ok(link_node("/a", "/b"));
    assert_ok(link_node("/b", "/c"));
    expect_node_count(2);

    assert_ok(remove_file("/a"));
    expect_result(.removed == false, .attr.links == 2, .change_count == 1);
    expect_fields(RESULT.changes[0], .kind == CHANGE_REMOVED, .attr.links == 2,
                  .attr.ctime_ns == tested->now_ns - 1, .name.bytes[0] == 'a');
    assert_ok(remove_file("/c"));
    expect_attr("/b", .links == 1);
    expect_path(ino, "/b");
    assert_ok(remove_file("/b"));
    expect_result(.removed, .changes[0].attr.links == 0);
    expect_node_count(1);
}

TEST_F(a_change_is_reported_under_every_name)
{
    make_dir("/dir");
    uint64_t dir = RESULT.ino;
    make_file("/a", "text");
    assert_ok(link_node("/a", "/dir/b"));
    expect_result(.change_count == 1, .changes[0].kind == CHANGE_CREATED,
                  .changes[0].attr.links == 2);

    assert_ok(write_text("/a", "more"));
    assert_int_equal(RESULT.change_count, 2);
    expect_fields(RESULT.changes[0], .kind == CHANGE_DATA, .truncated, .parent == ROOT_INO,
                  .attr.parent == ROOT_INO, .name.bytes[0] == 'a');
    expect_fields(RESULT.changes[1], .kind == CHANGE_DATA, .truncated, .parent == dir,
                  .attr.parent == dir, .name.bytes[0] == 'b');
}

TEST_F(each_name_is_renamed_and_replaced_on_its_own)
{
    make_dir("/dir");
    make_file("/other", "text");
    make_file("/a", "text");
    uint64_t ino = RESULT.ino;
    assert_ok(link_node("/a", "/b"));

    /* rename(2) between two names of one file does nothing. */
    assert_ok(rename_node("/a", "/b"));
    assert_int_equal(RESULT.change_count, 0);
    assert_ok(exchange("/a", "/b"));
    assert_err(fixture_rename(tested, "/a", "/b", FIXTURE_NO_REPLACE), ERR_EXISTS);
    expect_attr("/a", .links == 2);

    assert_ok(rename_node("/b", "/dir/c"));
    expect_attr("/dir/c", .ino == ino, .moved == RESULT.zxid);
    expect_attr("/a", .moved == 0);
    assert_ok(exchange("/dir/c", "/other"));
    expect_attr("/other", .ino == ino);
    recount();

    assert_ok(rename_node("/dir/c", "/a"));
    expect_result(.changes[0].replaced, .changes[0].replaced_attr.links == 1);
    expect_attr("/other", .links == 1);
    expect_data("/other", "text");
}

TEST_F(impossible_links_are_refused)
{
    make_dir("/dir");
    make_file("/a", "text");
    make_file("/b", "text");
    make_plain("/plain", "data");
    assert_err(link_node("/dir", "/more"), ERR_PERM);
    assert_err(link_node("/", "/more"), ERR_PERM);
    assert_err(link_node("/none", "/more"), ERR_NO_NODE);
    assert_err(link_node("/a", "/none/more"), ERR_NO_NODE);
    assert_err(link_node("/a", "/b/more"), ERR_NOT_DIR);
    assert_err(link_node("/plain", "/plain/more"), ERR_NOT_DIR);
    make_ephemeral("/ephemeral", NODE_PLAIN);
    assert_err(link_node("/a", "/ephemeral/more"), ERR_EPHEMERAL_CHILDREN);
    assert_err(link_node("/a", "/b"), ERR_EXISTS);
    assert_err(link_node("/a", "/a"), ERR_EXISTS);
    assert_err(link_node("/a", "/"), ERR_EXISTS);

    for (unsigned i = 1; i < FILE_NAMES_MAX; i++) {
        assert_ok(link_node("/a", formatted("/dir/%u", i)));
    }
    assert_err(link_node("/a", "/more"), ERR_TOO_MANY_LINKS);
    assert_ok(remove_node("/dir/7"));
    assert_ok(link_node("/a", "/more"));
}

TEST_AT_LEVEL(a_link_needs_its_level, FEATURE_LINKS)
{
    start_tree(FEATURE_LINKS - 1);
    make_file("/a", "text");
    assert_err(link_node("/a", "/b"), ERR_MALFORMED);
    expect_missing("/b");
}

TEST_F(other_users_link_only_files_that_they_may_write)
{
    change_mode("/", 0777);
    make_dir("/closed");
    make_with("/readable", NODE_FILE, .mode = 0644);
    make_with("/writable", NODE_FILE, .mode = 0666);
    make_with("/setuid", NODE_FILE, .mode = 04666);

    become_user(7);
    assert_err(link_node("/readable", "/b"), ERR_PERM);
    assert_err(link_node("/readable", "/closed/b"), ERR_ACCESS);
    assert_ok(link_node("/writable", "/b"));
    assert_err(link_node("/setuid", "/c"), ERR_PERM);
}

TEST_F(one_accessible_path_is_enough_to_reach_a_file_by_its_ino)
{
    make_with("/closed", NODE_DIR, .mode = 0700);
    make_dir("/open");
    make_file("/closed/a", "text");
    become_user(7);
    assert_err(lookup_at(.ino = attr_of("/closed/a").ino), ERR_ACCESS);

    become_trusted();
    assert_ok(link_node("/closed/a", "/open/a"));
    become_user(7);
    assert_ok(lookup_at(.ino = attr_of("/closed/a").ino));
}

static void expect_open_to_clients(const char *path)
{
    const struct node_attr attr = attr_of(path);

    assert_false(attr.native);
    become_client_with(OPEN_ACL);
    assert_ok(tree_acl_check(TREE, &attr, current_reader(), ACL_WRITE));
    become_trusted();
}

TEST_F(a_link_turns_a_plain_node_into_a_file)
{
    make_plain("/empty", NULL);
    assert_err(link_node("/empty", "/more"),
               ERR_PERM); /* A mount shows this node as a directory. */
    fixture_open_in_order(tested, 2);
    become_client_with(OPEN_ACL);
    make_plain("/plain", "text");
    open_session(3);
    expect_open_to_clients("/plain");

    assert_ok(link_node("/plain", "/more"));
    expect_attr("/plain", .kind == NODE_FILE);
    expect_open_to_clients("/plain");
    assert_err(create_node("/more/child", NODE_FILE, NULL), ERR_NOT_DIR);
}

#define limit_bytes(path, bytes) quota_with(path, .set_bytes = true, .bytes_max = (bytes))

TEST_F(quotas_count_a_file_once)
{
    make_dir("/q");
    make_dir("/q/sub");
    make_file("/q/a", "text");
    assert_ok(limit_bytes("/q", 10));
    assert_ok(link_node("/q/a", "/q/b"));
    assert_ok(link_node("/q/a", "/q/sub/c"));
    expect_fields(quota_above("/q"), .nodes == 2, .bytes == 4);
    assert_ok(write_text("/q/b", "1234567890"));
    assert_err(write_text("/q/sub/c", "1234567890+"), ERR_QUOTA);

    /* All names of a file must lie in the same quota. */
    assert_err(link_node("/q/a", "/out"), ERR_CROSS_QUOTA);
    assert_err(limit_bytes("/q/sub", 10), ERR_CROSS_QUOTA);

    assert_ok(limit_bytes("/q", 0));
    assert_ok(limit_bytes("/", 10));
    expect_fields(quota_above("/"), .nodes == 3, .bytes == 10);
    assert_ok(remove_node("/q/a"));
    assert_int_equal(quota_above("/").bytes, 10);
}

TEST_F(all_names_of_a_file_end_with_the_same_session)
{
    make_file("/stays", "text");
    make_dir("/locks");
    assert_ok(set_lifetime("/locks", LIFE_SESSION));
    make_ephemeral("/locks/tmp", NODE_FILE);
    assert_ok(link_node("/locks/tmp", "/locks/lock"));
    assert_int_equal(tree_session_ephemerals(TREE, tested->session), 2);
    assert_err(link_node("/locks/tmp", "/lock"), ERR_CROSS_EPHEMERAL);
    assert_err(link_node("/stays", "/locks/other"), ERR_CROSS_EPHEMERAL);

    make_ephemeral("/dir", NODE_DIR);
    make_file("/dir/a", "text");
    assert_ok(link_node("/dir/a", "/dir/b"));
    assert_err(link_node("/dir/a", "/c"), ERR_CROSS_EPHEMERAL);
    assert_err(link_node("/stays", "/dir/c"), ERR_CROSS_EPHEMERAL);
    assert_int_equal(tree_session_ephemerals(TREE, tested->session), 5);
    recount();

    assert_ok(close_session(tested->session));
    expect_attr("/locks", .children == 0);
    expect_attr("/", .children == 2);
}

TEST_F(an_ephemeral_directory_takes_only_its_own_names_along)
{
    make_ephemeral("/one", NODE_DIR);
    make_ephemeral("/two", NODE_DIR);
    make_file("/one/a", "text");
    assert_ok(link_node("/one/a", "/one/b"));
    assert_ok(link_node("/one/a", "/two/a"));
    assert_ok(apply(REQUEST_REMOVE(AT_INO(attr_of("/one").ino), .owned = true)));
    expect_attr("/two/a", .links == 1);
    expect_data("/two/a", "text");
}

/* Otherwise a lock file would stay although its creator was told that the link failed. */
TEST_AT_LEVEL(a_cancelled_link_is_removed_again, FEATURE_LINKS)
{
    make_file("/tmp", "text");
    assert_ok(link_node("/tmp", "/lock"));
    assert_err(cancel(tested->sequence), ERR_CANCELED);
    expect_missing("/lock");
    expect_attr("/tmp", .links == 1);

    /* The link is also removed if the first name is gone by then. */
    assert_ok(link_node("/tmp", "/lock"));
    assert_ok(remove_node("/tmp"));
    assert_err(cancel(tested->sequence - 1), ERR_CANCELED);
    expect_missing("/lock");

    /* A cancelled create removes only the first name. */
    make_file("/tmp", "text");
    assert_ok(link_node("/tmp", "/lock"));
    assert_err(cancel(tested->sequence - 1), ERR_CANCELED);
    expect_missing("/tmp");
    expect_attr("/lock", .links == 1);
}

TEST_F(a_link_that_is_sent_again_gets_the_same_answer)
{
    make_dir("/dir");
    make_file("/tmp", "text");
    for (size_t i = 0; i < 2; i++) {
        assert_ok(apply_as(3, REQUEST_LINK(AT("/tmp"), .to = AT("/dir/lock"))));
        expect_result(.replayed == (i == 1), .attr.links == 2,
                      .parent_attr.ino == attr_of("/dir").ino);
        expect_name(RESULT.name, "lock");
    }
}

/* A mount addresses nodes by directory and name. Such a command does not replace the tree's cache of the last resolved
 * path, so the cached path could become stale. */
TEST_F(a_cached_path_through_a_plain_node_ends_when_that_node_becomes_a_file)
{
    make_dir("/dir");
    uint64_t dir = RESULT.ino;
    make_plain("/dir/a", "text");
    expect_missing("/dir/a/child");
    assert_ok(apply(REQUEST_LINK(AT_NAME(dir, "a", 1), .to = AT_NAME(dir, "b", 1))));
    assert_ok(apply(REQUEST_REMOVE(AT_NAME(dir, "a", 1))));
    expect_missing("/dir/a/child");
}
