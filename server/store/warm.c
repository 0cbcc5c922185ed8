/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads files only to fill the page cache. Skips a file that RocksDB removes meanwhile. Ignores errors: a real read
 * will report them.
 */
#include "server/store/warm.h"

#include <dirent.h>
#include <fcntl.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "common/check.h"
#include "common/limits.h"

/* Bytes per read. */
#define STEP_BYTES (256u * KIB)
#define SECOND_NS  INT64_C(1000000000)

struct store_warm {
    pthread_t thread;
    sem_t stop;
    DIR *folder;
    uint64_t left; /* bytes that may still be read; only the thread uses this */
};

static int64_t now_ns(void)
{
    struct timespec now;

    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * SECOND_NS + now.tv_nsec;
}

/* Pauses for as long as the step since begin_ns took, because the log's syncs need the disk too. */
static void pause_after(struct store_warm *warm, int64_t begin_ns)
{
    int64_t end_ns = now_ns();
    int64_t until_ns = end_ns + (end_ns - begin_ns);
    struct timespec until = {.tv_sec = until_ns / SECOND_NS, .tv_nsec = until_ns % SECOND_NS};

    if (sem_clockwait(&warm->stop, CLOCK_MONOTONIC, &until) == 0) {
        warm->left = 0;
    }
}

static void read_file(struct store_warm *warm, const char *name, uint8_t *bytes)
{
    int fd = openat(dirfd(warm->folder), name, O_RDONLY | O_CLOEXEC);
    ssize_t len = 1;

    while (fd >= 0 && len > 0 && warm->left >= STEP_BYTES) {
        int64_t begin_ns = now_ns();
        len = read(fd, bytes, STEP_BYTES);
        warm->left -= len > 0 ? (uint64_t)len : 0;
        pause_after(warm, begin_ns);
    }
    if (fd >= 0) {
        (void)close(fd);
    }
}

static void *run(void *arg)
{
    /* Table files first, then the blob files with the large values. */
    static const char *const kinds[] = {".sst", ".blob"};
    struct store_warm *warm = arg;
    const struct dirent *file = NULL;
    uint8_t *bytes = malloc(STEP_BYTES);

    (void)pthread_setname_np(pthread_self(), "warm");
    for (size_t i = 0; bytes != NULL && i < sizeof kinds / sizeof *kinds; i++) {
        rewinddir(warm->folder);
        while ((file = readdir(warm->folder)) != NULL) {
            const char *dot = strrchr(file->d_name, '.');
            if (dot != NULL && strcmp(dot, kinds[i]) == 0) {
                read_file(warm, file->d_name, bytes);
            }
        }
    }
    free(bytes);
    return NULL;
}

struct store_warm *store_warm_begin(const char *folder)
{
    long pages = sysconf(_SC_AVPHYS_PAGES);
    struct store_warm *warm = calloc(1, sizeof *warm);

    if (warm == NULL || (warm->folder = opendir(folder)) == NULL) {
        free(warm);
        return NULL;
    }
    warm->left = pages > 0 ? (uint64_t)pages * (uint64_t)sysconf(_SC_PAGESIZE) / 2 : 0;
    CHECK_OP(sem_init(&warm->stop, /* between processes */ 0, 0), ==, 0);
    if (pthread_create(&warm->thread, NULL, run, warm) != 0) {
        (void)sem_destroy(&warm->stop);
        (void)closedir(warm->folder);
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
        (void)closedir(warm->folder);
        free(warm);
    }
}
