/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/jobs with real processes: the supervisor's looks into /proc grow with the number of jobs, not with its square.
 * tests/jobs tests the decisions.
 *
 * link: -Wl,--wrap=offload_run,--wrap=process_find_child
 */
#include <sched.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "common/base/clock.h"
#include "fs/mount/base/handover.h"
#include "fs/mount/jobs/heirs.h"
#include "fs/mount/jobs/stopper.h"
#include "tests/lib/asserts.h"

#define JOBS 100u

static size_t looks;

bool real_run(void (*run)(void *job), void *job, size_t job_bytes,
              unsigned sleep_ms) __asm__("__real_offload_run");
bool counting_run(void (*run)(void *job), void *job, size_t job_bytes,
                  unsigned sleep_ms) __asm__("__wrap_offload_run");

bool counting_run(void (*run)(void *job), void *job, size_t job_bytes, unsigned sleep_ms)
{
    looks++;
    return real_run(run, job, job_bytes, sleep_ms);
}

enum answer real_find(pid_t tgid, bool (*visit)(void *arg, pid_t child),
                      void *arg) __asm__("__real_process_find_child");
enum answer counting_find(pid_t tgid, bool (*visit)(void *arg, pid_t child),
                          void *arg) __asm__("__wrap_process_find_child");

enum answer counting_find(pid_t tgid, bool (*visit)(void *arg, pid_t child), void *arg)
{
    looks++;
    return real_find(tgid, visit, arg);
}

static struct stopper stopper;
static struct handover *handover;
static struct census census;
static int lifeline[2]; /* the jobs end when it is closed */

static int setup(UNUSED void **state)
{
    memset(&stopper, 0, sizeof stopper);
    stopper.table = job_table_new();
    handover = handover_open(handover_create());
    return stopper.table != NULL && handover != NULL ? pipe(lifeline) : -1;
}

static int teardown(UNUSED void **state)
{
    (void)close(lifeline[0]);
    (void)close(lifeline[1]);
    for (struct job_group *group = stopper.groups.first; group != NULL; group = group->next) {
        group->stage = STAGE_FINISHED;
    }
    job_groups_prune(&stopper.groups);
    watchdog_stop(&stopper.groups.watchdog);
    while (wait(NULL) > 0) {
    }
    ARRAY_DONE(&census);
    ARRAY_DONE(&stopper.search.census);
    ARRAY_DONE(&stopper.search.previous);
    job_table_free(stopper.table);
    (void)close(handover->fd);
    handover_close(handover);
    return 0;
}

FIXTURE(void, setup, teardown);

/* Starts a process in a session of its own, as cron does. It has all files that this process has open. */
static pid_t start_job(void)
{
    pid_t pid = fork();
    if (pid == 0) {
        (void)setsid();
        (void)close(lifeline[1]);
        _exit(read(lifeline[0], &(char){0}, 1) != 0);
    }
    assert_true(pid > 0);
    while (getsid(pid) != pid) {
        (void)sched_yield();
    }
    ARRAY_APPEND(&census, (struct census_row){.session = pid, .group = pid, .pid = pid});
    return pid;
}

/* Returns the estate of a new file, which stays open as *out_fd. Its root has no file. */
static struct estate new_estate(int *out_fd)
{
    struct stat status;
    pid_t root = start_job();
    *out_fd = memfd_create("lock", 0);
    assert_int_equal(fstat(*out_fd, &status), 0);
    return (struct estate){.root = job_groups_add_root(&stopper.groups, root, clock_boottime_ms()),
                           .file = {.device = status.st_dev, .st_ino = status.st_ino}};
}

static bool is_member(pid_t pid, const struct estate *estate)
{
    const struct job_group *group = job_groups_find(&stopper.groups, JOB_KEY_OF_PROCESS(pid));
    return group != NULL && group->parent == estate->root;
}

static void seek_heirs(const struct estates *estates)
{
    looks = 0;
    assert_true(heirs_adopt(estates, &census, handover->fd, &stopper.groups).has_gained);
    assert_in_range(looks, 1, 10 * census.count);
}

TEST_F(jobs_that_wait_for_one_lock_are_examined_once)
{
    int fd = -1;
    struct estate estate = new_estate(&fd);
    pid_t heir = start_job();
    for (unsigned i = 0; i < JOBS; i++) {
        handover_file_new(handover, estate.file.st_ino)->opener_tid = start_job();
    }
    (void)close(fd);
    seek_heirs(&(struct estates){.items = &estate, .count = 1});
    for (size_t i = 0; i < census.count; i++) {
        assert_int_equal(is_member(census.items[i].pid, &estate), census.items[i].pid == heir);
    }
}

TEST_F(the_heirs_of_many_locks_are_examined_once)
{
    struct estate estates[JOBS];
    pid_t heirs[JOBS];
    for (unsigned i = 0; i < JOBS; i++) {
        int fd = -1;
        estates[i] = new_estate(&fd);
        heirs[i] = start_job();
        (void)close(fd);
    }
    seek_heirs(&(struct estates){.items = estates, .count = JOBS});
    for (unsigned i = 0; i < JOBS; i++) {
        assert_true(is_member(heirs[i], &estates[i]));
    }
}

TEST_F(a_new_job_does_not_search_all_others)
{
    struct job_table *table = stopper.table;
    table->timeout_ms = 600000;
    table->lease_until_ms = clock_boottime_ms() + table->timeout_ms;
    for (unsigned i = 0; i < JOBS; i++) {
        struct job_slot *slot = &table->slots[table->count++];
        slot->family.root = start_job();
        slot->listed_ms = clock_boottime_ms();
        slot->is_strict = true;
        slot->status = (struct slot_status){.serial = 1, .state = SLOT_TAKEN};
    }
    looks = 0;
    (void)stopper_step(&stopper, 0 /* wait_ms_max */);
    assert_int_equal(stopper.count, JOBS);
    assert_in_range(looks, JOBS, 10 * JOBS);
}
