/* SPDX-License-Identifier: Apache-2.0
 *
 * A restore builds its nodes in a staging directory and gives them their former attributes, including the last writer
 * of each file.
 */
#include "tests/lib/tree_steps.h"

#define MANY (3u * ENDING_NODES_MAX)

#define create_staging(path) \
    create_with(path, NODE_DIR, .mode = 0700, .ephemeral = true, .staging = true)

TREE_FIXTURE(NULL);

/* Makes the staging directory /s, with this number of files in /s/t and /s/t/d together. */
static void make_staging(size_t count)
{
    assert_ok(create_staging("/s"));
    make_dir("/s/t");
    make_dir("/s/t/d");
    make_numbered_files("/s/t/", count / 2);
    make_numbered_files("/s/t/d/", count / 2);
}

/* Ends the current session. Returns the number of log entries that were needed to end it. */
static unsigned end_session(bool restarts)
{
    struct tree_session ending = {.epoch = 1};
    unsigned entries = 0;

    do {
        assert_ok(fixture_close(tested, tested->session, ending.epoch));
        assert_true(RESULT.change_count <= ENDING_NODES_MAX);
        entries++;
        if (restarts) {
            reopen();
        }
    } while (tree_session_ending(TREE, &ending));
    return entries;
}

TEST_F(the_nodes_in_a_staging_directory_are_removed_in_batches_with_its_session)
{
    make_staging(MANY);
    assert_ok(link_node("/s/t/0", "/s/t/d/link"));
    assert_int_equal(tree_session_ephemerals(TREE, tested->session), 1);
    assert_in_range(end_session(/* restarts */ true), 4, 6);
    expect_missing("/s");
    expect_node_count(1);
}

TEST_F(a_replica_that_restarts_removes_the_same_nodes_in_each_entry)
{
    for (int restarts = 0; restarts < 2; restarts++) {
        start_tree(FEATURE_LEVEL_MAX);
        for (size_t i = 0; i < MANY; i++) {
            make_ephemeral(formatted("/e%zu", i), NODE_FILE);
            if (i == MANY / 2) {
                make_staging(MANY);
            }
        }
        end_session(restarts);
        expect_node_count(1);
    }
    assert_int_equal(tree_digest(TREE), tree_digest(other_tree->tree));
}

TEST_F(a_node_that_was_moved_out_of_a_staging_directory_stays)
{
    make_dir("/old");
    make_file("/old/a", "text");
    make_staging(10);
    assert_ok(exchange("/s/t", "/old"));
    assert_int_equal(end_session(/* restarts */ false), 1);
    expect_attr("/old", .children == 6);
    expect_data("/old/d/1", "text");
}

/* A restored node has its former attributes and no others. */
TEST_F(a_staging_directory_inherits_no_acl_and_no_lifetime)
{
    /* u::rwx u:1001:rwx g::r-x m::rwx o::r-x */
    const ProtobufCBinaryData acl = BYTES("\2\0\0\0\1\0\7\0\xff\xff\xff\xff\2\0\7\0\xe9\3\0\0"
                                          "\4\0\5\0\xff\xff\xff\xff\x10\0\7\0\xff\xff\xff\xff"
                                          "\x20\0\5\0\xff\xff\xff\xff");

    make_dir("/d");
    assert_ok(xattr_with("/d", .name = wire_text("system.posix_acl_default"), .value = acl,
                         .beyond_user = true));
    assert_ok(set_lifetime("/d", LIFE_SESSION));
    assert_ok(create_staging("/d/s"));
    make_file("/d/s/f", "text");
    make_file("/d/f", "text");
    expect_attr("/d/s/f", .has_xattrs == false);
    expect_attr("/d/f", .has_xattrs);

    /* This link would fail if /d/s/t had inherited the session lifetime, because a persistent file cannot get a name in
     * such a directory. */
    make_dir("/d/s/t");
    assert_ok(link_node("/d/s/f", "/d/s/t/f"));
}

TEST_F(only_trusted_clients_make_a_staging_directory_and_never_in_an_ephemeral_one)
{
    make_ephemeral("/e", NODE_DIR);
    assert_err(create_staging("/e/s"), ERR_CROSS_EPHEMERAL);
    assert_err(create_with("/s", NODE_DIR, .staging = true, .ephemeral = false), ERR_MALFORMED);
    become_user(0);
    assert_err(create_staging("/s"), ERR_PERM);
}

static int64_t written_ns;

/* Reads the last writer into last_read.data, and the time of that write into written_ns. */
static enum err read_writer(const char *path)
{
    buffer_clear(&last_read.data);
    written_ns = 0;
    return tree_writer(TREE, ADDRESS(BY_PATH(path)), current_reader(), &last_read.data,
                       &written_ns);
}

/* Checks the last writer, and returns the time of its write. */
static int64_t expect_writer(const char *path, const char *writer)
{
    assert_ok(read_writer(path));
    assert_text(last_read.data, writer);
    assert_int_equal(written_ns != 0, writer[0] != '\0');
    return written_ns;
}

TEST_F(a_restored_node_gets_all_its_attributes_back)
{
    make_plain("/d", "text");
    assert_ok(apply(REQUEST_STAMP(
        AT("/d"), .version = 5, .aversion = 6, .birth_ns = 7, .mtime_ns = 8, .whole = true,
        .mode = 01750, .uid = 9, .gid = 10, .atime_ns = 11, .children_mtime_ns = 12, .creates = 13,
        .lifetime = WIRE__LIFETIME__LIFETIME_PARENT, .face = WIRE__FACE__FACE_DIR,
        .writer = wire_text("host 1 vi"), .written_ns = 14)));
    reopen();

    expect_attr("/d", .version == 5, .cversion == 26, .aversion == 6, .mode == 01750, .uid == 9,
                .gid == 10, .atime_ns == 11, .children_mtime_ns == 12);
    expect_attr("/d", .lifetime == LIFE_PARENT, .face == FACE_AS_DIR);
    expect_data("/d", "text");
    assert_int_equal(expect_writer("/d", "host 1 vi"), 14);
}

TEST_F(a_node_with_children_is_not_replaced_even_if_it_shows_as_a_file)
{
    make_plain("/plain", "text");
    make_file("/plain/child", "text");
    make_file("/file", "text");
    assert_ok(apply(REQUEST_STAMP(AT("/plain"), .whole = true, .face = WIRE__FACE__FACE_FILE)));
    assert_err(rename_node("/file", "/plain"), ERR_NOT_EMPTY);
}

/* ---- the last writer ---- */

/* The writer is kept whatever else the node's row contains: flags, a holder, inline or separate data. */
TEST_F(the_last_writer_stays_with_the_data)
{
    make_file("/a", "text");
    expect_writer("/a", "");
    tested->identity.writer = wire_text("web1 0 vi");
    assert_ok(write_text("/a", "by vi"));
    tested->identity.writer = wire_text("web2 7 sed");
    make_plain("/b", "text");
    assert_ok(set_xattr("/a", "user.a", "b"));
    change_mode("/a", 0600);
    assert_ok(rename_node("/a", "/c"));
    assert_ok(link_node("/c", "/d"));
    reopen();

    expect_writer("/c", "web1 0 vi");
    expect_writer("/d", "web1 0 vi");
    expect_writer("/b", "web2 7 sed");
    expect_data("/d", "by vi");
    assert_ok(write_text("/b", repeated('x', 2 * DATA_INLINE_BYTES_MAX)));
    expect_writer("/b", "web2 7 sed");
    assert_ok(write_text("/b", "short"));
    expect_data("/b", "short");

    /* An older program does not name itself, so the writer is unknown. */
    tested->identity.writer = wire_text("");
    assert_ok(write_text("/c", "?"));
    assert_ok(write_text("/b", "?"));
    expect_writer("/d", "");
    expect_writer("/b", "");
    expect_data("/b", "?");
}

TEST_F(the_time_of_the_last_write_does_not_change_with_the_mtime)
{
    tested->identity.writer = wire_text("web1 0 vi");
    make_file("/a", "text");
    int64_t time_ns = attr_of("/a").mtime_ns;
    assert_int_equal(expect_writer("/a", "web1 0 vi"), time_ns);

    for (int64_t mtime_ns = 1; mtime_ns < 4; mtime_ns++) {
        assert_ok(set_attr("/a", .set_mtime = true, .mtime_ns = mtime_ns));
        expect_attr("/a", .mtime_ns == mtime_ns);
        assert_int_equal(expect_writer("/a", "web1 0 vi"), time_ns);
    }
    expect_data("/a", "text");
    assert_ok(write_text("/a", "new"));
    assert_true(expect_writer("/a", "web1 0 vi") > time_ns);
}

TEST_F(a_user_who_may_not_read_a_file_learns_nothing_of_its_writer)
{
    tested->identity.writer = wire_text("web1 0 vi");
    make_file("/a", "text");
    change_mode("/a", 0600);
    become_user(7);
    assert_err(read_writer("/a"), ERR_ACCESS);
    assert_text(last_read.data, "");
    assert_int_equal(written_ns, 0);
}
