/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the recent changes: which changes are remembered, under which paths, and which are dropped.
 */
#include "server/clients/recent_changes.h"
#include "tests/lib/asserts.h"
#include "tests/lib/messages.h"
#include "tests/lib/tree_fixture.h"

#define BYTES_PLENTY (1u << 20)

static struct tree_fixture *tree;
static struct recent_changes *recent;

/* Forgets all changes, and sets the limits for the following ones. */
static void restart(size_t changes_max, size_t bytes_max)
{
    recent_changes_free(recent);
    recent = recent_changes_new(tree_applied_index(tree->tree), changes_max, bytes_max);
    assert_non_null(recent);
}

static int setup(void **state)
{
    (void)fixture_setup(state);
    tree = *state;
    restart(1000, BYTES_PLENTY);
    return 0;
}

static int teardown(void **state)
{
    recent_changes_free(recent);
    recent = NULL;
    return fixture_teardown(state);
}

FIXTURE(struct tree_fixture, setup, teardown);

static void add(struct tree *paths, const struct tree_change *changes, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        recent_changes_add(recent, paths, changes, count, i, 0);
    }
}

/* Records the changes of the newest command, which must have succeeded. */
static void record(enum err err)
{
    assert_ok(err);
    add(tree->tree, tree->result.changes, tree->result.change_count);
}

/* Returns the record `back` places before the newest. */
static const struct change_record *newest(uint64_t back)
{
    struct change_position begin = recent_changes_begin(recent);
    uint64_t first = recent_changes_seek(recent, &begin);
    assert_true(recent_changes_count(recent) > back);
    return recent_changes_at(recent, first + recent_changes_count(recent) - 1 - back);
}

/* Checks a record. `paths` is its path, followed by " -> " and the new path for a rename. */
static void expect(const struct change_record *change, enum change_kind kind, const char *paths)
{
    assert_non_null(change);
    const char *from = (const char *)change->bytes;
    const char *found =
        formatted("%.*s%s%.*s", (int)change->path_len, from, change->to_path_len != 0 ? " -> " : "",
                  (int)change->to_path_len, from + change->path_len);
    assert_string_equal(found, paths);
    assert_int_equal(change->kind, kind);
}

TEST_F(every_kind_of_change_is_recorded_under_its_path)
{
    Wire__SetattrOp *chmod = SETATTR_OP(.set_mode = true, .mode = 0700);

    record(fixture_create(fixture, "/d", NODE_DIR, ""));
    expect(newest(0), CHANGE_CREATED, "/d");
    assert_int_equal(newest(0)->node.kind, NODE_DIR);
    record(fixture_create(fixture, "/d/f", NODE_FILE, "1"));
    expect(newest(0), CHANGE_CREATED, "/d/f");
    record(fixture_write(fixture, "/d/f", "22"));
    expect(newest(0), CHANGE_DATA, "/d/f");
    assert_int_equal(newest(0)->version, 1);
    assert_int_equal(tree_applied_index(fixture->tree), newest(0)->zxid);
    assert_int_equal(newest(0)->number, 1);
    record(fixture_setattr(fixture, "/d/f", chmod));
    expect(newest(0), CHANGE_ATTR, "/d/f");
    record(fixture_setattr(fixture, "/", chmod));
    expect(newest(0), CHANGE_ATTR, "/");
    record(fixture_rename(fixture, "/d/f", "/g", FIXTURE_RENAME));
    expect(newest(0), CHANGE_RENAMED, "/d/f -> /g");
    record(fixture_rename(fixture, "/d", "/g", FIXTURE_EXCHANGE));
    expect(newest(0), CHANGE_RENAMED, "/d -> /g");
    assert_true(newest(0)->exchanged);
    record(fixture_remove_any(fixture, "/g"));
    expect(newest(0), CHANGE_REMOVED, "/g");
    assert_int_equal(recent_changes_count(recent), 8);
}

/* Asking the tree would cost a read of each ancestor directory. */
TEST_F(the_path_of_a_new_directory_is_known_without_the_tree)
{
    record(fixture_create(fixture, "/a", NODE_DIR, ""));
    assert_ok(fixture_create(fixture, "/a/b", NODE_DIR, ""));
    add(/* tree */ NULL, fixture->result.changes, fixture->result.change_count);
    expect(newest(0), CHANGE_CREATED, "/a/b");
}

TEST_F(names_below_a_moved_directory_are_recorded_under_their_new_path)
{
    assert_ok(fixture_create(fixture, "/a", NODE_DIR, ""));
    assert_ok(fixture_create(fixture, "/a/b", NODE_DIR, ""));
    record(fixture_create(fixture, "/a/b/f", NODE_FILE, ""));
    record(fixture_rename(fixture, "/a", "/z", FIXTURE_RENAME));
    record(fixture_write(fixture, "/z/b/f", "1"));
    expect(newest(0), CHANGE_DATA, "/z/b/f");
    record(fixture_create(fixture, "/other", NODE_DIR, ""));
    record(fixture_rename(fixture, "/z", "/other", FIXTURE_EXCHANGE));
    record(fixture_write(fixture, "/other/b/f", "2"));
    expect(newest(0), CHANGE_DATA, "/other/b/f");
}

/* The end of a session removes many nodes in one entry. */
TEST_F(nodes_of_an_ended_session_are_reported_in_a_fixed_order)
{
    uint64_t first = fixture->session;
    uint64_t epoch = fixture->epoch;

    assert_ok(fixture_create(fixture, "/e", NODE_DIR, ""));
    Wire__CreateOp *op = CREATE_OP(.kind = WIRE__KIND__KIND_FILE, .ephemeral = true);
    assert_ok(fixture_create_with(fixture, "/e/1", op));
    assert_ok(fixture_create_with(fixture, "/e/2", op));
    fixture_open(fixture, 9);
    record(fixture_close(fixture, first, epoch));
    assert_int_equal(recent_changes_count(recent), 2);
    expect(newest(1), CHANGE_REMOVED, "/e/1");
    expect(newest(0), CHANGE_REMOVED, "/e/2");
    assert_int_equal(newest(1)->number, 1);
    assert_int_equal(newest(0)->number, 2);
    assert_int_equal(newest(0)->zxid, newest(1)->zxid);
    /* A position in the middle of the entry finds the second change. */
    struct change_position middle = {.zxid = newest(0)->zxid - 1, .skip = 1};
    expect(recent_changes_at(recent, recent_changes_seek(recent, &middle)), CHANGE_REMOVED, "/e/2");
}

/* Imitates an entry that removes a directory together with its contents. */
TEST_F(a_directory_removed_in_the_same_entry_gets_its_path_from_the_changes)
{
    assert_ok(fixture_create(fixture, "/top", NODE_DIR, ""));
    uint64_t top = fixture->result.ino;
    const uint8_t *names = (const uint8_t *)"abc";
    const struct tree_change changes[] = {
        {.kind = CHANGE_REMOVED, .zxid = 50, .ino = 902, .parent = 901, .name = {1, names + 2}},
        {.kind = CHANGE_REMOVED, .zxid = 50, .ino = 901, .parent = 900, .name = {1, names + 1}},
        {.kind = CHANGE_REMOVED, .zxid = 50, .ino = 900, .parent = top, .name = {1, names}},
    };

    add(fixture->tree, changes, 3);
    expect(newest(2), CHANGE_REMOVED, "/top/a/b/c");
    expect(newest(1), CHANGE_REMOVED, "/top/a/b");
    expect(newest(0), CHANGE_REMOVED, "/top/a");
}

TEST_F(the_oldest_changes_are_dropped_when_there_are_too_many)
{
    restart(3, BYTES_PLENTY);
    struct change_position start = recent_changes_begin(recent);

    record(fixture_create(fixture, "/f", NODE_FILE, ""));
    uint64_t first = fixture->result.zxid;
    for (size_t i = 0; i < 3; i++) {
        struct change_position begin = recent_changes_begin(recent);
        assert_false(change_position_is_before(&start, &begin));
        record(fixture_write(fixture, "/f", "x"));
    }
    assert_int_equal(recent_changes_count(recent), 3);
    struct change_position begin = recent_changes_begin(recent);
    assert_true(change_position_is_before(&start, &begin));
    assert_int_equal(begin.zxid, first - 1);
    assert_int_equal(begin.skip, 1);
    struct change_position after_first = {.zxid = first};
    assert_false(change_position_is_before(&after_first, &begin));
    assert_int_equal(first + 1,
                     recent_changes_at(recent, recent_changes_seek(recent, &after_first))->zxid);
    struct change_position far = {.zxid = UINT64_MAX, .skip = UINT32_MAX};
    assert_null(recent_changes_at(recent, recent_changes_seek(recent, &far)));
}

TEST_F(the_oldest_changes_are_dropped_when_they_take_too_many_bytes)
{
    const char *path = formatted("/%0199d", 0);

    restart(1000, 2000);
    assert_ok(fixture_create(fixture, path, NODE_FILE, ""));
    for (size_t i = 0; i < 100; i++) {
        record(fixture_write(fixture, path, "x"));
        assert_true(recent_changes_bytes(recent) <= 2000);
    }
    assert_in_range(recent_changes_count(recent), 2, 10);
}

/* This teardown skips fixture_recount, which addresses nodes by path and so cannot reach a node whose path is too
 * long. */
static int teardown_without_recount(void **state)
{
    fixture_free(*state);
    return 0;
}

TEST_WITH(a_path_that_is_too_long_is_cut, setup, teardown_without_recount)
{
    uint64_t ino = ROOT_INO;
    char name[NAME_BYTES_OLD + 1];

    memset(name, 'n', sizeof name);
    for (size_t i = 0; i < PATH_BYTES_MAX / sizeof name + 4; i++) {
        Wire__Address *at = AT_NAME(ino, name, NAME_BYTES_OLD);
        record(fixture_apply(fixture,
                             REQUEST_CREATE(at, .kind = WIRE__KIND__KIND_DIR, .mode = 0755)->op));
        ino = fixture->result.ino;
        size_t whole = (i + 1) * (NAME_BYTES_OLD + 1);
        assert_int_equal(whole < PATH_BYTES_MAX ? whole : PATH_BYTES_MAX, newest(0)->path_len);
        assert_int_equal(newest(0)->truncated, whole > PATH_BYTES_MAX);
    }
}

TEST_F(each_record_has_the_path_that_the_tree_gives_the_node_after_random_moves)
{
    uint64_t seed = 7;
    struct buffer path = {0};
    uint64_t inos[40];

    for (size_t i = 0; i < 40; i++) {
        assert_ok(fixture_create(fixture, formatted("/n%zu", i), NODE_DIR, ""));
        inos[i] = fixture->result.ino;
    }
    for (uint32_t i = 0; i < 2000; i++) {
        uint64_t one = inos[fixture_random(&seed) % 40];
        uint64_t other = inos[fixture_random(&seed) % 40];
        const char *name = formatted("r%u", i);
        assert_ok(tree_path(fixture->tree, one, &path));
        Wire__Request *move =
            REQUEST_RENAME(AT_PATH(path.data, path.len), .to = AT_NAME(other, name, strlen(name)));
        Wire__Request *chmod = REQUEST_SETATTR(AT_INO(one), .set_mode = true, .mode = i & 0777u);
        enum err err = fixture_apply(fixture, (fixture_random(&seed) % 2 == 0 ? move : chmod)->op);
        if (err != ERR_OK || fixture->result.change_count == 0) {
            continue; /* A directory cannot move below itself. */
        }
        record(err);
        const struct change_record *change = newest(0);
        bool renamed = change->kind == CHANGE_RENAMED;
        assert_ok(tree_path(fixture->tree, one, &path));
        assert_int_equal(renamed ? change->to_path_len : change->path_len, path.len);
        assert_memory_equal(change->bytes + (renamed ? change->path_len : 0), path.data, path.len);
    }
    assert_true(recent_changes_count(recent) > 500);
    buffer_done(&path);
}
