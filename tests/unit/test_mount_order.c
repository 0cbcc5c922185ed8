/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/order: no answer reaches the kernel before the changes that precede it.
 */
#include "fs/mount/kernel/order.h"

#include "fs/mount/tasks/task.h"
#include "tests/lib/mount_fixture.h"
#include "tests/lib/test.h"

static struct mount_fixture env;
static struct task tasks[3];
static const struct task *replied[3];
static size_t replied_count;

static void reply(struct task *task)
{
    replied[replied_count++] = task;
}

static int setup(void **state)
{
    (void)state;
    mount_fixture_open(&env);
    memset(tasks, 0, sizeof tasks);
    for (size_t i = 0; i < 3; i++) {
        tasks[i].mount = &env.mount;
    }
    replied_count = 0;
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    mount_fixture_close(&env);
    return 0;
}

FIXTURE(void, setup, teardown);

TEST_F(an_answer_goes_at_once_when_nothing_is_pending)
{
    task_reply(&tasks[0], reply);
    assert_int_equal(replied_count, 1);
    assert_int_equal(env.epochs, 0);
}

TEST_F(an_answer_waits_for_the_inodes_pushed_before_it)
{
    order_inode(&env.mount, 4, false);
    task_reply(&tasks[0], reply);
    order_inode(&env.mount, 6, false);
    order_progress(&env.mount);
    assert_int_equal(replied_count, 0);
    env.inodes_done = 1; /* The answer does not wait for the second invalidation. */
    order_progress(&env.mount);
    assert_int_equal(replied_count, 1);
}

TEST_F(an_answer_that_pages_wait_for_waits_for_no_page)
{
    order_inode(&env.mount, 4, false);
    order_name(&env.mount, 1, "a", 1);
    tasks[0].holds_pages = true;
    env.mount.reclaiming = true;
    task_reply(&tasks[0], reply);
    assert_int_equal(replied_count, 1);
    assert_int_equal(env.epochs, 1);
    env.mount.reclaiming = false;
}

TEST_F(delayed_answers_keep_their_order)
{
    order_inode(&env.mount, 4, false);
    task_reply(&tasks[0], reply);
    order_inode(&env.mount, 6, false);
    task_reply(&tasks[1], reply);
    task_reply(&tasks[2], reply);
    env.inodes_done = 1;
    order_progress(&env.mount);
    assert_int_equal(replied_count, 1);
    env.inodes_done = 2;
    order_progress(&env.mount);
    assert_int_equal(replied_count, 3);
    assert_ptr_equal(replied[0], &tasks[0]);
    assert_ptr_equal(replied[1], &tasks[1]);
    assert_ptr_equal(replied[2], &tasks[2]);
}

TEST_F(the_epoch_overtakes_a_name_so_that_no_answer_waits_for_it)
{
    order_name(&env.mount, 1, "a", 1);
    task_reply(&tasks[0], reply);
    assert_int_equal(replied_count, 1);
    assert_int_equal(env.epochs, 1);
    /* The name stays in the queue: a listing in progress may bring the old name with the new epoch. */
    assert_int_equal(env.names_dropped, 0);
    task_reply(&tasks[1], reply);
    assert_int_equal(env.epochs, 1);
    order_name(&env.mount, 1, "b", 1);
    task_reply(&tasks[2], reply);
    assert_int_equal(env.epochs, 2);
}

TEST_F(a_name_that_changes_again_while_it_waits_is_overtaken_again)
{
    order_name(&env.mount, 1, "a", 1);
    task_reply(&tasks[0], reply);
    order_name(&env.mount, 1, "a", 1);
    task_reply(&tasks[1], reply);
    assert_int_equal(env.epochs, 2);
}

TEST_F(an_inode_that_the_kernel_does_not_know_yet_is_overtaken_once)
{
    order_inode(&env.mount, 4, true);
    task_reply(&tasks[0], reply);
    env.inodes_missed = true;
    env.inodes_done = 1;
    order_progress(&env.mount);
    assert_int_equal(replied_count, 1);
    assert_int_equal(env.epochs, 1);
    task_reply(&tasks[1], reply);
    assert_int_equal(env.epochs, 1);
}

TEST_F(names_that_have_taken_effect_need_no_epoch)
{
    order_name(&env.mount, 1, "a", 1);
    env.names_done = 1;
    task_reply(&tasks[0], reply);
    assert_int_equal(replied_count, 1);
    assert_int_equal(env.epochs, 0);
}

TEST_F(names_that_come_while_an_answer_waits_are_overtaken_before_it_is_sent)
{
    order_inode(&env.mount, 4, false);
    task_reply(&tasks[0], reply);
    order_name(&env.mount, 1, "a", 1);
    env.inodes_done = 1;
    order_progress(&env.mount);
    assert_int_equal(replied_count, 1);
    assert_int_equal(env.epochs, 1);
}

TEST_F(too_many_names_are_replaced_by_one_epoch)
{
    env.names_are_full = true;
    order_name(&env.mount, 1, "a", 1);
    assert_int_equal(env.epochs, 1);
    assert_int_equal(env.names_dropped, 1);
}

TEST_F(answers_wait_while_promises_are_reclaimed)
{
    env.mount.reclaiming = true;
    task_reply(&tasks[0], reply);
    order_progress(&env.mount);
    assert_int_equal(replied_count, 0);
    env.mount.reclaiming = false;
    order_progress(&env.mount);
    assert_int_equal(replied_count, 1);
}

TEST_F(a_task_that_is_taken_away_gets_no_reply)
{
    order_inode(&env.mount, 4, false);
    task_reply(&tasks[0], reply);
    task_reply(&tasks[1], reply);
    order_leave(&tasks[0].turn);
    order_leave(&tasks[0].turn);
    env.inodes_done = 1;
    order_progress(&env.mount);
    assert_int_equal(replied_count, 1);
    assert_ptr_equal(replied[0], &tasks[1]);
}

TEST_F(a_kernel_without_epochs_caches_no_names_and_gets_none)
{
    env.mount.names_promised = false;
    order_name(&env.mount, 1, "a", 1);
    order_epoch(&env.mount);
    assert_int_equal(env.pushed_count, 0);
    assert_int_equal(env.epochs, 0);
}

TEST_F(progress_before_the_mount_does_nothing)
{
    struct inval *inval = env.mount.inval;
    env.mount.inval = NULL;
    order_progress(&env.mount);
    order_inode(&env.mount, 4, false);
    order_name(&env.mount, 1, "a", 1);
    env.mount.inval = inval;
    assert_int_equal(env.pushed_count, 0);
}

/* Lets the invalidation run until `ms`, in steps of the interval at which the loop checks it. */
static void last_until(uint64_t ms)
{
    while (env.lasts_ms < ms) {
        env.lasts_ms += 500;
        order_progress(&env.mount);
    }
}

TEST_F(a_stuck_invalidation_ends_the_wait_then_the_connection)
{
    uint64_t allowed_ms = env.options.timeo_ms;
    order_inode(&env.mount, 4, false);
    task_reply(&tasks[0], reply);
    last_until(allowed_ms);
    assert_int_equal(replied_count, 0);
    last_until(allowed_ms + 6000);
    assert_int_equal(replied_count, 1);
    assert_int_equal(env.cuts, 0);
    task_reply(&tasks[1], reply);
    last_until(allowed_ms + 12000);
    assert_int_equal(replied_count, 2);
    assert_int_equal(env.cuts, 1);
    last_until(allowed_ms + 20000);
    assert_int_equal(env.cuts, 1);
}

TEST_F(a_slow_invalidation_is_not_stuck)
{
    uint64_t allowed_ms = env.options.timeo_ms;
    order_inode(&env.mount, 4, false);
    task_reply(&tasks[0], reply);
    /* A request may hold pages as long as there is no leader. */
    env.status.leader = 0;
    last_until(10 * allowed_ms);
    env.status.leader = 1;
    last_until(11 * allowed_ms);
    /* This program stood still, not the kernel. */
    env.lasts_ms += 10 * allowed_ms;
    order_progress(&env.mount);
    /* Many short invalidations follow each other. */
    for (int i = 0; i < 100; i++) {
        env.lasts_ms = 0;
        last_until(1000);
    }
    assert_int_equal(replied_count, 0);
    env.inodes_done = 1;
    order_progress(&env.mount);
    assert_int_equal(replied_count, 1);
    assert_int_equal(env.cuts, 0);
}
