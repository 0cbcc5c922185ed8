/* SPDX-License-Identifier: Apache-2.0
 *
 * A descriptor can lock its file only if the path of its open(2) was current (fs/mount/locks/opened_path.h).
 */
#include "fs/mount/locks/opened_path.h"

#include "fs/mount/nodes/moved.h"
#include "tests/lib/locks.h"

FIXTURE(void, locks_setup, locks_teardown);

static void open_without_barrier(struct handle *handle)
{
    opened_path_begin(mount, handle, (struct path_age){.mark = mount->change_count});
}

static void learn_of_rename_over_file(void)
{
    mount->change_count++;
    file->gone = true;
    moved_note(mount, file);
}

/* Waits for the barrier in the background. */
static void await_barrier(void)
{
    locks_wait();
    expect_events("sync");
}

TEST_F(a_rename_after_the_barrier_does_not_matter)
{
    open_without_barrier(locker);
    await_barrier();
    answer_ok("sync", .zxid = 5);
    learn_of_rename_over_file();
    locks_take_flock();
}

TEST_F(a_rename_that_arrives_before_the_barrier_ends_refuses_locks_for_good)
{
    open_without_barrier(locker);
    await_barrier();
    learn_of_rename_over_file();
    answer_ok("sync", .zxid = 5);
    locks_lock(locker);
    locks_lock(locker);
    expect_events("fcntl -> Stale file handle; fcntl -> Stale file handle");
}

TEST_F(a_barrier_settles_only_earlier_opens_and_only_if_no_event_is_missing)
{
    open_without_barrier(locker);
    await_barrier();
    answer_error("sync", ERR_NO_LEADER);
    await_barrier();
    mount->events_missing = true;
    answer_ok("sync", .zxid = 5);
    assert_int_equal(locker->path, PATH_UNCHECKED);

    mount->events_missing = false;
    await_barrier();
    struct handle *later = file_open(O_RDONLY, getpid());
    open_without_barrier(later);
    answer_ok("sync", .zxid = 5);
    assert_int_equal(locker->path, PATH_CONFIRMED);
    assert_int_equal(later->path, PATH_UNCHECKED);
}
