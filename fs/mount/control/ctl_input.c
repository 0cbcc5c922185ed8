/* SPDX-License-Identifier: Apache-2.0
 *
 * Invariant 1: at <= end <= text.len.
 * Invariant 2: no part of a line is ever given as a line, also after a failure. So a write fails if it continues a line
 * that was dropped, or repeats the end of one. The latter happens after EINTR, and when the kernel has split a write.
 *
 * A first write without a newline is short below CTL_FULL_WRITE_BYTES. A last line without a newline does not run if its
 * writer was killed. A CR before the newline, a byte order mark and blank lines are ignored.
 */
#include "fs/mount/control/ctl_input.h"

#include <string.h>

#include "common/base/utf8.h"

#define TORN "this write continues a line that was dropped: write the whole line again"

static bool repeats_end_of_line(const struct ctl_input *input, const char *bytes, size_t len)
{
    return input->failure != ERR_OK && input->held > 0 && input->held + len == input->text.len &&
           memcmp(input->text.data + input->held, bytes, len) == 0;
}

/* Leaves only the beginning of an unfinished line in the text. */
static void drop_whole_lines(struct ctl_input *input)
{
    input->held = input->text.len - input->end;
    if (input->held > 0 && input->end > 0) {
        memmove(input->text.data, input->text.data + input->end, input->held);
    }
    input->text.len = input->held;
    if (input->held == 0) {
        buffer_clear(&input->text); /* It may remember an error. */
    }
    input->at = 0;
    input->end = 0;
}

enum err ctl_input_add(struct ctl_input *input, const char *bytes, size_t len,
                       const char **out_reason)
{
    if (repeats_end_of_line(input, bytes, len)) {
        *out_reason = TORN;
        return input->failure == ERR_CANCELED ? ERR_INVALID : input->failure;
    }
    const char *newline = memrchr(bytes, '\n', len);
    bool is_whole = !input->has_written && newline == NULL && len < CTL_FULL_WRITE_BYTES;
    bool was_torn = input->is_torn;
    drop_whole_lines(input);
    input->has_written = true;
    input->failure = ERR_OK;
    input->is_torn = bytes[len - 1] != '\n'; /* unless the write is taken */
    if (was_torn) {
        *out_reason = TORN;
        return ERR_INVALID;
    }
    if (newline == NULL && input->held + len > CTL_LINE_BYTES_MAX) {
        return ERR_TOO_BIG;
    }
    buffer_append(&input->text, bytes, len);
    input->is_torn = false;
    if (is_whole) {
        input->end = len;
    } else if (newline != NULL) {
        input->end = input->held + (size_t)(newline - bytes) + 1;
    }
    return ERR_OK;
}

static bool is_blank(const char *text, size_t len)
{
    for (size_t i = 0; i < len; i++) {
        if (text[i] != ' ' && text[i] != '\t' && text[i] != '\r') {
            return false;
        }
    }
    return true;
}

bool ctl_input_next(struct ctl_input *input, const char **out_text, size_t *out_len)
{
    while (input->at < input->end) {
        const char *text = (const char *)input->text.data + input->at;
        const char *newline = memchr(text, '\n', input->end - input->at);
        size_t len = newline != NULL ? (size_t)(newline - text) : input->end - input->at;
        input->at += newline != NULL ? len + 1 : len;
        /* `cat` of several files puts a mark before later lines too. */
        size_t mark_len = utf8_bom_bytes(text, len);
        text += mark_len;
        len -= mark_len;
        if (!is_blank(text, len)) {
            *out_text = text;
            *out_len = text[len - 1] == '\r' ? len - 1 : len;
            return true;
        }
    }
    return false;
}

bool ctl_input_is_unfinished(const struct ctl_input *input)
{
    return input->end < input->text.len;
}

void ctl_input_finish(struct ctl_input *input)
{
    input->end = input->text.len;
}

void ctl_input_fail(struct ctl_input *input, enum err err)
{
    if (ctl_input_is_unfinished(input) && input->text.len > input->held) {
        input->is_torn = true;
    }
    input->failure = err;
    input->at = input->text.len;
    input->end = input->text.len;
}

void ctl_input_done(struct ctl_input *input)
{
    buffer_done(&input->text);
}
