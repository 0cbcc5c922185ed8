/* SPDX-License-Identifier: Apache-2.0
 *
 * The tree keeps ZooKeeper's quotas. tests/clients/differential.bats compares them with ZooKeeper's own; this file has
 * the cases that ZooKeeper lacks or does not survive.
 */
#include "tests/lib/tree_steps.h"

#define QUOTAS       "/zookeeper/quota"
#define LIMITS(path) QUOTAS path "/zookeeper_limits"
#define STATS(path)  QUOTAS path "/zookeeper_stats"

#define expect_counts(path, count, bytes) \
    expect_data(STATS(path), formatted("count=%d,bytes=%d", count, bytes))

static void prepare(void)
{
    make_plain("/zookeeper", "");
    make_plain(QUOTAS, "");
}

TREE_FIXTURE(prepare);

/* Sets a quota as zkCli.sh does. */
static void set_limits(const char *path, const char *limits)
{
    make_plain(formatted(QUOTAS "%s", path), "");
    make_plain(formatted(LIMITS("%s"), path), limits);
    make_plain(formatted(STATS("%s"), path), "count=0,bytes=0");
}

/* ---- counting ---- */

TEST_F(existing_nodes_are_counted_whatever_the_creator_of_the_quota_says)
{
    make_plain("/q", "own");
    make_plain("/q/a", "12345");
    make_plain("/q/a/b", "");
    make_plain("/other", "123456789");
    set_limits("/q", "count=1,bytes=1");
    expect_counts("/q", 3, 8);
    set_limits("/none", "count=1,bytes=1");
    expect_counts("/none", 0, 0);

    reopen();
    make_plain("/q/a/c", "1");
    make_plain("/none", "12");
    expect_counts("/q", 4, 9);
    expect_counts("/none", 1, 2);
}

TEST_F(a_new_count_is_a_change_for_mounts_but_not_for_zookeeper_clients)
{
    make_plain("/q", "");
    set_limits("/q", "count=9,bytes=9");
    struct node_attr before = attr_of(STATS("/q"));

    make_plain("/q/a", "1234567890");
    expect_attr(STATS("/q"), .version == before.version, .mzxid == before.mzxid,
                .mtime_ns == before.mtime_ns);
    expect_attr(STATS("/q"), .data_bytes == strlen("count=2,bytes=10"), .counts,
                .azxid == RESULT.zxid);
    expect_result(.change_count == 2, .changes[1].kind == CHANGE_DATA,
                  .changes[1].ino == before.ino);
    assert_true(tree_change_is_count(&RESULT.changes[1]));
    assert_false(tree_change_is_count(&RESULT.changes[0]));

    assert_ok(write_text(STATS("/q"), "count=1,bytes=1"));
    assert_false(tree_change_is_count(&RESULT.changes[0]));
}

/* Writes the stats node of /q, makes /q with three bytes, and checks the stats node. */
static void expect_counting(const char *before, const char *after)
{
    assert_ok(write_text(STATS("/q"), before));
    make_plain("/q", "123");
    expect_data(STATS("/q"), after);
    assert_ok(remove_node("/q"));
}

TEST_F(a_stats_node_that_holds_no_counts_is_left_alone)
{
    const char *others[] = {"count",
                            "count=",
                            "count=x",
                            "count=1,bytes=1.5",
                            "count=9223372036854775808",
                            "count=--1",
                            repeated(',', 2999)};

    set_limits("/q", "count=9,bytes=9");
    for (size_t i = 0; i < COUNT(others); i++) {
        expect_counting(others[i], others[i]);
    }

    make_plain("/q", "1");
    assert_ok(remove_node(STATS("/q")));
    make_node(STATS("/q"), NODE_SYMLINK, "count=1,bytes=1");
    make_plain("/q/a", "1");
    expect_data(STATS("/q"), "count=1,bytes=1");
}

TEST_F(counting_continues_from_any_numbers)
{
    set_limits("/q", "count=9,bytes=9");
    expect_counting("count=5,bytes=-7", "count=6,bytes=-4");
    expect_counting("", "count=0,bytes=2");
    expect_counting("bytes=1\n", "count=0,bytes=4");
    expect_counting("count=+1,bytes=1=;byteHardLimit=7;other=8", "count=2,bytes=4");
    expect_counting("count=9223372036854775807,bytes=-9223372036854775808",
                    "count=-9223372036854775808,bytes=-9223372036854775805");
}

TEST_F(a_quota_on_the_quota_nodes_counts_them_but_not_its_own_counting)
{
    assert_ok(
        quota_with("/", .set_nodes = true, .nodes_max = 100)); /* It counts the stats nodes too. */
    set_limits("/zookeeper", "count=99,bytes=99");
    set_limits("/q", "count=9,bytes=9");
    make_plain("/q", "12345");
    expect_counts("/q", 1, 5);

    /* The stats node lies below /zookeeper, so it counts its own data. The tree updates the counts in that data, but
     * does not count the length of its own update. */
    assert_ok(write_text(STATS("/zookeeper"), "count=0,bytes=0"));
    expect_counts("/zookeeper", 0, -1);
    assert_ok(write_text(STATS("/zookeeper"), "count=0,bytes=00"));
    reopen();
    assert_err(rename_node("/zookeeper", "/elsewhere"), ERR_CROSS_QUOTA);

    make_plain(STATS("/zookeeper") "/in", "x");
    expect_counts("/zookeeper", 1, 1);
    assert_ok(remove_node(STATS("/zookeeper") "/in"));
    expect_counts("/zookeeper", 0, 0);
}

TEST_AT_LEVEL(counting_needs_its_level, FEATURE_ZOOKEEPER)
{
    start_tree(FEATURE_BASE);
    prepare();
    set_limits("/q", "count=1,bytes=1");
    make_plain("/q", "12345");
    expect_counts("/q", 0, 0);
    raise_level(FEATURE_ZOOKEEPER);
    make_plain("/q/a", "1");
    expect_counts("/q", 1, 1);
}

TEST_F(only_hard_limits_refuse_and_only_if_the_command_enforces_them)
{
    make_plain("/q", "");
    set_limits("/q", "count=1,bytes=-1=;byteHardLimit=5;countHardLimit=-1");
    make_plain("/q/a", "123456");
    assert_int_equal(RESULT.over.limits, 0);
    assert_ok(remove_node("/q/a"));

    tested->enforces_limits = true;
    assert_err(create_node("/q/a", NODE_PLAIN, "123456"), ERR_QUOTA);
    expect_fields(RESULT.over, .is_hard, .is_bytes, .max == 5, .wanted == 6);
    expect_path(RESULT.over.limits, LIMITS("/q"));
    make_plain("/q/a", "12345");
    expect_fields(RESULT.over, .is_hard == false, .wanted == 2);
    assert_ok(write_text("/q/a", "54321"));
    assert_int_equal(RESULT.over.limits, 0);
    assert_err(write_text("/q", "x"), ERR_QUOTA);
    assert_ok(remove_node("/q/a"));
    assert_ok(write_text("/q", "x"));

    assert_ok(write_text(LIMITS("/q"), "no limits"));
    make_plain("/q/a", "1234567890");
    expect_counts("/q", 2, 11);
}

TEST_F(a_failed_transaction_has_counted_nothing)
{
    Wire__Part *create = PART_CREATE("/q", NODE_PLAIN, .data = wire_text("count=1,bytes=1"));

    /* The tree's very first quota is rolled back too. */
    assert_err(apply(TRANSACTION(PART_CREATE(QUOTAS "/q", NODE_PLAIN), PART_CHECK("/none"))),
               ERR_NO_NODE);
    set_limits("/q", "count=9,bytes=9");
    assert_err(apply(TRANSACTION(create, PART_CHECK("/none"))), ERR_NO_NODE);
    expect_counts("/q", 0, 0);
    assert_ok(apply(TRANSACTION(create, PART_CHECK("/"))));
    expect_counts("/q", 1, 15);
}

TEST_F(the_nodes_of_a_session_are_subtracted_when_it_ends)
{
    make_plain("/q", "");
    set_limits("/q", "count=9,bytes=9");
    make_ephemeral("/q/e", NODE_DIR);
    make_plain("/q/e/in", "12345");
    expect_counts("/q", 3, 5);
    assert_ok(close_session(tested->session));
    expect_counts("/q", 1, 0);
}

/* ---- renames ---- */

TEST_F(a_rename_moves_the_counts_of_its_node)
{
    make_plain("/q", "");
    make_plain("/r", "");
    set_limits("/q", "countHardLimit=3,byteHardLimit=9");
    set_limits("/r", "countHardLimit=3,byteHardLimit=9");
    make_plain("/q/a", "12345");
    make_plain("/q/b", "12");
    make_plain("/r/c", "123");
    assert_ok(rename_node("/q/a", "/r/a"));
    expect_counts("/q", 2, 2);
    expect_counts("/r", 3, 8);

    /* A rename within one quota, or over another node, adds no node. */
    tested->enforces_limits = true;
    assert_ok(rename_node("/r/a", "/r/d"));
    assert_err(rename_node("/q/b", "/r/b"), ERR_QUOTA);
    assert_ok(rename_node("/q/b", "/r/c"));
    expect_counts("/q", 1, 0);
    expect_counts("/r", 3, 7);

    make_plain("/q/e", "");
    make_plain("/x", "1234567890");
    assert_err(exchange("/x", "/q/e"), ERR_QUOTA);
    tested->enforces_limits = false;
    assert_ok(exchange("/x", "/q/e"));
    expect_counts("/q", 2, 10);
    assert_ok(rename_node("/r/d", "/y"));
    expect_counts("/r", 2, 2);
}

TEST_F(a_node_with_children_cannot_be_renamed_across_quotas)
{
    make_plain("/q", "");
    make_plain("/q/d", "");
    make_plain("/q/d/f", "");
    make_plain("/p", "");
    make_plain("/p/d", "");
    assert_ok(rename_node("/q/d", "/p/e"));
    assert_ok(rename_node("/p/e", "/q/d"));
    set_limits("/q", "count=9,bytes=9");
    assert_err(rename_node("/q/d", "/p/e"), ERR_CROSS_QUOTA);
    assert_err(exchange("/p/d", "/q/d"), ERR_CROSS_QUOTA);
    assert_err(rename_node("/q", "/r"), ERR_CROSS_QUOTA);

    /* A quota also applies to a path that does not exist yet. */
    set_limits("/late", "count=9,bytes=9");
    assert_err(rename_node("/p", "/late"), ERR_CROSS_QUOTA);
    assert_ok(rename_node("/q/d", "/q/e"));
    assert_ok(rename_node("/p", "/y"));
    assert_ok(remove_node("/q/e/f"));
    assert_ok(rename_node("/q/e", "/late"));
    expect_counts("/q", 1, 0);
    expect_counts("/late", 1, 0);
}

TEST_F(limits_that_are_moved_apply_to_their_new_path)
{
    set_limits("/q", "count=9,bytes=9");
    make_plain(QUOTAS "/r", "");
    assert_ok(rename_node(LIMITS("/q"), LIMITS("/r")));
    assert_ok(rename_node(STATS("/q"), STATS("/r")));
    make_plain("/q", "1");
    make_plain("/r", "12");
    expect_counts("/r", 1, 2);

    assert_ok(rename_node(QUOTAS, "/zookeeper/away"));
    assert_ok(remove_node("/r"));
    expect_data("/zookeeper/away/r/zookeeper_stats", "count=1,bytes=2");
    assert_ok(rename_node("/zookeeper/away", QUOTAS));
    make_plain("/r", "12");
    expect_counts("/r", 2, 4);
}

/* ---- random commands ---- */

static enum err random_command(void)
{
    static const char *const texts[] = {"", "1", "1234567", "12345678901234567890"};
    const char *text = one_of(texts);
    const char *path = random_tree_path("abc", 3);
    const char *to = random_tree_path("abc", 3);
    uint64_t choice = random_below(8);

    if (choice < 4) {
        return choice < 2 ? create_node(path, NODE_DIR, "") : create_node(path, NODE_PLAIN, text);
    }
    if (choice < 6) {
        return choice == 4 ? write_text(path, text) : remove_node(path);
    }
    return choice == 6 ? rename_node(path, to) : exchange(path, to);
}

/* A new stats node counts everything again. The old and new counts must be equal. */
static void expect_same_counts_again(const char *stats)
{
    assert_ok(read_node(stats));
    assert_ok(remove_node(stats));
    make_plain(stats, "");
    expect_data(stats, formatted("%.*s", (int)last_read.data.len, last_read.data.data));
}

TEST_F(the_counts_after_random_commands_equal_a_recount)
{
    random_state = (uint64_t)test_seed(0) + 1;
    set_limits("/a", "countHardLimit=4,byteHardLimit=30");
    make_plain(QUOTAS "/b", "");
    set_limits("/b/a", "count=9,bytes=9");
    set_limits("/b/c", "countHardLimit=2");

    for (size_t i = 0; i < 6000; i++) {
        tested->enforces_limits = one_in(2);
        (void)random_command();
        if (i % 100 == 0) {
            expect_same_counts_again(STATS("/a"));
            expect_same_counts_again(STATS("/b/a"));
            expect_same_counts_again(STATS("/b/c"));
            recount();
        }
    }
}
