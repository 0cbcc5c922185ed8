/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/locks/lease and of its effect on locks. A program that may have lost a lock waits, one that
 * has lost it is told at once, and no lock is left without an owner.
 */
#include "fs/mount/locks/lease.h"

#include <signal.h>
#include <sys/file.h>
#include <sys/wait.h>

#include "common/base/clock.h"
#include "fs/mount/ops/ops.h"
#include "fs/mount/publish/reader.h"
#include "tests/lib/emulator.h"
#include "tests/lib/locks.h"

int fuse_reply_attr(fuse_req_t req, const struct stat *attr, double attr_timeout)
{
    (void)attr, (void)attr_timeout;
    return fuse_reply_err(req, 0);
}

int fuse_reply_write(fuse_req_t req, size_t count)
{
    (void)count;
    return fuse_reply_err(req, 0);
}

int fuse_reply_buf(fuse_req_t req, const char *buf, size_t size)
{
    (void)buf, (void)size;
    return fuse_reply_err(req, 0);
}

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

static void end_lease(void)
{
    env.status.lease_valid = false;
    lease_attached(mount); /* as the timer does */
}

/* Ends the session; the mount gets a new session at once. */
static void lose_session(void)
{
    env.status.session = LOCKS_TICKET + 1;
    lease_session_lost(mount);
}

/* Sends READ through the handle. A direct read names a lock owner. */
static void start_read(const struct handle *handle, bool is_for_pages)
{
    struct fuse_file_info fi = {.fh = (uint64_t)(uintptr_t)handle,
                                .lock_owner = is_for_pages ? 0 : USUAL_OWNER};
    ops_read(fixture_request("read"), FILE_NODEID, 1, 0, &fi);
}

static void start_write(bool is_page)
{
    struct fuse_file_info fi = {.fh = (uint64_t)(uintptr_t)locker, .writepage = is_page};
    locker->room_bytes = UINT32_MAX;
    ops_write(fixture_request("pwrite"), FILE_NODEID, "x", 1, 0, &fi);
}

/* Takes a lock on a cached file of a `hard` mount, and lets the lease end. */
static void begin_doubt(void)
{
    locker->direct = true;
    content_set(mount, file, content_new("", 0, file->attr.mzxid));
    locks_take_flock();
    end_lease();
    assert_true(order_inode_waits(mount, FILE_NODEID));
    locks_invalidate();
}

/* ---- The end of the lease ---- */

TEST_F(the_end_of_the_lease_drops_the_pages_of_a_locked_file)
{
    locks_shorten_lease();
    locks_take_flock();
    env.status.lease_until_ms += LOCKS_LEASE_MS;
    env.holds_lease = false;
    RUN_UNTIL(order_inode_waits(mount, FILE_NODEID));
    assert_true(clock_boottime_ms() >= env.status.lease_until_ms);
    assert_true(doubt_covers_inode(mount, file));
    assert_false(locker->dead);
}

TEST_F(the_calls_of_a_locked_file_wait_for_the_lease_and_then_go_on)
{
    struct fuse_file_info fi = {.fh = (uint64_t)(uintptr_t)locker};
    begin_doubt();
    ops_getattr(fixture_request("getattr"), FILE_NODEID, &fi);
    start_read(locker, false /* is_for_pages */);
    start_write(false /* is_page */);
    ops_fallocate(fixture_request("fallocate"), FILE_NODEID, 0, 0, 2, &fi);
    ops_setattr(fixture_request("ftruncate"), FILE_NODEID, &(struct stat){.st_size = 3},
                FUSE_SET_ATTR_SIZE, &fi);
    end_lease();
    expect_events("");
    assert_false(publish_is_pending(file));
    renew_lease();
    locks_invalidate();
    assert_null(mount->tasks->first);
    assert_int_equal(publish_length(file, locker), 3);
    assert_false(doubt_covers_inode(mount, file));
    expect_events("getattr -> OK; read -> OK; pwrite -> OK; fallocate -> OK; ftruncate -> OK");
}

TEST_F(a_call_that_waits_for_the_lease_fails_with_the_session)
{
    begin_doubt();
    start_write(false /* is_page */);
    lose_session();
    locks_wait();
    expect_events("pwrite -> EIO");
    assert_false(publish_is_pending(file));
    /* A program that opens the file now does not fill the cache again either. */
    assert_true(lease_forbids_page_cache(file));
}

TEST_F(a_call_of_a_soft_mount_gives_up_and_leaves_the_descriptor_alive)
{
    begin_doubt();
    env.options.hard = false;
    env.status.leader = 0;
    mount_note_outage(mount, ERR_NO_LEADER);
    start_read(locker, false /* is_for_pages */);
    expect_events("read -> ETIMEDOUT");
    assert_false(locker->dead);
}

TEST_F(the_writeback_of_a_page_does_not_wait_for_the_lease)
{
    begin_doubt();
    start_write(true /* is_page */);
    expect_events("pwrite -> OK");
}

TEST_F(a_page_fault_goes_on_for_an_invalidation_and_its_page_is_dropped_again)
{
    begin_doubt();
    start_read(locker, true /* is_for_pages */);
    start_read(locker, false /* is_for_pages */);
    end_lease();
    expect_events("");
    order_inode(mount, FILE_NODEID, false /* attr_only */);
    end_lease();
    expect_events("read -> OK");
    locks_invalidate();
    /* The next page fault would go on for that drop, and so on. */
    start_read(locker, true /* is_for_pages */);
    end_lease();
    assert_false(order_inode_waits(mount, FILE_NODEID));
    task_fail(mount->tasks->first->next, ERR_CANCELED);
    end_lease();
    assert_true(order_inode_waits(mount, FILE_NODEID));
    renew_lease();
    expect_events("read -> EINTR; read -> OK");
}

TEST_F(another_program_reads_a_file_in_doubt_and_its_pages_are_dropped_again)
{
    struct handle *other = file_open(O_RDONLY, getppid());
    assert_int_equal(reader_open(mount, other, &file->kinode, 0, NULL), ERR_OK);
    begin_doubt();
    start_read(other, true /* is_for_pages */);
    expect_events("read -> OK");
    end_lease();
    assert_true(order_inode_waits(mount, FILE_NODEID));
}

TEST_F(a_waiter_whose_file_has_a_lock_waits_on_without_a_lease)
{
    locks_take_flock();
    locks_queue();
    end_lease();
    renew_lease();
    locks_grant();
    locks_invalidate();
    expect_events("fcntl -> OK");
}

TEST_F(a_request_that_is_answered_after_its_descriptor_has_died_leaves_no_lock)
{
    locks_take_flock();
    locks_lock(locker);
    lease_refused(mount, file, LOCKS_TICKET);
    locks_wait();
    expect_events("lock; fcntl -> EIO");
    answer_ok("lock", .queued = true, .zxid = LOCKS_TICKET);
    answer_error("cancel", ERR_CANCELED);
    expect_events("cancel 90");
}

TEST_F(a_publish_and_the_unlock_behind_it_outlast_the_lease)
{
    locks_take_lock();
    locks_write(locker);
    end_lease();
    assert_true(publish_is_pending(file) && lease_is_needed(mount));
    owner_release_handle(locker);
    expect_events(""); /* The session may be lost. */
    renew_lease();
    expect_events("write 0:x fence=90");
    locks_commit();
    expect_events("unlock");
}

TEST_F(a_file_that_was_refused_a_lock_lives_on)
{
    locks_lock(locker);
    answer_error("lock", ERR_LOCKED);
    expect_events("lock; fcntl -> EAGAIN");
    locks_write(locker);
    env.status.lease_valid = false;
    assert_false(doubt_covers(mount, locker));
    assert_true(publish_is_pending(file));
    owner_release_handle(locker);
    assert_null(mount->locks->releases);
}

TEST_F(a_file_lives_on_if_no_program_was_told_of_its_lock)
{
    locks_lock(locker);
    answer_error("lock", ERR_TIMEOUT);
    env.status.lease_valid = false;
    assert_false(doubt_covers(mount, locker));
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
    assert_false(other->dead);
}

TEST_F(a_lost_session_leaves_no_lock_that_delays_a_reload)
{
    locks_take_flock();
    end_lease();
    assert_true(lease_is_needed(mount));
    lose_session();
    assert_false(lease_is_needed(mount));
    locks_close(locker);
    expect_events("close -> EIO");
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
    assert_false(doubt_covers(mount, locker));
    expect_events("");
    expect_grant_after_attach();
    env.status.lease_valid = false;
    assert_true(doubt_covers(mount, locker));
}

TEST_F(a_lock_that_is_granted_at_once_waits_for_the_lease_too)
{
    locks_lock(locker);
    env.status.lease_valid = false;
    locks_answer("lock");
    expect_events("lock");
    expect_grant_after_attach();
}

TEST_F(a_try_that_is_granted_without_a_lease_waits_for_the_lease)
{
    locks_ask(locker, RANGE, WRITE, .wait = false);
    env.status.lease_valid = false;
    locks_answer("lock");
    expect_events("lock");
    expect_grant_after_attach();
}

TEST_F(a_soft_mount_grants_no_try_without_a_lease)
{
    env.options.hard = false;
    locks_ask(locker, RANGE, WRITE, .wait = false);
    env.status.lease_valid = false;
    locks_answer("lock");
    expect_events("lock; fcntl -> EIO; unlock");
    locks_answer("unlock");
    assert_false(doubt_covers(mount, locker)); /* The handle has never held a lock. */
}

TEST_F(a_waiter_asks_again_in_a_new_session)
{
    query_ticket(LOCKS_SESSION + 1, true);
    expect_events("lock");
    answer_error("lock", ERR_DEADLOCK);
}

TEST_F(a_new_session_of_a_soft_mount_does_not_have_the_lock)
{
    env.options.hard = false;
    query_ticket(LOCKS_SESSION + 1, true);
    expect_events("fcntl -> EIO; cancel 90");
    locks_answer("cancel");
}

/* ---- Writes that name their lock ---- */

/* Publishes the pending changes, compares the events, and commits the write. */
#define expect_publish(text) \
    (assert_true(publish_now(file, NULL)), expect_events(text), locks_commit())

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
    assert_false(lease_is_lost_to(file, getpid()));
    lose_session();
    assert_true(lease_is_lost_to(file, getpid()));
    assert_false(lease_is_lost_to(file, getppid()));
    struct handle *reopened = file_open(O_RDWR, getpid());
    assert_true(lease_is_lost_to(file, getpid()));
    locks_lock(reopened);
    locks_answer("lock");
    locks_invalidate();
    expect_events("lock; fcntl -> OK");
    assert_false(lease_is_lost_to(file, getpid()));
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
    env.options.hard = false;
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
    assert_true(locker->dead);
    assert_int_equal(mount->lease->lost_locks, 1);
    assert_false(publish_is_pending(file));
    locks_invalidate();
    expect_events("write 0:x fence=90; fsync -> EIO; unlock flock");
    locks_answer("unlock");
}
