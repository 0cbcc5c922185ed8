/* SPDX-License-Identifier: Apache-2.0
 *
 * The store on a real folder: the three layers together, freezing, wakes, errors of opening.
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/limits.h"
#include "tests/lib/emulator.h"
#include "tests/lib/files.h"
#include "tests/lib/store_fixture.h"
#include "tests/lib/test.h"

#define MANY_ROWS 20000u

static int setup(void **state)
{
    struct store_fixture *fixture = malloc(sizeof(*fixture));
    if (fixture == NULL) {
        return -1;
    }
    store_fixture_init(fixture);
    store_fixture_open(fixture);
    *state = fixture;
    return 0;
}

static int teardown(void **state)
{
    struct store_fixture *fixture = *state;
    store_fixture_done(fixture);
    free(fixture);
    return 0;
}

FIXTURE(struct store_fixture, setup, teardown);

struct names {
    char text[256];
    size_t left; /* how many more names the scan accepts */
};

static bool note(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                 size_t value_len)
{
    struct names *names = arg;
    size_t used = strlen(names->text);
    (void)snprintf(names->text + used, sizeof(names->text) - used, "%.*s=%.*s ", (int)key_len,
                   (const char *)key, (int)value_len, (const char *)value);
    names->left--;
    return names->left > 0;
}

static void expect_scan(struct store_fixture *fixture, const char *from, size_t prefix_len,
                        size_t count_max, const char *expected)
{
    struct names names = {.left = count_max};
    fixture->kv.scan(fixture->kv.context, from, strlen(from), prefix_len, note, &names);
    assert_string_equal(names.text, expected);
}

static void expect_scan_to(struct store_fixture *fixture, const char *from, const char *last,
                           const char *expected)
{
    struct names names = {.left = SIZE_MAX};
    fixture->kv.scan_to(fixture->kv.context, from, last, strlen(from), note, &names);
    assert_string_equal(names.text, expected);
}

/* One row in each layer and in each pair of layers. */
static void fill_layers(struct store_fixture *fixture, uint64_t *now_ms)
{
    store_fixture_put(fixture, "a1", "disk");
    store_fixture_put(fixture, "a2", "disk");
    store_fixture_put(fixture, "a3", "disk");
    store_fixture_put(fixture, "a4", "disk");
    store_fixture_put(fixture, "b1", "disk");
    store_fixture_drain(fixture, now_ms);
    store_fixture_put(fixture, "a2", "frozen");
    store_fixture_remove(fixture, "a3");
    store_fixture_put(fixture, "a5", "frozen");
    store_fixture_put(fixture, "a6", "frozen");
    store_poll(fixture->store, *now_ms, 0);
    *now_ms += OVERLAY_FREEZE_MS;
    store_poll(fixture->store, *now_ms, 0); /* freezes the overlay; no later poll releases it */
    store_fixture_remove(fixture, "a4");
    store_fixture_put(fixture, "a5", "active");
    store_fixture_remove(fixture, "a6");
    store_fixture_put(fixture, "a7", "active");
}

static void expect_layers(struct store_fixture *fixture)
{
    assert_string_equal(store_fixture_get(fixture, "a1"), "disk");
    assert_string_equal(store_fixture_get(fixture, "a2"), "frozen");
    assert_null(store_fixture_get(fixture, "a3"));
    assert_null(store_fixture_get(fixture, "a4"));
    assert_string_equal(store_fixture_get(fixture, "a5"), "active");
    assert_null(store_fixture_get(fixture, "a6"));
    assert_string_equal(store_fixture_get(fixture, "a7"), "active");
    assert_string_equal(store_fixture_get(fixture, "b1"), "disk");
    assert_null(store_fixture_get(fixture, "a"));
    expect_scan(fixture, "a", 1, 99, "a1=disk a2=frozen a5=active a7=active ");
    expect_scan(fixture, "a2", 1, 2, "a2=frozen a5=active ");
    expect_scan(fixture, "a3", 0, 99, "a5=active a7=active b1=disk ");
    expect_scan(fixture, "", 0, 1, "a1=disk ");
    expect_scan(fixture, "c", 1, 99, "");
    expect_scan_to(fixture, "a1", "a1", "a1=disk ");
    expect_scan_to(fixture, "a2", "a5", "a2=frozen a5=active ");
    expect_scan_to(fixture, "a6", "b0", "a7=active ");
    expect_scan(fixture, "\xff\xff", 2, 99, "");
}

TEST_F(newer_layers_hide_the_rows_below)
{
    uint64_t now_ms = 1000;
    fill_layers(fixture, &now_ms);
    expect_layers(fixture);
    store_fixture_wait(fixture); /* the frozen rows are in RocksDB too now */
    expect_layers(fixture);
    store_poll(fixture->store, now_ms, 0);
    expect_layers(fixture);
    store_fixture_drain(fixture, &now_ms);
    expect_layers(fixture);
}

/* This holds even if the store has just read the old rows. */
TEST_F(rows_that_are_taken_over_hide_those_below)
{
    struct omap *rows = omap_new();
    uint64_t now_ms = 1000;
    store_fixture_put(fixture, "a", "old");
    store_fixture_put(fixture, "b", "old");
    store_fixture_drain(fixture, &now_ms);
    assert_string_equal(store_fixture_get(fixture, "a"), "old");
    assert_string_equal(store_fixture_get(fixture, "b"), "old");
    assert_int_equal(omap_put(rows, "a", 1, "new", 3), ERR_OK);
    assert_int_equal(omap_put(rows, "b", 1, NULL, 0), ERR_OK);
    fixture->kv.take(fixture->kv.context, rows);
    assert_int_equal(omap_count(rows), 0);
    omap_free(rows);
    assert_string_equal(store_fixture_get(fixture, "a"), "new");
    assert_null(store_fixture_get(fixture, "b"));
    store_fixture_drain(fixture, &now_ms);
    assert_string_equal(store_fixture_get(fixture, "a"), "new");
    assert_null(store_fixture_get(fixture, "b"));
}

TEST_F(rows_survive_close_and_open)
{
    uint64_t now_ms = 1000;
    fill_layers(fixture, &now_ms);
    store_fixture_close(fixture);
    store_fixture_open(fixture);
    expect_layers(fixture);
    store_fixture_close(fixture);
    store_fixture_open(fixture);
    expect_layers(fixture);
}

TEST_F(large_and_empty_values_come_back_as_they_were)
{
    uint8_t *large = malloc(FILE_BYTES_MAX);
    assert_non_null(large);
    for (size_t i = 0; i < FILE_BYTES_MAX; i++) {
        large[i] = (uint8_t)(i * 31 + i / 4096);
    }
    fixture->kv.put(fixture->kv.context, "large", 5, large, FILE_BYTES_MAX);
    fixture->kv.put(fixture->kv.context, "empty", 5, NULL, 0);
    for (unsigned round = 0; round < 2; round++) {
        assert_true(fixture->kv.get(fixture->kv.context, "large", 5, &fixture->value));
        assert_int_equal(fixture->value.len, FILE_BYTES_MAX);
        assert_memory_equal(fixture->value.data, large, FILE_BYTES_MAX);
        assert_true(fixture->kv.get(fixture->kv.context, "empty", 5, &fixture->value));
        assert_int_equal(fixture->value.len, 0);
        store_fixture_close(fixture);
        store_fixture_open(fixture);
    }
    free(large);
}

/* A replica that waits for its ensemble already has rows; with a deadline its loop would spin. */
TEST_F(rows_set_no_deadline_before_the_first_poll)
{
    store_fixture_put(fixture, "k", "v");
    assert_true(store_deadline_ms(fixture->store) == UINT64_MAX);
    store_poll(fixture->store, 5000, 0);
    assert_int_equal(store_deadline_ms(fixture->store), 5000 + OVERLAY_FREEZE_MS);
}

TEST_F(the_overlay_is_frozen_at_its_age_and_not_before)
{
    struct store *store = fixture->store;
    assert_true(store_deadline_ms(store) == UINT64_MAX);
    store_poll(store, 5000, 0);
    assert_true(store_deadline_ms(store) == UINT64_MAX);
    store_fixture_put(fixture, "k", "v");
    store_poll(store, 7000, 0);
    assert_int_equal(store_deadline_ms(store), 7000 + OVERLAY_FREEZE_MS);
    store_fixture_put(fixture, "k", "w");
    store_poll(store, 7000 + OVERLAY_FREEZE_MS - 1, 0);
    assert_int_equal(store_deadline_ms(store), 7000 + OVERLAY_FREEZE_MS);
    store_poll(store, 7000 + OVERLAY_FREEZE_MS, 0);
    assert_true(store_deadline_ms(store) == UINT64_MAX); /* the rows are being written */
    store_fixture_wait(fixture);
    store_poll(store, 7000 + OVERLAY_FREEZE_MS, 0);
    assert_true(store_deadline_ms(store) == UINT64_MAX); /* all is written */
    assert_string_equal(store_fixture_get(fixture, "k"), "w");
}

TEST_F(a_large_overlay_is_written_before_its_age)
{
    uint8_t *value = calloc(1, OVERLAY_FREEZE_BYTES);
    assert_non_null(value);
    fixture->kv.put(fixture->kv.context, "k", 1, value, OVERLAY_FREEZE_BYTES / 2);
    store_poll(fixture->store, 1, 0);
    assert_int_equal(store_deadline_ms(fixture->store), 1 + OVERLAY_FREEZE_MS);
    fixture->kv.put(fixture->kv.context, "l", 1, value, OVERLAY_FREEZE_BYTES / 2);
    store_poll(fixture->store, 2, 0);
    assert_true(store_deadline_ms(fixture->store) == UINT64_MAX); /* the rows are being written */
    free(value);
}

static void put_half(struct store_fixture *fixture, char first)
{
    char key[2] = {first, 'a'};
    uint8_t *value = calloc(1, FILE_BYTES_MAX);
    assert_non_null(value);
    for (unsigned i = 0; i < OVERLAY_BYTES_MAX / 2 / FILE_BYTES_MAX; i++) {
        fixture->kv.put(fixture->kv.context, key, sizeof(key), value, FILE_BYTES_MAX);
        key[1]++;
    }
    free(value);
}

TEST_F(a_full_store_says_so_until_it_is_written)
{
    assert_false(store_is_full(fixture->store));
    put_half(fixture, 'a');
    assert_false(store_is_full(fixture->store)); /* the overlay can still be frozen */
    store_poll(fixture->store, 1, 0); /* freezes the overlay long before OVERLAY_FREEZE_MS */
    assert_false(store_is_full(fixture->store));
    put_half(fixture, 'b');
    assert_true(store_is_full(fixture->store));
    store_fixture_wait(fixture);
    store_poll(fixture->store, 2, 0);
    assert_false(store_is_full(fixture->store));
    store_fixture_wait(fixture);
    assert_true(fixture->kv.get(fixture->kv.context, "aa", 2, &fixture->value));
    assert_true(fixture->kv.get(fixture->kv.context, "bb", 2, &fixture->value));
}

/* Releasing the rows takes several turns. */
TEST_F(many_rows_leave_memory_and_no_old_one_is_seen)
{
    uint64_t now_ms = 1000;

    for (uint32_t round = 0; round < 3; round++) {
        for (uint32_t key = 0; key < MANY_ROWS; key++) {
            fixture->kv.put(fixture->kv.context, &key, sizeof(key), &round, sizeof(round));
        }
        store_poll(fixture->store, now_ms, 0);
        now_ms += OVERLAY_FREEZE_MS;
        store_poll(fixture->store, now_ms, 0);
        for (bool is_last = false; !is_last;) {
            is_last = store_deadline_ms(fixture->store) != UINT64_MAX;
            for (uint32_t key = 0; key < MANY_ROWS; key++) {
                uint32_t seen = UINT32_MAX;
                assert_true(
                    fixture->kv.get(fixture->kv.context, &key, sizeof(key), &fixture->value));
                memcpy(&seen, fixture->value.data, sizeof(seen));
                assert_int_equal(seen, round);
            }
            if (!is_last) {
                store_fixture_wait(fixture);
                fixture->kv.put(fixture->kv.context, "late", 4, "", 0); /* makes a deadline */
                store_poll(fixture->store, now_ms, 0);
            }
        }
    }
}

/* A large write that was staged puts all of a file within one entry. */
TEST_F(an_entry_larger_than_the_overlay_is_written_as_one)
{
    for (int first = 'a'; first < 'i'; first++) {
        put_half(fixture, (char)first); /* half of OVERLAY_BYTES_MAX each: 128 MiB in all */
    }
    assert_false(store_is_full(fixture->store)); /* the overlay can still be frozen */
    store_poll(fixture->store, 1, 0);
    store_fixture_wait(fixture);
    store_poll(fixture->store, 2, 0);
    assert_false(store_is_full(fixture->store));
    assert_true(fixture->kv.get(fixture->kv.context, "aa", 2, &fixture->value));
    assert_true(fixture->kv.get(fixture->kv.context, "hb", 2, &fixture->value));
    assert_int_equal(fixture->value.len, FILE_BYTES_MAX);
}

/* Counts the files whose names end with `end`. */
static unsigned count_files(const struct store_fixture *fixture, const char *end)
{
    unsigned count = 0;
    const struct dirent *file = NULL;
    DIR *folder = opendir(fixture->folder);
    assert_non_null(folder);
    while ((file = readdir(folder)) != NULL) {
        size_t len = strlen(file->d_name);
        count += len > strlen(end) && strcmp(file->d_name + len - strlen(end), end) == 0;
    }
    (void)closedir(folder);
    return count;
}

TEST_F(a_growing_log_asks_for_a_flush)
{
    uint64_t base = 123456789;
    store_fixture_put(fixture, "k", "v");
    store_poll(fixture->store, 1, base);
    store_poll(fixture->store, 2, base + STORE_FLUSH_LOG_BYTES - 1);
    assert_int_not_equal(store_deadline_ms(fixture->store), UINT64_MAX);
    store_poll(fixture->store, 3, base + STORE_FLUSH_LOG_BYTES);
    assert_true(store_deadline_ms(fixture->store) == UINT64_MAX);
    store_fixture_wait(fixture);
    /* no new rows, but the log's growth forces a flush */
    store_poll(fixture->store, 4, base + 2 * STORE_FLUSH_LOG_BYTES);
    store_fixture_wait(fixture);
    store_poll(fixture->store, 5, 0); /* a log that restarts at 0 forces no flush */
    store_fixture_put(fixture, "l", "w");
    store_poll(fixture->store, 6, 1);
    assert_int_not_equal(store_deadline_ms(fixture->store), UINT64_MAX);
}

TEST_F(close_flushes_rows_that_were_never_frozen)
{
    assert_int_equal(count_files(fixture, ".sst"), 0);
    store_fixture_put(fixture, "k", "v");
    store_fixture_close(fixture);
    assert_int_equal(count_files(fixture, ".sst"), 1);
    store_fixture_open(fixture);
    assert_string_equal(store_fixture_get(fixture, "k"), "v");
}

TEST_F(the_store_reports_the_space_of_its_disk)
{
    uint64_t total = 0;
    uint64_t available = 0;
    store_disk_space(fixture->store, &total, &available);
    assert_true(total > 0);
    assert_true(available <= total);
}

/* ---- Errors of opening ---- */

static void expect_open_error(const char *folder, enum err expected, const char *sentence)
{
    struct buffer error = {.data = NULL};
    struct store *store = NULL;
    struct store_options options = {.folder = folder};
    assert_int_equal(store_open(&options, &store, &error), expected);
    assert_null(store);
    assert_non_null(error.data);
    assert_non_null(strstr((const char *)error.data, sentence));
    buffer_done(&error);
}

TEST_F(a_folder_in_use_is_refused)
{
    skip_if_emulated();
    char sentence[128];
    (void)snprintf(sentence, sizeof(sentence), "data folder %s is in use by another quorumd",
                   fixture->folder);
    expect_open_error(fixture->folder, ERR_BUSY, sentence);
    store_fixture_close(fixture);

    /* Another process holds the folder: this program, run with the folder as its argument. */
    int ready[2];
    int leave[2];
    char byte = 0;
    assert_int_equal(pipe(ready), 0);
    assert_int_equal(pipe(leave), 0);
    pid_t child = fork();
    assert_true(child >= 0);
    if (child == 0) {
        (void)close(leave[1]);
        (void)dup2(leave[0], STDIN_FILENO);
        (void)dup2(ready[1], STDOUT_FILENO);
        (void)execl("/proc/self/exe", "test_store", fixture->folder, NULL);
        _exit(1);
    }
    (void)close(ready[1]);
    assert_int_equal(read(ready[0], &byte, 1), 1);
    expect_open_error(fixture->folder, ERR_BUSY, sentence);
    (void)close(leave[1]);
    (void)close(leave[0]);
    (void)close(ready[0]);
    assert_int_equal(waitpid(child, NULL, 0), child);
    store_fixture_open(fixture);
}

/* The other process: has the folder open until its stdin ends. */
static int hold(const char *folder)
{
    struct store_fixture fixture;
    char byte = 0;
    store_fixture_init_at(&fixture, folder);
    store_fixture_open(&fixture);
    if (write(STDOUT_FILENO, "x", 1) != 1 || read(STDIN_FILENO, &byte, 1) != 0) {
        return 1;
    }
    store_fixture_close(&fixture);
    return 0;
}

TEST_F(a_folder_that_cannot_be_written_is_refused)
{
    store_fixture_close(fixture);
    expect_open_error("/dev/null", ERR_IO, "cannot open the data folder /dev/null");
    expect_open_error("/dev/null/x", ERR_IO, "cannot make the data folder /dev/null/x");

    /* Root may write everywhere, so the test runs as `nobody`, who may already be refused at a parent folder. */
    struct buffer error = {.data = NULL};
    struct store *store = NULL;
    struct store_options options = {.folder = fixture->folder};
    bool is_root = geteuid() == 0;
    assert_int_equal(chmod(fixture->folder, 0555), 0);
    assert_int_equal(seteuid(is_root ? 65534 : geteuid()), 0);
    enum err err = store_open(&options, &store, &error);
    assert_int_equal(seteuid(is_root ? 0 : geteuid()), 0);
    assert_int_equal(err, ERR_IO);
    assert_null(store);
    assert_non_null(error.data);
    assert_non_null(strstr((const char *)error.data, "the data folder"));
    assert_non_null(strstr((const char *)error.data, strerror(EACCES)));
    buffer_done(&error);
    assert_int_equal(chmod(fixture->folder, 0700), 0);
    store_fixture_open(fixture);
}

TEST_F(a_missing_folder_is_made)
{
    struct buffer error = {.data = NULL};
    struct store *store = NULL;
    char folder[96];
    struct store_options options = {.folder = folder};
    (void)snprintf(folder, sizeof(folder), "%s/deeper", fixture->folder);
    assert_int_equal(store_open(&options, &store, &error), ERR_OK);
    store_close(store);
    struct stat folder_stat;
    assert_int_equal(stat(folder, &folder_stat), 0);
    assert_int_equal(folder_stat.st_mode & 0777, 0700);
    test_folder_remove(folder);
}

TEST_F(damaged_folders_are_refused)
{
    char path[96];
    char kept[96];
    store_fixture_put(fixture, "k", "v");
    store_fixture_close(fixture);
    (void)snprintf(path, sizeof(path), "%s/CURRENT", fixture->folder);
    (void)snprintf(kept, sizeof(kept), "%s/kept", fixture->folder);
    assert_int_equal(rename(path, kept), 0);
    expect_open_error(fixture->folder, ERR_CORRUPT, "it has tables but no CURRENT");
    FILE *file = fopen(path, "w");
    assert_non_null(file);
    assert_true(fputs("nonsense\n", file) >= 0);
    assert_int_equal(fclose(file), 0);
    expect_open_error(fixture->folder, ERR_CORRUPT, "cannot open the data folder");
    assert_int_equal(rename(kept, path), 0);
    store_fixture_open(fixture);
    assert_string_equal(store_fixture_get(fixture, "k"), "v");
}

/* Counts the pages of the folder's blob files in the page cache. If `forget`, drops them first. */
static size_t pages_in_memory(const char *folder, bool forget)
{
    size_t count = 0;
    DIR *names = opendir(folder);
    const struct dirent *name = NULL;

    assert_non_null(names);
    while ((name = readdir(names)) != NULL) {
        unsigned char pages[64] = {0};
        struct stat attr;
        if (strstr(name->d_name, ".blob") == NULL) {
            continue;
        }
        int fd = openat(dirfd(names), name->d_name, O_RDONLY | O_CLOEXEC);
        assert_int_equal(fstat(fd, &attr), 0);
        assert_true(attr.st_size > 0 && attr.st_size <= 64 * 4096);
        if (forget) {
            assert_int_equal(posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED), 0);
        }
        void *bytes = mmap(NULL, (size_t)attr.st_size, PROT_READ, MAP_SHARED, fd, 0);
        assert_ptr_not_equal(bytes, MAP_FAILED);
        assert_int_equal(mincore(bytes, (size_t)attr.st_size, pages), 0);
        assert_int_equal(munmap(bytes, (size_t)attr.st_size), 0);
        assert_int_equal(close(fd), 0);
        for (size_t i = 0; i < sizeof pages; i++) {
            count += pages[i] & 1u;
        }
    }
    assert_int_equal(closedir(names), 0);
    return count;
}

TEST_F(a_start_reads_the_files_into_memory)
{
    /* Its value goes to a blob file, of which RocksDB reads nothing when it opens the store. */
    static const uint8_t value[64 * KIB];
    uint64_t end_ms = clock_monotonic_ms() + 10000;
    fixture->kv.put(fixture->kv.context, "k", 1, value, sizeof value);
    store_fixture_close(fixture);
    if (pages_in_memory(fixture->folder, /* forget */ true) != 0) {
        skip(); /* a tmpfs cannot drop its pages */
    }
    store_fixture_open(fixture);
    while (pages_in_memory(fixture->folder, /* forget */ false) == 0) {
        assert_true(clock_monotonic_ms() < end_ms);
        (void)poll(NULL, 0, 1);
    }
}

int main(int argc, char **argv)
{
    if (argc == 2) {
        return hold(argv[1]);
    }
    return test_run_all(NULL, NULL);
}
