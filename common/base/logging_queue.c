/* SPDX-License-Identifier: Apache-2.0
 *
 * stderr is shared with other processes, so O_NONBLOCK must not be set on it. Instead each write follows a poll and has
 * at most PIPE_BUF bytes, which a writable pipe or socket takes without waiting. Unlike with a thread, a line is in the
 * kernel before the program goes on, so a crash loses nothing while the reader keeps up.
 *
 * Invariant: lines are written in the order of their arrival.
 */
#include "common/base/logging_queue.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <string.h>
#include <unistd.h>

#include "common/base/buffer.h"
#include "common/base/clock.h"
#include "common/base/logging.h"

#define CLOSE_MS   2000u
#define RETRY_MS   10
#define KEEP_BYTES (256u << 10) /* an empty queue frees a larger buffer */

static struct {
    atomic_bool is_open;
    pthread_mutex_t lock; /* guards the other fields */
    struct buffer lines;
    size_t written; /* the first bytes of `lines` are done */
    uint64_t lost;
    uint64_t reported; /* the part of `lost` that lines_lost has named */
    bool is_failing;   /* the last write has failed, so a report would be lost too */
} queue = {.lock = PTHREAD_MUTEX_INITIALIZER};

/* ---- with the lock held ---- */

/* Returns the length of the next write. It ends with a line if possible, because other processes may write in between. */
static size_t piece_len(const uint8_t *bytes, size_t len)
{
    if (len <= PIPE_BUF) {
        return len;
    }
    const uint8_t *end = memrchr(bytes, '\n', PIPE_BUF);
    return end != NULL ? (size_t)(end - bytes) + 1 : PIPE_BUF;
}

/* Returns false if stderr takes nothing now. */
static bool write_piece(void)
{
    const uint8_t *bytes = queue.lines.data + queue.written;
    size_t len = piece_len(bytes, queue.lines.len - queue.written);
    struct pollfd output = {.fd = STDERR_FILENO, .events = POLLOUT};

    if (poll(&output, 1, 0) != 1) {
        return false;
    }
    ssize_t count = write(STDERR_FILENO, bytes, len);
    if (count < 0 && (errno == EAGAIN || errno == EINTR)) {
        return false;
    }
    queue.is_failing = count <= 0;
    for (size_t i = 0; queue.is_failing && i < len; i++) {
        queue.lost += bytes[i] == '\n' ? 1 : 0;
    }
    queue.written += queue.is_failing ? len : (size_t)count;
    return true;
}

static void write_lines(void)
{
    while (queue.written < queue.lines.len && write_piece()) {
    }
    /* Moving the rest only after half is written keeps the cost for each byte constant. */
    if (queue.written != 0 && queue.written >= queue.lines.len / 2) {
        buffer_consume(&queue.lines, queue.written);
        queue.written = 0;
    }
    if (queue.lines.len == 0 && queue.lines.capacity > KEEP_BYTES) {
        buffer_done(&queue.lines);
    }
}

/* ---- the interface ---- */

void logging_queue_open(void)
{
    queue.is_open = true;
}

void logging_queue_close(void)
{
    uint64_t end_ms = clock_monotonic_ms() + CLOSE_MS;

    while (logging_queue_flush()) {
        if (clock_monotonic_ms() >= end_ms) {
            return;
        }
        (void)poll(NULL, 0, RETRY_MS);
    }
    queue.is_open = false;
}

void logging_queue_put(const char *line, size_t len, enum line_priority priority)
{
    size_t max = priority == LINE_BULK ? LOGGING_QUEUE_BYTES_MAX / 4 * 3 : LOGGING_QUEUE_BYTES_MAX;

    if (!queue.is_open) {
        /* Ignore errors: a failing log must not stop the program. */
        while (write(STDERR_FILENO, line, len) < 0 && errno == EINTR) {
        }
        return;
    }
    (void)pthread_mutex_lock(&queue.lock);
    if (queue.lines.len - queue.written + len > max) {
        queue.lost++;
    } else {
        buffer_append(&queue.lines, line, len);
    }
    if (priority == LINE_URGENT) {
        write_lines();
    }
    (void)pthread_mutex_unlock(&queue.lock);
}

bool logging_queue_flush(void)
{
    (void)pthread_mutex_lock(&queue.lock);
    write_lines();
    bool waits = queue.lines.len != 0;
    uint64_t total = queue.lost;
    uint64_t unreported = waits || queue.is_failing ? 0 : total - queue.reported;
    queue.reported += unreported;
    (void)pthread_mutex_unlock(&queue.lock);

    if (unreported != 0) {
        log_error("logging", "lines_lost",
                  "lines=%" PRIu64 " total=%" PRIu64
                  " action=\"check the reader of the log, and its disk\"",
                  unreported, total);
    }
    return waits || unreported != 0;
}

uint64_t logging_queue_lost(void)
{
    (void)pthread_mutex_lock(&queue.lock);
    uint64_t lost = queue.lost;
    (void)pthread_mutex_unlock(&queue.lock);
    return lost;
}
