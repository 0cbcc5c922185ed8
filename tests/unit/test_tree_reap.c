/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the tree: containers and nodes with a time to live.
 */
#include "common/version.h"
#include "tests/lib/messages.h"
#include "tests/lib/test.h"
#include "tests/lib/tree_fixture.h"

#define NS_PER_MS 1000000

static enum err create_container(struct tree_fixture *fixture, const char *path)
{
    return fixture_create_with(
        fixture, path, CREATE_OP(.kind = WIRE__KIND__KIND_DIR, .mode = 0755, .container = true));
}

static enum err create_ttl(struct tree_fixture *fixture, const char *path, uint64_t ttl_ms)
{
    return fixture_create_with(
        fixture, path, CREATE_OP(.kind = WIRE__KIND__KIND_PLAIN, .mode = 0755, .ttl_ms = ttl_ms));
}

/* Reaps the nodes as the leader does. */
static enum err reap(struct tree_fixture *fixture, uint64_t *inos, size_t count)
{
    return fixture_apply_command(
        fixture, WIRE(Command, command,
                      .op = OP(REAP, reap, WIRE(ReapOp, reap_op, .inos = inos, .n_inos = count))));
}

struct due {
    uint64_t inos[REAP_MAX];
    size_t count;
};

static void note(void *arg, uint64_t ino)
{
    struct due *due = arg;

    assert_true(due->count < REAP_MAX);
    due->inos[due->count++] = ino;
}

static struct due look(struct tree_fixture *fixture)
{
    struct due due = {.count = 0};

    assert_int_equal(tree_due(fixture->tree, 0, REAP_MAX, fixture->now_ns, note, &due), 0);
    return due;
}

/* True if the leader would name this node and no other. */
static bool is_due(struct tree_fixture *fixture, uint64_t ino)
{
    struct due due = look(fixture);

    assert_true(due.count <= 1);
    assert_true(due.count == 0 || due.inos[0] == ino);
    return due.count == 1;
}

FIXTURE(struct tree_fixture, fixture_setup_zookeeper, fixture_teardown);

TEST_F(a_container_is_removed_after_its_last_child)
{
    struct node_attr attr;
    uint64_t ino = 0;

    assert_int_equal(create_container(fixture, "/c"), ERR_OK);
    ino = fixture->result.ino;
    assert_true(fixture->result.attr.container);
    assert_int_equal(fixture->result.attr.owner, 0);
    assert_false(is_due(fixture, ino)); /* the container has had no child yet */
    assert_int_equal(reap(fixture, &ino, 1), ERR_OK);
    assert_int_equal(fixture->result.change_count, 0);
    assert_int_equal(fixture_create(fixture, "/c/a", NODE_FILE, NULL), ERR_OK);
    assert_false(is_due(fixture, ino));
    assert_int_equal(reap(fixture, &ino, 1), ERR_OK);
    assert_int_equal(fixture->result.change_count, 0);
    assert_int_equal(fixture_remove_any(fixture, "/c/a"), ERR_OK);
    fixture_reopen(fixture);
    assert_true(is_due(fixture, ino));
    assert_int_equal(reap(fixture, &ino, 1), ERR_OK);
    assert_int_equal(fixture->result.change_count, 1);
    assert_int_equal(fixture->result.changes[0].kind, CHANGE_REMOVED);
    assert_int_equal(fixture->result.changes[0].ino, ino);
    assert_int_equal(fixture->result.changes[0].parent_attr.children, 0);
    assert_int_equal(fixture_lookup(fixture, "/c", &attr), ERR_NO_NODE);
    assert_false(is_due(fixture, ino));
    assert_int_equal(reap(fixture, &ino, 1), ERR_OK);
    assert_int_equal(fixture->result.change_count, 0);
}

TEST_F(a_node_is_removed_when_its_time_to_live_has_passed)
{
    uint64_t ino = 0;

    assert_int_equal(create_ttl(fixture, "/t", 10), ERR_OK);
    ino = fixture->result.ino;
    assert_int_equal(fixture->result.attr.ttl_ms, 10);
    assert_false(fixture->result.attr.container);
    fixture->now_ns = fixture_attr(fixture, "/t").mtime_ns + 10 * NS_PER_MS;
    assert_false(is_due(fixture, ino));
    assert_int_equal(reap(fixture, &ino, 1), ERR_OK);
    assert_int_equal(fixture->result.change_count, 0);
    assert_true(is_due(fixture, ino));
    assert_int_equal(reap(fixture, &ino, 1), ERR_OK);
    assert_int_equal(fixture->result.change_count, 1);
    assert_int_equal(tree_node_count(fixture->tree), 1);
}

TEST_F(writing_and_children_prolong_the_life_of_a_node)
{
    uint64_t ino = 0;

    assert_int_equal(create_ttl(fixture, "/t", 10), ERR_OK);
    ino = fixture->result.ino;
    fixture->now_ns += 9 * NS_PER_MS;
    assert_int_equal(fixture_write(fixture, "/t", "alive"), ERR_OK);
    fixture->now_ns += 9 * NS_PER_MS;
    assert_false(is_due(fixture, ino));
    assert_int_equal(fixture_create(fixture, "/t/a", NODE_PLAIN, NULL), ERR_OK);
    fixture->now_ns += 9 * NS_PER_MS;
    assert_false(is_due(fixture, ino));
    assert_int_equal(reap(fixture, &ino, 1), ERR_OK);
    assert_int_equal(fixture->result.change_count, 0);
    assert_int_equal(fixture_remove_any(fixture, "/t/a"), ERR_OK);
    assert_true(is_due(fixture, ino));
}

/* The leader may be wrong, or late. */
TEST_F(a_reap_removes_only_the_named_nodes_that_are_due)
{
    uint64_t inos[4] = {ROOT_INO, 4711};

    assert_int_equal(fixture_create(fixture, "/a", NODE_DIR, NULL), ERR_OK);
    inos[2] = fixture->result.ino;
    assert_int_equal(create_ttl(fixture, "/t", 1), ERR_OK);
    inos[3] = fixture->result.ino;
    fixture->now_ns += 2 * NS_PER_MS;
    assert_int_equal(reap(fixture, inos, 4), ERR_OK);
    assert_int_equal(fixture->result.change_count, 1);
    assert_int_equal(fixture->result.changes[0].ino, inos[3]);
}

TEST_F(extreme_times_do_no_harm)
{
    static const int64_t times_ns[] = {INT64_MIN, INT64_MAX};
    uint64_t ino = 0;

    assert_int_equal(create_ttl(fixture, "/t", TTL_MS_MAX), ERR_OK);
    ino = fixture->result.ino;
    for (size_t i = 0; i < 2; i++) {
        Wire__SetattrOp *setattr =
            SETATTR_OP(.set_mtime = true, .of_data = true, .mtime_ns = times_ns[i]);
        assert_int_equal(fixture_setattr(fixture, "/t", setattr), ERR_OK);
        assert_int_equal(is_due(fixture, ino), i == 0);
    }
}

TEST_F(a_search_goes_on_where_it_stopped)
{
    struct due due = {.count = 0};
    uint64_t after = 0;
    size_t parts = 0;
    char path[16];

    for (unsigned i = 0; i < 10; i++) {
        (void)snprintf(path, sizeof(path), "/%u", i);
        assert_int_equal(create_ttl(fixture, path, i % 2 == 0 ? 1 : 1000), ERR_OK);
    }
    fixture->now_ns += 2 * NS_PER_MS;
    do {
        after = tree_due(fixture->tree, after, 3, fixture->now_ns, note, &due);
        parts++;
    } while (after != 0);
    assert_int_equal(parts, 4);
    assert_int_equal(due.count, 5);
    for (size_t i = 1; i < 5; i++) {
        assert_true(due.inos[i] > due.inos[i - 1]);
    }
    assert_int_equal(reap(fixture, due.inos, due.count), ERR_OK);
    assert_int_equal(fixture->result.change_count, 5);
    assert_int_equal(look(fixture).count, 0);
}

TEST_F(a_node_has_at_most_one_reason_to_expire)
{
    Wire__CreateOp *create =
        CREATE_OP(.kind = WIRE__KIND__KIND_DIR, .mode = 0755, .container = true, .ttl_ms = 1);
    assert_int_equal(fixture_create_with(fixture, "/a", create), ERR_MALFORMED);
    create->ttl_ms = 0;
    create->ephemeral = true;
    assert_int_equal(fixture_create_with(fixture, "/a", create), ERR_MALFORMED);
    create->container = false;
    create->ttl_ms = 1;
    assert_int_equal(fixture_create_with(fixture, "/a", create), ERR_MALFORMED);
    create->ephemeral = false;
    create->ttl_ms = TTL_MS_MAX + 1;
    assert_int_equal(fixture_create_with(fixture, "/a", create), ERR_MALFORMED);
    create->ttl_ms = TTL_MS_MAX;
    assert_int_equal(fixture_create_with(fixture, "/a", create), ERR_OK);
    assert_true(fixture_attr(fixture, "/a").ttl_ms == TTL_MS_MAX);
    create->kind = WIRE__KIND__KIND_FILE;
    assert_int_equal(fixture_create_with(fixture, "/b", create), ERR_INVALID);
}

/* Such a container is removed with the directory, or earlier when it is due. */
TEST_F(containers_lie_in_ephemeral_directories_too)
{
    uint64_t ino = 0;

    Wire__CreateOp *create =
        CREATE_OP(.kind = WIRE__KIND__KIND_DIR, .mode = 0755, .ephemeral = true);
    assert_int_equal(fixture_create_with(fixture, "/e", create), ERR_OK);
    assert_int_equal(create_container(fixture, "/e/c"), ERR_OK);
    assert_int_equal(fixture_create(fixture, "/e/c/f", NODE_FILE, NULL), ERR_OK);
    assert_int_equal(fixture_remove_any(fixture, "/e/c/f"), ERR_OK);
    ino = fixture_attr(fixture, "/e/c").ino;
    assert_int_equal(fixture_attr(fixture, "/e/c").within, fixture->session);
    assert_true(is_due(fixture, ino));
    assert_int_equal(reap(fixture, &ino, 1), ERR_OK);
    assert_int_equal(fixture->result.change_count, 1);
    assert_int_equal(create_container(fixture, "/e/c"), ERR_OK);
    assert_int_equal(fixture_close(fixture, fixture->session, 1), ERR_OK);
    assert_int_equal(tree_node_count(fixture->tree), 1);
}

/* No client can write a reap into the log. */
TEST_F(a_reap_in_the_name_of_a_session_is_malformed)
{
    uint64_t inos[REAP_MAX + 1] = {1};

    Wire__Op *op = OP(REAP, reap, WIRE(ReapOp, reap_op, .inos = inos, .n_inos = 1));
    assert_int_equal(fixture_apply(fixture, op), ERR_MALFORMED);
    assert_int_equal(reap(fixture, inos, 0), ERR_MALFORMED);
    assert_int_equal(reap(fixture, inos, REAP_MAX + 1), ERR_MALFORMED);
    assert_int_equal(reap(fixture, inos, REAP_MAX), ERR_OK);
}

TEST_WITH(containers_and_times_to_live_need_their_level, fixture_setup, fixture_teardown)
{
    uint64_t ino = 1;

    assert_int_equal(create_container(fixture, "/c"), ERR_MALFORMED);
    assert_int_equal(create_ttl(fixture, "/t", 1), ERR_MALFORMED);
    assert_int_equal(reap(fixture, &ino, 1), ERR_MALFORMED);
    assert_int_equal(fixture_raise(fixture, FEATURE_ZOOKEEPER), ERR_OK);
    assert_int_equal(create_container(fixture, "/c"), ERR_OK);
}
