/* SPDX-License-Identifier: Apache-2.0
 *
 * A large write is sent in parts, which stay invisible in an upload until its last entry.
 */
#include "tests/lib/tree_steps.h"

#define upload_text(upload, part, text) upload_with(upload, part, .append = wire_text(text))
#define upload_range(upload, part, offset, text) \
    upload_with(upload, part, RANGES(RANGE(offset, wire_text(text))))
#define drop(upload) upload_with(upload, 0, .drop = true)
/* Writes an upload to /f. The arguments are the upload, its number of parts and further fields. */
#define commit(number, ...)         write_with("/f", .upload = (number), .upload_parts = __VA_ARGS__)
#define expect_uploaded_rows(count) assert_int_equal(count_tree_rows("T"), count)

static void prepare(void)
{
    make_file("/f", "0123456789");
}

TREE_FIXTURE(prepare);

TEST_F(the_parts_are_applied_between_the_truncate_and_the_ranges)
{
    assert_ok(upload_text(7, 1, "-one"));
    assert_ok(upload_range(7, 2, 3, "cde"));
    assert_ok(upload_range(7, 0, 2, "BCD"));
    assert_ok(upload_text(7, 3, "-three"));
    expect_data("/f", "0123456789");

    assert_ok(commit(7, 4, .truncate = true, .truncate_bytes = 4, RANGES(RANGE(5, wire_text("!"))),
                     .append = wire_text("-end")));
    expect_data("/f", "01Bcd!-one-three-end");
    expect_uploaded_rows(0);
    expect_result(.attr.version == 1, .change_count == 1);
}

TEST_F(a_change_names_the_chunks_that_uploaded_ranges_have_touched)
{
    assert_ok(write_with("/f", .truncate = true, .truncate_bytes = 6 * MIB, .bytes_max = 6 * MIB));
    assert_ok(
        upload_with(7, 0, RANGES(RANGE(MIB + 5, wire_text("a")), RANGE(3 * MIB, wire_text("b")))));
    assert_ok(upload_range(7, 1, 5 * MIB - 1, "cd"));
    assert_ok(commit(7, 2));
    expect_fields(RESULT.changes[0].in_place, .chunks == 0x3a, .from == MIB + 5,
                  .to == 5 * MIB + 1);
}

static void expect_old_data(struct tree_fixture *fixture)
{
    fixture_expect_data(fixture, "/f", "0123456789");
}

TEST_F(a_long_write_takes_several_iterations_and_is_seen_when_it_is_done)
{
    const uint32_t parts = 8;

    for (uint32_t i = 0; i < parts; i++) {
        assert_ok(upload_text(1, i, repeated('x', FILE_BYTES_MAX)));
    }
    tested->between_iterations = expect_old_data;
    assert_ok(commit(1, parts, .bytes_max = FILE_BYTES_LIMIT));
    /* Reading the parts takes one iteration. Each further iteration writes two chunks. */
    assert_in_range(tested->pauses, parts / 2 + 1, parts);
    expect_attr("/f", .data_bytes == 10 + parts * FILE_BYTES_MAX);
    expect_uploaded_rows(0);
}

TEST_F(an_upload_is_written_once_and_its_number_can_be_used_again)
{
    assert_ok(upload_text(1, 0, "x"));
    assert_ok(commit(1, 1));
    assert_err(commit(1, 1), ERR_STAGE_LOST);
    expect_data("/f", "0123456789x");
    assert_ok(upload_text(1, 0, "y"));
    assert_ok(commit(1, 1));
    expect_data("/f", "0123456789xy");
}

TEST_F(a_write_with_missing_parts_changes_nothing)
{
    assert_ok(upload_text(1, 0, "x"));
    assert_ok(upload_text(1, 2, "z"));
    assert_err(commit(1, 3), ERR_STAGE_LOST);
    assert_err(commit(1, 2), ERR_STAGE_LOST);
    assert_err(commit(1, 1), ERR_STAGE_LOST);
    assert_err(commit(2, 1), ERR_STAGE_LOST);
    assert_err(commit(1, 0), ERR_MALFORMED);
    assert_err(commit(0, 1), ERR_MALFORMED);
    expect_data("/f", "0123456789");

    assert_ok(upload_text(1, 1, "y"));
    assert_ok(commit(1, 3));
    expect_data("/f", "0123456789xyz");
}

TEST_F(a_refused_write_keeps_the_upload)
{
    assert_ok(upload_range(1, 0, 2 * MIB, "x"));
    assert_err(commit(1, 1, .if_version = true, .version = 9, .bytes_max = FILE_BYTES_LIMIT),
               ERR_BAD_VERSION);
    assert_err(commit(1, 1, .bytes_max = 2 * MIB), ERR_FILE_TOO_BIG);
    expect_uploaded_rows(3);
    assert_ok(commit(1, 1, .bytes_max = FILE_BYTES_LIMIT));
    expect_attr("/f", .data_bytes == 2 * MIB + 1);
    expect_uploaded_rows(0);
}

TEST_F(bad_parts_are_refused)
{
    assert_err(upload_text(0, 0, "x"), ERR_INVALID);
    assert_err(upload_text(1, 0, ""), ERR_INVALID);
    assert_err(upload_range(1, 0, 5, ""), ERR_INVALID);
    assert_err(upload_text(1, UPLOAD_PARTS_MAX, "x"), ERR_PARTS_FULL);
    assert_err(upload_range(1, 0, FILE_BYTES_LIMIT, "x"), ERR_FILE_TOO_BIG);
    assert_err(upload_range(1, 0, UINT64_MAX, "xx"), ERR_FILE_TOO_BIG);
    assert_err(upload_with(1, 0, .drop = true, .append = wire_text("x")), ERR_MALFORMED);
    expect_uploaded_rows(0);

    assert_ok(upload_text(1, UPLOAD_PARTS_MAX - 1, "x"));
    assert_err(upload_text(1, UPLOAD_PARTS_MAX - 1, "x"), ERR_EXISTS);
    expect_uploaded_rows(3);
}

TEST_F(a_dropped_upload_leaves_nothing)
{
    assert_ok(drop(1));
    assert_ok(upload_text(1, 0, "x"));
    assert_ok(upload_text(1, 1, "x"));
    assert_ok(upload_text(2, 5, "x"));
    assert_ok(drop(1));
    expect_uploaded_rows(3);
    assert_ok(drop(2));
    expect_uploaded_rows(0);
}

TEST_F(uploads_belong_to_their_session_and_end_with_it)
{
    uint64_t first = tested->session;

    assert_ok(upload_text(1, 0, "first"));
    assert_ok(upload_text(9, 3, "first"));
    open_session(2);
    assert_err(commit(1, 1), ERR_STAGE_LOST);
    assert_ok(upload_text(1, 0, "second"));
    assert_ok(close_session(first));
    expect_uploaded_rows(3);
    assert_ok(commit(1, 1));
    expect_data("/f", "0123456789second");
}

TEST_AT_LEVEL(a_new_node_may_take_its_data_from_an_upload, FEATURE_ZOOKEEPER)
{
    assert_err(create_with("/new", NODE_PLAIN, .upload = 7, .upload_parts = 2), ERR_MALFORMED);
    raise_level(FEATURE_POSIX);
    assert_ok(upload_text(7, 0, "first "));
    assert_err(create_with("/new", NODE_PLAIN, .upload = 7, .upload_parts = 2), ERR_STAGE_LOST);
    assert_ok(upload_text(7, 1, "second"));
    assert_err(create_with("/f", NODE_PLAIN, .upload = 7, .upload_parts = 2), ERR_EXISTS);

    make_with("/new", NODE_PLAIN, .upload = 7, .upload_parts = 2);
    expect_data("/new", "first second");
    expect_attr("/new", .version == 0);
    expect_uploaded_rows(0);
}

TEST_F(a_zookeeper_client_loses_its_uploads_when_it_attaches)
{
    fixture_open_in_order(tested, 9);
    assert_ok(upload_text(1, 0, "x"));
    expect_uploaded_rows(3);
    assert_ok(fixture_attach(tested, tested->session, 9, 10));
    expect_uploaded_rows(0);
}

TEST_F(the_uploaded_bytes_of_a_session_are_limited)
{
    const uint32_t fit = UPLOADED_BYTES_MAX / (FILE_BYTES_MAX + UPLOAD_PART_BYTES + 5);
    const char *large = repeated('x', FILE_BYTES_MAX);

    for (uint32_t i = 0; i < fit; i++) {
        assert_ok(upload_text(1 + i % 2, i, large));
    }
    assert_err(upload_text(3, 0, large), ERR_UPLOADS_FULL);
    assert_ok(upload_text(3, 0, "x"));
    assert_ok(drop(1));
    assert_ok(upload_text(3, 1, large));
}

TEST_F(a_repeated_command_uploads_once)
{
    assert_ok(upload_text(1, 0, "x"));
    tested->sequence--;
    assert_ok(upload_text(1, 0, "x"));
    assert_true(RESULT.replayed);
    assert_ok(commit(1, 1));
    tested->sequence--;
    assert_ok(commit(1, 1));
    assert_true(RESULT.replayed);
    expect_data("/f", "0123456789x");
}

TEST_F(the_largest_file_is_written_by_one_small_entry)
{
    const uint32_t parts = FILE_BYTES_LIMIT / FILE_BYTES_MAX;

    for (uint32_t i = 0; i < parts; i++) {
        assert_ok(upload_text(1, i, repeated((char)(i + 1), FILE_BYTES_MAX)));
    }
    assert_ok(commit(1, parts, .truncate = true, .bytes_max = FILE_BYTES_LIMIT));
    expect_attr("/f", .data_bytes == FILE_BYTES_LIMIT);
    for (size_t i = 0; i < parts; i++) {
        expect_data_at("/f", i * FILE_BYTES_MAX, repeated((char)(i + 1), FILE_BYTES_MAX),
                       FILE_BYTES_MAX);
    }
}

/* ---- against a flat model ---- */

#define PARTS       7u
#define RANGE_BYTES 300000u

static uint8_t model[20 * MIB]; /* the file without the appended bytes */
static size_t model_len;
static struct buffer appended;

static ProtobufCBinaryData random_bytes(uint8_t *out, size_t len)
{
    uint64_t value = fixture_random(&random_state);

    for (size_t i = 0; i < len; i++) {
        out[i] = (uint8_t)(value + i * 11);
    }
    return wire_bytes(out, len);
}

/* Puts two random ranges and an append into the upload and into the model. */
static void upload_random_part(uint32_t part)
{
    static uint8_t bytes[3][RANGE_BYTES];
    Wire__Range ranges[2];

    for (size_t i = 0; i < 2; i++) {
        size_t len = random_below(RANGE_BYTES);
        size_t offset = random_below(sizeof(model) - RANGE_BYTES);
        ranges[i] = *RANGE(offset, random_bytes(bytes[i], len));
        memcpy(model + offset, bytes[i], len);
        model_len = len != 0 && offset + len > model_len ? offset + len : model_len;
    }
    ProtobufCBinaryData append = random_bytes(bytes[2], 1 + random_below(200000));
    buffer_append(&appended, append.data, append.len);
    assert_ok(upload_with(1, part, RANGES(&ranges[0], &ranges[1]), .append = append));
}

TEST_F(random_parts_make_the_same_file_as_a_flat_model)
{
    const uint64_t first_seed = test_seed(1);

    for (uint64_t seed = first_seed; seed < first_seed + 8; seed++) {
        print_message("# seed %llu\n", (unsigned long long)seed);
        random_state = seed * 0x9e3779b97f4a7c15ULL + 1;
        start_tree(seed % 4 < 2 ? FEATURE_ZOOKEEPER : FEATURE_KEPT_DATA);
        prepare();
        bool truncates = seed % 2 == 0;
        memset(model, 0, sizeof(model));
        model_len = truncates ? 0 : 10;
        memcpy(model, "0123456789", model_len);

        for (uint32_t part = 0; part < PARTS; part++) {
            upload_random_part(part);
        }
        assert_ok(commit(1, PARTS, .truncate = truncates, .bytes_max = FILE_BYTES_LIMIT));
        expect_attr("/f", .data_bytes == model_len + appended.len);
        expect_data_at("/f", 0, model, model_len);
        expect_data_at("/f", model_len, appended.data, appended.len);
        buffer_done(&appended);
    }
}
