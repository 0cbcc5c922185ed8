/* SPDX-License-Identifier: Apache-2.0
 *
 * Writes log lines to stderr.
 *
 * Invariants:
 *   1. One event is one line and one call of logging_queue_put: lines of several threads do not mix.
 *   2. A line has no control character but its closing newline, whatever the values contain. So outside input cannot
 *      forge a line.
 *   3. errno is preserved.
 */
#include "common/base/logging.h"

#include <errno.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "common/base/buffer.h"
#include "common/base/clock.h"

#define LINE_BYTES_MAX 2048u /* longer lines are cut and end in "..." */
#define HEAD_BYTES     128u
#define STREAM_BYTES   48u /* two numbers of 64 bits */

static const char *const level_names[] = {
    [LOG_LEVEL_ERROR] = "error",
    [LOG_LEVEL_WARN] = "warn",
    [LOG_LEVEL_INFO] = "info",
    [LOG_LEVEL_DEBUG] = "debug",
};

static const char *const priorities[] = {
    /* sd-daemon(3) */
    [LOG_LEVEL_ERROR] = "<3>",
    [LOG_LEVEL_WARN] = "<4>",
    [LOG_LEVEL_INFO] = "<6>",
    [LOG_LEVEL_DEBUG] = "<7>",
};

static atomic_int level_max = LOG_LEVEL_INFO;

/* Names stderr in the form of $JOURNAL_STREAM (systemd.exec(5)). Returns false if it is closed. */
static bool name_stream(char out[STREAM_BYTES])
{
    struct stat status;

    return fstat(STDERR_FILENO, &status) == 0 &&
           snprintf(out, STREAM_BYTES, "%ju:%ju", (uintmax_t)status.st_dev,
                    (uintmax_t)status.st_ino) > 0;
}

/* Writes the fields that begin every line; returns their length. */
static size_t format_head(char *line, size_t line_bytes, enum log_level level, const char *at,
                          const char *event)
{
    int64_t now_ns = clock_realtime_ns();
    time_t seconds = (time_t)(now_ns / 1000000000);
    int milliseconds = (int)(now_ns / 1000000 % 1000);
    struct tm utc = {0};
    char stamp[32] = "";

    if (gmtime_r(&seconds, &utc) == NULL ||
        strftime(stamp, sizeof(stamp), "%Y-%m-%dT%H:%M:%S", &utc) == 0) {
        stamp[0] = '\0';
    }
    int len = snprintf(line, line_bytes, "%sts=%s.%03dZ level=%s at=%s event=%s",
                       logging_priority(level), stamp, milliseconds, level_names[level], at, event);
    if (len < 0) {
        return 0;
    }
    return (size_t)len < line_bytes ? (size_t)len : line_bytes - 1;
}

/* Terminates the line. `len` is its full length; a line that exceeds the buffer is cut. Returns the number of bytes to
 * write. */
static size_t close_line(char *line, size_t line_bytes, size_t len)
{
    if (len >= line_bytes) {
        len = line_bytes - 1;
        memset(line + len - 3, '.', 3);
    }
    for (size_t i = 0; i < len; i++) {
        if ((unsigned char)line[i] < 0x20 || line[i] == 0x7f) {
            line[i] = '?';
        }
    }
    line[len] = '\n'; /* in the place of the NUL */
    return len + 1;
}

void logging_set_level(enum log_level level)
{
    atomic_store(&level_max, (int)level);
}

const char *logging_priority(enum log_level level)
{
    const char *journal = getenv("JOURNAL_STREAM");
    char stream[STREAM_BYTES];

    /* A process inherits the variable even if its stderr is redirected. */
    return journal != NULL && name_stream(stream) && strcmp(stream, journal) == 0
               ? priorities[level]
               : "";
}

void logging_print(enum log_level level, const char *format, ...)
{
    va_list arguments;

    (void)fputs(logging_priority(level), stderr);
    va_start(arguments, format);
    (void)vfprintf(stderr, format, arguments);
    va_end(arguments);
}

void logging_use_journal(void)
{
    char stream[STREAM_BYTES];

    if (name_stream(stream)) {
        (void)setenv("JOURNAL_STREAM", stream, 1);
    }
}

void logging_write(enum log_level level, const char *at, const char *event, const char *format, ...)
{
    int errno_before = errno;
    char line[LINE_BYTES_MAX];
    va_list arguments;

    if ((int)level > atomic_load(&level_max)) {
        return;
    }
    size_t len = format_head(line, sizeof(line), level, at, event);
    if (format[0] != '\0' && len + 1 < sizeof(line)) {
        line[len++] = ' ';
        va_start(arguments, format);
        int added = vsnprintf(line + len, sizeof(line) - len, format, arguments);
        va_end(arguments);
        len += added > 0 ? (size_t)added : 0;
    }
    len = close_line(line, sizeof(line), len);
    logging_queue_put(line, len, LINE_URGENT);
    errno = errno_before;
}

void logging_begin_record(struct buffer *line, const char *at, const char *event)
{
    char head[HEAD_BYTES];

    buffer_append(line, head, format_head(head, sizeof(head), LOG_LEVEL_INFO, at, event));
}

void logging_end_record(struct buffer *line, enum line_priority priority)
{
    int errno_before = errno;

    buffer_append_u8(line, '\n');
    if (line->err != ERR_OK) {
        log_error("logging", "record_lost", "err=%s", err_name(line->err));
    } else if (atomic_load(&level_max) != LOG_LEVEL_NONE) {
        logging_queue_put((const char *)line->data, line->len, priority);
    }
    errno = errno_before;
}
