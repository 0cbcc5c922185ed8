/* SPDX-License-Identifier: Apache-2.0
 *
 * A name may be as long as a path. A short name stands for a long one where a mount cannot show it.
 */
#include "common/node/short_name.h"
#include "tests/lib/tree_steps.h"

TREE_FIXTURE(NULL);

/* Returns "/xxx...x" followed by `last`, with a name of this length. */
static const char *long_path(size_t name_len, char last)
{
    char *path = repeated('x', 1 + name_len);

    path[0] = '/';
    path[name_len] = last;
    return path;
}

static const char *short_path(const char *path)
{
    char name[SHORT_NAME_BYTES_MAX + 1];
    size_t len = short_name_of(path + 1, strlen(path + 1), name);

    assert_int_equal(len, strlen(name));
    return formatted("/%s", name);
}

TEST_AT_LEVEL(a_name_may_fill_a_path_from_its_level_on, FEATURE_POSIX)
{
    const char *longest = long_path(NAME_BYTES_MAX, 'a');

    start_tree(FEATURE_POSIX - 1);
    make_file(long_path(255, 'a'), "");
    assert_err(create_node(long_path(256, 'a'), NODE_FILE, ""), ERR_NAME_TOO_LONG);
    assert_err(lookup(long_path(256, 'a')), ERR_NAME_TOO_LONG);

    raise_level(FEATURE_POSIX);
    expect_missing(long_path(256, 'a'));
    make_file(longest, "text");
    expect_result(.name.len == NAME_BYTES_MAX, .changes[0].name.bytes[NAME_BYTES_MAX - 1] == 'a');
    expect_path(RESULT.ino, longest);
    reopen();
    expect_data(longest, "text");
}

TEST_F(a_sequence_number_counts_as_part_of_the_name)
{
    const char *too_long = long_path(NAME_BYTES_MAX - 9, 'a');
    const char *longest = long_path(NAME_BYTES_MAX - 10, 'a');

    assert_err(create_with(too_long, NODE_PLAIN, .sequential = true), ERR_NAME_TOO_LONG);
    make_with(longest, NODE_PLAIN, .sequential = true);
    expect_name(RESULT.name, formatted("%s0000000000", longest + 1));
}

TEST_F(all_operations_take_a_short_name)
{
    const char *first = long_path(2000, 'a');
    const char *second = long_path(2000, 'b');
    const char *short_first = short_path(first);
    const char *short_second = short_path(second);

    make_file(first, "a");
    uint64_t ino = RESULT.ino;
    make_file(second, "b");
    expect_attr(short_first, .ino == ino);
    assert_ok(write_text(short_first, "new"));
    expect_data(first, "new");
    assert_err(create_node(short_first, NODE_FILE, ""), ERR_EXISTS);
    assert_ok(link_node(short_first, "/link"));
    expect_attr("/link", .ino == ino);

    assert_ok(rename_node(short_first, "/plain"));
    assert_int_equal(RESULT.changes[0].name.len, 2000);
    assert_ok(rename_node("/plain", short_second));
    expect_data(second, "new");
    assert_ok(remove_node(short_second));
    assert_int_equal(RESULT.changes[0].name.len, 2000);
    assert_err(remove_node(short_second), ERR_NO_NODE);
}

TEST_F(a_short_name_keeps_characters_whole_and_means_one_node)
{
    char path[1002] = "/";

    for (size_t i = 1; i + 3 < sizeof(path); i += 3) {
        memcpy(path + i, "\xe2\x82\xac", 4);
    }
    make_file(path, "euro");
    const char *shown = short_path(path);
    assert_true(strlen(shown + 1) <= SHORT_NAME_BYTES_MAX);
    assert_int_equal((strlen(shown + 1) - 17) % 3, 0);
    expect_data(shown, "euro");
    /* The same hash after another prefix is not a short name. */
    expect_missing(formatted("/x%s", shown + 2));
}

TEST_F(zookeeper_clients_know_long_names_only)
{
    const char *path = long_path(400, 'a');

    make_plain(path, "a");
    become_user(65534);
    tested->identity.zookeeper = OPEN_ACL;
    assert_ok(lookup(path));
    expect_missing(short_path(path));
}

TEST_F(a_new_node_whose_name_is_the_short_name_of_another_takes_precedence_at_once)
{
    const char *shown = short_path(long_path(400, 'a'));
    const char *file = formatted("%s/dir/file", shown);

    make_dir(long_path(400, 'a'));
    make_dir(formatted("%s/dir", shown));
    make_file(file, "");
    assert_ok(lookup(file));
    become_client_with(OPEN_ACL);
    make_plain(shown, "");
    become_trusted();
    expect_missing(file);
}
