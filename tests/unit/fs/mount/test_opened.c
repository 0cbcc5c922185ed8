/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/kernel/opened: libfuse gets no request whose file number was not translated.
 */
#include "fs/mount/kernel/opened.h"
#include "tests/lib/test.h"

#include <errno.h>
#include <linux/fuse.h>

#define OPCODE_COPY_FILE_RANGE_64 53u

static int request(uint32_t opcode)
{
    struct opened opened = {0};
    struct {
        struct fuse_in_header header;
        struct fuse_copy_file_range_in body;
    } message = {.header = {.len = sizeof message, .opcode = opcode, .unique = 2},
                 .body = {.fh_in = 1, .fh_out = 2}};
    int result = opened_request(&opened, &message, sizeof message);
    opened_done(&opened);
    return result;
}

TEST(a_request_that_is_newer_than_the_program_is_refused)
{
    assert_int_equal(request(OPCODE_COPY_FILE_RANGE_64), -ENOSYS);
    assert_int_equal(request(OPCODE_COPY_FILE_RANGE_64 + 100), -ENOSYS);
    assert_int_equal(request(FUSE_STATFS), 1);
}
