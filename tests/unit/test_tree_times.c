/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the tree: dates that go back, and times to live that do not depend on them. All of this is
 * from FEATURE_GUARDS on.
 */
#include "common/version.h"
#include "tests/lib/messages.h"
#include "tests/lib/test.h"
#include "tests/lib/tree_fixture.h"

#define S   INT64_C(1000000000)
#define DAY (86400 * S)

static int setup(void **state)
{
    struct tree_fixture *fixture = NULL;

    (void)fixture_setup(state);
    fixture = *state;
    fixture->now_ns = 20000 * DAY;
    return fixture_raise(fixture, FEATURE_GUARDS) == ERR_OK ? 0 : -1;
}

FIXTURE(struct tree_fixture, setup, fixture_teardown);

/* ---- dates ---- */

TEST_F(dates_go_back_when_a_wrong_clock_is_corrected)
{
    int64_t right_ns = fixture->now_ns;

    fixture->now_ns = right_ns + 2 * DAY;
    assert_int_equal(fixture_create(fixture, "/f", NODE_FILE, NULL), ERR_OK);
    assert_true(fixture_attr(fixture, "/f").mtime_ns >= right_ns + 2 * DAY);
    fixture->now_ns = right_ns;
    assert_int_equal(fixture_write(fixture, "/f", "x"), ERR_OK);
    assert_true(fixture_attr(fixture, "/f").mtime_ns == right_ns);
    assert_true(fixture_attr(fixture, "/f").ctime_ns == right_ns);
    fixture_reopen(fixture);
    assert_true(tree_applied_time_ns(fixture->tree) == right_ns);
}

/* Adds a name to the directory at `now_ns`, and returns the mtime of its children. */
static int64_t names_time_after(struct tree_fixture *fixture, int64_t now_ns)
{
    static unsigned number;
    char path[32];

    (void)snprintf(path, sizeof(path), "/d/%u", ++number);
    fixture->now_ns = now_ns;
    assert_int_equal(fixture_create(fixture, path, NODE_FILE, NULL), ERR_OK);
    return fixture_attr(fixture, "/d").children_mtime_ns;
}

TEST_F(time_of_a_directory_changes_with_each_change_and_stays_near_the_date)
{
    static const int64_t set_ns[] = {30 * DAY, -30 * DAY, INT64_MAX, INT64_MIN, 3 * S};
    int64_t now_ns = fixture->now_ns;
    int64_t before_ns = 0;

    assert_int_equal(fixture_create(fixture, "/d", NODE_DIR, NULL), ERR_OK);
    for (size_t i = 0; i < sizeof(set_ns) / sizeof(set_ns[0]); i++) {
        bool is_end = set_ns[i] == INT64_MAX || set_ns[i] == INT64_MIN;
        Wire__SetattrOp *setattr =
            SETATTR_OP(.set_mtime = true, .mtime_ns = is_end ? set_ns[i] : now_ns + set_ns[i]);
        assert_int_equal(fixture_setattr(fixture, "/d", setattr), ERR_OK);
        assert_true(names_time_after(fixture, now_ns) == now_ns);
    }
    /* The mtime advances while the date stands still, and when the date is corrected by a little or by much. */
    before_ns = names_time_after(fixture, now_ns);
    for (int i = 0; i < 10; i++) {
        int64_t after_ns = names_time_after(fixture, i < 5 ? now_ns : now_ns - S / 2);
        assert_true(after_ns == before_ns + 1);
        before_ns = after_ns;
    }
    assert_true(names_time_after(fixture, now_ns - DAY) == now_ns - DAY);
}

TEST_WITH(before_that_level_dates_only_grow, fixture_setup, fixture_teardown)
{
    int64_t ahead_ns = 5 * DAY;

    assert_int_equal(fixture_raise(fixture, FEATURE_GUARDS - 1), ERR_OK);
    assert_int_equal(fixture_create(fixture, "/d", NODE_DIR, NULL), ERR_OK);
    assert_true(names_time_after(fixture, ahead_ns) == ahead_ns);
    assert_true(names_time_after(fixture, DAY) == ahead_ns + 1);
    assert_true(tree_applied_time_ns(fixture->tree) == ahead_ns);
}

/* ---- times to live ---- */

static void create_ttl(struct tree_fixture *fixture, const char *path, uint64_t ttl_ms)
{
    Wire__CreateOp *create =
        CREATE_OP(.kind = WIRE__KIND__KIND_PLAIN, .mode = 0755, .ttl_ms = ttl_ms);
    assert_int_equal(fixture_create_with(fixture, path, create), ERR_OK);
}

struct found {
    uint64_t inos[REAP_MAX];
    size_t count;
};

static void note(void *arg, uint64_t ino)
{
    struct found *found = arg;

    found->inos[found->count++] = ino;
}

/* The leader searches for expired nodes at this age of the ensemble. Returns true if it finds one. */
static bool look_at(struct tree_fixture *fixture, uint64_t age_ms)
{
    struct found found = {.count = 0};

    assert_int_equal(tree_due(fixture->tree, 0, REAP_MAX, (int64_t)age_ms, note, &found), 0);
    if (found.count == 0) {
        return false;
    }
    Wire__Command *command = WIRE(Command, command,
                                  .op = OP(REAP, reap,
                                           WIRE(ReapOp, reap_op, .inos = found.inos,
                                                .n_inos = found.count, .age_ms = age_ms)));
    assert_int_equal(fixture_apply_command(fixture, command), ERR_OK);
    return true;
}

TEST_F(time_to_live_is_counted_by_age_whatever_the_date)
{
    create_ttl(fixture, "/t", 1000);
    fixture->now_ns += 2 * DAY;
    assert_true(look_at(fixture, 500)); /* the time to live starts at this age */
    assert_true(fixture_exists(fixture, "/t"));
    fixture->now_ns -= 4 * DAY;
    assert_false(look_at(fixture, 1500));
    fixture_reopen(fixture);
    assert_true(look_at(fixture, 1501));
    assert_false(fixture_exists(fixture, "/t"));
    assert_int_equal(tree_age_ms(fixture->tree), 1501);
}

TEST_F(writing_and_touching_restart_the_time_to_live)
{
    create_ttl(fixture, "/t", 1000);
    assert_true(look_at(fixture, 100));
    assert_int_equal(fixture_write(fixture, "/t", "alive"), ERR_OK);
    assert_true(look_at(fixture, 1000));
    assert_false(look_at(fixture, 2000));
    Wire__SetattrOp *setattr =
        SETATTR_OP(.set_mtime = true, .of_data = true, .mtime_ns = INT64_MIN);
    assert_int_equal(fixture_setattr(fixture, "/t", setattr), ERR_OK);
    assert_true(look_at(fixture, 2000));
    assert_false(look_at(fixture, 3000));
    assert_int_equal(fixture_create(fixture, "/t/a", NODE_PLAIN, NULL), ERR_OK);
    assert_false(look_at(fixture, 9000));
    assert_int_equal(fixture_remove(fixture, "/t/a", WIRE__REMOVE_WHAT__REMOVE_ANY), ERR_OK);
    assert_true(look_at(fixture, 9000));
    assert_false(fixture_exists(fixture, "/t"));
}

TEST_F(the_age_never_falls_and_is_logged_while_a_node_depends_on_it)
{
    assert_false(look_at(fixture, 100000000)); /* no node depends on the age yet */
    create_ttl(fixture, "/t", TTL_MS_MAX);
    create_ttl(fixture, "/u", TTL_MS_MAX);
    assert_true(look_at(fixture, 5000));
    assert_false(look_at(fixture, 5000 + 600000));
    assert_true(look_at(fixture, 5000 + 600001));
    assert_int_equal(tree_age_ms(fixture->tree), 605001);
    create_ttl(fixture, "/v", 1000);
    assert_true(look_at(fixture, 1)); /* a leader with an older age */
    assert_int_equal(tree_age_ms(fixture->tree), 605001);
    assert_false(look_at(fixture, 606001));
    assert_true(look_at(fixture, 606002));
    assert_false(fixture_exists(fixture, "/v"));
}

/* The node is created at the previous level, and is due by its date. */
TEST_WITH(the_time_to_live_of_older_nodes_starts_with_the_level, fixture_setup, fixture_teardown)
{
    assert_int_equal(fixture_raise(fixture, FEATURE_ZOOKEEPER), ERR_OK);
    create_ttl(fixture, "/t", 1000);
    fixture->now_ns += DAY;
    assert_int_equal(fixture_raise(fixture, FEATURE_GUARDS), ERR_OK);
    assert_true(look_at(fixture, 10));
    assert_true(fixture_exists(fixture, "/t"));
    assert_true(look_at(fixture, 1011));
    assert_false(fixture_exists(fixture, "/t"));
}
