/* SPDX-License-Identifier: Apache-2.0
 *
 * A rename moves a node, replaces another one, or exchanges two nodes.
 */
#include <malloc.h>

#include "tests/lib/tree_steps.h"

static void prepare(void)
{
    make_dir("/d");
    make_file("/d/f", "f");
    make_dir("/e");
    make_file("/x", "x");
}

TREE_FIXTURE(prepare);

TEST_F(a_rename_moves_a_node_with_its_ino_and_data)
{
    struct node_attr before = attr_of("/d/f");

    assert_ok(rename_node("/d/f", "/e/g"));
    expect_missing("/d/f");
    expect_attr("/e/g", .ino == before.ino, .czxid == before.czxid, .version == before.version,
                .mtime_ns == before.mtime_ns, .azxid == RESULT.zxid, .ctime_ns > before.ctime_ns);
    expect_data("/e/g", "f");
    expect_path(before.ino, "/e/g");
}

TEST_F(a_rename_changes_both_parents)
{
    struct node_attr d = attr_of("/d");
    struct node_attr e = attr_of("/e");

    assert_ok(rename_node("/d/f", "/e/g"));
    expect_attr("/d", .children_mtime_ns > d.children_mtime_ns, .pzxid == RESULT.zxid,
                .cversion == d.cversion + 1);
    expect_attr("/e", .children_mtime_ns > e.children_mtime_ns, .pzxid == RESULT.zxid,
                .cversion == e.cversion + 1);
    expect_result(.has_parent_attr, .parent_attr.ino == d.ino);
    expect_result(.has_to_parent_attr, .to_parent_attr.ino == e.ino);
}

TEST_F(a_rename_within_a_directory_reports_one_parent)
{
    assert_ok(rename_node("/d/f", "/d/longer name"));
    expect_result(.has_parent_attr, .has_to_parent_attr == false, .change_count == 1);
    expect_fields(RESULT.changes[0], .kind == CHANGE_RENAMED,
                  .parent == RESULT.changes[0].to_parent, .name.len == 1, .to_name.len == 11,
                  .replaced == false, .parent_attr.children == 1);
    expect_attr("/d", .children == 1);
}

TEST_AT_LEVEL(a_directory_moves_with_everything_below_it, FEATURE_BASE)
{
    assert_ok(rename_node("/d", "/e/sub"));
    expect_data("/e/sub/f", "f");
    expect_attr("/", .subdirs == 1);
    expect_attr("/e", .subdirs == 1);
}

TEST_F(a_rename_over_a_file_replaces_it)
{
    uint64_t old = attr_of("/x").ino;

    assert_ok(rename_node("/d/f", "/x"));
    expect_data("/x", "f");
    assert_int_equal(RESULT.change_count, 1);
    expect_fields(RESULT.changes[0], .replaced, .exchanged == false, .replaced_attr.ino == old);
    expect_node_count(4);
    assert_int_equal(tree_data_bytes(TREE), 1);
}

TEST_F(a_rename_replaces_only_the_same_kind_of_node_and_only_an_empty_directory)
{
    assert_err(rename_node("/x", "/e"), ERR_IS_DIR);
    assert_err(rename_node("/e", "/x"), ERR_NOT_DIR);
    assert_err(rename_node("/e", "/d"), ERR_NOT_EMPTY);
    assert_ok(write_text("/e", "data"));
    assert_err(rename_node("/d", "/e"), ERR_NOT_EMPTY);
    assert_ok(write_text("/e", ""));
    assert_ok(rename_node("/d", "/e"));
    expect_data("/e/f", "f");
}

TEST_F(a_rename_without_replacing_keeps_an_existing_target)
{
    assert_err(fixture_rename(tested, "/d/f", "/x", FIXTURE_NO_REPLACE), ERR_EXISTS);
    expect_data("/x", "x");
    assert_ok(fixture_rename(tested, "/d/f", "/y", FIXTURE_NO_REPLACE));
}

TEST_F(a_rename_to_the_same_name_changes_nothing)
{
    uint64_t azxid = attr_of("/x").azxid;

    assert_ok(rename_node("/x", "/x"));
    assert_int_equal(RESULT.change_count, 0);
    expect_attr("/x", .azxid == azxid);
}

TEST_F(a_directory_does_not_move_into_itself)
{
    make_dir("/d/sub");
    assert_err(rename_node("/d", "/d/new"), ERR_LOOP);
    assert_err(rename_node("/d", "/d/sub"), ERR_LOOP);
    assert_err(rename_node("/d", "/d/sub/new"), ERR_LOOP);
    assert_err(exchange("/d/sub", "/d"), ERR_LOOP);
    assert_err(exchange("/d", "/d/sub"), ERR_LOOP);
    assert_err(rename_node("/d/sub", "/d"), ERR_NOT_EMPTY);
    assert_err(rename_node("/d/f", "/d"), ERR_IS_DIR);
    assert_err(rename_node("/", "/d/root"), ERR_INVALID);
    assert_err(rename_node("/d", "/"), ERR_INVALID);
}

TEST_F(an_exchange_swaps_two_nodes_of_any_kind)
{
    uint64_t d = attr_of("/d").ino;
    uint64_t x = attr_of("/x").ino;

    make_file("/e/file", "file");
    assert_ok(exchange("/d", "/e/file"));
    expect_data("/e/file/f", "f");
    expect_data("/d", "file");
    assert_int_equal(RESULT.change_count, 1);
    expect_fields(RESULT.changes[0], .exchanged, .replaced == false, .ino == d,
                  .attr.parent == RESULT.changes[0].to_parent, .replaced_attr.parent == ROOT_INO);
    expect_attr("/", .subdirs == 1);
    expect_attr("/e", .subdirs == 1);

    assert_ok(exchange("/d", "/x"));
    expect_data("/x", "file");
    expect_path(x, "/d");
}

TEST_F(an_exchange_needs_both_nodes)
{
    assert_err(exchange("/x", "/no"), ERR_NO_NODE);
    assert_err(exchange("/no", "/x"), ERR_NO_NODE);
    assert_err(fixture_rename(tested, "/x", "/e", FIXTURE_EXCHANGE | FIXTURE_NO_REPLACE),
               ERR_MALFORMED);
}

TEST_F(a_refused_rename_only_advances_the_index_and_saves_its_answer)
{
    size_t rows = omap_count(tested->rows);
    uint64_t azxid = attr_of("/").azxid;

    assert_err(rename_node("/x", "/e"), ERR_IS_DIR);
    assert_int_equal(omap_count(tested->rows), rows + 1);
    expect_attr("/", .azxid == azxid);
    assert_int_equal(last_zxid(), RESULT.zxid);
}

static uint64_t moved_at(const char *path)
{
    uint64_t zxid = 0;

    assert_ok(
        tree_lookup_moved(TREE, ADDRESS(BY_PATH(path)), current_reader(), &last_read.attr, &zxid));
    return zxid;
}

TEST_AT_LEVEL(a_node_knows_the_newest_rename_of_its_path, FEATURE_BASE)
{
    assert_ok(rename_node("/x", "/y"));
    assert_int_equal(moved_at("/y"), 0); /* The rows of the first level have no such field. */
    raise_level(FEATURE_ZOOKEEPER);
    assert_ok(rename_node("/d", "/e/d"));
    uint64_t first = RESULT.zxid;
    assert_int_equal(moved_at("/e/d/f"), first);
    assert_int_equal(moved_at("/e"), 0);
    assert_ok(rename_node("/e/d/f", "/e/d/g"));
    assert_int_equal(moved_at("/e/d/g"), RESULT.zxid);
    assert_int_equal(moved_at("/e/d"), first);

    assert_ok(set_xattr("/e/d", "user.a", "1"));
    assert_ok(write_text("/e/d/g", "other"));
    assert_int_equal(moved_at("/e/d"), first);
    expect_data("/e/d/g", "other");
}

/* ---- RENAME_WHITEOUT ---- */

#define WHITEOUT(path, other) \
    REQUEST_RENAME(AT(path), .to = AT(other), .whiteout = true, .uid = 7, .gid = 8)

TEST_AT_LEVEL(a_whiteout_takes_the_old_name_in_the_same_entry, FEATURE_BASE)
{
    assert_err(apply(WHITEOUT("/d/f", "/e/g")), ERR_MALFORMED);
    raise_level(FEATURE_POSIX);
    assert_ok(apply(WHITEOUT("/d/f", "/e/g")));
    expect_attr("/d/f", .kind == NODE_CHAR_DEVICE, .rdev == 0, .mode == 0, .uid == 7, .gid == 8,
                .czxid == RESULT.zxid);
    expect_data("/e/g", "f");
    expect_result(.ino == attr_of("/e/g").ino, .parent_attr.children == 1,
                  .to_parent_attr.children == 1, .change_count == 2,
                  .changes[0].kind == CHANGE_RENAMED, .changes[1].kind == CHANGE_CREATED);

    assert_ok(apply(WHITEOUT("/e/g", "/e/h")));
    expect_result(.parent_attr.children == 2, .has_to_parent_attr == false);
    assert_ok(apply(WHITEOUT("/e/h", "/x")));
    expect_data("/x", "f");

    /* rename(2) between two names of one file does nothing. */
    assert_ok(link_node("/x", "/y"));
    assert_ok(apply(WHITEOUT("/x", "/y")));
    expect_attr("/x", .kind == NODE_FILE);
}

/* The update of a ZooKeeper quota's count is a change too. It makes the tree reallocate its list of changes between the
 * rename and the creation of the whiteout. */
TEST_F(a_whiteout_is_made_when_the_list_of_changes_has_just_grown)
{
    make_plain("/zookeeper", "");
    make_plain("/zookeeper/quota", "");
    make_plain("/zookeeper/quota/d", "");
    make_plain("/zookeeper/quota/d/zookeeper_limits", "count=9,bytes=9");
    make_plain("/zookeeper/quota/d/zookeeper_stats", "");
    for (size_t i = 0; i < 15; i++) {
        add_part(PART_CREATE("/e/n", NODE_FILE, .sequential = true));
    }
    add_part(PART(RENAME, rename, WHITEOUT("/d/f", "/e/g")->op->rename));

    (void)mallopt(M_PERTURB, 0xa5); /* This makes a read beyond the list's end noticeable. */
    assert_ok(apply(added_parts()));
    (void)mallopt(M_PERTURB, 0);
    expect_attr("/d/f", .kind == NODE_CHAR_DEVICE);
}

TEST_F(a_rename_is_refused_if_its_whiteout_exceeds_a_quota)
{
    assert_ok(quota_with("/d", .set_nodes = true, .nodes_max = 1));
    assert_err(apply(WHITEOUT("/d/f", "/d/g")), ERR_QUOTA);
    expect_result(.change_count == 0, .has_attr == false, .has_parent_attr == false);
    expect_node_count(5);
    expect_data("/d/f", "f");
}
