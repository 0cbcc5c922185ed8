/* SPDX-License-Identifier: Apache-2.0
 *
 * exerciser SEED SECONDS BYTES FILE [FILE]: makes random operations on a file and compares it with a model in memory,
 * like fsx. Two FILE arguments name the same file on two mounts, or are hard links. The first side makes some
 * operations and closes the descriptors that it wrote through. The second side then passes a read barrier (fsync of the
 * directory) and must see exactly the model. Then the sides swap roles. To test the exerciser itself, set
 * CORRUPT_AFTER=N: the model is damaged from the N-th operation on, and the exerciser must detect that.
 *
 * On a difference, prints the last operations and exits with status 1. Prints one line of statistics on stdout.
 */
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <time.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/host/parse.h"

#define HANDLES     4
#define HISTORY     40
#define LINE_BYTES  100
#define PIECE_BYTES 20000u
#define ROUND_MAX   30

struct state {
    unsigned seed;
    size_t bytes_max;
    const char *name[2];
    int name_count;
    int now; /* the index of the name in use */
    int handle[HANDLES];
    uint8_t *kept; /* a mapping of bytes_max bytes, kept when the length changes; or NULL */
    bool append[HANDLES];
    uint8_t *model;
    size_t len;
    time_t mtime; /* the mtime set since the last change, or 0 if unknown */
    uint8_t *buffer;
    uint64_t count;
    uint64_t corrupt_after;
    char history[HISTORY][LINE_BYTES];
};

static struct state state;

static size_t below(size_t limit)
{
    return limit == 0 ? 0 : (size_t)rand_r(&state.seed) % limit;
}

static _Noreturn void stop(const char *what, size_t offset)
{
    (void)fprintf(stderr, "exerciser: %s at %zu, operation %llu: %s\n", what, offset,
                  (unsigned long long)state.count, strerror(errno));
    for (uint64_t i = state.count < HISTORY ? 0 : state.count - HISTORY; i < state.count; i++) {
        (void)fprintf(stderr, "  %llu %s\n", (unsigned long long)i, state.history[i % HISTORY]);
    }
    exit(1);
}

static void stop_if(bool has_failed, const char *what, size_t offset)
{
    if (has_failed) {
        stop(what, offset);
    }
}

static void note(const char *what, size_t a, size_t b)
{
    (void)snprintf(state.history[state.count % HISTORY], LINE_BYTES, "mount %d %s %zu %zu",
                   state.now, what, a, b);
    state.count++;
    if (state.corrupt_after != 0 && state.count >= state.corrupt_after && state.len > 0) {
        state.model[below(state.len)] ^= 1;
    }
}

static const char *path(void)
{
    return state.name[state.now];
}

/* ---- the model ---- */

static void model_length(size_t len)
{
    state.mtime = 0;
    if (len > state.len) {
        memset(state.model + state.len, 0, len - state.len);
    }
    state.len = len;
}

static void model_write(size_t offset, size_t len)
{
    if (offset + len > state.len) {
        model_length(offset + len);
    }
    memcpy(state.model + offset, state.buffer, len);
    state.mtime = 0;
}

static void random_bytes(size_t len)
{
    for (size_t i = 0; i < len; i++) {
        state.buffer[i] = (uint8_t)rand_r(&state.seed);
    }
}

/* ---- handles: 0 always reads and writes ---- */

static void reopen(size_t i)
{
    static const int flags[] = {O_RDWR, O_RDONLY, O_WRONLY, O_WRONLY | O_APPEND};
    int flag = i == 0 ? O_RDWR : flags[below(4)];
    stop_if(state.handle[i] >= 0 && close(state.handle[i]) != 0, "close", i);
    note("reopen", i, (size_t)flag);
    state.append[i] = (flag & O_APPEND) != 0;
    state.handle[i] = open(path(), flag);
    stop_if(state.handle[i] < 0, "open", i);
}

static void close_all(void)
{
    note("close", 0, 0);
    for (size_t i = 0; i < HANDLES; i++) {
        stop_if(state.handle[i] >= 0 && close(state.handle[i]) != 0, "close", i);
        state.handle[i] = -1;
    }
}

/* Returns a handle that can write (or read) at any offset. */
static int any_handle(int wanted)
{
    size_t i = below(HANDLES);
    for (size_t n = 0; n < HANDLES; n++, i = (i + 1) % HANDLES) {
        int flags = fcntl(state.handle[i], F_GETFL) & O_ACCMODE;
        if (!state.append[i] && (flags == O_RDWR || flags == wanted)) {
            return state.handle[i];
        }
    }
    return state.handle[0];
}

/* ---- operations ---- */

static void do_write(void)
{
    size_t offset = below(state.bytes_max);
    size_t len = 1 + below(PIECE_BYTES);
    len = offset + len > state.bytes_max ? state.bytes_max - offset : len;
    random_bytes(len);
    note("write", offset, len);
    stop_if(pwrite(any_handle(O_WRONLY), state.buffer, len, (off_t)offset) != (ssize_t)len, "write",
            offset);
    model_write(offset, len);
}

static void do_append(void)
{
    size_t len = 1 + below(PIECE_BYTES / 4);
    for (size_t i = 0; i < HANDLES; i++) {
        if (state.append[i] && state.len + len <= state.bytes_max) {
            random_bytes(len);
            note("append", state.len, len);
            stop_if(write(state.handle[i], state.buffer, len) != (ssize_t)len, "append", state.len);
            model_write(state.len, len);
            return;
        }
    }
}

static void compare(const uint8_t *found, size_t offset, size_t len, const char *what)
{
    for (size_t i = 0; i < len; i++) {
        if (found[i] != state.model[offset + i]) {
            (void)fprintf(stderr, "exerciser: byte %zu is %02x, not %02x (length %zu)\n",
                          offset + i, found[i], state.model[offset + i], state.len);
            errno = 0;
            stop(what, offset + i);
        }
    }
}

static void read_at(int fd, size_t offset, size_t len)
{
    size_t want = offset < state.len ? state.len - offset : 0;
    want = want < len ? want : len;
    size_t got = 0;
    while (got < want) {
        ssize_t n = pread(fd, state.buffer + got, len - got, (off_t)(offset + got));
        stop_if(n <= 0, "short read", offset + got);
        got += (size_t)n;
    }
    stop_if(got != want || pread(fd, state.buffer + got, 1, (off_t)(offset + got)) !=
                               (offset + got < state.len ? 1 : 0),
            "read beyond the end", offset + got);
    compare(state.buffer, offset, want, "read");
}

static void do_read(void)
{
    size_t offset = below(state.bytes_max);
    size_t len = 1 + below(PIECE_BYTES);
    note("read", offset, len);
    /* A read-only descriptor may keep a replaced content, so read through a new one. The old descriptors stay open. */
    int fd = below(2) == 0 ? open(path(), O_RDONLY) : dup(any_handle(O_RDWR));
    stop_if(fd < 0, "open", 0);
    read_at(fd, offset, len);
    (void)close(fd);
}

static void do_truncate(void)
{
    size_t len = below(4) == 0 ? 0 : below(state.bytes_max);
    bool by_name = below(2) == 0;
    note(by_name ? "truncate" : "ftruncate", state.len, len);
    stop_if(
        (by_name ? truncate(path(), (off_t)len) : ftruncate(any_handle(O_WRONLY), (off_t)len)) != 0,
        "truncate", len);
    model_length(len);
}

static void do_map(bool writes)
{
    if (state.len == 0) {
        return;
    }
    size_t offset = below(state.len);
    size_t len = 1 + below(PIECE_BYTES);
    len = len < state.len - offset ? len : state.len - offset;
    note(writes ? "map and write" : "map and read", offset, len);
    uint8_t *map = mmap(NULL, state.len, PROT_READ | (writes ? PROT_WRITE : 0), MAP_SHARED,
                        state.handle[0], 0);
    stop_if(map == MAP_FAILED, "mmap", offset);
    compare(map + offset, offset, len, "mapped read");
    if (writes) {
        random_bytes(len);
        memcpy(map + offset, state.buffer, len);
        model_write(offset, len);
        stop_if(below(2) == 0 && msync(map, state.len, MS_SYNC) != 0, "msync", offset);
    }
    (void)munmap(map, state.len);
}

/* Uses a long-lived mapping. It extends beyond the end of the file, where its pages must not be touched. */
static void do_kept_map(void)
{
    if (state.kept == NULL) {
        note("keep a mapping", 0, state.bytes_max);
        state.kept =
            mmap(NULL, state.bytes_max, PROT_READ | PROT_WRITE, MAP_SHARED, state.handle[0], 0);
        stop_if(state.kept == MAP_FAILED, "mmap", 0);
    }
    if (state.len == 0) {
        return;
    }
    bool writes = below(2) == 0;
    size_t offset = below(state.len);
    size_t len = 1 + below(PIECE_BYTES);
    len = len < state.len - offset ? len : state.len - offset;
    note(writes ? "write to kept" : "read of kept", offset, len);
    if (writes) {
        random_bytes(len);
        memcpy(state.kept + offset, state.buffer, len);
        model_write(offset, len);
    } else {
        compare(state.kept + offset, offset, len, "kept mapping");
    }
}

static void drop_kept_map(void)
{
    if (state.kept != NULL) {
        note("unmap", 0, 0);
        (void)munmap(state.kept, state.bytes_max);
        state.kept = NULL;
    }
}

static void check_size(void)
{
    struct stat found;
    note("stat", state.len, 0);
    if (stat(path(), &found) != 0 || (size_t)found.st_size != state.len) {
        (void)fprintf(stderr, "exerciser: length %zu, not %zu\n", (size_t)found.st_size, state.len);
        stop("stat", state.len);
    }
    if (state.mtime != 0 && found.st_mtime != state.mtime) {
        (void)fprintf(stderr, "exerciser: time %lld, not %lld\n", (long long)found.st_mtime,
                      (long long)state.mtime);
        stop("time", 0);
    }
}

static void do_times(void)
{
    time_t time = (time_t)(1 + below(1000000000));
    const struct timespec times[2] = {{.tv_sec = time}, {.tv_sec = time}};
    note("utimens", (size_t)time, 0);
    stop_if(utimensat(AT_FDCWD, path(), times, 0) != 0, "utimens", 0);
    state.mtime = time;
}

/* A child writes to a file that its parent has opened. The parent may already have closed its own descriptor. */
static void do_program(void)
{
    size_t len = below(PIECE_BYTES / 4);
    bool truncates = below(2) == 0;
    bool closes_first = below(2) == 0;
    size_t offset = truncates ? 0 : below(state.bytes_max - len);
    int go[2];
    random_bytes(len);
    note(truncates ? "program writes anew" : "program writes", offset, len);
    int fd = open(path(), O_WRONLY | (truncates ? O_TRUNC : 0));
    stop_if(fd < 0 || pipe(go) != 0, "open for a program", 0);
    pid_t pid = fork();
    if (pid == 0) {
        uint8_t byte = 0;
        bool is_done = read(go[0], &byte, 1) == 1 &&
                       pwrite(fd, state.buffer, len, (off_t)offset) == (ssize_t)len;
        _exit(is_done ? 0 : 1);
    }
    int status = 0;
    stop_if(closes_first && close(fd) != 0, "close before a program", 0);
    stop_if(write(go[1], "", 1) != 1 || waitpid(pid, &status, 0) != pid || status != 0, "program",
            offset);
    stop_if(!closes_first && close(fd) != 0, "close after a program", 0);
    (void)close(go[0]);
    (void)close(go[1]);
    if (truncates) {
        model_length(0);
    }
    if (len > 0) {
        model_write(offset, len);
    }
}

/* ---- changes of which only some are published ---- */

/* An offset far above the file size limit of any ensemble, but below the kernel's own limit. */
#define FAR_AWAY ((off_t)1 << 40)

static bool is_on_quorumfs(void)
{
    return getxattr(path(), "user.znode.version", NULL, 0) > 0;
}

/* Publishes the changes of all open files, so that they do not affect the next operation. */
static void do_sync(void)
{
    note("fsync", 0, 0);
    stop_if(fsync(state.handle[0]) != 0, "fsync", 0);
}

static void expect_refused(bool is_refused, const char *what)
{
    stop_if(!is_refused || errno != EFBIG, what, 0);
}

/* A program fails to replace the content of the file. The old content must remain. */
static void do_refused(void)
{
    if (!is_on_quorumfs()) {
        return; /* A local file system would discard the old content before the refusal. */
    }
    size_t len = below(PIECE_BYTES);
    bool is_length = below(4) == 0;
    bool goes_on = !is_length && below(2) == 0;
    note(goes_on ? "is refused and goes on" : "is refused", len, is_length);
    do_sync();
    random_bytes(len);
    int fd = open(path(), O_WRONLY | O_TRUNC);
    stop_if(fd < 0 || write(fd, state.buffer, len) != (ssize_t)len, "write anew", len);
    if (is_length) {
        expect_refused(ftruncate(fd, FAR_AWAY) < 0, "length that was not refused");
    } else {
        expect_refused(pwrite(fd, "", 1, FAR_AWAY) < 0, "write that was not refused");
    }
    stop_if(goes_on && write(fd, "more", 4) != 4, "write after a refused one", 0);
    expect_refused(close(fd) < 0, "close that forgot a refused write");
    state.mtime = 0;
    /* Until the next stat, the kernel still uses the length of the discarded content for mappings. */
    check_size();
}

/* One of the concurrent writers. Exits with 0 if its change is in the tree. */
static _Noreturn void race(const char *name, int go, const char *version, size_t from, size_t len)
{
    uint8_t byte = 0;
    if (version != NULL &&
        setxattr(name, "user.znode.if-version", version, strlen(version), 0) != 0) {
        _exit(errno == ESTALE ? 1 : 2);
    }
    if (read(go, &byte, 1) < 0) {
        _exit(2);
    }
    int fd = open(name, O_WRONLY | O_TRUNC);
    bool is_written = fd >= 0 && write(fd, state.buffer + from, len) == (ssize_t)len;
    bool is_closed = fd >= 0 && close(fd) == 0;
    _exit(is_written && is_closed ? 0 : errno == ESTALE ? 1 : 2);
}

/* Two programs race to replace the content. If both set if-version to the same version, exactly one succeeds. If only
 * the first sets if-version, the file ends up with the content of the second. */
static void do_race(void)
{
    char version[32] = "";
    size_t len = 1 + below(PIECE_BYTES / 2);
    bool is_both = below(2) == 0;
    int status[2] = {0};
    pid_t pid[2] = {0};
    int go[2];
    if (!is_on_quorumfs() || pipe(go) != 0) {
        return;
    }
    note(is_both ? "two race" : "one with and one without a condition race", 0, len);
    do_sync();
    random_bytes(2 * len);
    stop_if(getxattr(path(), "user.znode.version", version, sizeof version - 1) <= 0, "version", 0);
    for (int i = 0; i < 2; i++) {
        pid[i] = fork();
        if (pid[i] == 0) {
            (void)close(go[1]);
            race(path(), go[0], i == 0 || is_both ? version : NULL, (size_t)i * len, len);
        }
    }
    (void)close(go[0]);
    (void)close(go[1]);
    for (int i = 0; i < 2; i++) {
        stop_if(waitpid(pid[i], &status[i], 0) != pid[i] || !WIFEXITED(status[i]) ||
                    WEXITSTATUS(status[i]) > 1,
                "race", (size_t)i);
    }
    bool is_right = is_both ? (status[0] == 0) != (status[1] == 0) : status[1] == 0;
    if (!is_right) {
        errno = 0;
        stop(status[0] == 0 ? "both won" : "nobody won", (size_t)is_both);
    }
    if (!is_both || status[1] == 0) {
        memmove(state.buffer, state.buffer + len, len);
    }
    model_length(0);
    model_write(0, len);
    check_size();
}

static void do_rename(void)
{
    char other[4096];
    (void)snprintf(other, sizeof other, "%s.away", path());
    unsigned flags = below(2) == 0 ? RENAME_WHITEOUT : 0;
    struct stat left;
    note("rename", flags, 0);
    stop_if(renameat2(AT_FDCWD, path(), AT_FDCWD, other, flags) != 0, "rename", flags);
    bool is_left = lstat(path(), &left) == 0;
    stop_if(is_left != (flags != 0) || (is_left && (!S_ISCHR(left.st_mode) || left.st_rdev != 0)) ||
                rename(other, path()) != 0,
            "rename back", flags);
}

/* A file keeps its capabilities until the next write, even if the file is already open for writing. */
static void do_capability(void)
{
    static const uint32_t none[] = {0x02000000, 0, 0, 0, 0}; /* struct vfs_cap_data, of version 2 */
    static const char name[] = "security.capability";
    char found[sizeof none];
    note("capability", 0, 0);
    stop_if(setxattr(path(), name, none, sizeof none, 0) != 0 ||
                getxattr(path(), name, found, sizeof found) != (ssize_t)sizeof none,
            "capability", 0);
    do_write();
    stop_if(getxattr(path(), name, found, sizeof found) >= 0 || errno != ENODATA,
            "capability after a write", 0);
}

/* Links and unlinks a second name. A rename between two names of one file must keep both. */
static void do_link(void)
{
    char other[4096];
    struct stat before;
    struct stat found = {0};
    (void)snprintf(other, sizeof other, "%s.link", path());
    note("link", 0, 0);
    stop_if(stat(path(), &before) != 0 || link(path(), other) != 0 || rename(path(), other) != 0 ||
                stat(path(), &found) != 0 || found.st_nlink != before.st_nlink + 1,
            "link", 0);
    stop_if(below(2) == 0 && (unlink(path()) != 0 || link(other, path()) != 0), "link again", 0);
    stop_if(unlink(other) != 0 || stat(path(), &found) != 0 || found.st_nlink != before.st_nlink,
            "unlink", 0);
}

/* Extends the file, or zeroes a range of it. */
static void do_allocate(void)
{
    static const int modes[] = {0, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, FALLOC_FL_ZERO_RANGE,
                                FALLOC_FL_ZERO_RANGE | FALLOC_FL_KEEP_SIZE};
    int mode = modes[below(4)];
    size_t offset = below(state.bytes_max);
    size_t len = 1 + below(PIECE_BYTES);
    len = offset + len > state.bytes_max ? state.bytes_max - offset : len;
    note("fallocate", offset, len);
    stop_if(fallocate(any_handle(O_WRONLY), mode, (off_t)offset, (off_t)len) != 0, "fallocate",
            (size_t)mode);
    if ((mode & FALLOC_FL_KEEP_SIZE) == 0 && offset + len > state.len) {
        model_length(offset + len);
    }
    if (mode != 0 && offset < state.len) {
        memset(state.model + offset, 0, len < state.len - offset ? len : state.len - offset);
    }
    state.mtime = 0;
}

/* Copies the content to another file, either with copy_file_range or into a file that has no name yet. */
static void do_copy(void)
{
    char other[4096];
    char dir[4096];
    bool is_unnamed = below(2) == 0;
    (void)snprintf(other, sizeof other, "%s.copy", path());
    (void)snprintf(dir, sizeof dir, "%s", path());
    note(is_unnamed ? "unnamed copy" : "copy", 0, state.len);
    int fd = is_unnamed ? open(dirname(dir), O_TMPFILE | O_RDWR, 0600)
                        : open(other, O_RDWR | O_CREAT | O_EXCL, 0600);
    ssize_t got = 1;
    for (off_t from = 0; fd >= 0 && got > 0;) {
        got = copy_file_range(state.handle[0], &from, fd, NULL, 1u << 30, 0);
    }
    (void)snprintf(dir, sizeof dir, "/proc/self/fd/%d", fd);
    stop_if(got != 0 ||
                (is_unnamed && linkat(AT_FDCWD, dir, AT_FDCWD, other, AT_SYMLINK_FOLLOW) != 0),
            "copy", 0);
    int handle = state.handle[0];
    state.handle[0] = open(other, O_RDONLY);
    read_at(state.handle[0], 0, state.bytes_max);
    stop_if(close(state.handle[0]) != 0 || close(fd) != 0 || unlink(other) != 0, "remove copy", 0);
    state.handle[0] = handle;
}

static void do_truncating_open(void)
{
    note("open O_TRUNC", state.len, 0);
    int fd = open(path(), O_WRONLY | O_TRUNC);
    stop_if(fd < 0 || close(fd) != 0, "open O_TRUNC", 0);
    model_length(0);
}

static void do_reopen(void)
{
    reopen(below(HANDLES));
}

static void do_read_all(void)
{
    note("read all", 0, state.len);
    read_at(state.handle[0], 0, state.bytes_max);
}

static void do_map_and_write(void)
{
    do_map(true);
}

static void do_map_and_read(void)
{
    do_map(false);
}

/* The weights add up to WEIGHTS. */
#define WEIGHTS 400u
static const struct {
    void (*run)(void);
    size_t weight;
} operations[] = {
    {do_write, 112},    {do_read, 72},          {do_append, 40},
    {do_reopen, 32},    {do_truncate, 28},      {do_map_and_read, 24},
    {do_kept_map, 24},  {do_map_and_write, 20}, {do_program, 8},
    {do_copy, 4},       {do_allocate, 4},       {drop_kept_map, 4},
    {check_size, 4},    {do_times, 4},          {do_sync, 4},
    {do_rename, 4},     {do_link, 4},           {do_read_all, 4},
    {do_race, 1},       {do_refused, 1},        {do_truncating_open, 1},
    {do_capability, 1},
};

static void do_one(void)
{
    size_t i = 0;
    for (size_t left = below(WEIGHTS); left >= operations[i].weight; i++) {
        left -= operations[i].weight;
    }
    operations[i].run();
}

/* Switches to the other mount, after a read barrier. */
static void change_roles(void)
{
    char dir[4096];
    drop_kept_map();
    close_all();
    state.now = 1 - state.now;
    (void)snprintf(dir, sizeof dir, "%s", path());
    /* Sync the directory as a read barrier. Otherwise this mount may still know the file under its other name. */
    int fd = open(dirname(dir), O_RDONLY);
    stop_if(fd < 0 || fsync(fd) != 0 || close(fd) != 0, "barrier", 0);
    check_size();
    for (size_t i = 0; i < HANDLES; i++) {
        reopen(i);
    }
    note("read all after a barrier", 0, state.len);
    read_at(state.handle[0], 0, state.bytes_max);
}

int main(int argc, char **argv)
{
    uint64_t seed = 0;
    uint64_t seconds = 0;
    uint64_t bytes = 0;
    if ((argc != 5 && argc != 6) || parse_u64(argv[1], 0, UINT32_MAX, &seed) != ERR_OK ||
        parse_u64(argv[2], 1, 86400, &seconds) != ERR_OK ||
        parse_u64(argv[3], PIECE_BYTES, 1u << 30, &bytes) != ERR_OK) {
        (void)fprintf(stderr, "usage: exerciser SEED SECONDS BYTES FILE [FILE]\n");
        return 2;
    }
    const char *corrupt = getenv("CORRUPT_AFTER");
    CHECK(corrupt == NULL || parse_u64(corrupt, 1, UINT64_MAX, &state.corrupt_after) == ERR_OK);
    state.seed = (unsigned)seed;
    state.bytes_max = (size_t)bytes;
    state.name_count = argc - 4;
    state.name[0] = argv[4];
    state.name[1] = argv[argc - 1];
    state.model = calloc(1, (size_t)bytes + PIECE_BYTES);
    state.buffer = malloc((size_t)bytes + PIECE_BYTES);
    CHECK(state.model != NULL && state.buffer != NULL);
    state.handle[0] = open(path(), O_RDWR | O_CREAT | O_TRUNC, 0644);
    /* New readers see the old content until the truncation is published. */
    stop_if(state.handle[0] < 0 || fsync(state.handle[0]) != 0, "create", 0);
    for (size_t i = 1; i < HANDLES; i++) {
        state.handle[i] = -1;
        reopen(i);
    }
    time_t end = time(NULL) + (time_t)seconds;
    while (time(NULL) < end) {
        for (size_t n = below(ROUND_MAX); n > 0; n--) {
            do_one();
        }
        if (state.name_count == 2 && below(2) == 0) {
            change_roles();
        }
    }
    drop_kept_map();
    close_all();
    (void)printf("seed %llu: %llu operations\n", (unsigned long long)seed,
                 (unsigned long long)state.count);
    free(state.model);
    free(state.buffer);
    return 0;
}
