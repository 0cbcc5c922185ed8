/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of server/native/known_errors, for every error and every release.
 */
#include <errno.h>

#include "common/base/limits.h"
#include "server/native/known_errors.h"
#include "tests/lib/asserts.h"
#include "tests/lib/messages.h"

/* The numbers in common/base/err.h of each release. */
static bool is_in_release(unsigned level, int n)
{
    return n <= 12 || (n >= 20 && n <= 33) || (n >= 40 && n <= 43) || (n >= 60 && n <= 87) ||
           (n >= 100 && n <= 103) || (level >= 10 && (n == 34 || n == 35)) ||
           (level >= 10 && n >= 50 && n <= 56) || (level >= 11 && (n == 36 || n == 37)) ||
           (level >= 12 && n >= 88 && n <= 92);
}

static bool release_has_errno(unsigned level, int errno_value)
{
    for (size_t i = 0; i < err_count; i++) {
        if (is_in_release(level, err_numbers[i]) && err_errno(err_numbers[i]) == errno_value) {
            return true;
        }
    }
    return false;
}

/* Returns what the client gets for `err`, which must be the same in every place that holds an error. */
static enum err sent_as(const Wire__ClientHello *hello, enum err err)
{
    const struct known_errors known = known_errors_of(hello);
    Wire__PartResult *part = WIRE(PartResult, part_result, .err = (int32_t)err);
    Wire__Answer *answer = WIRE(Answer, answer, .err = (int32_t)err, .n_parts = 1, .parts = &part);
    Wire__Opened *opened = WIRE(Opened, opened, .err = (int32_t)err);
    Wire__WatchChanges *changes = WIRE(WatchChanges, watch_changes, .err = (int32_t)err);

    known_errors_replace(&known, TO_CLIENT(ANSWER, answer, answer));
    known_errors_replace(&known, TO_CLIENT(OPENED, opened, opened));
    known_errors_replace(&known, TO_CLIENT(WATCH_CHANGES, watch_changes, changes));
    assert_int_equal(part->err, answer->err);
    assert_int_equal(opened->err, answer->err);
    assert_int_equal(changes->err, answer->err);
    return (enum err)answer->err;
}

static void check_release(unsigned level, const Wire__ClientHello *hello)
{
    for (size_t i = 0; i < err_count; i++) {
        enum err err = err_numbers[i];
        enum err sent = sent_as(hello, err);
        assert_true(is_in_release(level, (int)sent));
        assert_true(sent == err || !is_in_release(level, (int)err));
        assert_int_equal(err_errno(sent),
                         release_has_errno(level, err_errno(err)) ? err_errno(err) : EIO);
    }
}

TEST(an_old_client_gets_only_errors_of_its_release_and_the_right_errno)
{
    check_release(4, WIRE(ClientHello, client_hello, .version = 1));
    check_release(10, WIRE(ClientHello, client_hello, .name_bytes_max = NAME_BYTES_SHOWN));
    check_release(10, WIRE(ClientHello, client_hello, .name_bytes_max = NAME_BYTES_MAX));
    check_release(
        12, WIRE(ClientHello, client_hello, .name_bytes_max = NAME_BYTES_MAX, .health = true));
}

TEST(a_mount_of_level_11_or_12_gets_errors_for_its_changes_that_both_know)
{
    Wire__ClientHello *hello =
        WIRE(ClientHello, client_hello, .name_bytes_max = NAME_BYTES_SHOWN, .health = true);

    assert_int_equal(sent_as(hello, ERR_CROSS_HISTORY), ERR_CROSS_QUOTA);
    assert_int_equal(sent_as(hello, ERR_HAS_HISTORY), ERR_BUSY);
    assert_int_equal(sent_as(hello, ERR_NO_HISTORY), ERR_NO_HISTORY);
}

TEST(a_client_gets_every_error_that_it_lists_and_no_other)
{
    static const uint8_t few[] = {ERR_OK, ERR_IO, ERR_MEMBER_NONE, ERR_NO_NODE};
    Wire__ClientHello *hello =
        WIRE(ClientHello, client_hello, .errors = wire_bytes(err_numbers, err_count));

    for (size_t i = 0; i < err_count; i++) {
        assert_int_equal(sent_as(hello, err_numbers[i]), err_numbers[i]);
    }
    hello->errors = wire_bytes(few, sizeof few);
    assert_int_equal(sent_as(hello, ERR_NO_HISTORY), ERR_NO_NODE);
    assert_int_equal(sent_as(hello, ERR_QUOTA), ERR_IO);
}
