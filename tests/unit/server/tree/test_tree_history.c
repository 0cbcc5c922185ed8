/* SPDX-License-Identifier: Apache-2.0
 *
 * A directory with a history keeps its past. These tests cover the settings of a history, subdirectories with settings
 * of their own, the log of changes, expiry and large data. test_tree_past.c checks earlier states after random changes.
 */
#include "server/tree/nodes/history.h"
#include "server/tree/removal_hook.h"
#include "server/tree/tree_internal.h"
#include "tests/lib/tree_steps.h"

/* /h has a history, /o has none. */
static void prepare(void)
{
    make_dir("/h");
    make_dir("/o");
    assert_ok(set_history("/h", KEEP));
}

TREE_FIXTURE(prepare);

#define make_staging_dir(path) \
    make_with(path, NODE_DIR, .mode = 0700, .ephemeral = true, .staging = true)
#define read_past(path, then) steps_read(ADDRESS(BY_PATH(path), .zxid = (then)), 0, 15)

static void expect_past(const char *path, uint64_t zxid, uint64_t offset, const char *text)
{
    assert_ok(steps_read(ADDRESS(BY_PATH(path), .zxid = zxid), offset, 15));
    assert_text(last_read.data, text);
}

/* Returns the history of /h. */
static const struct tree_history *history(void)
{
    static struct tree_history found;
    size_t len = 0;

    assert_ok(tree_history_find(TREE, NAME("/h"), current_reader(), &found, &len));
    return &found;
}

/* Applies all expiry entries that the leader would write when the ensemble has this age. */
static void expire_all(uint64_t age_ms)
{
    uint64_t ino = 0;

    for (size_t i = 0; tree_history_due(TREE, 0, age_ms, &ino); i++) {
        assert_true(i < 100);
        assert_ok(fixture_expire(tested, ino, age_ms));
    }
}

/* ---- settings and borders ---- */

TEST_F(only_root_sets_a_history_and_only_on_persistent_directories)
{
    make_file("/file", "x");
    make_ephemeral("/e", NODE_DIR);
    assert_err(set_history("/file", KEEP), ERR_NOT_DIR);
    assert_err(set_history("/e", KEEP), ERR_INVALID);
    assert_err(set_history("/o", FORGET), ERR_NO_HISTORY);
    become_user(1000);
    assert_err(set_history("/o", KEEP), ERR_PERM);
    assert_err(set_history("/h", FORGET), ERR_PERM);
}

TEST_AT_LEVEL(a_history_needs_its_level, FEATURE_HISTORY)
{
    start_tree(FEATURE_HISTORY - 1);
    assert_err(set_history("/", KEEP), ERR_MALFORMED);
}

TEST_F(no_rename_or_link_crosses_the_border_of_a_history)
{
    make_file("/h/f", "x");
    make_dir("/h/run");
    assert_err(rename_node("/h/f", "/o/f"), ERR_CROSS_HISTORY);
    assert_err(link_node("/h/f", "/o/f"), ERR_CROSS_HISTORY);

    assert_ok(link_node("/h/f", "/h/run/f"));
    assert_err(set_history("/h/run", NONE), ERR_CROSS_HISTORY);
    assert_ok(remove_node("/h/run/f"));
    assert_ok(set_history("/h/run", NONE));
    assert_err(rename_node("/h/f", "/h/run/f"), ERR_CROSS_HISTORY);
    assert_ok(set_history("/h/run", INHERIT));
    assert_ok(rename_node("/h/f", "/h/run/f"));
}

TEST_F(a_directory_stays_until_its_history_ends)
{
    make_file("/h/f", "x");
    uint64_t then = last_zxid();
    assert_ok(remove_node("/h/f"));
    assert_err(remove_node("/h"), ERR_HAS_HISTORY);
    assert_err(rename_node("/o", "/h"), ERR_HAS_HISTORY);
    assert_ok(rename_node("/h", "/o/h"));
    expect_past("/o/h/f", then, 0, "x");

    assert_ok(set_history("/o/h", NONE));
    assert_err(read_past("/o/h/f", then), ERR_NO_HISTORY);
    assert_ok(remove_node("/o/h"));
    expire_all(1);
    assert_int_equal(count_tree_rows("C") + count_tree_rows("H") + count_tree_rows("J"), 0);
}

TEST_F(no_history_moves_into_a_staging_directory)
{
    make_staging_dir("/s");
    make_dir("/s/new");
    assert_err(rename_node("/h", "/s/h"), ERR_HAS_HISTORY);
    assert_ok(rename_node("/h", "/o/h"));
    assert_err(exchange("/s/new", "/o"), ERR_HAS_HISTORY);
    assert_ok(set_history("/o/h", NONE));
    assert_ok(exchange("/s/new", "/o"));
}

TEST_AT_LEVEL(no_history_moves_below_a_directory_that_ends_with_a_session, FEATURE_HISTORY)
{
    make_ephemeral("/e", NODE_DIR);
    assert_err(rename_node("/h", "/e/h"), ERR_HAS_HISTORY);
    make_dir("/e/d");
    assert_err(exchange("/e/d", "/h"), ERR_HAS_HISTORY);

    make_staging_dir("/s");
    make_dir("/s/d");
    assert_err(rename_node("/h", "/s/d/h"), ERR_HAS_HISTORY);
    assert_ok(rename_node("/o", "/s/d/o"));
}

TEST_F(ephemeral_nodes_and_excluded_directories_use_no_space_in_a_history)
{
    make_dir("/h/run");
    assert_ok(set_history("/h/run", NONE));
    uint64_t bytes = history()->bytes;

    make_file("/h/run/pid", "1");
    make_ephemeral("/h/lock", NODE_DIR);
    make_file("/h/lock/pid", "1");
    assert_ok(write_text("/h/lock/pid", "2"));
    assert_err(read_past("/h/lock", last_zxid()), ERR_NO_NODE);
    assert_ok(close_session(tested->session));
    assert_int_equal(history()->bytes, bytes);
}

TEST_F(a_past_state_is_guarded_by_the_permissions_that_it_had)
{
    make_file("/h/f", "open");
    uint64_t open = last_zxid();
    change_mode("/h/f", 0600);
    assert_ok(write_text("/h/f", "secret"));
    uint64_t secret = last_zxid();
    assert_ok(write_text("/h/f", "open again"));
    change_mode("/h/f", 0666);

    become_user(1000);
    expect_past("/h/f", open, 0, "open");
    assert_err(read_past("/h/f", secret), ERR_ACCESS);
    assert_err(write_with("/h/f", .from = AT_PAST("/h/f", 4, secret)), ERR_ACCESS);
    assert_err(apply(REQUEST_REMOVE(AT_PAST("/h/f", 4, secret))), ERR_MALFORMED);
    assert_err(read_past("/h/f", last_zxid() + 1), ERR_HISTORY_FUTURE);
}

/* ---- the log ---- */

/* Prints a letter for the kind of the change (create, write, xattr, delete, rename, permissions), and its paths.
 * Returns false, so that each page has only one change. */
static bool add_change(void *arg, const struct tree_logged *change)
{
    const int letter = change->permissions ? 'p' : " cwxdr"[change->kind];
    const struct node_name from = change->path;
    const struct node_name to = change->to_path;

    buffer_printf(arg, "%c%.*s%.*s ", letter, (int)from.len, from.bytes, (int)to.len, to.bytes);
    return false;
}

static void expect_log(const char *path, const char *expected)
{
    struct tree_log_cursor cursor = {.zxid = UINT64_MAX};
    struct buffer text = {0};

    while (!tree_history_log(TREE, history(), NAME(path), &cursor, add_change, &text)) {
    }
    assert_text(text, expected);
    buffer_done(&text);
}

TEST_F(the_log_of_a_path_has_its_changes_and_the_renames_above_it)
{
    make_dir("/h/d");
    make_file("/h/d/f", "x");
    assert_ok(link_node("/h/d/f", "/h/g"));
    assert_ok(write_text("/h/g", "y"));
    uint64_t written = last_zxid();
    assert_ok(set_attr("/h/g", .set_mtime = true));
    assert_ok(rename_node("/h/d", "/h/e"));
    assert_ok(remove_node("/h/e/f"));

    expect_log("/d/f", "r/d/e w/d/f c/d/f ");
    expect_log("/e", "d/e/f r/d/e ");
    expect_log("/none", "");
    assert_int_equal(tree_history_newest(TREE, history(), NAME("/g")), written);

    change_mode("/h/g", 0);
    assert_ok(set_xattr("/h", "user.a", ""));
    expect_log("", "x p/g d/e/f r/d/e w/g w/d/f c/g c/d/f c/d ");
}

/* Makes a file `depth` names below /h, each of them this letter. Returns its path, valid until the next call. */
static const char *make_deep_file(char letter, size_t depth)
{
    static char path[64] = "/h";

    for (size_t i = 0; i < depth; i++) {
        (void)snprintf(path + 2 + 2 * i, 3, "/%c", letter);
        make_node(path, i + 1 < depth ? NODE_DIR : NODE_FILE, NULL);
    }
    return path;
}

TEST_F(the_log_pages_through_a_large_entry_and_finds_deep_paths)
{
    const char *path = make_deep_file('a', 18);
    struct buffer expected = {0};

    for (size_t i = 0; i < 200; i++) {
        add_part(PART(WRITE, write, WRITE_OP(.at = AT(path))));
        buffer_printf(&expected, "w%s ", path + 2);
    }
    assert_ok(apply(added_parts()));
    make_file("/h/a/a/a/a/a/a/a/a/a/a/a/a/a/a/a/a/other", NULL);
    buffer_printf(&expected, "c%s ", path + 2);
    expect_log(path + 2, (const char *)expected.data);
    buffer_done(&expected);
}

/* Makes a neighbour of the file, writes it many times, and returns the newest change of the file. */
static uint64_t newest_beside_busy_file(const char *path)
{
    const char *busy = formatted("%.*sz", (int)strlen(path) - 1, path);

    make_file(busy, NULL);
    for (size_t i = 0; i < 600; i++) {
        assert_ok(write_text(busy, "x"));
    }
    return tree_history_newest(TREE, history(), NAME(path + 2));
}

TEST_F(the_search_for_the_newest_change_of_a_deep_path_is_limited)
{
    const char *path = make_deep_file('a', 16);
    uint64_t created = last_zxid();

    assert_int_equal(newest_beside_busy_file(path), created);
    uint64_t newest = newest_beside_busy_file(make_deep_file('b', 17));
    assert_in_range(newest, last_zxid() - 300, last_zxid());
}

TEST_F(the_log_has_a_file_that_an_ephemeral_node_displaces)
{
    make_file("/h/f", "x");
    make_ephemeral("/h/e", NODE_FILE);
    assert_ok(rename_node("/h/e", "/h/lock"));
    assert_ok(exchange("/h/lock", "/h/f"));
    assert_ok(rename_node("/h/f", "/h/lock"));
    expect_log("", "r/f/lock r/lock/f c/f ");
}

TEST_F(a_time_names_the_last_change_before_it)
{
    uint64_t zxids[20];
    uint64_t found = 0;

    make_file("/h/f", NULL);
    for (int64_t i = 0; i < 20; i++) {
        tested->now_ns = 10000 + 100 * i;
        assert_ok(write_text("/h/f", "x"));
        zxids[i] = last_zxid();
        assert_ok(set_attr("/o", .set_mtime = true));
    }

    const struct tree_history *of_h = history();
    for (int64_t time_ns = 10000; time_ns < 12000; time_ns += 50) {
        assert_ok(tree_history_zxid_at(TREE, of_h, time_ns, &found));
        assert_int_equal(found, zxids[(time_ns - 10000) / 100]);
    }
    assert_err(tree_history_zxid_at(TREE, of_h, of_h->since_ns - 1, &found), ERR_HISTORY_EXPIRED);
}

/* ---- expiry ---- */

TEST_F(changes_expire_by_the_age_of_the_ensemble_not_by_the_date)
{
    assert_ok(history_with("/h", .keep_ms = 10000));
    make_file("/h/f", "1");
    uint64_t first = last_zxid();
    assert_ok(write_text("/h/f", "2"));
    expire_all(1000);
    assert_ok(write_text("/h/f", "3"));

    tested->now_ns += INT64_C(1) << 55;
    expire_all(10999);
    reopen();
    expect_past("/h/f", first, 0, "1");
    expire_all(11000);
    assert_err(read_past("/h/f", first), ERR_HISTORY_EXPIRED);
    expect_past("/h/f", first + 1, 0, "2");
    expire_all(21000);
    assert_int_equal(history()->bytes + count_tree_rows("H") + count_tree_rows("J"), 0);
    expect_past("/h/f", last_zxid(), 0, "3");
}

TEST_F(a_full_history_drops_its_oldest_changes_and_refuses_no_write)
{
    assert_ok(history_with("/h", .bytes_max = 10000));
    make_file("/h/f", "0");
    for (size_t i = 0; i < 200; i++) {
        assert_ok(write_text("/h/f", i % 2 == 0 ? "even" : "odd"));
        assert_true(history()->bytes <= 10000);
    }
    assert_true(history()->bytes > 9000);
    expect_past("/h/f", last_zxid() - 11, 0, "even");
}

TEST_F(forgetting_makes_the_past_unreadable_at_once)
{
    make_file("/h/f", "password");
    for (size_t i = 0; i < 500; i++) {
        assert_ok(write_text("/h/f", "password"));
    }
    assert_ok(write_text("/h/f", "none"));

    assert_ok(set_history("/h", FORGET));
    assert_err(read_past("/h/f", last_zxid() - 2), ERR_HISTORY_EXPIRED);
    expect_log("", "");
    expire_all(1);
    assert_int_equal(count_tree_rows("H"), 0);
}

/* ---- large data ---- */

/* Makes /h/f with "start" at its start and "end" at this offset. */
static void make_large(uint64_t offset)
{
    make_file("/h/f", "start");
    assert_ok(write_with("/h/f", .truncate = true, .truncate_bytes = offset,
                         .append = wire_text("end"), .bytes_max = FILE_BYTES_LIMIT));
}

TEST_AT_LEVEL(emptying_a_large_file_takes_several_iterations, FEATURE_HISTORY)
{
    make_large(16 * MIB);
    assert_ok(write_text("/h/f", ""));
    assert_true(tested->pauses >= 8);
    expect_past("/h/f", last_zxid() - 1, 16 * MIB, "end");
}

TEST_F(an_append_copies_no_large_data)
{
    make_large(100000);
    assert_ok(write_with("/h/f", .append = wire_text("more")));
    assert_true(history()->bytes < 10000);
    expect_past("/h/f", last_zxid() - 1, 100000, "end");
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
    tree_set_removal_hook(TREE, &(struct tree_removal_hook){.take = has_reader});
    for (int is_reader_first = 0; is_reader_first < 2; is_reader_first++) {
        make_large(2 * MIB);
        uint64_t ino = attr_of("/h/f").ino;
        assert_ok(remove_node("/h/f"));
        if (is_reader_first) {
            tree_removed_drop(TREE, ino);
            assert_ok(read_past("/h/f", last_zxid() - 1));
            assert_memory_equal(last_read.data.data, "start", 6);
        }
        assert_ok(set_history("/h", FORGET));
        assert_int_equal(count_tree_rows("D") == 0, is_reader_first);
        tree_removed_drop(TREE, ino);
        assert_int_equal(count_tree_rows("D") + count_tree_rows("I") + count_tree_rows("Z"), 0);
    }
}

/* ---- the past and the present ---- */

TEST_F(data_that_a_private_file_still_has_needs_todays_permission)
{
    static const char *const files[] = {"/h/same",  "/h/longer", "/h/replaced",
                                        "/h/dir/f", "/h/moved",  "/h/other"};

    make_dir("/h/dir");
    make_with("/h/copy", NODE_FILE, .mode = 0666);
    for (size_t i = 0; i < COUNT(files); i++) {
        make_file(files[i], "tiger");
    }
    uint64_t then = last_zxid();
    assert_ok(write_text("/h/longer", "tiger42"));
    assert_ok(write_text("/h/other", "horse"));
    make_file("/h/new", "tiger");
    assert_ok(rename_node("/h/new", "/h/replaced"));
    assert_ok(rename_node("/h/moved", "/h/dir/moved"));
    change_mode("/h/same", 0600);
    change_mode("/h/longer", 0600);
    change_mode("/h/replaced", 0600);
    change_mode("/h/other", 0600);
    change_mode("/h/dir", 0700);
    expect_past("/h/same", then, 0, "tiger");

    become_user(1000);
    for (size_t i = 0; i < COUNT(files) - 1; i++) {
        assert_err(read_past(files[i], then), ERR_ACCESS_NOW);
        assert_err(write_with("/h/copy", .from = AT_PAST(files[i], strlen(files[i]), then)),
                   ERR_ACCESS_NOW);
    }
    expect_past("/h/other", then, 0, "tiger");
}

static bool count_child(void *arg, const uint8_t *name, size_t name_len, uint64_t cookie, bool same,
                        const struct node_attr *attr)
{
    (void)name, (void)name_len, (void)cookie, (void)same, (void)attr;
    ++*(size_t *)arg;
    return true;
}

/* Checks how many names /h had, and returns the number of pages that the listing takes. */
static size_t list_past(uint64_t zxid, size_t names)
{
    uint64_t cookie = 0;
    size_t count = 0;
    size_t pages = 1;

    assert_ok(lookup_at(BY_PATH("/h"), .zxid = zxid));
    while (!tree_past_children(TREE, &last_read.attr, &cookie, count_child, &count)) {
        pages++;
    }
    assert_int_equal(count, names);
    return pages;
}

TEST_F(a_recent_listing_does_not_visit_names_that_were_removed_before)
{
    make_file("/h/first", "x");
    uint64_t old = last_zxid();
    assert_ok(remove_node("/h/first"));
    for (size_t i = 0; i < 600; i++) {
        make_file(formatted("/h/temporary%zu", i), "x");
        assert_ok(remove_node(formatted("/h/temporary%zu", i)));
    }
    make_file("/h/last", "x");
    uint64_t recent = last_zxid();
    assert_int_equal(list_past(recent, 1), 1);
    assert_ok(rename_node("/h/last", "/h/renamed"));
    make_file("/h/later", "x");
    assert_int_equal(list_past(recent, 1), 1);
    assert_true(list_past(old, 1) > 1);
}

/* Returns the number of scans that a listing of /h takes. */
static uint64_t scans_of_listing(uint64_t zxid, size_t names)
{
    uint64_t before = TREE->scans;

    (void)list_past(zxid, names);
    return TREE->scans - before;
}

TEST_F(a_past_listing_seeks_only_the_names_that_have_changed_since)
{
    make_dir("/h/own");
    assert_ok(set_history("/h/own", KEEP));
    for (size_t i = 0; i < 500; i++) {
        make_file(formatted("/h/%zu", i), "x");
    }
    uint64_t pinned = last_zxid();
    assert_in_range(scans_of_listing(pinned, 500), 1, 5);
    for (size_t i = 0; i < 10; i++) {
        assert_ok(remove_node(formatted("/h/%zu", i)));
        assert_ok(rename_node(formatted("/h/%zu", 100 + i), formatted("/h/new%zu", i)));
    }
    assert_in_range(scans_of_listing(pinned, 500), 30, 40);
}

static struct kv real_kv;
static size_t seeks;

static void count_seek(void *context, const void *from, size_t from_len, size_t prefix_len,
                       bool (*each)(void *arg, const uint8_t *key, size_t key_len,
                                    const uint8_t *value, size_t value_len),
                       void *arg)
{
    seeks++;
    real_kv.scan(context, from, from_len, prefix_len, each, arg);
}

static bool count_name(void *arg, const uint8_t *name, size_t name_len, uint64_t cookie, bool same,
                       const struct node_attr *attr)
{
    (void)name, (void)name_len, (void)cookie, (void)same, (void)attr;
    ++*(size_t *)arg;
    return true;
}

TEST_F(lookups_and_listings_of_removed_files_seek_once_for_each)
{
    const struct tree_identity trusted = {.trusted = true};
    struct node_attr attr;

    make_dir("/h/a");
    make_dir("/h/a/b");
    for (size_t i = 0; i < 100; i++) {
        make_file(formatted("/h/a/b/%zu", i), "x");
    }
    uint64_t old = last_zxid();
    for (size_t i = 0; i < 100; i++) {
        assert_ok(remove_node(formatted("/h/a/b/%zu", i)));
    }
    assert_ok(remove_node("/h/a/b"));
    assert_ok(remove_node("/h/a"));
    real_kv = TREE->kv;
    TREE->kv.scan = count_seek;
    for (size_t i = 0; i < 100; i++) {
        const char *path = formatted("/h/a/b/%zu", i);
        const struct tree_address at = {
            .path = (const uint8_t *)path, .path_len = strlen(path), .zxid = old};
        assert_ok(tree_lookup(TREE, &at, &trusted, &attr, /* parent */ NULL));
    }
    assert_in_range(seeks, 100, 200);
    seeks = 0;
    uint64_t cookie = 0;
    size_t names = 0;
    const struct tree_address dir = {.path = (const uint8_t *)"/h/a/b", .path_len = 6, .zxid = old};
    assert_ok(tree_lookup(TREE, &dir, &trusted, &attr, /* parent */ NULL));
    assert_true(tree_past_children(TREE, &attr, &cookie, count_name, &names));
    TREE->kv = real_kv;
    assert_int_equal(names, 100);
    assert_in_range(seeks, 100, 110);
}

TEST_F(readers_of_different_versions_each_search_the_journal_once)
{
    uint64_t versions[8];

    for (size_t i = 0; i < 8; i++) {
        make_file(formatted("/h/%zu", i), "x");
        versions[i] = last_zxid();
    }
    assert_ok(remove_node("/h/0"));
    uint64_t first[8];
    for (size_t i = 0; i < 8; i++) {
        first[i] = scans_of_listing(versions[i], i + 1);
    }
    for (size_t i = 0; i < 8; i++) {
        assert_true(scans_of_listing(versions[i], i + 1) < first[i]);
    }
}

TEST_F(a_long_search_goes_on_with_each_page)
{
    for (size_t i = 0; i < 1200; i++) {
        make_file(formatted("/h/%zu", i), "x");
    }
    uint64_t old = last_zxid();
    for (size_t i = 0; i < 1200; i++) {
        assert_ok(remove_node(formatted("/h/%zu", i)));
    }
    uint64_t first = scans_of_listing(old, 1200);
    uint64_t second = scans_of_listing(old, 1200);
    assert_true(second < first);
    assert_in_range(second, 1200, 1300);
}

TEST_F(a_kept_search_follows_later_changes_and_keeps_directories_apart)
{
    make_dir("/h/sub");
    make_file("/h/sub/inner", "x");
    make_file("/h/a", "x");
    make_file("/h/b", "x");
    uint64_t old = last_zxid();

    assert_ok(remove_node("/h/sub/inner"));
    assert_ok(remove_node("/h/a"));
    assert_int_equal(list_past(old, 3), 1);
    assert_ok(remove_node("/h/b"));
    assert_int_equal(list_past(old, 3), 1);
    for (size_t i = 0; i < 100; i++) {
        assert_ok(remove_node("/h/sub"));
        make_dir("/h/sub");
        assert_int_equal(list_past(old + 2 * i + 5, 1), 1); /* displaces the oldest search */
    }
    (void)list_past(old, 3);
}

TEST_F(a_page_of_a_past_listing_is_bounded_even_if_it_shows_no_name)
{
    for (size_t i = 0; i < 2000; i++) {
        make_ephemeral(formatted("/h/%zu", i), NODE_FILE);
    }
    assert_int_equal(list_past(last_zxid(), 0), 2);
}
