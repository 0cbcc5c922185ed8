/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the store on a real directory: its three layers together, freezing, and errors of opening.
 *
 * link: -Wl,--wrap=statvfs
 */
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <inttypes.h>
#include <poll.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "tests/lib/asserts.h"
#include "tests/lib/emulator.h"
#include "tests/lib/files.h"
#include "tests/lib/store_fixture.h"

#define MANY_ROWS 20000u

static struct store_fixture local;
static uint8_t large[FILE_BYTES_MAX];
static _Atomic uint64_t disk_bytes; /* the size of the disk, as the store sees it */

int __real_statvfs(const char *path, struct statvfs *out);
int __wrap_statvfs(const char *path, struct statvfs *out);

int __wrap_statvfs(const char *path, struct statvfs *out)
{
    int result = __real_statvfs(path, out);

    if (result == 0 && disk_bytes != 0) {
        out->f_blocks = disk_bytes / out->f_frsize;
        out->f_bavail = out->f_blocks;
    }
    return result;
}

static int setup(UNUSED void **state)
{
    disk_bytes = 4096ull * MIB;
    store_fixture_init(&local);
    store_fixture_open(&local);
    return 0;
}

static int teardown(UNUSED void **state)
{
    store_fixture_done(&local);
    return 0;
}

FIXTURE(void, setup, teardown);

static void put_bytes(const char *key, const void *value, size_t len)
{
    local.kv.put(local.kv.context, key, strlen(key), value, len);
}

static bool has(const char *key)
{
    return local.kv.get(local.kv.context, key, strlen(key), &local.value);
}

/* ---- layers ---- */

struct listing {
    const char *text;
    size_t left; /* how many more rows the scan accepts */
};

static bool list_row(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                     size_t value_len)
{
    struct listing *listing = arg;

    listing->text =
        formatted("%s%.*s=%.*s ", listing->text, (int)key_len, key, (int)value_len, value);
    return --listing->left > 0;
}

static const char *scan(const char *from, size_t prefix_len, size_t count_max)
{
    struct listing listing = {"", count_max};

    local.kv.scan(local.kv.context, from, strlen(from), prefix_len, list_row, &listing);
    return listing.text;
}

static const char *scan_to(const char *from, const char *last)
{
    struct listing listing = {"", SIZE_MAX};

    local.kv.scan_to(local.kv.context, from, last, strlen(from), list_row, &listing);
    return listing.text;
}

/* Puts one row in each layer and in each pair of layers. */
static void fill_layers(void)
{
    static const char *const on_disk[] = {"a1", "a2", "a3", "a4", "b1"};

    for (size_t i = 0; i < COUNT(on_disk); i++) {
        store_fixture_put(&local, on_disk[i], "disk");
    }
    store_fixture_drain(&local);
    store_fixture_put(&local, "a2", "frozen");
    store_fixture_remove(&local, "a3");
    store_fixture_put(&local, "a5", "frozen");
    store_fixture_put(&local, "a6", "frozen");
    store_fixture_freeze(&local);
    store_fixture_remove(&local, "a4");
    store_fixture_put(&local, "a5", "active");
    store_fixture_remove(&local, "a6");
    store_fixture_put(&local, "a7", "active");
}

static void expect_layers(void)
{
    assert_string_equal(store_fixture_get(&local, "a1"), "disk");
    assert_string_equal(store_fixture_get(&local, "a2"), "frozen");
    assert_string_equal(store_fixture_get(&local, "a5"), "active");
    assert_string_equal(store_fixture_get(&local, "a7"), "active");
    assert_string_equal(store_fixture_get(&local, "b1"), "disk");
    assert_null(store_fixture_get(&local, "a3"));
    assert_null(store_fixture_get(&local, "a4"));
    assert_null(store_fixture_get(&local, "a6"));
    assert_null(store_fixture_get(&local, "a"));
    assert_string_equal(scan("a", 1, 99), "a1=disk a2=frozen a5=active a7=active ");
    assert_string_equal(scan("a2", 1, 2), "a2=frozen a5=active ");
    assert_string_equal(scan("a3", 0, 99), "a5=active a7=active b1=disk ");
    assert_string_equal(scan("", 0, 1), "a1=disk ");
    assert_string_equal(scan("c", 1, 99), "");
    assert_string_equal(scan("\xff\xff", 2, 99), "");
    assert_string_equal(scan_to("a1", "a1"), "a1=disk ");
    assert_string_equal(scan_to("a2", "a5"), "a2=frozen a5=active ");
    assert_string_equal(scan_to("a6", "b0"), "a7=active ");
}

TEST_F(newer_layers_hide_the_rows_below)
{
    fill_layers();
    expect_layers();
    store_fixture_wait(&local); /* The frozen rows are now in RocksDB too. */
    expect_layers();
    store_poll(local.store, 0, 0);
    expect_layers();
    store_fixture_drain(&local);
    expect_layers();
}

TEST_F(a_row_that_was_missing_is_found_in_each_layer)
{
    assert_false(has("late"));
    assert_false(has("late"));
    store_fixture_put(&local, "late", "value");
    assert_true(has("late"));
    store_fixture_freeze(&local);
    assert_true(has("late"));
    store_fixture_drain(&local);
    assert_true(has("late"));
}

TEST_F(the_rows_of_all_layers_survive_a_restart)
{
    fill_layers();
    for (int i = 0; i < 2; i++) {
        store_fixture_reopen(&local);
        expect_layers();
    }
}

TEST_F(rows_that_are_taken_from_a_map_hide_cached_rows)
{
    struct omap *rows = omap_new();

    store_fixture_put(&local, "a", "old");
    store_fixture_put(&local, "b", "old");
    store_fixture_drain(&local);
    assert_string_equal(store_fixture_get(&local, "a"), "old");
    assert_string_equal(store_fixture_get(&local, "b"), "old");
    omap_put(rows, "a", 1, "new", 3);
    omap_put(rows, "b", 1, NULL, 0);
    local.kv.take(local.kv.context, rows);
    assert_int_equal(omap_count(rows), 0);
    omap_free(rows);
    assert_string_equal(store_fixture_get(&local, "a"), "new");
    assert_null(store_fixture_get(&local, "b"));
    store_fixture_drain(&local);
    assert_string_equal(store_fixture_get(&local, "a"), "new");
    assert_null(store_fixture_get(&local, "b"));
}

TEST_F(large_and_empty_values_are_read_back_unchanged)
{
    static uint8_t value[FILE_BYTES_MAX];

    for (size_t i = 0; i < sizeof(value); i++) {
        value[i] = (uint8_t)(i * 31 + i / 4096);
    }
    put_bytes("large", value, sizeof(value));
    put_bytes("empty", NULL, 0);
    for (unsigned round = 0; round < 2; round++) {
        assert_true(has("large"));
        assert_int_equal(local.value.len, sizeof(value));
        assert_memory_equal(local.value.data, value, sizeof(value));
        assert_true(has("empty"));
        assert_int_equal(local.value.len, 0);
        store_fixture_reopen(&local);
    }
}

/* ---- freezing ---- */

static bool is_persisted(const char *key)
{
    return store_get_persisted(local.store, key, strlen(key), &local.value);
}

/* Lets the log grow by 1 MiB at a time, until a new row is durable. Returns the size of the log then, in MiB. */
static uint64_t next_flush_mib(uint64_t mib)
{
    const char *key = formatted("row-%" PRIu64, mib);

    store_poll(local.store, 0, mib * MIB);
    store_fixture_put(&local, key, "v");
    do {
        assert_false(is_persisted(key));
        store_poll(local.store, 0, ++mib * MIB);
    } while (!store_is_writing(local.store));
    store_fixture_wait(&local);
    store_fixture_wait_for_flush(&local);
    assert_true(is_persisted(key));
    return mib;
}

TEST_F(a_growing_log_forces_a_flush)
{
    assert_int_equal(next_flush_mib(1000), 1000 + STORE_FLUSH_BYTES / MIB);
    /* A log size that drops back starts the count again. */
    assert_int_equal(next_flush_mib(0), STORE_FLUSH_BYTES / MIB);
}

TEST_F(a_small_disk_is_flushed_before_the_log_and_the_rows_use_up_its_headroom)
{
    disk_bytes = 64 * MIB;
    store_fixture_reopen(&local);
    assert_int_equal(next_flush_mib(0), 2);
    assert_int_equal(next_flush_mib(2), 4);
}

TEST_F(the_small_tables_of_a_small_disk_cause_no_early_compaction)
{
    glob_t found;

    disk_bytes = 64 * MIB;
    store_fixture_reopen(&local);
    for (uint64_t mib = 0; mib < 80;) {
        store_fixture_put(&local, "a", "v"); /* so that the tables overlap */
        mib = next_flush_mib(mib);
    }
    assert_int_equal(glob(formatted("%s/*.sst", local.dir), 0, NULL, &found), 0);
    assert_int_equal(found.gl_pathc, 40);
    globfree(&found);
}

TEST_F(five_replicas_flush_at_different_places_and_keep_their_distance)
{
    bool is_taken[STORE_FLUSH_BYTES / MIB + 1] = {false};

    for (local.replica_id = 1; local.replica_id <= 5; local.replica_id++) {
        uint64_t start = 100 * local.replica_id;
        store_fixture_reopen(&local);
        uint64_t first = next_flush_mib(start);
        assert_in_range(first - start, 1, STORE_FLUSH_BYTES / MIB);
        assert_false(is_taken[first - start]);
        is_taken[first - start] = true;
        assert_int_equal(next_flush_mib(first), first + STORE_FLUSH_BYTES / MIB);
    }
}

TEST_F(small_rows_are_flushed_when_they_fill_the_overlay)
{
    uint32_t count = 0;

    for (; !store_is_writing(local.store); count++) {
        local.kv.put(local.kv.context, &count, sizeof(count), large, KIB);
        store_poll(local.store, 0, 0);
    }
    assert_in_range(count * KIB, STORE_FLUSH_BYTES * 3 / 4, STORE_FLUSH_BYTES);
    store_fixture_wait(&local);
    store_fixture_wait_for_flush(&local);
    count--;
    assert_true(store_get_persisted(local.store, &count, sizeof(count), &local.value));
}

TEST_F(large_values_leave_the_overlay_early_and_without_a_flush)
{
    put_bytes("k", large, OVERLAY_LARGE_BYTES / 2);
    store_poll(local.store, 0, 0);
    assert_false(store_is_writing(local.store));
    put_bytes("l", large, OVERLAY_LARGE_BYTES / 2);
    store_poll(local.store, 0, 0);
    assert_true(store_is_writing(local.store));
    store_fixture_wait(&local);
    assert_false(is_persisted("k"));
}

/* Puts half of OVERLAY_BYTES_MAX, under keys of two letters that begin with `first`. */
static void put_half(int first)
{
    for (int i = 0; i < (int)(OVERLAY_BYTES_MAX / 2 / FILE_BYTES_MAX); i++) {
        put_bytes(formatted("%c%c", first, 'a' + i), large, FILE_BYTES_MAX);
    }
}

TEST_F(a_store_is_full_only_while_a_frozen_overlay_is_being_written)
{
    assert_false(store_is_full(local.store));
    put_half('a');
    assert_false(store_is_full(local.store));
    store_poll(local.store, 1, 0); /* This freezes the overlay. */
    assert_false(store_is_full(local.store));
    put_half('b');
    assert_true(store_is_full(local.store));
    store_fixture_wait(&local);
    store_poll(local.store, 2, 0);
    assert_false(store_is_full(local.store));
    store_fixture_wait(&local);
    assert_true(has("aa") && has("bb"));
}

static void expect_many_rows(uint32_t value)
{
    for (uint32_t key = 0; key < MANY_ROWS; key++) {
        assert_true(local.kv.get(local.kv.context, &key, sizeof(key), &local.value));
        assert_memory_equal(local.value.data, &value, sizeof(value));
    }
}

TEST_F(no_old_row_is_seen_while_many_written_rows_leave_memory)
{
    for (uint32_t round = 0; round < 3; round++) {
        for (uint32_t key = 0; key < MANY_ROWS; key++) {
            local.kv.put(local.kv.context, &key, sizeof(key), &round, sizeof(round));
        }
        store_fixture_freeze(&local);
        expect_many_rows(round);
        while (store_is_writing(local.store)) { /* This takes several iterations. */
            store_fixture_wait(&local);
            store_poll(local.store, 0, 0);
            expect_many_rows(round);
        }
    }
}

/* An uploaded write puts a whole large file within one entry. */
TEST_F(an_entry_larger_than_the_overlay_is_written_at_once)
{
    for (int first = 'a'; first <= 'h'; first++) {
        put_half(first);
    }
    assert_false(store_is_full(local.store));
    store_poll(local.store, 1, 0);
    store_fixture_wait(&local);
    store_poll(local.store, 2, 0);
    assert_false(store_is_full(local.store));
    assert_true(has("aa") && has("hb"));
    assert_int_equal(local.value.len, FILE_BYTES_MAX);
}

/* ---- files ---- */

static const char *path_of(const char *name)
{
    return formatted("%s/%s", local.dir, name);
}

/* Returns the path of the only file that matches the pattern, or NULL if none does. */
static const char *only_file(const char *pattern)
{
    glob_t found;

    if (glob(path_of(pattern), 0, NULL, &found) != 0) {
        return NULL;
    }
    assert_int_equal(found.gl_pathc, 1);
    const char *path = formatted("%s", found.gl_pathv[0]);
    globfree(&found);
    return path;
}

TEST_F(closing_flushes_rows_that_were_never_frozen)
{
    assert_null(only_file("*.sst"));
    store_fixture_put(&local, "k", "v");
    store_fixture_close(&local);
    assert_non_null(only_file("*.sst"));
    store_fixture_open(&local);
    assert_string_equal(store_fixture_get(&local, "k"), "v");
}

TEST_F(the_store_reports_the_space_of_its_disk)
{
    struct disk_use use;

    store_disk_use(local.store, &use);
    assert_true(use.total > 0 && use.free <= use.total);
}

/* Opens a directory, which must fail with `expected`. Returns the message. */
static const char *open_error(const char *dir, enum err expected)
{
    struct store *store = NULL;

    buffer_clear(&local.value);
    assert_int_equal(store_open(&(struct store_options){.dir = dir}, &store, &local.value),
                     expected);
    assert_null(store);
    return (const char *)local.value.data;
}

TEST_F(a_directory_in_use_by_this_or_another_process_is_refused)
{
    const char *message = formatted("data directory %s is in use by another quorumd", local.dir);

    skip_if_emulated();
    assert_contains(open_error(local.dir, ERR_BUSY), message);
    store_fixture_close(&local);
    pid_t child = store_fixture_spawn(&local, "hold", /* bytes */ 1);
    assert_contains(open_error(local.dir, ERR_BUSY), message);
    store_fixture_kill(&local, child);
    store_fixture_open(&local);
}

TEST_F(a_directory_that_cannot_be_written_is_refused)
{
    uid_t user = geteuid();

    store_fixture_close(&local);
    assert_contains(open_error("/dev/null", ERR_IO), "cannot open the data directory /dev/null");
    assert_contains(open_error("/dev/null/x", ERR_IO),
                    "cannot make the data directory /dev/null/x");

    /* Root may write everywhere, so root runs this part as `nobody`. That user may already be refused at a parent
     * directory, so only a part of the message is checked. */
    assert_int_equal(chmod(local.dir, 0555), 0);
    assert_int_equal(seteuid(user == 0 ? 65534 : user), 0);
    const char *message = open_error(local.dir, ERR_IO);
    assert_int_equal(seteuid(user), 0);
    assert_contains(message, "the data directory");
    assert_contains(message, strerror(EACCES));
    assert_int_equal(chmod(local.dir, 0700), 0);
    store_fixture_open(&local);
}

TEST_F(a_missing_directory_is_made)
{
    struct store *store = NULL;
    struct stat attr;

    assert_ok(store_open(&(struct store_options){.dir = path_of("new")}, &store, &local.value));
    store_close(store);
    assert_int_equal(stat(path_of("new"), &attr), 0);
    assert_int_equal(attr.st_mode & 0777, 0700);
}

TEST_F(a_damaged_directory_is_refused)
{
    store_fixture_put(&local, "k", "v");
    store_fixture_close(&local);
    assert_int_equal(rename(path_of("CURRENT"), path_of("saved")), 0);
    assert_contains(open_error(local.dir, ERR_CORRUPT), "it has tables but no CURRENT");
    test_file_write(path_of("CURRENT"), "nonsense\n", 9);
    assert_contains(open_error(local.dir, ERR_CORRUPT), "cannot open the data directory");
    assert_int_equal(rename(path_of("saved"), path_of("CURRENT")), 0);
    store_fixture_open(&local);
    assert_string_equal(store_fixture_get(&local, "k"), "v");
}

static bool is_in_page_cache(int fd, bool all_of_it)
{
    unsigned char pages[64] = {0};
    size_t len = (size_t)lseek(fd, 0, SEEK_END);
    void *bytes = mmap(NULL, len, PROT_READ, MAP_SHARED, fd, 0);

    assert_in_range(len, 1, sizeof(pages) * 4096);
    assert_int_equal(mincore(bytes, len, pages), 0);
    assert_int_equal(munmap(bytes, len), 0);
    size_t count = howmany(len, (size_t)sysconf(_SC_PAGESIZE));
    return all_of_it ? memchr(pages, 0, count) == NULL : memchr(pages, 1, count) != NULL;
}

TEST_F(a_new_table_stays_in_memory)
{
    for (uint32_t key = 0; key < 200; key++) {
        local.kv.put(local.kv.context, &key, sizeof(key), large, KIB);
    }
    store_fixture_drain(&local);
    int fd = open(only_file("*.sst"), O_RDONLY | O_CLOEXEC);
    assert_true(is_in_page_cache(fd, /* all_of_it */ true));
    assert_int_equal(close(fd), 0);
}

TEST_F(a_start_reads_the_files_into_memory)
{
    uint64_t end_ms = clock_monotonic_ms() + 10000;

    /* The value goes to a blob file, of which RocksDB reads nothing when it opens the store. */
    put_bytes("k", large, 64 * KIB);
    store_fixture_close(&local);
    int fd = open(only_file("*.blob"), O_RDONLY | O_CLOEXEC);
    assert_int_equal(posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED), 0);
    if (is_in_page_cache(fd, /* all_of_it */ false)) {
        skip(); /* A tmpfs cannot drop its pages. */
    }
    store_fixture_open(&local);
    while (!is_in_page_cache(fd, /* all_of_it */ false)) {
        assert_true(clock_monotonic_ms() < end_ms);
        (void)poll(NULL, 0, 1);
    }
    assert_int_equal(close(fd), 0);
}

/* With arguments, this program is the child of store_fixture_spawn. It keeps the directory open until it is killed. */
int main(int argc, char **argv)
{
    if (argc == 1) {
        return test_run_all(NULL, NULL);
    }
    store_fixture_init_at(&local, argv[1]);
    store_fixture_open(&local);
    return write(STDOUT_FILENO, "x", 1) != 1 || pause() != 0;
}
