/* SPDX-License-Identifier: Apache-2.0
 *
 * Parses and formats the WHEN of --at (docs/using/history.md, "Naming a point in time"). Times without a zone are local.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/base/err.h"

/* A point in the history, given as a zxid or as a time. At most one of the two is greater than 0; if neither
 * is, the point is the newest state. */
struct when {
    uint64_t zxid;
    int64_t time_ns; /* since 1970 */
    /* If not 0, the text was ambiguous: the clocks were turned back, and showed the same local time again at this
     * moment. */
    int64_t again_ns;
};

/* Parses a zxid, `now`, `1h30m [ago]`, `10 minutes [ago]`, `@SECONDS`, `[yesterday] [18:00]` or `2026-12-20 [18:00]`. A
 * time of day may include seconds, a fraction of a second and a zone (Z, UTC, +01:00). A time of day without a date means
 * its latest occurrence up to now_ns. A time followed by `(zxid N)` means that zxid. On ERR_INVALID, *out is
 * unchanged. */
enum err when_parse(const char *text, int64_t now_ns, struct when *out);

struct when_text {
    char text[40];
};

#define WHEN_DATE_BYTES 19 /* length of a formatted time without its zone */

/* Formats a time in a way that when_parse accepts: "2026-12-20 18:00:00 UTC", "2026-12-20 19:00:00 +0100". */
struct when_text when_format(int64_t time_ns);

/* Formats a duration exactly, in the largest unit that fits: "30 days", "90 minutes". */
struct when_text when_format_duration(uint64_t ms);

/* True if local time is UTC all year. */
bool when_is_utc(void);
