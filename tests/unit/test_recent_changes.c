/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the recent changes: which changes are remembered, under which paths, and which are dropped.
 */
#include "server/clients/recent_changes.h"
#include "tests/lib/messages.h"
#include "tests/lib/test.h"
#include "tests/lib/tree_fixture.h"

#define BYTES_PLENTY (1u << 20)

static struct recent_changes *new_recent(struct tree_fixture *fixture, size_t changes_max)
{
    struct recent_changes *recent =
        recent_changes_new(tree_applied_index(fixture->tree), changes_max, BYTES_PLENTY);
    assert_non_null(recent);
    return recent;
}

static void add(struct recent_changes *recent, struct tree *tree, const struct tree_change *changes,
                size_t count)
{
    for (size_t i = 0; i < count; i++) {
        recent_changes_add(recent, tree, changes, count, i);
    }
}

/* Records the changes of the newest command. */
static void take(struct recent_changes *recent, struct tree_fixture *fixture)
{
    add(recent, fixture->tree, fixture->result.changes, fixture->result.change_count);
}

/* Returns the record `back` places before the newest. */
static const struct change_record *newest(const struct recent_changes *recent, uint64_t back)
{
    struct change_position begin = recent_changes_begin(recent);
    uint64_t first = recent_changes_seek(recent, &begin);
    assert_true(recent_changes_count(recent) > back);
    return recent_changes_at(recent, first + recent_changes_count(recent) - 1 - back);
}

static void expect(const struct change_record *record, enum change_kind kind, const char *path,
                   const char *to_path)
{
    assert_non_null(record);
    assert_int_equal(kind, record->kind);
    assert_int_equal(strlen(path), record->path_len);
    assert_memory_equal(path, record->bytes, record->path_len);
    assert_int_equal(strlen(to_path), record->to_path_len);
    assert_memory_equal(to_path, record->bytes + record->path_len, record->to_path_len);
}

FIXTURE(struct tree_fixture, fixture_setup, fixture_teardown);

TEST_F(every_kind_of_change_is_recorded_under_its_path)
{
    struct recent_changes *recent = new_recent(fixture, 100);
    Wire__SetattrOp *chmod = SETATTR_OP(.set_mode = true, .mode = 0700);

    assert_int_equal(ERR_OK, fixture_create(fixture, "/d", NODE_DIR, ""));
    take(recent, fixture);
    expect(newest(recent, 0), CHANGE_CREATED, "/d", "");
    assert_int_equal(NODE_DIR, newest(recent, 0)->node_kind);
    assert_int_equal(ERR_OK, fixture_create(fixture, "/d/f", NODE_FILE, "1"));
    take(recent, fixture);
    expect(newest(recent, 0), CHANGE_CREATED, "/d/f", "");
    assert_int_equal(ERR_OK, fixture_write(fixture, "/d/f", "22"));
    take(recent, fixture);
    expect(newest(recent, 0), CHANGE_DATA, "/d/f", "");
    assert_int_equal(1, newest(recent, 0)->version);
    assert_int_equal(tree_applied_index(fixture->tree), newest(recent, 0)->zxid);
    assert_int_equal(1, newest(recent, 0)->number);
    assert_int_equal(ERR_OK, fixture_setattr(fixture, "/d/f", chmod));
    take(recent, fixture);
    expect(newest(recent, 0), CHANGE_ATTR, "/d/f", "");
    assert_int_equal(ERR_OK, fixture_setattr(fixture, "/", chmod));
    take(recent, fixture);
    expect(newest(recent, 0), CHANGE_ATTR, "/", "");
    assert_int_equal(ERR_OK, fixture_rename(fixture, "/d/f", "/g", FIXTURE_RENAME));
    take(recent, fixture);
    expect(newest(recent, 0), CHANGE_RENAMED, "/d/f", "/g");
    assert_int_equal(ERR_OK, fixture_rename(fixture, "/d", "/g", FIXTURE_EXCHANGE));
    take(recent, fixture);
    expect(newest(recent, 0), CHANGE_RENAMED, "/d", "/g");
    assert_true(newest(recent, 0)->exchanged);
    assert_int_equal(ERR_OK, fixture_remove(fixture, "/g", WIRE__REMOVE_WHAT__REMOVE_ANY));
    take(recent, fixture);
    expect(newest(recent, 0), CHANGE_REMOVED, "/g", "");
    assert_int_equal(8, recent_changes_count(recent));
    recent_changes_free(recent);
}

/* Asking the tree would cost a read of each ancestor directory. */
TEST_F(the_path_of_a_new_directory_is_known_without_the_tree)
{
    struct recent_changes *recent = new_recent(fixture, 100);

    assert_int_equal(ERR_OK, fixture_create(fixture, "/a", NODE_DIR, ""));
    take(recent, fixture);
    assert_int_equal(ERR_OK, fixture_create(fixture, "/a/b", NODE_DIR, ""));
    add(recent, /* tree */ NULL, fixture->result.changes, fixture->result.change_count);
    expect(newest(recent, 0), CHANGE_CREATED, "/a/b", "");
    recent_changes_free(recent);
}

TEST_F(names_below_a_moved_directory_are_recorded_under_their_new_path)
{
    struct recent_changes *recent = new_recent(fixture, 100);

    assert_int_equal(ERR_OK, fixture_create(fixture, "/a", NODE_DIR, ""));
    assert_int_equal(ERR_OK, fixture_create(fixture, "/a/b", NODE_DIR, ""));
    assert_int_equal(ERR_OK, fixture_create(fixture, "/a/b/f", NODE_FILE, ""));
    take(recent, fixture);
    assert_int_equal(ERR_OK, fixture_rename(fixture, "/a", "/z", FIXTURE_RENAME));
    take(recent, fixture);
    assert_int_equal(ERR_OK, fixture_write(fixture, "/z/b/f", "1"));
    take(recent, fixture);
    expect(newest(recent, 0), CHANGE_DATA, "/z/b/f", "");
    assert_int_equal(ERR_OK, fixture_create(fixture, "/other", NODE_DIR, ""));
    take(recent, fixture);
    assert_int_equal(ERR_OK, fixture_rename(fixture, "/z", "/other", FIXTURE_EXCHANGE));
    take(recent, fixture);
    assert_int_equal(ERR_OK, fixture_write(fixture, "/other/b/f", "2"));
    take(recent, fixture);
    expect(newest(recent, 0), CHANGE_DATA, "/other/b/f", "");
    recent_changes_free(recent);
}

/* The end of a session removes many nodes in one entry. */
TEST_F(nodes_of_an_ended_session_are_reported_in_a_fixed_order)
{
    struct recent_changes *recent = new_recent(fixture, 100);
    uint64_t first = fixture->session;
    uint64_t epoch = fixture->epoch;

    assert_int_equal(ERR_OK, fixture_create(fixture, "/e", NODE_DIR, ""));
    Wire__CreateOp *op = CREATE_OP(.kind = WIRE__KIND__KIND_FILE, .ephemeral = true);
    assert_int_equal(ERR_OK, fixture_create_with(fixture, "/e/1", op));
    assert_int_equal(ERR_OK, fixture_create_with(fixture, "/e/2", op));
    fixture_open(fixture, 9);
    assert_int_equal(ERR_OK, fixture_close(fixture, first, epoch));
    take(recent, fixture);
    assert_int_equal(2, recent_changes_count(recent));
    expect(newest(recent, 1), CHANGE_REMOVED, "/e/1", "");
    expect(newest(recent, 0), CHANGE_REMOVED, "/e/2", "");
    assert_int_equal(1, newest(recent, 1)->number);
    assert_int_equal(2, newest(recent, 0)->number);
    assert_int_equal(newest(recent, 0)->zxid, newest(recent, 1)->zxid);
    /* A position in the middle of the entry finds the second change. */
    struct change_position middle = {.zxid = newest(recent, 0)->zxid - 1, .skip = 1};
    expect(recent_changes_at(recent, recent_changes_seek(recent, &middle)), CHANGE_REMOVED, "/e/2",
           "");
    recent_changes_free(recent);
}

/* Imitates an entry that removes a directory together with its contents. */
TEST_F(a_directory_removed_in_the_same_entry_gets_its_path_from_the_changes)
{
    struct recent_changes *recent = new_recent(fixture, 100);
    assert_int_equal(ERR_OK, fixture_create(fixture, "/top", NODE_DIR, ""));
    uint64_t top = fixture->result.ino;
    struct tree_change changes[3] = {
        {.kind = CHANGE_REMOVED,
         .zxid = 50,
         .ino = 902,
         .parent = 901,
         .name = {1, (const uint8_t *)"c"}},
        {.kind = CHANGE_REMOVED,
         .zxid = 50,
         .ino = 901,
         .parent = 900,
         .name = {1, (const uint8_t *)"b"}},
        {.kind = CHANGE_REMOVED,
         .zxid = 50,
         .ino = 900,
         .parent = top,
         .name = {1, (const uint8_t *)"a"}},
    };
    add(recent, fixture->tree, changes, 3);
    expect(newest(recent, 2), CHANGE_REMOVED, "/top/a/b/c", "");
    expect(newest(recent, 1), CHANGE_REMOVED, "/top/a/b", "");
    expect(newest(recent, 0), CHANGE_REMOVED, "/top/a", "");
    recent_changes_free(recent);
}

TEST_F(the_oldest_changes_are_dropped_when_there_are_too_many)
{
    struct recent_changes *recent = new_recent(fixture, 3);
    struct change_position start = recent_changes_begin(recent);

    assert_int_equal(ERR_OK, fixture_create(fixture, "/f", NODE_FILE, ""));
    take(recent, fixture);
    uint64_t first = fixture->result.zxid;
    for (size_t i = 0; i < 3; i++) {
        struct change_position begin = recent_changes_begin(recent);
        assert_false(change_position_is_before(&start, &begin));
        assert_int_equal(ERR_OK, fixture_write(fixture, "/f", "x"));
        take(recent, fixture);
    }
    assert_int_equal(3, recent_changes_count(recent));
    struct change_position begin = recent_changes_begin(recent);
    assert_true(change_position_is_before(&start, &begin));
    assert_int_equal(first - 1, begin.zxid);
    assert_int_equal(1, begin.skip);
    struct change_position behind_first = {.zxid = first};
    assert_false(change_position_is_before(&behind_first, &begin));
    assert_int_equal(first + 1,
                     recent_changes_at(recent, recent_changes_seek(recent, &behind_first))->zxid);
    struct change_position far = {.zxid = UINT64_MAX, .skip = UINT32_MAX};
    assert_null(recent_changes_at(recent, recent_changes_seek(recent, &far)));
    recent_changes_free(recent);
}

TEST_F(the_oldest_changes_are_dropped_when_they_take_too_many_bytes)
{
    struct recent_changes *recent =
        recent_changes_new(tree_applied_index(fixture->tree), 1000, 2000);
    char path[256];

    memset(path, 'n', sizeof path);
    path[0] = '/';
    path[200] = '\0';
    assert_int_equal(ERR_OK, fixture_create(fixture, path, NODE_FILE, ""));
    for (size_t i = 0; i < 100; i++) {
        assert_int_equal(ERR_OK, fixture_write(fixture, path, "x"));
        take(recent, fixture);
        assert_true(recent_changes_bytes(recent) <= 2000);
    }
    assert_in_range(recent_changes_count(recent), 2, 10);
    recent_changes_free(recent);
}

/* A teardown without fixture_recount, which addresses nodes by path. */
static int give_up(void **state)
{
    fixture_free(*state);
    return 0;
}

TEST_WITH(a_path_that_is_too_long_is_cut, fixture_setup, give_up)
{
    struct recent_changes *recent = new_recent(fixture, 100);
    uint64_t ino = ROOT_INO;
    char name[NAME_BYTES_OLD + 1];

    memset(name, 'n', sizeof name);
    for (size_t i = 0; i < 20; i++) { /* 20 * 256 bytes is too long for a path: create by ino. */
        Wire__Op *op = REQUEST_CREATE(AT_NAME(ino, name, NAME_BYTES_OLD),
                                      .kind = WIRE__KIND__KIND_DIR, .mode = 0755)
                           ->op;
        assert_int_equal(ERR_OK, fixture_apply(fixture, op));
        take(recent, fixture);
        ino = fixture->result.ino;
        size_t whole = (i + 1) * (NAME_BYTES_OLD + 1);
        assert_int_equal(whole < PATH_BYTES_MAX ? whole : PATH_BYTES_MAX,
                         newest(recent, 0)->path_len);
        assert_int_equal(whole > PATH_BYTES_MAX, newest(recent, 0)->truncated);
    }
    recent_changes_free(recent);
}

/* Random moves of directories: each record has the path that the tree gives the node. */
TEST_F(paths_are_those_of_the_tree_after_random_moves)
{
    struct recent_changes *recent = new_recent(fixture, 1000);
    uint64_t seed = 7;
    struct buffer path = {0};
    uint64_t inos[40];
    char from[64];
    char to[64];

    for (size_t i = 0; i < 40; i++) {
        (void)snprintf(from, sizeof from, "/n%zu", i);
        assert_int_equal(ERR_OK, fixture_create(fixture, from, NODE_DIR, ""));
        inos[i] = fixture->result.ino;
    }
    for (size_t i = 0; i < 2000; i++) {
        uint64_t one = inos[fixture_random(&seed) % 40];
        uint64_t other = inos[fixture_random(&seed) % 40];
        Wire__Address at = WIRE__ADDRESS__INIT;
        Wire__Address to_at = WIRE__ADDRESS__INIT;
        Wire__RenameOp rename = WIRE__RENAME_OP__INIT;
        Wire__SetattrOp chmod = WIRE__SETATTR_OP__INIT;
        Wire__Op op = WIRE__OP__INIT;
        if (fixture_random(&seed) % 2 == 0) {
            assert_int_equal(ERR_OK, tree_path(fixture->tree, one, &path));
            at.path = wire_bytes(path.data, path.len);
            to_at.ino = other;
            (void)snprintf(to, sizeof to, "r%zu", i);
            to_at.name = wire_bytes(to, strlen(to));
            rename.from = &at;
            rename.to = &to_at;
            op.body_case = WIRE__OP__BODY_RENAME;
            op.rename = &rename;
        } else {
            at.ino = one;
            chmod.at = &at;
            chmod.set_mode = true;
            chmod.mode = (uint32_t)i & 0777u;
            op.body_case = WIRE__OP__BODY_SETATTR;
            op.setattr = &chmod;
        }
        bool done = fixture_apply(fixture, &op) == ERR_OK; /* LOOP is fine. */
        take(recent, fixture);
        if (!done || fixture->result.change_count == 0) {
            continue;
        }
        const struct change_record *record = newest(recent, 0);
        assert_int_equal(ERR_OK, tree_path(fixture->tree, one, &path));
        bool renamed = record->kind == CHANGE_RENAMED;
        assert_int_equal(path.len, renamed ? record->to_path_len : record->path_len);
        assert_memory_equal(path.data, record->bytes + (renamed ? record->path_len : 0), path.len);
    }
    assert_true(recent_changes_count(recent) > 500);
    buffer_done(&path);
    recent_changes_free(recent);
}
