/* SPDX-License-Identifier: Apache-2.0
 *
 * The tree stores large data in chunks.
 */
#include "tests/lib/tree_steps.h"

#define MODEL_BYTES (10u * MIB) /* more than a patch rewrites in one step */
#define CHUNK       ((uint64_t)DATA_CHUNK_BYTES)
#define RANGES_MAX  6u

#define write_large(...)       write_with("/f", .bytes_max = FILE_BYTES_LIMIT, __VA_ARGS__)
#define write_at(offset, text) assert_ok(write_large(RANGES(RANGE(offset, wire_text(text)))))
#define truncate_to(bytes)     assert_ok(write_large(.truncate = true, .truncate_bytes = (bytes)))

static void prepare(void)
{
    make_file("/f", "");
}

TREE_FIXTURE(prepare);

TEST_F(a_read_crosses_the_border_of_two_chunks)
{
    write_at(CHUNK - 3, "abcdef");
    expect_data_at("/f", CHUNK - 4, "\0abcdef", 7);
    expect_attr("/f", .data_bytes == CHUNK + 3);
    assert_int_equal(tree_data_bytes(TREE), CHUNK + 3);
    assert_int_equal(count_tree_rows("D"), 2);
}

TEST_F(data_of_the_maximum_length_is_stored_and_read)
{
    truncate_to(FILE_BYTES_LIMIT);
    assert_int_equal(count_tree_rows("D"), 1); /* Zeros take no chunks. */
    write_at(FILE_BYTES_LIMIT - 3, "end");
    expect_data_at("/f", FILE_BYTES_LIMIT - 4, "\0end", 4);
    assert_int_equal(count_tree_rows("D"), 2);

    assert_ok(remove_node("/f"));
    assert_int_equal(count_tree_rows("D"), 0);
    assert_int_equal(tree_data_bytes(TREE), 0);
    make_file("/f", "");
}

TEST_F(truncated_data_does_not_come_back)
{
    const uint64_t at = 2 * CHUNK + 10;

    write_at(at, "0123456789");
    write_at(5, "first");
    truncate_to(at + 4);
    truncate_to(3 * CHUNK);
    expect_data_at("/f", at, "0123\0\0\0\0\0\0", 10);
    truncate_to(CHUNK + 1);
    truncate_to(3 * CHUNK);
    expect_data_at("/f", at, "\0\0\0\0\0\0\0\0\0\0", 10);
    truncate_to(7);
    truncate_to(3 * CHUNK);
    expect_data_at("/f", 5, "fi\0\0\0", 5);
}

static enum err grow(uint64_t bytes, uint64_t bytes_max)
{
    return write_with("/f", .truncate = true, .truncate_bytes = bytes, .bytes_max = bytes_max);
}

TEST_F(a_patch_may_not_exceed_the_limit_of_its_replica)
{
    uint64_t rows = omap_count(tested->rows);

    assert_err(grow(FILE_BYTES_MAX + 1, 0), ERR_FILE_TOO_BIG); /* 0 means the old limit. */
    assert_err(grow(3 * FILE_BYTES_MAX + 1, 3 * FILE_BYTES_MAX), ERR_FILE_TOO_BIG);
    assert_err(grow(FILE_BYTES_LIMIT + 1, FILE_BYTES_LIMIT), ERR_FILE_TOO_BIG);
    assert_err(grow(FILE_BYTES_LIMIT + 1, FILE_BYTES_LIMIT + 1), ERR_MALFORMED);
    assert_int_equal(count_tree_rows("D"), 0);
    assert_true(omap_count(tested->rows) <= rows + 4); /* The new rows are saved answers. */
}

TEST_F(data_above_the_limit_may_change_but_not_grow)
{
    truncate_to(3 * MIB);
    assert_ok(write_with("/f", RANGES(RANGE(3 * MIB - 1, wire_text("z")))));
    expect_data_at("/f", 3 * MIB - 1, "z", 1);
    assert_err(write_with("/f", RANGES(RANGE(3 * MIB, wire_text("z")))), ERR_FILE_TOO_BIG);
}

/* ---- against a flat model ---- */

static uint8_t model[MODEL_BYTES]; /* All bytes from model_len on are zero. */
static uint64_t model_len;

static uint64_t least(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* Returns an offset, often near the end of a chunk or of the file. */
static uint64_t random_offset(void)
{
    uint64_t choice = random_below(4);
    uint64_t offset = random_below(MODEL_BYTES);

    if (choice == 0) {
        offset = offset / CHUNK * CHUNK;
        offset -= least(offset, random_below(3));
    } else if (choice == 1) {
        offset = model_len - least(model_len, random_below(2000));
    } else if (choice == 2) {
        offset = random_below(3000);
    }
    return offset;
}

static void truncate_model(uint64_t len)
{
    memset(model + len, 0, model_len - least(model_len, len));
    model_len = len;
}

/* Writes the same random bytes to the model and to `out`, and returns the latter. */
static ProtobufCBinaryData write_model(uint64_t offset, size_t len, uint8_t *out)
{
    uint64_t value = fixture_random(&random_state);

    for (size_t i = 0; i < len; i++) {
        out[i] = (uint8_t)(value + i * 7);
    }
    memcpy(model + offset, out, len);
    model_len = len != 0 && offset + len > model_len ? offset + len : model_len;
    return wire_bytes(out, len);
}

/* Applies one random patch to the model and to both trees. */
static void apply_random_patch(void)
{
    static uint8_t bytes[FILE_BYTES_MAX];
    Wire__Range ranges[RANGES_MAX];
    Wire__Range *pointers[RANGES_MAX];
    Wire__WriteOp *op =
        WRITE_OP(.bytes_max = FILE_BYTES_LIMIT, .ranges = pointers, .truncate = one_in(3));
    size_t used = 0;

    if (op->truncate) {
        op->truncate_bytes = random_offset();
        truncate_model(op->truncate_bytes);
    }
    op->n_ranges = random_below(RANGES_MAX + 1);
    for (size_t i = 0; i < op->n_ranges; i++) {
        uint64_t offset = random_offset();
        size_t most = least(sizeof(bytes) - used, one_in(4) ? UINT64_MAX : 5000);
        size_t len = least(random_below(most + 1), MODEL_BYTES - offset);
        ranges[i] = *RANGE(offset, write_model(offset, len, bytes + used));
        pointers[i] = &ranges[i];
        used += len;
    }
    size_t room = least(sizeof(bytes) - used, MODEL_BYTES - model_len);
    op->append = write_model(model_len, least(random_below(3000), room), bytes + used);

    assert_ok(fixture_write_with(tested, "/f", op));
    assert_ok(fixture_write_with(other_tree, "/f", op));
    assert_int_equal(tree_digest(TREE), tree_digest(other_tree->tree));
    assert_int_equal(RESULT.attr.data_bytes, model_len);
}

TEST_F(random_patches_match_a_flat_file_and_two_replicas_agree)
{
    const uint64_t first_seed = test_seed(1);

    for (uint64_t seed = first_seed; seed < first_seed + 3; seed++) {
        print_message("# seed %llu\n", (unsigned long long)seed);
        random_state = seed * 0x9e3779b97f4a7c15ULL + 1;
        truncate_model(0);
        for (size_t i = 0; i < 2; i++) {
            start_tree(seed % 2 == 0 ? FEATURE_ZOOKEEPER : FEATURE_KEPT_DATA);
            prepare();
        }

        for (size_t i = 0; i < 60; i++) {
            apply_random_patch();
            uint64_t from = random_below(model_len + 1);
            expect_data_at("/f", from, model + from, random_below(model_len - from + 1));
            if (i % 10 == 0) {
                fixture_reopen(other_tree);
            }
        }
        expect_data_at("/f", 0, model, model_len);
    }
}
