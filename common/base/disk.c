/* SPDX-License-Identifier: Apache-2.0
 *
 * Durable writes of files and directories.
 */
#include "common/base/disk.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

int disk_close(int fd, int result)
{
    int error = errno;

    if (fd >= 0) {
        (void)close(fd);
    }
    errno = error;
    return result;
}

enum err disk_err(int result)
{
    return result == 0 ? ERR_OK : err_from_errno(errno);
}

int disk_write_all(int fd, const void *bytes, size_t len)
{
    for (size_t done = 0; done < len;) {
        ssize_t count = write(fd, (const uint8_t *)bytes + done, len - done);
        if (count < 0 && errno != EINTR) {
            return -1;
        }
        done += count > 0 ? (size_t)count : 0;
    }
    return 0;
}

int disk_write_and_close(int fd, const void *bytes, size_t len)
{
    if (disk_write_all(fd, bytes, len) != 0 || fsync(fd) != 0) {
        return disk_close(fd, -1);
    }
    return close(fd);
}

static int sync_at(int dir_fd, const char *path)
{
    int fd = openat(dir_fd, path, O_RDONLY | O_CLOEXEC);

    return fd < 0 ? -1 : disk_close(fd, fsync(fd));
}

/* Returns -1, and preserves errno. */
static int give_up(int dir_fd, const char *next)
{
    int error = errno;

    (void)unlinkat(dir_fd, next, 0);
    errno = error;
    return -1;
}

int disk_replace(const char *path, const void *bytes, size_t len)
{
    char next[PATH_MAX];

    if (snprintf(next, sizeof next, "%s.new", path) >= (int)sizeof next) {
        errno = ENAMETOOLONG;
        return -1;
    }
    if (disk_prepare(AT_FDCWD, next, bytes, len) != 0) {
        return -1;
    }
    return disk_switch(AT_FDCWD, next, path);
}

int disk_prepare(int dir_fd, const char *next, const void *bytes, size_t len)
{
    if (unlinkat(dir_fd, next, 0) != 0 && errno != ENOENT) {
        return -1;
    }
    int fd = openat(dir_fd, next, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0) {
        return -1;
    }
    return disk_write_and_close(fd, bytes, len) == 0 ? 0 : give_up(dir_fd, next);
}

int disk_switch(int dir_fd, const char *next, const char *path)
{
    char copy[PATH_MAX]; /* `path` fits if renameat succeeds. */

    if (renameat(dir_fd, next, dir_fd, path) != 0) {
        return give_up(dir_fd, next);
    }
    (void)snprintf(copy, sizeof copy, "%s", path);
    return sync_at(dir_fd, dirname(copy));
}

int disk_sync(const char *path)
{
    return sync_at(AT_FDCWD, path);
}

int disk_sync_parent(const char *dir)
{
    int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        return -1;
    }
    int parent = openat(fd, "..", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (parent < 0) {
        return disk_close(fd, syncfs(fd));
    }
    (void)close(fd);
    return disk_close(parent, fsync(parent));
}

int disk_for_each(const char *dir, int (*each)(void *arg, int dir_fd, const char *name), void *arg)
{
    DIR *handle = opendir(dir);
    int result = 0;

    if (handle == NULL) {
        return -1;
    }
    while (result == 0) {
        errno = 0;
        const struct dirent *entry = readdir(handle);
        if (entry == NULL) {
            result = errno == 0 ? 0 : -1;
            break;
        }
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0) {
            result = each(arg, dirfd(handle), entry->d_name);
        }
    }
    int error = errno;
    (void)closedir(handle);
    errno = error;
    return result;
}

static int remove_file(void *arg, int dir_fd, const char *name)
{
    (void)arg;
    return unlinkat(dir_fd, name, 0) == 0 || errno == ENOENT ? 0 : -1;
}

int disk_remove_dir(const char *dir)
{
    bool is_removed = disk_for_each(dir, remove_file, NULL) == 0 && rmdir(dir) == 0;

    return is_removed || errno == ENOENT ? 0 : -1;
}

int disk_flow(int fd)
{
    if (sync_file_range(fd, 0, 0 /* to the end */,
                        SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE) == 0) {
        return 0;
    }
    return errno == ESPIPE || errno == EINVAL || errno == ENOSYS ? 0 : -1;
}
