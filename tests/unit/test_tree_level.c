/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the tree: the level of features that all replicas of it know (docs/consensus.md,
 * "Feature levels").
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/version.h"
#include "server/tree/tree_node.h"
#include "tests/lib/kv_memory.h"
#include "tests/lib/tree_fixture.h"

static enum err raise_in_session(struct tree_fixture *fixture, uint32_t level)
{
    Wire__Op op = WIRE__OP__INIT;
    Wire__FeatureLevelOp raise = WIRE__FEATURE_LEVEL_OP__INIT;

    raise.level = level;
    op.body_case = WIRE__OP__BODY_FEATURE_LEVEL;
    op.feature_level = &raise;
    return fixture_apply(fixture, &op);
}

/* Opens the tree with the state row as a program of that time wrote it: `len` bytes of this format. */
static void reopen_with_row(struct tree_fixture *fixture, uint8_t format, size_t len)
{
    struct row_key key = key_of_state();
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

static void an_empty_tree_has_the_first_level(void **state)
{
    struct tree_fixture *fixture = *state;

    assert_int_equal(tree_feature_level(fixture->tree), FEATURE_BASE);
}

static void an_entry_raises_the_level_and_it_stays(void **state)
{
    struct tree_fixture *fixture = *state;

    assert_int_equal(fixture_raise(fixture, FEATURE_FILES), ERR_OK);
    assert_int_equal(tree_feature_level(fixture->tree), FEATURE_FILES);
    fixture_reopen(fixture);
    assert_int_equal(tree_feature_level(fixture->tree), FEATURE_FILES);
    assert_int_equal(fixture_create(fixture, "/a", NODE_PLAIN, "x"), ERR_OK);
    fixture_reopen(fixture);
    assert_int_equal(tree_feature_level(fixture->tree), FEATURE_FILES);
}

static void the_level_never_falls(void **state)
{
    struct tree_fixture *fixture = *state;

    assert_int_equal(fixture_raise(fixture, 5), ERR_OK);
    assert_int_equal(fixture_raise(fixture, 2), ERR_OK);
    assert_int_equal(fixture_raise(fixture, 5), ERR_OK);
    assert_int_equal(tree_feature_level(fixture->tree), 5);
}

/* Two trees that differ in the level only must not look the same. */
static void the_digest_covers_the_level(void **state)
{
    struct tree_fixture *fixture = *state;
    struct tree_fixture *other = fixture_new();

    fixture_open(other, 1);
    assert_true(tree_digest(other->tree) == tree_digest(fixture->tree));
    assert_int_equal(fixture_raise(fixture, 2), ERR_OK);
    assert_int_equal(fixture_raise(other, 3), ERR_OK);
    assert_true(tree_digest(other->tree) != tree_digest(fixture->tree));
    fixture_free(other);
}

static void a_raise_to_no_level_is_malformed(void **state)
{
    struct tree_fixture *fixture = *state;

    assert_int_equal(fixture_raise(fixture, 0), ERR_MALFORMED);
    assert_int_equal(tree_feature_level(fixture->tree), FEATURE_BASE);
}

/* It comes from the leader; no client can write one into the log. */
static void a_raise_in_the_name_of_a_session_is_malformed(void **state)
{
    struct tree_fixture *fixture = *state;

    assert_int_equal(raise_in_session(fixture, FEATURE_FILES), ERR_MALFORMED);
    assert_int_equal(tree_feature_level(fixture->tree), FEATURE_BASE);
}

static void state_rows_of_older_programs_are_read(void **state)
{
    struct tree_fixture *fixture = *state;
    uint64_t digest = tree_digest(fixture->tree);
    uint64_t index = tree_applied_index(fixture->tree);

    reopen_with_row(fixture, 1, 65); /* without a level: it is the first */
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

/* ---- what is new with a level ---- */

/* Applies the operation below the level: nothing but the applied index may change. Then above. */
static void expect_only_from(uint32_t level, struct tree_fixture *fixture, Wire__Op *op)
{
    size_t rows = omap_count(fixture->rows);

    assert_int_equal(fixture_raise(fixture, level - 1), ERR_OK);
    assert_int_equal(fixture_apply(fixture, op), ERR_MALFORMED);
    assert_int_equal(omap_count(fixture->rows), rows);
    /* The same number again: no answer was kept. */
    assert_int_equal(fixture_raise(fixture, level), ERR_OK);
    assert_int_equal(fixture_apply_as(fixture, fixture->sequence, op), ERR_OK);
    assert_false(fixture->result.replayed);
}

static void a_stage_needs_its_level(void **state)
{
    Wire__Op op = WIRE__OP__INIT;
    Wire__StageOp stage = WIRE__STAGE_OP__INIT;

    stage.stage = 1;
    stage.append = wire_bytes("x", 1);
    op.body_case = WIRE__OP__BODY_STAGE;
    op.stage = &stage;
    expect_only_from(FEATURE_FILES, *state, &op);
}

static void an_attribute_needs_its_level(void **state)
{
    Wire__Op op = WIRE__OP__INIT;
    Wire__XattrOp xattr = WIRE__XATTR_OP__INIT;
    Wire__Address root = WIRE__ADDRESS__INIT;

    xattr.at = &root;
    xattr.name = wire_bytes("user.a", 6);
    op.body_case = WIRE__OP__BODY_XATTR;
    op.xattr = &xattr;
    expect_only_from(FEATURE_FILES, *state, &op);
}

static void the_time_of_data_needs_its_level(void **state)
{
    Wire__Op op = WIRE__OP__INIT;
    Wire__SetattrOp setattr = WIRE__SETATTR_OP__INIT;
    Wire__Address root = WIRE__ADDRESS__INIT;

    setattr.at = &root;
    setattr.set_mtime = true;
    setattr.of_data = true;
    op.body_case = WIRE__OP__BODY_SETATTR;
    op.setattr = &setattr;
    expect_only_from(FEATURE_FILES, *state, &op);
}

static void a_longer_file_needs_its_level(void **state)
{
    Wire__Op op = WIRE__OP__INIT;
    Wire__WriteOp write = WIRE__WRITE_OP__INIT;
    Wire__Address root = WIRE__ADDRESS__INIT;

    write.at = &root;
    write.append = wire_bytes("x", 1);
    write.bytes_max = FILE_BYTES_LIMIT;
    op.body_case = WIRE__OP__BODY_WRITE;
    op.write = &write;
    expect_only_from(FEATURE_FILES, *state, &op);
}

static void a_lifetime_needs_its_level(void **state)
{
    Wire__Op op = WIRE__OP__INIT;
    Wire__SetattrOp setattr = WIRE__SETATTR_OP__INIT;
    Wire__Address root = WIRE__ADDRESS__INIT;

    setattr.at = &root;
    setattr.set_lifetime = true;
    setattr.lifetime = WIRE__LIFETIME__LIFETIME_PARENT;
    op.body_case = WIRE__OP__BODY_SETATTR;
    op.setattr = &setattr;
    expect_only_from(FEATURE_ZOOKEEPER, *state, &op);
}

static void an_owned_removal_needs_its_level(void **state)
{
    struct tree_fixture *fixture = *state;
    Wire__Op op = WIRE__OP__INIT;
    Wire__CreateOp create = WIRE__CREATE_OP__INIT;
    Wire__RemoveOp remove = WIRE__REMOVE_OP__INIT;
    Wire__Address at = WIRE__ADDRESS__INIT;

    create.kind = WIRE__KIND__KIND_FILE;
    create.ephemeral = true;
    assert_int_equal(fixture_create_with(fixture, "/e", &create), ERR_OK);
    at.ino = fixture->result.ino;
    remove.at = &at;
    remove.owned = true;
    op.body_case = WIRE__OP__BODY_REMOVE;
    op.remove = &remove;
    expect_only_from(FEATURE_ZOOKEEPER, fixture, &op);
}

static void a_semaphore_needs_its_level(void **state)
{
    Wire__Op op = WIRE__OP__INIT;
    Wire__LockOp lock = WIRE__LOCK_OP__INIT;

    lock.space = WIRE__LOCK_SPACE__LOCK_SPACE_SLOTS;
    lock.type = WIRE__LOCK_TYPE__LOCK_TYPE_WRITE;
    lock.end = 2;
    op.body_case = WIRE__OP__BODY_LOCK;
    op.lock = &lock;
    expect_only_from(FEATURE_ZOOKEEPER, *state, &op);
}

/* What is new in an operation is new in one of a transaction, too. */
static void a_container_in_a_transaction_needs_its_level(void **state)
{
    Wire__Op op = WIRE__OP__INIT;
    Wire__MultiOp multi = WIRE__MULTI_OP__INIT;
    Wire__Part part = WIRE__PART__INIT;
    Wire__Part *parts[] = {&part};
    Wire__CreateOp create = WIRE__CREATE_OP__INIT;
    Wire__Address at = WIRE__ADDRESS__INIT;

    at.path = wire_bytes("/c", 2);
    create.at = &at;
    create.kind = WIRE__KIND__KIND_DIR;
    create.container = true;
    part.body_case = WIRE__PART__BODY_CREATE;
    part.create = &create;
    multi.parts = parts;
    multi.n_parts = 1;
    op.body_case = WIRE__OP__BODY_MULTI;
    op.multi = &multi;
    expect_only_from(FEATURE_ZOOKEEPER, *state, &op);
}

/* Replicas that do not know the field cannot read the entry at all, and keep no answer. */
static void what_a_umask_has_taken_needs_its_level(void **state)
{
    Wire__Op op = WIRE__OP__INIT;
    Wire__CreateOp create = WIRE__CREATE_OP__INIT;
    Wire__Address at = WIRE__ADDRESS__INIT;

    at.path = wire_bytes("/a", 2);
    create.at = &at;
    create.kind = WIRE__KIND__KIND_DIR;
    create.umasked = 022;
    op.body_case = WIRE__OP__BODY_CREATE;
    op.create = &create;
    expect_only_from(FEATURE_POSIX, *state, &op);
}

static void rights_that_yield_need_their_level(void **state)
{
    Wire__Op op = WIRE__OP__INIT;
    Wire__SetattrOp setattr = WIRE__SETATTR_OP__INIT;
    Wire__Address root = WIRE__ADDRESS__INIT;
    Wire__Rights known = WIRE__RIGHTS__INIT;

    setattr.at = &root;
    setattr.set_mode = true;
    setattr.mode = 0700;
    setattr.yields = &known;
    op.body_case = WIRE__OP__BODY_SETATTR;
    op.setattr = &setattr;
    expect_only_from(FEATURE_RIGHTS, *state, &op);
}

static void to_enforce_limits_needs_its_level(void **state)
{
    struct tree_fixture *fixture = *state;

    fixture->enforces_limits = true;
    assert_int_equal(fixture_create(fixture, "/d", NODE_DIR, ""), ERR_MALFORMED);
    assert_int_equal(fixture_raise(fixture, FEATURE_ZOOKEEPER), ERR_OK);
    assert_int_equal(fixture_create(fixture, "/d", NODE_DIR, ""), ERR_OK);
}

/* To an older replica a field is unknown whatever its value is; unpacked, it cannot be seen. */
static void a_new_field_with_the_value_of_none_needs_the_level_too(void **state)
{
    struct tree_fixture *fixture = *state;
    /* session, epoch and sequence 1, a trusted identity, and a write of nothing to the root with
     * its field `stage` written as 0. */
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

/* A length that is too great must be refused as an older replica does it, with a saved answer. */
static void without_the_level_the_old_limit_of_data_stands(void **state)
{
    struct tree_fixture *fixture = *state;
    Wire__WriteOp write = WIRE__WRITE_OP__INIT;

    write.truncate = true;
    write.truncate_bytes = (uint64_t)FILE_BYTES_MAX + 1;
    assert_int_equal(fixture_write_with(fixture, "/", &write), ERR_FILE_TOO_BIG);
    fixture->sequence--;
    assert_int_equal(fixture_write_with(fixture, "/", &write), ERR_FILE_TOO_BIG);
    assert_true(fixture->result.replayed);
}

#define test(name) cmocka_unit_test_setup_teardown(name, fixture_setup, fixture_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        test(an_empty_tree_has_the_first_level),
        test(an_entry_raises_the_level_and_it_stays),
        test(the_level_never_falls),
        test(the_digest_covers_the_level),
        test(a_raise_to_no_level_is_malformed),
        test(a_raise_in_the_name_of_a_session_is_malformed),
        test(state_rows_of_older_programs_are_read),
        test(a_stage_needs_its_level),
        test(an_attribute_needs_its_level),
        test(the_time_of_data_needs_its_level),
        test(a_longer_file_needs_its_level),
        test(a_lifetime_needs_its_level),
        test(an_owned_removal_needs_its_level),
        test(a_semaphore_needs_its_level),
        test(a_container_in_a_transaction_needs_its_level),
        test(what_a_umask_has_taken_needs_its_level),
        test(rights_that_yield_need_their_level),
        test(to_enforce_limits_needs_its_level),
        test(a_new_field_with_the_value_of_none_needs_the_level_too),
        test(without_the_level_the_old_limit_of_data_stands),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
