/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of which removed nodes the replica keeps, and for how long. After each test the fixture counts the rows: a
 * node that is no longer kept has none left.
 */
#include "server/native/removed_nodes.h"

#include "common/base/version.h"
#include "tests/lib/asserts.h"
#include "tests/lib/messages.h"
#include "tests/lib/tree_fixture.h"

static struct promises *promises;
static struct recipient recipient;
static struct removed_nodes *removed;
static char large[FILE_BYTES_MAX]; /* the text of the largest file */

static int setup(void **state)
{
    (void)fixture_setup(state);
    const struct tree_fixture *fixture = *state;
    promises = promises_new();
    recipient = (struct recipient){0};
    removed = removed_nodes_new(fixture->tree, promises);
    assert_non_null(promises);
    assert_non_null(removed);
    memset(large, 'x', sizeof large - 1);
    return 0;
}

static int teardown(void **state)
{
    removed_nodes_expire(removed, UINT64_MAX - REMOVED_NODES_KEEP_MS);
    promises_drop(promises, &recipient);
    removed_nodes_free(removed);
    promises_free(promises);
    return fixture_teardown(state);
}

FIXTURE(struct tree_fixture, setup, teardown);

/* Creates a file that a mount has cached. Returns its ino. */
static uint64_t make(struct tree_fixture *fixture, const char *path, const char *data)
{
    assert_ok(fixture_create(fixture, path, NODE_FILE, data));
    uint64_t ino = fixture_attr(fixture, path).ino;
    (void)promise_grant(promises, &recipient, ino, 1);
    return ino;
}

static void expect_kept(uint64_t ino, const char *data)
{
    const struct node_attr *attr = removed_nodes_find(removed, ino, 0);
    struct buffer found = {0};
    assert_non_null(attr);
    assert_int_equal(attr->ino, ino);
    assert_int_equal(attr->data_bytes, strlen(data));
    assert_ok(removed_nodes_read(removed, attr, 0, strlen(data), &found));
    assert_text(found, data);
    buffer_done(&found);
}

static void expect_removed(struct tree_fixture *fixture, uint64_t ino, const char *path,
                           const char *data)
{
    assert_ok(fixture_remove_any(fixture, path));
    expect_kept(ino, data);
}

TEST_F(removed_and_replaced_files_are_kept_for_a_while)
{
    uint64_t first = make(fixture, "/a", "first");
    uint64_t second = make(fixture, "/b", "");
    removed_nodes_expire(removed, 1000);
    assert_null(removed_nodes_find(removed, first, 0));
    assert_ok(fixture_create(fixture, "/c", NODE_FILE, "new"));
    assert_ok(fixture_rename(fixture, "/c", "/a", FIXTURE_RENAME));
    removed_nodes_expire(removed, 2000);
    assert_ok(fixture_remove_any(fixture, "/b"));
    expect_kept(first, "first");
    expect_kept(second, "");
    removed_nodes_expire(removed, 1000 + REMOVED_NODES_KEEP_MS);
    assert_null(removed_nodes_find(removed, first, 0));
    expect_kept(second, "");
    removed_nodes_expire(removed, 2000 + REMOVED_NODES_KEEP_MS);
    assert_null(removed_nodes_find(removed, second, 0));
}

TEST_F(idle_files_can_expire_early_and_the_others_keep_their_time)
{
    uint64_t idle = make(fixture, "/a", large);
    uint64_t recent = make(fixture, "/b", large);
    assert_ok(fixture_remove_any(fixture, "/a"));
    removed_nodes_expire(removed, 1);
    assert_ok(fixture_remove_any(fixture, "/b"));
    removed_nodes_expire(removed, 1 + KEPT_DATA_MS_MIN);
    removed_nodes_expire_idle(removed);
    removed_nodes_expire(removed, REMOVED_NODES_KEEP_MS - 1);
    assert_null(removed_nodes_find(removed, idle, 0));
    expect_kept(recent, large);
}

TEST_F(a_file_that_no_mount_knows_is_not_kept)
{
    uint64_t ino = make(fixture, "/a", "data");
    promise_forget(promises, &recipient, ino, 1);
    assert_ok(fixture_remove_any(fixture, "/a"));
    assert_null(removed_nodes_find(removed, ino, 0));
}

TEST_F(the_oldest_files_are_dropped_when_there_is_no_room)
{
    uint64_t first = 0;
    uint64_t last = 0;
    for (unsigned i = 0; i <= REMOVED_NODES_BYTES_MAX / FILE_BYTES_MAX; i++) {
        last = make(fixture, "/a", large);
        first = i == 0 ? last : first;
        assert_ok(fixture_remove_any(fixture, "/a"));
        removed_nodes_expire(removed, 1000);
    }
    assert_null(removed_nodes_find(removed, first, 0));
    expect_kept(last, large);
}

TEST_F(a_new_tree_has_nothing_left_of_removed_nodes)
{
    expect_removed(fixture, make(fixture, "/a", large), "/a", large);
    removed_nodes_free(removed);
    fixture_reopen(fixture);
    removed = removed_nodes_new(fixture->tree, promises);
    fixture_recount(fixture);
}

#define PARTS 601u /* more than one iteration */

/* Applies one transaction that removes /a and then checks `path` again and again. */
static enum err remove_and_check(struct tree_fixture *fixture, const char *path)
{
    Wire__Part *parts[PARTS] = {PART(REMOVE, remove, REMOVE_OP(.at = AT("/a")))};
    Wire__Part *check = PART(CHECK, check, WIRE(CheckOp, check_op, .at = AT(path)));

    for (unsigned i = 1; i < PARTS; i++) {
        parts[i] = check;
    }
    return fixture_apply(fixture, REQUEST_MULTI(parts, PARTS)->op);
}

static void let_time_go_on(UNUSED struct tree_fixture *fixture)
{
    removed_nodes_expire(removed, 2 * REMOVED_NODES_KEEP_MS);
}

/* The teardown counts the rows, and so checks that the file was dropped. */
TEST_F(a_file_that_a_long_transaction_removes_is_dropped_after_it)
{
    uint64_t ino = make(fixture, "/a", large);
    assert_ok(fixture_raise(fixture, FEATURE_FILES));
    fixture->between_iterations = let_time_go_on;
    assert_ok(remove_and_check(fixture, "/"));
    fixture->between_iterations = NULL;
    expect_kept(ino, large);
}

TEST_F(a_file_that_a_failed_transaction_removed_keeps_its_data)
{
    uint64_t ino = make(fixture, "/a", large);
    assert_ok(fixture_raise(fixture, FEATURE_FILES));
    assert_int_equal(remove_and_check(fixture, "/none"), ERR_NO_NODE);
    removed_nodes_expire(removed, 2 * REMOVED_NODES_KEEP_MS);
    fixture_expect_data(fixture, "/a", large);
    expect_removed(fixture, ino, "/a", large);
}

/* ---- data of several chunks ---- */

#define CHUNK ((uint64_t)DATA_CHUNK_BYTES)

/* A write that makes the file `bytes` long, with `text` at the end of zeros. */
#define REFILL(bytes, text)                                                                  \
    WIRE(WriteOp, write_op, .at = AT("/a"), .bytes_max = FILE_BYTES_LIMIT, .truncate = true, \
         .n_ranges = 1,                                                                      \
         .ranges = (Wire__Range *[]){                                                        \
             WIRE(Range, range, .offset = (bytes)-strlen(text), .data = wire_text(text))})

/* Replaces the data of /a, on which no client holds a promise. Returns the new attributes. */
static struct node_attr refill(struct tree_fixture *fixture, uint64_t bytes, const char *text)
{
    struct node_attr attr;
    if (fixture_lookup(fixture, "/a", &attr) != ERR_OK) {
        assert_ok(fixture_raise(fixture, FEATURE_KEPT_DATA));
        assert_ok(fixture_create(fixture, "/a", NODE_FILE, ""));
    }
    assert_ok(fixture_write_with(fixture, "/a", REFILL(bytes, text)));
    return fixture_attr(fixture, "/a");
}

static void expect_version(const struct node_attr *old, const char *end)
{
    const struct node_attr *attr = removed_nodes_find(removed, old->ino, old->mzxid);
    struct buffer found = {0};
    assert_non_null(attr);
    assert_ok(
        removed_nodes_read(removed, attr, old->data_bytes - strlen(end), strlen(end), &found));
    assert_text(found, end);
    buffer_done(&found);
}

TEST_F(replaced_data_is_kept_as_long_as_it_is_read)
{
    const struct node_attr first = refill(fixture, 2 * CHUNK, "first");
    const struct node_attr second =
        refill(fixture, 8 * CHUNK, "second"); /* in several iterations */
    assert_true(fixture->pauses > 0);
    const struct node_attr small = refill(fixture, 5, "small");
    fixture_expect_data(fixture, "/a", "small");
    (void)refill(fixture, 4, "last");
    assert_null(removed_nodes_find(removed, small.ino, small.mzxid));
    expect_version(&second, "second");
    removed_nodes_expire(removed, REMOVED_NODES_KEEP_MS - 1);
    expect_version(&first, "first");
    removed_nodes_expire(removed, REMOVED_NODES_KEEP_MS);
    expect_version(&first, "first");
    assert_null(removed_nodes_find(removed, second.ino, second.mzxid));
}

TEST_F(one_chunk_of_new_data_leaves_the_replaced_chunks_alone)
{
    const struct node_attr old = refill(fixture, 2 * CHUNK, "old");
    struct buffer start = {0};
    assert_ok(fixture_write(fixture, "/a", large));
    fixture_expect_data(fixture, "/a", large);
    assert_ok(
        removed_nodes_read(removed, removed_nodes_find(removed, old.ino, old.mzxid), 0, 1, &start));
    assert_int_equal(start.data[0], 0);
    buffer_done(&start);
}

TEST_F(a_lack_of_room_spares_data_that_was_just_read)
{
    const struct node_attr idle = refill(fixture, FILE_BYTES_LIMIT, "idle");
    const struct node_attr busy = refill(fixture, FILE_BYTES_LIMIT, "busy");
    for (unsigned i = 1; i < KEPT_DATA_BYTES_MAX / FILE_BYTES_LIMIT; i++) {
        (void)refill(fixture, FILE_BYTES_LIMIT, "more");
    }
    removed_nodes_expire(removed, KEPT_DATA_MS_MIN - 1);
    assert_non_null(removed_nodes_find(removed, idle.ino, idle.mzxid));
    expect_version(&busy, "busy");
    removed_nodes_expire(removed, KEPT_DATA_MS_MIN);
    assert_null(removed_nodes_find(removed, idle.ino, idle.mzxid));
    removed_nodes_make_room(removed);
    assert_in_range(removed_nodes_bytes(removed), FILE_BYTES_LIMIT, FILE_BYTES_LIMIT + KIB);
    expect_version(&busy, "busy");
}

TEST_F(data_that_a_failed_transaction_replaced_is_no_old_version)
{
    const struct node_attr first = refill(fixture, 2 * CHUNK, "first");
    Wire__Part *parts[] = {PART(WRITE, write, REFILL(3, "new")),
                           PART(CHECK, check, WIRE(CheckOp, check_op, .at = AT("/none")))};
    assert_int_equal(fixture_apply(fixture, REQUEST_MULTI(parts, 2)->op), ERR_NO_NODE);
    assert_null(removed_nodes_find(removed, first.ino, first.mzxid));
    assert_ok(fixture_write_with(
        fixture, "/a",
        WIRE(WriteOp, write_op, .append = wire_text("!"), .bytes_max = FILE_BYTES_LIMIT)));
    const struct node_attr second = fixture_attr(fixture, "/a");
    (void)refill(fixture, 3, "new");
    assert_null(removed_nodes_find(removed, first.ino, first.mzxid));
    expect_version(&second, "first!");
}
