/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/locks/lease and of its effect on locks. A program that may lose a lock is told at once, a program that
 * only waits keeps waiting, and no lock is left without an owner.
 */
#include "fs/mount/locks/lease.h"

#include <signal.h>
#include <sys/file.h>
#include <sys/wait.h>

#include "common/base/clock.h"
#include "fs/mount/ops/ops.h"
#include "tests/lib/emulator.h"
#include "tests/lib/locks.h"

FIXTURE(void, locks_setup, locks_teardown);

/* Starts a request through `locker` that waits for a publish. */
static void start_fsync(bool uninterruptible)
{
    struct task *task = task_new(fixture_request("fsync"), file, sizeof *task);
    assert_non_null(task);
    task->handle = locker;
    task->uninterruptible = uninterruptible;
    task_publish(task, task_fail);
}

static void renew_lease(void)
{
    env.status.lease_valid = true;
    env.status.lease_until_ms = 0;
    lease_attached(mount);
}

/* The lease ends and returns, and the session survives. */
static void interrupt_lease(void)
{
    env.status.lease_valid = false;
    assert_true(lease_is_dead(mount, locker));
    renew_lease();
    locks_invalidate();
}

/* ---- The end of the lease ---- */

TEST_F(a_waiter_whose_file_has_a_lock_is_told_at_the_end_of_the_lease)
{
    locks_shorten_lease();
    locks_take_flock();
    locks_queue();
    locks_wait();
    assert_true(clock_boottime_ms() >= env.status.lease_until_ms);
    assert_true(locker->dead);
    /* The session may live on: the ticket is cancelled, and a grant that came first is released. */
    expect_events("fcntl -> EIO; cancel 90");
    locks_answer("cancel");
    expect_events("unlock");
}

TEST_F(a_lease_that_is_renewed_ends_later)
{
    locks_shorten_lease();
    locks_take_flock();
    locks_queue();
    env.status.lease_until_ms += LOCKS_LEASE_MS;
    locks_wait();
    assert_true(clock_boottime_ms() >= env.status.lease_until_ms);
    expect_events("fcntl -> EIO; cancel 90");
    answer_error("cancel", ERR_CANCELED);
}

TEST_F(a_request_that_is_answered_later_leaves_no_lock)
{
    locks_shorten_lease();
    locks_take_flock();
    locks_lock(locker);
    locks_wait();
    expect_events("lock; fcntl -> EIO");
    answer_ok("lock", .queued = true, .zxid = LOCKS_TICKET);
    answer_error("cancel", ERR_CANCELED);
    expect_events("cancel 90");
}

TEST_F(an_owner_requests_a_lock_again_only_after_releasing_its_old_one)
{
    struct handle *other = file_open(O_RDWR, getpid());
    locks_shorten_lease();
    locks_take_flock();
    locks_lock(locker);
    locks_wait();
    renew_lease();
    locks_invalidate();
    locks_lock(other);
    expect_events("lock; fcntl -> EIO; unlock");
    locks_answer("lock");
    fixture_answer(&env.call[3], ERR_OK, WIRE(Answer, answer, )); /* the newest unlock */
    expect_events("unlock");
    fixture_answer(&env.call[2], ERR_OK, WIRE(Answer, answer, )); /* the unlock before it */
    locks_answer("lock");
    expect_events("lock; fcntl -> OK");
}

TEST_F(no_program_waits_for_a_publish_after_the_end_of_the_lease)
{
    locks_shorten_lease();
    locks_take_lock();
    locks_write(locker);
    start_fsync(true /* uninterruptible */);
    locks_wait();
    expect_events("write 0:x fence=90; fsync -> EIO");
    /* The publish in flight may still arrive, so the unlock follows it. */
    owner_release_handle(locker);
    renew_lease();
    expect_events("");
    locks_commit();
    expect_events("unlock");
}

TEST_F(a_dead_file_is_not_read_from_the_page_cache)
{
    locks_take_lock();
    assert_false(lease_forbids_page_cache(file));
    env.status.lease_valid = false;
    assert_true(lease_is_dead(mount, locker));
    assert_int_equal(fixture_invalidations(FILE_NODEID, NULL), 1);
    /* A program that opens the file now does not fill the cache again either. */
    assert_true(lease_forbids_page_cache(file));
}

TEST_F(a_file_that_was_refused_a_lock_lives_on)
{
    locks_lock(locker);
    answer_error("lock", ERR_LOCKED);
    expect_events("lock; fcntl -> EAGAIN");
    locks_write(locker);
    env.status.lease_valid = false;
    assert_false(lease_is_dead(mount, locker));
    assert_true(publish_is_pending(file));
    owner_release_handle(locker);
    assert_null(mount->locks->releases);
}

TEST_F(a_file_lives_on_if_no_program_was_told_of_its_lock)
{
    locks_lock(locker);
    answer_error("lock", ERR_TIMEOUT);
    env.status.lease_valid = false;
    assert_false(lease_is_dead(mount, locker));
    env.status.lease_valid = true;
    locks_lock(locker);
    answer_error("lock", ERR_LOCKED);
    /* The close sends an unlock, because the request that timed out may have been granted anyway. */
    owner_release_handle(locker);
    expect_events("lock; fcntl -> ETIMEDOUT; lock; fcntl -> EAGAIN; unlock");
}

TEST_F(a_lost_session_does_not_affect_the_files_of_processes_without_locks)
{
    struct handle *other = file_open(O_RDWR, getppid());
    locks_take_flock();
    locks_queue();
    file_write(0, "x");
    handle_note_write(other, getppid());
    env.status.session = 0;
    env.status.lease_valid = false;
    lease_session_lost(mount);
    expect_events("fcntl -> EIO");
    assert_true(locker->dead);
    /* The publish is held back, because it would fail if it were sent in the lost session. */
    assert_true(publish_is_pending(file) && !publish_is_in_flight(file));
    assert_false(lease_is_dead(mount, other));
}

/* ---- Dead descriptors keep their locks ---- */

TEST_F(a_dead_descriptor_keeps_its_lock_and_delays_a_reload_until_its_close)
{
    locks_take_lock();
    interrupt_lease();
    expect_events("");
    assert_true(lease_is_needed(mount));
    locks_close(locker);
    expect_events("close -> EIO; unlock");
    locks_answer("unlock");
    assert_false(lease_is_needed(mount));
}

TEST_F(a_dead_descriptor_unlocks)
{
    struct fuse_file_info fi = {.fh = (uint64_t)(uintptr_t)locker, .lock_owner = USUAL_OWNER};
    locks_take_flock();
    interrupt_lease();
    ops_flock(fixture_request("flock"), FILE_NODEID, &fi, LOCK_EX);
    expect_events("flock -> EIO");
    ops_flock(fixture_request("flock"), FILE_NODEID, &fi, LOCK_UN);
    expect_events("flock -> EIO; unlock flock");
    locks_answer("unlock");
    assert_false(lease_is_needed(mount));
}

/* Sends F_SETLK for ten bytes through the handle. */
static void set_ten_bytes(struct handle *handle, short type, off_t start)
{
    struct fuse_file_info fi = {.fh = (uint64_t)(uintptr_t)handle, .lock_owner = USUAL_OWNER};
    struct flock lock = {.l_type = type, .l_start = start, .l_len = 10, .l_pid = getpid()};
    ops_setlk(fixture_request("fcntl"), FILE_NODEID, &fi, &lock, 0 /* sleep */);
}

TEST_F(an_unlock_through_one_dead_descriptor_leaves_the_ranges_of_another)
{
    struct handle *other = file_open(O_RDWR, getpid());
    set_ten_bytes(locker, F_WRLCK, 20);
    const struct fixture_call lock = *fixture_call("lock");
    locks_answer("lock");
    set_ten_bytes(other, F_WRLCK, 40);
    locks_answer("lock");
    locks_invalidate();
    expect_events("lock; fcntl -> OK; lock; fcntl -> OK");
    env.status.lease_valid = false;
    assert_true(lease_is_dead(mount, other));
    interrupt_lease();
    set_ten_bytes(locker, F_UNLCK, 20);
    expect_events("fcntl -> EIO; unlock");
    assert_int_equal(fixture_call("unlock")->lock_start, 20);
    assert_int_equal(fixture_call("unlock")->lock_end, lock.lock_end);
    locks_answer("unlock");
    assert_true(lease_is_needed(mount));
}

TEST_F(a_lost_session_leaves_no_lock_that_delays_a_reload)
{
    locks_take_flock();
    interrupt_lease();
    lease_session_lost(mount);
    assert_false(lease_is_needed(mount));
    expect_events("");
}

TEST_F(a_repeated_request_that_fails_at_the_end_of_the_lease_releases_nothing)
{
    locks_shorten_lease();
    locks_take_flock();
    locks_ask(locker, FLOCK, WRITE, );
    locks_wait();
    locks_answer("lock");
    expect_events("lock flock; flock -> EIO");
}

TEST_F(the_writes_of_a_job_are_published_before_its_dead_lock_is_released)
{
    struct handle *other = file_open(O_RDWR, getpid());
    locks_take_flock();
    env.status.lease_valid = false;
    assert_true(lease_is_dead(mount, locker));
    locks_write(other);
    owner_release_handle(locker);
    expect_events(""); /* The session may be lost. */
    renew_lease();
    expect_events("write 0:x");
    locks_commit();
    expect_events("unlock flock");
}

TEST_F(a_new_flock_of_the_same_process_replaces_its_dead_one)
{
    env.tid = getppid(); /* qemu-user shows a process the start of the asking thread as its own. */
    struct handle *reopened = file_open(O_RDWR, getpid());
    locks_take_flock();
    interrupt_lease();
    locks_ask(reopened, FLOCK, WRITE, .owner = USUAL_OWNER + 1);
    expect_events("unlock flock; lock flock owner=6");
    answer_error("lock", ERR_LOCKED);
}

TEST_F(a_process_that_has_only_the_pid_of_the_holder_replaces_nothing)
{
    struct handle *other = file_open(O_RDWR, getpid());
    locks_take_flock();
    locker->locks->granted_ms = 1; /* before this process began */
    interrupt_lease();
    locks_ask(other, FLOCK, WRITE, .owner = USUAL_OWNER + 1);
    expect_events("lock flock owner=6");
    answer_error("lock", ERR_LOCKED);
}

TEST_F(a_new_byte_range_lock_survives_the_close_of_the_dead_descriptor)
{
    struct handle *reopened = file_open(O_RDWR, getpid());
    locks_take_lock();
    interrupt_lease();
    locks_lock(reopened);
    locks_answer("unlock");
    locks_answer("lock");
    locks_invalidate();
    locks_close(locker);
    expect_events("unlock; lock; fcntl -> OK; close -> EIO");
}

/* ---- Grants ---- */

/* Queues a lock request and lets the mount query its ticket. The replica answers that the ticket no longer waits. By
 * then the mount has this session and this state of its lease. */
static void query_ticket(uint64_t session, bool lease_valid)
{
    locks_queue();
    lock_query_tickets(mount, false /* only_due */);
    expect_events("query 90");
    env.status.session = session;
    env.status.lease_valid = lease_valid;
    locks_answer("query");
}

/* Makes the lease valid again, which only an attach to a replica can do. The mount must then query the ticket and grant
 * the lock. */
static void expect_grant_after_attach(void)
{
    env.status.lease_valid = true;
    lock_query_tickets(mount, false /* only_due */);
    locks_answer("query");
    expect_events("query 90; fcntl -> OK");
}

TEST_F(a_ticket_that_no_longer_waits_is_granted)
{
    query_ticket(LOCKS_SESSION, true);
    expect_events("fcntl -> OK");
}

TEST_F(a_waiter_needs_no_lease)
{
    query_ticket(LOCKS_SESSION, false);
    locks_grant();
    assert_false(lease_is_dead(mount, locker));
    expect_events("");
    expect_grant_after_attach();
    env.status.lease_valid = false;
    assert_true(lease_is_dead(mount, locker));
}

TEST_F(a_lock_that_is_granted_at_once_waits_for_the_lease_too)
{
    locks_lock(locker);
    env.status.lease_valid = false;
    locks_answer("lock");
    expect_events("lock");
    expect_grant_after_attach();
}

TEST_F(no_lock_is_granted_without_a_lease)
{
    locks_ask(locker, RANGE, WRITE, .wait = false);
    env.status.lease_valid = false;
    locks_answer("lock");
    expect_events("lock; fcntl -> EIO; unlock");
    locks_answer("unlock");
    assert_false(lease_is_dead(mount, locker)); /* The handle has never held a lock. */
}

TEST_F(a_new_session_does_not_have_the_lock)
{
    query_ticket(LOCKS_SESSION + 1, true);
    expect_events("fcntl -> EIO; cancel 90");
    locks_answer("cancel");
}

/* ---- Writes that name their lock ---- */

/* Publishes the pending changes, compares the events, and commits the write. */
#define expect_publish(text) \
    (assert_true(publish_now(file, NULL)), expect_events(text), locks_commit())

/* Ends the session; the mount gets a new session at once. */
static void lose_session(void)
{
    env.status.session = LOCKS_TICKET + 1;
    lease_session_lost(mount);
}

static void truncate_by_path(pid_t pid)
{
    assert_int_equal(publish_set_length(mount, file, 0), ERR_OK);
    owner_guard_path(file, pid);
}

TEST_F(a_write_names_the_lock_of_its_descriptor)
{
    struct handle *other = file_open(O_RDWR, getpid());
    locks_write(locker);
    expect_publish("write 0:x");
    locks_ask(locker, FLOCK, READ, );
    locks_answer("share");
    locks_write(other);
    expect_publish("share flock; flock -> OK; write 0:x");
    locks_write(locker);
    locks_write(other); /* Both writes go into one patch. */
    expect_publish("write 0:x fence=90");
}

TEST_F(a_lock_on_bytes_covers_all_descriptors_of_its_process)
{
    struct handle *other = file_open(O_RDWR, getpid());
    locks_take_lock();
    locks_write(file_open(O_RDWR, getppid()));
    expect_publish("write 0:x");
    locks_write(other);
    expect_publish("write 0:x fence=90");
    locks_write(other);
    lose_session();
    assert_true(locker->dead && !other->dead);
    assert_false(publish_is_pending(file));
    assert_int_equal(handle_take_error(other), ERR_SESSION_EXPIRED);
}

TEST_F(a_change_by_path_names_the_lock_of_its_process)
{
    truncate_by_path(getpid());
    expect_publish("write truncate");
    locks_take_flock();
    truncate_by_path(getppid());
    expect_publish("write truncate");
    truncate_by_path(getpid());
    expect_publish("write truncate fence=90");
}

TEST_F(a_process_that_lost_a_lock_changes_nothing_by_path_until_it_has_another)
{
    locks_take_lock();
    assert_false(lease_is_lost_to(mount, file, getpid()));
    lose_session();
    assert_true(lease_is_lost_to(mount, file, getpid()));
    assert_false(lease_is_lost_to(mount, file, getppid()));
    struct handle *reopened = file_open(O_RDWR, getpid());
    assert_true(lease_is_lost_to(mount, file, getpid()));
    locks_lock(reopened);
    locks_answer("lock");
    locks_invalidate();
    expect_events("lock; fcntl -> OK");
    assert_false(lease_is_lost_to(mount, file, getpid()));
}

TEST_F(the_write_of_a_closed_file_is_not_sent_in_the_next_session)
{
    struct handle *closed = file_open(O_RDWR, getpid());
    locks_ask(closed, FLOCK, WRITE, );
    locks_answer("lock");
    locks_write(closed);
    assert_true(publish_now(file, NULL));
    expect_events("lock flock; flock -> OK; write 0:x fence=90");
    locks_write(closed);
    publish_note_ended_writer(file, closed);
    owner_release_handle(closed); /* The unlock waits for both writes. */
    handle_close(mount, closed);
    lose_session();
    answer_error("write", ERR_SESSION_EXPIRED);
    assert_null(file->publish);
    expect_events("");
}

TEST_F(the_write_of_a_killed_process_is_not_kept_although_it_is_gone_before_its_call_fails)
{
    skip_if_emulated();
    pid_t writer = fork();
    assert_true(writer >= 0);
    if (writer == 0) {
        _exit(raise(SIGSTOP));
    }
    assert_int_equal(waitpid(writer, NULL, WUNTRACED), writer);
    struct handle *handle = file_open(O_WRONLY, writer);
    assert_int_equal(publish_write(mount, file, 0, "x", 1), ERR_OK);
    handle_note_write(handle, writer);
    publish_unasked(file);
    expect_events("write 0:x");
    /* The signal stays pending while the process is stopped, as while it waits for the mount. */
    assert_int_equal(kill(writer, SIGTERM), 0);
    lose_session();
    assert_int_equal(kill(writer, SIGKILL), 0);
    assert_int_equal(waitpid(writer, NULL, 0), writer);
    answer_error("write", ERR_SESSION_EXPIRED);
    assert_null(file->publish);
}

TEST_F(a_write_after_an_unlock_names_no_lock)
{
    locks_take_lock();
    publish_require_version(mount, file, locker, 0);
    /* A conditional change stays unpublished until its writer completes it. */
    locks_write(locker);
    locks_ask(locker, RANGE, NONE, .start = 1); /* This unlocks only a part of the range. */
    locks_answer("unlock");
    locks_write(locker);
    publish_mark_complete(locker);
    expect_publish("unlock; F_UNLCK -> OK; write 0:x if_version");
}

TEST_F(a_changed_flock_is_not_named_until_it_is_granted)
{
    locks_ask(locker, FLOCK, READ, );
    locks_answer("share");
    locks_write(locker);
    locks_ask(locker, FLOCK, WRITE, .wait = true);
    answer_ok("lock", .queued = true, .zxid = LOCKS_TICKET);
    expect_publish("share flock; flock -> OK; lock flock; write 0:x");
    locks_write(locker);
    locks_grant();
    expect_publish("flock -> OK; write 0:x");
    locks_write(locker);
    expect_publish("write 0:x fence=90");
}

TEST_F(a_lock_is_lost_if_a_write_under_it_is_refused)
{
    locks_take_flock();
    locks_write(locker);
    start_fsync(false /* uninterruptible */);
    locks_write(locker);
    answer_error("write", ERR_LOCK_LOST);
    assert_true(lease_is_dead(mount, locker));
    assert_int_equal(mount->lease->lost_locks, 1);
    assert_false(publish_is_pending(file));
    locks_invalidate();
    expect_events("write 0:x fence=90; fsync -> EIO; unlock flock");
    locks_answer("unlock");
}
