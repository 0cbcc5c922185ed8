/* SPDX-License-Identifier: Apache-2.0
 *
 * Histories of directories: settings, borders, the log, expiry and large data. test_tree_past.c compares earlier states
 * at random.
 */
#include "common/version.h"
#include "server/tree/tree_history.h"
#include "tests/lib/messages.h"
#include "tests/lib/test.h"
#include "tests/lib/tree_fixture.h"

#define HISTORY(...) WIRE(HistoryOp, history_op, __VA_ARGS__)
#define ACTION(name) HISTORY(.action = WIRE__HISTORY_ACTION__HISTORY_##name)
#define OK(call)     assert_int_equal(call, ERR_OK)

static struct tree_fixture *f;

/* /h has a history, /o has none. */
static int setup(void **state)
{
    (void)fixture_setup(state);
    f = *state;
    OK(fixture_raise(f, FEATURE_HISTORY));
    OK(fixture_create(f, "/h", NODE_DIR, NULL));
    OK(fixture_create(f, "/o", NODE_DIR, NULL));
    OK(fixture_history(f, "/h", ACTION(KEEP)));
    return 0;
}

FIXTURE(void, setup, fixture_teardown);

static struct node_name name_of(const char *text)
{
    return (struct node_name){.len = strlen(text), .bytes = (const uint8_t *)text};
}

static uint64_t now(void)
{
    return tree_applied_index(f->tree);
}

static struct tree_history history_of(const char *path)
{
    const struct tree_identity trusted = {.trusted = true};
    struct tree_history history;
    size_t len = 0;

    OK(tree_history_find(f->tree, name_of(path), &trusted, &history, &len));
    return history;
}

static enum err read_at(const char *path, uint64_t zxid, uint64_t offset, char out[static 16])
{
    const struct tree_address at = {
        .path = (const uint8_t *)path, .path_len = strlen(path), .zxid = zxid};
    const struct tree_identity who = fixture_reader(f);
    struct buffer data = {0};
    struct node_attr attr;
    enum err err = tree_read(f->tree, &at, &who, offset, 15, &attr, &data);

    (void)snprintf(out, 16, "%.*s", (int)data.len, data.len != 0 ? (const char *)data.data : "");
    buffer_done(&data);
    return err;
}

static void expect_at(const char *path, uint64_t zxid, const char *text)
{
    char found[16];

    OK(read_at(path, zxid, 0, found));
    assert_string_equal(found, text);
}

static enum err err_at(const char *path, uint64_t zxid)
{
    char found[16];

    return read_at(path, zxid, 0, found);
}

static size_t rows_of(uint8_t kind)
{
    size_t count = 0;

    for (const struct omap_entry *row = omap_seek(f->rows, &kind, 1);
         row != NULL && row->key[0] == kind; row = omap_next(f->rows, row)) {
        count++;
    }
    return count;
}

/* Does the leader's work at this age. */
static void expire_all(uint64_t age_ms)
{
    uint64_t ino = 0;

    for (size_t i = 0; tree_history_due(f->tree, 0, age_ms, &ino); i++) {
        assert_true(i < 100);
        OK(fixture_expire(f, ino, age_ms));
    }
}

static enum err remove_node(const char *path)
{
    return fixture_remove(f, path, WIRE__REMOVE_WHAT__REMOVE_ANY);
}

/* ---- settings and borders ---- */

TEST_F(only_root_gives_a_lasting_directory_a_history)
{
    OK(fixture_create(f, "/file", NODE_FILE, "x"));
    assert_int_equal(fixture_history(f, "/file", ACTION(KEEP)), ERR_NOT_DIR);
    OK(fixture_create_with(f, "/e", CREATE_OP(.kind = WIRE__KIND__KIND_DIR, .ephemeral = true)));
    assert_int_equal(fixture_history(f, "/e", ACTION(KEEP)), ERR_INVALID);
    assert_int_equal(fixture_history(f, "/o", ACTION(FORGET)), ERR_NO_HISTORY);
    fixture_become(f, 1000, 1000);
    assert_int_equal(fixture_history(f, "/o", ACTION(KEEP)), ERR_PERM);
    assert_int_equal(fixture_history(f, "/h", ACTION(FORGET)), ERR_PERM);
}

TEST_F(an_older_level_refuses_a_history)
{
    struct tree_fixture *old = fixture_new();

    fixture_open(old, 1);
    OK(fixture_raise(old, FEATURE_HISTORY - 1));
    assert_int_equal(fixture_history(old, "/", ACTION(KEEP)), ERR_MALFORMED);
    fixture_free(old);
}

TEST_F(no_name_crosses_a_border)
{
    OK(fixture_create(f, "/h/f", NODE_FILE, "x"));
    OK(fixture_create(f, "/h/run", NODE_DIR, NULL));
    assert_int_equal(fixture_rename(f, "/h/f", "/o/f", FIXTURE_RENAME), ERR_CROSS_HISTORY);
    assert_int_equal(fixture_link(f, "/h/f", "/o/f"), ERR_CROSS_HISTORY);
    OK(fixture_link(f, "/h/f", "/h/run/f"));
    assert_int_equal(fixture_history(f, "/h/run", ACTION(NONE)), ERR_CROSS_HISTORY);
    OK(remove_node("/h/run/f"));
    OK(fixture_history(f, "/h/run", ACTION(NONE)));
    assert_int_equal(fixture_rename(f, "/h/f", "/h/run/f", FIXTURE_RENAME), ERR_CROSS_HISTORY);
    OK(fixture_history(f, "/h/run", ACTION(INHERIT)));
    OK(fixture_rename(f, "/h/f", "/h/run/f", FIXTURE_RENAME));
}

TEST_F(a_directory_stays_until_its_history_ends)
{
    OK(fixture_create(f, "/h/f", NODE_FILE, "x"));
    uint64_t then = now();
    OK(remove_node("/h/f"));
    assert_int_equal(remove_node("/h"), ERR_HAS_HISTORY);
    assert_int_equal(fixture_rename(f, "/o", "/h", FIXTURE_RENAME), ERR_HAS_HISTORY);
    OK(fixture_rename(f, "/h", "/o/h", FIXTURE_RENAME));
    expect_at("/o/h/f", then, "x");
    OK(fixture_history(f, "/o/h", ACTION(NONE)));
    assert_int_equal(err_at("/o/h/f", then), ERR_NO_HISTORY);
    OK(remove_node("/o/h"));
    expire_all(1);
    assert_int_equal(rows_of('C') + rows_of('H') + rows_of('J'), 0);
}

TEST_F(no_history_moves_into_a_staging_directory)
{
    OK(fixture_create_with(
        f, "/s",
        CREATE_OP(.kind = WIRE__KIND__KIND_DIR, .mode = 0700, .ephemeral = true, .staging = true)));
    OK(fixture_create(f, "/s/new", NODE_DIR, NULL));
    assert_int_equal(fixture_rename(f, "/h", "/s/h", FIXTURE_RENAME), ERR_HAS_HISTORY);
    OK(fixture_rename(f, "/h", "/o/h", FIXTURE_RENAME));
    assert_int_equal(fixture_rename(f, "/s/new", "/o", FIXTURE_EXCHANGE), ERR_HAS_HISTORY);
    OK(fixture_history(f, "/o/h", ACTION(NONE)));
    OK(fixture_rename(f, "/s/new", "/o", FIXTURE_EXCHANGE));
}

TEST_F(no_history_moves_below_a_directory_that_ends_with_a_session)
{
    OK(fixture_create_ephemeral(f, "/e", NODE_DIR));
    assert_int_equal(fixture_rename(f, "/h", "/e/h", FIXTURE_RENAME), ERR_HAS_HISTORY);
    OK(fixture_create(f, "/e/d", NODE_DIR, NULL));
    assert_int_equal(fixture_rename(f, "/e/d", "/h", FIXTURE_EXCHANGE), ERR_HAS_HISTORY);
    OK(fixture_create_with(
        f, "/s",
        CREATE_OP(.kind = WIRE__KIND__KIND_DIR, .mode = 0700, .ephemeral = true, .staging = true)));
    OK(fixture_create(f, "/s/d", NODE_DIR, NULL));
    assert_int_equal(fixture_rename(f, "/h", "/s/d/h", FIXTURE_RENAME), ERR_HAS_HISTORY);
    OK(fixture_rename(f, "/o", "/s/d/o", FIXTURE_RENAME));
}

TEST_F(locks_and_excluded_directories_use_no_room)
{
    OK(fixture_create(f, "/h/run", NODE_DIR, NULL));
    OK(fixture_history(f, "/h/run", ACTION(NONE)));
    uint64_t bytes = history_of("/h").bytes;
    OK(fixture_create(f, "/h/run/pid", NODE_FILE, "1"));
    OK(fixture_create_with(f, "/h/lock",
                           CREATE_OP(.kind = WIRE__KIND__KIND_DIR, .ephemeral = true)));
    OK(fixture_create(f, "/h/lock/pid", NODE_FILE, "1"));
    OK(fixture_write(f, "/h/lock/pid", "2"));
    assert_int_equal(err_at("/h/lock", now()), ERR_NO_NODE);
    OK(fixture_close(f, f->session, f->epoch));
    assert_int_equal(history_of("/h").bytes, bytes);
}

TEST_F(the_permissions_of_then_guard_the_past)
{
    OK(fixture_create(f, "/h/f", NODE_FILE, "open"));
    uint64_t open = now();
    OK(fixture_setattr(f, "/h/f", SETATTR_OP(.set_mode = true, .mode = 0600)));
    OK(fixture_write(f, "/h/f", "secret"));
    uint64_t secret = now();
    OK(fixture_write(f, "/h/f", "open again"));
    OK(fixture_setattr(f, "/h/f", SETATTR_OP(.set_mode = true, .mode = 0666)));
    fixture_become(f, 1000, 1000);
    expect_at("/h/f", open, "open");
    assert_int_equal(err_at("/h/f", secret), ERR_ACCESS);
    Wire__Address *from = AT("/h/f");
    from->zxid = secret;
    assert_int_equal(fixture_write_with(f, "/h/f", WRITE_OP(.from = from)), ERR_ACCESS);
    assert_int_equal(fixture_apply(f, REQUEST_REMOVE(from)->op), ERR_MALFORMED);
    assert_int_equal(err_at("/h/f", now() + 1), ERR_HISTORY_FUTURE);
}

/* ---- the log ---- */

static bool add_line(void *arg, const struct tree_logged *change)
{
    OK(buffer_printf(arg, "%c%.*s%.*s ", change->rights ? 'p' : " cwxdr"[change->kind],
                     (int)change -> path.len, change->path.bytes, (int)change->to_path.len,
                     change->to_path.bytes));
    return false; /* pages of one change */
}

static void expect_log(const char *below, const char *expected)
{
    const struct tree_history history = history_of("/h");
    struct tree_log_cursor cursor = {.zxid = UINT64_MAX};
    struct buffer text = {0};

    while (!tree_history_log(f->tree, &history, name_of(below), &cursor, add_line, &text)) {
    }
    OK(buffer_append(&text, "", 1));
    assert_string_equal(text.data, expected);
    buffer_done(&text);
}

TEST_F(the_log_of_a_path_has_its_changes_and_the_renames_above)
{
    OK(fixture_create(f, "/h/d", NODE_DIR, NULL));
    OK(fixture_create(f, "/h/d/f", NODE_FILE, "x"));
    OK(fixture_link(f, "/h/d/f", "/h/g"));
    OK(fixture_write(f, "/h/g", "y"));
    uint64_t written = now();
    OK(fixture_setattr(f, "/h/g", SETATTR_OP(.set_mtime = true)));
    OK(fixture_rename(f, "/h/d", "/h/e", FIXTURE_RENAME));
    OK(remove_node("/h/e/f"));
    expect_log("/d/f", "r/d/e w/d/f c/d/f ");
    expect_log("/e", "d/e/f r/d/e ");
    expect_log("/none", "");
    struct tree_history history = history_of("/h");
    assert_int_equal(tree_history_newest(f->tree, &history, name_of("/g")), written);
    OK(fixture_setattr(f, "/h/g", SETATTR_OP(.set_mode = true)));
    OK(fixture_xattr(f, "/h", XATTR_OP(.name = wire_bytes("user.a", 6))));
    expect_log("", "x p/g d/e/f r/d/e w/g w/d/f c/g c/d/f c/d ");
}

TEST_F(the_log_pages_through_a_large_entry_and_finds_deep_paths)
{
    struct buffer expected = {0};
    Wire__Part *parts[200];
    char path[64] = "/h";

    for (size_t i = 0; i < 18; i++) {
        (void)snprintf(path + 2 + 2 * i, 3, "/%c", 'a');
        OK(fixture_create(f, path, i < 17 ? NODE_DIR : NODE_FILE, NULL));
    }
    Wire__Part *write =
        WIRE(Part, part, .body_case = WIRE__PART__BODY_WRITE, .write = WRITE_OP(.at = AT(path)));
    for (size_t i = 0; i < 200; i++) {
        parts[i] = write;
        OK(buffer_printf(&expected, "w%s ", path + 2));
    }
    OK(fixture_apply(f, REQUEST_MULTI(parts, 200)->op));
    OK(fixture_create(f, "/h/a/a/a/a/a/a/a/a/a/a/a/a/a/a/a/a/other", NODE_FILE, NULL));
    OK(buffer_printf(&expected, "c%s ", path + 2));
    OK(buffer_append(&expected, "", 1));
    expect_log(path + 2, (const char *)expected.data);
    buffer_done(&expected);
}

/* Returns the newest change of a new file at this depth, after many writes to its neighbour. */
static uint64_t newest_beside_busy_file(char letter, size_t depth, uint64_t *out_created)
{
    char path[64] = "/h";
    char busy[64];

    for (size_t i = 0; i < depth; i++) {
        (void)snprintf(path + 2 + 2 * i, 3, "/%c", letter);
        OK(fixture_create(f, path, i + 1 < depth ? NODE_DIR : NODE_FILE, NULL));
    }
    *out_created = now();
    memcpy(busy, path, sizeof(busy));
    busy[1 + 2 * depth] = 'z';
    OK(fixture_create(f, busy, NODE_FILE, NULL));
    for (size_t i = 0; i < 600; i++) {
        OK(fixture_write(f, busy, "x"));
    }
    const struct tree_history history = history_of("/h");
    return tree_history_newest(f->tree, &history, name_of(path + 2));
}

TEST_F(the_search_for_the_newest_change_of_a_deep_path_is_limited)
{
    uint64_t created = 0;

    uint64_t newest = newest_beside_busy_file('a', 16, &created);
    assert_int_equal(newest, created);
    newest = newest_beside_busy_file('b', 17, &created);
    assert_in_range(newest, now() - 300, now());
}

TEST_F(the_log_has_a_file_that_an_ephemeral_node_displaces)
{
    OK(fixture_create(f, "/h/f", NODE_FILE, "x"));
    OK(fixture_create_ephemeral(f, "/h/e", NODE_FILE));
    OK(fixture_rename(f, "/h/e", "/h/lock", FIXTURE_RENAME));
    OK(fixture_rename(f, "/h/lock", "/h/f", FIXTURE_EXCHANGE));
    OK(fixture_rename(f, "/h/f", "/h/lock", FIXTURE_RENAME));
    expect_log("", "r/f/lock r/lock/f c/f ");
}

TEST_F(a_time_names_the_last_change_before_it)
{
    uint64_t zxids[20];
    uint64_t found = 0;

    OK(fixture_create(f, "/h/f", NODE_FILE, NULL));
    for (int64_t i = 0; i < 20; i++) {
        f->now_ns = 10000 + 100 * i;
        OK(fixture_write(f, "/h/f", "x"));
        zxids[i] = now();
        OK(fixture_setattr(f, "/o", SETATTR_OP(.set_mtime = true)));
    }
    struct tree_history history = history_of("/h");
    for (int64_t time_ns = 10000; time_ns < 12000; time_ns += 50) {
        OK(tree_history_zxid_at(f->tree, &history, time_ns, &found));
        assert_int_equal(found, zxids[(time_ns - 10000) / 100]);
    }
    assert_int_equal(tree_history_zxid_at(f->tree, &history, history.since_ns - 1, &found),
                     ERR_HISTORY_EXPIRED);
}

/* ---- expiry ---- */

TEST_F(changes_expire_by_the_age_of_the_ensemble_not_by_the_date)
{
    OK(fixture_history(f, "/h", HISTORY(.keep_ms = 10000)));
    OK(fixture_create(f, "/h/f", NODE_FILE, "1"));
    uint64_t first = now();
    OK(fixture_write(f, "/h/f", "2"));
    uint64_t second = now();
    expire_all(1000);
    OK(fixture_write(f, "/h/f", "3"));
    f->now_ns += INT64_C(1) << 55;
    expire_all(10999);
    fixture_reopen(f);
    expect_at("/h/f", first, "1");
    expire_all(11000);
    assert_int_equal(err_at("/h/f", first), ERR_HISTORY_EXPIRED);
    expect_at("/h/f", second, "2");
    expire_all(21000);
    assert_int_equal(history_of("/h").bytes + rows_of('H') + rows_of('J'), 0);
    expect_at("/h/f", now(), "3");
}

TEST_F(a_full_history_drops_its_oldest_changes_and_refuses_no_write)
{
    OK(fixture_history(f, "/h", HISTORY(.bytes_max = 10000)));
    OK(fixture_create(f, "/h/f", NODE_FILE, "0"));
    for (size_t i = 0; i < 200; i++) {
        OK(fixture_write(f, "/h/f", i % 2 == 0 ? "even" : "odd"));
        assert_true(history_of("/h").bytes <= 10000);
    }
    assert_true(history_of("/h").bytes > 9000);
    expect_at("/h/f", now() - 11, "even");
}

TEST_F(forget_closes_the_past_at_once)
{
    OK(fixture_create(f, "/h/f", NODE_FILE, "password"));
    for (size_t i = 0; i < 500; i++) {
        OK(fixture_write(f, "/h/f", "password"));
    }
    OK(fixture_write(f, "/h/f", "none"));
    OK(fixture_history(f, "/h", ACTION(FORGET)));
    assert_int_equal(err_at("/h/f", now() - 2), ERR_HISTORY_EXPIRED);
    expect_log("", "");
    expire_all(1);
    assert_int_equal(rows_of('H'), 0);
}

/* ---- large data ---- */

static size_t turns;

static void count_turn(struct tree_fixture *fixture)
{
    (void)fixture;
    turns++;
}

/* Makes /h/f with "end" at this offset. */
static void make_large(uint64_t offset)
{
    OK(fixture_create(f, "/h/f", NODE_FILE, "start"));
    OK(fixture_write_with(f, "/h/f",
                          WRITE_OP(.truncate = true, .truncate_bytes = offset,
                                   .append = wire_bytes("end", 3), .bytes_max = FILE_BYTES_LIMIT)));
}

TEST_F(emptying_a_large_file_takes_several_turns)
{
    char text[16];

    make_large(16 * MIB);
    uint64_t then = now();
    turns = 0;
    f->between_turns = count_turn;
    OK(fixture_write(f, "/h/f", ""));
    assert_true(turns >= 8);
    OK(read_at("/h/f", then, 16 * MIB, text));
    assert_string_equal(text, "end");
}

TEST_F(an_append_copies_no_large_data)
{
    char text[16];

    make_large(100000);
    uint64_t then = now();
    OK(fixture_write_with(f, "/h/f", WRITE_OP(.append = wire_bytes("more", 4))));
    assert_true(history_of("/h").bytes < 10000);
    OK(read_at("/h/f", then, 100000, text));
    assert_string_equal(text, "end");
}

static bool has_reader(void *context, const struct node_attr *attr, const uint8_t *small_data)
{
    (void)context;
    (void)attr;
    (void)small_data;
    return true;
}

TEST_F(removed_data_stays_until_both_history_and_readers_release_it)
{
    tree_set_removal_hook(f->tree, &(struct tree_removal_hook){.take = has_reader});
    for (int is_reader_first = 0; is_reader_first < 2; is_reader_first++) {
        make_large(2 * MIB);
        uint64_t ino = fixture_attr(f, "/h/f").ino;
        OK(remove_node("/h/f"));
        if (is_reader_first) {
            tree_removed_drop(f->tree, ino);
            expect_at("/h/f", now() - 1, "start");
        }
        OK(fixture_history(f, "/h", ACTION(FORGET)));
        assert_int_equal(rows_of('D') == 0, is_reader_first);
        tree_removed_drop(f->tree, ino);
        assert_int_equal(rows_of('D') + rows_of('I') + rows_of('Z'), 0);
    }
}
