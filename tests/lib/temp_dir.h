/* SPDX-License-Identifier: Apache-2.0
 *
 * A temporary directory for one test at a time. Names of files are relative to it.
 */
#pragma once

#include <sys/stat.h>
#include <unistd.h>

#include "tests/lib/asserts.h"
#include "tests/lib/files.h"

static char temp_dir[32];

static inline const char *temp_dir_make(void)
{
    (void)snprintf(temp_dir, sizeof(temp_dir), "/tmp/quorumfs-test.XXXXXX");
    CHECK(mkdtemp(temp_dir) != NULL);
    return temp_dir;
}

/* Returns the path of a file in the directory. It stays valid as long as a result of `formatted`. */
static inline const char *temp_path(const char *name)
{
    return formatted("%s/%s", temp_dir, name);
}

static inline bool temp_exists(const char *name)
{
    return lstat(temp_path(name), &(struct stat){0}) == 0;
}

static inline void temp_mkdir(const char *name)
{
    assert_int_equal(mkdir(temp_path(name), 0700), 0);
}

/* Removes the directory. It may hold only the given names, which are separated by blanks. */
static inline void temp_dir_remove_with(const char *names)
{
    char name[64];

    for (int len = 0; sscanf(names, "%63s%n", name, &len) == 1; names += len) {
        if (temp_exists(name)) {
            test_dir_remove(temp_path(name));
        }
    }
    assert_int_equal(rmdir(temp_dir), 0);
}

static inline void temp_write(const char *name, const char *text)
{
    test_file_write(temp_path(name), text, strlen(text));
}
