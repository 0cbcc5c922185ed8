/* SPDX-License-Identifier: Apache-2.0
 *
 * The clocks of the machine. Only code that does I/O reads them. Other modules are passed the time in their events.
 */
#pragma once

#include <stdint.h>
#include <time.h>

/* CLOCK_MONOTONIC in milliseconds: timers and timeouts of the replicas. */
uint64_t clock_monotonic_ms(void);
uint64_t clock_monotonic_ns(void);

/* Returns CLOCK_BOOTTIME in milliseconds. This clock advances even while the host is suspended. The client's lease
 * depends on that. */
uint64_t clock_boottime_ms(void);

/* CLOCK_REALTIME in nanoseconds: time stamps of files. */
int64_t clock_realtime_ns(void);

/* Converts a date to nanoseconds since 1970. Dates before 1677 or from 2262 on do not fit. They are clamped to the
 * nearest whole second in range. */
int64_t clock_date_ns(const struct timespec *date);

/* The nanoseconds of the result are never negative. */
static inline struct timespec timespec_of(int64_t ns)
{
    const int64_t second = 1000000000;
    int64_t rest = ns % second;
    return (struct timespec){.tv_sec = ns / second - (rest < 0),
                             .tv_nsec = rest < 0 ? rest + second : rest};
}
