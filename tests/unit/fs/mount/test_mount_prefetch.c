/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/nodes/prefetch: the limits of reading ahead, and changes that arrive between its answers.
 * tests/mount/read_ahead.bats counts the round trips.
 */
#include "fs/mount/nodes/prefetch_internal.h"

#include "fs/mount/base/timer.h"
#include "fs/mount/changes/changes.h"
#include "fs/mount/nodes/listing.h"
#include "fs/mount/nodes/names.h"
#include "fs/mount/nodes/refill.h"
#include "tests/lib/mount_fixture.h"

#define CHILDREN_MAX 280u
#define FIRST_INO    100u
#define GRANT        7u

FIXTURE(void, mount_setup_tree, mount_teardown);

/* Lets the mount send its requests, and returns their number. */
static size_t run(void)
{
    size_t before = env.call_count;
    (void)uv_run(&env.loop, UV_RUN_NOWAIT);
    return env.call_count - before;
}

/* Answers the oldest request for a page of `dir` with the children "FIRST" to "FIRST + count - 1", all like `model`. */
static void answer_page(size_t first, size_t count, const Wire__Attr *model)
{
    static struct {
        Wire__Entry entry;
        Wire__Attr attr;
        char name[24];
    } rows[CHILDREN_MAX];
    Wire__Entry *entries[CHILDREN_MAX];
    for (size_t i = 0; i < count; i++) {
        (void)snprintf(rows[i].name, sizeof rows[i].name, "%zu", first + i);
        rows[i].attr = *model;
        rows[i].attr.ino = FIRST_INO + first + i;
        rows[i].attr.parent = DIR_INO;
        rows[i].entry = *WIRE(Entry, entry, .name = wire_text(rows[i].name),
                              .cookie = 16 + first + i, .attr = &rows[i].attr);
        entries[i] = &rows[i].entry;
    }
    Wire__Attr attr = dir->attr;
    answer_ok("children", .attr = &attr, .grant = GRANT, .entries = entries, .n_entries = count,
              .end = first + count == attr.children);
}

/* Lets lookups miss in `dir` until its listing is requested. Returns the number of misses. */
static size_t miss_until_listed(uint64_t children, bool has_changed)
{
    size_t misses = 0;
    dir->attr.children = children;
    do {
        prefetch_note_miss(mount, dir, NULL, has_changed);
        dir->ahead.prefetch->missed_ms = uv_now(&env.loop);
        misses++;
    } while (!dir->ahead.prefetch->wants_listing);
    assert_int_equal(run(), 1);
    return misses;
}

static void list_dir(size_t count, const Wire__Attr *model)
{
    (void)miss_until_listed(count, false /* has_changed */);
    answer_page(0, count, model);
    assert_int_equal(run(), 0);
}

static struct inode *child(size_t index)
{
    return inode_find(mount, FIRST_INO + index);
}

static void open_child(size_t index)
{
    prefetch_note_open(mount, child(index), NULL, true /* reads */);
}

/* Answers the oldest read, which must be for this child. */
static void answer_data(size_t index)
{
    static const uint8_t data[PREFETCH_FILE_BYTES_MAX];
    Wire__Attr attr = child(index)->attr;
    answer_ok("read", .attr = &attr, .grant = GRANT, .data = wire_bytes(data, attr.data_bytes));
}

static void fail_calls(void)
{
    for (size_t i = 0; i < env.call_count; i++) {
        if (!env.call[i].is_answered) {
            fixture_answer(&env.call[i], ERR_CLOSED, NULL);
        }
    }
}

/* Returns the cached ino of a name in `dir`, or 0 if the replica must be asked. */
static uint64_t known(const char *name)
{
    uint64_t ino = 0;
    return names_find(mount, dir, name, strlen(name), &ino) ? ino : 0;
}

/* Another host creates a name in `dir`. */
static void create_elsewhere(const char *name)
{
    Wire__Attr attr = dir->attr;
    attr.children++;
    attr.pzxid = ++attr.azxid;
    changes_event(mount, EVENT(CREATED, .parent = DIR_INO, .name = wire_text(name), .ino = 50,
                               .parent_attr = &attr));
}

TEST_F(the_first_miss_lists_a_small_directory)
{
    list_dir(3, ATTR(FILE, 0, 2, .data_bytes = 10));
    expect_events("children");
    assert_int_equal(known("2"), FIRST_INO + 2);
    assert_int_equal(known("missing"), 0); /* No program has asked for the listing. */
    assert_int_equal(dir->listing.page->count, 3);
}

TEST_F(a_large_directory_needs_more_misses)
{
    assert_int_equal(miss_until_listed(12800, false /* has_changed */), 100);
    fail_calls();
}

TEST_F(a_replaced_file_does_not_make_a_host_list_its_directory)
{
    assert_int_equal(miss_until_listed(3, true /* has_changed */), 32);
    fail_calls();
}

TEST_F(missing_names_are_known_only_after_the_last_page)
{
    dir->names.was_listed = true;
    (void)miss_until_listed(4, false /* has_changed */);
    answer_page(0, 2, ATTR(FILE, 0, 2, ));
    assert_int_equal(known("3"), 0);
    assert_int_equal(run(), 1);
    answer_page(2, 2, ATTR(FILE, 0, 2, ));
    assert_int_equal(known("3"), FIRST_INO + 3);
    assert_int_equal(known("missing"), NAMES_NO_NODE);
}

TEST_F(a_name_that_is_made_between_two_pages_is_not_taken_for_missing)
{
    dir->names.was_listed = true;
    (void)miss_until_listed(4, false /* has_changed */);
    answer_page(0, 2, ATTR(FILE, 0, 2, ));
    assert_int_equal(run(), 1);
    create_elsewhere("early");
    dir->attr.children--; /* Another name was removed, so the count proves nothing. */
    answer_page(2, 2, ATTR(FILE, 0, 2, ));
    assert_int_equal(known("early"), 0);
}

TEST_F(a_name_that_is_made_after_the_listing_is_looked_up)
{
    dir->names.was_listed = true;
    list_dir(3, ATTR(FILE, 0, 2, ));
    create_elsewhere("late");
    assert_int_equal(known("late"), 0);
    assert_int_equal(known("missing"), NAMES_NO_NODE);
    assert_null(dir->listing.page);
}

TEST_F(a_page_that_comes_too_late_is_dropped_with_its_promises)
{
    (void)miss_until_listed(3, false /* has_changed */);
    changes_detached(mount);
    answer_page(0, 3, ATTR(FILE, 0, 2, ));
    assert_null(child(0));
    assert_int_equal(known("0"), 0);
    assert_int_equal(env.forgotten_count, 3);
}

TEST_F(a_failed_listing_is_not_repeated)
{
    (void)miss_until_listed(3, false /* has_changed */);
    answer_error("children", ERR_ACCESS);
    prefetch_note_miss(mount, dir, NULL, false /* has_changed */);
    assert_int_equal(run(), 0);
    assert_int_equal(known("missing"), 0);
}

TEST_F(only_a_second_file_brings_the_others)
{
    list_dir(3, ATTR(FILE, 0, 2, .data_bytes = 10));
    child(2)->attr.data_bytes = PREFETCH_FILE_BYTES_MAX + 1;
    for (unsigned i = 0; i < 20; i++) {
        open_child(0);
    }
    assert_int_equal(run(), 0);
    open_child(1);
    (void)run();
    expect_events("children; read ino=100; read ino=101");
    fail_calls();
}

TEST_F(unused_nodes_and_data_are_dropped_after_a_while)
{
    list_dir(3, ATTR(FILE, 0, 2, .data_bytes = 10));
    open_child(0);
    open_child(1);
    assert_int_equal(run(), 3);
    for (size_t i = 0; i < 3; i++) {
        answer_data(i);
    }
    open_child(0);
    inode_add_lookup(child(0), FIRST_INO << 1);
    inode_add_lookup(child(1), (FIRST_INO + 1) << 1);
    for (struct prefetch *at = mount->prefetches->all; at != NULL; at = at->next) {
        at->until_ms = 0;
    }
    RUN_UNTIL(dir->ahead.prefetch == NULL);
    assert_non_null(content_current(child(0)));
    assert_null(content_current(child(1)));
    assert_null(child(2));
    assert_int_equal(mount->prefetches->unread_bytes, 0);
}

TEST_F(data_that_changes_after_it_was_read_ahead_is_neither_shown_nor_followed)
{
    list_dir(2, ATTR(FILE, 0, 2, .data_bytes = 10));
    open_child(0);
    open_child(1);
    assert_int_equal(run(), 2);
    answer_data(0);
    answer_data(1);
    changes_event(mount,
                  EVENT(DATA, .parent = DIR_INO, .name = wire_text("1"), .ino = FIRST_INO + 1,
                        .attr = ATTR(FILE, FIRST_INO + 1, 9, .data_bytes = 5000)));
    assert_null(content_current(child(1)));
    assert_null(mount->refills->table);
}

TEST_F(unread_data_takes_a_part_of_the_cache_and_each_read_makes_room)
{
    env.options.cache_bytes = 32000;
    list_dir(10, ATTR(FILE, 0, 2, .data_bytes = 1000));
    open_child(8);
    open_child(9);
    assert_int_equal(run(), 3);
    answer_data(0);
    assert_int_equal(run(), 0);
    open_child(0);
    assert_int_equal(run(), 1);
    fail_calls();
}

TEST_F(the_calls_in_flight_are_limited)
{
    list_dir(CHILDREN_MAX, ATTR(FILE, 0, 2, .data_bytes = 1));
    open_child(0);
    open_child(1);
    assert_int_equal(run(), PREFETCH_CALLS_MAX);
    answer_data(0);
    assert_int_equal(run(), 1);
    fail_calls();
    mount->client = NULL; /* The fixture cannot record so many Forgets. */
}

TEST_F(more_data_is_in_flight_only_if_the_answers_are_prompt)
{
    list_dir(CHILDREN_MAX, ATTR(FILE, 0, 2, .data_bytes = PREFETCH_FILE_BYTES_MAX));
    open_child(0);
    open_child(1);
    size_t answered = 0;
    size_t sent = run();
    for (unsigned round = 0; round < 3; round++) {
        assert_in_range(sent - answered, 15, 18);
        timer_start(
            mount, &mount->prefetches->run_timer, 0,
            mount->prefetches->run_timer.fired); /* It must not be dated by the wrong time. */
        env.loop.time += 1000;
        while (answered < sent) {
            answer_data(answered++);
        }
        sent += run();
    }
    while (sent - answered < 30) {
        answer_data(answered++);
        sent += run();
    }
    fail_calls();
    mount->client = NULL; /* The fixture cannot record so many Forgets. */
}

TEST_F(a_second_subdirectory_brings_the_tree_up_to_the_limit_of_nodes)
{
    list_dir(10, ATTR(DIR, 0, 2, .children = PREFETCH_NODES_MAX / 4 - 10));
    child(2)->attr.lifetime = WIRE__LIFETIME__LIFETIME_SESSION;
    prefetch_note_listing(mount, child(0), NULL);
    assert_int_equal(run(), 0);
    prefetch_note_listing(mount, child(1), NULL);
    assert_true(run() > 0);
    assert_null(child(2)->ahead.prefetch);
    assert_true(child(5)->ahead.prefetch->wants_listing &&
                !child(6)->ahead.prefetch->wants_listing);
    prefetch_note_listing(mount, child(3), NULL);
    (void)run();
    assert_true(child(6)->ahead.prefetch->wants_listing &&
                !child(7)->ahead.prefetch->wants_listing);
    fail_calls();
}

TEST_F(requests_carry_the_identity_of_the_program)
{
    struct caller *caller = caller_new(1000, 1000, 0);
    mount->names_callers = true;
    dir->attr.children = 3;
    dir->attr.mode = 0750;
    prefetch_note_miss(mount, dir, caller, false /* has_changed */);
    assert_int_equal(run(), 0);
    dir->attr.gid = 1000;
    prefetch_note_miss(mount, dir, caller, false /* has_changed */);
    (void)run();
    answer_page(0, 3, ATTR(FILE, 0, 2, .data_bytes = 10));
    child(2)->attr.mode = 0600;
    prefetch_note_open(mount, child(0), caller, true /* reads */);
    prefetch_note_open(mount, child(1), caller, true /* reads */);
    (void)run();
    expect_events("children uid=1000; read ino=100 uid=1000; read ino=101 uid=1000");
    fail_calls();
    caller_unref(caller);
}

TEST_F(a_linearizable_mount_does_not_read_ahead)
{
    env.options.linearizable = true;
    prefetch_note_miss(mount, dir, NULL, false /* has_changed */);
    assert_int_equal(run(), 0);
}
