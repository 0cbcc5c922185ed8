/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads and writes the file of a mirror.
 *
 * Invariant: bytes are erased only after the appended ones are durable, and the file is replaced only by a synced file.
 * So a crash can damage only the last change.
 */
#include "fs/mount/mirror_copy/mirror_dir.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/disk.h"
#include "common/host/thread.h"
#include "common/node/path.h"

#define FILE_NAME "tree"
#define NEW_NAME  "tree.new"
/* A mount that has just been unmounted might still be saving. The next mount waits this long for the lock. */
#define LOCK_WAIT_MS 3000u
#define LOCK_STEP_MS 10u

struct mirror_dir {
    const char *path;
    const char *mountpoint;
    bool is_writing;
    bool has_thread;
    pthread_t thread;
    /* The thread owns these fields while it runs. */
    int fd; /* -1 while the directory cannot be used */
    struct mirror_dir_change change;
    int write_errno;
    struct stat file; /* as it was last read or written; st_nlink is 0 if there is none */
};

/* ---- opening ---- */

static bool is_below(const char *path, const char *mountpoint)
{
    char real[PATH_MAX];
    return realpath(path, real) != NULL &&
           path_is_within(real, strlen(real), mountpoint, strlen(mountpoint));
}

static bool wait_for_lock(int fd)
{
    for (unsigned waited_ms = 0; flock(fd, LOCK_EX | LOCK_NB) != 0; waited_ms += LOCK_STEP_MS) {
        if (waited_ms >= LOCK_WAIT_MS) {
            return false;
        }
        (void)nanosleep(&(struct timespec){.tv_nsec = LOCK_STEP_MS * 1000000L}, NULL);
    }
    return true;
}

/* Returns NULL, or the reason why the open directory cannot be used; errno is then set too. */
static const char *check_dir(const struct mirror_dir *dir, int fd)
{
    struct stat status;
    if (is_below(dir->path, dir->mountpoint)) {
        errno = EDEADLK;
        return "it lies below the mount point; name a directory on a local disk";
    }
    if (fstat(fd, &status) != 0) {
        return strerror(errno);
    }
    /* Another user who can write the file could give the host any content with any owner. */
    if (status.st_uid != geteuid() || (status.st_mode & S_ISVTX) != 0) {
        errno = EPERM;
        return "other users own or share it; name a directory that is only for this mirror";
    }
    return (status.st_mode & 077) != 0 && fchmod(fd, 0700) != 0 ? strerror(errno) : NULL;
}

/* Sets directory->fd. Returns NULL, or the reason why the directory cannot be used; errno is then set too. */
static const char *open_path(struct mirror_dir *dir)
{
    const char *path = dir->path;
    bool is_new = mkdir(path, 0700) == 0;
    int fd = is_new || errno == EEXIST ? open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;
    const char *reason = fd < 0 ? strerror(errno) : check_dir(dir, fd);
    if (reason == NULL && is_new && disk_sync_parent(path) != 0) {
        reason = strerror(errno);
    }
    int open_errno = errno;
    if (reason != NULL && is_new) {
        (void)rmdir(path);
    }
    (void)disk_close(dir->fd, 0);
    dir->fd = reason == NULL ? fd : disk_close(fd, -1);
    errno = open_errno;
    return reason;
}

static bool is_fault_of_disk(int number)
{
    return number == ENOSPC || number == EDQUOT || number == EROFS || number == EIO ||
           number == EUCLEAN;
}

enum err mirror_dir_open(const char *path, const char *mountpoint, bool is_required,
                         struct mirror_dir **out, struct buffer *error)
{
    struct mirror_dir *dir = xmalloc(sizeof *dir);
    *dir = (struct mirror_dir){.path = path, .mountpoint = mountpoint, .fd = -1};
    const char *reason = open_path(dir);
    is_required = is_required && (reason == NULL || !is_fault_of_disk(errno));
    if (is_required && reason == NULL && !wait_for_lock(dir->fd)) {
        reason = "another mount is using it; give each mount its own directory";
    }
    if (is_required && reason != NULL) {
        buffer_printf(error, "cannot keep the mirror in '%s': %s", path, reason);
        mirror_dir_close(dir);
        return ERR_CONFIG;
    }
    *out = dir;
    return ERR_OK;
}

void mirror_dir_close(struct mirror_dir *dir)
{
    int write_errno = 0;
    if (dir != NULL) {
        (void)mirror_dir_write_ended(dir, true /* waits */, &write_errno);
        (void)disk_close(dir->fd, 0);
        free(dir);
    }
}

/* ---- reading ---- */

int mirror_dir_load(struct mirror_dir *dir, struct buffer *out)
{
    struct stat status;
    if (dir->fd < 0) {
        return ENOENT;
    }
    int fd = openat(dir->fd, FILE_NAME, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0 || fstat(fd, &status) != 0) {
        return disk_close(fd, errno);
    }
    if (!S_ISREG(status.st_mode) || status.st_uid != geteuid()) {
        return disk_close(fd, EPERM);
    }
    dir->file = status;
    size_t end = out->len + (size_t)status.st_size;
    if (!buffer_try_reserve(out, end - out->len)) {
        return disk_close(fd, ENOMEM);
    }
    /* A read error ends the file early. The part before it might still hold a complete state. */
    while (out->len < end) {
        ssize_t got = read(fd, out->data + out->len, end - out->len);
        if (got == 0 || (got < 0 && errno != EINTR)) {
            break;
        }
        out->len += got > 0 ? (size_t)got : 0;
    }
    return disk_close(fd, 0);
}

/* ---- writing ---- */

bool mirror_dir_has_lost_file(struct mirror_dir *dir)
{
    const struct stat *known = &dir->file;
    struct stat now;
    if (known->st_nlink == 0 ||
        (fstatat(dir->fd, FILE_NAME, &now, AT_SYMLINK_NOFOLLOW) == 0 &&
         now.st_ino == known->st_ino && now.st_size == known->st_size &&
         now.st_uid == known->st_uid && now.st_mtim.tv_sec == known->st_mtim.tv_sec &&
         now.st_mtim.tv_nsec == known->st_mtim.tv_nsec)) {
        return false;
    }
    dir->file.st_nlink = 0;
    return true;
}

/* Notes the state of the file after a write. Fails if somebody else has changed its length meanwhile. */
static bool note_written(struct mirror_dir *dir)
{
    off_t length = (dir->change.is_whole ? 0 : dir->file.st_size) + (off_t)dir->change.bytes.len;
    if (fstatat(dir->fd, FILE_NAME, &dir->file, AT_SYMLINK_NOFOLLOW) != 0) {
        return false;
    }
    errno = ESTALE;
    return dir->file.st_size == length;
}

static int erase(int fd, const struct mirror_dir_range *range)
{
    static const uint8_t zeros[4096];
    int result = lseek(fd, (off_t)range->offset, SEEK_SET) < 0 ? -1 : 0;
    for (uint64_t done = 0; done < range->len && result == 0; done += sizeof zeros) {
        result = disk_write_all(fd, zeros, MIN(range->len - done, sizeof zeros));
    }
    return result;
}

static int append(const struct mirror_dir *dir)
{
    const struct mirror_dir_change *change = &dir->change;
    const struct mirror_dir_range *ranges = change->erased.items;
    size_t count = change->erased.count;
    int fd = openat(dir->fd, FILE_NAME, O_WRONLY | O_NOFOLLOW | O_CLOEXEC);
    bool is_good = fd >= 0 && lseek(fd, 0, SEEK_END) >= 0 &&
                   disk_write_all(fd, change->bytes.data, change->bytes.len) == 0 &&
                   fdatasync(fd) == 0;
    for (size_t i = 0; i < count && is_good; i++) {
        is_good = erase(fd, &ranges[i]) == 0;
    }
    return disk_close(fd, is_good && (count == 0 || fdatasync(fd) == 0) ? 0 : -1);
}

static int keep_former(const struct mirror_dir *dir)
{
    const char *name = dir->change.kept_as;
    return name[0] == '\0' || renameat(dir->fd, FILE_NAME, dir->fd, name) == 0 || errno == ENOENT
               ? 0
               : -1;
}

static int replace(const struct mirror_dir *dir)
{
    if (disk_prepare(dir->fd, NEW_NAME, dir->change.bytes.data, dir->change.bytes.len) != 0) {
        return -1;
    }
    if (keep_former(dir) != 0) {
        int reason = errno;
        (void)unlinkat(dir->fd, NEW_NAME, 0);
        errno = reason;
        return -1;
    }
    return disk_switch(dir->fd, NEW_NAME, FILE_NAME);
}

/* Opens the directory again if it was unusable, or if somebody has removed or moved it. */
static bool keep_open(struct mirror_dir *dir)
{
    struct stat held;
    struct stat named;
    bool is_there = dir->fd >= 0 && fstat(dir->fd, &held) == 0 && stat(dir->path, &named) == 0 &&
                    held.st_ino == named.st_ino && held.st_dev == named.st_dev;
    return is_there || open_path(dir) == NULL;
}

static void *run_write(void *arg)
{
    struct mirror_dir *dir = arg;
    bool is_written = keep_open(dir) && flock(dir->fd, LOCK_EX | LOCK_NB) == 0 &&
                      (dir->change.is_whole ? replace(dir) : append(dir)) == 0 && note_written(dir);
    dir->write_errno = is_written ? 0 : errno;
    if (!is_written) {
        dir->file.st_nlink = 0;
    }
    return NULL;
}

void mirror_dir_write(struct mirror_dir *dir, const struct mirror_dir_change *change)
{
    CHECK(!dir->is_writing);
    dir->change = *change;
    dir->is_writing = true;
    int reason = thread_start(run_write, dir, &dir->thread);
    dir->has_thread = reason == 0;
    if (!dir->has_thread) {
        dir->write_errno = reason;
    }
}

int mirror_dir_remove(struct mirror_dir *dir)
{
    dir->file.st_nlink = 0;
    return flock(dir->fd, LOCK_EX | LOCK_NB) == 0 ? unlinkat(dir->fd, FILE_NAME, 0) : -1;
}

bool mirror_dir_write_ended(struct mirror_dir *dir, bool waits, int *out_errno)
{
    if (!dir->is_writing ||
        (dir->has_thread &&
         (waits ? pthread_join(dir->thread, NULL) : pthread_tryjoin_np(dir->thread, NULL)) != 0)) {
        return false;
    }
    mirror_dir_change_done(&dir->change);
    dir->is_writing = false;
    *out_errno = dir->write_errno;
    return true;
}

bool mirror_dir_is_writing(const struct mirror_dir *dir)
{
    return dir->is_writing;
}
