/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of reading a backup whose rows claim impossible lengths.
 */
#include <stdio.h>
#include <sys/mman.h>

#include "server/checkpoints/backup.h"
#include "server/tree/tree.h"
#include "tests/lib/asserts.h"

#define ROW_HEAD_BYTES 8u

static void put(UNUSED void *context, UNUSED const void *key, UNUSED size_t key_len,
                UNUSED const void *value, UNUSED size_t value_len)
{
}

static void each_mib(UNUSED void *arg)
{
}

/* Reads an uncompressed backup of one row. The row is complete: its bytes are a hole in the file. */
static enum err read_row_of(uint32_t key_len, uint32_t value_len)
{
    AUTO_CLOSE int fd = memfd_create("backup", MFD_CLOEXEC);
    AUTO_FREE char *path = xprintf("/proc/self/fd/%d", fd);
    AUTO(buffer_done) struct buffer head = {0};
    AUTO(buffer_done) struct buffer error = {0};
    uint8_t end[ROW_HEAD_BYTES + 8] = {0};

    buffer_printf(&head, BACKUP_FIRST_LINE "\n");
    buffer_append_be32(&head, key_len);
    buffer_append_be32(&head, value_len);
    put_be64(end + ROW_HEAD_BYTES, /* rows */ 1);
    assert_int_equal(write(fd, head.data, head.len), head.len);
    assert_int_equal(pwrite(fd, end, sizeof end, (off_t)head.len + key_len + value_len),
                     sizeof end);
    return backup_read(path, &(struct kv){.put = put}, each_mib, NULL, NULL, &error);
}

TEST(a_row_that_claims_a_huge_length_is_refused)
{
    assert_ok(read_row_of(1, DATA_CHUNK_BYTES));
    assert_int_equal(read_row_of(1, 64 * MIB), ERR_CORRUPT);
    assert_int_equal(read_row_of(1, UINT32_MAX), ERR_CORRUPT);
    assert_int_equal(read_row_of(UINT32_MAX, 1), ERR_CORRUPT);
    assert_int_equal(read_row_of(UINT32_MAX, UINT32_MAX), ERR_CORRUPT);
}
