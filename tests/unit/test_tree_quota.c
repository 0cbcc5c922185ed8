/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the tree: quotas. test_tree_model.c and the teardown of every test compare their counts with a recount.
 */
#include <errno.h>

#include "common/version.h"
#include "tests/lib/messages.h"
#include "tests/lib/test.h"
#include "tests/lib/tree_fixture.h"

static enum err create(struct tree_fixture *fixture, const char *path, enum node_kind kind,
                       const char *data)
{
    return fixture_create(fixture, path, kind, data);
}

static enum err set_quota(struct tree_fixture *fixture, const char *path, uint64_t nodes_max,
                          uint64_t bytes_max)
{
    return fixture_quota(fixture, path,
                         QUOTA_OP(.set_nodes = true, .nodes_max = nodes_max, .set_bytes = true,
                                  .bytes_max = bytes_max));
}

static struct tree_quota quota_of(struct tree_fixture *fixture, const char *path)
{
    struct tree_quota quota = {.ino = UINT64_MAX};

    if (!tree_quota_get(fixture->tree, fixture_attr(fixture, path).ino, &quota)) {
        quota.ino = UINT64_MAX;
    }
    return quota;
}

static void expect_counts(struct tree_fixture *fixture, const char *path, uint64_t nodes,
                          uint64_t bytes)
{
    struct tree_quota quota = quota_of(fixture, path);

    assert_int_equal(quota.ino, fixture_attr(fixture, path).ino);
    assert_int_equal(quota.nodes, nodes);
    assert_int_equal(quota.bytes, bytes);
}

FIXTURE(struct tree_fixture, fixture_setup_zookeeper, fixture_teardown);

/* ---- counting and refusing ---- */

TEST_F(existing_nodes_are_counted_when_a_quota_is_set)
{
    assert_int_equal(create(fixture, "/q", NODE_PLAIN, "own"), ERR_OK);
    assert_int_equal(create(fixture, "/q/d", NODE_DIR, NULL), ERR_OK);
    assert_int_equal(create(fixture, "/q/d/f", NODE_FILE, "12345"), ERR_OK);
    assert_int_equal(create(fixture, "/q/l", NODE_SYMLINK, "to"), ERR_OK);
    assert_int_equal(create(fixture, "/other", NODE_FILE, "123456789"), ERR_OK);
    assert_int_equal(set_quota(fixture, "/q", 100, 1000), ERR_OK);
    assert_int_equal(fixture->result.attr.ino, fixture_attr(fixture, "/q").ino);
    expect_counts(fixture, "/q", 3, 10);
    fixture_reopen(fixture);
    expect_counts(fixture, "/q", 3, 10);
    assert_int_equal(quota_of(fixture, "/q/d/f").ino, fixture_attr(fixture, "/q").ino);
    assert_int_equal(quota_of(fixture, "/other").ino, UINT64_MAX);
    assert_int_equal(quota_of(fixture, "/").ino, UINT64_MAX);
}

TEST_F(nodes_above_the_limit_are_refused)
{
    assert_int_equal(create(fixture, "/q", NODE_DIR, NULL), ERR_OK);
    assert_int_equal(set_quota(fixture, "/q", 2, 0), ERR_OK);
    assert_int_equal(create(fixture, "/q/a", NODE_DIR, NULL), ERR_OK);
    assert_int_equal(create(fixture, "/q/a/b", NODE_FILE, "any length"), ERR_OK);
    assert_int_equal(create(fixture, "/q/a/c", NODE_FILE, NULL), ERR_QUOTA);
    assert_int_equal(err_errno(ERR_QUOTA), EDQUOT);
    assert_int_equal(create(fixture, "/c", NODE_FILE, NULL), ERR_OK);
    assert_int_equal(fixture_write(fixture, "/q/a/b", "a longer one than before"), ERR_OK);
    assert_int_equal(fixture_remove_any(fixture, "/q/a/b"), ERR_OK);
    assert_int_equal(create(fixture, "/q/a/c", NODE_FILE, NULL), ERR_OK);
    assert_int_equal(create(fixture, "/q/b", NODE_FILE, NULL), ERR_QUOTA);
}

TEST_F(bytes_above_the_limit_are_refused)
{
    assert_int_equal(create(fixture, "/q", NODE_PLAIN, "12"), ERR_OK);
    assert_int_equal(set_quota(fixture, "/q", 0, 10), ERR_OK);
    assert_int_equal(create(fixture, "/q/f", NODE_FILE, "12345678"), ERR_OK);
    expect_counts(fixture, "/q", 1, 10);
    assert_int_equal(fixture_write(fixture, "/q/f", "123456789"), ERR_QUOTA);
    assert_int_equal(create(fixture, "/q/g", NODE_FILE, "1"), ERR_QUOTA);
    assert_int_equal(create(fixture, "/q/g", NODE_FILE, NULL), ERR_OK);
    /* the directory's own data counts too */
    assert_int_equal(fixture_write(fixture, "/q", "123"), ERR_QUOTA);
    assert_int_equal(fixture_write(fixture, "/q", "1"), ERR_OK);
    assert_int_equal(fixture_write(fixture, "/q/f", "123456789"), ERR_OK);
    assert_int_equal(fixture_write(fixture, "/q/f", "987654321"), ERR_OK); /* the same length */
    expect_counts(fixture, "/q", 2, 10);
}

TEST_F(usage_above_a_new_limit_stays_but_does_not_grow)
{
    assert_int_equal(create(fixture, "/q", NODE_DIR, NULL), ERR_OK);
    assert_int_equal(create(fixture, "/q/a", NODE_FILE, "1234"), ERR_OK);
    assert_int_equal(create(fixture, "/q/b", NODE_FILE, "1234"), ERR_OK);
    assert_int_equal(set_quota(fixture, "/q", 1, 3), ERR_OK);
    assert_int_equal(fixture_write(fixture, "/q/a", "12345"), ERR_QUOTA);
    /* shrinking is allowed while over the quota */
    assert_int_equal(fixture_write(fixture, "/q/a", "123"), ERR_OK);
    assert_int_equal(fixture_rename(fixture, "/q/a", "/q/c", FIXTURE_RENAME), ERR_OK);
    assert_int_equal(create(fixture, "/q/d", NODE_FILE, NULL), ERR_QUOTA);
    assert_int_equal(fixture_remove_any(fixture, "/q/b"), ERR_OK);
    assert_int_equal(create(fixture, "/q/d", NODE_FILE, NULL), ERR_QUOTA);
    assert_int_equal(fixture_remove_any(fixture, "/q/c"), ERR_OK);
    assert_int_equal(create(fixture, "/q/d", NODE_FILE, NULL), ERR_OK);
}

TEST_F(all_quotas_above_count)
{
    assert_int_equal(create(fixture, "/q", NODE_DIR, NULL), ERR_OK);
    assert_int_equal(create(fixture, "/q/r", NODE_DIR, NULL), ERR_OK);
    assert_int_equal(set_quota(fixture, "/", 10, 0), ERR_OK);
    assert_int_equal(set_quota(fixture, "/q", 3, 0), ERR_OK);
    assert_int_equal(set_quota(fixture, "/q/r", 5, 0), ERR_OK);
    assert_int_equal(create(fixture, "/q/r/1", NODE_FILE, "x"), ERR_OK);
    assert_int_equal(create(fixture, "/q/r/2", NODE_FILE, "x"), ERR_OK);
    assert_int_equal(create(fixture, "/q/r/3", NODE_FILE, "x"), ERR_QUOTA);
    expect_counts(fixture, "/q/r", 2, 2);
    expect_counts(fixture, "/q", 3, 2);
    expect_counts(fixture, "/", 4, 2);
}

TEST_F(large_and_staged_data_count_with_their_final_size)
{
    static uint8_t bytes[MIB];
    Wire__StageOp stage = WIRE__STAGE_OP__INIT;

    assert_int_equal(create(fixture, "/q", NODE_DIR, NULL), ERR_OK);
    assert_int_equal(create(fixture, "/q/f", NODE_FILE, "x"), ERR_OK);
    assert_int_equal(set_quota(fixture, "/q", 0, 3 * MIB), ERR_OK);
    for (uint32_t part = 0; part < 2; part++) {
        stage.append = wire_bytes(bytes, sizeof(bytes));
        assert_int_equal(fixture_stage(fixture, 1, part, &stage), ERR_OK);
        assert_int_equal(fixture_stage(fixture, 2, part, &stage), ERR_OK);
    }
    expect_counts(fixture, "/q", 1, 1);
    Wire__WriteOp *write = WRITE_OP(.stage = 1, .stage_parts = 2, .bytes_max = FILE_BYTES_LIMIT);
    assert_int_equal(fixture_write_with(fixture, "/q/f", write), ERR_OK);
    expect_counts(fixture, "/q", 1, 2 * MIB + 1);
    write->stage = 2;
    assert_int_equal(fixture_write_with(fixture, "/q/f", write), ERR_QUOTA);
    write->truncate = true;
    assert_int_equal(fixture_write_with(fixture, "/q/f", write), ERR_OK);
    expect_counts(fixture, "/q", 1, 2 * MIB);
    assert_int_equal(fixture_remove_any(fixture, "/q/f"), ERR_OK);
    expect_counts(fixture, "/q", 0, 0);
}

TEST_F(nodes_that_end_with_a_session_are_subtracted)
{
    assert_int_equal(create(fixture, "/q", NODE_DIR, NULL), ERR_OK);
    assert_int_equal(set_quota(fixture, "/q", 5, 5), ERR_OK);
    Wire__CreateOp *ephemeral =
        CREATE_OP(.kind = WIRE__KIND__KIND_DIR, .mode = 0755, .ephemeral = true);
    assert_int_equal(fixture_create_with(fixture, "/q/lock", ephemeral), ERR_OK);
    assert_int_equal(create(fixture, "/q/lock/pid", NODE_FILE, "12"), ERR_OK);
    expect_counts(fixture, "/q", 2, 2);
    assert_int_equal(fixture_close(fixture, fixture->session, 1), ERR_OK);
    expect_counts(fixture, "/q", 0, 0);
}

/* ---- renames ---- */

TEST_F(a_rename_across_a_quota_root_is_refused)
{
    assert_int_equal(create(fixture, "/q", NODE_DIR, NULL), ERR_OK);
    assert_int_equal(create(fixture, "/q/d", NODE_DIR, NULL), ERR_OK);
    assert_int_equal(create(fixture, "/q/d/f", NODE_FILE, "x"), ERR_OK);
    assert_int_equal(create(fixture, "/d", NODE_DIR, NULL), ERR_OK);
    assert_int_equal(create(fixture, "/r", NODE_DIR, NULL), ERR_OK);
    assert_int_equal(set_quota(fixture, "/q", 10, 0), ERR_OK);
    assert_int_equal(set_quota(fixture, "/r", 10, 0), ERR_OK);
    assert_int_equal(fixture_rename(fixture, "/q/d", "/e", FIXTURE_RENAME), ERR_CROSS_QUOTA);
    assert_int_equal(fixture_rename(fixture, "/q/d/f", "/e", FIXTURE_RENAME), ERR_CROSS_QUOTA);
    assert_int_equal(fixture_rename(fixture, "/d", "/q/e", FIXTURE_RENAME), ERR_CROSS_QUOTA);
    assert_int_equal(fixture_rename(fixture, "/q/d", "/r/d", FIXTURE_RENAME), ERR_CROSS_QUOTA);
    assert_int_equal(fixture_rename(fixture, "/q/d", "/d", FIXTURE_EXCHANGE), ERR_CROSS_QUOTA);
    assert_int_equal(err_errno(ERR_CROSS_QUOTA), EXDEV);
    assert_int_equal(fixture_rename(fixture, "/q/d/f", "/q/f", FIXTURE_RENAME), ERR_OK);
    /* The quota's own directory moves with its contents. */
    assert_int_equal(fixture_rename(fixture, "/q", "/d/q", FIXTURE_RENAME), ERR_OK);
    expect_counts(fixture, "/d/q", 2, 1);
    assert_int_equal(fixture_rename(fixture, "/d/q", "/r/q", FIXTURE_RENAME), ERR_CROSS_QUOTA);
    assert_int_equal(fixture_rename(fixture, "/d/q", "/r", FIXTURE_EXCHANGE), ERR_OK);
    expect_counts(fixture, "/r", 2, 1);
}

TEST_F(a_replaced_node_is_subtracted)
{
    assert_int_equal(create(fixture, "/q", NODE_DIR, NULL), ERR_OK);
    assert_int_equal(set_quota(fixture, "/q", 2, 0), ERR_OK);
    assert_int_equal(create(fixture, "/q/a", NODE_FILE, "1"), ERR_OK);
    assert_int_equal(create(fixture, "/q/b", NODE_FILE, "23"), ERR_OK);
    assert_int_equal(fixture_rename(fixture, "/q/a", "/q/b", FIXTURE_RENAME), ERR_OK);
    expect_counts(fixture, "/q", 1, 1);
}

/* ---- the life of a quota ---- */

TEST_F(setting_both_limits_to_none_removes_the_quota)
{
    assert_int_equal(set_quota(fixture, "/", 0, 0), ERR_OK);
    assert_int_equal(quota_of(fixture, "/").ino, UINT64_MAX);
    assert_int_equal(set_quota(fixture, "/", 3, 4), ERR_OK);
    Wire__QuotaOp *op = QUOTA_OP(.set_nodes = true);
    assert_int_equal(fixture_quota(fixture, "/", op), ERR_OK);
    assert_int_equal(quota_of(fixture, "/").nodes_max, 0);
    assert_int_equal(quota_of(fixture, "/").bytes_max, 4);
    op->set_nodes = false;
    op->set_bytes = true;
    assert_int_equal(fixture_quota(fixture, "/", op), ERR_OK);
    assert_int_equal(quota_of(fixture, "/").ino, UINT64_MAX);
    for (unsigned i = 0; i < 5; i++) {
        char path[] = {'/', (char)('a' + (char)i), '\0'};
        assert_int_equal(create(fixture, path, NODE_DIR, NULL), ERR_OK);
    }
}

TEST_F(a_quota_goes_with_its_directory_and_comes_back_with_it)
{
    Wire__Part parts[2] = {WIRE__PART__INIT, WIRE__PART__INIT};
    Wire__Part *pointers[] = {&parts[0], &parts[1]};

    assert_int_equal(create(fixture, "/q", NODE_DIR, NULL), ERR_OK);
    assert_int_equal(set_quota(fixture, "/q", 1, 0), ERR_OK);
    parts[0].body_case = WIRE__PART__BODY_REMOVE;
    parts[0].remove = REMOVE_OP(.at = AT("/q"));
    parts[1].body_case = WIRE__PART__BODY_CHECK;
    parts[1].check = WIRE(CheckOp, check_op, .at = AT("/none"));
    Wire__MultiOp *multi = WIRE(MultiOp, multi_op, .parts = pointers, .n_parts = 2);
    Wire__Op *op = OP(MULTI, multi, multi);
    assert_int_equal(fixture_apply(fixture, op), ERR_NO_NODE);
    assert_int_equal(create(fixture, "/q/a", NODE_FILE, NULL), ERR_OK);
    assert_int_equal(create(fixture, "/q/b", NODE_FILE, NULL), ERR_QUOTA);
    assert_int_equal(fixture_remove_any(fixture, "/q/a"), ERR_OK);
    multi->n_parts = 1;
    assert_int_equal(fixture_apply(fixture, op), ERR_OK);
    assert_int_equal(create(fixture, "/q", NODE_DIR, NULL), ERR_OK);
    assert_int_equal(quota_of(fixture, "/q").ino, UINT64_MAX);
}

TEST_F(parts_of_a_transaction_that_failed_are_not_counted)
{
    Wire__Part parts[2] = {WIRE__PART__INIT, WIRE__PART__INIT};
    Wire__Part *pointers[] = {&parts[0], &parts[1]};
    Wire__CreateOp creates[2] = {WIRE__CREATE_OP__INIT, WIRE__CREATE_OP__INIT};
    Wire__Address at[2] = {WIRE__ADDRESS__INIT, WIRE__ADDRESS__INIT};
    static const char *const paths[] = {"/q/a", "/q/b"};

    assert_int_equal(create(fixture, "/q", NODE_DIR, NULL), ERR_OK);
    assert_int_equal(set_quota(fixture, "/q", 1, 0), ERR_OK);
    for (size_t i = 0; i < 2; i++) {
        at[i].path = wire_bytes(paths[i], 4);
        creates[i].at = &at[i];
        creates[i].kind = WIRE__KIND__KIND_FILE;
        parts[i].body_case = WIRE__PART__BODY_CREATE;
        parts[i].create = &creates[i];
    }
    Wire__MultiOp *multi = WIRE(MultiOp, multi_op, .parts = pointers, .n_parts = 2);
    Wire__Op *op = OP(MULTI, multi, multi);
    assert_int_equal(fixture_apply(fixture, op), ERR_QUOTA);
    expect_counts(fixture, "/q", 0, 0);
    multi->n_parts = 1;
    assert_int_equal(fixture_apply(fixture, op), ERR_OK);
    expect_counts(fixture, "/q", 1, 0);
}

/* ---- rights and limits ---- */

TEST_F(only_root_sets_a_quota_and_only_on_directories)
{
    assert_int_equal(create(fixture, "/f", NODE_FILE, NULL), ERR_OK);
    assert_int_equal(set_quota(fixture, "/f", 1, 0), ERR_NOT_DIR);
    assert_int_equal(set_quota(fixture, "/none", 1, 0), ERR_NO_NODE);
    fixture_become(fixture, 7, 7);
    assert_int_equal(set_quota(fixture, "/", 9, 0), ERR_PERM);
    fixture_become(fixture, 0, 0);
    assert_int_equal(set_quota(fixture, "/", 9, 0), ERR_OK);
}

TEST_F(a_malformed_quota_is_refused)
{
    Wire__QuotaOp op = WIRE__QUOTA_OP__INIT;

    assert_int_equal(fixture_quota(fixture, "/", &op), ERR_MALFORMED);
    op.nodes_max = 1;
    op.set_bytes = true;
    assert_int_equal(fixture_quota(fixture, "/", &op), ERR_MALFORMED);
}

TEST_F(the_number_of_quotas_is_limited)
{
    char path[16];

    for (unsigned i = 0; i <= QUOTAS_MAX; i++) {
        (void)snprintf(path, sizeof(path), "/%u", i);
        assert_int_equal(create(fixture, path, NODE_DIR, NULL), ERR_OK);
        assert_int_equal(set_quota(fixture, path, 1, 0), i < QUOTAS_MAX ? ERR_OK : ERR_LIMIT);
    }
    fixture_reopen(fixture);
    assert_int_equal(set_quota(fixture, "/7", 2, 0), ERR_OK); /* /7 already has a quota */
    assert_int_equal(fixture_remove_any(fixture, "/7"), ERR_OK);
    assert_int_equal(set_quota(fixture, path, 1, 0), ERR_OK);
}

TEST_F(a_quota_over_more_nodes_than_one_entry_can_count_is_refused)
{
    char path[16];

    assert_int_equal(create(fixture, "/d", NODE_DIR, NULL), ERR_OK);
    for (unsigned i = 1; i < QUOTA_COUNT_MAX; i++) {
        (void)snprintf(path, sizeof(path), "/d/%u", i);
        assert_int_equal(create(fixture, path, NODE_FILE, NULL), ERR_OK);
    }
    assert_int_equal(set_quota(fixture, "/", 1, 0), ERR_OK);
    expect_counts(fixture, "/", QUOTA_COUNT_MAX, 0);
    assert_int_equal(set_quota(fixture, "/", 0, 0), ERR_OK);
    assert_int_equal(create(fixture, "/e", NODE_FILE, NULL), ERR_OK);
    assert_int_equal(set_quota(fixture, "/", 1, 0), ERR_LIMIT);
    assert_int_equal(quota_of(fixture, "/").ino, UINT64_MAX);
    assert_int_equal(set_quota(fixture, "/d", 1, 0), ERR_OK);
}

TEST_WITH(a_quota_needs_its_level, fixture_setup, fixture_teardown)
{
    assert_int_equal(set_quota(fixture, "/", 9, 0), ERR_MALFORMED);
    assert_int_equal(fixture_raise(fixture, FEATURE_ZOOKEEPER), ERR_OK);
    assert_int_equal(set_quota(fixture, "/", 9, 0), ERR_OK);
}
