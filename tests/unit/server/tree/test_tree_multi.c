/* SPDX-License-Identifier: Apache-2.0
 *
 * A transaction applies all its parts as one change, or none of them.
 */
#include "tests/lib/tree_steps.h"

#define PART_VERSION(path, number) \
    PART(CHECK, check,             \
         WIRE(CheckOp, check_op, .at = AT(path), .if_version = true, .version = (number)))
#define PART_SEQUENTIAL PART_CREATE("/d/n-", NODE_FILE, .sequential = true)

static void prepare(void)
{
    make_dir("/d");
    make_file("/f", "old");
}

TREE_FIXTURE(prepare);

static enum err err_of(size_t part)
{
    assert_true(part < RESULT.part_count);
    return RESULT.parts[part].err;
}

TEST_F(all_parts_are_one_change)
{
    assert_ok(apply(TRANSACTION(PART_SEQUENTIAL, PART_WRITE("/f", "new"),
                                PART_CREATE("/d/sub", NODE_DIR), PART_CREATE("/d/sub/x", NODE_FILE),
                                PART_RENAME("/d/sub/x", "/d/y", false), PART_VERSION("/f", 1),
                                PART_REMOVE("/d/sub"))));
    expect_data("/f", "new");
    expect_result(.zxid == last_zxid(), .part_count == 7, .change_count == 6);
    for (size_t i = 0; i < 7; i++) {
        assert_ok(err_of(i));
        assert_true(i == 6 || RESULT.changes[i].zxid == last_zxid());
    }
    expect_name(RESULT.parts[0].name, "n-0000000000");

    /* Each part sees the earlier parts, and its result shows the node at that point. */
    expect_result(.parts[1].attr.version == 1, .parts[3].attr.ino == attr_of("/d/y").ino);
    expect_attr("/d", .children == 2);
}

TEST_F(one_failing_part_undoes_all_parts)
{
    struct node_attr before = attr_of("/d");

    assert_err(apply(TRANSACTION(PART_SEQUENTIAL, PART_WRITE("/f", "longer than before"),
                                 PART_VERSION("/f", 0), PART_REMOVE("/f"))),
               ERR_BAD_VERSION);
    expect_result(.change_count == 0, .part_count == 4, .parts[0].err == ERR_ROLLED_BACK,
                  .parts[1].err == ERR_ROLLED_BACK, .parts[2].err == ERR_BAD_VERSION,
                  .parts[3].err == ERR_NOT_TRIED);
    expect_data("/f", "old");
    struct node_attr after = attr_of("/d");
    assert_memory_equal(&after, &before, sizeof(after));
    expect_node_count(3);
    assert_int_equal(tree_data_bytes(TREE), strlen("old"));

    /* The failed transaction has not even used up a sequence number. */
    assert_ok(apply(TRANSACTION(PART_SEQUENTIAL)));
    expect_name(RESULT.parts[0].name, "n-0000000000");
}

TEST_F(an_ephemeral_node_that_was_undone_is_not_remembered)
{
    assert_err(
        apply(TRANSACTION(PART_CREATE("/e", NODE_FILE, .ephemeral = true), PART_CHECK("/none"))),
        ERR_NO_NODE);
    assert_int_equal(count_tree_rows("E"), 0);
    assert_ok(close_session(tested->session));
    assert_int_equal(RESULT.change_count, 0);
}

TEST_F(the_saved_answer_has_all_parts)
{
    Wire__Request *request =
        TRANSACTION(PART_SEQUENTIAL, PART_WRITE("/f", "new"), PART_REMOVE("/f"));

    assert_ok(apply(request));
    uint64_t zxid = RESULT.zxid;
    reopen();
    assert_ok(apply_as(tested->sequence, request));
    expect_result(.replayed, .zxid == zxid, .part_count == 3, .parts[0].has_attr);
    expect_name(RESULT.parts[0].name, "n-0000000000");
    assert_false(RESULT.parts[1].has_attr); /* The node is gone. */
    expect_attr("/d", .children == 1);
}

TEST_F(the_answer_of_a_failed_transaction_is_saved_too)
{
    Wire__Request *request = TRANSACTION(PART_WRITE("/f", "new"), PART_CHECK("/none"));

    assert_err(apply(request), ERR_NO_NODE);
    assert_err(apply_as(tested->sequence, request), ERR_NO_NODE);
    expect_result(.replayed, .part_count == 2, .parts[0].err == ERR_ROLLED_BACK,
                  .parts[1].err == ERR_NO_NODE);
}

TEST_F(a_part_that_removes_reports_the_removed_node)
{
    Wire__Request *two = TRANSACTION(PART_CREATE("/d/x", NODE_FILE), PART_REMOVE("/f"));
    Wire__Request *one = TRANSACTION(PART_REMOVE("/d/x"));
    uint64_t ino = attr_of("/f").ino;

    assert_ok(apply(two));
    expect_result(.parts[1].removed, .parts[1].ino == ino, .parts[0].removed == false,
                  .removed == false);
    ino = RESULT.parts[0].ino;

    /* A transaction of one part is also answered like the plain operation. */
    assert_ok(apply(one));
    expect_result(.parts[0].removed, .parts[0].ino == ino, .removed, .ino == ino);
    assert_ok(apply_as(tested->sequence, one));
    expect_result(.replayed, .parts[0].removed, .parts[0].ino == ino, .removed);
    assert_ok(apply_as(tested->sequence - 1, two));
    expect_result(.replayed, .parts[1].removed, .parts[0].removed == false, .removed == false);
}

TEST_F(a_part_that_removes_a_whole_directory_sees_the_parts_before_it)
{
    make_ephemeral("/e", NODE_DIR);
    Wire__RemoveOp *remove_all = REMOVE_OP(.at = AT_INO(RESULT.ino), .owned = true);
    make_file("/e/gone", "1");
    make_file("/e/old", "2");
    make_file("/e/written", "3");

    assert_ok(apply(TRANSACTION(
        PART_REMOVE("/e/gone"), PART_WRITE("/e/written", "4"), PART_CREATE("/e/new", NODE_DIR),
        PART_CREATE("/e/new/below", NODE_FILE), PART(REMOVE, remove, remove_all))));
    assert_int_equal(RESULT.change_count, 4 + 5);
    expect_node_count(3);
}

TEST_F(a_cancel_undoes_a_single_create_and_no_other_transaction)
{
    assert_ok(apply(TRANSACTION(PART_CREATE("/d/x", NODE_FILE))));
    assert_err(cancel(tested->sequence), ERR_CANCELED);
    expect_missing("/d/x");

    assert_ok(apply(TRANSACTION(PART_CREATE("/d/x", NODE_FILE), PART_WRITE("/d/x", "text"))));
    assert_ok(cancel(tested->sequence));
    assert_int_equal(RESULT.part_count, 2);
    expect_data("/d/x", "text");
}

TEST_AT_LEVEL(an_invalid_transaction_is_malformed, FEATURE_ZOOKEEPER)
{
    Wire__Request *uploaded = TRANSACTION(PART_WRITE_WITH("/f", .upload = 1, .upload_parts = 1));
    Wire__Request *longer = TRANSACTION(PART_WRITE_WITH("/f", .bytes_max = FILE_BYTES_LIMIT));

    assert_err(apply(REQUEST_MULTI(NULL, 0)), ERR_MALFORMED);
    assert_err(apply(TRANSACTION(WIRE(Part, part, ))), ERR_MALFORMED);
    assert_err(apply(uploaded), ERR_MALFORMED);
    assert_err(apply(longer), ERR_MALFORMED);
    raise_level(FEATURE_POSIX);
    assert_err(apply(uploaded), ERR_STAGE_LOST);
    assert_ok(apply(longer));
}

TEST_AT_LEVEL(a_transaction_needs_its_level, FEATURE_ZOOKEEPER)
{
    start_tree(FEATURE_BASE);
    assert_err(apply(TRANSACTION(PART_CHECK("/"))), ERR_MALFORMED);
}

TEST_F(each_part_is_checked_against_the_permissions_of_the_caller)
{
    become_user(1000);
    assert_err(apply(TRANSACTION(PART_CHECK("/d"), PART_CREATE("/d/x", NODE_FILE))), ERR_ACCESS);
}

TEST_AT_LEVEL(a_link_can_be_a_part_from_its_level_on, FEATURE_ZOOKEEPER)
{
    Wire__Request *request = TRANSACTION(PART_VERSION("/f", 0), PART_LINK("/f", "/d/g"));

    assert_err(apply(request), ERR_MALFORMED);
    raise_level(FEATURE_POSIX);
    assert_ok(apply(request));
    expect_data("/d/g", "old");
    expect_attr("/f", .links == 2);

    assert_err(apply(TRANSACTION(PART_LINK("/f", "/d/h"), PART_LINK("/f", "/d/g"))), ERR_EXISTS);
    assert_err(err_of(0), ERR_ROLLED_BACK);
    expect_attr("/f", .links == 2);
}

/* ---- large transactions ---- */

/* Copies /f five times in one transaction, to `targets` different files. */
static enum err copy_five_times(size_t targets)
{
    for (size_t i = 0; i < 5; i++) {
        const char *path = formatted("/d/%zu", i % targets);
        add_part(PART_WRITE_WITH(path, .from = AT("/f"), .bytes_max = FILE_BYTES_LIMIT));
    }
    return apply(added_parts());
}

TEST_AT_LEVEL(the_data_that_one_transaction_writes_is_limited, FEATURE_ZOOKEEPER)
{
    raise_level(FEATURE_POSIX);
    assert_ok(write_with("/f", .truncate = true, .truncate_bytes = FILE_BYTES_LIMIT,
                         .bytes_max = FILE_BYTES_LIMIT));
    make_numbered_files("/d/", 5);
    assert_err(copy_five_times(5), ERR_TRANSACTION_FULL);
    expect_data("/d/0", "text");
    assert_ok(copy_five_times(1)); /* Writing the same file again counts only once. */
    expect_attr("/d/0", .data_bytes == FILE_BYTES_LIMIT);
}

#define MANY         1200u
#define STAGE        7u
#define UPLOAD_PARTS 3u

static void expect_nothing_yet(struct tree_fixture *fixture)
{
    expect_missing("/d/0");
    assert_int_equal(tree_node_count(fixture->tree), 3);
}

/* Packs these parts of a transaction, and stores them as part `number` of the upload. */
static void upload_parts(uint32_t number, Wire__Part **parts, size_t count)
{
    struct buffer packed = {0};

    assert_ok(wire_pack(&REQUEST_MULTI(parts, count)->op->multi->base, &packed));
    assert_ok(upload_with(STAGE, number, .append = wire_bytes(packed.data, packed.len)));
    buffer_done(&packed);
}

/* Makes /d/0, /d/1 and so on, and removes `last`. An upload may hold all parts except the last one. */
static enum err create_many(const char *last, bool is_uploaded)
{
    for (size_t i = 0; i < MANY; i++) {
        add_part(PART_CREATE(formatted("/d/%zu", i), NODE_FILE));
    }
    add_part(PART_REMOVE(last));
    Wire__Op *op = added_parts()->op;
    Wire__Part **parts = op->multi->parts;
    if (is_uploaded) {
        for (uint32_t i = 0; i < UPLOAD_PARTS; i++) {
            upload_parts(i, parts + i * (MANY / UPLOAD_PARTS), MANY / UPLOAD_PARTS);
        }
    }

    tested->between_iterations = expect_nothing_yet;
    enum err err = fixture_apply(
        tested, is_uploaded ? OP(MULTI, multi,
                                 WIRE(MultiOp, multi_op, .parts = parts + MANY, .n_parts = 1,
                                      .upload = STAGE, .upload_parts = UPLOAD_PARTS,
                                      .part_count = MANY + 1))
                            : op);
    assert_in_range(tested->pauses, 2, 3);
    return err;
}

static void expect_all_or_nothing(bool is_uploaded)
{
    assert_err(create_many("/none", is_uploaded), ERR_NO_NODE);
    expect_result(.part_count == MANY + 1, .parts[0].err == ERR_ROLLED_BACK,
                  .parts[MANY].err == ERR_NO_NODE);
    expect_nothing_yet(tested);
    recount();

    assert_ok(create_many("/f", is_uploaded));
    assert_int_equal(RESULT.change_count, MANY + 1);
    expect_node_count(2 + MANY);
    for (size_t i = 0; i < MANY; i++) {
        expect_attr(formatted("/d/%zu", i), .ino == RESULT.parts[i].ino);
    }
}

TEST_F(a_large_transaction_takes_several_iterations_and_is_seen_when_it_is_done)
{
    expect_all_or_nothing(/* is_uploaded */ false);
}

TEST_AT_LEVEL(a_transaction_larger_than_an_entry_has_its_first_parts_in_an_upload,
              FEATURE_ZOOKEEPER)
{
    raise_level(FEATURE_LARGE);
    expect_all_or_nothing(/* is_uploaded */ true);
    assert_ok(upload_with(STAGE, 0, .append = wire_text("x"))); /* The upload is free again. */
}

#define apply_uploaded(...) \
    apply(REQUEST_OP(MULTI, multi, WIRE(MultiOp, multi_op, .upload = STAGE, __VA_ARGS__)))

TEST_AT_LEVEL(an_upload_that_holds_no_parts_of_a_transaction_is_malformed, FEATURE_ZOOKEEPER)
{
    const ProtobufCBinaryData uploads[] = {
        BYTES("x"), BYTES("\x10\x07\x18\x01") /* names an upload */, BYTES("\x0a\x00")};
    Wire__Part *part = PART_REMOVE("/f");

    raise_level(FEATURE_LARGE);
    assert_err(apply_uploaded(.parts = &part, .n_parts = 1, .upload_parts = 1, .part_count = 2),
               ERR_STAGE_LOST);
    for (size_t i = 0; i < COUNT(uploads); i++) {
        assert_ok(upload_with(STAGE, 0, .append = uploads[i]));
        assert_err(apply_uploaded(.parts = &part, .n_parts = 1, .upload_parts = 1, .part_count = 2),
                   ERR_MALFORMED);
        expect_data("/f", "old");
    }
}

TEST_AT_LEVEL(a_refused_transaction_drops_its_upload, FEATURE_ZOOKEEPER)
{
    Wire__Part *parts[] = {PART_REMOVE("/f"), PART_REMOVE("/f")};

    raise_level(FEATURE_LARGE);
    upload_parts(0, parts, 2);
    assert_err(apply_uploaded(.upload_parts = 2, .part_count = 2), ERR_STAGE_LOST);
    upload_parts(0, parts, 2);
    assert_err(apply_uploaded(.upload_parts = 1, .part_count = 1), ERR_MALFORMED);
    upload_parts(0, parts, 2);
    expect_data("/f", "old");
}

/* ---- random transactions ---- */

#define RANDOM_RUNS 4000u

static const char *const paths[] = {"/f", "/d", "/d/a", "/d/b", "/d/a/c", "/g", "/none/x"};

static void add_random_part(void)
{
    const char *texts[] = {"", "a", "some text", repeated('x', 3 * DATA_INLINE_BYTES_MAX)};
    const char *text = one_of(texts);
    const char *path = one_of(paths);
    const char *other = one_of(paths);
    uint32_t mode = (uint32_t)random_below(01000);
    bool coin = one_in(2);
    Wire__Part *parts[] = {
        PART_CREATE(path, (coin ? NODE_FILE : NODE_DIR), .mode = 0755),
        PART_CREATE(path, NODE_PLAIN, .mode = 0755, .ephemeral = coin),
        PART_WRITE(path, text),
        PART_REMOVE(path),
        PART_RENAME(path, other, coin),
        PART(SETATTR, setattr, SETATTR_OP(.at = AT(path), .set_mode = true, .mode = mode)),
        PART(XATTR, xattr,
             XATTR_OP(.at = AT(path), .name = wire_text("user.a"), .remove = coin,
                      .value = wire_text(coin ? "" : "v"))),
        PART_CHECK(path),
    };

    add_part(one_of(parts));
}

/* Concatenates all rows except the state and the saved answers. */
static void gather_rows(struct buffer *out)
{
    buffer_clear(out);
    for (const struct omap_entry *row = omap_seek(tested->rows, NULL, 0); row != NULL;
         row = omap_next(tested->rows, row)) {
        if (row->key[0] != 'M' && row->key[0] != 'W') {
            buffer_append(out, row->key, row->key_len);
            buffer_append(out, row->value, row->value_len);
        }
    }
}

static void expect_same_node(const char *path)
{
    struct node_attr other;
    enum err err = fixture_lookup(other_tree, path, &other);

    assert_err(lookup(path), err);
    if (err == ERR_OK) {
        expect_attr(path, .ino == other.ino, .kind == other.kind, .mode == other.mode,
                    .data_bytes == other.data_bytes, .version == other.version,
                    .children == other.children, .has_xattrs == other.has_xattrs);
    }
}

static void expect_same_trees(void)
{
    expect_node_count(tree_node_count(other_tree->tree));
    assert_int_equal(tree_data_bytes(TREE), tree_data_bytes(other_tree->tree));
    expect_same_node("/");
    for (size_t i = 0; i < COUNT(paths); i++) {
        expect_same_node(paths[i]);
    }
}

/* The other tree gets each part of a successful transaction as a separate command. */
TEST_F(random_transactions_do_all_or_nothing)
{
    struct buffer before = {0};
    struct buffer after = {0};
    unsigned done = 0;

    start_tree(FEATURE_LEVEL_MAX);
    prepare();
    random_state = (uint64_t)test_seed(1) * 2654435761u + 1;
    for (unsigned run = 1; run <= RANDOM_RUNS; run++) {
        size_t count = 1 + random_below(4);
        for (size_t i = 0; i < count; i++) {
            add_random_part();
        }
        Wire__Request *request = added_parts();
        gather_rows(&before);
        if (apply(request) == ERR_OK) {
            done++;
            for (size_t i = 0; i < count; i++) {
                assert_ok(fixture_apply(other_tree, TRANSACTION(request->op->multi->parts[i])->op));
            }
        } else {
            gather_rows(&after);
            assert_int_equal(after.len, before.len);
            assert_memory_equal(after.data, before.data, before.len);
        }
        if (run % 50 == 0) {
            recount();
            expect_same_trees();
        }
    }
    assert_true(done > RANDOM_RUNS / 20 && done < RANDOM_RUNS);
    buffer_done(&before);
    buffer_done(&after);
}
