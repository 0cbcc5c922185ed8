/* SPDX-License-Identifier: Apache-2.0
 *
 * Durable writes of files and folders.
 */
#include "common/disk.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <string.h>
#include <unistd.h>

/* Closes `fd` and returns `result` with its errno. */
static int close_with(int fd, int result)
{
    int error = errno;

    (void)close(fd);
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
        return close_with(fd, -1);
    }
    return close(fd);
}

int disk_sync(const char *path)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);

    return fd < 0 ? -1 : close_with(fd, fsync(fd));
}

int disk_sync_parent(const char *folder)
{
    int fd = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        return -1;
    }
    int parent = openat(fd, "..", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (parent < 0) {
        return close_with(fd, syncfs(fd));
    }
    (void)close(fd);
    return close_with(parent, fsync(parent));
}

int disk_remove_folder(const char *folder)
{
    DIR *handle = opendir(folder);
    const struct dirent *entry = NULL;
    int error = 0;

    if (handle == NULL) {
        return errno == ENOENT ? 0 : -1;
    }
    while (error == 0 && (entry = readdir(handle)) != NULL) {
        const char *name = entry->d_name;
        if (strcmp(name, ".") != 0 && strcmp(name, "..") != 0 &&
            unlinkat(dirfd(handle), name, 0) != 0 && errno != ENOENT) {
            error = errno;
        }
    }
    (void)closedir(handle);
    if (error != 0) {
        errno = error;
        return -1;
    }
    return rmdir(folder) == 0 || errno == ENOENT ? 0 : -1;
}

int disk_flow(int fd)
{
    if (sync_file_range(fd, 0, 0 /* to the end */,
                        SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE) == 0) {
        return 0;
    }
    return errno == ESPIPE || errno == EINVAL || errno == ENOSYS ? 0 : -1;
}
