/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/lock. However a request ends, no lock is left without an owner, and an unlock follows the writes
 * made under the lock. test_mount_lease.c tests the end of the lease.
 */
#include "fs/mount/locks/lock.h"
#include "fs/mount/locks/owner.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fs/mount/files/mapped.h"
#include "fs/mount/files/publish_internal.h"
#include "fs/mount/kernel/order.h"
#include "fs/mount/locks/release.h"
#include "fs/mount/ops/ops.h"
#include "tests/lib/locks.h"
#include "tests/lib/test.h"

static struct mount *const mount = &locks.fixture.mount;

/* Times out the only request while it waits for a publish. */
static void time_out(void)
{
    publish_cancel(&mount->tasks->first->publish);
    task_fail(mount->tasks->first, ERR_TIMEOUT);
}

FIXTURE(void, locks_setup, locks_teardown);

/* ---- unlocking ---- */

TEST_F(an_unlock_continues_after_its_caller_is_gone)
{
    locks_begin_lease();
    locks_take_lock();
    locks_ask_through(locks.handle, WIRE__LOCK_TYPE__LOCK_TYPE_NONE);
    locks_expect_give_back(1);
    /* The unlock is retried as long as the session lives. */
    assert_int_equal(locks.fixture.call[1].options.timeout_ms, 0);
    locks_end_lease(1);
    assert_int_equal(locks.replies[1], EIO);
    assert_non_null(mount->releases);
    locks_answer(1, ERR_OK, false);
}

TEST_F(an_owner_is_forgotten_when_it_has_nothing)
{
    locks_take_lock();
    locks_ask_through(locks.handle, WIRE__LOCK_TYPE__LOCK_TYPE_NONE);
    assert_non_null(locks.handle->locks);
    locks_answer(1, ERR_OK, false);
    assert_int_equal(locks.replies[1], 0);
    assert_null(locks.handle->locks);
}

TEST_F(an_owner_that_waits_for_a_lock_is_not_forgotten)
{
    locks_ask();
    locks_answer(0, ERR_OK, true);
    locks_ask_through(locks.handle, WIRE__LOCK_TYPE__LOCK_TYPE_NONE);
    locks_answer(1, ERR_OK, false);
    assert_int_equal(locks.replies[1], 0);
    assert_non_null(locks.handle->locks);
    locks_grant();
    assert_int_equal(locks.replies[0], 0);
    owner_release_handle(locks.handle);
    locks_expect_give_back(2);
}

TEST_F(an_unlock_that_finds_the_client_full_is_sent_later)
{
    locks_take_lock();
    locks.fixture.call_err = ERR_LIMIT;
    owner_release_handle(locks.handle);
    assert_int_equal(locks.fixture.call_count, 1);
    locks.fixture.call_err = ERR_OK;
    locks_wait_for_calls(2);
    locks_expect_give_back(1);
    locks_answer(1, ERR_OK, false);
    assert_null(mount->releases);
}

TEST_F(without_a_leader_no_program_waits_for_an_unlock)
{
    locks_take_lock();
    locks.fixture.status.leader = 0;
    mount->no_leader = true;
    locks_ask_through(locks.handle, WIRE__LOCK_TYPE__LOCK_TYPE_NONE);
    assert_int_equal(locks.replies[1], ETIMEDOUT);
    locks_expect_give_back(1);
    locks_answer(1, ERR_OK, false);
    assert_null(mount->releases);
}

TEST_F(an_owner_requests_a_lock_again_after_its_unlock_is_done)
{
    locks_take_lock();
    assert_true(owner_release(locks.file, LOCKS_OWNER, NULL));
    locks_expect_give_back(1);
    locks_ask();
    assert_int_equal(locks.fixture.call_count, 2);
    locks_answer(1, ERR_OK, false);
    assert_int_equal(locks.fixture.call_count, 3);
    locks_expect_lock_op(2, WIRE__LOCK_TYPE__LOCK_TYPE_WRITE, 0);
    locks_answer(2, ERR_OK, false);
    assert_int_equal(locks.replies[1], 0);
}

TEST_F(a_lock_granted_after_a_close_by_its_process_is_released)
{
    locks_ask();
    locks_answer(0, ERR_OK, true);
    locks_close_through(locks.handle); /* by another thread */
    locks_answer(1, ERR_OK, false);
    locks_grant();
    assert_int_equal(locks.replies[0], 0);
    assert_int_equal(locks.fixture.call_count, 2);
    owner_release_handle(locks.handle);
    locks_expect_give_back(2);
}

TEST_F(a_lock_that_may_have_been_granted_after_a_close_is_released)
{
    locks_ask();
    locks_close_through(locks.handle);
    locks_answer(1, ERR_OK, false);
    locks_answer(0, ERR_TIMEOUT, false); /* The outcome of the request is unknown. */
    assert_int_equal(locks.replies[0], ETIMEDOUT);
    locks_expect_give_back(2);
}

TEST_F(an_unlock_that_times_out_waiting_for_a_publish_is_completed_later)
{
    locks_take_lock();
    locks_write_x();
    locks_ask_through(locks.handle, WIRE__LOCK_TYPE__LOCK_TYPE_NONE);
    time_out();
    assert_int_equal(locks.replies[1], ETIMEDOUT);
    assert_int_equal(locks.fixture.call_count, 2);
    locks_commit(1);
    assert_int_equal(locks.fixture.call_count, 3);
    locks_expect_give_back(2);
}

TEST_F(an_unlock_that_is_done_has_no_deadline)
{
    locks_take_lock();
    locks_ask_through(locks.handle, WIRE__LOCK_TYPE__LOCK_TYPE_NONE);
    assert_true(mount->tasks->first->deadline_ms != 0);
    order_inode(mount, LOCKS_INO << 1, false /* attr_only */);
    locks_answer(1, ERR_OK, false);
    assert_int_equal(locks.replies[1], LOCKS_UNANSWERED);
    assert_int_equal(mount->tasks->first->deadline_ms, 0);
    locks_invalidate();
    assert_int_equal(locks.replies[1], 0);
}

TEST_F(the_number_of_an_owner_that_has_ended_may_be_reused)
{
    locks_take_lock();
    pid_t child = fork();
    if (child == 0) {
        (void)pause();
        _exit(0);
    }
    enum err err = watched_join(mount, child, PROCESS_ITSELF, &locks.handle->locks->process);
    assert_int_equal(kill(child, SIGKILL), 0);
    assert_int_equal(waitpid(child, NULL, 0), child);
    assert_int_equal(err, ERR_OK);
    assert_non_null(locks.handle->locks->process.process);
    locks_ask(); /* before the loop has seen the process end */
    assert_int_equal(locks.fixture.call_count, 2);
    locks_expect_give_back(1);
    locks_answer(1, ERR_OK, false);
    assert_int_equal(locks.fixture.call_count, 3);
    locks_expect_lock_op(2, WIRE__LOCK_TYPE__LOCK_TYPE_WRITE, 0);
    locks_answer(2, ERR_OK, false);
    assert_int_equal(locks.replies[1], 0);
    (void)uv_run(&locks.fixture.loop, UV_RUN_NOWAIT);
    assert_int_equal(locks.fixture.call_count, 3);
    assert_non_null(locks.handle->locks);
}

TEST_F(the_number_of_an_owner_that_could_not_be_watched_may_be_reused)
{
    struct handle *other = handle_open(mount, locks.file, O_RDWR, getpid());
    pid_t child = fork();
    if (child == 0) {
        _exit(0);
    }
    assert_int_equal(waitpid(child, NULL, 0), child);
    locks_ask_for(locks.handle, (struct lock_wanted){.space = WIRE__LOCK_SPACE__LOCK_SPACE_RANGE,
                                                     .type = WIRE__LOCK_TYPE__LOCK_TYPE_READ,
                                                     .pid = (uint32_t)child});
    locks_answer(0, ERR_OK, false);
    /* Through the same open file, the lock may belong to that file, which a child has inherited. */
    locks_ask();
    locks_expect_lock_op(1, WIRE__LOCK_TYPE__LOCK_TYPE_WRITE, 0);
    locks_answer(1, ERR_OK, false);
    locks_ask_through(other, WIRE__LOCK_TYPE__LOCK_TYPE_WRITE);
    assert_int_equal(locks.fixture.call_count, 3);
    locks_expect_give_back(2);
    locks_answer(2, ERR_OK, false);
    assert_int_equal(locks.fixture.call_count, 4);
    locks_expect_lock_op(3, WIRE__LOCK_TYPE__LOCK_TYPE_WRITE, 0);
    locks_answer(3, ERR_OK, false);
    assert_int_equal(locks.replies[2], 0);
    owner_release_handle(other);
    handle_close(mount, other);
}

/* ---- requests about tickets while the client is full ---- */

TEST_F(a_waiting_ticket_is_queried_when_the_client_has_room)
{
    locks_ask();
    locks_answer(0, ERR_OK, true);
    locks.fixture.call_err = ERR_LIMIT;
    lock_attached(mount);
    assert_int_equal(locks.replies[0], LOCKS_UNANSWERED);
    locks.fixture.call_err = ERR_OK;
    locks_wait_for_calls(2);
    assert_int_equal(locks.fixture.call[1].lock_ticket, LOCKS_TICKET);
    locks_answer(1, ERR_OK, false);
    assert_int_equal(locks.replies[0], 0);
}

TEST_F(an_interrupted_waiter_cancels_when_the_client_has_room)
{
    locks_ask();
    locks_answer(0, ERR_OK, true);
    locks.fixture.call_err = ERR_LIMIT;
    locks_interrupt(0);
    while (!mount->tasks->first->gave_up) {
        (void)uv_run(&locks.fixture.loop, UV_RUN_ONCE);
    }
    assert_int_equal(locks.replies[0], LOCKS_UNANSWERED);
    locks.fixture.call_err = ERR_OK;
    locks_wait_for_calls(2);
    locks_expect_lock_op(1, WIRE__LOCK_TYPE__LOCK_TYPE_NONE, LOCKS_TICKET);
    locks_answer(1, ERR_CANCELED, false);
    assert_int_equal(locks.replies[0], EINTR);
}

TEST_F(an_interrupted_waiter_does_not_wait_for_ever_for_an_answer)
{
    locks.fixture.options.timeo_ms = 1;
    locks_ask();
    locks_answer(0, ERR_OK, true);
    locks_interrupt(0);
    while (locks.replies[0] == LOCKS_UNANSWERED) {
        (void)uv_run(&locks.fixture.loop, UV_RUN_ONCE);
    }
    assert_int_equal(locks.replies[0], EIO);
    assert_int_equal(locks.fixture.call_count, 2);
    locks_expect_lock_op(1, WIRE__LOCK_TYPE__LOCK_TYPE_NONE, LOCKS_TICKET);
    locks_answer(1, ERR_OK, false); /* The grant came first, and has no owner. */
    assert_int_equal(locks.fixture.call_count, 3);
    locks_expect_give_back(2);
}

/* ---- FLUSH ---- */

TEST_F(a_close_releases_locks_after_the_writes_made_under_them)
{
    struct handle *other = handle_open(mount, locks.file, O_RDWR, getpid());
    locks_take_lock();
    locks_write_x();
    locks_close_through(other);
    assert_int_equal(locks.fixture.call_count, 2);
    assert_int_equal(locks.fixture.call[1].op, WIRE__OP__BODY_WRITE);
    locks_commit(1);
    assert_int_equal(locks.fixture.call_count, 3);
    locks_expect_give_back(2);
    /* A program that comes after the close finds the lock free. */
    assert_int_equal(locks.replies[1], LOCKS_UNANSWERED);
    locks_answer(2, ERR_OK, false);
    assert_int_equal(locks.replies[1], 0);
    handle_close(mount, other);
}

TEST_F(a_close_reports_writes_that_were_lost_before_its_own_publish)
{
    locks_write_x();
    assert_true(publish_now(locks.file, NULL));
    locks_write_x(); /* while the publish is in flight */
    locks_close_through(locks.handle);
    locks_answer(0, ERR_QUOTA, false);
    locks_commit(1);
    assert_int_equal(locks.replies[0], EDQUOT);
    locks_close_through(locks.handle);
    assert_int_equal(locks.replies[1], 0);
}

TEST_F(without_a_leader_a_close_does_not_wait_for_publishes_of_others)
{
    struct handle *other = handle_open(mount, locks.file, O_RDWR, getpid());
    locks_take_lock();
    locks_write_x();
    locks.fixture.status.leader = 0;
    mount->no_leader = true;
    locks_close_through(other);
    assert_int_equal(locks.replies[1], 0);
    assert_int_equal(locks.fixture.call_count, 2);
    locks_commit(1);
    assert_int_equal(locks.fixture.call_count, 3);
    locks_expect_give_back(2);
    handle_close(mount, other);
}

TEST_F(a_close_that_times_out_waiting_for_a_publish_releases_locks)
{
    locks_take_lock();
    locks_write_x();
    locks_close_through(locks.handle);
    time_out();
    assert_int_equal(locks.replies[1], ETIMEDOUT);
    assert_int_equal(locks.fixture.call_count, 2);
    locks_commit(1);
    assert_int_equal(locks.fixture.call_count, 3);
    locks_expect_give_back(2);
}

/* ---- RELEASE ---- */

TEST_F(an_unlock_follows_the_writes_made_under_the_lock)
{
    locks_take_lock();
    locks_write_x();
    assert_true(publish_now(locks.file, NULL));
    locks_write_x(); /* while the publish is in flight */
    owner_release_handle(locks.handle);
    assert_int_equal(locks.fixture.call_count, 2);
    locks_commit(1);
    assert_int_equal(locks.fixture.call_count, 3);
    assert_int_equal(locks.fixture.call[2].op, WIRE__OP__BODY_WRITE);
    /* No program can be told of a failure, so the write is retried as long as the session lives. */
    assert_int_equal(locks.fixture.call[2].options.timeout_ms, 0);
    locks_commit(2);
    assert_int_equal(locks.fixture.call_count, 4);
    locks_expect_give_back(3);
}

TEST_F(an_unlock_also_follows_earlier_writes_of_other_programs)
{
    struct inode *file = fixture_held(&locks.fixture, LOCKS_INO + 1, WIRE__KIND__KIND_FILE, 3);
    locks_take_lock();
    assert_int_equal(publish_write(mount, file, 0, "y", 1), ERR_OK);
    owner_release_handle(locks.handle);
    assert_int_equal(locks.fixture.call_count, 2);
    assert_int_equal(locks.fixture.call[1].ino, LOCKS_INO + 1);
    locks_commit(1);
    assert_int_equal(locks.fixture.call_count, 3);
    locks_expect_give_back(2);
}

TEST_F(an_unlock_does_not_publish_a_conditional_change_of_others)
{
    struct inode *file = fixture_held(&locks.fixture, LOCKS_INO + 1, WIRE__KIND__KIND_FILE, 3);
    locks_take_lock();
    publish_require_version(mount, file, NULL, 1);
    assert_int_equal(publish_write(mount, file, 0, "y", 1), ERR_OK);
    owner_release_handle(locks.handle);
    assert_int_equal(locks.fixture.call_count, 2);
    locks_expect_give_back(1);
}

TEST_F(pages_of_mappings_are_written_back_before_an_unlock)
{
    const char page[] = "before";
    locks_take_lock();
    mapped_note_read(locks.file, 0, page, sizeof page, 4096);
    locks_ask_through(locks.handle, WIRE__LOCK_TYPE__LOCK_TYPE_NONE);
    assert_int_equal(fixture_count(&locks.fixture, LOCKS_INO << 1, NULL), 1);
    assert_int_equal(locks.fixture.call_count, 1);
    /* The kernel writes the page back before it drops it. */
    assert_int_equal(mapped_write(mount, locks.file, 0, "befall", sizeof page), ERR_OK);
    locks_invalidate();
    assert_int_equal(locks.fixture.call_count, 2);
    assert_int_equal(locks.fixture.call[1].op, WIRE__OP__BODY_WRITE);
    assert_int_equal(locks.fixture.call[1].ranges, 1);
    assert_memory_equal(locks.fixture.call[1].range.data, "all", 3);
    assert_int_equal(locks.fixture.call[1].range.len, 3);
    locks_commit(1);
    locks_expect_give_back(2);
    locks_answer(2, ERR_OK, false);
    assert_int_equal(locks.replies[1], 0);
}

TEST_F(writes_are_published_before_a_lock_is_downgraded)
{
    locks_take_lock();
    locks_write_x();
    locks_ask_through(locks.handle, WIRE__LOCK_TYPE__LOCK_TYPE_READ);
    assert_int_equal(locks.fixture.call_count, 2);
    assert_int_equal(locks.fixture.call[1].op, WIRE__OP__BODY_WRITE);
    locks_commit(1);
    assert_int_equal(locks.fixture.call_count, 3);
    locks_expect_lock_op(2, WIRE__LOCK_TYPE__LOCK_TYPE_READ, 0);
    locks_answer(2, ERR_OK, false);
    assert_int_equal(locks.replies[1], 0);
}

TEST_F(a_lock_request_after_a_close_by_others_follows_their_unlock)
{
    struct handle *other = handle_open(mount, locks.file, O_RDWR, getpid());
    locks_take_flock();
    locks_write_x();
    owner_release_handle(locks.handle);
    locks_ask_for(other, (struct lock_wanted){.space = WIRE__LOCK_SPACE__LOCK_SPACE_FLOCK,
                                              .type = WIRE__LOCK_TYPE__LOCK_TYPE_WRITE,
                                              .owner = LOCKS_OWNER + 1});
    assert_int_equal(locks.fixture.call_count, 2);
    locks_commit(1);
    assert_int_equal(locks.fixture.call_count, 4);
    locks_expect_give_back(2);
    assert_int_equal(locks.fixture.call[3].lock_owner, LOCKS_OWNER + 1);
    locks_answer(3, ERR_OK, false);
    assert_int_equal(locks.replies[1], 0);
    locks_answer(2, ERR_OK, false);
    owner_release_handle(other);
    handle_close(mount, other);
}

TEST_F(a_lock_of_a_lost_session_is_not_given_back_in_another)
{
    locks_take_lock();
    locks_write_x();
    owner_release_handle(locks.handle);
    assert_int_equal(locks.fixture.call_count, 2);
    locks.fixture.status.session = LOCKS_SESSION + 1;
    fixture_answer(&locks.fixture, 1, ERR_SESSION_EXPIRED, NULL);
    assert_int_equal(locks.fixture.call_count, 2);
    assert_null(mount->releases);
}

/* The program may write the same bytes again, and then nothing is missing. */
TEST_F(a_failed_synchronous_write_leaves_its_bytes_missing)
{
    struct fuse_file_info fi = {.fh = (uint64_t)(uintptr_t)locks.handle, .flags = O_RDWR | O_SYNC};
    ops_write(locks_request(), LOCKS_INO << 1, "abc", 3, 100, &fi);
    locks_write_x(); /* while the first write is in flight */
    locks_answer(0, ERR_FILE_TOO_BIG, false);
    assert_int_equal(locks.replies[0], EFBIG);
    assert_int_equal(locks.file->publish->pending.refused.offset, 100);
    assert_int_equal(locks.file->publish->pending.refused.bytes, 3);
}
