/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes moments, durations and sizes. Formatting a time or a duration and parsing it again gives the same
 * value. The time zone has daylight saving time.
 */
#include "fs/ctl/core/when.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/limits.h"
#include "common/host/parse.h"

#define NS_PER_S INT64_C(1000000000)
#define NOW_NS   (INT64_C(1797768000) * NS_PER_S)

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = strndup(size != 0 ? (const char *)data : "", size);
    struct when when = {0};
    struct when again;
    uint64_t ms = 0;

    CHECK(text != NULL && setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3", /* overwrite */ 1) == 0);
    enum err err = when_parse(text, NOW_NS, &when);
    CHECK(when.time_ns >= 0 && (when.zxid != 0) + (when.time_ns != 0) <= (err == ERR_OK));
    CHECK(when.again_ns == 0 || (when.time_ns < when.again_ns && when.again_ns <= NOW_NS));
    if (when.time_ns != 0) {
        CHECK(when_parse(when_format(when.time_ns).text, NOW_NS, &again) == ERR_OK);
        CHECK(again.time_ns / NS_PER_S == when.time_ns / NS_PER_S);
    }
    if (parse_duration(text, 1000, 1, HISTORY_KEEP_MS_MAX, &ms) == ERR_OK) {
        uint64_t again_ms = 0;
        CHECK(parse_duration(when_format_duration(ms).text, 0, 1, HISTORY_KEEP_MS_MAX, &again_ms) ==
              ERR_OK);
        CHECK(again_ms == ms);
    }
    uint64_t bytes = 0;
    CHECK(parse_bytes(text, 1, UINT32_MAX, &bytes) != ERR_OK ||
          (bytes >= 1 && bytes <= UINT32_MAX));
    free(text);
    return 0;
}
