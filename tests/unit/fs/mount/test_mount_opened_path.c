/* SPDX-License-Identifier: Apache-2.0
 *
 * A descriptor can lock its file only if the path of its open(2) was current (fs/mount/locks/opened_path.h).
 */
#include "fs/mount/locks/opened_path.h"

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
    file->moved_mark = mount->change_count;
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

static void learn_of_rename_dated(int64_t date_ns)
{
    opened_paths_note_event(mount, WIRE(Event, event, .kind = WIRE__EVENT_KIND__EVENT_RENAMED,
                                        .parent_attr = WIRE(Attr, attr, .ctime_ns = date_ns)));
    learn_of_rename_over_file();
}

TEST_F(a_rename_with_a_later_date_than_the_open_does_not_matter)
{
    open_without_barrier(locker);
    learn_of_rename_dated(locker->opened_ns + 1);
    locks_take_flock();
}

TEST_F(a_date_proves_nothing_if_it_is_earlier_or_in_the_future_or_events_are_missing)
{
    open_without_barrier(locker);
    learn_of_rename_dated(locker->opened_ns - 1);
    learn_of_rename_dated(INT64_MAX);
    mount->events_missing = true;
    learn_of_rename_dated(locker->opened_ns + 1);
    assert_int_equal(locker->path, PATH_UNCHECKED);
}

TEST_F(a_later_date_does_not_excuse_an_earlier_rename)
{
    open_without_barrier(locker);
    learn_of_rename_dated(locker->opened_ns - 1);
    learn_of_rename_dated(locker->opened_ns + 1);
    assert_int_equal(locker->path, PATH_DOUBTFUL);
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
