/* SPDX-License-Identifier: Apache-2.0
 *
 * Chooses the size of the parts in which a program sends much data, and how many bytes it has in flight. The changes of
 * all hosts wait behind these bytes, so both follow the time that the answers take. Times are monotonic.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/limits.h"

/* The smallest window. Data of up to this size always goes as one command. It takes a quarter of a second from a leader
 * to two followers at 2 Mbit/s. */
#define UPLOAD_BYTES_MIN (32u * KIB)
#define UPLOAD_BYTES_MAX (8u * MIB) /* the largest window */

/* A zeroed window knows nothing of its link. */
struct upload_window {
    uint64_t bytes_in_flight;
    uint64_t grown_bytes; /* by how much the window exceeds its minimum */
    uint64_t quickest_ms; /* the least time of an answer, rounded up; 0 if none has come */
    uint64_t answered_ms; /* time of the last answer */
    unsigned slow_count;  /* slow answers in a row that found the window at its minimum */
    uint64_t drain_bytes; /* must be answered before the link is measured again */
};

/* Call before an upload. After a long pause the window starts small again, because the link may be another one. */
void upload_window_refresh(struct upload_window *window, uint64_t now_ms);

/* No part should be sent while this many bytes are in flight. At least 1, but it can be less than a part. */
uint64_t upload_window_bytes(const struct upload_window *window);
/* Returns the size of the next part, at most DATA_CHUNK_BYTES. */
size_t upload_window_part_bytes(const struct upload_window *window);
/* The same for an UploadOp. Its parts are large enough that `all_bytes` fit into one upload. */
size_t upload_window_step_bytes(const struct upload_window *window, uint64_t all_bytes);
/* True if so much data may go as one command instead of parts. */
bool upload_window_fits(const struct upload_window *window, uint64_t bytes);

/* Call the first when a part is sent, and the second when its call has ended in any way. */
void upload_window_sent(struct upload_window *window, size_t bytes);
void upload_window_answered(struct upload_window *window, size_t bytes, uint64_t sent_ms,
                            uint64_t now_ms);
