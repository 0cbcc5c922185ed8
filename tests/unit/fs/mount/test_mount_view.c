/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/past/view_node.c: how long the nodes of the past stay in their table.
 */
#include "fs/mount/past/view_node.h"

#include "tests/lib/mount_fixture.h"

/* The table cannot hold this many nodes with the longest path. */
#define TOO_MANY (VIEW_NODES_BYTES_MAX / PATH_BYTES_MAX)

FIXTURE(void, mount_setup_empty, mount_teardown);

/* Returns the nodeid, or 0 if the lookup is refused. */
static uint64_t look_up(uint64_t parent, uint64_t ino)
{
    static char long_path[PATH_BYTES_MAX];
    memset(long_path, 'p', sizeof long_path - 1);
    const struct view_key key = {.parent = parent, .zxid = 7, .ino = ino, .kind = VIEW_PAST};
    struct view_node *view_dir = view_node_get(mount, parent);
    if (view_dir != NULL) {
        view_node_ref(mount, view_dir);
    }
    const struct view_node *node = view_node_look_up(mount, &key, "name", long_path);
    view_node_unref(mount, view_dir);
    return node != NULL ? node->nodeid : 0;
}

static bool is_known(uint64_t nodeid)
{
    return view_node_get(mount, nodeid) != NULL;
}

TEST_F(a_node_goes_with_its_last_lookup_and_its_nodeid_is_not_used_again)
{
    uint64_t nodeid = look_up(1, 2);
    assert_true(view_has(nodeid));
    assert_int_equal(look_up(1, 2), nodeid);
    view_node_forget(mount, nodeid, 1);
    assert_true(is_known(nodeid));
    view_node_forget(mount, nodeid, 1);
    assert_false(is_known(nodeid));
    view_node_forget(mount, nodeid, 1);
    assert_int_not_equal(look_up(1, 2), nodeid);
}

TEST_F(a_forgotten_directory_goes_with_its_last_child)
{
    uint64_t top = look_up(1, 2);
    uint64_t view_dir = look_up(top, 3);
    uint64_t child = look_up(view_dir, 4);
    view_node_forget(mount, view_dir, 1);
    assert_true(is_known(view_dir));
    view_node_forget(mount, child, 1);
    assert_false(is_known(view_dir));
    assert_true(is_known(top));
}

TEST_F(a_full_table_keeps_open_files_their_ancestors_and_recent_nodes)
{
    uint64_t view_dir = look_up(1, 2);
    uint64_t open = look_up(view_dir, 3);
    uint64_t idle = look_up(view_dir, 4);
    uint64_t busy = look_up(view_dir, 5);
    view_node_ref(mount, view_node_get(mount, open));
    for (uint64_t i = 0; i < TOO_MANY; i++) {
        assert_int_not_equal(look_up(1, 100 + i), 0);
        assert_int_equal(look_up(view_dir, 5), busy);
    }
    assert_false(is_known(idle));
    assert_true(is_known(open));
    assert_true(is_known(view_dir));
}

TEST_F(a_table_full_of_open_files_refuses_until_one_is_closed)
{
    struct view_node *last = NULL;
    uint64_t count = 0;
    for (uint64_t nodeid = 0; count < TOO_MANY && (nodeid = look_up(1, count)) != 0; count++) {
        last = view_node_get(mount, nodeid);
        view_node_ref(mount, last);
    }
    assert_in_range(count, TOO_MANY / 2, TOO_MANY - 1);
    view_node_unref(mount, last);
    assert_int_not_equal(look_up(1, count), 0);
}
