/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/publish/patch. Applying a patch to any data must give the same result as the calls that built the patch.
 *
 * link: -Wl,--wrap=realloc,--wrap=headroom_allows
 */
#include "fs/mount/publish/patch.h"

#include "common/base/limits.h"
#include "tests/lib/test.h"

#define MAX 4096u

static struct patch patch;
static struct patch_place at; /* The base has two bytes, unless a test changes this. */

static int setup(void **state)
{
    (void)state;
    patch = (struct patch){0};
    at = (struct patch_place){.base_bytes = 2, .bytes_max = MAX};
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    patch_done(&patch);
    return 0;
}

FIXTURE(void, setup, teardown);

static void expect_bytes(const struct patch *applied, const void *base, size_t base_bytes,
                         const void *wanted, size_t len)
{
    struct buffer out = {0};
    assert_non_null(buffer_reserve(&out, base_bytes + len + 1));
    memset(mempcpy(out.data, base, base_bytes), 0, len);
    patch_apply_range(applied, base_bytes, 0, out.data, len);
    assert_int_equal(patch_length(applied, base_bytes), len);
    assert_true(len == 0 || memcmp(out.data, wanted, len) == 0);
    buffer_done(&out);
}

/* Checks the result of applying the patch. Both arguments are literals. */
#define expect(base, wanted) expect_bytes(&patch, base, strlen(base), wanted, sizeof(wanted) - 1)

static bool lacks_memory;

void *real_realloc(void *old, size_t bytes) __asm__("__real_realloc");
void *failing_realloc(void *old, size_t bytes) __asm__("__wrap_realloc");

void *failing_realloc(void *old, size_t bytes)
{
    return lacks_memory ? NULL : real_realloc(old, bytes);
}

TEST_F(a_write_without_memory_fails_and_changes_nothing)
{
    static const uint8_t bytes[1000];
    assert_int_equal(patch_write(&patch, at, 0, "x", 1), ERR_OK);
    lacks_memory = true;
    const enum err errors[] = {patch_write(&patch, at, 1, bytes, sizeof bytes),
                               patch_write(&patch, at, 9, bytes, sizeof bytes),
                               patch_append(&patch, at, bytes, sizeof bytes)};
    lacks_memory = false;
    for (size_t i = 0; i < sizeof errors / sizeof errors[0]; i++) {
        assert_int_equal(errors[i], ERR_MEMORY);
    }
    expect("ab", "xb");
}

static bool lacks_headroom;

bool fake_headroom(size_t bytes) __asm__("__wrap_headroom_allows");

bool fake_headroom(size_t bytes)
{
    (void)bytes;
    return !lacks_headroom;
}

TEST_F(a_write_leaves_memory_for_its_own_publish)
{
    lacks_headroom = true;
    enum err err = patch_write(&patch, at, 0, "x", 1);
    lacks_headroom = false;
    assert_int_equal(err, ERR_MEMORY);
}

TEST_F(an_empty_patch_changes_nothing)
{
    assert_true(patch_is_empty(&patch));
    assert_true(patch_needs_base(&patch));
    expect("abc", "abc");
}

TEST_F(a_truncate_to_zero_and_writes_need_no_base)
{
    assert_int_equal(patch_truncate(&patch, at, 0), ERR_OK);
    assert_int_equal(patch_write(&patch, at, 0, "new ", 4), ERR_OK);
    assert_int_equal(patch_write(&patch, at, 4, "text", 4), ERR_OK);
    assert_false(patch_needs_base(&patch));
    assert_int_equal(patch.range_count, 1);
    expect("something else", "new text");
}

TEST_F(an_append_goes_to_the_end_of_whatever_is_there_at_publish)
{
    assert_int_equal(patch_append(&patch, at, "X", 1), ERR_OK);
    assert_int_equal(patch_append(&patch, at, "Y", 1), ERR_OK);
    assert_true(patch_is_append_only(&patch));
    expect("ab", "abXY");
    expect("longer", "longerXY");
}

TEST_F(a_write_after_an_append_keeps_their_order)
{
    assert_int_equal(patch_append(&patch, at, "XYZ", 3), ERR_OK);
    assert_int_equal(patch_write(&patch, at, 3, "-", 1), ERR_OK);
    expect("ab", "abX-Z");
}

TEST_F(a_longer_truncate_after_a_shorter_one_fills_with_zeros)
{
    at.base_bytes = 6;
    assert_int_equal(patch_truncate(&patch, at, 2), ERR_OK);
    assert_int_equal(patch_truncate(&patch, at, 4), ERR_OK);
    expect("abcdef", "ab\0\0");
}

TEST_F(a_write_forgets_times_that_were_set_before_it)
{
    patch = (struct patch){.set_mtime = true, .mtime_ns = 5};
    assert_int_equal(patch_write(&patch, at, 0, "x", 1), ERR_OK);
    assert_false(patch.set_mtime);
}

TEST_F(more_than_the_limit_is_refused_and_changes_nothing)
{
    at = (struct patch_place){.base_bytes = MAX, .bytes_max = MAX};
    assert_int_equal(patch_write(&patch, at, MAX, "x", 1), ERR_FILE_TOO_BIG);
    assert_int_equal(patch_write(&patch, at, UINT64_MAX, "x", 1), ERR_FILE_TOO_BIG);
    assert_int_equal(patch_append(&patch, at, "x", 1), ERR_FILE_TOO_BIG);
    assert_int_equal(patch_truncate(&patch, at, MAX + 1), ERR_FILE_TOO_BIG);
    assert_true(patch_is_empty(&patch));
    assert_int_equal(patch_write(&patch, at, MAX - 1, "x", 1), ERR_OK);
}

/* Returns how often the data has moved while these bytes were written one by one, with `flip` applied to their offsets. */
static size_t count_moves(size_t flip)
{
    uintptr_t origin = 0;
    size_t moves = 0;
    for (size_t i = 0; i < MAX; i++) {
        const uint8_t byte = (uint8_t)(i ^ flip);
        assert_int_equal(patch_write(&patch, at, i ^ flip, &byte, 1), ERR_OK);
        const uintptr_t now = (uintptr_t)patch.ranges[0].bytes.data - patch.ranges[0].offset;
        moves += now != origin;
        origin = now;
    }
    assert_int_equal(patch.range_count, 1);
    for (size_t i = 0; i < MAX; i++) {
        assert_int_equal(patch.ranges[0].bytes.data[i], (uint8_t)i);
    }
    patch_done(&patch);
    return moves;
}

TEST_F(writes_out_of_order_or_backwards_rarely_copy_the_data)
{
    assert_in_range(count_moves(1), 1, 30);
    assert_in_range(count_moves(MAX - 1), 1, 30);
}

TEST_F(too_many_ranges_are_refused_until_they_are_collapsed)
{
    static const char whole[PATCH_RANGES_MAX * 2];
    at = (struct patch_place){.base_bytes = 0, .bytes_max = MIB};
    for (uint64_t i = 0; i < PATCH_RANGES_MAX; i++) {
        assert_int_equal(patch_write(&patch, at, i * 2, "x", 1), ERR_OK);
    }
    assert_int_equal(patch_write(&patch, at, PATCH_RANGES_MAX * 2, "x", 1), ERR_LIMIT);
    assert_int_equal(patch_collapse(&patch, 0, whole, sizeof whole - 1), ERR_OK);
    assert_int_equal(patch.range_count, 1);
    assert_int_equal(patch_write(&patch, at, PATCH_RANGES_MAX * 2, "x", 1), ERR_OK);
    assert_int_equal(patch_length(&patch, 77), PATCH_RANGES_MAX * 2 + 1);
}

TEST_F(an_op_carries_all_ranges_and_times)
{
    Wire__WriteOp op = WIRE__WRITE_OP__INIT;
    at.base_bytes = 0;
    assert_int_equal(patch_write(&patch, at, 10, "ab", 2), ERR_OK);
    assert_int_equal(patch_write(&patch, at, 0, "c", 1), ERR_OK);
    patch.set_mtime = true;
    patch.mtime_ns = 7;
    assert_int_equal(patch_op(&patch, true /* with_bytes */, &op), ERR_OK);
    assert_int_equal(op.n_ranges, 2);
    assert_int_equal(op.ranges[0]->offset, 0);
    assert_int_equal(op.ranges[1]->offset, 10);
    assert_memory_equal(op.ranges[1]->data.data, "ab", 2);
    assert_true(op.set_mtime && op.mtime_ns == 7);
    free(op.ranges);
}

/* ---- Random calls, compared with a plain file in memory ---- */

static unsigned seed = 20240117;
static uint8_t base[700];
static uint8_t model[2 * MAX]; /* The bytes after model_len are zero. */
static size_t model_len;

static size_t random_below(size_t limit)
{
    return (size_t)rand_r(&seed) % limit;
}

static void model_write(size_t offset, const uint8_t *bytes, size_t len)
{
    memcpy(model + offset, bytes, len);
    model_len = offset + len > model_len ? offset + len : model_len;
}

static void model_truncate(size_t len)
{
    memset(model + len, 0, sizeof model - len);
    model_len = len;
}

static void random_call(void)
{
    uint8_t bytes[200];
    size_t len = 1 + random_below(sizeof bytes);
    size_t offset = random_below(1000);
    for (size_t i = 0; i < len; i++) {
        bytes[i] = (uint8_t)random_below(256);
    }
    size_t choice = random_below(10);
    if (choice < 6) {
        assert_int_equal(patch_write(&patch, at, offset, bytes, len), ERR_OK);
        model_write(offset, bytes, len);
    } else if (choice < 8) {
        assert_int_equal(patch_truncate(&patch, at, offset), ERR_OK);
        model_truncate(offset);
    } else if (model_len + len <= MAX) {
        assert_int_equal(patch_append(&patch, at, bytes, len), ERR_OK);
        model_write(model_len, bytes, len);
    }
}

/* Checks that patching a random part of the base gives the same part of the model. */
static void check_part(void)
{
    uint8_t part[300] = {0};
    size_t offset = random_below(model_len + 1);
    size_t len = random_below(sizeof part);
    len = len < model_len - offset ? len : model_len - offset;
    for (size_t i = 0; i < len && offset + i < at.base_bytes; i++) {
        part[i] = base[offset + i];
    }
    patch_apply_range(&patch, at.base_bytes, offset, part, len);
    assert_memory_equal(part, model + offset, len);
}

/* Checks that the parts of an upload add up to the patch. */
static void check_upload(void)
{
    struct patch again = {.truncate = patch.truncate, .truncate_bytes = patch.truncate_bytes};
    struct patch_cursor cursor = {0};
    struct buffer append = {0};
    size_t bytes_max = 1 + random_below(200);
    size_t bytes = 1;
    while (bytes > 0) {
        Wire__UploadOp part = WIRE__UPLOAD_OP__INIT;
        assert_int_equal(patch_part(&patch, &cursor, bytes_max, &part), ERR_OK);
        bytes = part.append.len;
        buffer_append(&append, part.append.data, part.append.len);
        for (size_t i = 0; i < part.n_ranges; i++) {
            const Wire__Range *range = part.ranges[i];
            assert_int_equal(
                patch_write(&again, at, range->offset, range->data.data, range->data.len), ERR_OK);
            bytes += range->data.len;
        }
        assert_true(bytes <= bytes_max);
        free(part.ranges);
    }
    assert_int_equal(patch_append(&again, at, append.data, append.len), ERR_OK);
    expect_bytes(&again, base, (size_t)at.base_bytes, model, model_len);
    buffer_done(&append);
    patch_done(&again);
}

TEST_F(random_calls_give_the_same_content_as_a_plain_file)
{
    printf("seed=%u\n", seed);
    for (int round = 0; round < 2000; round++) {
        patch_done(&patch);
        patch = (struct patch){0};
        model_truncate(random_below(sizeof base));
        at.base_bytes = model_len;
        for (size_t i = 0; i < model_len; i++) {
            base[i] = model[i] = (uint8_t)random_below(256);
        }
        for (size_t calls = 1 + random_below(20); calls > 0; calls--) {
            random_call();
            for (size_t i = 1; i < patch.range_count; i++) {
                const struct patch_range *before = &patch.ranges[i - 1];
                assert_true(patch.ranges[i].offset > before->offset + before->bytes.len);
            }
        }
        expect_bytes(&patch, base, (size_t)at.base_bytes, model, model_len);
        check_part();
        check_upload();
    }
}

TEST_F(two_merged_patches_give_the_same_content_as_one_after_the_other)
{
    printf("seed=%u\n", seed);
    for (int round = 0; round < 2000; round++) {
        model_truncate(random_below(sizeof base));
        const struct patch_place first_at = {.base_bytes = model_len, .bytes_max = at.bytes_max};
        struct patch halves[2];
        memcpy(base, model, model_len);
        for (size_t i = 0; i < 2; i++) {
            at.base_bytes = model_len;
            for (size_t calls = random_below(6); calls > 0; calls--) {
                random_call();
            }
            halves[i] = patch;
            patch = (struct patch){0};
        }
        assert_int_equal(patch_merge(&halves[0], first_at, &halves[1]), ERR_OK);
        expect_bytes(&halves[0], base, (size_t)first_at.base_bytes, model, model_len);
        patch_done(&halves[0]);
        patch_done(&halves[1]);
    }
}
