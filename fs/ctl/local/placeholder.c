/* SPDX-License-Identifier: Apache-2.0
 *
 * See placeholder.h. A placeholder is sticky although nobody may write to it, which makes no sense for anything else. The
 * call that creates it also marks it, so it is recognised after any crash, even without a state directory.
 */
#include "fs/ctl/local/placeholder.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "fs/ctl/local/files.h"

#define MARK_BITS (S_ISVTX | S_IWUSR | S_IWGRP | S_IWOTH)

bool placeholder_make(const char *place, bool is_dir)
{
    char parent[PATH_MAX];

    (void)files_format(parent, "%.*s", (int)files_parent_len(place), place);
    if (parent[0] != '\0' && access(parent, F_OK) != 0 &&
        !placeholder_make(parent, /* is_dir */ true) && errno != EEXIST) {
        return false;
    }
    return (is_dir ? mkdir(place, S_ISVTX | 0555) : mknod(place, S_IFREG | S_ISVTX | S_IRUSR, 0)) ==
           0;
}

void placeholder_remove(const char *place)
{
    int error = errno;
    char name[PATH_MAX];
    struct stat status;

    for ((void)files_format(name, "%s", place); name[0] != '\0';
         name[files_parent_len(name)] = '\0') {
        if (lstat(name, &status) != 0 || (status.st_mode & MARK_BITS) != S_ISVTX ||
            status.st_uid != geteuid()) {
            continue;
        }
        bool stays = (!S_ISDIR(status.st_mode) && status.st_size != 0) || remove(name) != 0;
        mode_t ordinary = (status.st_mode & (ACCESSPERMS | S_ISGID)) | S_IWUSR;
        if (stays && fchmodat(AT_FDCWD, name, ordinary, AT_SYMLINK_NOFOLLOW) != 0) {
            break;
        }
    }
    errno = error;
}
