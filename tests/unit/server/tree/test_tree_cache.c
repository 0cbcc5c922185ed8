/* SPDX-License-Identifier: Apache-2.0
 *
 * The tree caches the last path, and the names of busy directories. Neither cache may change a result, least of all
 * that of a permission check.
 */
#include "tests/lib/rounds.h"
#include "tests/lib/tree_steps.h"

TREE_FIXTURE(NULL);

/* ---- the names of busy directories ---- */

#define DIRS  1026u /* The last two share their cache slots with the first two. */
#define NAMES 300u

struct name {
    const char *path;
    bool *exists;
};

static struct name random_name(void)
{
    static const size_t busy[] = {0, 1, DIRS - 2, DIRS - 1};
    static bool exists[DIRS][NAMES];
    size_t dir = one_of(busy);
    size_t i = random_below(NAMES);

    return (struct name){formatted("/d%zu/%zu", dir, i), &exists[dir][i]};
}

static void use_random_name(void)
{
    struct name name = random_name();
    struct name other = random_name();
    uint64_t choice = random_below(8);

    if (choice == 0) {
        assert_err(create_node(name.path, NODE_FILE, "x"), *name.exists ? ERR_EXISTS : ERR_OK);
        *name.exists = true;
    } else if (choice == 1) {
        assert_err(remove_node(name.path), *name.exists ? ERR_OK : ERR_NO_NODE);
        *name.exists = false;
    } else if (choice == 2 && *name.exists && !*other.exists) {
        assert_ok(rename_node(name.path, other.path));
        *name.exists = false;
        *other.exists = true;
    } else if (choice == 3 && *name.exists && !*other.exists) {
        assert_ok(link_node(name.path, other.path));
        *other.exists = true;
    } else {
        assert_err(lookup(name.path), *name.exists ? ERR_OK : ERR_NO_NODE);
    }
}

TEST_F(a_busy_directory_finds_exactly_its_own_names)
{
    for (size_t i = 0; i < DIRS; i++) {
        make_dir(formatted("/d%zu", i));
    }

    random_state = 20261222;
    for (size_t i = 0; i < 20000; i++) {
        if (i % 2500 == 0) {
            reopen(); /* The tree must learn each directory's names again. */
        }
        use_random_name();
    }
}

TEST_F(a_lookup_finds_the_names_that_a_failed_transaction_had_removed)
{
    make_dir("/d");
    make_numbered_files("/d/", NAMES);
    reopen();

    for (size_t i = 0; i < NAMES; i++) {
        add_part(i < NAMES / 2 ? PART_REMOVE(formatted("/d/%zu", i))
                               : PART_CREATE(formatted("/d/new%zu", i), NODE_FILE));
    }
    add_part(PART_CREATE(formatted("/d/%u", NAMES - 1), NODE_FILE));
    assert_err(apply(added_parts()), ERR_EXISTS);
    for (size_t i = 0; i < NAMES; i++) {
        assert_ok(lookup(formatted("/d/%zu", i)));
    }
}

/* ---- the last path ---- */

#define SEEDS test_rounds(40)
#define STEPS 300u

#define ANN      "\6digest\0\3ann"
#define ONLY_ANN BYTES("\0\0\0\x1f" ANN)

enum caller {
    MOUNT,
    ANONYMOUS_CLIENT,
    ANNS_CLIENT
};

static void become(enum caller caller)
{
    if (caller == MOUNT) {
        become_trusted();
    } else if (caller == ANONYMOUS_CLIENT) {
        become_client();
    } else {
        become_client_with(BYTES("\0\0\0\0" ANYONE "\0\0\0\0" ANN));
    }
}

static enum err set_mode(const char *path, uint32_t mode)
{
    become(MOUNT);
    return set_attr(path, .set_mode = true, .mode = mode);
}

static void make_deep_file(void)
{
    make_with("/a", NODE_DIR, .mode = 0777);
    make_with("/a/a", NODE_DIR, .mode = 0777);
    make_with("/a/a/a", NODE_DIR, .mode = 0777);
    make_with("/a/a/a/a", NODE_FILE, .mode = 0777);
}

static enum err write_deep_file(enum caller caller)
{
    become(caller);
    return write_text("/a/a/a/a", "x");
}

TEST_F(a_new_mode_of_any_directory_on_the_path_applies_at_once)
{
    static const char *const dirs[] = {"/", "/a", "/a/a", "/a/a/a"};

    make_deep_file();
    for (size_t i = 0; i < COUNT(dirs); i++) {
        assert_ok(write_deep_file(ANONYMOUS_CLIENT));
        assert_ok(set_mode(dirs[i], 0770));
        assert_err(write_deep_file(ANONYMOUS_CLIENT), ERR_ACCESS);
        assert_ok(write_deep_file(MOUNT));
        assert_err(write_deep_file(ANONYMOUS_CLIENT), ERR_ACCESS);
        assert_ok(set_mode(dirs[i], 0777));
    }
}

TEST_F(a_client_that_an_acl_admits_opens_the_path_to_no_other_client)
{
    make_deep_file();
    assert_ok(write_deep_file(ANONYMOUS_CLIENT));
    become(MOUNT);
    assert_ok(set_zk_acl("/a", ONLY_ANN));
    assert_err(write_deep_file(ANONYMOUS_CLIENT), ERR_ACCESS);
    assert_ok(write_deep_file(ANNS_CLIENT));
    assert_err(write_deep_file(ANONYMOUS_CLIENT), ERR_ACCESS);
}

static enum err random_command(uint64_t seed)
{
    const ProtobufCBinaryData acls[] = {NO_ACL, OPEN_ACL, ONLY_ANN};
    static const uint32_t modes[] = {0777, 0777, 0774, 0770};

    random_state = seed;
    uint64_t choice = fixture_random(&random_state) >> 8;
    const char *path =
        random_tree_path("baaaa", 4); /* Most names are "a", so that paths collide. */
    const char *other = random_tree_path("baaaa", 4);
    become((enum caller)random_below(3));

    switch (random_below(16)) {
    case 0:
        return set_mode(choice % 7 == 0 ? "/" : path, modes[choice % COUNT(modes)]);
    case 1:
        return set_zk_acl(choice % 7 == 0 ? "/" : path, acls[choice % COUNT(acls)]);
    case 2:
        become(MOUNT);
        return choice % 2 != 0 ? rename_node(path, other) : exchange(path, other);
    case 3:
        return remove_node(path);
    case 4:
        become(MOUNT);
        return create_with(path, NODE_DIR, .mode = 0777);
    case 5:
    case 6:
        return create_with(path, NODE_PLAIN, .mode = 0777);
    default:
        return write_text(path, "x");
    }
}

/* One tree is reopened before each command, so its cache is empty. */
TEST_F(random_commands_get_the_same_answers_without_the_cache)
{
    size_t granted = 0;
    size_t refused = 0;

    for (unsigned run = 1; run <= SEEDS; run++) {
        uint64_t seeds = run;
        for (size_t i = 0; i < 2; i++) {
            start_tree(FEATURE_LEVEL_MAX);
            make_deep_file();
        }
        for (size_t i = 0; i < STEPS; i++) {
            uint64_t seed = fixture_random(&seeds) | 1;
            reopen();
            enum err expected = random_command(seed);
            swap_trees();
            if (random_command(seed) != expected) {
                fail_msg("seed %u, step %zu: expected %s", run, i, err_name(expected));
            }
            swap_trees();
            granted += expected == ERR_OK;
            refused += expected == ERR_ACCESS;
        }
    }
    assert_true(granted > SEEDS * STEPS / 10 && refused > SEEDS * STEPS / 20);
}
