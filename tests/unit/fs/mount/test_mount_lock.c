/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/locks/lock. However a request ends, no lock is left without an owner, and an unlock follows the writes
 * made under the lock. test_mount_lease.c tests the end of the lease.
 */
#include <signal.h>
#include <sys/wait.h>

#include "fs/mount/files/mapped.h"
#include "fs/mount/kernel/order.h"
#include "fs/mount/ops/ops.h"
#include "fs/mount/publish/publish_internal.h"
#include "fs/mount/publish/writer.h"
#include "tests/lib/locks.h"

FIXTURE(void, locks_setup, locks_teardown);

/* Times out the only request while it waits for a publish. */
static void time_out(void)
{
    publish_cancel(&mount->tasks->first->publish);
    task_fail(mount->tasks->first, ERR_TIMEOUT);
}

static void lose_leader(void)
{
    env.status.leader = 0;
    mount->outage = OUTAGE_NO_LEADER;
}

/* ---- Unlocking ---- */

TEST_F(an_unlock_continues_after_its_caller_is_gone)
{
    locks_take_lock();
    locks_unlock();
    expect_events("unlock");
    /* The unlock is retried as long as the session lives. */
    assert_int_equal(fixture_call("unlock")->options.timeout_ms, 0);
    task_fail(mount->tasks->first, ERR_TIMEOUT);
    expect_events("F_UNLCK -> ETIMEDOUT");
    assert_non_null(mount->locks->releases);
    locks_answer("unlock");
}

TEST_F(an_owner_is_forgotten_when_it_has_no_lock)
{
    locks_take_lock();
    locks_unlock();
    assert_non_null(locker->locks);
    locks_answer("unlock");
    expect_events("unlock; F_UNLCK -> OK");
    assert_null(locker->locks);
}

TEST_F(an_owner_that_waits_for_a_lock_is_not_forgotten)
{
    locks_queue();
    locks_unlock();
    locks_answer("unlock");
    expect_events("unlock; F_UNLCK -> OK");
    assert_non_null(locker->locks);
    locks_grant();
    expect_events("fcntl -> OK");
    owner_release_handle(locker);
    expect_events("unlock");
}

TEST_F(an_unlock_that_finds_the_client_full_is_sent_later)
{
    locks_take_lock();
    env.call_err = ERR_LIMIT;
    owner_release_handle(locker);
    env.call_err = ERR_OK;
    locks_wait();
    expect_events("unlock");
    locks_answer("unlock");
    assert_null(mount->locks->releases);
}

TEST_F(no_program_waits_for_an_unlock_without_a_leader)
{
    env.options.hard = false;
    locks_take_lock();
    lose_leader();
    locks_unlock();
    expect_events("F_UNLCK -> ETIMEDOUT; unlock");
    locks_answer("unlock");
    assert_null(mount->locks->releases);
}

TEST_F(an_owner_requests_a_lock_again_after_its_unlock_is_done)
{
    locks_take_lock();
    assert_true(owner_release(file, USUAL_OWNER, NULL));
    locks_lock(locker);
    expect_events("unlock");
    locks_answer("unlock");
    locks_answer("lock");
    expect_events("lock; fcntl -> OK");
}

TEST_F(a_lock_granted_after_a_close_by_its_process_is_released)
{
    locks_queue();
    locks_close(locker); /* by another thread */
    locks_answer("unlock");
    locks_grant();
    expect_events("unlock; close -> OK; fcntl -> OK");
    owner_release_handle(locker);
    expect_events("unlock");
}

TEST_F(a_lock_that_may_have_been_granted_after_a_close_is_released)
{
    locks_lock(locker);
    locks_close(locker);
    locks_answer("unlock");
    answer_error("lock", ERR_TIMEOUT); /* The outcome of the request is unknown. */
    expect_events("lock; unlock; close -> OK; fcntl -> ETIMEDOUT; unlock");
}

TEST_F(an_unlock_that_times_out_waiting_for_a_publish_is_completed_later)
{
    locks_take_lock();
    locks_write(locker);
    locks_unlock();
    time_out();
    expect_events("write 0:x fence=90; F_UNLCK -> ETIMEDOUT");
    locks_commit();
    expect_events("unlock");
}

TEST_F(an_unlock_that_is_done_has_no_deadline)
{
    locks_take_lock();
    locks_unlock();
    assert_true(mount->tasks->first->deadline_ms != 0);
    order_inode(mount, FILE_NODEID, false /* attr_only */);
    locks_answer("unlock");
    expect_events("unlock");
    assert_int_equal(mount->tasks->first->deadline_ms, 0);
    locks_invalidate();
    expect_events("F_UNLCK -> OK");
}

TEST_F(the_number_of_an_owner_that_has_ended_may_be_reused)
{
    locks_take_lock();
    pid_t child = fork();
    if (child == 0) {
        (void)pause();
        _exit(0);
    }
    enum err err = watched_join(mount, child, PROCESS_ITSELF, &locker->locks->process);
    assert_int_equal(kill(child, SIGKILL), 0);
    assert_int_equal(waitpid(child, NULL, 0), child);
    assert_int_equal(err, ERR_OK);
    assert_non_null(locker->locks->process.process);
    locks_lock(locker); /* The loop has not yet seen the process end. */
    expect_events("unlock");
    locks_answer("unlock");
    locks_answer("lock");
    (void)uv_run(&env.loop, UV_RUN_NOWAIT);
    expect_events("lock; fcntl -> OK");
    assert_non_null(locker->locks);
}

TEST_F(the_number_of_an_owner_that_could_not_be_watched_may_be_reused)
{
    pid_t child = fork();
    if (child == 0) {
        _exit(0);
    }
    assert_int_equal(waitpid(child, NULL, 0), child);
    locks_ask(locker, RANGE, READ, .pid = (uint32_t)child);
    locks_answer("share");
    expect_events("share; fcntl -> OK");
    /* A request through the same open file releases nothing, because the lock may belong to that file, which a child
     * may have inherited. A request through another open file does release the lock of the exited process. */
    locks_take_lock();
    locks_lock(file_open(O_RDWR, getpid()));
    expect_events("unlock");
    locks_answer("unlock");
    locks_answer("lock");
    expect_events("lock; fcntl -> OK");
}

/* ---- Waiting requests ---- */

/* Sends a signal to the program that has made the first request. */
static void interrupt(void)
{
    env.interrupt((fuse_req_t)(void *)&env.waiters[0], env.interrupt_arg);
}

TEST_F(a_waiting_ticket_is_queried_when_the_client_has_room)
{
    locks_queue();
    env.call_err = ERR_LIMIT;
    lock_query_tickets(mount, false /* only_due */);
    env.call_err = ERR_OK;
    locks_wait();
    expect_events("query 90");
    locks_answer("query");
    expect_events("fcntl -> OK");
}

TEST_F(an_interrupted_waiter_cancels_when_the_client_has_room)
{
    locks_queue();
    env.call_err = ERR_LIMIT;
    interrupt();
    RUN_UNTIL(mount->tasks->first->gave_up);
    env.call_err = ERR_OK;
    locks_wait();
    expect_events("cancel 90");
    answer_error("cancel", ERR_CANCELED);
    expect_events("fcntl -> EINTR");
}

TEST_F(an_interrupted_waiter_does_not_wait_for_ever_for_an_answer)
{
    env.options.timeo_ms = 1;
    locks_queue();
    interrupt();
    RUN_UNTIL(env.waiters[0].is_answered);
    expect_events("cancel 90; fcntl -> EIO");
    /* The lock was granted before the cancel. No program waits for it any more, so the mount unlocks it. */
    locks_answer("cancel");
    expect_events("unlock");
}

/* ---- FLUSH ---- */

TEST_F(a_close_releases_locks_after_the_writes_made_under_them)
{
    locks_take_lock();
    locks_write(locker);
    locks_close(file_open(O_RDWR, getpid()));
    expect_events("write 0:x fence=90");
    locks_commit();
    expect_events("unlock");
    /* The close waits, so that a program that comes after it finds the lock free. */
    locks_answer("unlock");
    expect_events("close -> OK");
}

TEST_F(a_close_reports_writes_that_were_lost_before_its_own_publish)
{
    locks_write(locker);
    assert_true(publish_now(file, NULL));
    locks_write(locker);
    locks_close(locker);
    answer_error("write", ERR_QUOTA);
    locks_commit();
    expect_events("write 0:x; write 0:x; close -> EDQUOT");
    locks_close(locker);
    expect_events("close -> OK");
}

TEST_F(a_close_does_not_wait_for_publishes_of_others_without_a_leader)
{
    env.options.hard = false;
    locks_take_lock();
    locks_write(locker);
    lose_leader();
    locks_close(file_open(O_RDWR, getpid()));
    expect_events("write 0:x fence=90; close -> OK");
    locks_commit();
    expect_events("unlock");
}

TEST_F(a_close_that_times_out_waiting_for_a_publish_releases_locks)
{
    locks_take_lock();
    locks_write(locker);
    locks_close(locker);
    time_out();
    expect_events("write 0:x fence=90; close -> ETIMEDOUT");
    locks_commit();
    expect_events("unlock");
}

/* ---- RELEASE ---- */

TEST_F(an_unlock_follows_the_writes_made_under_the_lock)
{
    locks_take_lock();
    locks_write(locker);
    assert_true(publish_now(file, NULL));
    locks_write(locker);
    owner_release_handle(locker);
    expect_events("write 0:x fence=90");
    locks_commit();
    expect_events("write 0:x fence=90");
    /* No program can be told of a failure, so the write is retried as long as the session lives. */
    assert_int_equal(fixture_call("write")->options.timeout_ms, 0);
    locks_commit();
    expect_events("unlock");
}

TEST_F(an_unlock_also_follows_earlier_writes_of_other_programs)
{
    locks_take_lock();
    assert_int_equal(publish_write(mount, fixture_file(10, 3), 0, "y", 1), ERR_OK);
    owner_release_handle(locker);
    expect_events("write 0:y ino=10");
    locks_commit();
    expect_events("unlock");
}

TEST_F(an_unlock_does_not_publish_a_conditional_change_of_others)
{
    struct inode *other = fixture_file(10, 3);
    locks_take_lock();
    publish_require_version(mount, other, NULL, 1);
    assert_int_equal(publish_write(mount, other, 0, "y", 1), ERR_OK);
    owner_release_handle(locker);
    expect_events("unlock");
}

TEST_F(pages_of_mappings_are_written_back_before_an_unlock)
{
    locks_take_lock();
    mapped_note_read(file, 0, "before", sizeof "before", 4096);
    locks_unlock();
    assert_int_equal(fixture_invalidations(FILE_NODEID, NULL), 1);
    expect_events("");
    /* The kernel writes the page back before it drops it. */
    assert_int_equal(writer_write_page(mount, file, 0, "befall", sizeof "befall"), ERR_OK);
    locks_invalidate();
    expect_events("write 3:all");
    locks_commit();
    locks_answer("unlock");
    expect_events("unlock; F_UNLCK -> OK");
}

TEST_F(writes_are_published_before_a_lock_is_downgraded)
{
    locks_take_lock();
    locks_write(locker);
    locks_ask(locker, RANGE, READ, .wait = true, .pid = (uint32_t)getpid());
    expect_events("write 0:x fence=90");
    locks_commit();
    locks_answer("share");
    expect_events("share; fcntl -> OK");
}

TEST_F(a_lock_request_after_a_close_by_others_follows_their_unlock)
{
    struct handle *other = file_open(O_RDWR, getpid());
    locks_take_flock();
    locks_write(locker);
    owner_release_handle(locker);
    locks_ask(other, FLOCK, WRITE, .owner = 6);
    expect_events("write 0:x fence=90");
    locks_commit();
    locks_answer("lock");
    expect_events("unlock flock; lock flock owner=6; flock -> OK");
    locks_answer("unlock");
}

TEST_F(a_lock_of_a_lost_session_is_not_released_in_another)
{
    locks_take_lock();
    locks_write(locker);
    owner_release_handle(locker);
    env.status.session = LOCKS_SESSION + 1;
    answer_error("write", ERR_SESSION_EXPIRED);
    expect_events("write 0:x fence=90");
    assert_null(mount->locks->releases);
}

TEST_F(a_lock_request_that_has_waited_across_a_restore_is_not_sent)
{
    locks_take_lock();
    assert_true(owner_release(file, USUAL_OWNER, NULL));
    locks_lock(locker);
    mount->restores.seen++;
    answer_error("unlock", ERR_SESSION_EXPIRED);
    expect_events("unlock; fcntl -> Stale file handle");
}

TEST_F(a_lock_request_is_still_canceled_after_a_restore)
{
    locks_queue();
    mount->restores.seen++;
    mount->tasks->first->hooks.give_up(mount->tasks->first);
    answer_error("cancel", ERR_CANCELED);
    assert_null(mount->tasks->first);
}

/* The mount records the range of the failed write. If the program writes that range again, nothing is missing any
 * more. */
TEST_F(a_failed_synchronous_write_leaves_its_bytes_missing)
{
    struct fuse_file_info fi = {.fh = (uint64_t)(uintptr_t)locker, .flags = O_RDWR | O_SYNC};
    ops_write(fixture_request("pwrite"), FILE_NODEID, "abc", 3, 100, &fi);
    locks_write(locker);
    answer_error("write", ERR_FILE_TOO_BIG);
    expect_events("write 100:abc; pwrite -> EFBIG");
    assert_int_equal(file->publish->pending.refused.offset, 100);
    assert_int_equal(file->publish->pending.refused.bytes, 3);
}
