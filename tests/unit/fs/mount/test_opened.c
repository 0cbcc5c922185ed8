/* SPDX-License-Identifier: Apache-2.0
 *
 * A reload of the mount waits for the requests that the next process could not repeat.
 */
#include "fs/mount/kernel/opened.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>

#include "tests/lib/test.h"

#define RESENT (UINT64_C(1) << 63)

static int send_write(struct opened *opened, uint64_t unique, uint32_t flags)
{
    struct {
        struct fuse_in_header header;
        struct fuse_write_in in;
    } request = {{.opcode = FUSE_WRITE, .unique = unique}, {.flags = flags}};

    return opened_request(opened, &request, sizeof request);
}

TEST(a_reload_waits_for_an_append_because_a_resent_one_fails)
{
    struct opened opened = {0};

    assert_int_equal(send_write(&opened, 2 | RESENT, O_WRONLY | O_APPEND), -ETIMEDOUT);
    assert_true(opened_is_idle(&opened));
    assert_int_equal(send_write(&opened, 4, O_WRONLY | O_APPEND), OPENED_PASS);
    assert_false(opened_is_idle(&opened));
    opened_answered(&opened, 4, true /* is_delivered */);
    assert_true(opened_is_idle(&opened));
}

TEST(a_reload_does_not_wait_for_a_write_that_can_be_resent)
{
    struct opened opened = {0};

    assert_int_equal(send_write(&opened, 2, O_WRONLY), OPENED_PASS);
    assert_true(opened_is_idle(&opened));
    assert_int_equal(send_write(&opened, 2 | RESENT, O_WRONLY), OPENED_PASS);
}
