/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/control/ctl_input: which lines the writes give, above all after a failure.
 */
#include "fs/mount/control/ctl_input.h"

#include <string.h>

#include "tests/lib/test.h"

static struct ctl_input input;
static struct buffer lines;

static int teardown(void **state)
{
    (void)state;
    ctl_input_done(&input);
    input = (struct ctl_input){0};
    buffer_done(&lines);
    return 0;
}

FIXTURE(void, NULL, teardown);

static enum err add(const char *text)
{
    const char *reason = NULL;
    enum err err = ctl_input_add(&input, text, strlen(text), &reason);
    if (err != ERR_OK) {
        ctl_input_fail(&input, err);
    }
    return err;
}

/* Returns the lines that a write gives, each in brackets. */
static const char *lines_of(const char *written)
{
    const char *text = NULL;
    size_t len = 0;
    assert_int_equal(add(written), ERR_OK);
    buffer_clear(&lines);
    while (ctl_input_next(&input, &text, &len)) {
        buffer_printf(&lines, "[%.*s]", (int)len, text);
    }
    return lines.len > 0 ? (const char *)lines.data : "";
}

TEST_F(only_the_first_write_is_a_line_without_a_newline)
{
    assert_string_equal(lines_of("one\r"), "[one]");
    assert_string_equal(lines_of("\ntw"), "");
    assert_string_equal(lines_of("o\r"), "");
    assert_string_equal(lines_of("\n \r\n\xef\xbb\xbfthree \n"), "[two][three ]");
    assert_false(ctl_input_is_unfinished(&input));
}

TEST_F(a_first_write_that_may_be_a_full_buffer_waits_and_a_line_has_a_limit)
{
    char full[CTL_FULL_WRITE_BYTES + 1] = "";
    memset(full, 'x', CTL_FULL_WRITE_BYTES);
    for (size_t i = 0; i < CTL_LINE_BYTES_MAX / CTL_FULL_WRITE_BYTES; i++) {
        assert_string_equal(lines_of(full), "");
    }
    assert_int_equal(add(full), ERR_TOO_BIG);
    assert_int_equal(add("rest\n"), ERR_INVALID);
    assert_string_equal(lines_of("next\n"), "[next]");
}

TEST_F(the_rest_of_a_line_that_a_failure_has_dropped_is_refused)
{
    assert_string_equal(lines_of("bad\nset /a "), "[bad]");
    ctl_input_fail(&input, ERR_INVALID);
    assert_false(ctl_input_is_unfinished(&input));
    assert_int_equal(add("delete "), ERR_INVALID);
    assert_int_equal(add("/b\n"), ERR_INVALID);
    assert_string_equal(lines_of("next\n"), "[next]");
}

TEST_F(the_repeated_end_of_a_failed_line_fails_again_but_the_whole_line_does_not)
{
    assert_string_equal(lines_of("\nset /a "), "");
    assert_string_equal(lines_of("delete /b\n"), "[set /a delete /b]");
    ctl_input_fail(&input, ERR_BAD_VERSION);
    assert_int_equal(add("delete /b\n"), ERR_BAD_VERSION);
    assert_string_equal(lines_of("set /a "), "");
    assert_string_equal(lines_of("delete /b\n"), "[set /a delete /b]");
    ctl_input_fail(&input, ERR_CANCELED);
    assert_int_equal(add("delete /b\n"), ERR_INVALID);
}
