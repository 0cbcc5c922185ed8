/* SPDX-License-Identifier: Apache-2.0
 *
 * turns LOCK MODE TURNS DIR DIR: two processes, each on its own mount of one tree, take turns to increment the number
 * in the file `state` under a lock. LOCK is `mkdir` (of the directory `lock`), or `flock` or `fcntl` (on the file
 * `lock`). MODE is how `state` is replaced: `rename` (of a new file in the same directory) or `rewrite` (in place).
 *
 * The lock holder must read the number that was written last, which both processes know from shared memory. Any other
 * number is a stale read, which would lose the other host's update. Each process also reads the file without the lock,
 * so that the kernel caches it. Such a read may return an old number, but not a number that was never written. Prints
 * one line of statistics on stdout. Exits with status 1 after a wrong read.
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/host/parse.h"

#define LOOKS_OUTSIDE 3

struct shared {
    atomic_uint_fast64_t written; /* the last number that a lock holder wrote */
    atomic_uint_fast64_t turns;
    atomic_uint_fast64_t wrong;
};

static void fail_if(bool has_failed, const char *what)
{
    if (has_failed) {
        (void)fprintf(stderr, "turns: %s: %s\n", what, strerror(errno));
        exit(1);
    }
}

/* Reads the number in the file `state`. Returns false if the file is incomplete. */
static bool look(uint64_t *out)
{
    char text[32];
    int fd = open("state", O_RDONLY);
    if (fd < 0) {
        return false;
    }
    ssize_t len = read(fd, text, sizeof text - 1);
    (void)close(fd);
    if (len < 2 || text[len - 1] != '\n') {
        return false;
    }
    text[len - 1] = '\0';
    return parse_u64(text, 0, UINT64_MAX, out) == ERR_OK;
}

static void write_number(const char *name, int flags, uint64_t number)
{
    char text[32];
    int len = snprintf(text, sizeof text, "%" PRIu64 "\n", number);
    int fd = open(name, O_WRONLY | O_CREAT | flags, 0644);
    fail_if(fd < 0 || write(fd, text, (size_t)len) != len || close(fd) != 0, name);
}

static void replace(bool by_rename, uint64_t number)
{
    char name[32];
    if (!by_rename) {
        write_number("state", O_TRUNC, number);
        return;
    }
    (void)snprintf(name, sizeof name, "new-%d", (int)getpid());
    write_number(name, O_EXCL, number);
    fail_if(rename(name, "state") != 0, "rename");
}

enum lock_kind {
    LOCK_MKDIR,
    LOCK_FLOCK,
    LOCK_FCNTL,
};

static enum lock_kind lock_kind;
static int lock_fd = -1;

/* Locks or unlocks the file; `type` is F_WRLCK or F_UNLCK. */
static void lock_file(short type)
{
    struct flock whole = {.l_type = type, .l_whence = SEEK_SET};
    fail_if(lock_kind == LOCK_FLOCK ? flock(lock_fd, type == F_WRLCK ? LOCK_EX : LOCK_UN) != 0
                                    : fcntl(lock_fd, F_SETLKW, &whole) != 0,
            "lock");
}

static void lock(void)
{
    const struct timespec pause = {.tv_nsec = 200000};
    if (lock_kind != LOCK_MKDIR) {
        lock_file(F_WRLCK);
        return;
    }
    while (mkdir("lock", 0755) != 0) {
        fail_if(errno != EEXIST, "mkdir lock");
        (void)nanosleep(&pause, NULL); /* poll */
    }
}

static void unlock(void)
{
    if (lock_kind != LOCK_MKDIR) {
        lock_file(F_UNLCK);
    } else {
        fail_if(rmdir("lock") != 0, "rmdir lock");
    }
}

static void take_turn(struct shared *shared, bool by_rename)
{
    uint64_t number = 0;
    uint64_t written = 0;
    lock();
    written = atomic_load(&shared->written);
    if (!look(&number) || number != written) {
        (void)fprintf(stderr, "turns: read %" PRIu64 ", written was %" PRIu64 "\n", number,
                      written);
        (void)atomic_fetch_add(&shared->wrong, 1);
    }
    replace(by_rename, written + 1);
    atomic_store(&shared->written, written + 1);
    unlock();
}

static _Noreturn void run(struct shared *shared, bool by_rename, uint64_t turns, const char *dir)
{
    uint64_t number = 0;
    fail_if(chdir(dir) != 0, dir);
    lock_fd = lock_kind == LOCK_MKDIR ? -1 : open("lock", O_RDWR | O_CREAT, 0644);
    fail_if(lock_kind != LOCK_MKDIR && lock_fd < 0, "lock");
    while (atomic_fetch_add(&shared->turns, 1) < turns) {
        take_turn(shared, by_rename);
        for (int i = 0; i < LOOKS_OUTSIDE; i++) {
            if (look(&number) && number > atomic_load(&shared->written) + 1) {
                (void)atomic_fetch_add(&shared->wrong, 1);
            }
        }
    }
    exit(0);
}

static double seconds_now(void)
{
    struct timespec now;
    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec + (double)now.tv_nsec * 1e-9;
}

int main(int argc, char **argv)
{
    uint64_t turns = 0;
    if (argc != 6 || parse_u64(argv[3], 1, 1000000000, &turns) != ERR_OK) {
        (void)fprintf(stderr, "usage: turns mkdir|flock|fcntl rename|rewrite TURNS DIR DIR\n");
        return 2;
    }
    lock_kind = strcmp(argv[1], "mkdir") == 0   ? LOCK_MKDIR
                : strcmp(argv[1], "flock") == 0 ? LOCK_FLOCK
                                                : LOCK_FCNTL;
    bool by_rename = strcmp(argv[2], "rename") == 0;
    struct shared *shared =
        mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    CHECK(shared != MAP_FAILED);
    double begun = seconds_now();
    for (int i = 0; i < 2; i++) {
        if (fork() == 0) {
            run(shared, by_rename, turns, argv[4 + i]);
        }
    }
    int status = 0;
    bool failed = false;
    while (wait(&status) > 0) {
        failed = failed || status != 0;
    }
    (void)printf("%s, %s: %" PRIu64 " turns, %.0f/s, %" PRIu64 " wrong reads\n", argv[1], argv[2],
                 turns, (double)turns / (seconds_now() - begun),
                 (uint64_t)atomic_load(&shared->wrong));
    return failed || atomic_load(&shared->wrong) != 0 || atomic_load(&shared->written) != turns;
}
