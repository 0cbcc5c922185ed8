/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/mirror_copy/copy_file: whatever happens to the file, it gives a state that was saved, or is refused.
 */
#include "fs/mount/mirror_copy/copy_file.h"

#include <inttypes.h>
#include <sys/param.h>

#include "common/wire/frame.h"
#include "tests/lib/asserts.h"
#include "tests/lib/test.h"

#define SAVES 5u
#define ROOT  1u

struct saves {
    struct copy *copy;
    struct copy_file file;
    struct buffer bytes; /* of the file */
    struct buffer
        unerased; /* the file during the last save, before the obsolete parts were erased */
    size_t count;
    size_t ends[SAVES];          /* the length of the file after each save */
    struct buffer states[SAVES]; /* see describe */
};

static int setup(void **state)
{
    struct saves *saves = calloc(1, sizeof *saves);
    assert_non_null(saves);
    saves->copy =
        copy_new(WIRE(Attr, attr, .ino = ROOT, .kind = WIRE__KIND__KIND_DIR, .mode = 0755));
    *state = saves;
    return 0;
}

static int teardown(void **state)
{
    struct saves *saves = *state;
    copy_free(saves->copy);
    buffer_done(&saves->bytes);
    buffer_done(&saves->unerased);
    copy_file_done(&saves->file);
    for (size_t i = 0; i < SAVES; i++) {
        buffer_done(&saves->states[i]);
    }
    free(saves);
    return 0;
}

FIXTURE(struct saves, setup, teardown);

/* Writes all that the copy holds for the inos below 10. */
static void describe(const struct copy *copy, struct buffer *out)
{
    buffer_clear(out);
    buffer_printf(out, "zxid %" PRIu64, copy->zxid);
    for (uint64_t ino = 0; ino < 10; ino++) {
        const struct copy_node *node = copy_find(copy, ino);
        if (node == NULL) {
            continue;
        }
        assert_int_equal(wire_pack(&node->attr.base, out), ERR_OK);
        for (size_t i = 0; i < copy_child_count(node); i++) {
            const struct copy_name *name = copy_child_at(node, i);
            buffer_printf(out, " %.*s=%" PRIu64, (int)name->len, name->text, name->node->ino);
        }
        const struct content *parts[] = {node->content, node->xattrs};
        for (size_t i = 0; i < 2; i++) {
            buffer_printf(out, " %" PRIx64,
                          parts[i] != NULL ? XXH3_64bits(parts[i]->data, parts[i]->len) : 0);
        }
    }
}

/* Gives a directory the attributes that it has after a change of its names. */
static void touch_dir(struct copy *copy, struct copy_node *dir)
{
    Wire__Attr attr = dir->attr;
    attr.azxid = copy->zxid;
    attr.children = copy_child_count(dir);
    assert_non_null(copy_put(copy, &attr));
    copy_sweep(copy, NULL, NULL);
}

static void give_name(struct copy *copy, uint64_t dir, const char *name, struct copy_node *node)
{
    assert_true(copy_link(copy, copy_find(copy, dir), digest_cookie(name, strlen(name)),
                          wire_text(name), node));
    touch_dir(copy, copy_find(copy, dir));
}

/* Creates or changes a file of `len` bytes. */
static struct copy_node *put_file(struct copy *copy, uint64_t ino, size_t len, bool has_xattrs)
{
    uint64_t zxid = ++copy->zxid;
    struct copy_node *node = copy_put(
        copy, WIRE(Attr, attr, .ino = ino, .kind = WIRE__KIND__KIND_FILE, .mode = 0644,
                   .azxid = zxid, .mzxid = zxid, .data_bytes = len, .has_xattrs = has_xattrs));
    struct content *content = content_new(NULL, len, zxid);
    Wire__Xattr *xattr = WIRE(Xattr, xattr, .name = wire_text("user.a"), .value = wire_text("b"));
    for (size_t i = 0; i < len; i++) {
        content->data[i] = (uint8_t)(zxid + i % 251);
    }
    copy_set_content(copy, node, content);
    copy_set_xattrs(copy, node, &xattr, has_xattrs ? 1 : 0);
    return node;
}

static enum err encode(struct saves *saves, struct mirror_dir_change *out)
{
    return copy_file_encode(&saves->file, saves->copy, WIRE(MirrorHead, mirror_head, ), 7, out);
}

/* Returns true if the save has replaced the file. */
static bool save(struct saves *saves)
{
    struct mirror_dir_change change = {.is_whole = false};
    assert_ok(encode(saves, &change));
    bool is_whole = change.is_whole;
    saves->bytes.len = is_whole ? 0 : saves->bytes.len;
    buffer_append(&saves->bytes, change.bytes.data, change.bytes.len);
    buffer_clear(&saves->unerased);
    buffer_append(&saves->unerased, saves->bytes.data, saves->bytes.len);
    const struct mirror_dir_range *ranges = change.erased.items;
    for (size_t i = 0; i < change.erased.count; i++) {
        memset(saves->bytes.data + ranges[i].offset, 0, ranges[i].len);
    }
    mirror_dir_change_done(&change);
    saves->ends[saves->count % SAVES] = saves->bytes.len;
    describe(saves->copy, &saves->states[saves->count++ % SAVES]);
    return is_whole;
}

static void save_five_states(struct saves *saves)
{
    struct copy *copy = saves->copy;
    give_name(copy, ROOT, "file", put_file(copy, 2, 20, false));
    assert_true(save(saves));
    give_name(
        copy, ROOT, "dir",
        copy_put(copy, WIRE(Attr, attr, .ino = 3, .kind = WIRE__KIND__KIND_DIR, .mode = 0755)));
    give_name(copy, 3, "inner", put_file(copy, 4, 30, true));
    assert_false(save(saves));
    give_name(copy, 3, "link", put_file(copy, 2, 10, false));
    assert_false(save(saves));
    give_name(copy, ROOT, "file", put_file(copy, 5, 10, false));
    assert_false(save(saves));
    copy->zxid++;
    copy_unlink(copy, copy_find(copy, 3)->names);
    touch_dir(copy, copy->root);
    assert_false(save(saves));
    assert_int_equal(HASH_COUNT(copy->nodes), 2);
}

/* Returns the number of the save whose state the bytes give, or SAVES if they are refused. */
static size_t state_in(const struct saves *saves, const uint8_t *bytes, size_t len)
{
    struct copy_loaded loaded;
    struct buffer state = {0};
    size_t found = SAVES;
    enum err err = copy_file_decode(bytes, len, &loaded);
    if (err != ERR_OK) {
        assert_int_equal(err, ERR_CORRUPT);
        return SAVES;
    }
    describe(loaded.copy, &state);
    for (size_t i = 0; i < SAVES; i++) {
        const struct buffer *saved = &saves->states[i];
        found =
            saved->len == state.len && memcmp(saved->data, state.data, state.len) == 0 ? i : found;
    }
    assert_int_not_equal(found, SAVES);
    buffer_done(&state);
    copy_free(loaded.copy);
    wire_free(&loaded.head->base);
    return found;
}

static void expect_last_state(const struct saves *saves)
{
    assert_int_equal(state_in(saves, saves->bytes.data, saves->bytes.len),
                     (saves->count - 1) % SAVES);
}

static bool file_has(const struct saves *saves, const void *bytes, size_t len)
{
    return memmem(saves->bytes.data, saves->bytes.len, bytes, len) != NULL;
}

TEST_F(a_crash_at_any_byte_of_a_save_gives_the_state_before_it)
{
    save_five_states(fixture);
    const struct buffer *file = &fixture->unerased;
    assert_int_equal(state_in(fixture, file->data, file->len), 4);
    for (size_t at = fixture->ends[3]; at < file->len; at++) {
        assert_int_equal(state_in(fixture, file->data, at), 3);
        file->data[at] ^= 1; /* The disk has written the later bytes, but not this one. */
        assert_int_equal(state_in(fixture, file->data, file->len), 3);
        file->data[at] ^= 1;
    }
}

TEST_F(a_file_that_is_cut_or_damaged_at_any_byte_gives_a_saved_state_or_none)
{
    unsigned seed = 1;
    save_five_states(fixture);
    expect_last_state(fixture);
    uint8_t *bytes = fixture->bytes.data;
    for (size_t at = 0; at < fixture->bytes.len; at++) {
        uint8_t old = bytes[at];
        (void)state_in(fixture, bytes, at);
        bytes[at] ^= (uint8_t)(1 + rand_r(&seed) % 255);
        (void)state_in(fixture, bytes, fixture->bytes.len);
        bytes[at] = old;
    }
}

TEST_F(a_removed_file_leaves_neither_its_name_nor_its_data)
{
    struct copy *copy = fixture->copy;
    uint8_t data[64];
    give_name(copy, ROOT, "password", put_file(copy, 2, 200000, false));
    memcpy(data, copy_find(copy, 2)->content->data, sizeof data);
    assert_true(save(fixture));
    assert_true(file_has(fixture, data, sizeof data));
    copy->zxid++;
    copy_unlink(copy, copy_find(copy, 2)->names);
    touch_dir(copy, copy->root);
    assert_false(save(fixture));
    assert_false(file_has(fixture, data, sizeof data));
    assert_false(file_has(fixture, "password", strlen("password")));
    expect_last_state(fixture);
}

/* Gives the file another length, and changes the byte at `at` and the new ones. */
static void change_in_place(struct copy *copy, struct copy_node *node, size_t len, size_t at)
{
    size_t old_len = node->content->len;
    struct content *content = content_resize(content_ref(node->content), len);
    Wire__Attr attr = node->attr;
    attr.azxid = attr.mzxid = content->mzxid = ++copy->zxid;
    attr.data_bytes = len;
    memset(content->data + MIN(old_len, len), (int)attr.azxid, len - MIN(old_len, len));
    content->data[at]++;
    copy_set_content(copy, copy_put(copy, &attr), content);
}

TEST_F(a_save_writes_only_the_changed_pieces_of_a_large_file)
{
    struct copy *copy = fixture->copy;
    unsigned seed = 1;
    struct copy_node *node = put_file(copy, 2, 2 * MIB, false);
    give_name(copy, ROOT, "log", node);
    assert_true(save(fixture));
    for (unsigned i = 0; i < 6; i++) {
        size_t before = fixture->bytes.len;
        size_t len = i % 3 == 1 ? node->content->len - 100000 : node->content->len + 30;
        change_in_place(copy, node, len, (size_t)rand_r(&seed) % len);
        assert_false(save(fixture));
        assert_in_range(fixture->bytes.len - before, 1, 200000);
        expect_last_state(fixture);
    }
}

TEST_F(a_large_file_and_a_large_directory_are_split_into_frames)
{
    struct copy *copy = fixture->copy;
    char name[16];
    give_name(copy, ROOT, "large", put_file(copy, 2, FRAME_BYTES_MAX + 1, true));
    for (unsigned i = 0; i < 1100; i++) {
        (void)snprintf(name, sizeof name, "%u", i);
        give_name(copy, ROOT, name, put_file(copy, 10 + i, 1, false));
    }
    assert_true(save(fixture));
    expect_last_state(fixture);
}

TEST_F(the_file_is_replaced_before_it_grows_far_beyond_its_live_records)
{
    give_name(fixture->copy, ROOT, "file", put_file(fixture->copy, 2, 100000, false));
    for (unsigned i = 0; i < 20; i++) {
        (void)put_file(fixture->copy, 2, 100000, false);
        (void)save(fixture);
        assert_in_range(fixture->bytes.len, 100000, 400000);
    }
}

TEST_F(a_copy_is_not_saved_while_a_directory_lacks_its_acl_or_a_name)
{
    struct copy *copy = fixture->copy;
    struct mirror_dir_change change = {.is_whole = false};
    Wire__Attr *dir =
        WIRE(Attr, attr, .ino = 3, .kind = WIRE__KIND__KIND_DIR, .mode = 0755, .has_xattrs = true);
    give_name(copy, ROOT, "dir", copy_put(copy, dir));
    give_name(copy, 3, "file", put_file(copy, 2, 10, false));
    assert_int_equal(encode(fixture, &change), ERR_BUSY);
    dir->has_xattrs = false;
    dir->children = 2;
    assert_non_null(copy_put(copy, dir));
    assert_int_equal(encode(fixture, &change), ERR_BUSY);
    assert_int_equal(change.bytes.len, 0);
}

TEST_F(the_largest_files_are_left_out_until_there_is_room)
{
    struct copy *copy = fixture->copy;
    give_name(copy, ROOT, "largest", put_file(copy, 2, 300, false));
    give_name(copy, ROOT, "small", put_file(copy, 3, 100, false));
    give_name(copy, ROOT, "large", put_file(copy, 4, 200, false));
    copy_fit(copy, 599);
    assert_int_equal(copy->left_out_bytes, 300);
    assert_true(copy_lacks_data(copy_find(copy, 2)));
    assert_null(copy->wanted);
    assert_true(save(fixture));
    expect_last_state(fixture);
    copy_fit(copy, 600);
    assert_ptr_equal(copy->wanted, copy_find(copy, 2));
}
