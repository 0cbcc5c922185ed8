/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the error table.
 */
#include <errno.h>

#include "common/base/err.h"
#include "common/base/limits.h"
#include "tests/lib/asserts.h"

#define ROW(name, number, errno_value, text) {#name, number, errno_value, text},

static const struct {
    const char *name;
    int number;
    int errno_value;
    const char *text;
} rows[] = {ERR_TABLE(ROW)};

TEST(every_row_is_unique_and_is_found_by_its_number)
{
    assert_true(COUNT(rows) > 40);
    for (size_t i = 0; i < COUNT(rows); i++) {
        enum err err = err_from_number(rows[i].number);
        assert_int_equal((int)err, rows[i].number);
        assert_string_equal(err_name(err), rows[i].name);
        assert_string_equal(err_text(err), rows[i].text);
        assert_int_equal(err_errno(err), rows[i].errno_value);
        assert_true(err == ERR_OK ? err_errno(err) == 0 : err_errno(err) > 0);
        for (size_t j = 0; j < i; j++) {
            assert_int_not_equal(rows[i].number, rows[j].number);
            assert_string_not_equal(rows[i].name, rows[j].name);
            assert_string_not_equal(rows[i].text, rows[j].text);
        }
    }
}

/* Error numbers are sent on the wire and stored in answers, so a release must not change them. */
TEST(numbers_stay_as_they_were_released)
{
    assert_int_equal(ERR_OK, 0);
    assert_int_equal(ERR_INTERNAL, 12);
    assert_int_equal(ERR_NO_LEADER, 22);
    assert_int_equal(ERR_SESSION_EXPIRED, 40);
    assert_int_equal(ERR_ANSWER_LOST, 43);
    assert_int_equal(ERR_NO_NODE, 60);
    assert_int_equal(ERR_TOO_MANY_LINKS, 77);
}

static void expect_figure(enum err err, unsigned figure)
{
    assert_true(err_is_limit(err));
    assert_int_equal(err_errno(err), EAGAIN); /* so that older clients get ERR_LIMIT */
    assert_contains(err_text(err), figure < 1000
                                       ? formatted("%u ", figure)
                                       : formatted("%u,%03u ", figure / 1000, figure % 1000));
}

TEST(the_error_of_a_limit_has_its_figure)
{
    expect_figure(ERR_QUOTAS_FULL, QUOTAS_MAX);
    expect_figure(ERR_HISTORIES_FULL, HISTORIES_MAX);
    expect_figure(ERR_SUBTREE_FULL, QUOTA_COUNT_MAX);
    expect_figure(ERR_KEYS_FULL, KEYS_MAX);
    expect_figure(ERR_MEMBERS_FULL, MEMBERS_MAX);
    expect_figure(ERR_PINS_FULL, PINS_PER_HISTORY_MAX);
    expect_figure(ERR_PINS_FULL, PINS_MAX);
    expect_figure(ERR_WATCHES_FULL, WATCHES_PER_CONNECTION_MAX);
    expect_figure(ERR_UPLOADS_FULL, UPLOADED_BYTES_MAX / MIB);
    expect_figure(ERR_PARTS_FULL, UPLOAD_PARTS_MAX);
    expect_figure(ERR_IMPORTS_FULL, ZXID_BASES_MAX);
    expect_figure(ERR_SNAPSHOT_FULL, SNAPSHOT_FILES_MAX);
}

TEST(unknown_numbers_become_internal_errors_and_have_a_name_and_an_errno)
{
    static const int unknown[] = {-1, 13, 19, 59, 999, 100000, INT32_MAX, INT32_MIN};

    for (size_t i = 0; i < COUNT(unknown); i++) {
        assert_int_equal(err_from_number(unknown[i]), ERR_INTERNAL);
    }
    assert_string_equal(err_name((enum err)59), "UNKNOWN");
    assert_string_equal(err_text((enum err)59), "UNKNOWN");
    assert_int_equal(err_errno((enum err)59), EIO);
}

TEST(the_errno_of_a_system_call_is_translated)
{
    assert_ok(err_from_errno(0));
    assert_int_equal(err_from_errno(ENOMEM), ERR_MEMORY);
    assert_int_equal(err_from_errno(ENOSPC), ERR_NO_SPACE);
    assert_int_equal(err_from_errno(EDQUOT), ERR_NO_SPACE);
    assert_int_equal(err_from_errno(EACCES), ERR_ACCESS);
    assert_int_equal(err_from_errno(ETIMEDOUT), ERR_TIMEOUT);
    /* ERR_NO_LEADER is reported as EROFS, but EROFS from a disk must not become ERR_NO_LEADER. */
    assert_int_equal(err_from_errno(EROFS), ERR_IO);
    assert_int_equal(err_from_errno(EIO), ERR_IO);
    assert_int_equal(err_from_errno(123456), ERR_IO);
}
