/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/nodes/listing: pages of a directory and the promises that come with them.
 */
#include "fs/mount/nodes/listing.h"

#include "tests/lib/mount_fixture.h"

#define ENTRIES   3u
#define NOT_FOUND SIZE_MAX

/* Caches a page of the root with the children 10, 11, 12 at the cookies 16, 17, 18. */
static void keep(uint64_t from, uint64_t grant, bool end)
{
    assert_int_equal(listing_keep(mount, root, from, fixture_page(ENTRIES, grant, end)), ERR_OK);
}

/* Returns the index of the entry that follows the cookie. */
static size_t find(uint64_t cookie)
{
    size_t index = 99;
    return listing_find(root->listing.page, cookie, &index) ? index : NOT_FOUND;
}

static bool was_forgotten(uint64_t ino, uint64_t grant)
{
    for (size_t i = 0; i < env.forgotten_count; i++) {
        if (env.forgotten[i].ino == ino && env.forgotten[i].zxid == grant) {
            return true;
        }
    }
    return false;
}

FIXTURE(void, mount_setup_tree, mount_teardown);

TEST_F(a_page_is_found_at_its_beginning_and_after_each_entry)
{
    keep(0, 7, false);
    assert_int_equal(find(0), 0);
    assert_int_equal(find(16), 1);
    assert_int_equal(find(17), 2);
    assert_int_equal(find(5), NOT_FOUND);
    assert_int_equal(find(99), NOT_FOUND);
}

TEST_F(the_listing_continues_after_the_last_entry_unless_it_was_the_end)
{
    keep(0, 7, false);
    assert_int_equal(find(18), NOT_FOUND);
    keep(0, 7, true);
    assert_int_equal(find(18), ENTRIES);
}

TEST_F(each_reader_has_its_own_end_position)
{
    keep(0, 7, true);
    assert_int_equal(listing_cookie(root, 0), 16);
    uint64_t first = listing_cookie(root, ENTRIES - 1);
    uint64_t second = listing_cookie(root, ENTRIES - 1);
    assert_int_not_equal(first, second);
    assert_int_equal(find(first), ENTRIES);
    assert_int_equal(find(second), ENTRIES);
}

TEST_F(an_empty_directory_is_a_page_too)
{
    assert_int_equal(listing_keep(mount, root, 0, fixture_page(0, 0, true)), ERR_OK);
    assert_int_equal(find(0), 0);
}

TEST_F(a_dropped_page_returns_the_promises_that_no_inode_needs)
{
    (void)fixture_file(11, 5);
    keep(0, 7, true);
    listing_drop(mount, root);
    assert_null(root->listing.page);
    assert_true(was_forgotten(10, 7));
    assert_false(was_forgotten(11, 7)); /* The kernel still references this inode. */
    assert_true(was_forgotten(12, 7));
    listing_drop(mount, root);
    assert_int_equal(env.forgotten_count, 2);
}

TEST_F(a_page_without_a_promise_returns_none)
{
    keep(0, 0, true);
    listing_drop(mount, root);
    assert_int_equal(env.forgotten_count, 0);
}

TEST_F(the_next_page_takes_the_place_of_the_one_before)
{
    keep(0, 7, false);
    keep(18, 8, true);
    assert_true(was_forgotten(10, 7));
    assert_int_equal(root->listing.page->from, 18);
    assert_int_equal(find(0), NOT_FOUND);
}

TEST_F(a_child_that_returns_its_promise_drops_the_page)
{
    const struct inode *child = fixture_file(11, 5);
    keep(0, 7, true);
    inode_forget(mount, inode_nodeid(mount, child->ino, FACE_FILE), 1);
    /* The page must be dropped. Otherwise it would show the child again, although the replica no longer reports the
     * child's changes. */
    assert_null(root->listing.page);
    assert_true(was_forgotten(11, 7));
}

TEST_F(another_node_of_the_directory_leaves_the_page_alone)
{
    const struct inode *child = fixture_file(50, 5);
    keep(0, 7, true);
    inode_forget(mount, inode_nodeid(mount, child->ino, FACE_FILE), 1);
    assert_non_null(root->listing.page);
}

TEST_F(an_entry_brings_a_known_node_up_to_date)
{
    const struct inode *child = fixture_file(11, 3);
    const struct inode *newer = fixture_file(12, 9);
    keep(0, 7, true);
    assert_int_equal(child->attr.azxid, 5);
    assert_int_equal(newer->attr.azxid, 9);
}

TEST_F(an_entry_without_attributes_or_name_is_refused)
{
    Wire__Answer *page = fixture_page(ENTRIES, 7, true);
    page->entries[1]->attr = NULL;
    assert_int_equal(listing_keep(mount, root, 0, page), ERR_MALFORMED);
    page = fixture_page(ENTRIES, 7, true);
    page->entries[1]->name.len = 0;
    assert_int_equal(listing_keep(mount, root, 0, page), ERR_MALFORMED);
    assert_null(root->listing.page);
}
