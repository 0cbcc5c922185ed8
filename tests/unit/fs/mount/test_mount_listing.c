/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/nodes/listing: pages of a directory and the promises that come with them.
 */
#include "fs/mount/nodes/listing.h"

#include <stdlib.h>

#include "tests/lib/mount_fixture.h"
#include "tests/lib/rounds.h"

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
    uint64_t first = listing_offset(root, ENTRIES - 1);
    uint64_t second = listing_offset(root, ENTRIES - 1);
    assert_int_not_equal(first, second);
    assert_int_equal(find(listing_cookie(first)), ENTRIES);
    assert_int_equal(find(listing_cookie(second)), ENTRIES);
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

/* ---- offsets, against a model of the replica and the kernel ---- */

#define NAMES     40u
#define PAGE_MAX  6u
#define FIRST_INO 100u

static struct model {
    unsigned seed;
    uint64_t cookies[NAMES]; /* ascending */
    bool is_removed[NAMES];
} model;

static unsigned below(unsigned limit)
{
    return (unsigned)rand_r(&model.seed) % limit;
}

/* Most neighbours have the same or the next upper half. The cookies lie at either end of their range, or between. */
static void choose_cookies(void)
{
    static const uint64_t starts[] = {1, 1000, INT32_MAX - NAMES};
    uint64_t half = starts[below(3)];
    for (unsigned i = 0; i < NAMES; i++) {
        half += below(2);
        model.cookies[i] = half << 32 | (i * (UINT32_MAX / NAMES) + below(2));
        model.is_removed[i] = false;
    }
}

static void fetch_page(uint64_t from)
{
    Wire__Attr attrs[PAGE_MAX];
    Wire__Entry entries[PAGE_MAX];
    Wire__Entry *list[PAGE_MAX];
    Wire__Answer *page = WIRE(Answer, answer, .entries = list, .end = true);
    size_t count_max = 1 + below(PAGE_MAX);
    for (unsigned i = 0; i < NAMES && page->end; i++) {
        size_t at = page->n_entries;
        if (model.is_removed[i] || model.cookies[i] <= from) {
            continue;
        }
        page->end = at < count_max;
        if (page->end) {
            attrs[at] = *ATTR(FILE, FIRST_INO + i, 5, );
            entries[at] = *WIRE(Entry, entry, .name = wire_text("n"), .cookie = model.cookies[i],
                                .attr = &attrs[at]);
            list[page->n_entries++] = &entries[at];
        }
    }
    assert_int_equal(listing_keep(mount, root, from, page), ERR_OK);
}

/* Returns the number of the name after *offset, and advances the offset. Returns NAMES at the end. */
static unsigned read_next(uint64_t *offset)
{
    uint64_t cookie = listing_cookie(*offset);
    size_t index = 0;
    if (root->listing.page == NULL || !listing_find(root->listing.page, cookie, &index)) {
        fetch_page(cookie);
        assert_true(listing_find(root->listing.page, cookie, &index));
    }
    const struct listing *page = root->listing.page;
    if (index == listing_usable(page)) {
        return NAMES;
    }
    *offset = listing_offset(root, index);
    assert_in_range(*offset, 16, INT64_MAX);
    return (unsigned)(page->entries[index].attr.ino - FIRST_INO);
}

TEST_F(each_offset_leads_to_the_next_name_despite_collisions_seeks_and_removals)
{
    for (unsigned seed = 1; seed <= test_rounds(600); seed++) {
        struct position {
            uint64_t offset;
            unsigned next; /* the number of the first name that has not been listed */
        } told[NAMES + 1] = {{0}};
        size_t count = 0;
        model.seed = seed;
        choose_cookies();
        listing_drop(mount, root);
        for (unsigned step = 0; step < 4 * NAMES; step++) {
            struct position at = told[count];
            while (at.next < NAMES && model.is_removed[at.next]) {
                at.next++;
            }
            if (read_next(&at.offset) != at.next) {
                fail_msg("seed %u: a name is skipped or repeated at step %u", seed, step);
            }
            if (at.next < NAMES) {
                /* A process of 0.9.0 has given whole cookies. */
                at.offset = below(8) == 0 ? model.cookies[at.next] : at.offset;
                at.next++;
                told[++count] = at;
            }
            if (below(12) == 0) {
                count = below((unsigned)count + 1);
            }
            if (below(12) == 0) {
                model.is_removed[below(NAMES)] = true;
                listing_drop(mount, root);
            }
        }
    }
}
