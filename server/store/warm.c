/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads files only to fill the page cache. Skips a file that RocksDB removes meanwhile. Ignores errors: a real read
 * will report them.
 */
#include "server/store/warm.h"

#include <fcntl.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/clock.h"
#include "common/base/disk.h"
#include "common/base/limits.h"
#include "common/host/thread.h"
#include "server/store/database_internal.h"

#define STEP_BYTES (256u * KIB) /* bytes per read */
#define SECOND_NS  1000000000u

struct store_warm {
    pthread_t thread;
    sem_t stop;
    /* Only the thread uses the following fields. */
    uint64_t left;         /* remaining number of bytes to read */
    const char *extension; /* selects the files of the current pass */
    uint8_t *bytes;
    char dir[];
};

/* Sleeps for the duration of the last read, which began at begin_ns. So the log's syncs have the disk to themselves
 * half of the time. */
static void pause_after(struct store_warm *warm, uint64_t begin_ns)
{
    uint64_t until_ns = 2 * clock_monotonic_ns() - begin_ns;
    struct timespec until = {.tv_sec = (time_t)(until_ns / SECOND_NS),
                             .tv_nsec = (long)(until_ns % SECOND_NS)};

    if (sem_clockwait(&warm->stop, CLOCK_MONOTONIC, &until) == 0) {
        warm->left = 0;
    }
}

static int read_file(void *arg, int dir_fd, const char *name)
{
    struct store_warm *warm = arg;
    int fd =
        database_file_is(name, warm->extension) ? openat(dir_fd, name, O_RDONLY | O_CLOEXEC) : -1;

    for (ssize_t len = 1; fd >= 0 && len > 0 && warm->left >= STEP_BYTES;) {
        uint64_t begin_ns = clock_monotonic_ns();
        len = read(fd, warm->bytes, STEP_BYTES);
        warm->left -= len > 0 ? (uint64_t)len : 0;
        pause_after(warm, begin_ns);
    }
    return disk_close(fd, 0);
}

static void *run(void *arg)
{
    struct store_warm *warm = arg;

    (void)pthread_setname_np(pthread_self(), "warm");
    warm->bytes = xmalloc(STEP_BYTES);
    /* Table files first, then the blob files with the large values. */
    warm->extension = ".sst";
    (void)disk_for_each(warm->dir, read_file, warm);
    warm->extension = ".blob";
    (void)disk_for_each(warm->dir, read_file, warm);
    free(warm->bytes);
    return NULL;
}

struct store_warm *store_warm_begin(const char *dir)
{
    long pages = sysconf(_SC_AVPHYS_PAGES);
    struct store_warm *warm = xcalloc(1, sizeof(*warm) + strlen(dir) + 1);

    memcpy(warm->dir, dir, strlen(dir) + 1);
    warm->left = pages > 0 ? (uint64_t)pages * (uint64_t)sysconf(_SC_PAGESIZE) / 2 : 0;
    CHECK_OP(sem_init(&warm->stop, /* between processes */ 0, 0), ==, 0);
    if (thread_start(run, warm, &warm->thread) != 0) {
        (void)sem_destroy(&warm->stop);
        free(warm);
        return NULL;
    }
    return warm;
}

void store_warm_end(struct store_warm *warm)
{
    if (warm != NULL) {
        CHECK_OP(sem_post(&warm->stop), ==, 0);
        CHECK_OP(pthread_join(warm->thread, NULL), ==, 0);
        (void)sem_destroy(&warm->stop);
        free(warm);
    }
}
