/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/nodes/names: the cache of names and its invalidation.
 */
#include "fs/mount/nodes/names.h"

#include "fs/mount/changes/changes.h"
#include "fs/mount/nodes/stale.h"
#include "tests/lib/mount_fixture.h"

FIXTURE(void, mount_setup_tree, mount_teardown);

static void learn(struct inode *in, const char *name, uint64_t ino)
{
    names_learn(mount, in, name, strlen(name), ino);
}

/* Returns the cached ino of the name, or 0 if it is not cached. */
static uint64_t known(const struct inode *in, const char *name)
{
    uint64_t ino = 0;
    return names_find(mount, in, name, strlen(name), &ino) ? ino : 0;
}

/* Fills the cache with the names "0", "1"... in the root, whose inos begin at 100. */
static void learn_many(unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "%u", i);
        learn(root, name, 100 + i);
    }
}

TEST_F(names_are_known_by_directory)
{
    assert_int_equal(known(root, "a"), 0);
    learn(root, "a", 20);
    learn(dir, "a", NAMES_NO_NODE);
    learn(dir, "ab", 21);
    assert_int_equal(known(root, "a"), 20);
    assert_true(known(dir, "a") == NAMES_NO_NODE);
    assert_int_equal(known(dir, "ab"), 21);
    assert_int_equal(known(root, "ab"), 0);
    learn(root, "a", 22);
    assert_int_equal(known(root, "a"), 22);
}

TEST_F(a_change_of_a_name_forgets_only_that_name)
{
    learn(root, "a", NAMES_NO_NODE);
    learn(root, "b", 21);
    changes_event(mount, EVENT(CREATED, .parent = 1, .ino = 30, .name = wire_text("a")));
    assert_int_equal(known(root, "a"), 0);
    assert_int_equal(known(root, "b"), 21);
    names_forget(mount, root, "b", 1);
    assert_int_equal(known(root, "b"), 0);
}

TEST_F(a_directory_that_loses_its_promise_forgets_all_names)
{
    learn(dir, "a", 20);
    learn(root, "a", 21);
    changes_event(mount, EVENT(REVOKED, .ino = DIR_INO));
    assert_int_equal(known(dir, "a"), 0);
    assert_int_equal(known(root, "a"), 21);
    learn(dir, "b", 22);
    assert_int_equal(known(dir, "a"), 0);
    assert_int_equal(known(dir, "b"), 22);
}

TEST_F(the_oldest_names_are_evicted_first_unless_their_nodes_are_cached)
{
    learn(root, "cached", root->ino);
    learn_many(NAMES_KNOWN_MAX + HASH_COUNT(mount->inodes));
    assert_int_equal(known(root, "0"), 0);
    assert_int_equal(known(root, "1"), 101);
    assert_int_equal(known(root, "cached"), root->ino);
}

static void forget(struct inode *in, const char *name)
{
    names_forget(mount, in, name, strlen(name));
}

TEST_F(a_new_directory_knows_missing_names_until_other_hosts_have_added_many)
{
    names_learn_empty(mount, dir);
    learn(dir, "own", NAMES_NO_NODE);
    forget(dir, "own");
    assert_int_equal(known(dir, "own"), 0);
    assert_int_equal(known(dir, "other"), NAMES_NO_NODE);
    forget(dir, "foreign");
    assert_int_equal(known(dir, "foreign"), 0);
    assert_int_equal(known(dir, "other"), NAMES_NO_NODE);
    for (unsigned i = 0; i < 256; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "%u", i);
        forget(dir, name);
        assert_int_equal(known(dir, name), 0);
    }
    assert_int_equal(known(dir, "other"), 0);
}

TEST_F(a_long_name_or_a_lost_promise_ends_the_knowledge_of_missing_names)
{
    char name[SHORT_NAME_BYTES_MAX + 2] = "";
    memset(name, 'n', sizeof name - 1);
    names_learn_empty(mount, dir);
    learn(dir, name, NAMES_NO_NODE);
    forget(dir, name);
    assert_int_equal(known(dir, "other"), 0);
    names_learn_empty(mount, dir);
    names_forget_all(dir);
    learn(dir, "a", 5);
    assert_int_equal(known(dir, "other"), 0);
}

TEST_F(an_evicted_name_is_not_taken_for_a_missing_one)
{
    names_learn_empty(mount, dir);
    learn(dir, "first", 5);
    learn_many(NAMES_KNOWN_MAX + HASH_COUNT(mount->inodes));
    assert_int_equal(known(dir, "first"), 0);
}
