/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of which clients may receive an event. tests/clients/acl.bats has the same with real clients.
 */
#include "server/zk/zk_event_access.h"
#include "tests/lib/asserts.h"
#include "tests/lib/messages.h"
#include "tests/lib/tree_fixture.h"

static void make_dir(struct tree_fixture *fixture, const char *path, uint32_t mode)
{
    Wire__CreateOp *create = CREATE_OP(.kind = WIRE__KIND__KIND_DIR, .mode = mode);
    assert_ok(fixture_create_with(fixture, path, create));
}

/* True if an unauthenticated client may receive the event for `change`. Access is checked along the path that the node
 * had before the change. */
static bool is_notified(struct tree_fixture *fixture, const struct tree_change *change)
{
    struct zk_client zk = {.is_free_of_modes = false};
    size_t gone_at = 0;
    struct zk_event_node node = {.tree = fixture->tree,
                                 .result = &fixture->result,
                                 .gone_at = &gone_at,
                                 .attr = &change->attr,
                                 .top = change->ino,
                                 .dir = change->parent};

    zk_auth_begin(&zk, "127.0.0.1:1");
    bool may_see = zk_may_see_event(&node, &zk);
    buffer_done(&zk.ids);
    return may_see;
}

FIXTURE(struct tree_fixture, fixture_setup, fixture_teardown);

TEST_F(the_path_to_a_removed_node_is_checked)
{
    make_dir(fixture, "/open", 0755);
    make_dir(fixture, "/closed", 0700);
    make_dir(fixture, "/open/a", 0755);
    make_dir(fixture, "/closed/a", 0755);
    assert_ok(fixture_remove_any(fixture, "/open/a"));
    assert_true(is_notified(fixture, &fixture->result.changes[0]));
    assert_ok(fixture_remove_any(fixture, "/closed/a"));
    assert_false(is_notified(fixture, &fixture->result.changes[0]));
}

/* One transaction may do both renames. The event for the first rename is then sent when the old parent /a already lies
 * below the moved node, so the walk along the old path must not loop. */
TEST_F(a_directory_that_moved_below_its_former_child_ends_the_path)
{
    make_dir(fixture, "/a", 0755);
    make_dir(fixture, "/a/x", 0755);
    assert_ok(fixture_rename(fixture, "/a/x", "/x", FIXTURE_RENAME));
    struct tree_change moved = fixture->result.changes[0];
    assert_ok(fixture_rename(fixture, "/a", "/x/a", FIXTURE_RENAME));
    assert_true(is_notified(fixture, &moved));
}
