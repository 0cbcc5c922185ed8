/* SPDX-License-Identifier: Apache-2.0
 *
 * The window begins at its minimum. It grows with each answer that comes at most QUEUE_MS later than the quickest one,
 * and shrinks with the others. So a link that is merely long gets the bytes in flight that it needs. A part is half a
 * window, so that the link stays busy while an answer returns.
 */
#include "fs/client/upload_window.h"

#include <sys/param.h>

#define QUEUE_MS        100u
#define FORGET_MS       10000u
#define STAGE_BYTES_MAX (512u * KIB) /* leaves room in a log entry for the ranges of a part */

void upload_window_refresh(struct upload_window *window, uint64_t now_ms)
{
    if (window->bytes_in_flight == 0 && now_ms - window->answered_ms >= FORGET_MS) {
        *window = (struct upload_window){0};
    }
}

uint64_t upload_window_bytes(const struct upload_window *window)
{
    return UPLOAD_BYTES_MIN + window->grown_bytes;
}

size_t upload_window_part_bytes(const struct upload_window *window)
{
    return MIN(upload_window_bytes(window) / 2, DATA_CHUNK_BYTES);
}

size_t upload_window_stage_bytes(const struct upload_window *window, uint64_t all_bytes)
{
    return MAX(MIN(upload_window_part_bytes(window), STAGE_BYTES_MAX),
               howmany(all_bytes, STAGE_PARTS_MAX));
}

bool upload_window_fits(const struct upload_window *window, uint64_t bytes)
{
    return bytes <= MIN(upload_window_bytes(window), FILE_BYTES_MAX);
}

void upload_window_sent(struct upload_window *window, size_t bytes)
{
    window->bytes_in_flight += bytes;
}

void upload_window_answered(struct upload_window *window, size_t bytes, uint64_t sent_ms,
                            uint64_t now_ms)
{
    uint64_t took_ms = now_ms - sent_ms + 1;

    window->bytes_in_flight -= bytes;
    window->answered_ms = now_ms;
    if (window->quickest_ms == 0 || took_ms < window->quickest_ms) {
        window->quickest_ms = took_ms;
    }
    if (took_ms <= window->quickest_ms + QUEUE_MS) {
        window->grown_bytes = MIN(window->grown_bytes + bytes, UPLOAD_BYTES_MAX - UPLOAD_BYTES_MIN);
    } else {
        window->grown_bytes -= MIN(bytes, window->grown_bytes);
    }
}
