/* SPDX-License-Identifier: Apache-2.0
 *
 * The path cache never changes a result, above all not that of a permission check.
 */
#include "common/version.h"
#include "tests/lib/test.h"
#include "tests/lib/tree_fixture.h"

#define SEEDS     40u
#define STEPS     300u
#define DEPTH_MAX 4u

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))
#define ANYONE       "\5world\0\6anyone"
#define ANN          "\6digest\0\3ann"

struct bytes {
    const char *data;
    size_t len;
};

#define BYTES(text)            \
    {                          \
        text, sizeof(text) - 1 \
    }

static const struct bytes stranger = BYTES("\0\0\0\0" ANYONE);
static const struct bytes ann = BYTES("\0\0\0\0" ANYONE "\0\0\0\0" ANN);
static const struct bytes open_acl = BYTES("\0\0\0\x1f" ANYONE);
static const struct bytes only_ann = BYTES("\0\0\0\x1f" ANN);
static const struct bytes no_acl = {NULL, 0};

/* Acts as this ZooKeeper client from now on, or as a mount if `client` is NULL. */
static void become(struct tree_fixture *fixture, const struct bytes *client)
{
    fixture->identity = (Wire__Identity)WIRE__IDENTITY__INIT;
    if (client == NULL) {
        fixture_become_trusted(fixture);
    } else {
        fixture->identity.zookeeper = wire_bytes(client->data, client->len);
    }
}

static enum err create(struct tree_fixture *fixture, const char *path, Wire__Kind kind)
{
    Wire__CreateOp op = WIRE__CREATE_OP__INIT;

    op.kind = kind;
    op.mode = 0777;
    return fixture_create_with(fixture, path, &op);
}

static enum err set_mode(struct tree_fixture *fixture, const char *path, uint32_t mode)
{
    Wire__SetattrOp op = WIRE__SETATTR_OP__INIT;

    become(fixture, NULL);
    op.set_mode = true;
    op.mode = mode;
    return fixture_setattr(fixture, path, &op);
}

static enum err set_acl(struct tree_fixture *fixture, const char *path, const struct bytes *acl)
{
    Wire__SetattrOp op = WIRE__SETATTR_OP__INIT;

    op.set_acl = true;
    op.acl = wire_bytes(acl->data, acl->len);
    return fixture_setattr(fixture, path, &op);
}

static enum err write_as(struct tree_fixture *fixture, const struct bytes *client, const char *path)
{
    become(fixture, client);
    return fixture_write(fixture, path, "x");
}

static void create_deep_file(struct tree_fixture *fixture)
{
    assert_int_equal(fixture_raise(fixture, FEATURE_LEVEL_MAX), ERR_OK);
    assert_int_equal(create(fixture, "/a", WIRE__KIND__KIND_DIR), ERR_OK);
    assert_int_equal(create(fixture, "/a/a", WIRE__KIND__KIND_DIR), ERR_OK);
    assert_int_equal(create(fixture, "/a/a/a", WIRE__KIND__KIND_DIR), ERR_OK);
    assert_int_equal(create(fixture, "/a/a/a/a", WIRE__KIND__KIND_FILE), ERR_OK);
}

FIXTURE(struct tree_fixture, fixture_setup, fixture_teardown);

TEST_F(a_new_mode_of_any_directory_on_the_path_applies_at_once)
{
    static const char *const dirs[] = {"/", "/a", "/a/a", "/a/a/a"};

    create_deep_file(fixture);
    for (size_t i = 0; i < COUNT(dirs); i++) {
        assert_int_equal(write_as(fixture, &stranger, "/a/a/a/a"), ERR_OK);
        assert_int_equal(set_mode(fixture, dirs[i], 0770), ERR_OK);
        assert_int_equal(write_as(fixture, &stranger, "/a/a/a/a"), ERR_ACCESS);
        assert_int_equal(write_as(fixture, NULL, "/a/a/a/a"), ERR_OK);
        assert_int_equal(write_as(fixture, &stranger, "/a/a/a/a"), ERR_ACCESS);
        assert_int_equal(set_mode(fixture, dirs[i], 0777), ERR_OK);
    }
}

TEST_F(a_client_that_an_acl_admits_opens_the_path_to_no_other)
{
    create_deep_file(fixture);
    assert_int_equal(write_as(fixture, &stranger, "/a/a/a/a"), ERR_OK);
    become(fixture, NULL);
    assert_int_equal(set_acl(fixture, "/a", &only_ann), ERR_OK);
    assert_int_equal(write_as(fixture, &stranger, "/a/a/a/a"), ERR_ACCESS);
    assert_int_equal(write_as(fixture, &ann, "/a/a/a/a"), ERR_OK);
    assert_int_equal(write_as(fixture, &stranger, "/a/a/a/a"), ERR_ACCESS);
}

/* Most names are "a", so that paths collide. */
static void random_path(uint64_t *seed, char path[static 2 * DEPTH_MAX + 1])
{
    size_t depth = 1 + fixture_random(seed) % DEPTH_MAX;

    for (size_t i = 0; i < depth; i++) {
        path[2 * i] = '/';
        path[2 * i + 1] = fixture_random(seed) % 5 == 0 ? 'b' : 'a';
    }
    path[2 * depth] = '\0';
}

static enum err random_step(struct tree_fixture *fixture, uint64_t seed)
{
    static const struct bytes *const callers[] = {NULL, &stranger, &ann};
    static const struct bytes *const acls[] = {&no_acl, &open_acl, &only_ann};
    static const uint32_t modes[] = {0777, 0777, 0774, 0770};
    char path[2 * DEPTH_MAX + 1];
    char other[2 * DEPTH_MAX + 1];
    uint64_t choice = fixture_random(&seed) >> 8;

    random_path(&seed, path);
    random_path(&seed, other);
    become(fixture, callers[fixture_random(&seed) % COUNT(callers)]);
    switch (fixture_random(&seed) % 16) {
    case 0:
        return set_mode(fixture, choice % 7 == 0 ? "/" : path, modes[choice % COUNT(modes)]);
    case 1:
        return set_acl(fixture, choice % 7 == 0 ? "/" : path, acls[choice % COUNT(acls)]);
    case 2:
        become(fixture, NULL);
        return fixture_rename(fixture, path, other, choice % 2 ? FIXTURE_RENAME : FIXTURE_EXCHANGE);
    case 3:
        return fixture_remove(fixture, path, WIRE__REMOVE_WHAT__REMOVE_ANY);
    case 4:
        become(fixture, NULL);
        return create(fixture, path, WIRE__KIND__KIND_DIR);
    case 5:
    case 6:
        return create(fixture, path, WIRE__KIND__KIND_PLAIN);
    default:
        return fixture_write(fixture, path, "x");
    }
}

/* A tree that was just opened has an empty cache. */
TEST(random_commands_end_as_they_do_without_the_cache)
{
    size_t granted = 0;
    size_t refused = 0;

    for (uint64_t first = 1; first <= SEEDS; first++) {
        void *cached = NULL;
        void *plain = NULL;
        uint64_t seeds = first;
        assert_int_equal(fixture_setup(&cached) | fixture_setup(&plain), 0);
        create_deep_file(cached);
        create_deep_file(plain);
        for (size_t i = 0; i < STEPS; i++) {
            uint64_t seed = fixture_random(&seeds) | 1;
            fixture_reopen(plain);
            enum err expected = random_step(plain, seed);
            if (random_step(cached, seed) != expected) {
                fail_msg("seed %u, step %zu: expected %s", (unsigned)first, i, err_name(expected));
            }
            granted += expected == ERR_OK ? 1 : 0;
            refused += expected == ERR_ACCESS ? 1 : 0;
        }
        assert_int_equal(fixture_teardown(&cached) | fixture_teardown(&plain), 0);
    }
    assert_true(granted > SEEDS * STEPS / 10 && refused > SEEDS * STEPS / 20);
}
