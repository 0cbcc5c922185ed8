/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the readers of /proc/PID and of the mount table, on this process and its children.
 */

#include <errno.h>
#include <fcntl.h>
#include <sys/prctl.h>
#include <sys/wait.h>

#include "common/host/mounted.h"
#include "common/host/proc.h"
#include "tests/lib/test.h"

TEST(a_key_counts_only_as_the_whole_start_of_a_line)
{
    const char *status = "Name:\tPid:\t1\nPPid:\t2\nPidfd:\t3\nPid:\t4\nSigIgn:\t00ff\n";

    assert_int_equal(proc_number(status, "Pid", 10), 4);
    assert_int_equal(proc_number(status, "SigIgn", 16), 255);
    assert_non_null(proc_field(status, "Name"));
    assert_null(proc_field(status, "Ign"));
    assert_int_equal(proc_state(status), 0);
}

TEST(a_uid_that_is_cut_off_matches_no_user)
{
    assert_true(proc_has_real_uid("\nUid:\t10\t0\t0", 10));
    assert_false(proc_has_real_uid("\nUid:\t10\t0\t0", 0));
    assert_false(proc_has_real_uid("\nUid:\t10", 10));
    assert_false(proc_has_real_uid("\nUid:\t", 0));
}

TEST(the_name_of_a_process_cannot_forge_its_state)
{
    char status[128];
    struct proc_stat found;
    pid_t child = fork();

    if (child == 0) {
        (void)prctl(PR_SET_NAME, ") R\nState:\tR 1");
        _exit(7);
    }
    assert_int_equal(waitid(P_PID, (id_t)child, &(siginfo_t){0}, WEXITED | WNOWAIT), 0);
    assert_true(proc_read(child, "status", status, sizeof status) > 0);
    assert_int_equal(proc_state(status), 'Z');
    assert_true(proc_read_stat(child, &found));
    assert_int_equal(found.state, 'Z');
    assert_int_equal(found.threads, 1);
    assert_true(found.start_ticks > 0);

    assert_int_equal(waitpid(child, NULL, 0), child);
    assert_false(proc_read_stat(child, &found));
    assert_int_equal(proc_read(child, "status", status, sizeof status), -1);
    assert_string_equal(status, "");
}

static bool is_proc_with_id(void *id, const struct mounted *mounted)
{
    return mounted->id == *(const uint64_t *)id && strcmp(mounted->type, "proc") == 0;
}

TEST(the_mount_of_a_descriptor_is_in_the_table)
{
    char file[32];
    char info[256];
    int fd = open("/proc/self/status", O_RDONLY | O_CLOEXEC);

    (void)snprintf(file, sizeof file, "fdinfo/%d", fd);
    assert_true(proc_read(PROC_SELF, file, info, sizeof info) > 0);
    uint64_t id = proc_number(info, "mnt_id", 10);
    assert_int_equal(mounted_each(PROC_SELF, is_proc_with_id, &id), 1);
    id = UINT64_MAX;
    assert_int_equal(mounted_each(getpid(), is_proc_with_id, &id), 0);
    assert_int_equal(mounted_each(0, is_proc_with_id, &id), -1);
    assert_int_equal(errno, ENOENT);
    assert_int_equal(close(fd), 0);
}
