/* SPDX-License-Identifier: Apache-2.0
 *
 * The tree patches, copies and reads the data of files, and sets their attributes.
 */
#include "tests/lib/tree_steps.h"

static void prepare(void)
{
    make_file("/f", "0123456789");
}

TREE_FIXTURE(prepare);

/* ---- data ---- */

TEST_F(a_patch_is_applied_in_the_order_of_its_fields)
{
    assert_ok(write_with("/f", .truncate = true, .truncate_bytes = 4,
                         RANGES(RANGE(2, wire_text("abcd")), RANGE(3, wire_text("XY"))),
                         .append = wire_text("end")));
    expect_data("/f", "01aXYdend");
}

TEST_AT_LEVEL(only_emptying_and_refilling_a_file_with_content_is_not_in_place, FEATURE_BASE)
{
    assert_ok(write_with("/f", .append = wire_text("!")));
    expect_attr("/f", .in_place == false); /* Older replicas must build the same row. */
    raise_level(FEATURE_IN_PLACE);
    assert_ok(write_with("/f", .truncate = true, .truncate_bytes = 1, .append = wire_text("!")));
    reopen();
    expect_attr("/f", .in_place, .permissions_set == 0);
    assert_ok(write_text("/f", "anew"));
    expect_attr("/f", .in_place == false);
    assert_ok(write_text("/f", ""));
    expect_attr("/f", .in_place);
    assert_ok(write_text("/f", "first"));
    expect_attr("/f", .in_place);
}

TEST_F(a_truncate_shortens_and_lengthens)
{
    assert_ok(write_with("/f", .truncate = true, .truncate_bytes = 3));
    expect_data("/f", "012");
    assert_ok(write_with("/f", .truncate = true, .truncate_bytes = 5));
    expect_data_at("/f", 0, "012\0\0", 5);
    expect_attr("/f", .data_bytes == 5);
}

TEST_F(a_hole_has_zeros_and_not_the_data_from_before_a_truncate)
{
    assert_ok(write_with("/f", .truncate = true, RANGES(RANGE(8, wire_text("z")))));
    expect_data_at("/f", 0, "\0\0\0\0\0\0\0\0z", 9);
    expect_attr("/f", .data_bytes == 9);
}

TEST_F(each_patch_is_one_version)
{
    struct node_attr before = attr_of("/f");

    tested->now_ns = 7777;
    assert_ok(write_text("/f", "new"));
    expect_attr("/f", .version == before.version + 1, .mzxid == RESULT.zxid, .azxid == RESULT.zxid,
                .czxid == before.czxid, .mtime_ns == 7777, .ctime_ns == 7777,
                .atime_ns == before.atime_ns);
    expect_result(.change_count == 1, .changes[0].kind == CHANGE_DATA,
                  .changes[0].attr.data_bytes == 3);
}

TEST_F(times_in_a_patch_override_the_clock)
{
    assert_ok(write_with("/f", .append = wire_text("x"), .set_mtime = true, .mtime_ns = 123,
                         .set_atime = true, .atime_ns = -5));
    expect_attr("/f", .mtime_ns == 123, .atime_ns == -5);
}

TEST_F(a_patch_for_another_version_is_refused)
{
    assert_err(write_with("/f", .if_version = true, .version = 1, .truncate = true),
               ERR_BAD_VERSION);
    expect_data("/f", "0123456789");
    assert_ok(write_with("/f", .if_version = true, .version = 0, .truncate = true));
    expect_data("/f", "");
}

TEST_F(a_patch_beyond_the_limit_changes_nothing)
{
    const uint64_t limit = FILE_BYTES_MAX;

    assert_err(write_with("/f", RANGES(RANGE(limit, wire_text("z")))), ERR_FILE_TOO_BIG);
    assert_err(write_with("/f", RANGES(RANGE(UINT64_MAX, wire_text("z")))), ERR_FILE_TOO_BIG);
    assert_err(write_with("/f", .truncate = true, .truncate_bytes = limit + 1), ERR_FILE_TOO_BIG);
    assert_err(write_with("/f", .truncate = true, .truncate_bytes = limit, .append = BYTES("z")),
               ERR_FILE_TOO_BIG);
    expect_data("/f", "0123456789");
    expect_attr("/f", .version == 0);
    assert_ok(write_with("/f", .truncate = true, .truncate_bytes = limit));
    expect_attr("/f", .data_bytes == limit);
}

TEST_F(data_moves_between_the_row_of_the_node_and_a_row_of_its_own)
{
    const size_t limit = DATA_INLINE_BYTES_MAX;
    const size_t sizes[] = {limit, limit + 1, 70000, 1, limit + 2, limit + 1, 0};

    for (size_t i = 0; i < COUNT(sizes); i++) {
        const char *text = repeated((char)('a' + i), sizes[i]);
        assert_ok(write_text("/f", text));
        expect_data("/f", text);
        recount();
    }
}

TEST_F(an_append_continues_data_that_has_a_row_of_its_own)
{
    for (size_t i = 0; i < 3; i++) {
        assert_ok(write_with("/f", .truncate = i == 0, .append = wire_text(repeated('q', 1000))));
    }
    expect_data("/f", repeated('q', 3000));
}

TEST_F(only_files_directories_and_plain_nodes_can_be_written)
{
    make_dir("/d");
    make_node("/l", NODE_SYMLINK, "target");
    make_node("/p", NODE_FIFO, NULL);
    make_plain("/plain", NULL);
    assert_ok(write_text("/d", "data"));
    expect_data("/d", "data");
    assert_ok(write_text("/plain", "data"));
    assert_err(write_text("/l", "data"), ERR_INVALID);
    assert_err(write_text("/p", "data"), ERR_INVALID);
    assert_err(write_text("/no", "data"), ERR_NO_NODE);
}

TEST_F(a_read_appends_the_requested_range)
{
    static const struct {
        uint64_t offset;
        uint64_t len;
        const char *total;
    } reads[] = {
        {3, 4, "3456"}, {8, UINT64_MAX, "345689"}, {10, 1, "345689"}, {UINT64_MAX, 1, "345689"}};
    struct buffer data = {0};

    for (size_t i = 0; i < COUNT(reads); i++) {
        assert_ok(tree_read(TREE, ADDRESS(BY_PATH("/f")), current_reader(), reads[i].offset,
                            reads[i].len, &last_read.attr, &data));
        assert_text(data, reads[i].total);
        assert_int_equal(last_read.attr.data_bytes, 10);
    }
    buffer_done(&data);
}

/* ---- attributes ---- */

TEST_F(setattr_sets_the_named_attributes_and_no_others)
{
    struct node_attr before = attr_of("/f");

    tested->now_ns = 4242;
    assert_ok(set_attr("/f", .set_mode = true, .mode = 0600, .uid = 99));
    expect_attr("/f", .mode == 0600, .ctime_ns == 4242, .aversion == before.aversion + 1,
                .azxid == RESULT.zxid);
    expect_attr("/f", .uid == 0, .mtime_ns == before.mtime_ns, .version == before.version,
                .mzxid == before.mzxid);
    expect_result(.change_count == 1, .changes[0].kind == CHANGE_ATTR);
}

TEST_F(an_empty_setattr_changes_nothing)
{
    uint64_t azxid = attr_of("/f").azxid;

    assert_ok(set_attr("/f", ));
    expect_result(.has_attr, .change_count == 0);
    expect_attr("/f", .azxid == azxid);
}

TEST_F(times_are_set_to_a_value_or_to_now)
{
    tested->now_ns = 4242;
    assert_ok(
        set_attr("/f", .set_atime = true, .atime_ns = 11, .set_mtime = true, .mtime_now = true));
    expect_attr("/f", .atime_ns == 11, .mtime_ns == 4242, .aversion == 0);
}

TEST_F(the_mtime_of_a_directory_is_the_time_of_its_children)
{
    make_node("/d", NODE_DIR, "data");
    make_plain("/p", "data");
    assert_ok(set_attr("/d", .set_mtime = true, .mtime_ns = 55));
    expect_attr("/d", .children_mtime_ns == 55, .mtime_ns != 55);
    assert_ok(set_attr("/p", .set_mtime = true, .mtime_ns = 55));
    expect_attr("/p", .children_mtime_ns != 55, .mtime_ns == 55);
}

TEST_F(the_time_of_the_data_of_a_directory_can_be_set)
{
    make_dir("/d");
    assert_ok(set_attr("/d", .set_mtime = true, .mtime_ns = 11));
    assert_ok(set_attr("/d", .set_mtime = true, .mtime_ns = 22, .of_data = true));
    expect_attr("/d", .children_mtime_ns == 11, .mtime_ns == 22);
    assert_err(set_attr("/d", .set_mtime = true, .of_data = true, .set_uid = true), ERR_MALFORMED);
}

TEST_F(adding_or_removing_the_data_of_a_directory_changes_its_time)
{
    make_dir("/d");
    int64_t empty_ns = attr_of("/d").children_mtime_ns;
    assert_ok(write_text("/d", "data"));
    int64_t full_ns = attr_of("/d").children_mtime_ns;
    assert_true(full_ns > empty_ns);

    assert_ok(write_text("/d", "other"));
    expect_attr("/d", .children_mtime_ns == full_ns);
    assert_ok(write_text("/d", ""));
    expect_attr("/d", .children_mtime_ns > full_ns);
}

TEST_AT_LEVEL(a_trusted_write_clears_the_set_id_bits_only_when_asked, FEATURE_BASE)
{
    change_mode("/f", 06755);
    assert_ok(write_text("/f", "by root"));
    expect_attr("/f", .mode == 06755);
    assert_ok(write_with("/f", .kill_suid_sgid = true));
    expect_attr("/f", .mode == 0755);
    change_mode("/f", 06745);
    assert_ok(write_with("/f", .kill_suid_sgid = true));
    expect_attr("/f", .mode == 02745);
}

TEST_F(chown_clears_the_set_id_bits_of_files)
{
    make_dir("/d");
    change_mode("/f", 06755);
    change_mode("/d", 06755);
    assert_ok(set_attr("/f", .set_uid = true, .uid = 3));
    assert_ok(set_attr("/d", .set_uid = true, .uid = 3));
    expect_attr("/f", .mode == 0755, .uid == 3);
    expect_attr("/d", .mode == 06755);
}

/* ---- copies ---- */

/* Replaces the data of `to` with that of `from`, as copy_file_range(2) does, and appends "+". */
static enum err copy(const char *from, const char *to)
{
    return write_with(to, .truncate = true, .from = AT(from), .append = wire_text("+"),
                      .bytes_max = FILE_BYTES_LIMIT);
}

TEST_F(a_patch_copies_the_data_of_another_file)
{
    make_file("/to", "longer than the source");
    assert_ok(copy("/f", "/to"));
    expect_data("/to", "0123456789+");
    expect_data("/f", "0123456789");
    assert_ok(copy("/f", "/f"));
    expect_data("/f", "0123456789+");
    assert_err(copy("/missing", "/to"), ERR_NO_NODE);
    expect_data("/to", "0123456789+");
}

TEST_F(large_data_is_copied_whole)
{
    const uint64_t bytes = 9 * DATA_CHUNK_BYTES + 5; /* more than a patch rewrites in one step */

    for (uint64_t at = 0; at < bytes; at += DATA_CHUNK_BYTES / 2) {
        ProtobufCBinaryData mark = wire_bytes(&at, at + sizeof(at) <= bytes ? sizeof(at) : 5);
        assert_ok(write_with("/f", .bytes_max = FILE_BYTES_LIMIT, RANGES(RANGE(at, mark))));
    }
    make_file("/to", "");

    assert_ok(copy("/f", "/to"));
    for (uint64_t at = 0; at + sizeof(at) <= bytes; at += DATA_CHUNK_BYTES / 2) {
        expect_data_at("/to", at, &at, sizeof(at));
    }
    expect_attr("/to", .data_bytes == bytes + 1);
}

TEST_F(copying_a_file_needs_read_permission)
{
    change_mode("/f", 0600);
    make_with("/to", NODE_FILE, .mode = 0666);
    become_user(1000);
    assert_err(copy("/f", "/to"), ERR_ACCESS);
    assert_ok(copy("/", "/to")); /* The root has no data. */
    expect_data("/to", "+");
}

/* ---- as on a local disk ---- */

TEST_F(a_write_stores_the_times_that_were_seen_and_keeps_the_time_of_its_entry_beside_them)
{
    tested->identity.writer = wire_text("host 0 git");
    tested->now_ns = 9000;
    assert_ok(write_with("/f", .seen_mtime_ns = 5000, .seen_ctime_ns = 6000));
    reopen();
    expect_attr("/f", .mtime_ns == 5000, .ctime_ns == 6000, .entry_mtime_ns == 9000);
    change_mode("/f", 0600);
    assert_ok(rename_node("/f", "/g"));
    expect_attr("/g", .mtime_ns == 5000, .entry_mtime_ns == 9000);
    assert_ok(set_attr("/g", .set_mtime = true, .mtime_ns = 77));
    expect_attr("/g", .mtime_ns == 77, .entry_mtime_ns == 0);

    assert_ok(write_with("/g", .seen_mtime_ns = 9500, .seen_ctime_ns = 9500, .set_mtime = true,
                         .mtime_ns = 88));
    expect_attr("/g", .mtime_ns == 88, .ctime_ns == 9500, .entry_mtime_ns == 0);
    expect_data("/g", "0123456789");
}

TEST_F(seen_times_do_not_take_a_ctime_back_or_date_a_file_far_ahead)
{
    tested->now_ns = 9000;
    assert_ok(write_with("/f", .seen_ctime_ns = attr_of("/f").ctime_ns - 1));
    expect_attr("/f", .ctime_ns == 9000);
    assert_ok(write_with("/f", .seen_mtime_ns = INT64_MAX, .seen_ctime_ns = INT64_C(11000000000)));
    expect_attr("/f", .mtime_ns == 9001, .ctime_ns == 9001);
}

/* Returns the mode that is left after a user of this group has written a file of group 50 with this mode. */
static uint32_t mode_after_write(uint32_t mode, uint32_t gid)
{
    become_trusted();
    assert_ok(set_attr("/f", .set_gid = true, .gid = 50, .set_mode = true, .mode = mode));
    fixture_become(tested, 7, gid);
    assert_ok(write_text("/f", "x"));
    return attr_of("/f").mode;
}

TEST_AT_LEVEL(a_member_of_the_group_keeps_set_group_id_unless_the_group_may_execute, FEATURE_BASE)
{
    raise_level(FEATURE_AS_LOCAL - 1);
    assert_int_equal(mode_after_write(06666, 50), 0666);
    raise_level(FEATURE_AS_LOCAL);
    assert_int_equal(mode_after_write(06666, 50), 02666);
    assert_int_equal(mode_after_write(06676, 50), 0676);
    assert_int_equal(mode_after_write(06666, 51), 0666);
}
