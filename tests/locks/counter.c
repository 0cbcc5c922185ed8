/* SPDX-License-Identifier: Apache-2.0
 *
 * counter KIND ROUNDS EVERY WAIT_MS DIR DIR: eight processes on two mounts of one tree increment the number in the file
 * `counter` until it reaches ROUNDS. Each increment is made under a lock. Meanwhile the processes are killed with
 * SIGKILL one after another, and every second kill hits the lock holder. KIND selects the lock:
 *
 *     flock, fcntl   a lock on the file `lock`
 *     mkdir          the directory `locks/lock`. mkdir(1) creates it, so it is removed when the parent of mkdir(1)
 *                    exits, if `locks` has the lifetime `parent`
 *     ctl            a lock on the file `lock`, taken by $QUORUMCTL through $SERVERS. quorumctl runs
 *                    `counter add DIR`, and either of these two processes is killed
 *
 * A holder publishes the number and its fencing token together. The number must equal the count of publishes, which is
 * the data version of the file. The number would be too small if an increment were lost or two processes held the lock
 * at once. A killed holder may or may not have incremented. Each holder checks the number, checks that its token is
 * larger than all earlier tokens, and checks that the previous holder has released the lock or was killed.
 *
 * Prints `progress N` every EVERY rounds, so that the caller can inject a fault. The file `outages` in the working
 * directory has a line `FROM TO`, in seconds of /proc/uptime, for each period without a leader. These periods do not
 * count towards the wait for a killed holder's lock. Prints one line of statistics at the end. Exits with status 1 if a
 * check failed, or if the wait for a killed holder's lock exceeded WAIT_MS.
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <spawn.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <time.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/host/parse.h"

#define WORKERS      8
#define LIVES_MAX    100000u     /* most workers that are started in one run */
#define ORPHANS_MAX  100000u     /* killed holders whose lock another worker acquired */
#define KILL_ROUNDS  10u         /* most rounds between two kills */
#define KILL_NS      300000000u  /* most time between two kills, even if no round completes */
#define STILL_NS_MAX 30000000000 /* this long without a round means a hang */
#define RETRY_NS     2000000
#define TICK_NS      1000000
#define LINE_BYTES   42 /* %020u %020u\n */

/* The time span from killing a lock holder until the next process acquires the lock. */
struct orphan {
    uint64_t killed_ns;
    uint64_t taken_ns;
};

/* The state that all processes share. They map it from the file `shared` in the first process's working directory. */
struct shared {
    uint64_t rounds;
    uint64_t version;            /* the file's version when the counter was 0 */
    atomic_uint_fast64_t holder; /* serial number of the worker that holds the lock, or 0 */
    atomic_uint_fast64_t holder_pid;
    atomic_uint_fast64_t fence; /* the newest fencing token seen */
    atomic_uint_fast64_t value;
    atomic_uint_fast64_t wrong;
    atomic_uint_fast64_t orphans;
    atomic_uint_fast64_t killed_ns[LIVES_MAX];
    struct orphan orphan[ORPHANS_MAX];
};

struct worker {
    pid_t pid;
    uint64_t life;
};

struct counter {
    const char *kind;
    uint64_t every;
    const char *dirs[2];
    bool is_ctl; /* KIND is ctl, so each worker exits after one round */
    struct shared *shared;
    struct worker worker[WORKERS];
    uint64_t lives;
    uint64_t kills;
    uint64_t seen; /* the newest counter value; moved_ns is when it appeared */
    uint64_t moved_ns;
};

static void fail(const char *what)
{
    (void)fprintf(stderr, "counter: %s: %s\n", what, strerror(errno));
    exit(1);
}

/* Uses the clock of /proc/uptime. */
static uint64_t now_ns(void)
{
    struct timespec now;
    (void)clock_gettime(CLOCK_BOOTTIME, &now);
    return (uint64_t)now.tv_sec * 1000000000u + (uint64_t)now.tv_nsec;
}

static void pause_ns(uint64_t ns)
{
    const struct timespec pause = {.tv_sec = (time_t)(ns / 1000000000u),
                                   .tv_nsec = (long)(ns % 1000000000u)};
    (void)nanosleep(&pause, NULL); /* pace */
}

/* ---- one round ---- */

static uint64_t number_of(const char *path, const char *attribute)
{
    char text[32];
    uint64_t number = 0;
    ssize_t len = getxattr(path, attribute, text, sizeof text - 1);
    if (len < 0) {
        fail(attribute);
    }
    text[len] = '\0';
    if (parse_u64(text, 0, UINT64_MAX, &number) != ERR_OK) {
        errno = EINVAL;
        fail(attribute);
    }
    return number;
}

static void wrong(struct shared *shared, const char *what, uint64_t found, uint64_t expected)
{
    (void)fprintf(stderr, "counter: %s %" PRIu64 ", not %" PRIu64 "\n", what, found, expected);
    (void)atomic_fetch_add(&shared->wrong, 1);
}

/* Records that the worker with the serial number `life` holds the lock with this fencing token. */
static void note_holder(struct shared *shared, uint64_t life, uint64_t fence)
{
    uint64_t now = now_ns();
    atomic_store(&shared->holder_pid, (uint64_t)getpid());
    uint64_t before = atomic_exchange(&shared->holder, life);
    uint64_t fence_before = atomic_exchange(&shared->fence, fence);
    uint64_t killed = before != 0 ? atomic_load(&shared->killed_ns[before]) : 0;
    if (before != 0 && killed == 0) {
        wrong(shared, "a holder beside", before, 0);
    }
    if (fence <= fence_before) {
        wrong(shared, "a fence", fence, fence_before + 1);
    }
    if (killed != 0) {
        uint64_t i = atomic_fetch_add(&shared->orphans, 1);
        CHECK_OP(i, <, ORPHANS_MAX);
        shared->orphan[i] = (struct orphan){.killed_ns = killed, .taken_ns = now};
    }
}

/* Increments the counter unless all rounds are done. The caller holds the lock. Returns true if all rounds were already
 * done. */
static bool add_one(struct shared *shared, uint64_t fence)
{
    char line[LINE_BYTES + 1] = {0};
    uint64_t value = 0;
    uint64_t fence_before = 0;
    int fd = open("counter", O_RDWR);
    if (fd < 0 || pread(fd, line, LINE_BYTES, 0) != LINE_BYTES) {
        fail("counter");
    }
    line[20] = '\0';
    line[LINE_BYTES - 1] = '\0';
    if (parse_u64(line, 0, UINT64_MAX, &value) != ERR_OK ||
        parse_u64(line + 21, 0, UINT64_MAX, &fence_before) != ERR_OK) {
        errno = EINVAL;
        fail("counter");
    }
    uint64_t publishes = number_of("counter", "user.znode.version") - shared->version;
    if (value != publishes) {
        wrong(shared, "a number", value, publishes);
    }
    if (fence <= fence_before) {
        wrong(shared, "a fence in the file", fence_before, fence);
    }
    /* The previous holder may have been killed between its write and its update of shared->value. */
    atomic_store(&shared->value, value);
    if (value == shared->rounds) {
        return true;
    }
    (void)snprintf(line, sizeof line, "%020" PRIu64 " %020" PRIu64 "\n", value + 1, fence);
    if (pwrite(fd, line, LINE_BYTES, 0) != LINE_BYTES || close(fd) != 0) {
        fail("counter");
    }
    atomic_store(&shared->value, value + 1);
    return false;
}

/* ---- locks ---- */

static int take_file(bool is_flock)
{
    int fd = open("lock", O_RDWR);
    struct flock whole = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
    if (fd < 0 || (is_flock ? flock(fd, LOCK_EX) : fcntl(fd, F_SETLKW, &whole)) != 0) {
        fail("lock");
    }
    return fd;
}

static void take_directory(void)
{
    static char program[] = "mkdir";
    static char name[] = "locks/lock";
    char *arguments[] = {program, name, NULL};
    posix_spawn_file_actions_t quiet;
    int status = 1;
    CHECK(posix_spawn_file_actions_init(&quiet) == 0);
    CHECK(posix_spawn_file_actions_addopen(&quiet, 2, "/dev/null", O_WRONLY, 0) == 0);
    for (;;) {
        pid_t pid = 0;
        if (posix_spawnp(&pid, program, &quiet, NULL, arguments, environ) != 0 ||
            waitpid(pid, &status, 0) != pid) {
            fail("mkdir");
        }
        if (status == 0) {
            break;
        }
        while (access(name, F_OK) == 0) {
            pause_ns(RETRY_NS); /* The kernel answers access() from its cache. */
        }
    }
    CHECK(posix_spawn_file_actions_destroy(&quiet) == 0);
}

/* Runs one round as the holder of the lock. Returns true if no rounds are left. */
static bool hold(struct shared *shared, uint64_t life, uint64_t fence)
{
    note_holder(shared, life, fence);
    bool is_done = add_one(shared, fence);
    atomic_store(&shared->holder, 0);
    return is_done;
}

static bool hold_file(const struct counter *counter, uint64_t life)
{
    int fd = take_file(strcmp(counter->kind, "flock") == 0);
    bool is_done = hold(counter->shared, life, number_of("lock", "user.znode.fence"));
    if (close(fd) != 0) {
        fail("close lock");
    }
    return is_done;
}

static bool hold_directory(const struct counter *counter, uint64_t life)
{
    take_directory();
    bool is_done = hold(counter->shared, life, number_of("locks/lock", "user.znode.fence"));
    if (rmdir("locks/lock") != 0) {
        fail("rmdir");
    }
    return is_done;
}

/* The command that quorumctl runs. */
static int add(const char *dir)
{
    uint64_t fence = 0;
    uint64_t life = 0;
    int fd = open("shared", O_RDWR | O_CLOEXEC);
    struct shared *shared =
        fd < 0 ? MAP_FAILED : mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (shared == MAP_FAILED || chdir(dir) != 0 ||
        parse_u64(getenv("QUORUMFS_FENCE"), 1, UINT64_MAX, &fence) != ERR_OK ||
        parse_u64(getenv("LIFE"), 1, UINT64_MAX, &life) != ERR_OK) {
        fail("add");
    }
    (void)hold(shared, life, fence);
    return 0;
}

static _Noreturn void work_by_ctl(const char *dir, uint64_t life)
{
    char text[32];
    char self[4096] = "";
    const char *program = getenv("QUORUMCTL");
    (void)snprintf(text, sizeof text, "%" PRIu64, life);
    CHECK(setenv("LIFE", text, 1 /* overwrite */) == 0);
    CHECK(readlink("/proc/self/exe", self, sizeof self - 1) > 0);
    CHECK(program != NULL);
    (void)execlp(program, "quorumctl", "--server", getenv("SERVERS"), "lock", "/lock", "--", self,
                 "add", dir, (char *)NULL);
    fail("QUORUMCTL");
    _exit(1);
}

static _Noreturn void work(const struct counter *counter, int number, uint64_t life)
{
    bool is_done = false;
    if (counter->is_ctl) {
        work_by_ctl(counter->dirs[number % 2], life);
    }
    if (chdir(counter->dirs[number % 2]) != 0) {
        fail(counter->dirs[number % 2]);
    }
    while (!is_done) {
        is_done = strcmp(counter->kind, "mkdir") == 0 ? hold_directory(counter, life)
                                                      : hold_file(counter, life);
    }
    exit(0);
}

/* ---- the killer ---- */

static void start(struct counter *counter, int number)
{
    struct worker *worker = &counter->worker[number];
    worker->life = ++counter->lives;
    CHECK_OP(worker->life, <, LIVES_MAX);
    worker->pid = fork();
    CHECK(worker->pid >= 0);
    if (worker->pid == 0) {
        work(counter, number, worker->life);
    }
}

static int victim(const struct counter *counter)
{
    uint64_t holder = atomic_load(&counter->shared->holder);
    int number = (int)(random() % WORKERS);
    bool is_holder = random() % 2 == 0;
    for (int i = 0; i < WORKERS; i++) {
        number = is_holder && counter->worker[i].life == holder ? i : number;
    }
    return number;
}

/* Kills the program that quorumctl runs, if that program still holds the lock. */
static void kill_program(const struct counter *counter, const struct worker *worker)
{
    struct shared *shared = counter->shared;
    pid_t pid = (pid_t)atomic_load(&shared->holder_pid);
    int pidfd = (int)syscall(SYS_pidfd_open, pid, 0);
    if (pidfd >= 0 && atomic_load(&shared->holder) == worker->life) {
        (void)syscall(SYS_pidfd_send_signal, pidfd, SIGKILL, NULL, 0);
    }
    (void)close(pidfd);
}

/* Checks how a worker ended. Only with quorumctl does a worker exit after each round. */
static void end_life(struct counter *counter, int number, int status)
{
    struct shared *shared = counter->shared;
    struct worker *worker = &counter->worker[number];
    bool killed = atomic_load(&shared->killed_ns[worker->life]) != 0 &&
                  (WIFSIGNALED(status) || WEXITSTATUS(status) == 128 + SIGKILL);
    worker->pid = 0;
    if (!killed && status != 0) {
        wrong(shared, "an end with status", (uint64_t)status, 0);
    } else if (atomic_load(&shared->value) < shared->rounds && (killed || counter->is_ctl)) {
        counter->kills += killed ? 1 : 0;
        start(counter, number);
    }
}

static void kill_one(struct counter *counter)
{
    int number = victim(counter);
    struct worker *worker = &counter->worker[number];
    int status = 0;
    if (worker->pid == 0) {
        return;
    }
    atomic_store(&counter->shared->killed_ns[worker->life], now_ns());
    if (counter->is_ctl && random() % 2 == 0) {
        kill_program(counter, worker);
    } else {
        CHECK(kill(worker->pid, SIGKILL) == 0);
    }
    CHECK(waitpid(worker->pid, &status, 0) == worker->pid);
    end_life(counter, number, status);
}

static void take_ends(struct counter *counter, int options)
{
    for (int i = 0; i < WORKERS; i++) {
        int status = 0;
        pid_t pid = counter->worker[i].pid;
        if (pid != 0 && waitpid(pid, &status, options) == pid) {
            end_life(counter, i, status);
        }
    }
}

static void kill_all(const struct counter *counter)
{
    for (int i = 0; i < WORKERS; i++) {
        if (counter->worker[i].pid != 0) {
            (void)kill(counter->worker[i].pid, SIGKILL);
        }
    }
}

/* Prints the progress. Returns false if the counter has not advanced for a long time. */
static bool tell(struct counter *counter)
{
    uint64_t value = atomic_load(&counter->shared->value);
    if (value != counter->seen) {
        counter->moved_ns = now_ns();
    }
    if (value / counter->every > counter->seen / counter->every) {
        (void)printf("progress %" PRIu64 "\n", value);
    }
    counter->seen = value;
    return now_ns() - counter->moved_ns < STILL_NS_MAX;
}

static void run(struct counter *counter)
{
    struct shared *shared = counter->shared;
    uint64_t kill_at = KILL_ROUNDS;
    uint64_t kill_ns = now_ns() + KILL_NS;
    counter->moved_ns = now_ns();
    for (int i = 0; i < WORKERS; i++) {
        start(counter, i);
    }
    while (counter->seen < shared->rounds && atomic_load(&shared->wrong) == 0) {
        pause_ns(TICK_NS);
        take_ends(counter, WNOHANG);
        if (counter->seen >= kill_at || now_ns() >= kill_ns) {
            kill_one(counter);
            kill_at = counter->seen + 1 + (uint64_t)random() % KILL_ROUNDS;
            kill_ns = now_ns() + KILL_NS;
        }
        if (!tell(counter)) {
            wrong(shared, "no round for a long time after", counter->seen, shared->rounds);
        }
    }
    if (atomic_load(&shared->wrong) != 0) {
        kill_all(counter);
    }
    take_ends(counter, 0);
}

/* ---- results ---- */

/* Returns the milliseconds from the kill of a holder until the lock was acquired again, minus the time without a
 * leader. */
static double orphan_ms(const struct orphan *orphan, FILE *outages)
{
    double killed = (double)orphan->killed_ns * 1e-9;
    double taken = (double)orphan->taken_ns * 1e-9;
    double waited = taken - killed;
    char line[128];
    rewind(outages);
    while (fgets(line, sizeof line, outages) != NULL) {
        char *rest = line;
        double from = strtod(line, &rest);
        double to = strtod(rest, NULL);
        double begin = from > killed ? from : killed;
        double end = to < taken ? to : taken;
        waited -= end > begin ? end - begin : 0;
    }
    return waited * 1e3;
}

static double longest_ms(const struct shared *shared)
{
    double longest = 0;
    FILE *outages = fopen("outages", "r");
    if (outages == NULL) {
        fail("outages");
    }
    for (uint64_t i = 0; i < atomic_load(&shared->orphans); i++) {
        double ms = orphan_ms(&shared->orphan[i], outages);
        longest = ms > longest ? ms : longest;
    }
    (void)fclose(outages);
    return longest;
}

static struct shared *make_shared(void)
{
    struct shared *shared = MAP_FAILED;
    int fd = open("shared", O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd >= 0 && ftruncate(fd, sizeof *shared) == 0) {
        shared = mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    }
    if (shared == MAP_FAILED) {
        fail("shared");
    }
    (void)close(fd);
    return shared;
}

int main(int argc, char **argv)
{
    static struct counter counter;
    char path[4096];
    uint64_t rounds = 0;
    uint64_t wait_ms = 0;
    if (argc == 3 && strcmp(argv[1], "add") == 0) {
        return add(argv[2]);
    }
    if (argc != 7 || parse_u64(argv[2], 1, LIVES_MAX, &rounds) != ERR_OK ||
        parse_u64(argv[3], 1, LIVES_MAX, &counter.every) != ERR_OK ||
        parse_u64(argv[4], 1, UINT32_MAX, &wait_ms) != ERR_OK) {
        (void)fprintf(stderr,
                      "usage: counter flock|fcntl|mkdir|ctl ROUNDS EVERY WAIT_MS DIR DIR\n");
        return 2;
    }
    counter.kind = argv[1];
    counter.is_ctl = strcmp(argv[1], "ctl") == 0;
    counter.dirs[0] = argv[5];
    counter.dirs[1] = argv[6];
    struct shared *shared = make_shared();
    counter.shared = shared;
    shared->rounds = rounds;
    (void)setvbuf(stdout, NULL, _IOLBF, 0);
    (void)snprintf(path, sizeof path, "%s/counter", argv[5]);
    shared->version = number_of(path, "user.znode.version");
    unsigned seed = (unsigned)now_ns();
    srandom(seed);
    uint64_t begun = now_ns();
    run(&counter);
    double seconds = (double)(now_ns() - begun) * 1e-9;
    double longest = longest_ms(shared);
    uint64_t wrongs = atomic_load(&shared->wrong);
    (void)printf("%s: %" PRIu64 " rounds, %.0f/s, %" PRIu64 " killed, %" PRIu64
                 " of them holders, the longest wait for one %.0f ms, %" PRIu64 " wrong, seed %u\n",
                 counter.kind, counter.seen, (double)counter.seen / seconds, counter.kills,
                 (uint64_t)atomic_load(&shared->orphans), longest, wrongs, seed);
    return wrongs != 0 || counter.seen != rounds || longest > (double)wait_ms;
}
