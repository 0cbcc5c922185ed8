/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the tree: long names, and the short ones that stand for them.
 */
#include "common/acl.h"
#include "common/limits.h"
#include "common/version.h"
#include "tests/lib/messages.h"
#include "tests/lib/test.h"
#include "tests/lib/tree_fixture.h"

static int setup(void **state)
{
    (void)fixture_setup(state);
    return fixture_raise(*state, FEATURE_POSIX) == ERR_OK ? 0 : -1;
}

FIXTURE(struct tree_fixture, setup, fixture_teardown);

/* "/xxx...xN" with a name of this length, which ends in N. */
static const char *long_path(size_t name_len, char last)
{
    static char paths[2][PATH_BYTES_MAX + 2];
    static size_t turn;
    char *path = paths[turn++ % 2];

    memset(path, 'x', name_len + 1);
    path[0] = '/';
    path[name_len] = last;
    path[name_len + 1] = '\0';
    return path;
}

/* Returns the short name by which a mount with a lower name limit addresses the node. */
static const char *short_path(const char *path)
{
    static char text[SHORT_NAME_BYTES_MAX + 2] = "/";
    const struct node_name name = {.len = strlen(path + 1), .bytes = (const uint8_t *)path + 1};

    size_t len = tree_short_name(name, text + 1);

    assert_int_equal(len, strlen(text + 1));
    return text;
}

TEST(names_fill_a_path_from_their_level_on)
{
    struct tree_fixture *fixture = fixture_new();
    struct node_attr attr;

    fixture_open(fixture, 1);
    assert_int_equal(fixture_raise(fixture, FEATURE_POSIX - 1), ERR_OK);
    assert_int_equal(fixture_create(fixture, long_path(255, 'a'), NODE_FILE, ""), ERR_OK);
    assert_int_equal(fixture_create(fixture, long_path(256, 'a'), NODE_FILE, ""),
                     ERR_NAME_TOO_LONG);
    assert_int_equal(fixture_lookup(fixture, long_path(256, 'a'), &attr), ERR_NAME_TOO_LONG);
    assert_int_equal(fixture_raise(fixture, FEATURE_POSIX), ERR_OK);
    assert_int_equal(fixture_lookup(fixture, long_path(256, 'a'), &attr), ERR_NO_NODE);
    assert_int_equal(fixture_create(fixture, long_path(NAME_BYTES_MAX, 'a'), NODE_FILE, "text"),
                     ERR_OK);
    assert_int_equal(fixture->result.name.len, NAME_BYTES_MAX);
    assert_int_equal(fixture->result.changes[0].name.bytes[NAME_BYTES_MAX - 1], 'a');
    fixture_expect_path(fixture, fixture->result.ino, long_path(NAME_BYTES_MAX, 'a'));
    fixture_reopen(fixture);
    fixture_expect_data(fixture, long_path(NAME_BYTES_MAX, 'a'), "text");
    fixture_recount(fixture);
    fixture_free(fixture);
}

TEST_F(a_sequence_number_counts_as_part_of_the_name)
{
    Wire__CreateOp *op = CREATE_OP(.kind = WIRE__KIND__KIND_PLAIN, .sequential = true);
    assert_int_equal(fixture_create_with(fixture, long_path(NAME_BYTES_MAX - 9, 'a'), op),
                     ERR_NAME_TOO_LONG);
    assert_int_equal(fixture_create_with(fixture, long_path(NAME_BYTES_MAX - 10, 'a'), op), ERR_OK);
    assert_memory_equal(fixture->result.name.bytes + NAME_BYTES_MAX - 11, "a0000000000", 11);
}

TEST_F(all_operations_take_a_short_name)
{
    const char *first = long_path(2000, 'a');
    const char *second = long_path(2000, 'b');
    uint64_t ino = 0;

    assert_int_equal(fixture_create(fixture, first, NODE_FILE, "a"), ERR_OK);
    ino = fixture->result.ino;
    assert_int_equal(fixture_create(fixture, second, NODE_FILE, "b"), ERR_OK);
    assert_int_equal(fixture_attr(fixture, short_path(first)).ino, ino);
    assert_int_equal(fixture_write(fixture, short_path(first), "new"), ERR_OK);
    fixture_expect_data(fixture, first, "new");
    assert_int_equal(fixture_create(fixture, short_path(first), NODE_FILE, ""), ERR_EXISTS);
    assert_int_equal(fixture_link(fixture, short_path(first), "/link"), ERR_OK);
    assert_int_equal(fixture_attr(fixture, "/link").ino, ino);

    assert_int_equal(fixture_rename(fixture, short_path(first), "/plain", FIXTURE_RENAME), ERR_OK);
    assert_int_equal(fixture->result.changes[0].name.len, 2000);
    assert_int_equal(fixture_rename(fixture, "/plain", short_path(second), FIXTURE_RENAME), ERR_OK);
    fixture_expect_data(fixture, second, "new");
    assert_int_equal(fixture_remove(fixture, short_path(second), WIRE__REMOVE_WHAT__REMOVE_ANY),
                     ERR_OK);
    assert_int_equal(fixture->result.changes[0].name.len, 2000);
    assert_int_equal(fixture_remove(fixture, short_path(second), WIRE__REMOVE_WHAT__REMOVE_ANY),
                     ERR_NO_NODE);
}

TEST_F(a_short_name_keeps_characters_whole_and_means_one_node)
{
    char path[1002] = "/";
    const char *shown = NULL;

    for (size_t i = 1; i + 3 <= sizeof(path) - 1; i += 3) {
        memcpy(path + i, "\xe2\x82\xac", 4);
    }
    assert_int_equal(fixture_create(fixture, path, NODE_FILE, "euro"), ERR_OK);
    shown = short_path(path);
    assert_true(strlen(shown + 1) <= SHORT_NAME_BYTES_MAX);
    assert_int_equal((strlen(shown + 1) - 17) % 3, 0);
    fixture_expect_data(fixture, shown, "euro");
    /* The same hash after another prefix is not a short name. */
    char other[SHORT_NAME_BYTES_MAX + 2];
    struct node_attr attr;
    memcpy(other, shown, strlen(shown) + 1);
    other[1] = 'x';
    assert_int_equal(fixture_lookup(fixture, other, &attr), ERR_NO_NODE);
}

TEST_F(clients_of_zookeeper_know_long_names_only)
{
    const char *path = long_path(400, 'a');
    struct buffer ids = {0};
    struct node_attr attr;

    assert_int_equal(fixture_create(fixture, path, NODE_PLAIN, "a"), ERR_OK);
    assert_int_equal(acl_append(&ids, &acl_open), ERR_OK);
    struct tree_address at = {.path = (const uint8_t *)path, .path_len = strlen(path)};
    const struct tree_identity who = {
        .uid = 65534, .gid = 65534, .zookeeper = ids.data, .zookeeper_len = ids.len};
    assert_int_equal(tree_lookup(fixture->tree, &at, &who, &attr, NULL), ERR_OK);
    at.path = (const uint8_t *)short_path(path);
    at.path_len = strlen(short_path(path));
    assert_int_equal(tree_lookup(fixture->tree, &at, &who, &attr, NULL), ERR_NO_NODE);
    buffer_done(&ids);
}

TEST_F(a_node_with_the_short_name_of_another_is_found_at_once)
{
    struct buffer ids = {0};
    struct node_attr attr;
    char below[PATH_BYTES_MAX + 1];

    assert_int_equal(fixture_create(fixture, long_path(400, 'a'), NODE_DIR, ""), ERR_OK);
    const char *shown = short_path(long_path(400, 'a'));
    (void)snprintf(below, sizeof(below), "%s/dir", shown);
    assert_int_equal(fixture_create(fixture, below, NODE_DIR, ""), ERR_OK);
    (void)snprintf(below, sizeof(below), "%s/dir/file", shown);
    assert_int_equal(fixture_create(fixture, below, NODE_FILE, ""), ERR_OK);
    assert_int_equal(fixture_lookup(fixture, below, &attr), ERR_OK);

    assert_int_equal(acl_append(&ids, &acl_open), ERR_OK);
    fixture->identity.trusted = false;
    fixture->identity.zookeeper = (ProtobufCBinaryData){.data = ids.data, .len = ids.len};
    assert_int_equal(fixture_create(fixture, shown, NODE_PLAIN, ""), ERR_OK);
    fixture_become_trusted(fixture);
    assert_int_equal(fixture_lookup(fixture, below, &attr), ERR_NO_NODE);
    buffer_done(&ids);
}
