/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/listing: pages of a directory and the promises that come with them.
 */
#include "fs/mount/nodes/listing.h"

#include "tests/lib/mount_fixture.h"
#include "tests/lib/test.h"

#define ENTRIES 3u

static struct mount_fixture env;
static struct inode *root;

/* An answer with children 10, 11, 12 at the cookies 16, 17, 18. */
struct page {
    Wire__Answer answer;
    Wire__Entry entries[ENTRIES];
    Wire__Entry *list[ENTRIES];
    Wire__Attr attrs[ENTRIES];
    char names[ENTRIES][8];
};

static void page_init(struct page *page, uint64_t grant, bool end)
{
    wire__answer__init(&page->answer);
    for (size_t i = 0; i < ENTRIES; i++) {
        Wire__Entry *entry = &page->entries[i];
        wire__entry__init(entry);
        page->attrs[i] = fixture_attr(10 + i, WIRE__KIND__KIND_FILE, 5);
        (void)snprintf(page->names[i], sizeof page->names[i], "n%zu", i);
        entry->name = wire_bytes(page->names[i], strlen(page->names[i]));
        entry->cookie = 16 + i;
        entry->attr = &page->attrs[i];
        page->list[i] = entry;
    }
    page->answer.entries = page->list;
    page->answer.n_entries = ENTRIES;
    page->answer.grant = grant;
    page->answer.end = end;
}

static void keep(uint64_t from, uint64_t grant, bool end)
{
    struct page page;
    page_init(&page, grant, end);
    assert_int_equal(listing_keep(&env.mount, root, from, &page.answer), ERR_OK);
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

static int setup(void **state)
{
    (void)state;
    mount_fixture_open(&env);
    root = fixture_held(&env, 1, WIRE__KIND__KIND_DIR, 1);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    mount_fixture_close(&env);
    return 0;
}

FIXTURE(void, setup, teardown);

TEST_F(a_page_is_found_at_its_beginning_and_after_each_entry)
{
    size_t index = 99;
    keep(0, 7, false);
    assert_true(listing_find(root->listing, 0, &index));
    assert_int_equal(index, 0);
    assert_true(listing_find(root->listing, 16, &index));
    assert_int_equal(index, 1);
    assert_true(listing_find(root->listing, 17, &index));
    assert_int_equal(index, 2);
    assert_false(listing_find(root->listing, 5, &index));
    assert_false(listing_find(root->listing, 99, &index));
}

TEST_F(the_listing_continues_after_the_last_entry_unless_it_was_the_end)
{
    size_t index = 99;
    keep(0, 7, false);
    assert_false(listing_find(root->listing, 18, &index));
    keep(0, 7, true);
    assert_true(listing_find(root->listing, 18, &index));
    assert_int_equal(index, ENTRIES);
}

TEST_F(each_reader_has_its_own_end_position)
{
    size_t index = 99;
    keep(0, 7, true);
    assert_int_equal(listing_cookie(root, 0), 16);
    uint64_t first = listing_cookie(root, ENTRIES - 1);
    uint64_t second = listing_cookie(root, ENTRIES - 1);
    assert_int_not_equal(first, second);
    assert_true(listing_find(root->listing, first, &index));
    assert_int_equal(index, ENTRIES);
    assert_true(listing_find(root->listing, second, &index));
    assert_int_equal(index, ENTRIES);
}

TEST_F(an_empty_directory_is_a_page_too)
{
    size_t index = 99;
    Wire__Answer *answer = WIRE(Answer, answer, .end = true);
    assert_int_equal(listing_keep(&env.mount, root, 0, answer), ERR_OK);
    assert_true(listing_find(root->listing, 0, &index));
    assert_int_equal(index, 0);
}

TEST_F(a_dropped_page_gives_back_promises_that_nobody_else_needs)
{
    (void)fixture_held(&env, 11, WIRE__KIND__KIND_FILE, 5);
    keep(0, 7, true);
    listing_drop(&env.mount, root);
    assert_null(root->listing);
    assert_true(was_forgotten(10, 7));
    assert_false(was_forgotten(11, 7)); /* The kernel still references this inode. */
    assert_true(was_forgotten(12, 7));
    listing_drop(&env.mount, root);
    assert_int_equal(env.forgotten_count, 2);
}

TEST_F(a_page_without_a_promise_gives_none_back)
{
    keep(0, 0, true);
    listing_drop(&env.mount, root);
    assert_int_equal(env.forgotten_count, 0);
}

TEST_F(the_next_page_takes_the_place_of_the_one_before)
{
    size_t index = 99;
    keep(0, 7, false);
    keep(18, 8, true);
    assert_true(was_forgotten(10, 7));
    assert_int_equal(root->listing->from, 18);
    assert_false(listing_find(root->listing, 0, &index));
}

TEST_F(a_child_that_returns_its_promise_drops_the_page)
{
    const struct inode *child = fixture_held(&env, 11, WIRE__KIND__KIND_FILE, 5);
    keep(0, 7, true);
    inode_forget(&env.mount, inode_nodeid(&env.mount, child->ino, FACE_FILE), 1);
    /* Otherwise the child would be shown again, and its changes would not be reported. */
    assert_null(root->listing);
    assert_true(was_forgotten(11, 7));
}

TEST_F(another_node_of_the_directory_leaves_the_page_alone)
{
    const struct inode *child = fixture_held(&env, 50, WIRE__KIND__KIND_FILE, 5);
    keep(0, 7, true);
    inode_forget(&env.mount, inode_nodeid(&env.mount, child->ino, FACE_FILE), 1);
    assert_non_null(root->listing);
}

TEST_F(an_entry_brings_a_known_node_up_to_date)
{
    const struct inode *child = fixture_held(&env, 11, WIRE__KIND__KIND_FILE, 3);
    const struct inode *newer = fixture_held(&env, 12, WIRE__KIND__KIND_FILE, 9);
    keep(0, 7, true);
    assert_int_equal(child->attr.azxid, 5);
    assert_int_equal(newer->attr.azxid, 9);
}

TEST_F(an_entry_without_attributes_or_name_is_refused)
{
    struct page page;
    page_init(&page, 7, true);
    page.entries[1].attr = NULL;
    assert_int_equal(listing_keep(&env.mount, root, 0, &page.answer), ERR_MALFORMED);
    page_init(&page, 7, true);
    page.entries[1].name.len = 0;
    assert_int_equal(listing_keep(&env.mount, root, 0, &page.answer), ERR_MALFORMED);
    assert_null(root->listing);
}
