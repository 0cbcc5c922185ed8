/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the text that is written to `.quorumfs/ctl`. Its lines are the same wherever the writes end.
 */
#include "fs/mount/control/ctl_input.h"

#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "fs/mount/control/ctl_line.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void take_lines(struct ctl_input *input, struct buffer *out)
{
    const char *text = NULL;
    const char *reason = NULL;
    size_t len = 0;
    while (ctl_input_next(input, &text, &len)) {
        struct ctl_line line;
        CHECK(len > 0 && memchr(text, '\n', len) == NULL);
        (void)ctl_line_parse(text, len, &line, &reason);
        ctl_line_done(&line);
        buffer_append(out, text, len);
        buffer_append_u8(out, '\n');
    }
}

static void write_in_pieces(const char *text, size_t len, size_t piece, struct buffer *out)
{
    struct ctl_input input = {.has_written = true};
    const char *reason = NULL;
    for (size_t at = 0; at < len; at += piece) {
        CHECK(ctl_input_add(&input, text + at, MIN(piece, len - at), &reason) == ERR_OK);
        take_lines(&input, out);
    }
    ctl_input_finish(&input);
    take_lines(&input, out);
    ctl_input_done(&input);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct buffer whole = {0};
    struct buffer cut = {0};
    if (size < 2 || size > CTL_LINE_BYTES_MAX) {
        return 0;
    }
    write_in_pieces((const char *)data + 1, size - 1, size, &whole);
    write_in_pieces((const char *)data + 1, size - 1, data[0] % 16u + 1u, &cut);
    CHECK(whole.len == cut.len && (cut.len == 0 || memcmp(whole.data, cut.data, cut.len) == 0));
    buffer_done(&whole);
    buffer_done(&cut);
    return 0;
}
