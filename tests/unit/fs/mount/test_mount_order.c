/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/kernel/order: no answer reaches the kernel before the changes that precede it.
 */
#include "fs/mount/kernel/order.h"

#include "tests/lib/mount_fixture.h"

static struct task tasks[3];

static int setup(void **state)
{
    memset(tasks, 0, sizeof tasks);
    return mount_setup_empty(state);
}

FIXTURE(void, setup, mount_teardown);

static void on_iteration(struct task *task)
{
    static const char *const names[] = {"0", "1", "2"};
    fixture_reply(fixture_waiter(names[task - tasks]), "OK");
}

/* Lets a task reply as soon as the order allows it. */
static void reply(size_t index)
{
    tasks[index].mount = mount;
    task_reply(&tasks[index], on_iteration);
}

/* Completes the first `count` invalidations of inodes. */
static void complete(uint64_t count)
{
    env.inodes_done = count;
    order_progress(mount);
}

TEST_F(an_answer_goes_at_once_when_nothing_is_pending)
{
    reply(0);
    expect_events("0 -> OK");
}

TEST_F(an_answer_waits_for_the_inodes_pushed_before_it)
{
    order_inode(mount, 4, false);
    reply(0);
    order_inode(mount, 6, false);
    order_progress(mount);
    expect_events("");
    complete(1); /* The answer does not wait for the second invalidation. */
    expect_events("0 -> OK");
}

TEST_F(an_answer_that_holds_pages_waits_for_no_invalidation)
{
    order_inode(mount, 4, false);
    tasks[0].holds_pages = true;
    mount->reclaim = RECLAIM_RUNS;
    reply(0);
    expect_events("0 -> OK");
    mount->reclaim = RECLAIM_NONE;
}

TEST_F(delayed_answers_keep_their_order)
{
    order_inode(mount, 4, false);
    reply(0);
    order_inode(mount, 6, false);
    reply(1);
    reply(2);
    complete(1);
    expect_events("0 -> OK");
    complete(2);
    expect_events("1 -> OK; 2 -> OK");
}

TEST_F(answers_wait_while_promises_are_reclaimed)
{
    mount->reclaim = RECLAIM_RUNS;
    reply(0);
    order_progress(mount);
    expect_events("");
    mount->reclaim = RECLAIM_NONE;
    order_progress(mount);
    expect_events("0 -> OK");
}

TEST_F(a_task_that_leaves_the_queue_gets_no_reply)
{
    order_inode(mount, 4, false);
    reply(0);
    reply(1);
    order_leave(&tasks[0].in_order);
    order_leave(&tasks[0].in_order);
    complete(1);
    expect_events("1 -> OK");
}

TEST_F(nothing_is_invalidated_before_the_filesystem_is_mounted)
{
    struct inval *inval = mount->inval;
    mount->inval = NULL;
    order_progress(mount);
    order_inode(mount, 4, false);
    mount->inval = inval;
    assert_int_equal(env.pushed_count, 0);
}

/* Lets the invalidation run until `ms`, in steps of the interval at which the loop checks it. */
static void last_until(uint64_t ms)
{
    while (env.lasts_ms < ms) {
        env.lasts_ms += 500;
        order_progress(mount);
    }
}

TEST_F(a_stuck_invalidation_ends_the_wait_then_the_connection)
{
    uint64_t allowed_ms = env.options.timeo_ms;
    order_inode(mount, 4, false);
    reply(0);
    last_until(allowed_ms);
    expect_events("");
    last_until(allowed_ms + 6000);
    expect_events("0 -> OK");
    assert_int_equal(env.cuts, 0);
    reply(1);
    last_until(allowed_ms + 12000);
    expect_events("1 -> OK");
    assert_int_equal(env.cuts, 1);
    last_until(allowed_ms + 20000);
    assert_int_equal(env.cuts, 1);
}

TEST_F(a_slow_invalidation_is_not_stuck)
{
    uint64_t allowed_ms = env.options.timeo_ms;
    order_inode(mount, 4, false);
    reply(0);
    /* Time without a leader does not count, because a request that waits for a leader may keep pages locked. */
    env.status.leader = 0;
    last_until(10 * allowed_ms);
    env.status.leader = 1;
    last_until(11 * allowed_ms);
    /* This jump in time means that the mount's own process was stalled, not the kernel, so it does not count either. */
    env.lasts_ms += 10 * allowed_ms;
    order_progress(mount);
    /* Many short invalidations follow each other. */
    for (int i = 0; i < 100; i++) {
        env.lasts_ms = 0;
        last_until(1000);
    }
    expect_events("");
    complete(1);
    expect_events("0 -> OK");
    assert_int_equal(env.cuts, 0);
}
