/* SPDX-License-Identifier: Apache-2.0
 *
 * A crash or a full disk hits each write and each sync of a flush. Afterwards the store has all rows of the flushed map or
 * none, and can be reopened. Children do the work, because RocksDB's threads do not survive a fork.
 */
#include <errno.h>
#include <glob.h>
#include <stdatomic.h>
#include <sys/syscall.h>
#include <sys/wait.h>

#include "server/store/database.h"
#include "tests/lib/temp_dir.h"

#define ROWS      100u
#define STEPS_MIN 4   /* a table and a MANIFEST are written and synced */
#define NOT_HIT   100 /* exit status of a child whose write had fewer steps */
#define WAS_HIT   101
#define OLD       10 /* versions of the rows; they differ from the exit status of a failure */
#define NEW       11

static enum fault {
    CRASH,       /* the process ends in the middle of the step */
    STAYS_FULL,  /* this step and all later ones fail, and then the process ends */
    BRIEFLY_FULL /* only this step fails, by a quota */
} fault;
static int faulty_step;       /* counted from 1 */
static atomic_int steps = -1; /* the steps so far; -1: there is no fault */

static bool step_fails(void)
{
    int step = steps < 0 ? 0 : ++steps;

    return step == faulty_step || (step > faulty_step && fault == STAYS_FULL);
}

static ssize_t strike(void)
{
    if (fault == CRASH) {
        _exit(WAS_HIT);
    }
    errno = fault == BRIEFLY_FULL ? EDQUOT : ENOSPC;
    return -1;
}

/* RocksDB calls these in place of the C library's. A write that fails leaves half of its bytes. */
ssize_t write(int fd, const void *buf, size_t n)
{
    bool fails = fd > STDERR_FILENO && step_fails();
    ssize_t written = syscall(SYS_write, fd, buf, fails ? n / 2 : n);

    return fails ? strike() : written;
}

/* No test cuts the power, so a sync has nothing to do. */
int fsync(UNUSED int fd)
{
    return step_fails() ? (int)strike() : 0;
}

int fdatasync(int fildes)
{
    return fsync(fildes);
}

/* ---- in a child ---- */

static struct database *open_database(void)
{
    const struct store_options options = {.dir = temp_dir, .write_buffer_bytes = MIB};
    struct database *database = NULL;
    struct buffer error = {0};

    if (database_open(&options, &database, &error) != ERR_OK) {
        store_die("test", (const char *)error.data);
    }
    CHECK(!temp_exists("incoming"));
    return database;
}

/* Returns the version that all rows have; 0 if there are no rows. */
static uint8_t version_in(struct database *database)
{
    struct buffer values = {0};

    for (uint8_t key = 0; key < ROWS; key++) {
        (void)database_get(database, &key, 1, &values);
    }
    CHECK(values.len == 0 ||
          (values.len == ROWS * KIB && memcmp(values.data, values.data + 1, values.len - 1) == 0));
    uint8_t version = values.len != 0 ? values.data[0] : 0;
    buffer_done(&values);
    return version;
}

static enum err write_version(struct database *database, uint8_t version)
{
    struct row_map *map = row_map_new();
    uint8_t value[KIB];

    memset(value, version, sizeof(value));
    for (uint8_t key = 0; key < ROWS; key++) {
        row_map_put(map, &key, 1, value, sizeof(value));
    }
    enum err err = database_write(database, map);
    row_map_free(map);
    return err == ERR_OK ? database_flush(database, /* wait */ true) : err;
}

/* Writes the old version, and the new one with the fault. */
static int write_with_fault(void)
{
    struct database *database = open_database();

    CHECK(write_version(database, OLD) == ERR_OK);
    steps = 0;
    enum err err = write_version(database, NEW);
    bool was_hit = steps >= faulty_step;
    CHECK(err == ERR_OK || (was_hit && err == ERR_NO_SPACE));
    CHECK(version_in(database) == NEW);
    if (fault == BRIEFLY_FULL && err != ERR_OK) {
        database_close(database);
        CHECK(write_version(open_database(), NEW) == ERR_OK);
    }
    return was_hit ? WAS_HIT : NOT_HIT;
}

static int read_version(void)
{
    return version_in(open_database());
}

/* A release of feature level 14 leaves this second name if it crashes right after it has ingested a table. */
static int leave_second_name(void)
{
    struct database *database = open_database();
    glob_t tables;

    CHECK(write_version(database, OLD) == ERR_OK);
    CHECK(glob(temp_path("*.sst"), 0, NULL, &tables) == 0 && tables.gl_pathc == 1);
    CHECK(link(tables.gl_pathv[0], temp_path("incoming")) == 0);
    return 0;
}

/* ---- the tests ---- */

/* Returns the result of `work`, which runs in a child that never closes its database. */
static int in_child(int (*work)(void))
{
    int status = 0;
    pid_t child = fork();

    if (child == 0) {
        _exit(work());
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFEXITED(status));
    return WEXITSTATUS(status);
}

static void hit_each_step(enum fault kind)
{
    int status = WAS_HIT;

    fault = kind;
    for (faulty_step = 1; status == WAS_HIT; faulty_step++) {
        temp_dir_make();
        status = in_child(write_with_fault);
        assert_in_range(status, NOT_HIT, WAS_HIT);
        bool may_be_old = status == WAS_HIT && kind != BRIEFLY_FULL;
        assert_in_range(in_child(read_version), may_be_old ? OLD : NEW, NEW);
        test_dir_remove(temp_dir);
    }
    assert_true(faulty_step > STEPS_MIN);
}

TEST(a_crash_at_any_step_leaves_a_whole_map)
{
    hit_each_step(CRASH);
}

TEST(a_crash_after_the_disk_filled_up_at_any_step_leaves_a_whole_map)
{
    hit_each_step(STAYS_FULL);
}

TEST(a_write_that_found_the_disk_full_at_any_step_succeeds_after_reopening)
{
    hit_each_step(BRIEFLY_FULL);
}

TEST(a_table_survives_the_removal_of_its_second_name)
{
    temp_dir_make();
    assert_int_equal(in_child(leave_second_name), 0);
    assert_int_equal(in_child(read_version), OLD);
    test_dir_remove(temp_dir);
}
