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

/* Returns CLOCK_BOOTTIME in milliseconds. The client's lease uses this clock, because it must also advance while the
 * host is suspended. */
uint64_t clock_boottime_ms(void);

/* CLOCK_REALTIME in nanoseconds: time stamps of files. */
int64_t clock_realtime_ns(void);

/* Converts a date to nanoseconds since 1970. A date that does not fit (before 1677 or from 2262 on) becomes the
 * nearest whole second that does. */
int64_t clock_date_ns(const struct timespec *date);
