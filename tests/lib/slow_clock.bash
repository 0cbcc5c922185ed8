# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# Mounts and quorumctl with slow timers: `load ../lib/slow_clock` after ../lib/ensemble. A test of what they do before a
# short timer ends then has the same result on a busy machine. Leases keep their length, because they use another clock,
# so the session must outlast the slow pings.
#
#   with_slow_clock 20 mount_with b -o session_timeout=600 "$(servers)"

# write_slow_clock LIBRARY FACTOR
write_slow_clock()
{
    cc -shared -fPIC -DFACTOR="$2" -o "$1" -x c - <<'SOURCE'
#define _GNU_SOURCE
#include <dlfcn.h>
#include <pthread.h>
#include <time.h>

#define NEXT(name) ((__typeof__(&name))dlsym(RTLD_NEXT, #name))
#define SECOND     1000000000LL
#define START      (1000 * SECOND) /* so that a machine that has just booted is older than any timer */

static long long ns_of(const struct timespec *time) { return time->tv_sec * SECOND + time->tv_nsec; }
static struct timespec time_of(long long ns) { return (struct timespec){ns / SECOND, ns % SECOND}; }
static struct timespec real(const struct timespec *slow) { return time_of((ns_of(slow) - START) * FACTOR); }

int clock_gettime(clockid_t clock, struct timespec *time)
{
    static __typeof__(&clock_gettime) next;
    next = next ? next : NEXT(clock_gettime);
    int result = next(clock, time);
    if (clock == CLOCK_MONOTONIC || clock == CLOCK_MONOTONIC_COARSE) {
        *time = time_of(START + ns_of(time) / FACTOR);
    }
    return result;
}

/* The programs' conditions use the monotonic clock. */
int pthread_cond_clockwait(pthread_cond_t *condition, pthread_mutex_t *mutex, clockid_t clock, const struct timespec *until)
{
    const struct timespec later = real(until);
    return NEXT(pthread_cond_clockwait)(condition, mutex, clock, &later);
}

int pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *mutex, const struct timespec *until)
{
    return pthread_cond_clockwait(condition, mutex, CLOCK_MONOTONIC, until);
}
SOURCE
}

# with_slow_clock FACTOR COMMAND...: the timers of the programs that the command starts last so many times as long.
with_slow_clock()
{
    local library=$BATS_FILE_TMPDIR/slow_clock_$1.so
    [ -e "$library" ] || write_slow_clock "$library" "$1"
    LD_PRELOAD=$library "${@:2}"
}
