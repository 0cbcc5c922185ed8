/* SPDX-License-Identifier: Apache-2.0
 *
 * Real files for tests. A failure ends the test program.
 */
#pragma once

#include <ftw.h>
#include <stdio.h>

#include "common/base/check.h"

/* Creates or replaces the file. */
static inline void test_file_write(const char *path, const void *bytes, size_t len)
{
    FILE *file = fopen(path, "we");

    CHECK(file != NULL);
    CHECK(len == 0 || fwrite(bytes, 1, len, file) == len);
    CHECK(fclose(file) == 0);
}

static inline int test_entry_remove(const char *path, const struct stat *attr, int kind,
                                    struct FTW *where)
{
    (void)attr;
    (void)kind;
    (void)where;
    return remove(path);
}

/* Removes the directory and everything below it. Follows no symlink and enters no mount. */
static inline void test_dir_remove(const char *path)
{
    CHECK(nftw(path, test_entry_remove, 8, FTW_DEPTH | FTW_PHYS | FTW_MOUNT) == 0);
}
