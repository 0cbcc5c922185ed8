/* SPDX-License-Identifier: Apache-2.0
 *
 * Rate-limits the log lines about refused connections.
 */
#include "common/host/refusal.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include "common/base/clock.h"
#include "common/base/logging.h"

#define AGAIN_MS   600000u /* the same line is not repeated for this long */
#define LOGGED_MAX 64u
#define KEY_BYTES  192u

struct logged {
    char key[KEY_BYTES]; /* event, host and reason */
    uint64_t due_ms;     /* 0: free */
    uint64_t left_out;
};

static struct logged logged[LOGGED_MAX];

/* Returns the slot of this key, or else the oldest slot. */
static struct logged *find(const char *key)
{
    struct logged *oldest = &logged[0];

    for (size_t i = 0; i < LOGGED_MAX; i++) {
        if (logged[i].due_ms != 0 && strcmp(logged[i].key, key) == 0) {
            return &logged[i];
        }
        oldest = logged[i].due_ms < oldest->due_ms ? &logged[i] : oldest;
    }
    return oldest;
}

void refusal_log(const char *at, const char *event, const char *who, const char *address,
                 const char *reason, const char *format, ...)
{
    const char *colon = strrchr(address, ':');
    size_t host_len = colon != NULL ? (size_t)(colon - address) : strlen(address);
    uint64_t now_ms = clock_monotonic_ms();
    char key[KEY_BYTES];
    char more[256] = "";
    char left_out[40] = "";
    va_list arguments;

    (void)snprintf(key, sizeof(key), "%s %.*s %s", event, (int)host_len, address, reason);
    struct logged *last = find(key);
    if (now_ms < last->due_ms) {
        last->left_out++;
        return;
    }
    if (last->left_out != 0) {
        (void)snprintf(left_out, sizeof(left_out), " left_out=%" PRIu64, last->left_out);
    }
    va_start(arguments, format);
    (void)vsnprintf(more, sizeof(more), format, arguments);
    va_end(arguments);
    log_warn(at, event, "%s=%s reason=\"%s\" %s%s", who, address, reason, more, left_out);
    memcpy(last->key, key, sizeof(key));
    last->due_ms = now_ms + AGAIN_MS;
    last->left_out = 0;
}
