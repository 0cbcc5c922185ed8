/* SPDX-License-Identifier: Apache-2.0
 *
 * The file calls of the log, checked: names become paths, short and interrupted calls are
 * continued, and a failure is kept with file, offset and errno for the line that reports it.
 *
 * An interrupted call is made again: SIGSTOP and debuggers interrupt without any handler. No call is
 * repeated after another error: a second fdatasync would report success for pages that the first one
 * lost (Rebello et al., ATC'20).
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/check.h"
#include "server/log/log_internal.h"

/* A call fails after this many interruptions. */
#define INTERRUPTS_MAX 1000

/* True if the failed call was only interrupted and should be retried. */
static bool is_interrupted(int *interrupts)
{
    return errno == EINTR && ++*interrupts <= INTERRUPTS_MAX;
}

static enum err failed(struct log_disk *disk, const char *call, const char *name, uint64_t offset,
                       int errno_value)
{
    disk->failure =
        (struct log_failure){.call = call, .errno_value = errno_value, .offset = offset};
    (void)snprintf(disk->failure.name, sizeof(disk->failure.name), "%s", name);
    if (errno_value == ENOSPC || errno_value == EDQUOT) {
        return ERR_NO_SPACE;
    }
    return errno_value == ENOMEM ? ERR_MEMORY : ERR_IO;
}

/* The kernel reports lost data only once, so a failed sync must not be retried. */
static enum err sync_failed(struct log_disk *disk, const char *call, const char *name)
{
    (void)failed(disk, call, name, 0, errno);
    return ERR_IO;
}

static bool make_path(const struct log_disk *disk, const char *name, char path[static PATH_MAX])
{
    int len = snprintf(path, PATH_MAX, "%s/%s", disk->folder, name);

    return len > 0 && len < PATH_MAX;
}

enum err log_disk_open(struct log_disk *disk, const char *name, int flags, int *out_fd)
{
    char path[PATH_MAX];
    int fd = -1;

    CHECK(*out_fd == -1);
    if (!make_path(disk, name, path)) {
        return failed(disk, "open", name, 0, ENAMETOOLONG);
    }
    fd = (int)TEMP_FAILURE_RETRY(disk->io->open(disk->io->context, path, flags, S_IRUSR | S_IWUSR));
    if (fd < 0) {
        return failed(disk, "open", name, 0, errno);
    }
    *out_fd = fd;
    return ERR_OK;
}

void log_disk_close(struct log_disk *disk, int *fd)
{
    if (*fd >= 0) {
        /* Ignore errors: all acknowledged data was synced before. */
        (void)disk->io->close(disk->io->context, *fd);
        *fd = -1;
    }
}

enum err log_disk_size(struct log_disk *disk, int fd, const char *name, uint64_t *out_size)
{
    off_t size = TEMP_FAILURE_RETRY(disk->io->size(disk->io->context, fd));

    if (size < 0) {
        return failed(disk, "fstat", name, 0, errno);
    }
    *out_size = (uint64_t)size;
    return ERR_OK;
}

enum err log_disk_read(struct log_disk *disk, int fd, const char *name, void *to, size_t len,
                       uint64_t offset)
{
    uint8_t *bytes = to;
    size_t done = 0;
    int interrupts = 0;

    while (done < len) {
        ssize_t got = disk->io->pread(disk->io->context, fd, bytes + done, len - done,
                                      (off_t)(offset + done));
        if (got > 0) {
            done += (size_t)got;
        } else if (got == 0) {
            return failed(disk, "pread", name, offset + done, 0);
        } else if (!is_interrupted(&interrupts)) {
            return failed(disk, "pread", name, offset + done, errno);
        }
    }
    return ERR_OK;
}

enum err log_disk_write(struct log_disk *disk, int fd, const char *name, const void *from,
                        size_t len, uint64_t offset)
{
    const uint8_t *bytes = from;
    size_t done = 0;
    int interrupts = 0;

    while (done < len) {
        ssize_t put = disk->io->pwrite(disk->io->context, fd, bytes + done, len - done,
                                       (off_t)(offset + done));
        if (put > 0) {
            done += (size_t)put;
        } else if (put == 0) {
            return failed(disk, "pwrite", name, offset + done, ENOSPC);
        } else if (!is_interrupted(&interrupts)) {
            return failed(disk, "pwrite", name, offset + done, errno);
        }
    }
    return ERR_OK;
}

enum err log_disk_sync(struct log_disk *disk, int fd, const char *name)
{
    long result = TEMP_FAILURE_RETRY(disk->io->fdatasync(disk->io->context, fd));

    return result == 0 ? ERR_OK : sync_failed(disk, "fdatasync", name);
}

enum err log_disk_cut(struct log_disk *disk, int fd, const char *name, uint64_t len)
{
    long result = TEMP_FAILURE_RETRY(disk->io->ftruncate(disk->io->context, fd, (off_t)len));

    return result == 0 ? ERR_OK : failed(disk, "ftruncate", name, len, errno);
}

enum err log_disk_reserve(struct log_disk *disk, int fd, const char *name, uint64_t len)
{
    const struct log_io *io = disk->io;
    enum err err = ERR_UNSUPPORTED;
    int interrupts = 0;
    int result = 0;

    do {
        result = io->fallocate(io->context, fd, 0, (off_t)len);
    } while (result != 0 && is_interrupted(&interrupts));
    if (result == 0) {
        return ERR_OK;
    }
    /* Some file systems restart fallocate after each signal. If frequent signals keep it from finishing, the file
     * grows as it is written. */
    if (errno != EOPNOTSUPP && errno != EINTR) {
        err = failed(disk, "fallocate", name, 0, errno);
    }
    /* Release a partial reservation: small groups may still fit. */
    if ((err == ERR_NO_SPACE || err == ERR_UNSUPPORTED) &&
        log_disk_cut(disk, fd, name, 0) != ERR_OK) {
        err = ERR_IO;
    }
    return err;
}

static enum err sync_folder(struct log_disk *disk)
{
    long result = TEMP_FAILURE_RETRY(disk->io->sync_folder(disk->io->context, disk->folder));

    return result == 0 ? ERR_OK : sync_failed(disk, "fsync", ".");
}

enum err log_disk_rename(struct log_disk *disk, const char *from, const char *to)
{
    char from_path[PATH_MAX];
    char to_path[PATH_MAX];

    if (!make_path(disk, from, from_path) || !make_path(disk, to, to_path)) {
        return failed(disk, "rename", to, 0, ENAMETOOLONG);
    }
    if (TEMP_FAILURE_RETRY(disk->io->rename(disk->io->context, from_path, to_path)) != 0) {
        return failed(disk, "rename", to, 0, errno);
    }
    return sync_folder(disk);
}

enum err log_disk_unlink(struct log_disk *disk, const char *name)
{
    char path[PATH_MAX];

    if (!make_path(disk, name, path)) {
        return failed(disk, "unlink", name, 0, ENAMETOOLONG);
    }
    if (TEMP_FAILURE_RETRY(disk->io->unlink(disk->io->context, path)) != 0) {
        return failed(disk, "unlink", name, 0, errno);
    }
    return sync_folder(disk);
}

enum err log_disk_list(struct log_disk *disk, void (*each)(void *arg, const char *name), void *arg)
{
    /* Only opening the folder can be interrupted, so a retry lists no name twice. */
    long result = TEMP_FAILURE_RETRY(disk->io->list(disk->io->context, disk->folder, each, arg));

    return result == 0 ? ERR_OK : failed(disk, "readdir", ".", 0, errno);
}

enum err log_disk_space(struct log_disk *disk, uint64_t *out_total, uint64_t *out_free)
{
    long result =
        TEMP_FAILURE_RETRY(disk->io->space(disk->io->context, disk->folder, out_total, out_free));

    return result == 0 ? ERR_OK : failed(disk, "statvfs", ".", 0, errno);
}

void log_failure_text(const struct log_failure *failure, char text[static LOG_TEXT_BYTES])
{
    char buffer[64];
    const char *reason = "the file is too short";

    if (failure->call == NULL) {
        (void)snprintf(text, LOG_TEXT_BYTES, "no file call failed");
        return;
    }
    if (failure->errno_value != 0) {
        reason = strerror_r(failure->errno_value, buffer, sizeof(buffer));
    }
    (void)snprintf(text, LOG_TEXT_BYTES, "%s of %s at %" PRIu64 ": %s", failure->call,
                   failure->name, failure->offset, reason);
}
