/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/lease and of its effect on locks. A program that may lose a lock is told at once, a program that
 * only waits keeps waiting, and no lock is left without an owner.
 */
#include "fs/mount/locks/lease.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "common/clock.h"
#include "fs/mount/files/publish.h"
#include "fs/mount/locks/lock.h"
#include "fs/mount/locks/owner.h"
#include "tests/lib/locks.h"
#include "tests/lib/test.h"

static struct mount *const mount = &locks.fixture.mount;

FIXTURE(void, locks_setup, locks_teardown);

/* ---- the end of the lease ---- */

TEST_F(a_waiter_whose_file_has_a_lock_is_told_at_the_end_of_the_lease)
{
    locks_begin_lease();
    locks_take_flock();
    locks_ask();
    locks_answer(1, ERR_OK, true);
    locks_end_lease(1);
    assert_int_equal(locks.replies[1], EIO);
    assert_true(clock_boottime_ms() >= locks.fixture.status.lease_until_ms);
    assert_true(locks.handle->dead);
    /* The session may live on: the ticket is cancelled, and a grant that came first is released. */
    assert_int_equal(locks.fixture.call_count, 5);
    locks_expect_give_back(2);
    locks_expect_give_back(3);
    locks_expect_lock_op(4, WIRE__LOCK_TYPE__LOCK_TYPE_NONE, LOCKS_TICKET);
    locks_answer(4, ERR_OK, false);
    assert_int_equal(locks.fixture.call_count, 6);
    locks_expect_give_back(5);
}

TEST_F(a_lease_that_is_renewed_ends_later)
{
    locks_begin_lease();
    locks_take_flock();
    locks_ask();
    locks_answer(1, ERR_OK, true);
    uint64_t first_ms = locks.fixture.status.lease_until_ms;
    locks.fixture.status.lease_until_ms += LOCKS_LEASE_MS;
    locks_end_lease(1);
    assert_true(clock_boottime_ms() >= first_ms + LOCKS_LEASE_MS);
    assert_int_equal(locks.replies[1], EIO);
    locks_answer(4, ERR_CANCELED, false);
}

TEST_F(a_request_that_is_answered_later_leaves_no_lock)
{
    locks_begin_lease();
    locks_take_flock();
    locks_ask();
    locks_end_lease(1);
    assert_int_equal(locks.replies[1], EIO);
    locks_answer(1, ERR_OK, true); /* The ensemble has queued the request anyway. */
    assert_int_equal(locks.fixture.call_count, 5);
    locks_expect_give_back(2);
    locks_expect_give_back(3);
    locks_expect_lock_op(4, WIRE__LOCK_TYPE__LOCK_TYPE_NONE, LOCKS_TICKET);
    locks_answer(4, ERR_CANCELED, false);
    assert_int_equal(locks.fixture.call_count, 5);
}

TEST_F(an_owner_requests_a_lock_again_only_after_releasing_its_old_one)
{
    struct handle *other = handle_open(mount, locks.file, O_RDWR, getpid());
    locks_begin_lease();
    locks_take_flock();
    locks_ask();
    locks_end_lease(1);
    locks.fixture.status.lease_until_ms = 0;
    locks_ask_through(other, WIRE__LOCK_TYPE__LOCK_TYPE_WRITE);
    assert_int_equal(locks.fixture.call_count, 4);
    locks_answer(1, ERR_OK, false);
    assert_int_equal(locks.fixture.call_count, 5);
    locks_expect_give_back(4);
    locks_answer(4, ERR_OK, false);
    assert_int_equal(locks.fixture.call_count, 5);
    locks_answer(3, ERR_OK, false);
    assert_int_equal(locks.fixture.call_count, 6);
    locks_expect_lock_op(5, WIRE__LOCK_TYPE__LOCK_TYPE_WRITE, 0);
    locks_answer(5, ERR_OK, false);
    /* The page cache has the data that the dead file has read. */
    assert_int_equal(locks.replies[2], LOCKS_UNANSWERED);
    locks_invalidate();
    assert_int_equal(locks.replies[2], 0);
    owner_release_handle(other);
    handle_close(mount, other);
}

static void wait_ended(struct task *task, enum err err)
{
    task_fail(task, err);
}

TEST_F(a_publish_is_not_waited_for_after_the_end_of_the_lease)
{
    locks_begin_lease();
    locks_take_lock();
    locks_write_x();
    struct task *task = task_new(locks_request(), locks.file, sizeof *task);
    assert_non_null(task);
    task->handle = locks.handle;
    task->uninterruptible = true;
    task_publish(task, wait_ended);
    locks_end_lease(1);
    assert_int_equal(locks.replies[1], EIO);
    /* The publish in flight may still arrive, so the unlock follows it. */
    assert_int_equal(locks.fixture.call_count, 2);
    locks_commit(1);
    assert_int_equal(locks.fixture.call_count, 3);
    locks_expect_give_back(2);
}

TEST_F(a_dead_file_is_not_read_from_the_page_cache)
{
    locks_take_lock();
    assert_false(lease_forbids_page_cache(locks.file));
    locks.fixture.status.lease_valid = false;
    assert_true(lease_is_dead(mount, locks.handle));
    assert_int_equal(fixture_count(&locks.fixture, LOCKS_INO << 1, NULL), 1);
    /* A program that opens the file now does not fill the cache again either. */
    assert_true(lease_forbids_page_cache(locks.file));
}

TEST_F(a_file_that_was_refused_a_lock_lives_on)
{
    locks_ask();
    locks_answer(0, ERR_LOCKED, false);
    assert_int_equal(locks.replies[0], EAGAIN);
    locks_write_x();
    locks.fixture.status.lease_valid = false;
    assert_false(lease_is_dead(mount, locks.handle));
    assert_true(publish_is_pending(locks.file));
    owner_release_handle(locks.handle);
    assert_null(mount->releases); /* There is no lock to release. */
}

TEST_F(a_file_lives_on_if_no_program_was_told_of_its_lock)
{
    locks_ask();
    locks_answer(0, ERR_TIMEOUT, false);
    locks.fixture.status.lease_valid = false;
    assert_false(lease_is_dead(mount, locks.handle));
    locks.fixture.status.lease_valid = true;
    locks_ask();
    locks_answer(1, ERR_LOCKED, false);
    owner_release_handle(locks.handle); /* The first request may have been granted anyway. */
    assert_int_equal(locks.fixture.call_count, 3);
    locks_expect_give_back(2);
}

TEST_F(a_lost_session_does_not_affect_files_without_locks)
{
    struct handle *other = handle_open(mount, locks.file, O_RDWR, getpid());
    locks_take_flock();
    locks_ask();
    locks_answer(1, ERR_OK, true);
    locks_write_through(other);
    locks.fixture.status.session = 0;
    locks.fixture.status.lease_valid = false;
    lease_session_lost(mount);
    assert_int_equal(locks.replies[1], EIO);
    assert_true(locks.handle->dead);
    /* If the publish were sent now, it would end with the session. */
    assert_true(publish_is_pending(locks.file));
    assert_false(publish_is_in_flight(locks.file));
    assert_false(lease_is_dead(mount, other));
    handle_close(mount, other);
}

/* ---- grants ---- */

/* The mount asks whether the ticket still waits, and learns that it does not. */
static void look(uint64_t session, bool lease_valid)
{
    locks_ask();
    locks_answer(0, ERR_OK, true);
    lock_attached(mount);
    assert_int_equal(locks.fixture.call[1].lock_ticket, LOCKS_TICKET);
    locks.fixture.status.session = session;
    locks.fixture.status.lease_valid = lease_valid;
    locks_answer(1, ERR_OK, false);
}

TEST_F(a_ticket_that_no_longer_waits_is_granted)
{
    look(LOCKS_SESSION, true);
    assert_int_equal(locks.replies[0], 0);
}

TEST_F(a_waiter_needs_no_lease)
{
    look(LOCKS_SESSION, false);
    locks_grant();
    assert_int_equal(locks.replies[0], LOCKS_UNANSWERED);
    assert_false(lease_is_dead(mount, locks.handle));
    /* Only an attach revives a lease. */
    locks.fixture.status.lease_valid = true;
    lock_attached(mount);
    assert_int_equal(locks.fixture.call_count, 3);
    assert_int_equal(locks.fixture.call[2].lock_ticket, LOCKS_TICKET);
    locks_answer(2, ERR_OK, false);
    assert_int_equal(locks.replies[0], 0);
    locks.fixture.status.lease_valid = false;
    assert_true(lease_is_dead(mount, locks.handle));
}

TEST_F(a_lock_that_is_granted_at_once_waits_for_the_lease_too)
{
    locks_ask();
    locks.fixture.status.lease_valid = false;
    locks_answer(0, ERR_OK, false);
    assert_int_equal(locks.replies[0], LOCKS_UNANSWERED);
    locks.fixture.status.lease_valid = true;
    lock_attached(mount);
    assert_int_equal(locks.fixture.call[1].lock_ticket, LOCKS_TICKET);
    locks_answer(1, ERR_OK, false);
    assert_int_equal(locks.replies[0], 0);
}

TEST_F(without_a_lease_nothing_is_granted)
{
    locks_ask_for(locks.handle, (struct lock_wanted){.space = WIRE__LOCK_SPACE__LOCK_SPACE_RANGE,
                                                     .type = WIRE__LOCK_TYPE__LOCK_TYPE_WRITE});
    locks.fixture.status.lease_valid = false;
    locks_answer(0, ERR_OK, false);
    assert_int_equal(locks.replies[0], EIO);
    assert_int_equal(locks.fixture.call_count, 2);
    locks_expect_give_back(1);
    locks_answer(1, ERR_OK, false);
    assert_false(lease_is_dead(mount, locks.handle)); /* The handle has never held a lock. */
}

TEST_F(a_new_session_does_not_have_the_lock)
{
    look(LOCKS_SESSION + 1, true);
    assert_int_equal(locks.replies[0], EIO);
    locks_expect_lock_op(2, WIRE__LOCK_TYPE__LOCK_TYPE_NONE, LOCKS_TICKET);
    locks_answer(2, ERR_OK, false);
}

/* ---- writes that name their lock ---- */

/* Publishes the file's pending changes. Returns the lock that the write names. */
static uint64_t publish_fence(void)
{
    size_t index = locks.fixture.call_count;
    assert_true(publish_now(locks.file, NULL));
    assert_int_equal(locks.fixture.call_count, index + 1);
    assert_int_equal(locks.fixture.call[index].op, WIRE__OP__BODY_WRITE);
    return locks.fixture.call[index].fence;
}

/* Ends the session; the mount gets a new session at once. */
static void lose_session(void)
{
    locks.fixture.status.session = LOCKS_TICKET + 1;
    lease_session_lost(mount);
}

TEST_F(a_write_names_the_lock_of_its_descriptor)
{
    struct handle *other = handle_open(mount, locks.file, O_RDWR, getpid());
    locks_write_x();
    assert_int_equal(publish_fence(), 0);
    locks_commit(0);
    locks_ask_for(locks.handle, (struct lock_wanted){.space = WIRE__LOCK_SPACE__LOCK_SPACE_FLOCK,
                                                     .type = WIRE__LOCK_TYPE__LOCK_TYPE_READ});
    locks_answer(1, ERR_OK, false);
    locks_write_through(other);
    assert_int_equal(publish_fence(), 0);
    locks_commit(2);
    locks_write_x();
    locks_write_through(other); /* Both writes go into one patch. */
    assert_int_equal(publish_fence(), LOCKS_TICKET);
    locks_commit(3);
    handle_close(mount, other);
}

TEST_F(a_lock_on_bytes_covers_all_descriptors_of_its_process)
{
    struct handle *other = handle_open(mount, locks.file, O_RDWR, getpid());
    struct handle *parent = handle_open(mount, locks.file, O_RDWR, getppid());
    locks_take_lock();
    locks_write_through(parent);
    assert_int_equal(publish_fence(), 0);
    locks_commit(1);
    locks_write_through(other);
    assert_int_equal(publish_fence(), LOCKS_TICKET);
    locks_commit(2);
    locks_write_through(other);
    lose_session();
    assert_true(locks.handle->dead);
    assert_false(other->dead);
    assert_false(publish_is_pending(locks.file));
    assert_int_equal(handle_take_error(other), ERR_SESSION_EXPIRED);
    handle_close(mount, other);
    handle_close(mount, parent);
}

TEST_F(a_change_by_path_names_the_lock_of_its_process)
{
    assert_int_equal(publish_set_length(mount, locks.file, 0), ERR_OK);
    owner_guard_path(locks.file, getpid());
    assert_int_equal(publish_fence(), 0);
    locks_commit(0);
    locks_ask_for(locks.handle, (struct lock_wanted){.space = WIRE__LOCK_SPACE__LOCK_SPACE_FLOCK,
                                                     .type = WIRE__LOCK_TYPE__LOCK_TYPE_WRITE});
    locks_answer(1, ERR_OK, false);
    assert_int_equal(publish_set_length(mount, locks.file, 0), ERR_OK);
    owner_guard_path(locks.file, getppid());
    assert_int_equal(publish_fence(), 0);
    locks_commit(2);
    assert_int_equal(publish_set_length(mount, locks.file, 0), ERR_OK);
    owner_guard_path(locks.file, getpid());
    assert_int_equal(publish_fence(), LOCKS_TICKET);
    locks_commit(3);
}

TEST_F(a_process_that_lost_a_lock_changes_nothing_by_path_until_it_has_another)
{
    locks_take_lock();
    assert_false(lease_is_lost_to(mount, locks.file, getpid()));
    lose_session();
    assert_true(lease_is_lost_to(mount, locks.file, getpid()));
    assert_false(lease_is_lost_to(mount, locks.file, getppid()));
    struct handle *anew = handle_open(mount, locks.file, O_RDWR, getpid());
    assert_true(lease_is_lost_to(mount, locks.file, getpid()));
    locks_expect_give_back(1);
    locks_answer(1, ERR_OK, false);
    locks_ask_through(anew, WIRE__LOCK_TYPE__LOCK_TYPE_WRITE);
    locks_answer(2, ERR_OK, false);
    locks_invalidate();
    assert_int_equal(locks.replies[1], 0);
    assert_false(lease_is_lost_to(mount, locks.file, getpid()));
    owner_release_handle(anew);
    handle_close(mount, anew);
}

TEST_F(a_write_in_the_next_session_names_the_lock_of_the_last_one)
{
    struct handle *closed = handle_open(mount, locks.file, O_RDWR, getpid());
    locks_ask_for(closed, (struct lock_wanted){.space = WIRE__LOCK_SPACE__LOCK_SPACE_FLOCK,
                                               .type = WIRE__LOCK_TYPE__LOCK_TYPE_WRITE});
    locks_answer(0, ERR_OK, false);
    locks_write_through(closed);
    assert_int_equal(publish_fence(), LOCKS_TICKET);
    locks_write_through(closed);
    owner_release_handle(closed); /* the unlock waits for both writes */
    handle_close(mount, closed);
    lose_session();
    locks_answer(1, ERR_SESSION_EXPIRED, false);
    assert_int_equal(locks.fixture.call_count, 3);
    assert_int_equal(locks.fixture.call[2].fence, LOCKS_TICKET);
    locks_answer(2, ERR_LOCK_LOST, false);
    assert_false(publish_is_pending(locks.file));
    assert_int_equal(locks.fixture.call_count, 3); /* The lock has gone with its session. */
}

TEST_F(a_write_after_an_unlock_names_no_lock)
{
    locks_take_lock();
    publish_require_version(mount, locks.file, locks.handle, 0);
    locks_write_x(); /* A change on condition of a version waits for its writer. */
    locks_ask_for(locks.handle, (struct lock_wanted){.space = WIRE__LOCK_SPACE__LOCK_SPACE_RANGE,
                                                     /* unlocks only a part of the range */
                                                     .start = 1});
    locks_expect_give_back(1);
    locks_answer(1, ERR_OK, false);
    locks_write_x();
    publish_mark_complete(locks.handle);
    assert_int_equal(publish_fence(), 0);
    locks_commit(2);
}

TEST_F(a_changed_flock_is_not_named_until_it_is_granted)
{
    struct lock_wanted wanted = {.space = WIRE__LOCK_SPACE__LOCK_SPACE_FLOCK,
                                 .type = WIRE__LOCK_TYPE__LOCK_TYPE_READ};
    locks_ask_for(locks.handle, wanted);
    locks_answer(0, ERR_OK, false);
    locks_write_x();
    wanted.type = WIRE__LOCK_TYPE__LOCK_TYPE_WRITE;
    wanted.wait = true;
    locks_ask_for(locks.handle, wanted);
    locks_answer(1, ERR_OK, true);
    assert_int_equal(publish_fence(), 0);
    locks_commit(2);
    locks_write_x();
    locks_grant();
    assert_int_equal(locks.replies[1], 0);
    assert_int_equal(publish_fence(), 0);
    locks_commit(3);
    locks_write_x();
    assert_int_equal(publish_fence(), LOCKS_TICKET);
    locks_commit(4);
}

TEST_F(a_refused_lock_is_lost)
{
    locks_take_flock();
    locks_write_x();
    struct task *task = task_new(locks_request(), locks.file, sizeof *task);
    assert_non_null(task);
    task->handle = locks.handle;
    task_publish(task, wait_ended);
    assert_int_equal(locks.fixture.call[1].fence, LOCKS_TICKET);
    locks_write_x(); /* a second write while the first is in flight */
    locks_answer(1, ERR_LOCK_LOST, false);
    assert_int_equal(locks.replies[1], EIO);
    assert_true(lease_is_dead(mount, locks.handle));
    assert_int_equal(mount->lease->lost_locks, 1);
    assert_false(publish_is_pending(locks.file));
    assert_int_equal(locks.fixture.call_count, 3);
    locks_expect_give_back(2);
    locks_answer(2, ERR_OK, false);
}
