/* SPDX-License-Identifier: Apache-2.0
 *
 * A table file that cannot be read fails a scan, which must not continue without its rows.
 */
#include <fcntl.h>
#include <glob.h>
#include <unistd.h>

#include "server/store/database_internal.h"

#include "tests/lib/temp_dir.h"

#define FILES 3u

static struct database *open_database(void)
{
    const struct store_options options = {.dir = temp_dir};
    struct database *database = NULL;
    struct buffer error = {0};

    CHECK(database_open(&options, &database, &error) == ERR_OK);
    return database;
}

/* Writes two rows to a table file of their own. */
static void write_table(struct database *database, uint8_t first, uint8_t last)
{
    struct row_map *map = row_map_new();

    row_map_put(map, &first, 1, "value", 5);
    row_map_put(map, &last, 1, "value", 5);
    CHECK(database_write(database, map) == ERR_OK);
    CHECK(database_flush(database, /* wait */ true) == ERR_OK);
    row_map_free(map);
}

/* Writes FILES tables side by side in one level, and a newer table with rows before and after them. */
static void write_tables(void)
{
    struct database *database = open_database();

    for (uint8_t i = 1; i <= FILES; i++) {
        write_table(database, (uint8_t)(10 * i), (uint8_t)(10 * i + 1));
    }
    rocksdb_compact_range(database->db, NULL, 0, NULL, 0);
    write_table(database, 1, 200);
    database_close(database);
}

/* Returns the number of failed reads. */
static uint64_t scan(void)
{
    uint64_t before = database_failed_reads();
    struct database *database = open_database();
    struct database_cursor *cursor = database_cursor_open(database, NULL, 0, NULL, 0);
    struct omap_entry row;

    while (database_cursor_get(cursor, &row)) {
        database_cursor_next(cursor);
    }
    database_cursor_close(cursor);
    database_close(database);
    return database_failed_reads() - before;
}

TEST(a_scan_does_not_skip_a_table_whose_first_block_is_bad)
{
    glob_t tables;

    temp_dir_make();
    write_tables();
    assert_int_equal(scan(), 0);
    assert_int_equal(glob(temp_path("*.sst"), 0, NULL, &tables), 0);
    assert_int_equal(tables.gl_pathc, FILES + 1);
    int fd = open(tables.gl_pathv[1], O_WRONLY | O_CLOEXEC);
    assert_int_equal(pwrite(fd, "bad", 3, 12), 3);
    assert_int_equal(close(fd), 0);
    assert_int_equal(scan(), 1);
    globfree(&tables);
    test_dir_remove(temp_dir);
}
