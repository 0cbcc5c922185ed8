/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/names: the cache of names and its invalidation.
 */
#include "fs/mount/nodes/names.h"

#include "common/limits.h"
#include "fs/mount/changes.h"
#include "fs/mount/nodes/stale.h"
#include "tests/lib/mount_fixture.h"
#include "tests/lib/test.h"

static struct mount_fixture env;
static struct inode *root;
static struct inode *dir;

static int setup(void **state)
{
    (void)state;
    mount_fixture_open(&env);
    root = fixture_held(&env, 1, WIRE__KIND__KIND_DIR, 1);
    dir = fixture_held(&env, 8, WIRE__KIND__KIND_DIR, 2);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    mount_fixture_close(&env);
    return 0;
}

FIXTURE(void, setup, teardown);

static void learn(struct inode *in, const char *name, uint64_t ino)
{
    names_learn(&env.mount, in, name, strlen(name), ino);
}

/* Returns the cached ino of the name, or 0 if it is not cached. */
static uint64_t known(const struct inode *in, const char *name)
{
    uint64_t ino = 0;
    return names_find(&env.mount, in, name, strlen(name), &ino) ? ino : 0;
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
    changes_event(&env.mount, WIRE(Event, event, .kind = WIRE__EVENT_KIND__EVENT_CREATED,
                                   .parent = 1, .ino = 30, .name = wire_bytes("a", 1)));
    assert_int_equal(known(root, "a"), 0);
    assert_int_equal(known(root, "b"), 21);
    stale_name(&env.mount, root, "b", 1);
    assert_int_equal(known(root, "b"), 0);
}

TEST_F(a_directory_that_loses_its_promise_forgets_all_names)
{
    Wire__Event *event =
        WIRE(Event, event, .kind = WIRE__EVENT_KIND__EVENT_REVOKED, .ino = dir->ino);
    learn(dir, "a", 20);
    learn(root, "a", 21);
    changes_event(&env.mount, event);
    assert_int_equal(known(dir, "a"), 0);
    assert_int_equal(known(root, "a"), 21);
    learn(dir, "b", 22);
    assert_int_equal(known(dir, "a"), 0);
    assert_int_equal(known(dir, "b"), 22);
}

TEST_F(the_oldest_names_are_evicted_first)
{
    char name[16];
    for (unsigned i = 0; i <= NAMES_KNOWN_MAX; i++) {
        (void)snprintf(name, sizeof name, "%u", i);
        learn(root, name, 100 + i);
    }
    assert_int_equal(known(root, "0"), 0);
    assert_int_equal(known(root, "1"), 101);
    assert_int_equal(known(root, name), 100 + NAMES_KNOWN_MAX);
}

static void forget(struct inode *in, const char *name)
{
    names_forget(&env.mount, in, name, strlen(name));
}

TEST_F(a_new_directory_knows_missing_names_until_an_unknown_one_changes)
{
    names_learn_empty(&env.mount, dir);
    learn(dir, "own", NAMES_NO_NODE);
    forget(dir, "own");
    assert_int_equal(known(dir, "own"), 0);
    assert_int_equal(known(dir, "other"), NAMES_NO_NODE);
    forget(dir, "foreign");
    assert_int_equal(known(dir, "foreign"), 0);
    assert_int_equal(known(dir, "own"), 0);
    assert_int_equal(known(dir, "other"), 0);
}

TEST_F(a_long_name_or_a_lost_promise_ends_the_knowledge_of_missing_names)
{
    char name[SHORT_NAME_BYTES_MAX + 2] = "";
    memset(name, 'n', sizeof name - 1);
    names_learn_empty(&env.mount, dir);
    learn(dir, name, NAMES_NO_NODE);
    forget(dir, name);
    assert_int_equal(known(dir, "other"), 0);
    names_learn_empty(&env.mount, dir);
    names_forget_all(dir);
    learn(dir, "a", 5);
    assert_int_equal(known(dir, "other"), 0);
}

TEST_F(an_evicted_name_is_not_taken_for_a_missing_one)
{
    char name[16];
    names_learn_empty(&env.mount, dir);
    learn(dir, "first", 5);
    for (unsigned i = 0; i < NAMES_KNOWN_MAX; i++) {
        (void)snprintf(name, sizeof name, "%u", i);
        learn(root, name, 100 + i);
    }
    assert_int_equal(known(dir, "first"), 0);
}
