/* SPDX-License-Identifier: Apache-2.0
 *
 * The tree finds, makes, removes and lists nodes.
 */
#include "tests/lib/tree_steps.h"

TREE_FIXTURE(NULL);

TEST_F(an_empty_tree_has_a_root_directory)
{
    expect_attr("/", .ino == ROOT_INO, .kind == NODE_DIR, .mode == 0755, .children == 0);
    expect_path(ROOT_INO, "/");
}

TEST_F(a_create_sets_all_attributes)
{
    tested->now_ns = 5000;
    make_with("/f", NODE_FILE, .mode = 0640, .uid = 7, .gid = 8, .data = wire_text("abc"),
              .holder = wire_text("host 1 sh"));
    uint64_t zxid = RESULT.zxid;

    expect_attr("/f", .kind == NODE_FILE, .mode == 0640, .uid == 7, .gid == 8, .data_bytes == 3,
                .parent == ROOT_INO, .version == 0, .owner == 0);
    expect_attr("/f", .atime_ns == 5000, .mtime_ns == 5000, .ctime_ns == 5000, .birth_ns == 5000,
                .children_mtime_ns == 5000);
    expect_attr("/f", .czxid == zxid, .mzxid == zxid, .pzxid == zxid, .azxid == zxid);
    expect_data("/f", "abc");
}

TEST_F(a_create_reports_its_node_its_parent_and_its_change)
{
    make_dir("/d");
    expect_result(.session == tested->session, .sequence == tested->sequence, .replayed == false,
                  .has_attr, .attr.ino == RESULT.ino, .change_count == 1);
    expect_result(.has_parent_attr, .parent_attr.children == 1, .parent_attr.subdirs == 1);
    expect_name(RESULT.name, "d");
    expect_fields(RESULT.changes[0], .kind == CHANGE_CREATED, .zxid == RESULT.zxid,
                  .parent == ROOT_INO, .ino == RESULT.ino, .attr.kind == NODE_DIR,
                  .parent_attr.children == 1);
}

TEST_F(inos_are_never_used_again)
{
    make_file("/a", NULL);
    uint64_t first = RESULT.ino;
    assert_ok(remove_node("/a"));
    reopen();
    make_file("/a", NULL);
    assert_true(RESULT.ino > first);
}

TEST_F(creating_an_existing_name_fails)
{
    make_file("/a", "old");
    assert_err(create_node("/a", NODE_FILE, "new"), ERR_EXISTS);
    assert_err(create_node("/a", NODE_DIR, NULL), ERR_EXISTS);
    assert_err(create_node("/", NODE_DIR, NULL), ERR_EXISTS);
    expect_data("/a", "old");
}

TEST_F(a_create_needs_a_parent_that_may_have_children)
{
    make_file("/file", NULL);
    make_node("/link", NODE_SYMLINK, "/file");
    make_plain("/plain", "data");
    assert_err(create_node("/no/a", NODE_FILE, NULL), ERR_NO_NODE);
    assert_err(create_node("/file/a", NODE_FILE, NULL), ERR_NOT_DIR);
    assert_err(create_node("/link/a", NODE_FILE, NULL), ERR_NOT_DIR);
    assert_err(create_node("/link/a/b", NODE_FILE, NULL), ERR_NOT_DIR);
    make_file("/plain/a", NULL);
    expect_attr("/plain", .children == 1);
}

TEST_AT_LEVEL(bad_names_are_refused, FEATURE_BASE)
{
    const char *longest = formatted("/%s", repeated('n', NAME_BYTES_OLD));
    char path[SHORT_PATH_BYTES_MAX + 2] = "";

    assert_err(create_node("a", NODE_FILE, NULL), ERR_BAD_NAME);
    assert_err(create_node("/a/", NODE_FILE, NULL), ERR_NO_NODE);
    assert_err(create_node("//a", NODE_FILE, NULL), ERR_BAD_NAME);
    assert_err(create_node("/.", NODE_FILE, NULL), ERR_BAD_NAME);
    assert_err(create_node("/..", NODE_DIR, NULL), ERR_BAD_NAME);
    make_file(longest, NULL);
    assert_err(create_node(formatted("%sn", longest), NODE_FILE, NULL), ERR_NAME_TOO_LONG);

    for (size_t i = 0; i < sizeof(path) - 1; i++) {
        path[i] = i % 2 == 0 ? '/' : 'x';
    }
    assert_err(remove_node(path), ERR_NAME_TOO_LONG);
}

/* Old entries must get the errors that they got at first, because the digest covers the saved answers. */
TEST_AT_LEVEL(the_limit_of_paths_rises_with_its_level, FEATURE_LONG_PATHS - 1)
{
    char path[SHORT_PATH_BYTES_MAX + 3] = "/";
    char *name = path + SHORT_PATH_BYTES_MAX - 1;

    memset(path + 1, 'd', SHORT_PATH_BYTES_MAX - 2);
    make_dir(path);
    memcpy(name, "/f", sizeof "/f");
    assert_err(remove_node(path), ERR_NAME_TOO_LONG);
    memcpy(name, "/ff", sizeof "/ff");
    assert_err(create_node(path, NODE_FILE, NULL), ERR_MALFORMED);
    expect_result(.sequence == tested->sequence);
    assert_err(apply(TRANSACTION(PART_CHECK(path))), ERR_MALFORMED);
    raise_level(FEATURE_LONG_PATHS);
    make_file(path, NULL);
    assert_err(create_node("/link", NODE_SYMLINK, path), ERR_NAME_TOO_LONG);
}

TEST_F(a_symlink_needs_a_target_and_a_fifo_takes_no_data)
{
    assert_err(create_node("/l", NODE_SYMLINK, NULL), ERR_INVALID);
    assert_err(create_node("/p", NODE_FIFO, "data"), ERR_INVALID);
    make_node("/p", NODE_FIFO, NULL);
    make_node("/l", NODE_SYMLINK, "target");
    expect_data("/l", "target");
}

TEST_F(sequential_names_count_the_creates_of_the_parent)
{
    make_dir("/q");
    make_with("/q/job-", NODE_PLAIN, .sequential = true);
    expect_name(RESULT.name, "job-0000000000");
    assert_ok(remove_node("/q/job-0000000000"));
    make_with("/q/job-", NODE_PLAIN, .sequential = true);
    expect_name(RESULT.name, "job-0000000001");

    make_with("/q/", NODE_PLAIN, .sequential = true);
    expect_name(RESULT.name, "0000000002");
    expect_path(RESULT.ino, "/q/0000000002");
    make_with("/", NODE_PLAIN, .sequential = true);
    expect_path(RESULT.ino, "/0000000001");
}

TEST_F(the_cversion_counts_creates_and_removals)
{
    make_dir("/d");
    expect_attr("/d", .cversion == 0);
    make_file("/d/a", NULL);
    make_file("/d/b", NULL);
    expect_attr("/d", .cversion == 2);
    assert_ok(remove_node("/d/a"));
    expect_attr("/d", .cversion == 3);
}

TEST_F(new_names_change_the_times_of_their_directory)
{
    make_dir("/d");
    struct node_attr before = attr_of("/d");
    tested->now_ns = 9000;
    make_file("/d/a", NULL);
    expect_attr("/d", .children_mtime_ns == 9000, .ctime_ns == 9000, .pzxid == RESULT.zxid,
                .azxid == RESULT.zxid, .mtime_ns == before.mtime_ns, .mzxid == before.mzxid);
}

TEST_F(the_mtime_of_a_directory_strictly_grows)
{
    make_dir("/d");
    tested->now_ns = 9000;
    make_file("/d/a", NULL);
    tested->now_ns = 9000;
    make_file("/d/b", NULL);
    expect_attr("/d", .children_mtime_ns == 9001);
    tested->now_ns = 8000; /* The clock of a new leader is behind. */
    assert_ok(remove_node("/d/b"));
    expect_attr("/d", .children_mtime_ns == 9002);
}

TEST_F(a_setgid_directory_gives_its_group_to_new_nodes_in_it)
{
    make_with("/d", NODE_DIR, .mode = 02775, .gid = 50);
    make_with("/d/sub", NODE_DIR, .mode = 0755, .gid = 60);
    make_with("/d/file", NODE_FILE, .mode = 0755, .gid = 60);
    expect_attr("/d/sub", .gid == 50, .mode == 02755);
    expect_attr("/d/file", .gid == 50, .mode == 0755);
}

TEST_F(an_address_may_be_an_ino_with_or_without_a_name)
{
    make_dir("/d");
    uint64_t dir = RESULT.ino;
    make_file("/d/f", NULL);
    uint64_t file = RESULT.ino;

    assert_ok(lookup_at(.ino = file));
    expect_fields(last_read, .attr.ino == file, .parent.ino == dir);
    assert_ok(lookup_at(BY_NAME(dir, "f")));
    expect_fields(last_read, .attr.ino == file, .parent.ino == dir);
    assert_err(lookup_at(BY_NAME(file, "f")), ERR_NOT_DIR);
    assert_err(lookup_at(BY_NAME(999, "f")), ERR_STALE);
    assert_err(lookup_at(.ino = 999), ERR_STALE);
    assert_int_equal(last_read.parent.ino, UINT64_MAX);
}

TEST_F(a_lookup_of_a_missing_name_reports_the_parent)
{
    make_dir("/d");
    assert_err(lookup_at(BY_PATH("/d/no")), ERR_NO_NODE);
    assert_int_equal(last_read.parent.ino, RESULT.ino);
    assert_err(lookup_at(BY_PATH("/d/no/no")), ERR_NO_NODE);
    assert_int_equal(last_read.parent.ino, UINT64_MAX);
}

TEST_F(a_removal_takes_a_node_and_all_its_rows)
{
    const size_t len = DATA_INLINE_BYTES_MAX + 1;

    make_file("/f", repeated('x', len));
    assert_int_equal(tree_data_bytes(TREE), len);
    assert_ok(remove_file("/f"));
    expect_fields(RESULT.changes[0], .kind == CHANGE_REMOVED, .attr.data_bytes == len,
                  .parent_attr.children == 0);
    expect_missing("/f");
    expect_node_count(1);
    assert_int_equal(tree_data_bytes(TREE), 0);
}

TEST_F(a_removal_takes_only_the_requested_kind_of_node)
{
    make_file("/f", NULL);
    make_dir("/d");
    make_plain("/plain", "data");
    assert_err(remove_dir("/f"), ERR_NOT_DIR);
    assert_err(remove_file("/d"), ERR_IS_DIR);
    assert_err(remove_dir("/plain"), ERR_NOT_DIR);
    assert_err(remove_node("/no"), ERR_NO_NODE);
    assert_err(remove_node("/"), ERR_INVALID);
    assert_ok(remove_file("/plain"));
    assert_ok(remove_dir("/d"));
}

TEST_F(nodes_with_children_are_not_removed)
{
    make_dir("/d");
    make_file("/d/a", NULL);
    make_plain("/p", "data");
    make_plain("/p/a", NULL);
    assert_err(remove_dir("/d"), ERR_NOT_EMPTY);
    assert_err(remove_node("/d"), ERR_NOT_EMPTY);
    assert_err(remove_node("/p"), ERR_NOT_EMPTY);
    assert_err(remove_file("/p"), ERR_IS_DIR);
}

TEST_F(rmdir_refuses_a_directory_with_data)
{
    make_node("/d", NODE_DIR, "data");
    assert_err(remove_dir("/d"), ERR_NOT_EMPTY);
    assert_ok(write_text("/d", ""));
    assert_ok(remove_dir("/d"));
}

TEST_F(a_removal_of_another_version_is_refused)
{
    make_file("/f", NULL);
    assert_ok(write_text("/f", "x"));
    assert_err(apply(REQUEST_REMOVE(AT("/f"), .if_version = true, .version = 0)), ERR_BAD_VERSION);
    assert_ok(apply(REQUEST_REMOVE(AT("/f"), .if_version = true, .version = 1)));
}

/* ---- listing ---- */

/* A listing of files whose names are numbers. */
struct listing {
    /* children that still fit in this page; a child with the same cookie as the previous one always fits */
    size_t room;
    uint64_t cookie;
    bool end;
    char seen[500];
};

static bool take(void *arg, const uint8_t *name, size_t name_len, uint64_t cookie, bool same,
                 const struct node_attr *attr)
{
    struct listing *listing = arg;
    size_t number = strtoul(formatted("%.*s", (int)name_len, name), NULL, 10);

    if (listing->room == 0 && !same) {
        return false;
    }
    assert_true(cookie > listing->cookie || same);
    assert_true(number < sizeof(listing->seen));
    assert_int_equal(attr->kind, NODE_FILE);
    listing->seen[number]++;
    listing->cookie = cookie;
    listing->room -= listing->room != 0;
    return true;
}

static enum err list_page(const char *path, size_t room, struct listing *listing)
{
    listing->room = room;
    return tree_children(TREE, ADDRESS(BY_PATH(path)), current_reader(), listing->cookie, take,
                         listing, &last_read.attr, &listing->end);
}

TEST_F(a_listing_in_pages_shows_each_child_once)
{
    struct listing listing = {.end = false};

    make_dir("/d");
    make_dir("/dd");
    make_file("/dd/0", NULL);
    make_numbered_files("/d/", 500);
    for (unsigned i = 0; i < 200 && !listing.end; i++) {
        assert_ok(list_page("/d", 7, &listing));
    }
    assert_true(listing.end);
    assert_memory_equal(listing.seen, repeated(1, 500), 500);
}

TEST_F(a_listing_continues_after_the_cookie_of_a_removed_child)
{
    struct listing listing = {.end = true};

    make_numbered_files("/", 2);
    assert_ok(list_page("/", 1, &listing));
    assert_false(listing.end);
    assert_ok(remove_node(listing.seen[0] ? "/0" : "/1"));
    assert_ok(list_page("/", 1, &listing));
    expect_fields(listing, .end, .seen[0] == 1, .seen[1] == 1);
}

TEST_F(a_file_cannot_be_listed)
{
    make_file("/f", NULL);
    assert_err(list_page("/f", 1, &(struct listing){.end = false}), ERR_NOT_DIR);
}
