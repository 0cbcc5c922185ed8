/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/publish/failed_writes: when the new content of a file is complete again after a write was refused.
 */
#include "fs/mount/publish/failed_writes.h"
#include "tests/lib/test.h"

TEST(missing_bytes_can_be_written_in_pieces_from_the_start_on)
{
    struct refused refused = {0};
    refused_write(&refused, 100, 50, ERR_QUOTA);
    refused_note_write(&refused, 120, 30); /* leaves a hole */
    assert_int_equal(refused.err, ERR_QUOTA);
    refused_note_write(&refused, 0, 100);
    refused_note_write(&refused, 90, 20);
    refused_note_write(&refused, 110, 39);
    assert_int_equal(refused.err, ERR_QUOTA);
    refused_note_write(&refused, 149, 1);
    assert_int_equal(refused.err, ERR_OK);
}

TEST(several_refused_writes_are_one_missing_part)
{
    struct refused refused = {0};
    refused_write(&refused, 100, 10, ERR_FILE_TOO_BIG);
    refused_write(&refused, 50, 10, ERR_FILE_TOO_BIG);
    refused_note_write(&refused, 50, 50);
    assert_int_equal(refused.err, ERR_FILE_TOO_BIG);
    refused_note_write(&refused, 100, 10);
    assert_int_equal(refused.err, ERR_OK);
}

TEST(a_file_that_ends_before_the_missing_part_does_not_lack_it)
{
    struct refused refused = {0};
    refused_write(&refused, 100, 10, ERR_FILE_TOO_BIG);
    refused_note_truncate(&refused, 101);
    assert_int_equal(refused.err, ERR_FILE_TOO_BIG);
    refused_note_truncate(&refused, 100);
    assert_int_equal(refused.err, ERR_OK);
}

TEST(a_refused_length_is_forgotten_with_the_next_change)
{
    struct refused refused = {0};
    refused_length(&refused, ERR_FILE_TOO_BIG);
    assert_int_equal(refused.err, ERR_FILE_TOO_BIG);
    refused_note_write(&refused, 0, 1);
    assert_int_equal(refused.err, ERR_OK);
    refused_length(&refused, ERR_FILE_TOO_BIG);
    refused_note_truncate(&refused, 1000);
    assert_int_equal(refused.err, ERR_OK);
    /* A later write clears the error of a refused truncation, but must not clear the error of a refused write. */
    refused_write(&refused, 100, 10, ERR_QUOTA);
    refused_length(&refused, ERR_FILE_TOO_BIG);
    refused_note_write(&refused, 0, 1);
    assert_int_equal(refused.err, ERR_QUOTA);
}
