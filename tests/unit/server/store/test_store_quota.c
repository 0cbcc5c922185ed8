/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the store on a disk that refuses writes with EDQUOT for a moment, or that blocks them for a while.
 *
 * disk_quota.c finds the functions that it wraps by dlsym, which this test replaces.
 * link: -Wl,--wrap=dlsym
 */
#include <errno.h>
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
static ssize_t (*real_write)(int fd, const void *bytes, size_t len);

static ssize_t refused_write(int fd, const void *bytes, size_t len)
{
    if (fd > STDERR_FILENO && atomic_load(&refusals_left) > 0) {
        (void)atomic_fetch_sub(&refusals_left, 1);
        errno = EDQUOT;
        return -1;
    }
    if (fd > STDERR_FILENO) {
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
    static char value[2 * KIB + 1];

    return memset(value, 'a' + row % 26, sizeof(value) - 1);
}

TEST(the_store_waits_while_the_quota_is_used_up_and_loses_nothing)
{
    struct store_fixture fixture;
    uint64_t now_ms = 0;

    store_fixture_init(&fixture);
    store_fixture_open(&fixture);
    atomic_store(&refusals_left, 2);
    /* The rows fill several memtables. The first one finds no space, and the others wait behind it. */
    for (int i = 0; i < 200; i++) {
        store_fixture_put(&fixture, formatted("%d", i), value_of(i));
        if (i % 10 == 9) {
            store_fixture_drain(&fixture, &now_ms);
        }
    }
    assert_int_equal(atomic_load(&refusals_left), 0);
    for (int i = 0; i < 200; i++) {
        assert_string_equal(store_fixture_get(&fixture, formatted("%d", i)), value_of(i));
    }
    store_fixture_done(&fixture);
}

TEST(a_write_behind_a_blocked_flush_reports_a_busy_disk_and_not_a_full_one)
{
    static const uint8_t value[128 * KIB]; /* more than a memtable */
    struct store_fixture fixture;
    struct database *database = NULL;
    struct omap *map = omap_new();
    enum err err = ERR_OK;
    uint8_t key = 0;

    store_fixture_init(&fixture);
    const struct store_options options = {.folder = fixture.folder, .write_buffer_bytes = 64 * KIB};
    assert_ok(database_open(&options, &database, &fixture.value));
    (void)pthread_mutex_lock(&gate);
    while (err == ERR_OK && ++key <= 20) {
        assert_ok(omap_put(map, &key, 1, value, sizeof(value)));
        err = database_write(database, map);
    }
    (void)pthread_mutex_unlock(&gate);
    assert_int_equal(err, ERR_BUSY);
    assert_false(database_get(database, &key, 1, &fixture.value));
    assert_ok(database_flush(database, /* wait */ true));
    assert_ok(database_write(database, map));
    assert_true(database_get(database, &key, 1, &fixture.value));
    database_close(database);
    omap_free(map);
    store_fixture_done(&fixture);
}
