/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the tree: busy directories, for which it remembers that names are absent.
 */
#include "common/version.h"
#include "tests/lib/messages.h"
#include "tests/lib/test.h"
#include "tests/lib/tree_fixture.h"

#define DIRS  1026u /* the last two share their slots with the first two */
#define NAMES 300u
#define STEPS 20000u

static const size_t busy[] = {0, 1, DIRS - 2, DIRS - 1};

struct name {
    char path[32];
    bool *is_there;
};

static struct name some_name(bool there[DIRS][NAMES], uint64_t *seed)
{
    size_t dir = busy[fixture_random(seed) % (sizeof(busy) / sizeof(busy[0]))];
    size_t i = fixture_random(seed) % NAMES;
    struct name name = {.is_there = &there[dir][i]};

    assert_true(snprintf(name.path, sizeof(name.path), "/d%zu/%zu", dir, i) > 0);
    return name;
}

static void step(struct tree_fixture *fixture, bool there[DIRS][NAMES], uint64_t *seed)
{
    struct name name = some_name(there, seed);
    struct name other = some_name(there, seed);
    struct node_attr attr;
    unsigned what = (unsigned)(fixture_random(seed) % 8);

    if (what == 0) {
        assert_int_equal(fixture_create(fixture, name.path, NODE_FILE, "x"),
                         *name.is_there ? ERR_EXISTS : ERR_OK);
        *name.is_there = true;
    } else if (what == 1) {
        assert_int_equal(fixture_remove(fixture, name.path, WIRE__REMOVE_WHAT__REMOVE_ANY),
                         *name.is_there ? ERR_OK : ERR_NO_NODE);
        *name.is_there = false;
    } else if (what == 2 && *name.is_there && !*other.is_there) {
        assert_int_equal(fixture_rename(fixture, name.path, other.path, FIXTURE_RENAME), ERR_OK);
        *name.is_there = false;
        *other.is_there = true;
    } else if (what == 3 && *name.is_there && !*other.is_there) {
        assert_int_equal(fixture_link(fixture, name.path, other.path), ERR_OK);
        *other.is_there = true;
    } else {
        assert_int_equal(fixture_lookup(fixture, name.path, &attr),
                         *name.is_there ? ERR_OK : ERR_NO_NODE);
    }
}

FIXTURE(struct tree_fixture, fixture_setup, fixture_teardown);

TEST_F(a_busy_directory_finds_exactly_its_own_names)
{
    static bool there[DIRS][NAMES];
    uint64_t seed = 20261222;
    char path[32];

    assert_int_equal(fixture_raise(fixture, FEATURE_LEVEL_MAX), ERR_OK);
    for (size_t i = 0; i < DIRS; i++) {
        assert_true(snprintf(path, sizeof(path), "/d%zu", i) > 0);
        assert_int_equal(fixture_create(fixture, path, NODE_DIR, NULL), ERR_OK);
    }
    for (size_t i = 0; i < STEPS; i++) {
        if (i % (STEPS / 8) == 0) {
            fixture_reopen(fixture); /* the tree must learn each directory's names again */
        }
        step(fixture, there, &seed);
    }
}

/* Removes some names, makes others, and fails. */
static void fail_transaction(struct tree_fixture *fixture)
{
    static struct {
        char path[32];
        Wire__Part part;
        Wire__Address at;
        Wire__CreateOp create;
        Wire__RemoveOp remove;
    } parts[NAMES + 1];
    Wire__Part *pointers[NAMES + 1];

    for (size_t i = 0; i <= NAMES; i++) {
        bool is_removal = i < NAMES / 2;
        /* The last part creates a name that already exists. */
        size_t name = i < NAMES ? i : NAMES - 1;
        assert_true(snprintf(parts[i].path, sizeof(parts[i].path), "/d/%s%zu",
                             is_removal || i == NAMES ? "" : "new", name) > 0);
        wire__part__init(&parts[i].part);
        wire__address__init(&parts[i].at);
        parts[i].at.path = wire_bytes(parts[i].path, strlen(parts[i].path));
        wire__create_op__init(&parts[i].create);
        parts[i].create.at = &parts[i].at;
        parts[i].create.kind = WIRE__KIND__KIND_FILE;
        wire__remove_op__init(&parts[i].remove);
        parts[i].remove.at = &parts[i].at;
        parts[i].part.body_case = is_removal ? WIRE__PART__BODY_REMOVE : WIRE__PART__BODY_CREATE;
        if (is_removal) {
            parts[i].part.remove = &parts[i].remove;
        } else {
            parts[i].part.create = &parts[i].create;
        }
        pointers[i] = &parts[i].part;
    }
    assert_int_equal(fixture_apply(fixture, REQUEST_MULTI(pointers, NAMES + 1)->op), ERR_EXISTS);
}

TEST_F(names_that_a_failed_transaction_had_removed_are_found)
{
    struct node_attr attr;
    char path[32];

    assert_int_equal(fixture_raise(fixture, FEATURE_LEVEL_MAX), ERR_OK);
    assert_int_equal(fixture_create(fixture, "/d", NODE_DIR, NULL), ERR_OK);
    for (size_t i = 0; i < NAMES; i++) {
        assert_true(snprintf(path, sizeof(path), "/d/%zu", i) > 0);
        assert_int_equal(fixture_create(fixture, path, NODE_FILE, NULL), ERR_OK);
    }
    fixture_reopen(fixture); /* the tree forgets all names */
    fail_transaction(fixture);
    for (size_t i = 0; i < NAMES; i++) {
        assert_true(snprintf(path, sizeof(path), "/d/%zu", i) > 0);
        assert_int_equal(fixture_lookup(fixture, path, &attr), ERR_OK);
    }
}
