/* SPDX-License-Identifier: Apache-2.0
 *
 * The operations of restore and put: uploaded chunks and changes, successors of past nodes, and the check for room in a
 * history. test_tree_past.c mixes them with random changes.
 */
#include "server/tree/nodes/history.h"
#include "server/tree/tree_space.h"
#include "tests/lib/tree_steps.h"

static void prepare(void)
{
    make_dir("/h");
    make_file("/h/f", "old");
    assert_ok(set_history("/h", KEEP));
}

TREE_FIXTURE(prepare);

#define PAST(path, zxid) AT_PAST(path, strlen(path), zxid)
#define PART_CHUNK(upload_, number_, ...) \
    PART(CHUNK, chunk,                    \
         WIRE(ChunkOp, chunk_op, .upload = (upload_), .number = (number_), __VA_ARGS__))
#define upload_chunk(...) apply(TRANSACTION(PART_CHUNK(__VA_ARGS__)))
#define PART_TAKE(path, upload_, parts)                                 \
    PART_WRITE_WITH(path, .upload = (upload_), .upload_parts = (parts), \
                    .bytes_max = FILE_BYTES_LIMIT)
#define FILLED(letter, count) .data = wire_text(repeated(letter, count))

static uint64_t history_bytes(void)
{
    struct tree_history history;

    assert_true(tree_history_next(TREE, 0, &history));
    return history.bytes;
}

static void write_large(char letter)
{
    assert_ok(upload_chunk(1, 1, FILLED(letter, 5)));
    assert_ok(upload_chunk(1, 0, FILLED(letter, DATA_CHUNK_BYTES)));
    assert_ok(apply(TRANSACTION(PART_TAKE("/h/f", 1, 2))));
}

/* ---- chunks ---- */

TEST_F(a_transaction_replaces_large_data_without_writing_any)
{
    write_large('a');
    uint64_t first = last_zxid();
    write_large('b');
    expect_result(.written_bytes < 4 * KIB);
    assert_ok(apply(TRANSACTION(PART_WRITE("/h/f", "small"))));
    expect_result(.written_bytes < 4 * KIB);
    assert_ok(write_text("/h/f", repeated('c', 2000)));

    assert_ok(upload_chunk(2, 0, .from = PAST("/h/f", first)));
    assert_ok(upload_chunk(2, 1, .from = PAST("/h/f", first)));
    assert_err(upload_chunk(2, 2, .from = PAST("/h/f", first)), ERR_INVALID);
    reopen();
    assert_err(apply(TRANSACTION(PART_TAKE("/h/f", 2, 2), PART_REMOVE("/none"))), ERR_NO_NODE);
    expect_attr("/h/f", .data_bytes == 2000);
    assert_ok(apply(TRANSACTION(PART_TAKE("/h/f", 2, 2))));
    assert_ok(set_history("/h", FORGET));
    expect_data_at("/h/f", DATA_CHUNK_BYTES - 1, "aaaaaa", 6);
    assert_int_equal(count_tree_rows("D"), 2);
}

TEST_AT_LEVEL(chunks_are_taken_only_complete_and_as_the_whole_data, FEATURE_RESTORES)
{
    assert_ok(upload_chunk(1, 0, FILLED('a', DATA_INLINE_BYTES_MAX)));
    assert_err(apply(TRANSACTION(PART_TAKE("/h/f", 1, 1))), ERR_STAGE_LOST);
    assert_ok(upload_chunk(1, 1, FILLED('a', 2000)));
    assert_err(apply(TRANSACTION(PART_TAKE("/h/f", 1, 2))), ERR_STAGE_LOST);
    assert_err(upload_chunk(1, 1, FILLED('a', 1)), ERR_EXISTS);
    assert_err(upload_with(1, 2, .append = wire_text("x")), ERR_INVALID);

    assert_ok(upload_chunk(2, 0, FILLED('a', 2000)));
    assert_err(write_with("/h/f", .upload = 2, .upload_parts = 1), ERR_INVALID);
    expect_data("/h/f", "old");
    change_mode("/h/f", 0600);
    become_user(1000);
    assert_err(upload_chunk(3, 0, .from = AT("/h/f")), ERR_ACCESS);
    assert_ok(close_session(tested->session));
    assert_int_equal(count_tree_rows("D"), 0);
}

TEST_F(a_chunk_can_come_in_pieces_up_to_its_size)
{
    assert_ok(upload_chunk(1, 1, FILLED('c', 1)));
    assert_ok(upload_chunk(1, 0, FILLED('a', DATA_CHUNK_BYTES - 2)));
    assert_err(apply(TRANSACTION(PART_TAKE("/h/f", 1, 2))), ERR_STAGE_LOST);
    assert_err(upload_chunk(1, 0, FILLED('b', 3)), ERR_EXISTS);
    assert_err(upload_chunk(1, 0, .from = AT("/h/f")), ERR_EXISTS);
    reopen();
    assert_ok(upload_chunk(1, 0, FILLED('b', 2)));
    assert_ok(upload_chunk(1, 1, FILLED('d', 1)));
    assert_ok(apply(TRANSACTION(PART_TAKE("/h/f", 1, 2))));
    expect_data_at("/h/f", DATA_CHUNK_BYTES - 3, "abbcd", 5);
    assert_int_equal(tree_uploaded(TREE).chunk_bytes, 0);
}

TEST_F(a_piece_that_was_overtaken_is_refused_and_its_upload_cannot_be_taken)
{
    uint64_t first = ++tested->sequence;
    assert_ok(upload_chunk(1, 0, FILLED('b', DATA_CHUNK_BYTES / 2)));
    assert_ok(upload_chunk(1, 1, FILLED('c', 1)));
    reopen();
    assert_err(apply_as(first, TRANSACTION(PART_CHUNK(1, 0, FILLED('a', DATA_CHUNK_BYTES / 2)))),
               ERR_STAGE_LOST);
    assert_err(apply(TRANSACTION(PART_TAKE("/h/f", 1, 2))), ERR_STAGE_LOST);
    expect_data("/h/f", "old");
    assert_ok(close_session(tested->session));
    assert_int_equal(count_tree_rows("D") + count_tree_rows("T"), 0);
}

TEST_F(many_uploads_end_with_their_session_in_several_entries)
{
    for (uint64_t upload = 1; upload <= ENDING_UPLOAD_PARTS_MAX + 1; upload++) {
        add_part(PART_CHUNK(upload, 0, FILLED('a', 1)));
    }
    assert_ok(apply(added_parts()));
    assert_ok(close_session(tested->session));
    assert_int_equal(count_tree_rows("D"), 1);
    assert_ok(close_session(tested->session));
    assert_int_equal(count_tree_rows("D") + count_tree_rows("T") + count_tree_rows("S"), 0);
}

/* ---- transactions ---- */

TEST_F(a_native_client_uploads_changes_as_parts_and_not_as_bytes)
{
    Wire__Part *part = PART_REMOVE("/h/f");
    Wire__Request *request = REQUEST_OP(
        MULTI, multi, WIRE(MultiOp, multi_op, .upload = 1, .upload_parts = 1, .part_count = 1));
    struct buffer packed = {0};

    assert_ok(wire_pack(&REQUEST_MULTI(&part, 1)->op->multi->base, &packed));
    assert_ok(upload_with(1, 0, .append = wire_bytes(packed.data, packed.len)));
    assert_err(apply(request), ERR_STAGE_LOST);
    assert_ok(upload_with(1, 0, .changes = &part, .n_changes = 1));
    assert_ok(apply(request));
    expect_missing("/h/f");
    buffer_done(&packed);
}

TEST_F(a_transaction_fits_a_history_exactly_if_the_history_keeps_it)
{
    make_numbered_files("/h/", 100);
    for (size_t i = 0; i < 100; i++) {
        add_part(PART_REMOVE(formatted("/h/%zu", i)));
    }
    Wire__Request *request = added_parts();
    request->op->multi->must_fit_history = true;
    uint64_t bytes_max = 20 * KIB;
    uint64_t before = 0;
    enum err err = ERR_HISTORY_SMALL;

    for (; err == ERR_HISTORY_SMALL; bytes_max += 500) {
        expect_data("/h/99", "text");
        assert_ok(set_history("/h", FORGET));
        assert_ok(history_with("/h", .bytes_max = bytes_max));
        before = last_zxid();
        err = apply(request);
    }
    assert_ok(err);
    assert_ok(lookup_at(BY_PATH("/h/99"), .zxid = before));
    assert_in_range(bytes_max - bytes_max / 64 - history_bytes(), 490, 1000);
}

/* ---- successors ---- */

static void add_job(const char *expected)
{
    make_with("/h/q/", NODE_PLAIN, .sequential = true);
    expect_name(RESULT.name, expected);
    assert_ok(remove_node(formatted("/h/q/%s", expected)));
}

TEST_F(a_successor_continues_the_last_counters_of_its_predecessor)
{
    make_plain("/h/q", "data");
    uint64_t then = last_zxid();
    for (size_t i = 0; i < 20; i++) {
        add_job(formatted("%010zu", i));
        assert_ok(write_text("/h/q", "new"));
    }
    assert_ok(remove_node("/h/q"));
    make_dir("/h/q");
    add_job("0000000000");
    assert_ok(set_attr("/h/q", .from = PAST("/h/q", then)));
    expect_attr("/h/q", .kind == NODE_DIR, .creates == 20); /* A directory stays one. */
    assert_ok(remove_node("/h/q"));

    assert_err(create_with("/h/q", NODE_DIR, .from = PAST("/h/q", then)), ERR_INVALID);
    make_with("/h/q", NODE_PLAIN, .from = PAST("/h/q", then));
    expect_data("/h/q", "data");
    expect_attr("/h/q", .version == 22); /* The directory has had version 21. */
    add_job("0000000020");

    assert_ok(remove_node("/h/q"));
    make_with("/h/q", NODE_PLAIN, .from = PAST("/h/q", then));
    add_job("0000000021");
}

TEST_F(a_queue_continues_its_numbers_after_each_restore_of_its_parent)
{
    make_dir("/h/p");
    make_dir("/h/p/q");
    uint64_t then = last_zxid();

    for (uint64_t round = 1; round <= 5; round++) {
        make_file("/h/p/q/job", "");
        assert_ok(remove_node("/h/p/q/job"));
        assert_ok(remove_node("/h/p/q"));
        if (round != 3) {
            assert_ok(remove_node("/h/p"));
            make_with("/h/p", NODE_DIR, .mode = 0755, .from = PAST("/h/p", then));
        }
        make_with("/h/p/q", NODE_DIR, .mode = 0755, .from = PAST("/h/p/q", then));
        expect_attr("/h/p/q", .creates == round);
    }
}

TEST_F(only_the_owner_changes_the_kind_of_a_node)
{
    make_with("/h/d", NODE_PLAIN, .mode = 0777, .container = true);
    uint64_t then = last_zxid();
    assert_ok(remove_node("/h/d"));
    make_with("/h/d", NODE_DIR, .mode = 0755);
    become_user(1000);
    assert_err(set_attr("/h/d", .from = PAST("/h/d", then)), ERR_ACCESS);
    become_trusted();
    change_mode("/h/d", 0777);
    become_user(1000);
    assert_ok(set_attr("/h/d", .from = PAST("/h/d", then)));
    expect_attr("/h/d", .kind == NODE_DIR);
    become_trusted();
    assert_ok(set_attr("/h/d", .from = PAST("/h/d", then)));
    expect_attr("/h/d", .kind == NODE_PLAIN, .container);
    expect_attr("/h", .subdirs == 0);
}

/* ---- quotas ---- */

TEST_AT_LEVEL(a_node_with_a_quota_gets_no_link_and_an_older_one_can_lose_its_quota,
              FEATURE_RESTORES)
{
    start_tree(FEATURE_HISTORY);
    make_plain("/a", "data");
    make_plain("/b", "data");
    assert_ok(quota_with("/a", .set_bytes = true, .bytes_max = 5));
    assert_ok(quota_with("/b", .set_bytes = true, .bytes_max = 5));
    assert_ok(link_node("/a", "/a2"));
    raise_level(FEATURE_RESTORES);
    assert_err(link_node("/b", "/b2"), ERR_PERM);
    assert_ok(quota_with("/a", .set_bytes = true));
    assert_ok(write_text("/a", "longer data"));
}
