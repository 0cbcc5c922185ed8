/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps the spans of job_appends.h. Neighbours are joined, so a job that writes alone needs only one.
 */
#include "fs/mount/publish/job_appends.h"

#include <string.h>

void job_appends_done(struct job_appends *appends)
{
    ARRAY_DONE(&appends->spans);
    *appends = (struct job_appends){0};
}

void job_appends_note(struct job_appends *appends, size_t len, bool is_of_job)
{
    const struct job_span span = {.start = appends->noted_len, .end = len};
    size_t count = appends->spans.count;
    appends->noted_len = len;
    if (!is_of_job || span.start == span.end) {
        return;
    }
    if (count > 0 && appends->spans.items[count - 1].end == span.start) {
        appends->spans.items[count - 1].end = span.end;
    } else {
        ARRAY_APPEND(&appends->spans, span);
    }
}

bool job_appends_remove(struct job_appends *appends, struct buffer *bytes)
{
    const struct job_span *spans = appends->spans.items;
    size_t count = appends->spans.count;
    if (appends->is_unknown || appends->noted_len != bytes->len ||
        (count > 0 && spans[0].end - spans[0].start == bytes->len)) {
        return false;
    }
    size_t len = count > 0 ? spans[0].start : bytes->len;
    for (size_t i = 0; i < count; i++) {
        size_t next = i + 1 < count ? spans[i + 1].start : bytes->len;
        memmove(bytes->data + len, bytes->data + spans[i].end, next - spans[i].end);
        len += next - spans[i].end;
    }
    bytes->len = len;
    job_appends_done(appends);
    appends->noted_len = len;
    return true;
}
