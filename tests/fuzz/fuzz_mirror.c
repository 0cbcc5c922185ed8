/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the reader of a mirror's file. It refuses the input, or gives a copy that can be saved and read again.
 *
 * The checksums of the frames would stop almost every input. So the input is also read as records, each with the
 * lengths of its message and its raw bytes (be16) in front, and these records are put into correct frames.
 */
#include <stdint.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/wire/frame.h"
#include "fs/mount/mirror_copy/copy_file.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void read_and_save(const uint8_t *bytes, size_t len)
{
    struct copy_loaded first;
    struct copy_loaded second;
    struct copy_file file = {0};
    struct mirror_dir_change saved = {.is_whole = false};

    if (copy_file_decode(bytes, len, &first) != ERR_OK) {
        return;
    }
    if (copy_file_encode(&file, first.copy, first.head->head, 0, &saved) == ERR_OK) {
        CHECK(copy_file_decode(saved.bytes.data, saved.bytes.len, &second) == ERR_OK);
        CHECK(HASH_COUNT(second.copy->nodes) == HASH_COUNT(first.copy->nodes));
        copy_free(second.copy);
        wire_free(&second.head->base);
    }
    mirror_dir_change_done(&saved);
    copy_file_done(&file);
    copy_free(first.copy);
    wire_free(&first.head->base);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct buffer framed = {0};

    read_and_save(data, size);
    for (size_t at = 0; size - at >= 4;) {
        size_t message_len = MIN(get_be16(data + at), size - at - 4);
        size_t raw_len = MIN(get_be16(data + at + 2), size - at - 4 - message_len);
        size_t start = 0;
        CHECK(frame_begin(&framed, &start) == ERR_OK);
        buffer_append(&framed, data + at + 4, message_len + raw_len);
        CHECK(frame_end(&framed, start, raw_len) == ERR_OK);
        at += 4 + message_len + raw_len;
    }
    read_and_save(framed.data, framed.len);
    buffer_done(&framed);
    return 0;
}
