/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the date that a majority agrees on: one wrong clock changes nothing, and time advances without a
 * majority.
 */
#include "server/ensemble/agreed_time.h"

#include "common/base/logging.h"
#include "tests/lib/asserts.h"

#define S     INT64_C(1000000000)
#define MS    INT64_C(1000000)
#define DAY   (86400 * S)
#define TODAY (20000 * DAY)

/* Up to five voters; voter 1 is the replica under test. */
static struct world {
    struct agreed_time time;
    struct raft_members members;
    uint64_t now_ms;
    int64_t ahead_ns[6]; /* offset from the true date, by replica */
    bool is_away[6];
    int64_t last_ns;
} world;

static void world_init(size_t voters)
{
    logging_set_level(LOG_LEVEL_ERROR);
    world = (struct world){.members = {.count = voters}, .now_ms = 5000};
    for (size_t i = 0; i < voters; i++) {
        world.members.member[i] = (struct raft_member){.id = i + 1, .voter = true};
    }
}

static int64_t true_ns(void)
{
    return TODAY + (int64_t)world.now_ms * MS;
}

/* All running replicas report their clocks. Returns how far the agreed date is ahead of the true one. */
static int64_t ahead(void)
{
    for (size_t id = 1; id <= world.members.count; id++) {
        if (!world.is_away[id]) {
            agreed_time_heard(&world.time, id, true_ns() + world.ahead_ns[id], world.now_ms);
        }
    }
    world.last_ns =
        agreed_time_now(&world.time, &world.members, 1, world.now_ms, world.last_ns, true);
    return world.last_ns - true_ns();
}

static int64_t ahead_after(uint64_t ms)
{
    world.now_ms += ms;
    return ahead();
}

TEST(a_wrong_clock_of_the_leader_changes_no_date)
{
    static const int64_t wrong[] = {2 * DAY, -2 * DAY, 60 * S, INT64_MAX / 2, -TODAY};

    for (size_t i = 0; i < COUNT(wrong); i++) {
        world_init(3);
        assert_int_equal(ahead(), 0);
        world.ahead_ns[1] = wrong[i];
        assert_int_equal(ahead_after(50), 0);
        assert_int_equal(ahead_after(100000), 0);
        world.ahead_ns[1] = 0;
        assert_int_equal(ahead_after(50), 0);
        /* The wrong clock is also ignored when no date was agreed before. */
        world_init(3);
        world.ahead_ns[1] = wrong[i];
        assert_int_equal(ahead(), 0);
    }
}

TEST(a_replica_uses_its_own_clock_if_the_clocks_are_only_seconds_apart)
{
    world_init(3);
    world.ahead_ns[1] = 3 * S;
    world.ahead_ns[2] = -4 * S;
    world.ahead_ns[3] = 9 * DAY;
    assert_int_equal(ahead(), 3 * S);
    world.ahead_ns[1] = -1 * S - 1;
    assert_int_equal(ahead_after(10), -1 * S - 1);
}

TEST(without_a_majority_time_goes_on_from_the_last_agreed_date)
{
    world_init(3);
    assert_int_equal(ahead(), 0);
    world.is_away[3] = true;
    world.ahead_ns[1] = 2 * DAY;
    assert_int_equal(ahead_after(10000), 0);
    assert_int_equal(ahead_after(3600000), 0);
    world.is_away[3] = false;
    world.ahead_ns[3] = -DAY; /* now all three clocks disagree */
    assert_int_equal(ahead_after(10000), 0);
    world.ahead_ns[3] = 2 * DAY; /* a majority wins, even if its date is wrong */
    assert_int_equal(ahead_after(50), 2 * DAY);
}

TEST(after_a_start_the_earliest_clock_later_than_the_log_is_the_guess)
{
    world_init(3);
    world.is_away[3] = true;
    world.last_ns = true_ns() - 3600 * S;
    world.ahead_ns[1] = 2 * DAY;
    assert_int_equal(ahead(), 0);
    assert_int_equal(ahead_after(50), 0);
    /* Both clocks are earlier than the date that was reported before. */
    world_init(3);
    world.is_away[3] = true;
    world.last_ns = true_ns();
    world.ahead_ns[1] = -2 * DAY;
    world.ahead_ns[2] = -TODAY;
    assert_int_equal(ahead(), 0);
}

TEST(a_single_replica_uses_its_own_clock)
{
    world_init(1);
    world.ahead_ns[1] = 2 * DAY;
    assert_int_equal(ahead(), 2 * DAY);
    world.ahead_ns[1] = 0;
    assert_int_equal(ahead_after(1), 0);
}

/* Learners, strangers and replicas that were silent for long do not count. */
TEST(only_voters_that_are_up_count)
{
    world_init(5);
    world.members.member[3].voter = false;
    world.members.member[4].voter = false;
    world.ahead_ns[1] = world.ahead_ns[4] = world.ahead_ns[5] = DAY;
    assert_int_equal(ahead(), 0);
    for (uint64_t id = 100; id < 150; id++) {
        agreed_time_heard(&world.time, id, true_ns() + DAY, world.now_ms);
    }
    assert_int_equal(ahead_after(10), 0);
    world.is_away[2] = world.is_away[3] = true;
    world.members.member[1].voter = false;
    world.members.member[2].voter = false;
    assert_int_equal(ahead_after(10000), DAY);
}
