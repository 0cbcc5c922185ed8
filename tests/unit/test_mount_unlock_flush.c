/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/locks/unlock_flush: the changes that are published before an unlock, and the incomplete changes
 * of other programs that are not.
 */
#include "fs/mount/locks/unlock_flush.h"

#include <fcntl.h>
#include <signal.h>
#include <unistd.h>

#include "fs/mount/files/mapped.h"
#include "fs/mount/files/publish_internal.h"
#include "fs/mount/locks/owner.h"
#include "tests/lib/locks.h"
#include "tests/lib/test.h"

static struct mount *const mount = &locks.fixture.mount;

static pid_t child;    /* a child of this process; this process takes the locks */
static pid_t stranger; /* the child of that child */

static _Noreturn void sleep_for_ever(void)
{
    for (;;) {
        (void)pause();
    }
}

static int start_programs(void **state)
{
    int ready[2];
    (void)state;
    assert_int_equal(pipe(ready), 0);
    child = fork();
    if (child == 0) {
        pid_t pid = fork();
        if (pid != 0) {
            (void)!write(ready[1], &pid, sizeof pid);
        }
        sleep_for_ever();
    }
    assert_int_equal(read(ready[0], &stranger, sizeof stranger), sizeof stranger);
    (void)close(ready[0]);
    (void)close(ready[1]);
    return 0;
}

static int end_programs(void **state)
{
    (void)state;
    return kill(stranger, SIGKILL) == 0 && kill(child, SIGKILL) == 0 ? 0 : -1;
}

/* ---- helpers ---- */

/* Opens the file, which already has a version, as `program`. Then this process takes the lock. */
static struct handle *opened_by(pid_t program)
{
    struct handle *handle = handle_open(mount, locks.file, O_RDWR, program);
    assert_non_null(handle);
    locks.file->attr.version = 1;
    locks_take_lock();
    return handle;
}

static void write_by(struct handle *handle, const char *bytes)
{
    assert_int_equal(publish_write(mount, locks.file, 0, bytes, strlen(bytes)), ERR_OK);
    handle_note_write(handle, handle->opener.tgid);
}

static void empty_by(struct handle *handle)
{
    assert_int_equal(publish_set_length(mount, locks.file, 0), ERR_OK);
    handle->truncated = true;
}

static void give_back(void)
{
    locks_ask_through(locks.handle, WIRE__LOCK_TYPE__LOCK_TYPE_NONE);
}

/* Call `index` publishes these bytes, and succeeds. */
static void expect_write(size_t index, const char *bytes)
{
    assert_int_equal(locks.fixture.call_count, index + 1);
    assert_int_equal(locks.fixture.call[index].op, WIRE__OP__BODY_WRITE);
    assert_int_equal(locks.fixture.call[index].range.len, strlen(bytes));
    assert_memory_equal(locks.fixture.call[index].range.data, bytes, strlen(bytes));
    locks_commit(index);
}

static void expect_only_lock(size_t index)
{
    assert_int_equal(locks.fixture.call_count, index + 1);
    locks_expect_give_back(index);
    locks_answer(index, ERR_OK, false);
}

FIXTURE(void, locks_setup, locks_teardown);

/* ---- tests ---- */

TEST_F(a_new_content_of_a_stranger_waits_until_it_is_whole)
{
    struct handle *handle = opened_by(stranger);
    empty_by(handle);
    give_back();
    expect_only_lock(1);
    write_by(handle, "half");
    assert_true(publish_now(locks.file, NULL));
    expect_write(2, "half");
    assert_true(locks.fixture.call[2].truncate);
    handle_close(mount, handle);
}

TEST_F(a_new_content_of_a_child_is_published_before_the_unlock)
{
    struct handle *handle = opened_by(child);
    empty_by(handle);
    write_by(handle, "new");
    give_back();
    expect_write(1, "new");
    expect_only_lock(2);
    handle_close(mount, handle);
}

/* A shell, or a more distant ancestor, has opened the file for the lock holder. */
TEST_F(a_new_content_that_the_holder_writes_for_a_stranger_is_published)
{
    struct handle *handle = opened_by(stranger);
    empty_by(handle);
    write_by(handle, "new");
    handle_note_write(handle, getpid());
    give_back();
    expect_write(1, "new");
    expect_only_lock(2);
    handle_close(mount, handle);
}

TEST_F(changes_in_place_are_published_for_any_writer)
{
    struct handle *handle = opened_by(stranger);
    write_by(handle, "first");
    assert_true(publish_now(locks.file, NULL));
    write_by(handle, "second");
    give_back();
    expect_write(1, "first");
    expect_write(2, "second");
    expect_only_lock(3);
    handle_close(mount, handle);
}

TEST_F(a_new_content_that_begins_during_a_publish_waits)
{
    struct handle *handle = opened_by(stranger);
    write_by(handle, "first");
    assert_true(publish_now(locks.file, NULL));
    write_by(handle, "second");
    give_back();
    empty_by(handle);
    write_by(handle, "half");
    locks_commit(1);
    expect_only_lock(2);
    publish_abandon(handle);
    handle_close(mount, handle);
}

TEST_F(a_content_that_lacks_something_waits_for_its_writer)
{
    locks_take_lock();
    locks.file->attr.version = 1;
    empty_by(locks.handle);
    write_by(locks.handle, "half");
    publish_refuse_write(locks.handle, 4, 4, ERR_FILE_TOO_BIG);
    give_back();
    expect_only_lock(1);
    assert_int_equal(locks.file->publish->pending.refused.err, ERR_FILE_TOO_BIG);
}

TEST_F(all_waiters_wait_for_pages_in_flight)
{
    assert_false(mapped_write_back_of(mount, locks.file));
    mapped_note_read(locks.file, 0, "page", 4, 4096);
    assert_true(mapped_write_back_of(mount, locks.file)); /* the first waiter is an unlock */
    assert_true(mapped_write_back_of(mount, locks.file)); /* the second waiter is a read */
    locks_invalidate();
    assert_false(mapped_write_back_of(mount, locks.file));
}

int main(void)
{
    return test_run_all(start_programs, end_programs);
}
