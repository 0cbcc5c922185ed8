/* SPDX-License-Identifier: Apache-2.0
 *
 * A temporary folder for one test at a time. Names of files are relative to it.
 */
#pragma once

#include <sys/stat.h>
#include <unistd.h>

#include "tests/lib/asserts.h"
#include "tests/lib/files.h"

static char temp_folder[32];

static inline const char *temp_folder_make(void)
{
    (void)snprintf(temp_folder, sizeof(temp_folder), "/tmp/quorumfs-test.XXXXXX");
    CHECK(mkdtemp(temp_folder) != NULL);
    return temp_folder;
}

/* Returns the path of a file in the folder. It stays valid as long as a result of `formatted`. */
static inline const char *temp_path(const char *name)
{
    return formatted("%s/%s", temp_folder, name);
}

static inline bool temp_exists(const char *name)
{
    return lstat(temp_path(name), &(struct stat){0}) == 0;
}

static inline void temp_mkdir(const char *name)
{
    assert_int_equal(mkdir(temp_path(name), 0700), 0);
}

/* Removes the folder. It may hold only the given names, which are separated by blanks. */
static inline void temp_folder_remove_with(const char *names)
{
    char name[64];

    for (int len = 0; sscanf(names, "%63s%n", name, &len) == 1; names += len) {
        if (temp_exists(name)) {
            test_folder_remove(temp_path(name));
        }
    }
    assert_int_equal(rmdir(temp_folder), 0);
}

static inline void temp_write(const char *name, const char *text)
{
    test_file_write(temp_path(name), text, strlen(text));
}
