/* SPDX-License-Identifier: Apache-2.0
 *
 * The tree stores the feature level, and refuses commands that need a higher one (docs/internals/consensus.md, "Feature
 * levels").
 */
#include "server/tree/nodes/node.h"
#include "tests/lib/kv_memory.h"
#include "tests/lib/tree_steps.h"

#define AT_ROOT AT_INO(ROOT_INO)

#define OLD_FLEET_LIMIT 65536u /* Released replicas have it, so it must not change. */

#define expect_level(level) assert_int_equal(tree_feature_level(TREE), level)

TREE_FIXTURE(NULL);

TEST_AT_LEVEL(an_entry_raises_the_level_and_it_stays, FEATURE_BASE)
{
    expect_level(FEATURE_BASE);
    raise_level(FEATURE_FILES);
    expect_level(FEATURE_FILES);
    reopen();
    expect_level(FEATURE_FILES);
    make_plain("/a", "x");
    reopen();
    expect_level(FEATURE_FILES);
}

TEST_AT_LEVEL(the_level_never_falls, FEATURE_BASE)
{
    raise_level(5);
    raise_level(2);
    raise_level(5);
    expect_level(5);
}

TEST_AT_LEVEL(the_digest_covers_the_level, FEATURE_BASE)
{
    start_tree(FEATURE_BASE);
    assert_int_equal(tree_digest(TREE), tree_digest(other_tree->tree));
    raise_level(2);
    assert_ok(fixture_raise(other_tree, 3));
    assert_int_not_equal(tree_digest(TREE), tree_digest(other_tree->tree));
}

TEST_AT_LEVEL(a_raise_to_level_zero_or_by_a_client_is_malformed, FEATURE_BASE)
{
    Wire__FeatureLevelOp *op = WIRE(FeatureLevelOp, feature_level_op, .level = FEATURE_FILES);

    assert_err(fixture_raise(tested, 0), ERR_MALFORMED);
    assert_err(apply(REQUEST_OP(FEATURE_LEVEL, feature_level, op)), ERR_MALFORMED);
    expect_level(FEATURE_BASE);
}

/* Reopens the tree with a state row as an older program wrote it: `len` bytes in this format. */
static void reopen_with_row(uint8_t format, size_t len)
{
    struct row_key key = STATE_KEY;
    struct kv kv = kv_memory(tested->rows);
    struct buffer row = {0};

    assert_true(kv.get(kv.context, key.bytes, key.len, &row));
    assert_true(row.len >= len);
    row.data[0] = format;
    kv.put(kv.context, key.bytes, key.len, row.data, len);
    buffer_done(&row);
    reopen();
}

TEST_AT_LEVEL(the_tree_reads_the_state_rows_of_older_programs, FEATURE_BASE)
{
    uint64_t digest = tree_digest(TREE);
    uint64_t index = last_zxid();

    reopen_with_row(1, 65); /* This format has no level. */
    expect_level(FEATURE_BASE);
    assert_int_equal(tree_digest(TREE), digest);
    assert_int_equal(last_zxid(), index);
    assert_int_equal(tree_durable_index(TREE), index);

    raise_level(FEATURE_FILES);
    reopen_with_row(2, 69);
    expect_level(FEATURE_FILES);
    assert_int_equal(tree_durable_index(TREE), index + 1);
    make_plain("/a", "x");
}

/* Applies the request below the level, where only the applied index may change, and then at the level. */
static void expect_only_from(uint32_t level, const char *feature, const Wire__Request *request)
{
    size_t rows = omap_count(tested->rows);

    print_message("# %s\n", feature);
    raise_level(level - 1);
    assert_err(apply(request), ERR_MALFORMED);
    assert_int_equal(omap_count(tested->rows), rows);

    /* The same sequence number works again, because no answer was saved. */
    raise_level(level);
    assert_ok(apply_as(tested->sequence, request));
    assert_false(RESULT.replayed);
    start_tree(FEATURE_BASE);
}

TEST_AT_LEVEL(each_new_operation_and_field_needs_its_level, FEATURE_BASE)
{
    expect_only_from(FEATURE_FILES, "stage", REQUEST_UPLOAD(1, .append = wire_text("x")));
    expect_only_from(FEATURE_FILES, "xattr", REQUEST_XATTR(AT_ROOT, .name = wire_text("user.a")));
    expect_only_from(FEATURE_FILES, "time of data",
                     REQUEST_SETATTR(AT_ROOT, .set_mtime = true, .of_data = true));
    expect_only_from(
        FEATURE_FILES, "longer file",
        REQUEST_WRITE(AT_ROOT, .append = wire_text("x"), .bytes_max = FILE_BYTES_LIMIT));
    expect_only_from(FEATURE_ZOOKEEPER, "lifetime",
                     REQUEST_SETATTR(AT_ROOT, .set_lifetime = true,
                                     .lifetime = WIRE__LIFETIME__LIFETIME_PARENT));
    expect_only_from(FEATURE_ZOOKEEPER, "semaphore",
                     REQUEST_LOCK(ROOT_INO, .space = WIRE__LOCK_SPACE__LOCK_SPACE_SLOTS,
                                  .type = WIRE__LOCK_TYPE__LOCK_TYPE_WRITE, .end = 2));
    expect_only_from(FEATURE_ZOOKEEPER, "container in a transaction",
                     TRANSACTION(PART_CREATE("/c", NODE_DIR, .container = true)));
    expect_only_from(FEATURE_POSIX, "umask",
                     REQUEST_CREATE(AT("/a"), .kind = WIRE__KIND__KIND_DIR, .umasked = 022));
    expect_only_from(FEATURE_PERMISSIONS, "delayed chmod",
                     REQUEST_SETATTR(AT_ROOT, .set_mode = true, .mode = 0700,
                                     .yields = WIRE(Permissions, permissions, )));

    make_with("/e", NODE_FILE, .ephemeral = true);
    expect_only_from(FEATURE_ZOOKEEPER, "owned removal",
                     REQUEST_REMOVE(AT_INO(RESULT.ino), .owned = true));
}

TEST_AT_LEVEL(enforcing_limits_needs_its_level, FEATURE_BASE)
{
    tested->enforces_limits = true;
    assert_err(create_node("/d", NODE_DIR, ""), ERR_MALFORMED);
    raise_level(FEATURE_ZOOKEEPER);
    make_dir("/d");
}

/* An older replica rejects an unknown field whatever its value, so a newer replica must reject it too. A check of the
 * unpacked message is not enough, because there a field with the value 0 looks absent. */
TEST_AT_LEVEL(a_new_field_with_the_value_zero_needs_the_level_too, FEATURE_BASE)
{
    /* Session, epoch and sequence number of this command are 1, and its identity is trusted. It writes 0 bytes to the
     * root, and its field `upload` is present with the value 0. */
    const uint8_t command[] = {0x08, 1,    0x10, 1,    0x18, 1,    0x2a, 2,    0x08,
                               1,    0x32, 6,    0x12, 4,    0x0a, 0,    0x68, 0};

    assert_err(fixture_apply_bytes(tested, command, sizeof(command)), ERR_MALFORMED);
    raise_level(FEATURE_ZOOKEEPER);
    assert_ok(fixture_apply_bytes(tested, command, sizeof(command)));
}

/* The tree must refuse the length and save that answer for a replay, exactly as an older replica does. */
TEST_AT_LEVEL(the_old_limit_of_data_applies_at_the_first_level, FEATURE_BASE)
{
    Wire__Request *write =
        REQUEST_WRITE(AT("/"), .truncate = true, .truncate_bytes = FILE_BYTES_MAX + 1);

    assert_err(apply_as(1, write), ERR_FILE_TOO_BIG);
    assert_err(apply_as(1, write), ERR_FILE_TOO_BIG);
    assert_true(RESULT.replayed);
}

TEST_AT_LEVEL(more_sessions_are_opened_only_from_the_level_of_fleets_on, FEATURE_BASE)
{
    start_tree(FEATURE_FLEETS - 1);
    for (uint32_t i = 1; i < OLD_FLEET_LIMIT; i++) { /* The fixture has one session. */
        assert_ok(open_numbered_session(i, /* in_order */ false));
    }
    assert_err(open_numbered_session(OLD_FLEET_LIMIT, false), ERR_LIMIT);
    raise_level(FEATURE_FLEETS);
    assert_ok(open_numbered_session(OLD_FLEET_LIMIT, false));
    assert_int_equal(tree_fleet_limit(TREE, SESSIONS_MAX), 4 * OLD_FLEET_LIMIT);
}

static enum err add_key(const char *name)
{
    const uint8_t secret[KEY_SECRET_BYTES] = {1};
    Wire__KeyOp *op = WIRE(KeyOp, key_op, .name = wire_text(name), .path = wire_text("/"),
                           .secret = wire_bytes(secret, sizeof(secret)));

    return apply(REQUEST_OP(KEY, key, op));
}

TEST_F(a_key_that_was_added_before_1970_awaits_no_secret)
{
    tested->now_ns = -1000;
    assert_ok(add_key("a"));
    assert_err(add_key("a"), ERR_KEY_EXISTS);
}

/* Sets the row that counts the keys, because adding that many would take seconds. */
static void set_key_count(uint64_t count)
{
    uint8_t row[8];

    put_be64(row, count);
    omap_put(tested->rows, "U", 1, row, sizeof(row));
    reopen();
}

TEST_AT_LEVEL(more_keys_are_added_only_from_the_level_of_fleets_on, FEATURE_BASE)
{
    start_tree(FEATURE_FLEETS - 1);
    set_key_count(OLD_FLEET_LIMIT - 1);
    assert_ok(add_key("a"));
    assert_err(add_key("b"), ERR_KEYS_FULL);
    raise_level(FEATURE_FLEETS);
    assert_ok(add_key("b"));
    set_key_count(4 * OLD_FLEET_LIMIT - 1);
    assert_ok(add_key("c"));
    assert_err(add_key("d"), ERR_KEYS_FULL);
    set_key_count(3);
}
