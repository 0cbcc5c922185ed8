/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/locks/unlock_flush: the changes that are published before an unlock, and the incomplete changes
 * of other programs that are not.
 */
#include <signal.h>

#include "fs/mount/files/mapped.h"
#include "fs/mount/publish/publish_internal.h"
#include "tests/lib/locks.h"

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

FIXTURE(void, locks_setup, locks_teardown);

/* Opens the file, which already has a version, as `program`. Then this process takes the lock. */
static struct handle *opened_by(pid_t program)
{
    struct handle *handle = file_open(O_RDWR, program);
    file->attr.version = 1;
    locks_take_lock();
    return handle;
}

static void write_by(struct handle *handle, const char *text)
{
    file_write(0, text);
    handle_note_write(handle, handle->opener.tgid);
}

static void empty_by(struct handle *handle)
{
    assert_int_equal(publish_set_length(mount, file, 0), ERR_OK);
    handle->unsent = UNSENT_TRUNCATION;
}

/* Compares the events, and lets the write or the unlock among them succeed. */
#define expect_write(text) (expect_events(text), locks_commit())
#define expect_unlock()    (locks_answer("unlock"), expect_events("unlock; F_UNLCK -> OK"))

TEST_F(a_new_content_of_a_stranger_waits_until_it_is_whole)
{
    struct handle *handle = opened_by(stranger);
    empty_by(handle);
    locks_unlock();
    expect_unlock();
    write_by(handle, "half");
    assert_true(publish_now(file, NULL));
    expect_write("write truncate 0:half");
}

TEST_F(a_new_content_of_a_child_is_published_before_the_unlock)
{
    struct handle *handle = opened_by(child);
    empty_by(handle);
    write_by(handle, "new");
    locks_unlock();
    expect_write("write truncate 0:new");
    expect_unlock();
}

/* Another process has opened the file on behalf of the lock holder, as a shell does for a redirection. */
TEST_F(a_new_content_that_the_holder_writes_for_a_stranger_is_published)
{
    struct handle *handle = opened_by(stranger);
    empty_by(handle);
    write_by(handle, "new");
    handle_note_write(handle, getpid());
    locks_unlock();
    expect_write("write truncate 0:new");
    expect_unlock();
}

TEST_F(changes_in_place_are_published_for_any_writer)
{
    struct handle *handle = opened_by(stranger);
    write_by(handle, "first");
    assert_true(publish_now(file, NULL));
    write_by(handle, "second");
    locks_unlock();
    expect_write("write 0:first");
    expect_write("write 0:second");
    expect_unlock();
}

TEST_F(a_new_content_that_begins_during_a_publish_waits)
{
    struct handle *handle = opened_by(stranger);
    write_by(handle, "first");
    assert_true(publish_now(file, NULL));
    write_by(handle, "second");
    locks_unlock();
    empty_by(handle);
    write_by(handle, "half");
    expect_write("write 0:first");
    expect_unlock();
    publish_abandon(handle);
}

TEST_F(a_content_with_a_refused_part_waits_for_its_writer)
{
    locks_take_lock();
    file->attr.version = 1;
    empty_by(locker);
    write_by(locker, "half");
    publish_refuse_write(locker, 4, 4, ERR_FILE_TOO_BIG);
    locks_unlock();
    expect_unlock();
    assert_int_equal(file->publish->pending.refused.err, ERR_FILE_TOO_BIG);
}

TEST_F(all_waiters_wait_for_pages_in_flight)
{
    assert_false(mapped_write_back_of(mount, file));
    mapped_note_read(file, 0, "page", 4, 4096);
    assert_true(mapped_write_back_of(mount, file)); /* the first waiter is an unlock */
    assert_true(mapped_write_back_of(mount, file)); /* the second waiter is a read */
    locks_invalidate();
    assert_false(mapped_write_back_of(mount, file));
}

int main(void)
{
    return test_run_all(start_programs, end_programs);
}
