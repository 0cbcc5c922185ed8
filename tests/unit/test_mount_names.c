/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/names: the cache of names and its invalidation.
 */
#include "fs/mount/nodes/names.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "common/limits.h"
#include "fs/mount/changes.h"
#include "fs/mount/nodes/stale.h"
#include "tests/lib/mount_fixture.h"

static struct mount_fixture fixture;
static struct inode *root;
static struct inode *dir;

static int setup(void **state)
{
    (void)state;
    mount_fixture_open(&fixture);
    root = fixture_held(&fixture, 1, WIRE__KIND__KIND_DIR, 1);
    dir = fixture_held(&fixture, 8, WIRE__KIND__KIND_DIR, 2);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    mount_fixture_close(&fixture);
    return 0;
}

static void learn(struct inode *in, const char *name, uint64_t ino)
{
    names_learn(&fixture.mount, in, name, strlen(name), ino);
}

/* Returns the cached ino of the name, or 0 if it is not cached. */
static uint64_t known(const struct inode *in, const char *name)
{
    uint64_t ino = 0;
    return names_know(&fixture.mount, in, name, strlen(name), &ino) ? ino : 0;
}

static void names_are_known_by_directory(void **state)
{
    (void)state;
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

static void a_change_of_a_name_forgets_only_that_name(void **state)
{
    (void)state;
    learn(root, "a", NAMES_NO_NODE);
    learn(root, "b", 21);
    changes_event(&fixture.mount, WIRE(Event, event, .kind = WIRE__EVENT_KIND__EVENT_CREATED,
                                       .parent = 1, .ino = 30, .name = wire_bytes("a", 1)));
    assert_int_equal(known(root, "a"), 0);
    assert_int_equal(known(root, "b"), 21);
    stale_name(&fixture.mount, root, "b", 1);
    assert_int_equal(known(root, "b"), 0);
}

static void a_directory_that_loses_its_promise_forgets_all_names(void **state)
{
    (void)state;
    Wire__Event *event =
        WIRE(Event, event, .kind = WIRE__EVENT_KIND__EVENT_REVOKED, .ino = dir->ino);
    learn(dir, "a", 20);
    learn(root, "a", 21);
    changes_event(&fixture.mount, event);
    assert_int_equal(known(dir, "a"), 0);
    assert_int_equal(known(root, "a"), 21);
    learn(dir, "b", 22);
    assert_int_equal(known(dir, "a"), 0);
    assert_int_equal(known(dir, "b"), 22);
}

static void the_oldest_names_are_evicted_first(void **state)
{
    (void)state;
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
    names_forget(&fixture.mount, in, name, strlen(name));
}

static void a_new_directory_knows_missing_names_until_an_unknown_one_changes(void **state)
{
    (void)state;
    names_learn_empty(&fixture.mount, dir);
    learn(dir, "own", NAMES_NO_NODE);
    forget(dir, "own");
    assert_int_equal(known(dir, "own"), 0);
    assert_int_equal(known(dir, "other"), NAMES_NO_NODE);
    forget(dir, "foreign");
    assert_int_equal(known(dir, "foreign"), 0);
    assert_int_equal(known(dir, "own"), 0);
    assert_int_equal(known(dir, "other"), 0);
}

static void a_long_name_or_a_lost_promise_ends_the_knowledge_of_missing_names(void **state)
{
    char name[SHORT_NAME_BYTES_MAX + 2] = "";
    (void)state;
    memset(name, 'n', sizeof name - 1);
    names_learn_empty(&fixture.mount, dir);
    learn(dir, name, NAMES_NO_NODE);
    forget(dir, name);
    assert_int_equal(known(dir, "other"), 0);
    names_learn_empty(&fixture.mount, dir);
    names_forget_all(dir);
    learn(dir, "a", 5);
    assert_int_equal(known(dir, "other"), 0);
}

static void an_evicted_name_is_not_taken_for_a_missing_one(void **state)
{
    char name[16];
    (void)state;
    names_learn_empty(&fixture.mount, dir);
    learn(dir, "first", 5);
    for (unsigned i = 0; i < NAMES_KNOWN_MAX; i++) {
        (void)snprintf(name, sizeof name, "%u", i);
        learn(root, name, 100 + i);
    }
    assert_int_equal(known(dir, "first"), 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(names_are_known_by_directory),
        TEST(a_change_of_a_name_forgets_only_that_name),
        TEST(a_directory_that_loses_its_promise_forgets_all_names),
        TEST(the_oldest_names_are_evicted_first),
        TEST(a_new_directory_knows_missing_names_until_an_unknown_one_changes),
        TEST(a_long_name_or_a_lost_promise_ends_the_knowledge_of_missing_names),
        TEST(an_evicted_name_is_not_taken_for_a_missing_one),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
