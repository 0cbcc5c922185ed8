/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of which removed nodes the replica keeps, and for how long. After each test the fixture counts the rows: a
 * node that is no longer kept has none left.
 */
#include "server/native/removed_nodes.h"

#include "common/version.h"
#include "tests/lib/messages.h"
#include "tests/lib/test.h"
#include "tests/lib/tree_fixture.h"

static struct watches *watches;
static struct watcher watcher;
static struct removed_nodes *removed;

static int setup(void **state)
{
    (void)fixture_setup(state);
    const struct tree_fixture *fixture = *state;
    watches = watches_new();
    watcher = (struct watcher){0};
    removed = removed_nodes_new(fixture->tree, watches);
    assert_non_null(watches);
    assert_non_null(removed);
    return 0;
}

static int teardown(void **state)
{
    removed_nodes_expire(removed, UINT64_MAX - REMOVED_NODES_KEEP_MS);
    watch_drop(watches, &watcher);
    removed_nodes_free(removed);
    watches_free(watches);
    return fixture_teardown(state);
}

FIXTURE(struct tree_fixture, setup, teardown);

/* Creates a file that a mount has cached. Returns its ino. */
static uint64_t make(struct tree_fixture *fixture, const char *path, const char *data)
{
    uint64_t revoked = 0;
    assert_int_equal(fixture_create(fixture, path, NODE_FILE, data), ERR_OK);
    uint64_t ino = fixture_attr(fixture, path).ino;
    assert_int_equal(watch_grant(watches, &watcher, ino, 1, &revoked), ERR_OK);
    return ino;
}

static void expect(uint64_t ino, const char *data)
{
    const struct node_attr *attr = removed_nodes_find(removed, ino);
    struct buffer found = {0};
    assert_non_null(attr);
    assert_int_equal(attr->ino, ino);
    assert_int_equal(attr->data_bytes, strlen(data));
    assert_int_equal(removed_nodes_read(removed, ino, 0, strlen(data), &found), ERR_OK);
    assert_int_equal(found.len, strlen(data));
    assert_true(found.len == 0 || memcmp(found.data, data, found.len) == 0);
    buffer_done(&found);
}

static void expect_removed(struct tree_fixture *fixture, uint64_t ino, const char *path,
                           const char *data)
{
    assert_int_equal(fixture_remove(fixture, path, WIRE__REMOVE_WHAT__REMOVE_ANY), ERR_OK);
    expect(ino, data);
}

TEST_F(removed_and_replaced_files_are_kept_for_a_while)
{
    uint64_t first = make(fixture, "/a", "first");
    uint64_t second = make(fixture, "/b", "");
    removed_nodes_expire(removed, 1000);
    assert_null(removed_nodes_find(removed, first));
    assert_int_equal(fixture_create(fixture, "/c", NODE_FILE, "new"), ERR_OK);
    assert_int_equal(fixture_rename(fixture, "/c", "/a", FIXTURE_RENAME), ERR_OK);
    removed_nodes_expire(removed, 2000);
    assert_int_equal(fixture_remove(fixture, "/b", WIRE__REMOVE_WHAT__REMOVE_ANY), ERR_OK);
    expect(first, "first");
    expect(second, "");
    removed_nodes_expire(removed, 1000 + REMOVED_NODES_KEEP_MS);
    assert_null(removed_nodes_find(removed, first));
    expect(second, "");
    removed_nodes_expire(removed, 2000 + REMOVED_NODES_KEEP_MS);
    assert_null(removed_nodes_find(removed, second));
}

TEST_F(a_file_that_no_mount_knows_is_not_kept)
{
    uint64_t ino = make(fixture, "/a", "data");
    watch_forget(watches, &watcher, ino, 1);
    assert_int_equal(fixture_remove(fixture, "/a", WIRE__REMOVE_WHAT__REMOVE_ANY), ERR_OK);
    assert_null(removed_nodes_find(removed, ino));
}

TEST_F(the_oldest_files_are_dropped_when_there_is_no_room)
{
    static char data[FILE_BYTES_MAX];
    uint64_t first = 0;
    uint64_t last = 0;
    memset(data, 'x', sizeof data - 1);
    for (unsigned i = 0; i <= REMOVED_NODES_BYTES_MAX / FILE_BYTES_MAX; i++) {
        last = make(fixture, "/a", data);
        first = i == 0 ? last : first;
        assert_int_equal(fixture_remove(fixture, "/a", WIRE__REMOVE_WHAT__REMOVE_ANY), ERR_OK);
        removed_nodes_expire(removed, 1000);
    }
    assert_null(removed_nodes_find(removed, first));
    expect(last, data);
}

TEST_F(a_new_tree_has_nothing_left_of_removed_nodes)
{
    static char data[FILE_BYTES_MAX];
    memset(data, 'x', sizeof data - 1);
    expect_removed(fixture, make(fixture, "/a", data), "/a", data);
    removed_nodes_free(removed);
    fixture_reopen(fixture);
    removed = removed_nodes_new(fixture->tree, watches);
    fixture_recount(fixture);
}

#define PARTS 601u /* more than one turn */

/* One transaction: removes /a, and then looks at `path` again and again. */
static enum err remove_and_check(struct tree_fixture *fixture, const char *path)
{
    static Wire__Part parts[PARTS];
    Wire__Part *pointers[PARTS];
    Wire__Address at[] = {WIRE__ADDRESS__INIT, WIRE__ADDRESS__INIT};
    at[0].path = wire_bytes("/a", 2);
    at[1].path = wire_bytes(path, strlen(path));
    Wire__RemoveOp *remove = REMOVE_OP(.at = &at[0]);
    Wire__CheckOp *check = WIRE(CheckOp, check_op, .at = &at[1]);
    for (unsigned i = 0; i < PARTS; i++) {
        wire__part__init(&parts[i]);
        parts[i].body_case = WIRE__PART__BODY_CHECK;
        parts[i].check = check;
        pointers[i] = &parts[i];
    }
    parts[0].body_case = WIRE__PART__BODY_REMOVE;
    parts[0].remove = remove;
    return fixture_apply(fixture, REQUEST_MULTI(pointers, PARTS)->op);
}

static void let_time_go_on(struct tree_fixture *fixture)
{
    (void)fixture;
    removed_nodes_expire(removed, 2 * REMOVED_NODES_KEEP_MS);
}

/* The fixture counts the rows in the end. */
TEST_F(a_file_that_a_long_transaction_removes_is_dropped_after_it)
{
    static char data[FILE_BYTES_MAX];
    memset(data, 'x', sizeof data - 1);
    uint64_t ino = make(fixture, "/a", data);
    assert_int_equal(fixture_raise(fixture, FEATURE_FILES), ERR_OK);
    fixture->between_turns = let_time_go_on;
    assert_int_equal(remove_and_check(fixture, "/"), ERR_OK);
    fixture->between_turns = NULL;
    expect(ino, data);
}

TEST_F(a_file_that_a_failed_transaction_removed_keeps_its_data)
{
    static char data[FILE_BYTES_MAX];
    memset(data, 'x', sizeof data - 1);
    uint64_t ino = make(fixture, "/a", data);
    assert_int_equal(fixture_raise(fixture, FEATURE_FILES), ERR_OK);
    assert_int_equal(remove_and_check(fixture, "/none"), ERR_NO_NODE);
    removed_nodes_expire(removed, 2 * REMOVED_NODES_KEEP_MS);
    fixture_expect_data(fixture, "/a", data);
    expect_removed(fixture, ino, "/a", data);
}
