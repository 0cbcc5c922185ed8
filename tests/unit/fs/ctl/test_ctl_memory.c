/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of quorumctl without memory, and of the limits that keep a local file from causing that.
 */
#include <signal.h>
#include <sys/wait.h>

#include "fs/ctl/core/ctl.h"
#include "fs/ctl/core/local/files.h"
#include "fs/ctl/core/local/runner.h"
#include "tests/lib/test.h"

/* Returns the wait status of a process that runs out of memory. */
static int end_of_child(bool is_first_process)
{
    static const struct ctl ctl;
    int status = 0;
    pid_t child = fork();

    if (child == 0) {
        if (is_first_process) {
            message_begin(&ctl);
        }
        memory_exhausted();
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    return status;
}

TEST(only_the_first_process_has_an_exit_status_without_memory)
{
    static const struct ctl ctl;

    message_begin(&ctl);
    assert_int_equal(end_of_child(/* is_first_process */ true), W_EXITCODE(CTL_FAILED, 0));
    assert_int_equal(end_of_child(/* is_first_process */ false), W_EXITCODE(0, SIGKILL));
    message_end(/* has_failed */ false);
}

static bool enter_without_memory(void *arg)
{
    (void)arg;
    memory_exhausted();
}

TEST(a_command_that_lacks_memory_before_its_start_has_no_status)
{
    const struct runner runner = {.kind = RUNNER_ACTION,
                                  .command = "true",
                                  .outputs = {STDOUT_FILENO, STDERR_FILENO},
                                  .enter = enter_without_memory};

    assert_int_equal(runner_start(&runner), -1);
    assert_int_equal(errno, ENOMEM);
}

TEST(an_endless_file_is_refused)
{
    AUTO(buffer_done) struct buffer bytes = {0};

    buffer_append(&bytes, "old", 3);
    assert_false(files_read_whole("/dev/zero", 100, &bytes));
    assert_int_equal(errno, EFBIG);
    assert_int_equal(bytes.len, 3);
}

TEST(a_checked_file_beyond_its_limit_counts_as_damaged)
{
    AUTO(buffer_done) struct buffer bytes = {0};
    AUTO_FREE char *name = xprintf("%s/checked-XXXXXX", ctl_temporary_dir("/tmp"));

    assert_int_equal(close(mkstemp(name)), 0);
    assert_true(files_write_checked(name, "four", 4));
    assert_true(files_read_checked(name, 4, &bytes));
    assert_true(files_read_checked(name, 4, &bytes));
    assert_false(files_read_checked(name, 3, &bytes));
    assert_int_equal(bytes.len, 8);
    assert_int_not_equal(access(name, F_OK), 0);
}
