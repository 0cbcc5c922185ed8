/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/kernel/inval. An invalidation of an inode that the kernel does not know is retried. It delays answers
 * only while a program may be about to look the inode up. The test plays the kernel. It does not use the mount's
 * fixture, which replaces inval.c.
 */
#include "fs/mount/kernel/inval.h"

#include <errno.h>
#include <pthread.h>

#include "fs/mount/tasks/task.h" /* includes libfuse */
#include "tests/lib/test.h"

#define UNKNOWN 4u /* The kernel does not know this inode. */
#define SLOW    6u /* The kernel answers slowly, and does not know this inode either. */

static uv_loop_t loop;
static struct inval *inval;
static unsigned reports; /* calls of on_progress */

/* Guarded by mutex. */
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t changed = PTHREAD_COND_INITIALIZER;
static unsigned attempts[SLOW + 1]; /* by nodeid */
static bool is_slow;

/* ---- instead of libfuse ---- */

int fuse_lowlevel_notify_inval_inode(struct fuse_session *se, fuse_ino_t ino, off_t off, off_t len)
{
    (void)se;
    (void)off;
    (void)len;
    assert_true(ino <= SLOW);
    (void)pthread_mutex_lock(&mutex);
    attempts[ino]++;
    (void)pthread_cond_broadcast(&changed);
    while (ino == SLOW && is_slow) {
        (void)pthread_cond_wait(&changed, &mutex);
    }
    (void)pthread_mutex_unlock(&mutex);
    return -ENOENT;
}

/* ---- helpers ---- */

/* Queues an invalidation, and waits until the kernel has seen it. */
static void invalidate(uint64_t nodeid)
{
    inval_inode(inval, nodeid, false);
    (void)pthread_mutex_lock(&mutex);
    while (attempts[nodeid] == 0) {
        (void)pthread_cond_wait(&changed, &mutex);
    }
    (void)pthread_mutex_unlock(&mutex);
}

static unsigned attempts_of(uint64_t nodeid)
{
    (void)pthread_mutex_lock(&mutex);
    unsigned count = attempts[nodeid];
    (void)pthread_mutex_unlock(&mutex);
    return count;
}

static void finish_slow(void)
{
    (void)pthread_mutex_lock(&mutex);
    is_slow = false;
    (void)pthread_cond_broadcast(&changed);
    (void)pthread_mutex_unlock(&mutex);
}

/* Runs the loop until the invalidations up to `number` are reported as done. The mount's answers wait for the same
 * report. */
static void run_until_done(uint64_t number)
{
    while (inval_inodes_done(inval) < number) {
        (void)uv_run(&loop, UV_RUN_ONCE);
    }
}

static void on_progress(void *arg)
{
    (void)arg;
    reports++;
}

static int setup(void **state)
{
    (void)state;
    memset(attempts, 0, sizeof attempts);
    is_slow = true;
    assert_int_equal(uv_loop_init(&loop), 0);
    inval = inval_new(&loop, NULL, on_progress, NULL);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    finish_slow();
    inval_close(inval);
    assert_int_equal(uv_run(&loop, UV_RUN_DEFAULT), 0);
    assert_int_equal(uv_loop_close(&loop), 0);
    return 0;
}

FIXTURE(void, setup, teardown);

TEST_F(an_inode_that_the_kernel_does_not_know_yet_is_retried)
{
    inval_inode(inval, UNKNOWN, false);
    assert_true(inval_inode_waits(inval, UNKNOWN));
    assert_false(inval_inode_waits(inval, SLOW));
    run_until_done(1);
    assert_false(inval_inode_waits(inval, UNKNOWN));
    assert_true(attempts_of(UNKNOWN) > 1);
}

/* The invalidation was tried once, and its retry waits for the slow invalidation. */
TEST_F(a_forgotten_node_that_waits_for_a_retry_delays_no_answer)
{
    invalidate(UNKNOWN);
    invalidate(SLOW);
    assert_int_equal(inval_inodes_done(inval), 0);
    inval_inode_forget(inval, UNKNOWN);
    assert_int_equal(inval_inodes_done(inval), 1);
    unsigned before = attempts_of(UNKNOWN);
    finish_slow();
    run_until_done(2);
    assert_int_equal(attempts_of(UNKNOWN), before);
}

TEST_F(a_forgotten_node_that_waits_for_its_turn_is_not_tried)
{
    invalidate(SLOW);
    inval_inode(inval, UNKNOWN, false);
    inval_inode_forget(inval, UNKNOWN);
    finish_slow();
    run_until_done(inval_inodes_queued(inval));
    assert_int_equal(attempts_of(UNKNOWN), 0);
}

TEST_F(a_node_that_is_forgotten_while_it_is_tried_is_not_tried_again)
{
    invalidate(SLOW);
    inval_inode_forget(inval, SLOW);
    assert_int_equal(inval_inodes_done(inval), 0);
    finish_slow();
    run_until_done(1);
    assert_int_equal(attempts_of(SLOW), 1);
}

/* The callback runs now and then while the slow invalidation lasts, so that the caller can measure it. */
TEST_F(a_slow_invalidation_is_noticed)
{
    uint64_t nodeid = 0;
    assert_int_equal(inval_running_ms(inval, &nodeid), 0);
    invalidate(SLOW);
    unsigned before = reports;
    while (reports < before + 2) {
        (void)uv_run(&loop, UV_RUN_ONCE);
    }
    assert_true(inval_running_ms(inval, &nodeid) > 0);
    assert_int_equal(nodeid, SLOW);
    inval_inode_forget(inval, SLOW);
    finish_slow();
    run_until_done(1);
    assert_int_equal(inval_running_ms(inval, &nodeid), 0);
}
