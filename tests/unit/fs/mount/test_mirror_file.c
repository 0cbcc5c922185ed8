/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/mirror/copy_file: whatever happens to the file, it gives a state that was saved, or is refused.
 */
#include "fs/mount/mirror/copy_file.h"

#include <inttypes.h>

#include "common/frame.h"
#include "tests/lib/test.h"

#define SAVES 5u
#define ROOT  1u

struct saves {
    struct copy *copy;
    struct copy_file file;
    struct buffer bytes; /* of the file */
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
    (void)buffer_printf(out, "zxid %" PRIu64, copy->zxid);
    for (uint64_t ino = 0; ino < 10; ino++) {
        const struct copy_node *node = copy_find(copy, ino);
        if (node == NULL) {
            continue;
        }
        assert_int_equal(wire_pack(&node->attr.base, out), ERR_OK);
        for (size_t i = 0; i < copy_child_count(node); i++) {
            const struct copy_name *name = copy_child_at(node, i);
            (void)buffer_printf(out, " %.*s=%" PRIu64, (int)name->len, name->text, name->node->ino);
        }
        const struct content *parts[] = {node->content, node->xattrs};
        for (size_t i = 0; i < 2; i++) {
            (void)buffer_printf(out, " %" PRIx64,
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

/* Returns true if the save has replaced the file. */
static bool save(struct saves *saves)
{
    struct buffer bytes = {0};
    bool is_whole = false;
    assert_int_equal(copy_file_encode(&saves->file, saves->copy, WIRE(MirrorHead, mirror_head, ), 7,
                                      &bytes, &is_whole),
                     ERR_OK);
    saves->bytes.len = is_whole ? 0 : saves->bytes.len;
    assert_int_equal(buffer_append(&saves->bytes, bytes.data, bytes.len), ERR_OK);
    buffer_done(&bytes);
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

/* The first `len` bytes of the file give the last state that was saved within the first `good` bytes. */
static void expect_state_before(const struct saves *saves, size_t len, size_t good)
{
    struct copy_loaded loaded;
    struct buffer state = {0};
    size_t whole = 0;
    while (whole < saves->count && saves->ends[whole] <= good) {
        whole++;
    }
    assert_int_equal(copy_file_decode(saves->bytes.data, len, &loaded),
                     whole > 0 ? ERR_OK : ERR_CORRUPT);
    if (whole > 0) {
        describe(loaded.copy, &state);
        assert_int_equal(state.len, saves->states[whole - 1].len);
        assert_memory_equal(state.data, saves->states[whole - 1].data, state.len);
        assert_null(loaded.copy->wanted);
        buffer_done(&state);
        copy_free(loaded.copy);
        wire_free(&loaded.head->base);
    }
}

TEST_F(a_file_that_never_rests_delays_a_save_and_is_then_left_out)
{
    struct saves *saves = fixture;
    struct copy_node *node = put_file(saves->copy, 2, 20, false);
    struct buffer bytes = {0};
    bool is_whole = false;
    give_name(saves->copy, ROOT, "busy", node);
    copy_set_content(saves->copy, node, NULL);
    node->missed_fetches = 1;
    assert_int_equal(copy_file_encode(&saves->file, saves->copy, WIRE(MirrorHead, mirror_head, ), 7,
                                      &bytes, &is_whole),
                     ERR_BUSY);
    node->missed_fetches = 100;
    assert_true(save(saves));

    struct copy_loaded loaded;
    assert_int_equal(copy_file_decode(saves->bytes.data, saves->bytes.len, &loaded), ERR_OK);
    assert_true(copy_lacks_data(copy_find(loaded.copy, 2)));
    copy_free(loaded.copy);
    wire_free(&loaded.head->base);
}

TEST_F(a_file_that_is_cut_at_any_byte_gives_the_last_complete_save)
{
    save_five_states(fixture);
    for (size_t len = 0; len <= fixture->bytes.len; len++) {
        expect_state_before(fixture, len, len);
    }
}

TEST_F(a_file_that_is_damaged_at_any_byte_gives_the_last_save_before_the_damage)
{
    unsigned seed = 1;
    save_five_states(fixture);
    for (size_t at = 0; at < fixture->bytes.len; at++) {
        size_t later = at + (size_t)rand_r(&seed) % (fixture->bytes.len - at);
        uint8_t *bytes = fixture->bytes.data;
        const uint8_t old[] = {bytes[at], bytes[later]};
        bytes[later] = 0;
        bytes[at] = old[0] ^ (uint8_t)(1 + rand_r(&seed) % 255);
        expect_state_before(fixture, fixture->bytes.len, at);
        bytes[later] = old[1];
        bytes[at] = old[0];
    }
}

TEST_F(a_file_that_lacks_a_whole_record_of_its_last_state_is_refused)
{
    struct copy_loaded loaded;
    struct frame frame;
    save_five_states(fixture);
    uint8_t *record = fixture->bytes.data + fixture->ends[3];
    size_t rest = fixture->ends[4] - fixture->ends[3];
    assert_int_equal(frame_parse(record, rest, &frame), FRAME_WHOLE);
    memmove(record, record + frame.total_len, rest - frame.total_len);
    assert_int_equal(
        copy_file_decode(fixture->bytes.data, fixture->bytes.len - frame.total_len, &loaded),
        ERR_CORRUPT);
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
    expect_state_before(fixture, fixture->bytes.len, fixture->bytes.len);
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

static void expect_no_save(struct saves *saves)
{
    struct buffer bytes = {0};
    bool is_whole = false;
    assert_int_equal(copy_file_encode(&saves->file, saves->copy, WIRE(MirrorHead, mirror_head, ), 7,
                                      &bytes, &is_whole),
                     ERR_BUSY);
    assert_int_equal(bytes.len, 0);
}

TEST_F(a_copy_is_not_saved_while_a_public_file_lacks_its_data_or_its_acl)
{
    struct copy *copy = fixture->copy;
    give_name(copy, ROOT, "file", put_file(copy, 2, 10, false));
    copy_set_content(copy, copy_find(copy, 2), NULL);
    expect_no_save(fixture);
    copy_set_xattrs(copy, put_file(copy, 2, 10, true), NULL, 0);
    expect_no_save(fixture);
}
