/* SPDX-License-Identifier: Apache-2.0
 *
 * `bench_files DIR` measures file operations in a directory of any file system. It prints one line of key=value pairs,
 * in microseconds per operation. The operations are:
 *
 *   - cat (open, read to the end, close) and stat of a file that was read before
 *   - stat of a name that does not exist (enoent)
 *   - ls of a directory with 100 entries
 *   - creating, writing and closing a new file
 *   - rewriting an existing file
 *   - a cycle of create, write, close and unlink
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/clock.h"

#define FILE_BYTES   1024u
#define FILES        100u
#define READ_ROUNDS  20000u
#define LIST_ROUNDS  2000u
#define WRITE_ROUNDS 500u
#define CROWD        8000u /* descriptors that stay open on one file */

static char content[FILE_BYTES];

static double now_us(void)
{
    return (double)clock_monotonic_ns() / 1e3;
}

static void write_file(const char *path)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);

    CHECK(fd >= 0);
    CHECK_OP(write(fd, content, FILE_BYTES), ==, (ssize_t)FILE_BYTES);
    CHECK(close(fd) == 0);
}

static void cat(const char *path)
{
    char bytes[4096];
    int fd = open(path, O_RDONLY | O_CLOEXEC);

    CHECK(fd >= 0);
    CHECK_OP(read(fd, bytes, sizeof(bytes)), ==, (ssize_t)FILE_BYTES);
    CHECK_OP(read(fd, bytes, sizeof(bytes)), ==, 0);
    CHECK(close(fd) == 0);
}

static void list(const char *path)
{
    DIR *dir = opendir(path);
    size_t count = 0;

    CHECK(dir != NULL);
    while (readdir(dir) != NULL) {
        count++;
    }
    CHECK(closedir(dir) == 0);
    CHECK_OP(count, ==, FILES + 2u);
}

static void stat_file(const char *path)
{
    struct stat attr;

    CHECK_OP(stat(path, &attr), ==, 0);
    CHECK_OP(attr.st_size, ==, (off_t)FILE_BYTES);
}

static void stat_missing(const char *path)
{
    struct stat attr;

    CHECK_OP(stat(path, &attr), ==, -1);
    CHECK_OP(errno, ==, ENOENT);
}

static void cycle(const char *path)
{
    write_file(path);
    CHECK_OP(unlink(path), ==, 0);
}

/* Returns the mean microseconds of `rounds` calls, after one call to warm up. */
static double measure(void (*run)(const char *path), const char *path, unsigned rounds)
{
    double begin = 0;

    run(path);
    begin = now_us();
    for (unsigned i = 0; i < rounds; i++) {
        run(path);
    }
    return (now_us() - begin) / rounds;
}

static double measure_cat_in_crowd(const char *path)
{
    static int fds[CROWD];
    struct rlimit limit;

    CHECK(getrlimit(RLIMIT_NOFILE, &limit) == 0);
    limit.rlim_cur = limit.rlim_max;
    CHECK(setrlimit(RLIMIT_NOFILE, &limit) == 0);
    for (unsigned i = 0; i < CROWD; i++) {
        fds[i] = open(path, O_RDONLY | O_CLOEXEC);
        CHECK(fds[i] >= 0);
    }
    double us = measure(cat, path, READ_ROUNDS);
    for (unsigned i = 0; i < CROWD; i++) {
        CHECK(close(fds[i]) == 0);
    }
    return us;
}

static double measure_creates(const char *dir)
{
    char path[4096];
    double begin = now_us();

    for (unsigned i = 0; i < WRITE_ROUNDS; i++) {
        (void)snprintf(path, sizeof(path), "%s/new-%u", dir, i);
        write_file(path);
    }
    begin = (now_us() - begin) / WRITE_ROUNDS;
    for (unsigned i = 0; i < WRITE_ROUNDS; i++) {
        (void)snprintf(path, sizeof(path), "%s/new-%u", dir, i);
        CHECK_OP(unlink(path), ==, 0);
    }
    return begin;
}

/* `age_s` is the age of the files when they are read. It matters because a mount may treat fresh files differently. */
int main(int argc, char **argv)
{
    char dir[4000];
    char path[4096];

    if (argc < 2 || argc > 3) {
        (void)fputs("usage: bench_files FOLDER [AGE_S]\n", stderr);
        return 2;
    }
    memset(content, 'x', sizeof(content));
    (void)snprintf(dir, sizeof(dir), "%s/bench-%ld", argv[1], (long)getpid());
    CHECK_OP(mkdir(dir, 0755), ==, 0);
    for (unsigned i = 0; i < FILES; i++) {
        (void)snprintf(path, sizeof(path), "%s/%u", dir, i);
        write_file(path);
    }
    (void)sleep(argc == 3 ? (unsigned)strtoul(argv[2], NULL, 10) : 0);
    (void)printf("cat_us=%.2f", measure(cat, path, READ_ROUNDS));
    (void)printf(" crowd_us=%.2f", measure_cat_in_crowd(path));
    (void)printf(" stat_us=%.2f", measure(stat_file, path, READ_ROUNDS));
    (void)snprintf(path, sizeof(path), "%s/missing", dir);
    (void)printf(" enoent_us=%.2f", measure(stat_missing, path, READ_ROUNDS));
    (void)snprintf(path, sizeof(path), "%s/0", dir);
    (void)printf(" ls_us=%.2f", measure(list, dir, LIST_ROUNDS));
    (void)printf(" rewrite_us=%.2f", measure(write_file, path, WRITE_ROUNDS));
    for (unsigned i = 0; i < FILES; i++) {
        (void)snprintf(path, sizeof(path), "%s/%u", dir, i);
        CHECK_OP(unlink(path), ==, 0);
    }
    (void)printf(" create_us=%.2f", measure_creates(dir));
    (void)snprintf(path, sizeof(path), "%s/cycle", dir);
    (void)printf(" cycle_us=%.2f\n", measure(cycle, path, WRITE_ROUNDS));
    CHECK_OP(rmdir(dir), ==, 0);
    return 0;
}
