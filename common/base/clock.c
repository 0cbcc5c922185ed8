/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the clocks of the machine.
 */
#include "common/base/clock.h"

#include <time.h>

#include "common/base/check.h"

#define NS_PER_S     INT64_C(1000000000)
#define DATE_S_LIMIT (INT64_MAX / NS_PER_S) /* a date in this second or later may overflow */

static struct timespec now(clockid_t clock)
{
    struct timespec time = {0};

    /* Fails only for a clock that the kernel does not know. */
    CHECK(clock_gettime(clock, &time) == 0);
    return time;
}

static uint64_t now_ms(clockid_t clock)
{
    struct timespec time = now(clock);

    return (uint64_t)time.tv_sec * 1000u + (uint64_t)time.tv_nsec / 1000000u;
}

uint64_t clock_monotonic_ms(void)
{
    return now_ms(CLOCK_MONOTONIC);
}

uint64_t clock_monotonic_ns(void)
{
    struct timespec time = now(CLOCK_MONOTONIC);

    return (uint64_t)time.tv_sec * (uint64_t)NS_PER_S + (uint64_t)time.tv_nsec;
}

uint64_t clock_boottime_ms(void)
{
    return now_ms(CLOCK_BOOTTIME);
}

int64_t clock_realtime_ns(void)
{
    struct timespec time = now(CLOCK_REALTIME);

    return clock_date_ns(&time);
}

int64_t clock_date_ns(const struct timespec *date)
{
    int64_t seconds = date->tv_sec;

    if (seconds >= DATE_S_LIMIT) {
        return (DATE_S_LIMIT - 1) * NS_PER_S;
    }
    if (seconds <= -DATE_S_LIMIT) {
        return -(DATE_S_LIMIT - 1) * NS_PER_S;
    }
    return seconds * NS_PER_S + date->tv_nsec;
}
