/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the tree: patches of data, reads, attributes.
 */
#include "common/limits.h"
#include "common/version.h"
#include "tests/lib/messages.h"
#include "tests/lib/test.h"
#include "tests/lib/tree_fixture.h"

static struct tree_identity trusted = {.trusted = true};

static void with_file(struct tree_fixture *fixture)
{
    assert_int_equal(fixture_create(fixture, "/f", NODE_FILE, "0123456789"), ERR_OK);
}

FIXTURE(struct tree_fixture, fixture_setup, fixture_teardown);

TEST_F(patch_is_applied_in_the_order_of_its_fields)
{
    with_file(fixture);
    Wire__Range ranges[2] = {WIRE__RANGE__INIT, WIRE__RANGE__INIT};
    Wire__Range *pointers[2] = {&ranges[0], &ranges[1]};

    ranges[0].offset = 2;
    ranges[0].data = wire_bytes("abcd", 4);
    ranges[1].offset = 3;
    ranges[1].data = wire_bytes("XY", 2);
    Wire__WriteOp *write = WRITE_OP(.truncate = true, .truncate_bytes = 4, .ranges = pointers,
                                    .n_ranges = 2, .append = wire_bytes("end", 3));
    assert_int_equal(fixture_write_with(fixture, "/f", write), ERR_OK);
    fixture_expect_data(fixture, "/f", "01aXYdend");
}

TEST_F(truncate_shortens_and_lengthens)
{
    with_file(fixture);
    struct tree_address at = {.path = (const uint8_t *)"/f", .path_len = 2};
    struct buffer data = {0};
    struct node_attr attr;

    Wire__WriteOp *write = WRITE_OP(.truncate = true, .truncate_bytes = 3);
    assert_int_equal(fixture_write_with(fixture, "/f", write), ERR_OK);
    fixture_expect_data(fixture, "/f", "012");
    write->truncate_bytes = 5;
    assert_int_equal(fixture_write_with(fixture, "/f", write), ERR_OK);
    assert_int_equal(tree_read(fixture->tree, &at, &trusted, 0, 100, &attr, &data), ERR_OK);
    assert_int_equal(data.len, 5);
    assert_memory_equal(data.data, "012\0\0", 5);
    buffer_done(&data);
}

TEST_F(hole_is_filled_with_zeros)
{
    with_file(fixture);
    Wire__Range range = WIRE__RANGE__INIT;
    Wire__Range *ranges[] = {&range};
    struct tree_address at = {.path = (const uint8_t *)"/f", .path_len = 2};
    struct buffer data = {0};
    struct node_attr attr;

    /* Data from before a truncate must not come back in the hole. */
    range.offset = 8;
    range.data = wire_bytes("z", 1);
    Wire__WriteOp *write = WRITE_OP(.truncate = true, .ranges = ranges, .n_ranges = 1);
    assert_int_equal(fixture_write_with(fixture, "/f", write), ERR_OK);
    assert_int_equal(tree_read(fixture->tree, &at, &trusted, 0, 100, &attr, &data), ERR_OK);
    assert_int_equal(data.len, 9);
    assert_memory_equal(data.data, "\0\0\0\0\0\0\0\0z", 9);
    buffer_done(&data);
}

TEST_F(each_patch_is_one_version)
{
    with_file(fixture);
    struct node_attr before = fixture_attr(fixture, "/f");
    struct node_attr after;

    fixture->now_ns = 7777;
    assert_int_equal(fixture_write(fixture, "/f", "new"), ERR_OK);
    after = fixture_attr(fixture, "/f");
    assert_int_equal(after.version, before.version + 1);
    assert_int_equal(after.mzxid, fixture->result.zxid);
    assert_int_equal(after.azxid, fixture->result.zxid);
    assert_int_equal(after.czxid, before.czxid);
    assert_int_equal(after.mtime_ns, 7777);
    assert_int_equal(after.ctime_ns, 7777);
    assert_int_equal(after.atime_ns, before.atime_ns);
    assert_int_equal(fixture->result.change_count, 1);
    assert_int_equal(fixture->result.changes[0].kind, CHANGE_DATA);
    assert_int_equal(fixture->result.changes[0].attr.data_bytes, 3);
}

TEST_F(times_in_a_patch_win_over_the_clock)
{
    with_file(fixture);

    Wire__WriteOp *write = WRITE_OP(.append = wire_bytes("x", 1), .set_mtime = true,
                                    .mtime_ns = 123, .set_atime = true, .atime_ns = -5);
    assert_int_equal(fixture_write_with(fixture, "/f", write), ERR_OK);
    assert_int_equal(fixture_attr(fixture, "/f").mtime_ns, 123);
    assert_int_equal(fixture_attr(fixture, "/f").atime_ns, -5);
}

TEST_F(patch_for_another_version_is_refused)
{
    with_file(fixture);

    Wire__WriteOp *write = WRITE_OP(.if_version = true, .version = 1, .truncate = true);
    assert_int_equal(fixture_write_with(fixture, "/f", write), ERR_BAD_VERSION);
    fixture_expect_data(fixture, "/f", "0123456789");
    write->version = 0;
    assert_int_equal(fixture_write_with(fixture, "/f", write), ERR_OK);
    fixture_expect_data(fixture, "/f", "");
}

TEST_F(patch_beyond_the_limit_changes_nothing)
{
    with_file(fixture);
    Wire__Range range = WIRE__RANGE__INIT;
    Wire__Range *ranges[] = {&range};

    range.data = wire_bytes("z", 1);
    Wire__WriteOp *write = WRITE_OP(.ranges = ranges, .n_ranges = 1);
    range.offset = FILE_BYTES_MAX;
    assert_int_equal(fixture_write_with(fixture, "/f", write), ERR_FILE_TOO_BIG);
    range.offset = UINT64_MAX;
    assert_int_equal(fixture_write_with(fixture, "/f", write), ERR_FILE_TOO_BIG);
    write->n_ranges = 0;
    write->truncate = true;
    write->truncate_bytes = (uint64_t)FILE_BYTES_MAX + 1;
    assert_int_equal(fixture_write_with(fixture, "/f", write), ERR_FILE_TOO_BIG);
    write->truncate_bytes = FILE_BYTES_MAX;
    write->append = wire_bytes("z", 1);
    assert_int_equal(fixture_write_with(fixture, "/f", write), ERR_FILE_TOO_BIG);
    fixture_expect_data(fixture, "/f", "0123456789");
    assert_int_equal(fixture_attr(fixture, "/f").version, 0);
    write->append = wire_bytes(NULL, 0);
    assert_int_equal(fixture_write_with(fixture, "/f", write), ERR_OK);
    assert_int_equal(fixture_attr(fixture, "/f").data_bytes, FILE_BYTES_MAX);
}

TEST_F(data_moves_between_the_row_and_a_row_of_its_own)
{
    with_file(fixture);
    static const size_t sizes[] = {DATA_INLINE_BYTES_MAX,     DATA_INLINE_BYTES_MAX + 1, 70000, 1,
                                   DATA_INLINE_BYTES_MAX + 2, DATA_INLINE_BYTES_MAX + 1, 0};
    char *text = malloc(70001);

    assert_non_null(text);
    for (size_t i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++) {
        memset(text, 'a' + (int)i, sizes[i]);
        text[sizes[i]] = '\0';
        assert_int_equal(fixture_write(fixture, "/f", text), ERR_OK);
        fixture_expect_data(fixture, "/f", text);
        fixture_recount(fixture);
    }
    free(text);
}

TEST_F(append_goes_on_from_large_data)
{
    with_file(fixture);
    Wire__WriteOp write = WIRE__WRITE_OP__INIT;
    char text[3001];

    memset(text, 'q', sizeof(text) - 1);
    text[sizeof(text) - 1] = '\0';
    for (size_t i = 0; i < 3; i++) {
        write.append = wire_bytes(text, 1000);
        write.truncate = i == 0;
        assert_int_equal(fixture_write_with(fixture, "/f", &write), ERR_OK);
    }
    fixture_expect_data(fixture, "/f", text);
}

TEST_F(only_nodes_with_data_are_written)
{
    assert_int_equal(fixture_create(fixture, "/d", NODE_DIR, NULL), ERR_OK);
    assert_int_equal(fixture_create(fixture, "/l", NODE_SYMLINK, "target"), ERR_OK);
    assert_int_equal(fixture_create(fixture, "/p", NODE_FIFO, NULL), ERR_OK);
    assert_int_equal(fixture_create(fixture, "/plain", NODE_PLAIN, NULL), ERR_OK);
    assert_int_equal(fixture_write(fixture, "/d", "data"), ERR_OK);
    fixture_expect_data(fixture, "/d", "data");
    assert_int_equal(fixture_write(fixture, "/plain", "data"), ERR_OK);
    assert_int_equal(fixture_write(fixture, "/l", "data"), ERR_INVALID);
    assert_int_equal(fixture_write(fixture, "/p", "data"), ERR_INVALID);
    assert_int_equal(fixture_write(fixture, "/no", "data"), ERR_NO_NODE);
}

TEST_F(read_gives_the_asked_part)
{
    with_file(fixture);
    struct tree_address at = {.path = (const uint8_t *)"/f", .path_len = 2};
    struct buffer data = {0};
    struct node_attr attr;

    assert_int_equal(tree_read(fixture->tree, &at, &trusted, 3, 4, &attr, &data), ERR_OK);
    assert_int_equal(data.len, 4);
    assert_memory_equal(data.data, "3456", 4);
    assert_int_equal(attr.data_bytes, 10);
    assert_int_equal(tree_read(fixture->tree, &at, &trusted, 8, UINT64_MAX, &attr, &data), ERR_OK);
    assert_int_equal(data.len, 6);
    assert_memory_equal(data.data, "345689", 6);
    assert_int_equal(tree_read(fixture->tree, &at, &trusted, 10, 1, &attr, &data), ERR_OK);
    assert_int_equal(data.len, 6);
    assert_int_equal(tree_read(fixture->tree, &at, &trusted, UINT64_MAX, 1, &attr, &data), ERR_OK);
    assert_int_equal(data.len, 6);
    buffer_done(&data);
}

/* ---- attributes ---- */

TEST_F(setattr_sets_the_named_attributes_and_no_others)
{
    with_file(fixture);
    struct node_attr before = fixture_attr(fixture, "/f");
    struct node_attr after;

    Wire__SetattrOp *set = SETATTR_OP(.set_mode = true, .mode = 0600, .uid = 99);
    fixture->now_ns = 4242;
    assert_int_equal(fixture_setattr(fixture, "/f", set), ERR_OK);
    after = fixture_attr(fixture, "/f");
    assert_int_equal(after.mode, 0600);
    assert_int_equal(after.uid, 0);
    assert_int_equal(after.mtime_ns, before.mtime_ns);
    assert_int_equal(after.ctime_ns, 4242);
    assert_int_equal(after.aversion, before.aversion + 1);
    assert_int_equal(after.version, before.version);
    assert_int_equal(after.azxid, fixture->result.zxid);
    assert_int_equal(after.mzxid, before.mzxid);
    assert_int_equal(fixture->result.change_count, 1);
    assert_int_equal(fixture->result.changes[0].kind, CHANGE_ATTR);
}

TEST_F(setattr_of_nothing_changes_nothing)
{
    with_file(fixture);
    struct node_attr before = fixture_attr(fixture, "/f");

    assert_int_equal(fixture_setattr(fixture, "/f", SETATTR_OP()), ERR_OK);
    assert_true(fixture->result.has_attr);
    assert_int_equal(fixture->result.change_count, 0);
    assert_int_equal(fixture_attr(fixture, "/f").azxid, before.azxid);
}

TEST_F(times_are_set_to_a_value_or_to_now)
{
    with_file(fixture);
    struct node_attr attr;

    Wire__SetattrOp *set =
        SETATTR_OP(.set_atime = true, .atime_ns = 11, .set_mtime = true, .mtime_now = true);
    fixture->now_ns = 4242;
    assert_int_equal(fixture_setattr(fixture, "/f", set), ERR_OK);
    attr = fixture_attr(fixture, "/f");
    assert_int_equal(attr.atime_ns, 11);
    assert_int_equal(attr.mtime_ns, 4242);
    assert_int_equal(attr.aversion, 0);
}

TEST_F(mtime_of_a_directory_is_that_of_its_children)
{
    assert_int_equal(fixture_create(fixture, "/d", NODE_DIR, "data"), ERR_OK);
    assert_int_equal(fixture_create(fixture, "/p", NODE_PLAIN, "data"), ERR_OK);
    Wire__SetattrOp *set = SETATTR_OP(.set_mtime = true, .mtime_ns = 55);
    assert_int_equal(fixture_setattr(fixture, "/d", set), ERR_OK);
    assert_int_equal(fixture_attr(fixture, "/d").children_mtime_ns, 55);
    assert_true(fixture_attr(fixture, "/d").mtime_ns != 55);
    assert_int_equal(fixture_setattr(fixture, "/p", set), ERR_OK);
    assert_int_equal(fixture_attr(fixture, "/p").mtime_ns, 55);
    assert_true(fixture_attr(fixture, "/p").children_mtime_ns != 55);
}

TEST_F(adding_or_removing_the_data_of_a_directory_changes_its_time)
{
    int64_t empty = 0;
    int64_t full = 0;

    assert_int_equal(fixture_raise(fixture, FEATURE_ZOOKEEPER), ERR_OK);
    assert_int_equal(fixture_create(fixture, "/d", NODE_DIR, ""), ERR_OK);
    empty = fixture_attr(fixture, "/d").children_mtime_ns;
    assert_int_equal(fixture_write(fixture, "/d", "data"), ERR_OK);
    full = fixture_attr(fixture, "/d").children_mtime_ns;
    assert_true(full > empty);
    assert_int_equal(fixture_write(fixture, "/d", "other"), ERR_OK);
    assert_int_equal(fixture_attr(fixture, "/d").children_mtime_ns, full);
    assert_int_equal(fixture_write(fixture, "/d", ""), ERR_OK);
    assert_true(fixture_attr(fixture, "/d").children_mtime_ns > full);
}

TEST_F(writing_clears_set_id_bits_when_asked)
{
    with_file(fixture);

    Wire__SetattrOp *set = SETATTR_OP(.set_mode = true, .mode = 06755);
    assert_int_equal(fixture_setattr(fixture, "/f", set), ERR_OK);
    assert_int_equal(fixture_write(fixture, "/f", "by root"), ERR_OK);
    assert_int_equal(fixture_attr(fixture, "/f").mode, 06755);
    Wire__WriteOp *write = WRITE_OP(.kill_suid_sgid = true);
    assert_int_equal(fixture_write_with(fixture, "/f", write), ERR_OK);
    assert_int_equal(fixture_attr(fixture, "/f").mode, 0755);
    set->mode = 06745;
    assert_int_equal(fixture_setattr(fixture, "/f", set), ERR_OK);
    assert_int_equal(fixture_write_with(fixture, "/f", write), ERR_OK);
    assert_int_equal(fixture_attr(fixture, "/f").mode, 02745);
}

TEST_F(chown_clears_set_id_bits_of_files)
{
    with_file(fixture);

    assert_int_equal(fixture_create(fixture, "/d", NODE_DIR, NULL), ERR_OK);
    Wire__SetattrOp *mode = SETATTR_OP(.set_mode = true, .mode = 06755);
    Wire__SetattrOp *owner = SETATTR_OP(.set_uid = true, .uid = 3);
    assert_int_equal(fixture_setattr(fixture, "/f", mode), ERR_OK);
    assert_int_equal(fixture_setattr(fixture, "/d", mode), ERR_OK);
    assert_int_equal(fixture_setattr(fixture, "/f", owner), ERR_OK);
    assert_int_equal(fixture_setattr(fixture, "/d", owner), ERR_OK);
    assert_int_equal(fixture_attr(fixture, "/f").mode, 0755);
    assert_int_equal(fixture_attr(fixture, "/f").uid, 3);
    assert_int_equal(fixture_attr(fixture, "/d").mode, 06755);
}

/* A patch with the data of another file, as copy_file_range(2) makes it. */
static enum err write_from(struct tree_fixture *fixture, const char *path, const char *from)
{
    return fixture_write_with(fixture, path,
                              WRITE_OP(.truncate = true, .from = AT(from),
                                       .append = wire_bytes("+", 1),
                                       .bytes_max = FILE_BYTES_LIMIT));
}

static void with_posix(struct tree_fixture *fixture)
{
    with_file(fixture);
    assert_int_equal(fixture_raise(fixture, FEATURE_POSIX), ERR_OK);
}

TEST_F(data_of_another_file_is_part_of_a_patch)
{
    with_posix(fixture);

    assert_int_equal(fixture_create(fixture, "/to", NODE_FILE, "longer than the source"), ERR_OK);
    assert_int_equal(write_from(fixture, "/to", "/f"), ERR_OK);
    fixture_expect_data(fixture, "/to", "0123456789+");
    fixture_expect_data(fixture, "/f", "0123456789");
    assert_int_equal(write_from(fixture, "/f", "/f"), ERR_OK);
    fixture_expect_data(fixture, "/f", "0123456789+");
    assert_int_equal(write_from(fixture, "/to", "/missing"), ERR_NO_NODE);
    fixture_expect_data(fixture, "/to", "0123456789+");
}

TEST_F(large_data_is_copied_whole)
{
    enum {
        BYTES = 9 * DATA_CHUNK_BYTES + 5
    }; /* more than one window of a patch */
    with_posix(fixture);
    Wire__Range range = WIRE__RANGE__INIT;
    Wire__Range *ranges[] = {&range};
    struct tree_address at = {.path = (const uint8_t *)"/to", .path_len = 3};
    struct buffer data = {0};
    struct node_attr attr;

    Wire__WriteOp *write = WRITE_OP(.bytes_max = FILE_BYTES_LIMIT, .ranges = ranges, .n_ranges = 1);
    for (uint64_t offset = 0; offset < BYTES; offset += DATA_CHUNK_BYTES / 2) {
        range.offset = offset;
        range.data = wire_bytes(&offset, offset + sizeof(offset) <= BYTES ? sizeof(offset) : 5);
        assert_int_equal(fixture_write_with(fixture, "/f", write), ERR_OK);
    }
    assert_int_equal(fixture_create(fixture, "/to", NODE_FILE, ""), ERR_OK);
    assert_int_equal(write_from(fixture, "/to", "/f"), ERR_OK);
    for (uint64_t offset = 0; offset + sizeof(offset) <= BYTES; offset += DATA_CHUNK_BYTES / 2) {
        buffer_clear(&data);
        assert_int_equal(tree_read(fixture->tree, &at, &trusted, offset, 8, &attr, &data), ERR_OK);
        assert_memory_equal(data.data, &offset, sizeof(offset));
    }
    assert_int_equal(attr.data_bytes, BYTES + 1);
    buffer_done(&data);
}

TEST_F(copying_a_file_needs_read_permission)
{
    with_posix(fixture);

    Wire__SetattrOp *mode = SETATTR_OP(.set_mode = true, .mode = 0600);
    assert_int_equal(fixture_setattr(fixture, "/f", mode), ERR_OK);
    assert_int_equal(fixture_create(fixture, "/to", NODE_FILE, ""), ERR_OK);
    mode->mode = 0666;
    assert_int_equal(fixture_setattr(fixture, "/to", mode), ERR_OK);
    fixture_become(fixture, 1000, 1000);
    assert_int_equal(write_from(fixture, "/to", "/f"), ERR_ACCESS);
    assert_int_equal(write_from(fixture, "/to", "/"), ERR_OK); /* the root has no data */
    fixture_expect_data(fixture, "/to", "+");
}

/* Creates a file as link(2) does for a file that was opened without a name. */
static enum err create_whole(struct tree_fixture *fixture, const char *path, const char *text,
                             const char *xattr)
{
    Wire__Address nowhere = WIRE__ADDRESS__INIT;
    Wire__XattrOp user = WIRE__XATTR_OP__INIT;
    Wire__XattrOp *xattrs[] = {&user};

    Wire__WriteOp *content =
        WRITE_OP(.at = &nowhere, .truncate = true, .append = wire_bytes(text, strlen(text)),
                 .set_mtime = true, .mtime_ns = 77);
    user.at = &nowhere;
    user.name = wire_bytes(xattr, strlen(xattr));
    user.value = wire_bytes("v", 1);
    Wire__CreateOp *create =
        CREATE_OP(.kind = WIRE__KIND__KIND_FILE, .mode = 0444, .uid = 1000, .gid = 1000,
                  .content = content, .xattrs = xattrs, .n_xattrs = 1);
    return fixture_create_with(fixture, path, create);
}

TEST_F(a_file_gets_its_first_name_together_with_content_and_attributes)
{
    with_posix(fixture);
    struct node_attr attr;

    assert_int_equal(create_whole(fixture, "/whole", "text", "user.a"), ERR_OK);
    assert_true(fixture->result.created && fixture->result.has_parent_attr);
    assert_int_equal(fixture->result.attr.data_bytes, 4);
    fixture_expect_data(fixture, "/whole", "text");
    attr = fixture_attr(fixture, "/whole");
    assert_int_equal(attr.mode, 0444);
    assert_int_equal(attr.gid, 1000);
    assert_int_equal(attr.mtime_ns, 77);
    assert_true(attr.has_xattrs);
}

TEST_F(staged_parts_can_be_the_first_content)
{
    with_posix(fixture);

    Wire__StageOp *part = STAGE_OP(.append = wire_bytes("first ", 6));
    assert_int_equal(fixture_stage(fixture, 7, 0, part), ERR_OK);
    part->append = wire_bytes("second", 6);
    assert_int_equal(fixture_stage(fixture, 7, 1, part), ERR_OK);
    Wire__CreateOp *create =
        CREATE_OP(.kind = WIRE__KIND__KIND_FILE, .content = WRITE_OP(.at = WIRE(Address, address, ),
                                                                     .stage = 7, .stage_parts = 2));
    assert_int_equal(fixture_create_with(fixture, "/staged", create), ERR_OK);
    fixture_expect_data(fixture, "/staged", "first second");
    assert_int_equal(fixture_create_with(fixture, "/again", create), ERR_STAGE_LOST);
}

TEST_F(file_that_cannot_be_made_whole_is_not_made)
{
    with_posix(fixture);
    struct tree_address at = {.path = (const uint8_t *)"/whole", .path_len = 6};
    struct node_attr attr;

    assert_int_equal(create_whole(fixture, "/whole", "text", "other.a"), ERR_MALFORMED);
    assert_int_equal(fixture->result.change_count, 0);
    assert_false(fixture->result.created || fixture->result.has_attr);
    assert_int_equal(tree_lookup(fixture->tree, &at, &trusted, &attr, NULL), ERR_NO_NODE);
    assert_int_equal(create_whole(fixture, "/f", "text", "user.a"), ERR_EXISTS);
    fixture_expect_data(fixture, "/f", "0123456789");
    /* An owner may write the first content even if the mode forbids later writes. */
    fixture_become(fixture, 1000, 1000);
    assert_int_equal(fixture_create(fixture, "/mine", NODE_DIR, ""), ERR_ACCESS);
}
