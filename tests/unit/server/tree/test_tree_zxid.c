/* SPDX-License-Identifier: Apache-2.0
 *
 * The tree keeps the numbers that ZooKeeper's clients see: the zxids shown to them and the sequence numbers of a node,
 * which an import raises, and the members in /zookeeper/config with their version.
 */
#include "tests/lib/tree_steps.h"

#define EPOCH ((uint64_t)1 << 32)

#define raise_zxid(above) apply(REQUEST_ZXID(above))
#define shown(zxid)       tree_zookeeper_zxid(TREE, zxid)
#define shown_now()       shown(last_zxid())

TREE_FIXTURE(NULL);

/* ---- shown zxids ---- */

TEST_F(shown_zxids_equal_the_log_indexes_at_first)
{
    assert_int_equal(shown_now(), last_zxid());
    assert_int_equal(shown(0), 0);
}

TEST_F(raised_zxids_begin_at_the_next_epoch)
{
    assert_ok(raise_zxid(7 * EPOCH + 12345));
    assert_int_equal(shown_now(), 8 * EPOCH);
    assert_ok(raise_zxid(9 * EPOCH - 1));
    assert_int_equal(shown_now(), 9 * EPOCH);
    assert_ok(raise_zxid(10 * EPOCH));
    assert_int_equal(shown_now(), 11 * EPOCH);
    make_plain("/a", "");
    assert_int_equal(shown(attr_of("/a").czxid), 11 * EPOCH + 1);
}

static enum err stamp(const char *path)
{
    return apply(REQUEST_STAMP(AT(path), .version = 7, .aversion = 3, .birth_ns = 1000000,
                               .mtime_ns = 2000000));
}

TEST_F(an_imported_node_keeps_its_versions_and_times)
{
    make_plain("/a", "x");
    uint64_t mzxid = attr_of("/a").mzxid;

    assert_err(stamp("/b"), ERR_NO_NODE);
    assert_ok(stamp("/a"));
    expect_attr("/a", .version == 7, .aversion == 3, .birth_ns == 1000000, .mtime_ns == 2000000,
                .mzxid == mzxid, .data_bytes == 1);
    become_user(0);
    assert_err(stamp("/a"), ERR_PERM);
}

TEST_F(zxids_that_were_shown_before_stay_the_same)
{
    uint64_t before = last_zxid();

    assert_ok(raise_zxid(EPOCH));
    make_plain("/a", "");
    uint64_t between = last_zxid();
    assert_ok(raise_zxid(9 * EPOCH));
    for (uint64_t zxid = 0; zxid <= before; zxid++) {
        assert_int_equal(shown(zxid), zxid);
    }
    assert_int_equal(shown(between), 2 * EPOCH + 1);
}

TEST_F(shown_zxids_only_grow)
{
    random_state = 4711;
    for (size_t i = 0; i < 200; i++) {
        assert_ok(raise_zxid(random_below(200 * EPOCH)));
    }
    for (uint64_t zxid = 1; zxid <= last_zxid(); zxid++) {
        assert_true(shown(zxid) > shown(zxid - 1));
    }
}

TEST_F(a_lower_zxid_changes_nothing)
{
    assert_ok(raise_zxid(5 * EPOCH));
    assert_ok(raise_zxid(5 * EPOCH));
    assert_ok(raise_zxid(0));
    assert_int_equal(shown_now(), 6 * EPOCH + 2);
}

TEST_F(shown_zxids_survive_a_restart)
{
    assert_ok(raise_zxid(EPOCH));
    assert_ok(raise_zxid(3 * EPOCH));
    uint64_t before = shown_now();
    reopen();
    assert_int_equal(shown_now(), before);
    assert_int_equal(shown(1), 1);
}

TEST_F(only_trusted_clients_raise_zxids)
{
    become_user(1000);
    assert_err(raise_zxid(EPOCH), ERR_PERM);
    assert_int_equal(shown_now(), last_zxid());
}

TEST_F(a_zxid_that_leaves_no_room_is_refused)
{
    assert_err(raise_zxid(ZXID_ABOVE_MAX + 1), ERR_MALFORMED);
    assert_ok(raise_zxid(ZXID_ABOVE_MAX));
    assert_int_equal(shown_now(), ZXID_ABOVE_MAX + 1);
}

TEST_F(the_number_of_raises_is_limited)
{
    for (size_t i = 0; i < ZXID_BASES_MAX; i++) {
        assert_ok(raise_zxid((2 * i + 1) * EPOCH));
    }
    assert_err(raise_zxid((2 * ZXID_BASES_MAX + 1) * EPOCH), ERR_IMPORTS_FULL);
    reopen();
    assert_true(shown_now() > 2 * (ZXID_BASES_MAX - 1) * EPOCH);
}

TEST_AT_LEVEL(raising_zxids_needs_its_level, FEATURE_ZOOKEEPER)
{
    start_tree(FEATURE_BASE);
    assert_err(raise_zxid(EPOCH), ERR_MALFORMED);
}

/* ---- imports ---- */

#define close_for(path) apply(REQUEST_ZXID(EPOCH, .closes = true, .target = wire_text(path)))
#define open_for(path)  apply(REQUEST_ZXID(0, .opens = true, .target = wire_text(path)))

TEST_F(a_closed_tree_opens_only_native_sessions)
{
    start_tree(FEATURE_IMPORTS);
    assert_ok(open_numbered_session(1, /* in_order */ true));
    assert_ok(close_for("/app"));
    reopen();
    assert_string_equal(tree_unfinished_import(TREE), "/app");
    assert_err(open_numbered_session(2, /* in_order */ true), ERR_NOT_READY);
    assert_ok(open_numbered_session(1, /* in_order */ true)); /* a retry */
    assert_ok(open_numbered_session(3, /* in_order */ false));
    assert_ok(open_for("/app"));
    reopen();
    assert_ok(open_numbered_session(2, /* in_order */ true));
}

TEST_F(only_an_import_that_covers_the_first_one_opens_the_tree)
{
    start_tree(FEATURE_IMPORTS);
    assert_ok(close_for("/app"));
    make_dir("/app");
    assert_ok(close_for("/ap"));
    assert_ok(open_for("/ap"));
    assert_ok(open_for("/app/below"));
    assert_string_equal(tree_unfinished_import(TREE), "/app");
    assert_ok(open_for("/"));
    assert_null(tree_unfinished_import(TREE));
}

TEST_F(a_tree_with_a_node_stays_open)
{
    start_tree(FEATURE_IMPORTS);
    make_dir("/mine");
    assert_ok(close_for("/app"));
    assert_null(tree_unfinished_import(TREE));
    assert_int_equal(shown_now(), 2 * EPOCH);
}

TEST_AT_LEVEL(closing_needs_its_level_a_path_and_trust, FEATURE_ZOOKEEPER)
{
    start_tree(FEATURE_IMPORTS - 1);
    assert_err(close_for("/"), ERR_MALFORMED);
    start_tree(FEATURE_IMPORTS);
    assert_err(close_for(""), ERR_MALFORMED);
    assert_err(close_for("app"), ERR_MALFORMED);
    become_user(1000);
    assert_err(close_for("/"), ERR_PERM);
    assert_null(tree_unfinished_import(TREE));
}

/* ---- sequence numbers ---- */

TEST_F(sequence_numbers_continue_from_the_value_that_is_set)
{
    make_plain("/q", "");
    make_plain("/q/a", "");
    assert_ok(set_attr("/q", .creates_min = 1000));
    expect_attr("/q", .cversion == 1999, .azxid == last_zxid());
    make_with("/q/n-", NODE_PLAIN, .sequential = true);
    reopen();
    assert_ok(lookup("/q/n-0000001000"));
}

TEST_F(sequence_numbers_never_fall)
{
    make_plain("/q", "");
    assert_ok(set_attr("/q", .creates_min = 10));
    assert_ok(set_attr("/q", .creates_min = 9));
    assert_int_equal(RESULT.change_count, 0);
    expect_attr("/q", .creates == 10);
}

TEST_F(only_trusted_clients_set_sequence_numbers)
{
    make_plain("/q", "");
    make_file("/f", "");
    assert_err(set_attr("/f", .creates_min = 10), ERR_NOT_DIR);
    assert_err(set_attr("/q", .creates_min = (uint64_t)INT32_MAX + 1), ERR_MALFORMED);
    become_user(1000);
    assert_err(set_attr("/q", .creates_min = 10), ERR_PERM);
}

TEST_F(a_command_that_sets_the_sequence_number_may_set_nothing_else)
{
    make_plain("/q", "");
    assert_err(set_attr("/q", .creates_min = 10, .set_mode = true), ERR_MALFORMED);
    assert_err(set_attr("/q", .creates_min = 10, .set_acl = true), ERR_MALFORMED);
}

/* ---- /zookeeper/config ---- */

#define CONFIG_PATH "/zookeeper/config"
#define ONE         "server.1=h:1:0:participant;h:2\n"
#define OTHER       "server.2=h:1:0:participant\n"

#define MEMBERS(text) \
    REQUEST_OP(CONFIG, config, WIRE(ConfigOp, config_op, .members = wire_text(text)))
#define set_members(text) apply_as_leader(MEMBERS(text))

/* Creates /zookeeper/config by opening the first session of a ZooKeeper client. Later commands still use the earlier
 * session. */
static void make_config_node(void)
{
    uint64_t session = tested->session;

    fixture_open_in_order(tested, 200);
    tested->session = session;
}

/* Checks that every reader gets these members and this version. */
static void expect_config(const char *members, uint64_t version)
{
    const char *wanted = formatted("%sversion=%lx", members, (unsigned long)version);
    struct buffer text = {0};
    uint64_t reported = 0;

    assert_int_not_equal(tree_config_text(TREE, &text), 0);
    assert_string_equal((const char *)text.data, wanted);
    assert_true(tree_config_get(TREE, &reported, &text));
    assert_int_equal(reported, version);
    expect_data(CONFIG_PATH, wanted);
    buffer_done(&text);
}

TEST_F(the_config_node_is_empty_until_a_leader_writes_it)
{
    struct buffer text = {0};
    uint64_t version = 7;

    make_config_node();
    expect_attr(CONFIG_PATH, .data_bytes == 0, .mzxid == 0);
    assert_false(tree_config_get(TREE, &version, &text));
    assert_int_equal(version, 0);
    assert_int_equal(tree_config_text(TREE, &text), 0);
    assert_int_equal(text.len, 0);
    buffer_done(&text);
}

TEST_F(a_config_node_that_is_made_later_has_the_members)
{
    assert_ok(set_members(ONE));
    uint64_t entry = last_zxid();
    assert_int_equal(RESULT.change_count, 0);
    expect_missing(CONFIG_PATH);

    make_config_node();
    expect_config(ONE, entry);
    expect_attr(CONFIG_PATH, .mzxid == entry, .czxid == 0);
    reopen();
    expect_config(ONE, entry);
}

TEST_F(a_change_of_members_is_a_change_of_the_config_node)
{
    assert_ok(set_members(ONE));
    make_config_node();
    struct node_attr before = attr_of(CONFIG_PATH);

    assert_ok(set_members(ONE OTHER));
    expect_result(.change_count == 1, .changes[0].kind == CHANGE_DATA,
                  .changes[0].ino == before.ino);
    expect_attr(CONFIG_PATH, .version == before.version + 1, .mzxid == last_zxid(),
                .data_bytes != before.data_bytes);
    expect_config(ONE OTHER, last_zxid());
}

TEST_F(setting_the_same_members_again_changes_nothing)
{
    make_config_node();
    assert_ok(set_members(ONE));
    assert_ok(set_members(ONE));
    assert_int_equal(RESULT.change_count, 0);
    expect_config(ONE, last_zxid() - 1);
}

TEST_AT_LEVEL(a_renewal_gives_the_same_members_a_new_version, FEATURE_ZOOKEEPER)
{
    Wire__ConfigOp *renewal = WIRE(ConfigOp, config_op, .members = wire_text(ONE), .renews = true);

    make_config_node();
    assert_ok(set_members(ONE));
    assert_int_not_equal(apply_as_leader(REQUEST_OP(CONFIG, config, renewal)), ERR_OK);
    raise_level(FEATURE_RECONFIGS);
    assert_ok(apply_as_leader(REQUEST_OP(CONFIG, config, renewal)));
    expect_result(.change_count == 1, .changes[0].kind == CHANGE_DATA);
    expect_config(ONE, last_zxid());
}

TEST_F(the_version_of_the_members_is_a_shown_zxid)
{
    make_config_node();
    assert_ok(set_members(ONE));
    assert_ok(raise_zxid(EPOCH));
    /* Raising the zxid does not change the version, because clients may already have seen it. */
    expect_config(ONE, last_zxid() - 1);
    assert_ok(set_members(OTHER));
    expect_config(OTHER, 2 * EPOCH + 1);
}

TEST_F(a_config_node_that_a_mount_has_removed_or_replaced_is_left_alone)
{
    make_config_node();
    assert_ok(remove_node(CONFIG_PATH));
    assert_ok(set_members(ONE));
    assert_int_equal(RESULT.change_count, 0);
    make_node(CONFIG_PATH, NODE_SYMLINK, "/x");
    assert_ok(set_members(OTHER));
    expect_attr(CONFIG_PATH, .data_bytes == 2);
}

TEST_F(no_quota_blocks_an_update_of_the_config_node)
{
    make_config_node();
    assert_ok(quota_with("/zookeeper", .set_bytes = true, .bytes_max = 1));
    assert_ok(set_members(ONE));
    expect_config(ONE, last_zxid());
}

TEST_F(only_the_leader_may_set_the_members)
{
    assert_err(apply(MEMBERS(ONE)), ERR_MALFORMED);
    assert_err(set_members(""), ERR_MALFORMED);
    assert_err(set_members(repeated('x', CONFIG_BYTES_MAX + 1)), ERR_MALFORMED);
}
