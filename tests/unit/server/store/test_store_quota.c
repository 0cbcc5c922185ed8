/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the store on a disk that refuses writes with EDQUOT for a moment, or that blocks them for a while.
 *
 * disk_quota.c finds the functions that it wraps by dlsym, which this test replaces.
 * link: -Wl,--wrap=dlsym
 */
#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <unistd.h>

#include "server/store/database.h"
#include "tests/lib/asserts.h"
#include "tests/lib/store_fixture.h"

void *__real_dlsym(void *library, const char *name);
void *__wrap_dlsym(void *library, const char *name);

static atomic_int refusals_left;
static pthread_mutex_t gate = PTHREAD_MUTEX_INITIALIZER; /* writes to files wait while it is held */
static _Thread_local bool passes_gate;
static ssize_t (*real_write)(int fd, const void *bytes, size_t len);

static ssize_t refused_write(int fd, const void *bytes, size_t len)
{
    if (fd > STDERR_FILENO && atomic_load(&refusals_left) > 0) {
        (void)atomic_fetch_sub(&refusals_left, 1);
        errno = EDQUOT;
        return -1;
    }
    if (fd > STDERR_FILENO && !passes_gate) {
        (void)pthread_mutex_lock(&gate);
        (void)pthread_mutex_unlock(&gate);
    }
    return real_write(fd, bytes, len);
}

void *__wrap_dlsym(void *library, const char *name)
{
    void *found = __real_dlsym(library, name);
    ssize_t (*stand_in)(int fd, const void *bytes, size_t len) = refused_write;

    if (strcmp(name, "write") == 0) {
        memcpy(&real_write, &found, sizeof(found));
        memcpy(&found, &stand_in, sizeof(found));
    }
    return found;
}

static const char *value_of(int row)
{
    static char value[LARGE_VALUE_BYTES + 1];

    return memset(value, 'a' + row % 26, sizeof(value) - 1);
}

TEST(the_store_waits_while_the_quota_is_used_up_and_loses_nothing)
{
    struct store_fixture fixture;

    store_fixture_init(&fixture);
    store_fixture_open(&fixture);
    atomic_store(&refusals_left, 2);
    /* The rows fill several memtables. The first one finds no space, and the others wait behind it. */
    for (int i = 0; i < 200; i++) {
        store_fixture_put(&fixture, formatted("%d", i), value_of(i));
        if (i % 10 == 9) {
            store_fixture_drain(&fixture);
        }
    }
    assert_int_equal(atomic_load(&refusals_left), 0);
    for (int i = 0; i < 200; i++) {
        assert_string_equal(store_fixture_get(&fixture, formatted("%d", i)), value_of(i));
    }
    store_fixture_done(&fixture);
}

TEST(small_rows_are_written_after_a_flush_has_met_a_full_disk_unnoticed)
{
    struct store_fixture fixture;
    struct database *database = NULL;
    struct row_map *large = row_map_new();
    struct row_map *small = row_map_new();

    store_fixture_init(&fixture);
    assert_ok(database_open(&(struct store_options){.folder = fixture.folder}, &database,
                            &fixture.value));
    assert_ok(row_map_put(large, "l", 1, value_of(0), LARGE_VALUE_BYTES));
    assert_ok(row_map_put(small, "s", 1, "", 0));
    assert_ok(database_write(database, large));
    atomic_store(&refusals_left, 1);
    assert_ok(database_flush(database, /* wait */ false));
    while (!database_get_persisted(database, "l", 1, &fixture.value)) {
        (void)poll(NULL, 0, 10); /* RocksDB resumes by itself, and calls nothing then. */
    }
    assert_int_equal(atomic_load(&refusals_left), 0);
    while (database_write(database, small) != ERR_OK) {
        (void)poll(NULL, 0, 10);
    }
    assert_true(database_get(database, "s", 1, &fixture.value));
    database_close(database);
    row_map_free(large);
    row_map_free(small);
    store_fixture_done(&fixture);
}

TEST(a_write_behind_a_blocked_flush_reports_a_busy_disk_and_not_a_full_one)
{
    static const uint8_t value[128 * KIB]; /* more than a memtable */
    struct store_fixture fixture;
    struct database *database = NULL;
    struct row_map *map = row_map_new();
    enum err err = ERR_OK;
    uint8_t key = 0;

    store_fixture_init(&fixture);
    const struct store_options options = {.folder = fixture.folder, .write_buffer_bytes = 64 * KIB};
    assert_ok(database_open(&options, &database, &fixture.value));
    (void)pthread_mutex_lock(&gate);
    while (err == ERR_OK && ++key <= 20) {
        assert_ok(row_map_put(map, &key, 1, value, sizeof(value)));
        err = database_write(database, map);
    }
    (void)pthread_mutex_unlock(&gate);
    assert_int_equal(err, ERR_BUSY);
    assert_false(database_get(database, &key, 1, &fixture.value));
    while ((err = database_flush(database, /* wait */ true)) == ERR_BUSY) {
        (void)poll(NULL, 0, 1);
    }
    assert_ok(err);
    assert_ok(database_write(database, map));
    assert_true(database_get(database, &key, 1, &fixture.value));
    database_close(database);
    row_map_free(map);
    store_fixture_done(&fixture);
}

TEST(no_table_is_added_to_a_crowded_level_0_until_a_compaction_has_ended)
{
    struct store_fixture fixture;
    struct database *database = NULL;
    struct row_map *map = row_map_new();
    enum err err = ERR_OK;
    uint8_t count = 0;

    store_fixture_init(&fixture);
    assert_ok(database_open(&(struct store_options){.folder = fixture.folder}, &database,
                            &fixture.value));
    passes_gate = true; /* So only compactions wait. */
    (void)pthread_mutex_lock(&gate);
    while (err == ERR_OK && ++count <= 30) {
        assert_ok(row_map_put(map, "k", 1, &count, 1));
        err = database_write(database, map);
    }
    (void)pthread_mutex_unlock(&gate);
    passes_gate = false;
    assert_int_equal(err, ERR_BUSY);
    assert_true(database_get(database, "k", 1, &fixture.value));
    while (database_write(database, map) == ERR_BUSY) {
        (void)poll(NULL, 0, 1); /* RocksDB calls nothing at the end of a compaction. */
    }
    assert_true(database_get(database, "k", 1, &fixture.value));
    assert_int_equal(fixture.value.data[0], count - 1);
    assert_int_equal(fixture.value.data[1], count);
    database_close(database);
    row_map_free(map);
    store_fixture_done(&fixture);
}
