/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the tree: the level of features that all replicas of it know (docs/consensus.md,
 * "Feature levels").
 */
#include "common/version.h"
#include "server/tree/tree_node.h"
#include "tests/lib/kv_memory.h"
#include "tests/lib/messages.h"
#include "tests/lib/test.h"
#include "tests/lib/tree_fixture.h"

static enum err raise_in_session(struct tree_fixture *fixture, uint32_t level)
{
    return fixture_apply(fixture, OP(FEATURE_LEVEL, feature_level,
                                     WIRE(FeatureLevelOp, feature_level_op, .level = level)));
}

/* Reopens the tree with a state row as an older program wrote it: `len` bytes in this format. */
static void reopen_with_row(struct tree_fixture *fixture, uint8_t format, size_t len)
{
    struct row_key key = STATE_KEY;
    struct kv kv = kv_memory(fixture->rows);
    struct buffer row = {0};
    uint8_t *bytes = NULL;

    assert_true(kv.get(kv.context, key.bytes, key.len, &row));
    assert_true(row.len >= len);
    bytes = row.data;
    bytes[0] = format;
    kv.put(kv.context, key.bytes, key.len, row.data, len);
    buffer_done(&row);
    fixture_reopen(fixture);
}

FIXTURE(struct tree_fixture, fixture_setup, fixture_teardown);

TEST_F(an_empty_tree_has_the_first_level)
{
    assert_int_equal(tree_feature_level(fixture->tree), FEATURE_BASE);
}

TEST_F(an_entry_raises_the_level_and_it_stays)
{
    assert_int_equal(fixture_raise(fixture, FEATURE_FILES), ERR_OK);
    assert_int_equal(tree_feature_level(fixture->tree), FEATURE_FILES);
    fixture_reopen(fixture);
    assert_int_equal(tree_feature_level(fixture->tree), FEATURE_FILES);
    assert_int_equal(fixture_create(fixture, "/a", NODE_PLAIN, "x"), ERR_OK);
    fixture_reopen(fixture);
    assert_int_equal(tree_feature_level(fixture->tree), FEATURE_FILES);
}

TEST_F(the_level_never_falls)
{
    assert_int_equal(fixture_raise(fixture, 5), ERR_OK);
    assert_int_equal(fixture_raise(fixture, 2), ERR_OK);
    assert_int_equal(fixture_raise(fixture, 5), ERR_OK);
    assert_int_equal(tree_feature_level(fixture->tree), 5);
}

/* Two trees that differ in the level only must not look the same. */
TEST_F(the_digest_covers_the_level)
{
    struct tree_fixture *other = fixture_new();

    fixture_open(other, 1);
    assert_true(tree_digest(other->tree) == tree_digest(fixture->tree));
    assert_int_equal(fixture_raise(fixture, 2), ERR_OK);
    assert_int_equal(fixture_raise(other, 3), ERR_OK);
    assert_true(tree_digest(other->tree) != tree_digest(fixture->tree));
    fixture_free(other);
}

TEST_F(a_raise_to_no_level_is_malformed)
{
    assert_int_equal(fixture_raise(fixture, 0), ERR_MALFORMED);
    assert_int_equal(tree_feature_level(fixture->tree), FEATURE_BASE);
}

/* Only the leader writes this entry; no client can. */
TEST_F(a_raise_in_the_name_of_a_session_is_malformed)
{
    assert_int_equal(raise_in_session(fixture, FEATURE_FILES), ERR_MALFORMED);
    assert_int_equal(tree_feature_level(fixture->tree), FEATURE_BASE);
}

TEST_F(state_rows_of_older_programs_are_read)
{
    uint64_t digest = tree_digest(fixture->tree);
    uint64_t index = tree_applied_index(fixture->tree);

    reopen_with_row(fixture, 1, 65); /* a row without a level means FEATURE_BASE */
    assert_int_equal(tree_feature_level(fixture->tree), FEATURE_BASE);
    assert_true(tree_digest(fixture->tree) == digest);
    assert_int_equal(tree_applied_index(fixture->tree), index);
    assert_int_equal(tree_durable_index(fixture->tree), index);
    assert_int_equal(fixture_raise(fixture, FEATURE_FILES), ERR_OK);
    reopen_with_row(fixture, 2, 69);
    assert_int_equal(tree_feature_level(fixture->tree), FEATURE_FILES);
    assert_int_equal(tree_durable_index(fixture->tree), index + 1);
    assert_int_equal(fixture_create(fixture, "/a", NODE_PLAIN, "x"), ERR_OK);
}

/* ---- features that are new with a level ---- */

/* Applies the operation below the level, where only the applied index may change, and then at the level. */
static void expect_only_from(uint32_t level, struct tree_fixture *fixture, Wire__Op *op)
{
    size_t rows = omap_count(fixture->rows);

    assert_int_equal(fixture_raise(fixture, level - 1), ERR_OK);
    assert_int_equal(fixture_apply(fixture, op), ERR_MALFORMED);
    assert_int_equal(omap_count(fixture->rows), rows);
    /* The same sequence number works again, because no answer was saved. */
    assert_int_equal(fixture_raise(fixture, level), ERR_OK);
    assert_int_equal(fixture_apply_as(fixture, fixture->sequence, op), ERR_OK);
    assert_false(fixture->result.replayed);
}

TEST_F(a_stage_needs_its_level)
{
    expect_only_from(FEATURE_FILES, fixture, REQUEST_STAGE(1, .append = wire_bytes("x", 1))->op);
}

TEST_F(an_attribute_needs_its_level)
{
    expect_only_from(FEATURE_FILES, fixture,
                     REQUEST_XATTR(WIRE(Address, address, ), .name = wire_bytes("user.a", 6))->op);
}

TEST_F(the_time_of_data_needs_its_level)
{
    expect_only_from(
        FEATURE_FILES, fixture,
        REQUEST_SETATTR(WIRE(Address, address, ), .set_mtime = true, .of_data = true)->op);
}

TEST_F(a_longer_file_needs_its_level)
{
    expect_only_from(FEATURE_FILES, fixture,
                     REQUEST_WRITE(WIRE(Address, address, ), .append = wire_bytes("x", 1),
                                   .bytes_max = FILE_BYTES_LIMIT)
                         ->op);
}

TEST_F(a_lifetime_needs_its_level)
{
    expect_only_from(FEATURE_ZOOKEEPER, fixture,
                     REQUEST_SETATTR(WIRE(Address, address, ), .set_lifetime = true,
                                     .lifetime = WIRE__LIFETIME__LIFETIME_PARENT)
                         ->op);
}

TEST_F(an_owned_removal_needs_its_level)
{
    Wire__CreateOp *create = CREATE_OP(.kind = WIRE__KIND__KIND_FILE, .ephemeral = true);
    assert_int_equal(fixture_create_with(fixture, "/e", create), ERR_OK);
    expect_only_from(FEATURE_ZOOKEEPER, fixture,
                     REQUEST_REMOVE(AT_INO(fixture->result.ino), .owned = true)->op);
}

TEST_F(a_semaphore_needs_its_level)
{
    Wire__Op *op = OP(LOCK, lock,
                      LOCK_OP(.space = WIRE__LOCK_SPACE__LOCK_SPACE_SLOTS,
                              .type = WIRE__LOCK_TYPE__LOCK_TYPE_WRITE, .end = 2));
    expect_only_from(FEATURE_ZOOKEEPER, fixture, op);
}

/* A new feature of an operation is also new in a part of a transaction. */
TEST_F(a_container_in_a_transaction_needs_its_level)
{
    Wire__Part part = WIRE__PART__INIT;
    Wire__Part *parts[] = {&part};

    part.body_case = WIRE__PART__BODY_CREATE;
    part.create = CREATE_OP(.at = AT("/c"), .kind = WIRE__KIND__KIND_DIR, .container = true);
    expect_only_from(FEATURE_ZOOKEEPER, fixture, REQUEST_MULTI(parts, 1)->op);
}

/* Replicas that do not know the field cannot read the entry at all, and keep no answer. */
TEST_F(the_bits_that_a_umask_has_removed_need_their_level)
{
    expect_only_from(FEATURE_POSIX, fixture,
                     REQUEST_CREATE(AT("/a"), .kind = WIRE__KIND__KIND_DIR, .umasked = 022)->op);
}

TEST_F(rights_that_yield_need_their_level)
{
    expect_only_from(FEATURE_RIGHTS, fixture,
                     REQUEST_SETATTR(WIRE(Address, address, ), .set_mode = true, .mode = 0700,
                                     .yields = WIRE(Rights, rights, ))
                         ->op);
}

TEST_F(enforcing_limits_needs_its_level)
{
    fixture->enforces_limits = true;
    assert_int_equal(fixture_create(fixture, "/d", NODE_DIR, ""), ERR_MALFORMED);
    assert_int_equal(fixture_raise(fixture, FEATURE_ZOOKEEPER), ERR_OK);
    assert_int_equal(fixture_create(fixture, "/d", NODE_DIR, ""), ERR_OK);
}

/* An older replica rejects an unknown field whatever its value. After unpacking, a field with value 0 cannot be
 * seen. */
TEST_F(a_new_field_with_the_value_zero_needs_the_level_too)
{
    /* An encoded command: session, epoch and sequence number are 1, and the identity is trusted. It writes 0 bytes to
     * the root, and its field `stage` is present with the value 0. */
    const uint8_t bytes[] = {0x08, 0,    0x10, 1,    0x18, 1,    0x2a, 2,    0x08,
                             1,    0x32, 6,    0x12, 4,    0x0a, 0,    0x68, 0};
    uint8_t command[sizeof(bytes)];

    memcpy(command, bytes, sizeof(bytes));
    assert_true(fixture->session < 128);
    command[1] = (uint8_t)fixture->session;
    assert_int_equal(fixture_apply_bytes(fixture, command, sizeof(command)), ERR_MALFORMED);
    assert_int_equal(fixture_raise(fixture, FEATURE_ZOOKEEPER), ERR_OK);
    assert_int_equal(fixture_apply_bytes(fixture, command, sizeof(command)), ERR_OK);
}

/* An excessive length must be refused as an older replica refuses it: with a saved answer. */
TEST_F(without_the_level_the_old_limit_of_data_applies)
{
    Wire__WriteOp *write =
        WRITE_OP(.truncate = true, .truncate_bytes = (uint64_t)FILE_BYTES_MAX + 1);
    assert_int_equal(fixture_write_with(fixture, "/", write), ERR_FILE_TOO_BIG);
    fixture->sequence--;
    assert_int_equal(fixture_write_with(fixture, "/", write), ERR_FILE_TOO_BIG);
    assert_true(fixture->result.replayed);
}
