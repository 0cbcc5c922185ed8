# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# Measures the turns of a replica's event loop: `load ../lib/turns` after ensemble.bash, and run `write_turns_library;
# PREFIX=with_turns` before the replicas start. A turn is the loop's work between two waits. It is measured in processor
# time, so that other programs on the machine do not count.

# Builds a library that wraps epoll and logs the microseconds of each turn above 1 ms.
write_turns_library()
{
    export TURNS_LIBRARY=$BATS_FILE_TMPDIR/turns.so
    cc -shared -fPIC -o "$TURNS_LIBRARY" -x c - <<'SOURCE'
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <time.h>
#include <unistd.h>

static int file = -1;
static long begun; /* 0: the loop has not begun */

static long now(void)
{
    struct timespec time;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
    return time.tv_sec * 1000000 + time.tv_nsec / 1000;
}

__attribute__((constructor)) static void start(void)
{
    file = open(getenv("TURNS"), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
}

int epoll_pwait(int fd, struct epoll_event *events, int max, int timeout, const sigset_t *mask)
{
    static __typeof__(&epoll_pwait) next;
    next = next ? next : (__typeof__(next))dlsym(RTLD_NEXT, "epoll_pwait");
    if (gettid() != getpid()) {
        return next(fd, events, max, timeout, mask);
    }
    long took = now() - begun;
    if (begun != 0 && took > 1000) {
        dprintf(file, "%ld\n", took);
    }
    int count = next(fd, events, max, timeout, mask);
    begun = now();
    return count;
}

int epoll_wait(int fd, struct epoll_event *events, int max, int timeout)
{
    return epoll_pwait(fd, events, max, timeout, NULL);
}
SOURCE
}

with_turns() { echo "env LD_PRELOAD=$TURNS_LIBRARY TURNS=$T/$1/turns"; }

# turns_begin starts a measurement. longest_turn prints the longest turn of any replica since then, in milliseconds.
turns_begin() { truncate -s 0 "$T"/[1-9]/turns; }
longest_turn() { cat "$T"/[1-9]/turns | sort -n | awk 'END { printf "%.1f", $1 / 1000 }'; }

# turns_stay_short COMMAND...: every turn during the command must be shorter than the limit. The limit is 20 ms with
# BUSY_MS=0. By default it is 50 ms, because more work piles up on a busy machine, where a turn lasts up to three times
# as long.
turns_stay_short()
{
    local longest
    turns_begin
    "$@"
    longest=$(longest_turn)
    echo "# $*: $longest ms" >&3
    [ "${longest%.*}" -lt $((20 + BUSY_MS / 100)) ]
}
