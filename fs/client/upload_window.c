/* SPDX-License-Identifier: Apache-2.0
 *
 * The window begins at its minimum. It grows with each answer that comes at most QUEUE_MS later than the quickest one,
 * and shrinks with the others. So a link that is merely long gets the bytes in flight that it needs. A part is half a
 * window, so that the link stays busy while an answer returns.
 *
 * If the answers stay slow although the window is at its minimum, the link or the ensemble has become slower. The window
 * then drains and forgets its quickest answer. Without the drain it would take its own queue for the length of the link.
 */
#include "fs/client/upload_window.h"

#include <sys/param.h>

#define QUEUE_MS 100u
#define SLOW_COUNT_MAX \
    8u /* four round trips, in which other uploads can shrink their windows too */
#define FORGET_MS      10000u
#define STEP_BYTES_MAX (512u * KIB) /* leaves room in a log entry for the ranges of a part */

static uint64_t full_bytes(const struct upload_window *window)
{
    return UPLOAD_BYTES_MIN + window->grown_bytes;
}

static void shrink(struct upload_window *window, size_t bytes)
{
    if (window->grown_bytes > 0) {
        window->grown_bytes -= MIN(bytes, window->grown_bytes);
    } else if (++window->slow_count == SLOW_COUNT_MAX) {
        window->drain_bytes = window->bytes_in_flight;
    }
}

void upload_window_refresh(struct upload_window *window, uint64_t now_ms)
{
    if (window->bytes_in_flight == 0 && now_ms - window->answered_ms >= FORGET_MS) {
        *window = (struct upload_window){0};
    }
}

uint64_t upload_window_bytes(const struct upload_window *window)
{
    return window->drain_bytes > 0 ? 1 : full_bytes(window);
}

size_t upload_window_part_bytes(const struct upload_window *window)
{
    return MIN(full_bytes(window) / 2, DATA_CHUNK_BYTES);
}

size_t upload_window_step_bytes(const struct upload_window *window, uint64_t all_bytes)
{
    return MAX(MIN(upload_window_part_bytes(window), STEP_BYTES_MAX),
               howmany(all_bytes, UPLOAD_PARTS_MAX));
}

bool upload_window_fits(const struct upload_window *window, uint64_t bytes)
{
    return bytes <= MIN(full_bytes(window), FILE_BYTES_MAX);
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
    if (window->drain_bytes > 0) {
        window->drain_bytes -= MIN(bytes, window->drain_bytes);
        return;
    }
    if (window->slow_count == SLOW_COUNT_MAX) {
        /* This answer is quick by definition, so it is no reason to grow. */
        window->slow_count = 0;
        window->quickest_ms = took_ms;
        return;
    }
    if (window->quickest_ms == 0 || took_ms < window->quickest_ms) {
        window->quickest_ms = took_ms;
    }
    if (took_ms <= window->quickest_ms + QUEUE_MS) {
        window->slow_count = 0;
        window->grown_bytes = MIN(window->grown_bytes + bytes, UPLOAD_BYTES_MAX - UPLOAD_BYTES_MIN);
    } else {
        shrink(window, bytes);
    }
}
