/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the tree: ZooKeeper's quotas. tests/clients/differential.bats compares them with ZooKeeper's own. This
 * file has the cases that ZooKeeper lacks or does not survive. The random run begins with the seed that is given as
 * an argument.
 */
#include "common/parse.h"
#include "common/version.h"
#include "tests/lib/messages.h"
#include "tests/lib/test.h"
#include "tests/lib/tree_fixture.h"

#define RANDOM_STEPS 6000u

static uint64_t first_seed = 1;

static enum err create(struct tree_fixture *fixture, const char *path, const char *data)
{
    return fixture_create(fixture, path, NODE_PLAIN, data);
}

static void make(struct tree_fixture *fixture, const char *path, const char *data)
{
    assert_int_equal(create(fixture, path, data), ERR_OK);
}

static int setup(void **state)
{
    if (fixture_setup(state) != 0 || fixture_raise(*state, FEATURE_ZOOKEEPER) != ERR_OK) {
        return -1;
    }
    make(*state, "/zookeeper", "");
    make(*state, "/zookeeper/quota", "");
    return 0;
}

FIXTURE(struct tree_fixture, setup, fixture_teardown);

static const char *in_quota(const char *path, const char *name)
{
    static char text[256];

    (void)snprintf(text, sizeof(text), "/zookeeper/quota%s%s%s", path, name[0] != '\0' ? "/" : "",
                   name);
    return text;
}

/* Sets a quota as zkCli.sh does. The path has one name, or lies below another quota. */
static void set_limits(struct tree_fixture *fixture, const char *path, const char *limits)
{
    make(fixture, in_quota(path, ""), "");
    make(fixture, in_quota(path, "zookeeper_limits"), limits);
    make(fixture, in_quota(path, "zookeeper_stats"), "count=0,bytes=0");
}

static void expect(struct tree_fixture *fixture, const char *path, int count, int bytes)
{
    char text[64];

    (void)snprintf(text, sizeof(text), "count=%d,bytes=%d", count, bytes);
    fixture_expect_data(fixture, in_quota(path, "zookeeper_stats"), text);
}

/* ---- counting ---- */

TEST_F(existing_nodes_are_counted_whatever_the_creator_of_the_quota_says)
{
    make(fixture, "/q", "own");
    make(fixture, "/q/a", "12345");
    make(fixture, "/q/a/b", "");
    make(fixture, "/other", "123456789");
    set_limits(fixture, "/q", "count=1,bytes=1");
    expect(fixture, "/q", 3, 8);
    set_limits(fixture, "/none", "count=1,bytes=1");
    expect(fixture, "/none", 0, 0);
    fixture_reopen(fixture);
    make(fixture, "/q/a/c", "1");
    make(fixture, "/none", "12");
    expect(fixture, "/q", 4, 9);
    expect(fixture, "/none", 1, 2);
}

TEST_F(counting_is_no_change_that_zookeeper_shows)
{
    struct node_attr before;
    struct node_attr after;
    const struct tree_change *change = NULL;

    make(fixture, "/q", "");
    set_limits(fixture, "/q", "count=9,bytes=9");
    before = fixture_attr(fixture, "/zookeeper/quota/q/zookeeper_stats");
    make(fixture, "/q/a", "1234567890");
    after = fixture_attr(fixture, "/zookeeper/quota/q/zookeeper_stats");
    assert_int_equal(after.version, before.version);
    assert_int_equal(after.mzxid, before.mzxid);
    assert_int_equal(after.mtime_ns, before.mtime_ns);
    assert_int_equal(after.data_bytes, strlen("count=2,bytes=10"));
    /* Mounts do see the change of the counts. */
    assert_true(after.counts);
    assert_int_equal(after.azxid, fixture->result.zxid);
    assert_int_equal(fixture->result.change_count, 2);
    change = &fixture->result.changes[1];
    assert_int_equal(change->kind, CHANGE_DATA);
    assert_int_equal(change->ino, after.ino);
    assert_true(tree_change_is_count(change));
    assert_false(tree_change_is_count(&fixture->result.changes[0]));
    assert_int_equal(
        fixture_write(fixture, "/zookeeper/quota/q/zookeeper_stats", "count=1,bytes=1"), ERR_OK);
    assert_false(tree_change_is_count(&fixture->result.changes[0]));
}

TEST_F(a_node_that_is_no_count_is_left_alone)
{
    static const char *const others[] = {
        "count", "count=", "count=x", "count=1,bytes=1.5", "count=9223372036854775808", "count=--1",
    };
    char large[3000];

    set_limits(fixture, "/q", "count=9,bytes=9");
    for (size_t i = 0; i < sizeof(others) / sizeof(others[0]); i++) {
        assert_int_equal(fixture_write(fixture, in_quota("/q", "zookeeper_stats"), others[i]),
                         ERR_OK);
        make(fixture, "/q", "1");
        fixture_expect_data(fixture, in_quota("/q", "zookeeper_stats"), others[i]);
        assert_int_equal(fixture_remove_any(fixture, "/q"), ERR_OK);
    }
    memset(large, ',', sizeof(large));
    large[sizeof(large) - 1] = '\0';
    assert_int_equal(fixture_write(fixture, in_quota("/q", "zookeeper_stats"), large), ERR_OK);
    make(fixture, "/q", "1");
    fixture_expect_data(fixture, in_quota("/q", "zookeeper_stats"), large);
    assert_int_equal(fixture_remove_any(fixture, in_quota("/q", "zookeeper_stats")), ERR_OK);
    assert_int_equal(
        fixture_create(fixture, in_quota("/q", "zookeeper_stats"), NODE_SYMLINK, "count=1,bytes=1"),
        ERR_OK);
    make(fixture, "/q/a", "1");
    fixture_expect_data(fixture, in_quota("/q", "zookeeper_stats"), "count=1,bytes=1");
}

TEST_F(counting_continues_from_any_numbers)
{
    static const struct {
        const char *set;
        const char *then;
    } cases[] = {
        {"count=5,bytes=-7", "count=6,bytes=-4"},
        {"", "count=0,bytes=2"},
        {"bytes=1\n", "count=0,bytes=4"},
        {"count=+1,bytes=1=;byteHardLimit=7;other=8", "count=2,bytes=4"},
        {"count=9223372036854775807,bytes=-9223372036854775808",
         "count=-9223372036854775808,bytes=-9223372036854775805"},
    };

    set_limits(fixture, "/q", "count=9,bytes=9");
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        assert_int_equal(fixture_write(fixture, in_quota("/q", "zookeeper_stats"), cases[i].set),
                         ERR_OK);
        make(fixture, "/q", "123");
        fixture_expect_data(fixture, in_quota("/q", "zookeeper_stats"), cases[i].then);
        assert_int_equal(fixture_remove_any(fixture, "/q"), ERR_OK);
    }
}

TEST_F(a_quota_of_the_quotas_counts_them_but_not_its_own_counting)
{
    Wire__QuotaOp *own = QUOTA_OP(.set_nodes = true, .nodes_max = 100);
    /* this quota also counts ZooKeeper's stats nodes */
    assert_int_equal(fixture_quota(fixture, "/", own), ERR_OK);
    set_limits(fixture, "/zookeeper", "count=99,bytes=99");
    set_limits(fixture, "/q", "count=9,bytes=9");
    make(fixture, "/q", "12345");
    expect(fixture, "/q", 1, 5);
    /* The stats node counts its own length as written; a second write does not change that length. */
    assert_int_equal(
        fixture_write(fixture, in_quota("/zookeeper", "zookeeper_stats"), "count=0,bytes=0"),
        ERR_OK);
    expect(fixture, "/zookeeper", 0, -1);
    assert_int_equal(
        fixture_write(fixture, in_quota("/zookeeper", "zookeeper_stats"), "count=0,bytes=00"),
        ERR_OK);
    fixture_reopen(fixture);
    assert_int_equal(fixture_rename(fixture, "/zookeeper", "/elsewhere", FIXTURE_RENAME),
                     ERR_CROSS_QUOTA);
    /* A node below the stats node is counted too. */
    make(fixture, "/zookeeper/quota/zookeeper/zookeeper_stats/in", "x");
    expect(fixture, "/zookeeper", 1, 1);
    assert_int_equal(fixture_remove_any(fixture, "/zookeeper/quota/zookeeper/zookeeper_stats/in"),
                     ERR_OK);
    expect(fixture, "/zookeeper", 0, 0);
}

TEST(without_the_level_nothing_counts)
{
    struct tree_fixture *fixture = fixture_new();

    fixture_open(fixture, 1);
    fixture_become_trusted(fixture);
    make(fixture, "/zookeeper", "");
    make(fixture, "/zookeeper/quota", "");
    set_limits(fixture, "/q", "count=1,bytes=1");
    make(fixture, "/q", "12345");
    expect(fixture, "/q", 0, 0);
    assert_int_equal(fixture_raise(fixture, FEATURE_ZOOKEEPER), ERR_OK);
    make(fixture, "/q/a", "1");
    expect(fixture, "/q", 1, 1);
    fixture_recount(fixture);
    fixture_free(fixture);
}

/* ---- limits ---- */

TEST_F(only_hard_limits_refuse_and_only_if_the_command_says_so)
{
    make(fixture, "/q", "");
    set_limits(fixture, "/q", "count=1,bytes=-1=;byteHardLimit=5;countHardLimit=-1");
    make(fixture, "/q/a", "123456");
    assert_int_equal(fixture->result.over.limits, 0);
    assert_int_equal(fixture_remove_any(fixture, "/q/a"), ERR_OK);
    fixture->enforces_limits = true;
    assert_int_equal(create(fixture, "/q/a", "123456"), ERR_QUOTA);
    assert_true(fixture->result.over.is_hard && fixture->result.over.is_bytes);
    assert_int_equal(fixture->result.over.max, 5);
    assert_int_equal(fixture->result.over.wanted, 6);
    fixture_expect_path(fixture, fixture->result.over.limits,
                        "/zookeeper/quota/q/zookeeper_limits");
    make(fixture, "/q/a", "12345");
    assert_false(fixture->result.over.is_hard);
    assert_int_equal(fixture->result.over.wanted, 2);
    assert_int_equal(fixture_write(fixture, "/q/a", "54321"), ERR_OK);
    assert_int_equal(fixture->result.over.limits, 0);
    assert_int_equal(fixture_write(fixture, "/q", "x"), ERR_QUOTA);
    assert_int_equal(fixture_remove_any(fixture, "/q/a"), ERR_OK);
    assert_int_equal(fixture_write(fixture, "/q", "x"), ERR_OK);
    assert_int_equal(fixture_write(fixture, in_quota("/q", "zookeeper_limits"), "no limits"),
                     ERR_OK);
    make(fixture, "/q/a", "1234567890");
    expect(fixture, "/q", 2, 11);
}

/* ---- renames ---- */

TEST_F(a_rename_takes_its_count_along)
{
    make(fixture, "/q", "");
    make(fixture, "/r", "");
    set_limits(fixture, "/q", "countHardLimit=3,byteHardLimit=9");
    set_limits(fixture, "/r", "countHardLimit=3,byteHardLimit=9");
    make(fixture, "/q/a", "12345");
    make(fixture, "/q/b", "12");
    make(fixture, "/r/c", "123");
    assert_int_equal(fixture_rename(fixture, "/q/a", "/r/a", FIXTURE_RENAME), ERR_OK);
    expect(fixture, "/q", 2, 2);
    expect(fixture, "/r", 3, 8);
    /* A rename within one quota, or over another node, adds no node. */
    fixture->enforces_limits = true;
    assert_int_equal(fixture_rename(fixture, "/r/a", "/r/d", FIXTURE_RENAME), ERR_OK);
    assert_int_equal(fixture_rename(fixture, "/q/b", "/r/b", FIXTURE_RENAME), ERR_QUOTA);
    assert_int_equal(fixture_rename(fixture, "/q/b", "/r/c", FIXTURE_RENAME), ERR_OK);
    expect(fixture, "/q", 1, 0);
    expect(fixture, "/r", 3, 7);
    make(fixture, "/q/e", "");
    make(fixture, "/x", "1234567890");
    assert_int_equal(fixture_rename(fixture, "/x", "/q/e", FIXTURE_EXCHANGE), ERR_QUOTA);
    fixture->enforces_limits = false;
    assert_int_equal(fixture_rename(fixture, "/x", "/q/e", FIXTURE_EXCHANGE), ERR_OK);
    expect(fixture, "/q", 2, 10);
    assert_int_equal(fixture_rename(fixture, "/r/d", "/y", FIXTURE_RENAME), ERR_OK);
    expect(fixture, "/r", 2, 2);
}

TEST_F(a_node_with_children_cannot_be_renamed_across_quotas)
{
    make(fixture, "/q", "");
    make(fixture, "/q/d", "");
    make(fixture, "/q/d/f", "");
    make(fixture, "/p", "");
    make(fixture, "/p/d", "");
    assert_int_equal(fixture_rename(fixture, "/q/d", "/p/e", FIXTURE_RENAME), ERR_OK);
    assert_int_equal(fixture_rename(fixture, "/p/e", "/q/d", FIXTURE_RENAME), ERR_OK);
    set_limits(fixture, "/q", "count=9,bytes=9");
    assert_int_equal(fixture_rename(fixture, "/q/d", "/p/e", FIXTURE_RENAME), ERR_CROSS_QUOTA);
    assert_int_equal(fixture_rename(fixture, "/p/d", "/q/d", FIXTURE_EXCHANGE), ERR_CROSS_QUOTA);
    assert_int_equal(fixture_rename(fixture, "/q", "/r", FIXTURE_RENAME), ERR_CROSS_QUOTA);
    assert_int_equal(fixture_remove_any(fixture, "/p/d"), ERR_OK);
    make(fixture, "/z", "");
    make(fixture, "/z/d", "");
    make(fixture, "/late", "");
    assert_int_equal(fixture_remove_any(fixture, "/late"), ERR_OK);
    set_limits(fixture, "/late", "count=9,bytes=9");
    assert_int_equal(fixture_rename(fixture, "/z", "/late", FIXTURE_RENAME), ERR_CROSS_QUOTA);
    assert_int_equal(fixture_rename(fixture, "/q/d", "/q/e", FIXTURE_RENAME), ERR_OK);
    assert_int_equal(fixture_rename(fixture, "/z", "/y", FIXTURE_RENAME), ERR_OK);
    assert_int_equal(fixture_remove_any(fixture, "/q/e/f"), ERR_OK);
    assert_int_equal(fixture_rename(fixture, "/q/e", "/late", FIXTURE_RENAME), ERR_OK);
    expect(fixture, "/q", 1, 0);
    expect(fixture, "/late", 1, 0);
}

TEST_F(limits_that_are_moved_bind_where_they_are)
{
    set_limits(fixture, "/q", "count=9,bytes=9");
    make(fixture, "/zookeeper/quota/r", "");
    assert_int_equal(fixture_rename(fixture, "/zookeeper/quota/q/zookeeper_limits",
                                    "/zookeeper/quota/r/zookeeper_limits", FIXTURE_RENAME),
                     ERR_OK);
    assert_int_equal(fixture_rename(fixture, "/zookeeper/quota/q/zookeeper_stats",
                                    "/zookeeper/quota/r/zookeeper_stats", FIXTURE_RENAME),
                     ERR_OK);
    make(fixture, "/q", "1");
    make(fixture, "/r", "12");
    expect(fixture, "/r", 1, 2);
    assert_int_equal(fixture_rename(fixture, "/zookeeper/quota", "/zookeeper/away", FIXTURE_RENAME),
                     ERR_OK);
    assert_int_equal(fixture_remove_any(fixture, "/r"), ERR_OK);
    fixture_expect_data(fixture, "/zookeeper/away/r/zookeeper_stats", "count=1,bytes=2");
    assert_int_equal(fixture_rename(fixture, "/zookeeper/away", "/zookeeper/quota", FIXTURE_RENAME),
                     ERR_OK);
    make(fixture, "/r", "12");
    expect(fixture, "/r", 2, 4);
}

/* ---- transactions, sessions, anything ---- */

/* Applies a transaction of two parts, one of which fails if `fails`. */
static enum err create_two(struct tree_fixture *fixture, const char *path, bool fails)
{
    Wire__Address at[2] = {WIRE__ADDRESS__INIT, WIRE__ADDRESS__INIT};
    Wire__Part parts[2] = {WIRE__PART__INIT, WIRE__PART__INIT};
    Wire__Part *pointers[2] = {&parts[0], &parts[1]};

    at[0].path = wire_bytes(path, strlen(path));
    at[1].path = wire_bytes(fails ? "/nobody" : "/", fails ? 7 : 1);
    Wire__CreateOp *create_op = CREATE_OP(.at = &at[0], .kind = WIRE__KIND__KIND_PLAIN,
                                          .mode = 0644, .data = wire_bytes("count=1,bytes=1", 15));
    Wire__CheckOp *check = WIRE(CheckOp, check_op, .at = &at[1]);
    parts[0].body_case = WIRE__PART__BODY_CREATE;
    parts[0].create = create_op;
    parts[1].body_case = WIRE__PART__BODY_CHECK;
    parts[1].check = check;
    return fixture_apply(fixture, REQUEST_MULTI(pointers, 2)->op);
}

TEST_F(a_transaction_that_fails_has_counted_nothing)
{
    /* The tree's very first quota is rolled back too. */
    assert_int_equal(create_two(fixture, "/zookeeper/quota/q", /* fails */ true), ERR_NO_NODE);
    set_limits(fixture, "/q", "count=9,bytes=9");
    assert_int_equal(create_two(fixture, "/q", /* fails */ true), ERR_NO_NODE);
    expect(fixture, "/q", 0, 0);
    assert_int_equal(create_two(fixture, "/q", /* fails */ false), ERR_OK);
    expect(fixture, "/q", 1, 15);
}

TEST_F(the_nodes_of_a_session_are_subtracted_when_it_ends)
{
    uint64_t first = fixture->session;

    make(fixture, "/q", "");
    set_limits(fixture, "/q", "count=9,bytes=9");
    Wire__CreateOp *op = CREATE_OP(.kind = WIRE__KIND__KIND_DIR, .mode = 0755, .ephemeral = true);
    assert_int_equal(fixture_create_with(fixture, "/q/e", op), ERR_OK);
    make(fixture, "/q/e/in", "12345");
    expect(fixture, "/q", 3, 5);
    fixture_open(fixture, 9);
    assert_int_equal(fixture_close(fixture, first, 1), ERR_OK);
    expect(fixture, "/q", 1, 0);
}

/* Names of one letter, at most three on a path. */
static void random_path(uint64_t *random, char *out)
{
    size_t depth = 1 + fixture_random(random) % 3;

    for (size_t i = 0; i < depth; i++) {
        out[2 * i] = '/';
        out[2 * i + 1] = "abc"[fixture_random(random) % 3];
    }
    out[2 * depth] = '\0';
}

static void random_step(struct tree_fixture *fixture, uint64_t *random)
{
    static const char *const texts[] = {"", "1", "1234567", "12345678901234567890"};
    const char *text = texts[fixture_random(random) % 4];
    char path[8];
    char to[8];

    random_path(random, path);
    random_path(random, to);
    switch (fixture_random(random) % 8) {
    case 0:
    case 1:
        (void)fixture_create(fixture, path, NODE_DIR, "");
        break;
    case 2:
    case 3:
        (void)create(fixture, path, text);
        break;
    case 4:
        (void)fixture_write(fixture, path, text);
        break;
    case 5:
        (void)fixture_remove_any(fixture, path);
        break;
    case 6:
        (void)fixture_rename(fixture, path, to, FIXTURE_RENAME);
        break;
    default:
        (void)fixture_rename(fixture, path, to, FIXTURE_EXCHANGE);
        break;
    }
}

/* Recreates the path's stats node, which recounts everything. The old and new counts must be equal. */
static void expect_recounted(struct tree_fixture *fixture, const char *path)
{
    struct tree_address at = {.path = (const uint8_t *)in_quota(path, "zookeeper_stats")};
    struct tree_identity trusted = {.trusted = true};
    struct node_attr attr;
    struct buffer counted = {0};
    struct buffer recounted = {0};

    at.path_len = strlen((const char *)at.path);
    assert_int_equal(tree_read(fixture->tree, &at, &trusted, 0, 64, &attr, &counted), ERR_OK);
    assert_int_equal(fixture_remove_any(fixture, in_quota(path, "zookeeper_stats")), ERR_OK);
    make(fixture, in_quota(path, "zookeeper_stats"), "");
    assert_int_equal(tree_read(fixture->tree, &at, &trusted, 0, 64, &attr, &recounted), ERR_OK);
    assert_int_equal(counted.len, recounted.len);
    assert_memory_equal(counted.data, recounted.data, counted.len);
    buffer_done(&counted);
    buffer_done(&recounted);
}

TEST_F(counts_are_those_of_a_recount_whatever_happens)
{
    uint64_t random = first_seed;

    print_message("seed %llu\n", (unsigned long long)first_seed);
    set_limits(fixture, "/a", "countHardLimit=4,byteHardLimit=30");
    make(fixture, "/zookeeper/quota/b", "");
    set_limits(fixture, "/b/a", "count=9,bytes=9");
    set_limits(fixture, "/b/c", "countHardLimit=2");
    for (size_t i = 0; i < RANDOM_STEPS; i++) {
        fixture->enforces_limits = fixture_random(&random) % 2 == 0;
        random_step(fixture, &random);
        if (i % 100 == 0) {
            expect_recounted(fixture, "/a");
            expect_recounted(fixture, "/b/a");
            expect_recounted(fixture, "/b/c");
            fixture_recount(fixture);
        }
    }
}

int main(int argc, char **argv)
{
    if (argc > 1 && parse_u64(argv[1], 1, UINT64_MAX, &first_seed) != ERR_OK) {
        return 2;
    }
    return test_run_all(NULL, NULL);
}
