/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the tree: rename, replace, exchange.
 */
#include <malloc.h>

#include "common/version.h"
#include "tests/lib/messages.h"
#include "tests/lib/test.h"
#include "tests/lib/tree_fixture.h"

/* Creates the directories /d and /e, and the files /d/f with "f" and /x with "x". */
static void with_nodes(struct tree_fixture *fixture)
{
    assert_int_equal(fixture_create(fixture, "/d", NODE_DIR, NULL), ERR_OK);
    assert_int_equal(fixture_create(fixture, "/d/f", NODE_FILE, "f"), ERR_OK);
    assert_int_equal(fixture_create(fixture, "/e", NODE_DIR, NULL), ERR_OK);
    assert_int_equal(fixture_create(fixture, "/x", NODE_FILE, "x"), ERR_OK);
}

FIXTURE(struct tree_fixture, fixture_setup, fixture_teardown);

TEST_F(rename_moves_a_node_with_ino_and_data)
{
    with_nodes(fixture);
    struct node_attr before = fixture_attr(fixture, "/d/f");
    struct node_attr after;

    assert_int_equal(fixture_rename(fixture, "/d/f", "/e/g", FIXTURE_RENAME), ERR_OK);
    assert_int_equal(fixture_lookup(fixture, "/d/f", &after), ERR_NO_NODE);
    after = fixture_attr(fixture, "/e/g");
    assert_int_equal(after.ino, before.ino);
    assert_int_equal(after.czxid, before.czxid);
    assert_int_equal(after.version, before.version);
    assert_int_equal(after.mtime_ns, before.mtime_ns);
    assert_int_equal(after.azxid, fixture->result.zxid);
    assert_true(after.ctime_ns > before.ctime_ns);
    fixture_expect_data(fixture, "/e/g", "f");
    fixture_expect_path(fixture, before.ino, "/e/g");
}

TEST_F(rename_changes_both_parents)
{
    with_nodes(fixture);
    struct node_attr d = fixture_attr(fixture, "/d");
    struct node_attr e = fixture_attr(fixture, "/e");

    assert_int_equal(fixture_rename(fixture, "/d/f", "/e/g", FIXTURE_RENAME), ERR_OK);
    assert_true(fixture_attr(fixture, "/d").children_mtime_ns > d.children_mtime_ns);
    assert_true(fixture_attr(fixture, "/e").children_mtime_ns > e.children_mtime_ns);
    assert_int_equal(fixture_attr(fixture, "/d").pzxid, fixture->result.zxid);
    assert_int_equal(fixture_attr(fixture, "/e").pzxid, fixture->result.zxid);
    assert_int_equal(fixture_attr(fixture, "/d").cversion, d.cversion + 1);
    assert_int_equal(fixture_attr(fixture, "/e").cversion, e.cversion + 1);
    assert_true(fixture->result.has_parent_attr);
    assert_true(fixture->result.has_to_parent_attr);
    assert_int_equal(fixture->result.parent_attr.ino, d.ino);
    assert_int_equal(fixture->result.to_parent_attr.ino, e.ino);
}

TEST_F(rename_within_a_directory_tells_one_parent)
{
    with_nodes(fixture);
    const struct tree_change *change = NULL;

    assert_int_equal(fixture_rename(fixture, "/d/f", "/d/longer name", FIXTURE_RENAME), ERR_OK);
    assert_true(fixture->result.has_parent_attr);
    assert_false(fixture->result.has_to_parent_attr);
    assert_int_equal(fixture->result.change_count, 1);
    change = &fixture->result.changes[0];
    assert_int_equal(change->kind, CHANGE_RENAMED);
    assert_int_equal(change->parent, change->to_parent);
    assert_int_equal(change->name.len, 1);
    assert_int_equal(change->to_name.len, 11);
    assert_false(change->replaced);
    assert_int_equal(change->parent_attr.children, 1);
    assert_int_equal(fixture_attr(fixture, "/d").children, 1);
}

TEST_F(directory_moves_with_all_below_it)
{
    with_nodes(fixture);

    assert_int_equal(fixture_rename(fixture, "/d", "/e/sub", FIXTURE_RENAME), ERR_OK);
    fixture_expect_data(fixture, "/e/sub/f", "f");
    assert_int_equal(fixture_attr(fixture, "/").subdirs, 1);
    assert_int_equal(fixture_attr(fixture, "/e").subdirs, 1);
}

TEST_F(rename_over_a_file_replaces_it)
{
    with_nodes(fixture);
    struct node_attr old = fixture_attr(fixture, "/x");
    const struct tree_change *change = NULL;

    assert_int_equal(fixture_rename(fixture, "/d/f", "/x", FIXTURE_RENAME), ERR_OK);
    fixture_expect_data(fixture, "/x", "f");
    assert_int_equal(fixture->result.change_count, 1);
    change = &fixture->result.changes[0];
    assert_true(change->replaced);
    assert_false(change->exchanged);
    assert_int_equal(change->replaced_attr.ino, old.ino);
    assert_int_equal(tree_node_count(fixture->tree), 4);
    assert_int_equal(tree_data_bytes(fixture->tree), 1);
}

TEST_F(rename_over_the_other_kind_is_refused)
{
    with_nodes(fixture);

    assert_int_equal(fixture_rename(fixture, "/x", "/e", FIXTURE_RENAME), ERR_IS_DIR);
    assert_int_equal(fixture_rename(fixture, "/e", "/x", FIXTURE_RENAME), ERR_NOT_DIR);
    assert_int_equal(fixture_rename(fixture, "/e", "/d", FIXTURE_RENAME), ERR_NOT_EMPTY);
    assert_int_equal(fixture_rename(fixture, "/d", "/e", FIXTURE_RENAME), ERR_OK);
    fixture_expect_data(fixture, "/e/f", "f");
}

TEST_F(rename_over_a_directory_with_data_is_not_empty)
{
    with_nodes(fixture);

    assert_int_equal(fixture_write(fixture, "/e", "data"), ERR_OK);
    assert_int_equal(fixture_rename(fixture, "/d", "/e", FIXTURE_RENAME), ERR_NOT_EMPTY);
}

TEST_F(no_replace_keeps_an_existing_target)
{
    with_nodes(fixture);

    assert_int_equal(fixture_rename(fixture, "/d/f", "/x", FIXTURE_NO_REPLACE), ERR_EXISTS);
    fixture_expect_data(fixture, "/x", "x");
    assert_int_equal(fixture_rename(fixture, "/d/f", "/y", FIXTURE_NO_REPLACE), ERR_OK);
}

TEST_F(rename_to_itself_changes_nothing)
{
    with_nodes(fixture);
    struct node_attr before = fixture_attr(fixture, "/x");

    assert_int_equal(fixture_rename(fixture, "/x", "/x", FIXTURE_RENAME), ERR_OK);
    assert_int_equal(fixture->result.change_count, 0);
    assert_int_equal(fixture_attr(fixture, "/x").azxid, before.azxid);
}

TEST_F(directory_does_not_move_into_itself)
{
    with_nodes(fixture);

    assert_int_equal(fixture_create(fixture, "/d/sub", NODE_DIR, NULL), ERR_OK);
    assert_int_equal(fixture_rename(fixture, "/d", "/d/new", FIXTURE_RENAME), ERR_LOOP);
    assert_int_equal(fixture_rename(fixture, "/d", "/d/sub", FIXTURE_RENAME), ERR_LOOP);
    assert_int_equal(fixture_rename(fixture, "/d", "/d/sub/new", FIXTURE_RENAME), ERR_LOOP);
    assert_int_equal(fixture_rename(fixture, "/d/sub", "/d", FIXTURE_EXCHANGE), ERR_LOOP);
    assert_int_equal(fixture_rename(fixture, "/d", "/d/sub", FIXTURE_EXCHANGE), ERR_LOOP);
    assert_int_equal(fixture_rename(fixture, "/d/sub", "/d", FIXTURE_RENAME), ERR_NOT_EMPTY);
    assert_int_equal(fixture_rename(fixture, "/d/f", "/d", FIXTURE_RENAME), ERR_IS_DIR);
    assert_int_equal(fixture_rename(fixture, "/", "/d/root", FIXTURE_RENAME), ERR_INVALID);
    assert_int_equal(fixture_rename(fixture, "/d", "/", FIXTURE_RENAME), ERR_INVALID);
}

TEST_F(exchange_swaps_two_nodes_of_any_kind)
{
    with_nodes(fixture);
    struct node_attr d = fixture_attr(fixture, "/d");
    struct node_attr x = fixture_attr(fixture, "/x");
    const struct tree_change *change = NULL;

    assert_int_equal(fixture_create(fixture, "/e/file", NODE_FILE, "file"), ERR_OK);
    assert_int_equal(fixture_rename(fixture, "/d", "/e/file", FIXTURE_EXCHANGE), ERR_OK);
    fixture_expect_data(fixture, "/e/file/f", "f");
    fixture_expect_data(fixture, "/d", "file");
    change = &fixture->result.changes[0];
    assert_int_equal(fixture->result.change_count, 1);
    assert_true(change->exchanged);
    assert_false(change->replaced);
    assert_int_equal(change->ino, d.ino);
    assert_int_equal(change->attr.parent, change->to_parent);
    assert_int_equal(change->replaced_attr.parent, ROOT_INO);
    assert_int_equal(fixture_attr(fixture, "/").subdirs, 1);
    assert_int_equal(fixture_attr(fixture, "/e").subdirs, 1);
    /* Within one directory. */
    assert_int_equal(fixture_rename(fixture, "/d", "/x", FIXTURE_EXCHANGE), ERR_OK);
    fixture_expect_data(fixture, "/x", "file");
    fixture_expect_path(fixture, x.ino, "/d");
}

TEST_F(an_exchange_needs_both_nodes)
{
    with_nodes(fixture);

    assert_int_equal(fixture_rename(fixture, "/x", "/no", FIXTURE_EXCHANGE), ERR_NO_NODE);
    assert_int_equal(fixture_rename(fixture, "/no", "/x", FIXTURE_EXCHANGE), ERR_NO_NODE);
    assert_int_equal(fixture_rename(fixture, "/x", "/e", FIXTURE_EXCHANGE | FIXTURE_NO_REPLACE),
                     ERR_MALFORMED);
}

TEST_F(refused_rename_changes_nothing_but_index_and_answer)
{
    with_nodes(fixture);
    size_t rows = omap_count(fixture->rows);
    struct node_attr root = fixture_attr(fixture, "/");

    assert_int_equal(fixture_rename(fixture, "/x", "/e", FIXTURE_RENAME), ERR_IS_DIR);
    assert_int_equal(omap_count(fixture->rows), rows + 1);
    assert_int_equal(fixture_attr(fixture, "/").azxid, root.azxid);
    assert_int_equal(tree_applied_index(fixture->tree), fixture->result.zxid);
}

static uint64_t moved(struct tree_fixture *fixture, const char *path)
{
    struct tree_identity who = fixture_reader(fixture);
    struct tree_address at = {.path = (const uint8_t *)path, .path_len = strlen(path)};
    struct node_attr attr;
    uint64_t zxid = 0;

    assert_int_equal(tree_lookup_moved(fixture->tree, &at, &who, &attr, &zxid), ERR_OK);
    return zxid;
}

TEST_F(a_node_knows_the_newest_rename_of_its_path)
{
    with_nodes(fixture);
    uint64_t first = 0;

    assert_int_equal(fixture_rename(fixture, "/x", "/y", FIXTURE_RENAME), ERR_OK);
    assert_int_equal(moved(fixture, "/y"),
                     0); /* Programs from before the level know no such rows. */
    assert_int_equal(fixture_raise(fixture, FEATURE_ZOOKEEPER), ERR_OK);
    assert_int_equal(fixture_rename(fixture, "/d", "/e/d", FIXTURE_RENAME), ERR_OK);
    first = fixture->result.zxid;
    assert_int_equal(moved(fixture, "/e/d/f"), first);
    assert_int_equal(moved(fixture, "/e"), 0);
    assert_int_equal(fixture_rename(fixture, "/e/d/f", "/e/d/g", FIXTURE_RENAME), ERR_OK);
    assert_int_equal(moved(fixture, "/e/d/g"), fixture->result.zxid);
    assert_int_equal(moved(fixture, "/e/d"), first);
    /* The zxid of the move survives other changes of the node. */
    Wire__XattrOp *op = XATTR_OP(.name = wire_bytes("user.a", 6), .value = wire_bytes("1", 1));
    assert_int_equal(fixture_xattr(fixture, "/e/d", op), ERR_OK);
    assert_int_equal(fixture_write(fixture, "/e/d/g", "other"), ERR_OK);
    assert_int_equal(moved(fixture, "/e/d"), first);
    fixture_expect_data(fixture, "/e/d/g", "other");
}

static enum err whiteout(struct tree_fixture *fixture, const char *from, const char *to)
{
    return fixture_apply(
        fixture, REQUEST_RENAME(AT(from), .to = AT(to), .whiteout = true, .uid = 7, .gid = 8)->op);
}

TEST_F(a_whiteout_takes_the_old_name_in_the_same_entry)
{
    with_nodes(fixture);
    struct node_attr left;

    assert_int_equal(whiteout(fixture, "/d/f", "/e/g"),
                     ERR_MALFORMED); /* below its feature level */
    assert_int_equal(fixture_raise(fixture, FEATURE_POSIX), ERR_OK);
    assert_int_equal(whiteout(fixture, "/d/f", "/e/g"), ERR_OK);
    left = fixture_attr(fixture, "/d/f");
    assert_int_equal(left.kind, NODE_CHAR_DEVICE);
    assert_int_equal(left.rdev, 0);
    assert_int_equal(left.mode, 0);
    assert_int_equal(left.uid, 7);
    assert_int_equal(left.gid, 8);
    assert_int_equal(left.czxid, fixture->result.zxid);
    fixture_expect_data(fixture, "/e/g", "f");
    assert_int_equal(fixture->result.ino, fixture_attr(fixture, "/e/g").ino);
    assert_int_equal(fixture->result.parent_attr.children, 1);
    assert_int_equal(fixture->result.to_parent_attr.children, 1);
    assert_int_equal(fixture->result.change_count, 2);
    assert_int_equal(fixture->result.changes[0].kind, CHANGE_RENAMED);
    assert_int_equal(fixture->result.changes[1].kind, CHANGE_CREATED);
    /* An existing target is replaced, and a rename within one directory has one parent. */
    assert_int_equal(whiteout(fixture, "/e/g", "/e/h"), ERR_OK);
    assert_int_equal(fixture->result.parent_attr.children, 2);
    assert_false(fixture->result.has_to_parent_attr);
    assert_int_equal(whiteout(fixture, "/e/h", "/x"), ERR_OK);
    fixture_expect_data(fixture, "/x", "f");
    /* rename(2) of a file to itself does nothing. */
    assert_int_equal(fixture_link(fixture, "/x", "/y"), ERR_OK);
    assert_int_equal(whiteout(fixture, "/x", "/y"), ERR_OK);
    assert_int_equal(fixture_attr(fixture, "/x").kind, NODE_FILE);
}

/* The counts of ZooKeeper's quotas are changes, too, so that the list of changes grows between the two steps. */
TEST_F(a_whiteout_finds_its_place_after_many_changes)
{
    enum {
        MADE = 15
    };
    with_nodes(fixture);
    Wire__Part parts[MADE + 1];
    Wire__Part *pointers[MADE + 1];

    assert_int_equal(fixture_raise(fixture, FEATURE_POSIX), ERR_OK);
    assert_int_equal(fixture_create(fixture, "/zookeeper", NODE_PLAIN, ""), ERR_OK);
    assert_int_equal(fixture_create(fixture, "/zookeeper/quota", NODE_PLAIN, ""), ERR_OK);
    assert_int_equal(fixture_create(fixture, "/zookeeper/quota/d", NODE_PLAIN, ""), ERR_OK);
    assert_int_equal(fixture_create(fixture, "/zookeeper/quota/d/zookeeper_limits", NODE_PLAIN,
                                    "count=9,bytes=9"),
                     ERR_OK);
    assert_int_equal(fixture_create(fixture, "/zookeeper/quota/d/zookeeper_stats", NODE_PLAIN, ""),
                     ERR_OK);
    Wire__CreateOp *create =
        CREATE_OP(.at = AT("/e/n"), .kind = WIRE__KIND__KIND_FILE, .sequential = true);
    for (size_t i = 0; i <= MADE; i++) {
        wire__part__init(&parts[i]);
        parts[i].body_case = WIRE__PART__BODY_CREATE;
        parts[i].create = create;
        pointers[i] = &parts[i];
    }
    parts[MADE].body_case = WIRE__PART__BODY_RENAME;
    parts[MADE].rename =
        WIRE(RenameOp, rename_op, .from = AT("/d/f"), .to = AT("/e/g"), .whiteout = true);
    Wire__Op *op = REQUEST_MULTI(pointers, MADE + 1)->op;
    (void)mallopt(M_PERTURB, 0xa5); /* makes a read beyond the list's end noticeable */
    assert_int_equal(fixture_apply(fixture, op), ERR_OK);
    (void)mallopt(M_PERTURB, 0);
    assert_int_equal(fixture_attr(fixture, "/d/f").kind, NODE_CHAR_DEVICE);
    fixture_recount(fixture);
}

TEST_F(a_rename_whose_whiteout_has_no_room_does_not_happen)
{
    with_nodes(fixture);
    uint64_t count = 0;

    assert_int_equal(fixture_raise(fixture, FEATURE_POSIX), ERR_OK);
    Wire__QuotaOp *quota = QUOTA_OP(.set_nodes = true, .nodes_max = 1);
    assert_int_equal(fixture_quota(fixture, "/d", quota), ERR_OK);
    count = tree_node_count(fixture->tree);
    assert_int_equal(whiteout(fixture, "/d/f", "/d/g"), ERR_QUOTA);
    assert_int_equal(fixture->result.change_count, 0);
    assert_false(fixture->result.has_attr || fixture->result.has_parent_attr);
    assert_int_equal(tree_node_count(fixture->tree), count);
    fixture_expect_data(fixture, "/d/f", "f");
    fixture_recount(fixture);
}
