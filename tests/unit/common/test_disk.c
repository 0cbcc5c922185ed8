/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of common/base/disk. The page cache hides a missing sync from every reader, so the calls are recorded.
 *
 * link: -Wl,--wrap=fsync,--wrap=renameat
 */
#include "common/base/disk.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>

#include "common/base/buffer.h"
#include "tests/lib/temp_dir.h"
#include "tests/lib/test.h"

static struct buffer calls;
static int calls_until_failure;

static bool fails(const char *call)
{
    buffer_printf(&calls, "%s;", call);
    errno = EIO;
    return --calls_until_failure == 0;
}

int __real_fsync(int fd);
int __wrap_fsync(int fd);
int __real_renameat(int from_dir, const char *from, int to_dir, const char *to);
int __wrap_renameat(int from_dir, const char *from, int to_dir, const char *to);

int __wrap_fsync(int fd)
{
    struct stat status;

    assert_int_equal(fstat(fd, &status), 0);
    const char *call = S_ISDIR(status.st_mode) ? "sync directory"
                                               : formatted("sync %d bytes", (int)status.st_size);
    return fails(call) ? -1 : __real_fsync(fd);
}

int __wrap_renameat(int from_dir, const char *from, int to_dir, const char *to)
{
    return fails("rename") ? -1 : __real_renameat(from_dir, from, to_dir, to);
}

static void begin(int failing_call)
{
    (void)temp_dir_make();
    temp_write("file", "old");
    buffer_clear(&calls);
    calls_until_failure = failing_call;
}

static void expect_content(const char *name, const char *text)
{
    char found[16] = "";
    int fd = open(temp_path(name), O_RDONLY | O_CLOEXEC);

    assert_true(read(fd, found, sizeof found - 1) >= 0);
    assert_int_equal(close(fd), 0);
    assert_string_equal(found, text);
}

TEST(a_replacement_syncs_the_file_and_then_renames_it_and_then_syncs_the_directory)
{
    begin(/* failing_call */ 0);
    assert_int_equal(disk_replace(temp_path("file"), "newer", 5), 0);
    assert_string_equal((const char *)calls.data, "sync 5 bytes;rename;sync directory;");
    expect_content("file", "newer");
    temp_dir_remove_with("file");
}

TEST(a_failed_replacement_reports_its_error_and_leaves_one_whole_file)
{
    for (int failing_call = 1; failing_call <= 3; failing_call++) {
        begin(failing_call);
        assert_int_equal(disk_replace(temp_path("file"), "newer", 5), -1);
        assert_int_equal(errno, EIO);
        expect_content("file", failing_call == 3 ? "newer" : "old");
        assert_false(temp_exists("file.new"));
        temp_dir_remove_with("file");
    }
}

TEST(a_replacement_does_not_write_through_a_link_at_its_temporary_name)
{
    begin(/* failing_call */ 0);
    temp_write("other", "kept");
    assert_int_equal(symlink("other", temp_path("file.new")), 0);
    assert_int_equal(disk_replace(temp_path("file"), "newer", 5), 0);
    expect_content("other", "kept");
    temp_dir_remove_with("file other");
}
