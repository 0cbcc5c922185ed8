/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the CPU-time clocks of processes. They count nanoseconds, while /proc counts hundredths of a second.
 */
#include "tests/lib/cpu_time.h"

#include <errno.h>
#include <string.h>

#include "common/check.h"
#include "common/parse.h"

bool cpu_time_add(struct cpu_time *time, char *pids)
{
    for (char *one = strsep(&pids, ","); one != NULL; one = strsep(&pids, ",")) {
        uint64_t pid = 0;
        if (time->count == CPU_TIME_PROCESSES_MAX || parse_u64(one, 1, INT32_MAX, &pid) != ERR_OK) {
            errno = EINVAL;
            return false;
        }
        errno = clock_getcpuclockid((pid_t)pid, &time->clocks[time->count]);
        if (errno != 0) {
            return false;
        }
        time->count++;
    }
    return true;
}

uint64_t cpu_time_ns(const struct cpu_time *time)
{
    uint64_t sum = 0;

    for (size_t i = 0; i < time->count; i++) {
        struct timespec used;
        CHECK(clock_gettime(time->clocks[i], &used) == 0);
        sum += (uint64_t)used.tv_sec * 1000000000u + (uint64_t)used.tv_nsec;
    }
    return sum;
}
