/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the store on a disk whose quota is used up for a moment: the files of RocksDB get EDQUOT.
 * And on one that takes no writes for a while.
 *
 * disk_quota.c finds the functions that it wraps by dlsym, which this test replaces.
 * link: -Wl,--wrap=dlsym
 */
#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <unistd.h>

#include "common/limits.h"
#include "server/store/database.h"
#include "tests/lib/store_fixture.h"
#include "tests/lib/test.h"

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

TEST(used_up_quota_is_waited_for_and_loses_nothing)
{
    struct store_fixture fixture;
    uint64_t now_ms = 0;
    char key[16];

    store_fixture_init(&fixture);
    store_fixture_open(&fixture);
    atomic_store(&refusals_left, 2);
    /* Several memtables: the first of them finds no space, the others wait behind it. */
    for (int i = 0; i < 200; i++) {
        char value[2 * KIB + 1];
        (void)snprintf(key, sizeof(key), "%d", i);
        memset(value, 'a' + i % 26, sizeof(value) - 1);
        value[sizeof(value) - 1] = '\0';
        store_fixture_put(&fixture, key, value);
        if (i % 10 == 9) {
            store_fixture_drain(&fixture, &now_ms);
        }
    }
    assert_int_equal(atomic_load(&refusals_left), 0);
    for (int i = 0; i < 200; i++) {
        (void)snprintf(key, sizeof(key), "%d", i);
        const char *value = store_fixture_get(&fixture, key);
        assert_non_null(value);
        assert_int_equal(strlen(value), 2 * KIB);
        assert_int_equal(value[0], 'a' + i % 26);
    }
    store_fixture_done(&fixture);
}

TEST(a_write_behind_a_waiting_flush_is_busy_and_no_full_disk)
{
    static const uint8_t value[128 * KIB]; /* more than a memtable */
    struct store_fixture fixture;
    struct database *database = NULL;
    struct buffer found = {0};
    struct omap *map = omap_new();
    enum err err = ERR_OK;
    uint8_t key = 0;

    store_fixture_init(&fixture);
    const struct store_options options = {.folder = fixture.folder, .write_buffer_bytes = 64 * KIB};
    assert_int_equal(database_open(&options, &database, &found), ERR_OK);
    (void)pthread_mutex_lock(&gate);
    while (err == ERR_OK && key < 20) {
        key++;
        assert_int_equal(omap_put(map, &key, 1, value, sizeof(value)), ERR_OK);
        err = database_write(database, map);
    }
    (void)pthread_mutex_unlock(&gate);
    assert_int_equal(err, ERR_BUSY);
    assert_false(database_get(database, &key, 1, &found));
    assert_int_equal(database_flush(database, /* wait */ true), ERR_OK);
    assert_int_equal(database_write(database, map), ERR_OK);
    assert_true(database_get(database, &key, 1, &found));
    database_close(database);
    buffer_done(&found);
    omap_free(map);
    store_fixture_done(&fixture);
}
