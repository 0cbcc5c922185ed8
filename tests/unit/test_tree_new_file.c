/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the tree: a new file is unfinished until its first content, and remembers which of its rights were set.
 */
#include "common/version.h"
#include "tests/lib/test.h"
#include "tests/lib/tree_fixture.h"

static enum err make(struct tree_fixture *fixture, const char *path, Wire__Kind kind)
{
    assert_int_equal(fixture_raise(fixture, FEATURE_NEW_FILES), ERR_OK);
    return fixture_create_with(
        fixture, path, WIRE(CreateOp, create_op, .kind = kind, .mode = 0600, .unfinished = true));
}

/* Applies the rights that the file's creator has set, which arrive with the content. */
static void set_late(struct tree_fixture *fixture, bool none_set)
{
    Wire__Rights *known = WIRE(Rights, rights, .mode = 0600, .none_set = none_set);
    assert_int_equal(fixture_setattr(fixture, "/f",
                                     WIRE(SetattrOp, setattr_op, .set_mode = true, .mode = 0644,
                                          .set_gid = true, .gid = 7, .yields = known)),
                     ERR_OK);
}

static void make_private_again(struct tree_fixture *fixture)
{
    fixture_become_trusted(fixture);
    assert_int_equal(make(fixture, "/f", WIRE__KIND__KIND_FILE), ERR_OK);
    assert_int_equal(
        fixture_setattr(fixture, "/f", WIRE(SetattrOp, setattr_op, .set_mode = true, .mode = 0600)),
        ERR_OK);
}

FIXTURE(struct tree_fixture, fixture_setup, fixture_teardown);

TEST_F(the_first_content_finishes_a_file)
{
    make_private_again(fixture);
    fixture_reopen(fixture);
    assert_true(fixture_attr(fixture, "/f").unfinished);
    assert_int_equal(fixture_attr(fixture, "/f").children, 0);
    assert_int_equal(fixture_write(fixture, "/f", "text"), ERR_OK);
    assert_false(fixture_attr(fixture, "/f").unfinished);
    assert_int_equal(fixture_attr(fixture, "/f").rights_set, 0);
}

TEST_F(finishing_changes_no_version_and_no_time)
{
    assert_int_equal(make(fixture, "/f", WIRE__KIND__KIND_FILE), ERR_OK);
    const struct node_attr made = fixture_attr(fixture, "/f");
    assert_int_equal(fixture_setattr(fixture, "/f", WIRE(SetattrOp, setattr_op, .finishes = true)),
                     ERR_OK);
    assert_true(fixture->result.changes[0].only_finished);
    const struct node_attr finished = fixture_attr(fixture, "/f");
    assert_false(finished.unfinished);
    assert_int_equal(finished.version + finished.aversion, 0);
    assert_int_equal(finished.ctime_ns, made.ctime_ns);
}

TEST_F(only_an_empty_file_can_be_unfinished)
{
    assert_int_equal(make(fixture, "/d", WIRE__KIND__KIND_DIR), ERR_MALFORMED);
}

TEST_F(a_stranger_cannot_finish_a_file)
{
    make_private_again(fixture);
    fixture_become(fixture, 1000, 1000);
    assert_int_equal(fixture_setattr(fixture, "/f", WIRE(SetattrOp, setattr_op, .finishes = true)),
                     ERR_ACCESS);
}

TEST_F(a_mode_that_was_set_to_the_same_value_is_newer)
{
    make_private_again(fixture);
    set_late(fixture, true /* none_set */);
    assert_int_equal(fixture_attr(fixture, "/f").mode, 0600);
    assert_int_equal(fixture_attr(fixture, "/f").gid, 7);
}

/* An older mount may have set the mode itself. */
TEST_F(an_older_mount_has_its_rights_compared_by_value)
{
    make_private_again(fixture);
    set_late(fixture, false /* none_set */);
    assert_int_equal(fixture_attr(fixture, "/f").mode, 0644);
}
