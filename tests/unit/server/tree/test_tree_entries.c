/* SPDX-License-Identifier: Apache-2.0
 *
 * The tree accepts entries of any kind and with any bytes, and keeps a digest and other state beside its nodes. The
 * table of operations describes every command.
 */
#include "server/tree/ops/operation.h"
#include "server/tree/tree_space.h"
#include "tests/lib/tree_steps.h"

#define SAMPLES   9u
#define MUTATIONS 20000u

TREE_FIXTURE(NULL);

/* Keeps a copy of the last command, which must have succeeded. */
static void keep(struct buffer *sample, enum err err)
{
    assert_ok(err);
    buffer_append(sample, tested->packed.data, tested->packed.len);
}

/* Packs one command of each kind, valid for an empty tree with one session. */
static void make_samples(struct buffer samples[static SAMPLES])
{
    keep(samples++, create_node("/a", NODE_DIR, "data"));
    keep(samples++, create_with("/a/s", NODE_PLAIN, .ephemeral = true, .sequential = true));
    keep(samples++, create_node("/f", NODE_FILE, NULL));
    keep(samples++, write_text("/f", "text"));
    keep(samples++,
         set_attr("/f", .set_mode = true, .mode = 0600, .set_mtime = true, .mtime_ns = 77));
    keep(samples++, rename_node("/f", "/a/f"));
    keep(samples++, remove_node("/a/f"));
    keep(samples++, fixture_attach(tested, tested->session, 1, 5));
    keep(samples, fixture_close(tested, tested->session, 2));
}

/* Copies the sample with some bytes changed, cut off or doubled. */
static void mutate(const struct buffer *sample, struct buffer *out)
{
    buffer_clear(out);
    buffer_append(out, sample->data, sample->len);
    for (size_t i = 0; i < 1 + random_below(3); i++) {
        out->data[random_below(sample->len)] = (uint8_t)random_below(256);
    }
    if (one_in(4)) {
        out->len = random_below(sample->len);
    }
    if (one_in(8)) {
        buffer_append(out, sample->data, sample->len);
    }
}

TEST_F(any_bytes_give_the_same_result_on_every_replica)
{
    struct buffer samples[SAMPLES] = {{0}};
    struct buffer bytes = {0};
    size_t malformed = 0;

    make_samples(samples);
    start_tree(FEATURE_LEVEL_MAX);
    start_tree(FEATURE_LEVEL_MAX);
    random_state = 42;
    for (size_t i = 0; i < MUTATIONS; i++) {
        mutate(&one_of(samples), &bytes);
        enum err err = fixture_apply_bytes(other_tree, bytes.data, bytes.len);
        assert_err(fixture_apply_bytes(tested, bytes.data, bytes.len), err);
        assert_int_equal(tree_digest(TREE), tree_digest(other_tree->tree));
        malformed += err == ERR_MALFORMED;
        if (i % 500 == 0) {
            reopen();
            recount();
        }
    }
    /* Outside this range the mutations are too strong or too weak to show anything. */
    assert_true(malformed > MUTATIONS / 10 && malformed < MUTATIONS * 9 / 10);

    for (size_t i = 0; i < SAMPLES; i++) {
        buffer_done(&samples[i]);
    }
    buffer_done(&bytes);
}

TEST_F(a_malformed_entry_only_advances_the_applied_index)
{
    static uint8_t too_long[COMMAND_BYTES_MAX + 1];
    size_t rows = omap_count(tested->rows);
    uint64_t index = last_zxid();

    assert_err(fixture_apply_bytes(tested, NULL, 0), ERR_MALFORMED);
    assert_err(fixture_apply_bytes(tested, (const uint8_t *)"\xff", 1), ERR_MALFORMED);
    assert_err(fixture_apply_bytes(tested, too_long, sizeof(too_long)), ERR_MALFORMED);
    assert_int_equal(last_zxid(), index + 3);
    assert_int_equal(omap_count(tested->rows), rows);
}

TEST_F(an_entry_with_an_unknown_field_is_malformed)
{
    make_dir("/a");
    buffer_append(&tested->packed, "\xe0\x76\x01", 3);
    assert_err(fixture_apply_bytes(tested, tested->packed.data, tested->packed.len), ERR_MALFORMED);
}

TEST_AT_LEVEL(values_out_of_bounds_are_malformed, FEATURE_BASE)
{
    static uint32_t groups[GROUPS_OLD_MAX + 1];
    const char *holder = repeated('h', HOLDER_BYTES_MAX + 1);

    assert_err(create_with("/a", NODE_NONE, .mode = 0644), ERR_MALFORMED);
    assert_err(create_with("/a", NODE_FILE, .mode = 010000), ERR_MALFORMED);
    assert_err(create_with("/a", NODE_FILE, .holder = wire_text(holder)), ERR_MALFORMED);
    assert_err(apply(REQUEST_CREATE(NULL, .kind = WIRE__KIND__KIND_FILE)), ERR_MALFORMED);
    assert_err(set_attr("/", .set_mode = true, .mode = 010000), ERR_MALFORMED);

    tested->identity.groups = groups;
    tested->identity.n_groups = GROUPS_OLD_MAX + 1;
    assert_err(create_node("/a", NODE_FILE, NULL), ERR_MALFORMED);
    tested->identity.n_groups = GROUPS_OLD_MAX;
    make_with("/a", NODE_FILE, .mode = 0644, .holder = wire_bytes(holder, HOLDER_BYTES_MAX));
}

TEST_F(a_command_without_an_identity_is_malformed)
{
    Wire__Command *command =
        WIRE(Command, command, .session = tested->session, .epoch = tested->epoch, .sequence = 1,
             .op = REQUEST_CREATE(AT("/a"), .kind = WIRE__KIND__KIND_FILE)->op);

    assert_err(fixture_apply_command(tested, command), ERR_MALFORMED);
}

TEST_F(an_entry_without_a_command_advances_index_term_and_time)
{
    uint64_t digest = tree_digest(TREE);
    struct tree_entry entry = {.index = last_zxid() + 1, .term = 9, .time_ns = 123456};

    assert_true(tree_apply(TREE, &entry, &RESULT));
    expect_result(.err == ERR_OK, .change_count == 0);
    reopen();
    assert_int_equal(last_zxid(), entry.index);
    assert_int_equal(tree_applied_term(TREE), 9);
    assert_int_equal(tree_applied_time_ns(TREE), 123456);
    assert_int_not_equal(tree_digest(TREE), digest);
}

TEST_AT_LEVEL(time_never_goes_back_at_the_first_level, FEATURE_BASE)
{
    tested->now_ns = 5000;
    make_dir("/a");
    tested->now_ns = 10;
    make_dir("/b");
    expect_attr("/b", .birth_ns == 5000);
}

TEST_F(digests_that_have_differed_once_stay_different)
{
    start_tree(FEATURE_LEVEL_MAX);
    assert_int_equal(tree_digest(TREE), tree_digest(other_tree->tree));
    make_file("/a", "x");
    assert_ok(fixture_create(other_tree, "/a", NODE_FILE, "y"));
    assert_int_not_equal(tree_digest(TREE), tree_digest(other_tree->tree));
    assert_ok(write_text("/a", "same"));
    assert_ok(fixture_write(other_tree, "/a", "same"));
    assert_int_not_equal(tree_digest(TREE), tree_digest(other_tree->tree));
}

TEST_F(the_members_are_stored_beside_the_nodes)
{
    uint64_t index = 0;

    assert_false(tree_members_get(TREE, &index, &last_read.data));
    tree_members_set(TREE, 7, (const uint8_t *)"old members", 11);
    tree_members_set(TREE, 8, (const uint8_t *)"members", 7);
    reopen();
    assert_true(tree_members_get(TREE, &index, &last_read.data));
    assert_int_equal(index, 8);
    assert_text(last_read.data, "members");
}

/* ---- the table of operations ---- */

static void expect_row_for_each_member(const ProtobufCMessageDescriptor *oneof)
{
    for (size_t i = 0; i < oneof->n_fields; i++) {
        const ProtobufCMessage message = {.descriptor = oneof->fields[i].descriptor};
        assert_string_equal(operation_row(&message)->name, oneof->fields[i].name);
    }
}

TEST(every_operation_of_the_protocol_has_a_row)
{
    expect_row_for_each_member(&wire__op__descriptor);
    expect_row_for_each_member(&wire__part__descriptor);
}

static bool is_called_x(const Wire__Address *name)
{
    return name->name.len == 1 && name->name.data[0] == 'x';
}

TEST(a_transaction_has_the_properties_of_its_parts)
{
    Wire__RenameOp *rename = WIRE(RenameOp, rename_op, );
    Wire__Op *op = TRANSACTION(PART(REMOVE, remove, REMOVE_OP()), PART(RENAME, rename, rename))->op;

    assert_false(tree_op_grows(op));
    assert_false(tree_op_makes_name(op, is_called_x));
    rename->to = AT_NAME(ROOT_INO, "x", 1);
    assert_true(tree_op_makes_name(op, is_called_x));
    op->multi->parts[1] = PART(WRITE, write, WRITE_OP(.append = wire_text("x")));
    assert_true(tree_op_grows(op));
    assert_false(tree_op_makes_name(op, is_called_x));
}

TEST(an_operation_that_frees_space_does_not_count_as_growing)
{
    assert_false(tree_op_grows(OP(WRITE, write, WRITE_OP(.truncate = true))));
    assert_true(tree_op_grows(OP(XATTR, xattr, XATTR_OP())));
    assert_false(tree_op_grows(OP(XATTR, xattr, XATTR_OP(.remove = true))));
    assert_true(tree_op_grows(OP(STAGE, stage, UPLOAD_OP())));
    assert_false(tree_op_grows(OP(STAGE, stage, UPLOAD_OP(.drop = true))));
}
