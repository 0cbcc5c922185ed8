/* SPDX-License-Identifier: Apache-2.0
 *
 * The file calls of the log. They turn names into paths, continue short and interrupted calls, and record the file,
 * offset and errno of a failure for the error message.
 *
 * An interrupted call is retried. Interruptions occur even without a signal handler, through SIGSTOP and debuggers. No
 * call is retried after any other error, because a second fdatasync would report success for pages that the first one
 * lost (Rebello et al., ATC'20).
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/check.h"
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
    (void)snprintf(disk->failure.name.text, sizeof(disk->failure.name.text), "%s", name);
    if (errno_value == ENOSPC || errno_value == EDQUOT) {
        return ERR_NO_SPACE;
    }
    return errno_value == ENOMEM ? ERR_MEMORY : ERR_IO;
}

/* Records a failed sync. Always returns ERR_IO, so that the caller does not retry the sync. The kernel reports lost
 * data only once, so a retry could falsely succeed. */
static enum err sync_failed(struct log_disk *disk, const char *call, const char *name)
{
    (void)failed(disk, call, name, 0, errno);
    return ERR_IO;
}

static bool make_path(const struct log_disk *disk, const char *name, char path[static PATH_MAX])
{
    int len = snprintf(path, PATH_MAX, "%s/%s", disk->dir, name);

    return len > 0 && len < PATH_MAX;
}

enum err log_file_open(struct log_disk *disk, const char *name, int flags, struct log_file *out)
{
    char path[PATH_MAX];

    CHECK(out->disk == NULL);
    if (!make_path(disk, name, path)) {
        return failed(disk, "open", name, 0, ENAMETOOLONG);
    }
    long fd = TEMP_FAILURE_RETRY(disk->io->open(disk->io->context, path, flags, S_IRUSR | S_IWUSR));
    if (fd < 0) {
        return failed(disk, "open", name, 0, errno);
    }
    *out = (struct log_file){.disk = disk, .fd = (int)fd};
    (void)snprintf(out->name.text, sizeof(out->name.text), "%s", name);
    return ERR_OK;
}

void log_file_close(struct log_file *file)
{
    if (file->disk != NULL) {
        /* Ignore errors: all acknowledged data was synced before. */
        (void)file->disk->io->close(file->disk->io->context, file->fd);
        file->disk = NULL;
    }
}

enum err log_file_size(struct log_file *file, uint64_t *out_size)
{
    const struct log_io *io = file->disk->io;
    off_t size = TEMP_FAILURE_RETRY(io->size(io->context, file->fd));

    if (size < 0) {
        return failed(file->disk, "fstat", file->name.text, 0, errno);
    }
    *out_size = (uint64_t)size;
    return ERR_OK;
}

enum err log_file_read(struct log_file *file, void *to, size_t len, uint64_t offset)
{
    const struct log_io *io = file->disk->io;
    int interrupts = 0;

    for (size_t done = 0; done < len;) {
        uint64_t at = offset + done;
        ssize_t got = io->pread(io->context, file->fd, (uint8_t *)to + done, len - done, (off_t)at);
        if (got > 0) {
            done += (size_t)got;
        } else if (got == 0 || !is_interrupted(&interrupts)) {
            return failed(file->disk, "pread", file->name.text, at, got == 0 ? 0 : errno);
        }
    }
    return ERR_OK;
}

enum err log_file_write(struct log_file *file, const void *from, size_t len, uint64_t offset)
{
    const struct log_io *io = file->disk->io;
    const uint8_t *bytes = from;
    int interrupts = 0;

    for (size_t done = 0; done < len;) {
        uint64_t at = offset + done;
        ssize_t put = io->pwrite(io->context, file->fd, bytes + done, len - done, (off_t)at);
        if (put > 0) {
            done += (size_t)put;
        } else if (put == 0 || !is_interrupted(&interrupts)) {
            return failed(file->disk, "pwrite", file->name.text, at, put == 0 ? ENOSPC : errno);
        }
    }
    return ERR_OK;
}

enum err log_file_sync(struct log_file *file)
{
    const struct log_io *io = file->disk->io;
    long result = TEMP_FAILURE_RETRY(io->fdatasync(io->context, file->fd));

    return result == 0 ? ERR_OK : sync_failed(file->disk, "fdatasync", file->name.text);
}

enum err log_file_truncate(struct log_file *file, uint64_t len)
{
    const struct log_io *io = file->disk->io;
    long result = TEMP_FAILURE_RETRY(io->ftruncate(io->context, file->fd, (off_t)len));

    return result == 0 ? ERR_OK : failed(file->disk, "ftruncate", file->name.text, len, errno);
}

enum err log_file_reserve(struct log_file *file, uint64_t len)
{
    const struct log_io *io = file->disk->io;
    enum err err = ERR_UNSUPPORTED;
    int interrupts = 0;

    do {
        if (io->fallocate(io->context, file->fd, 0, (off_t)len) == 0) {
            return ERR_OK;
        }
    } while (is_interrupted(&interrupts));
    /* If the call is still interrupted after all retries, do without preallocation, as for EOPNOTSUPP. Some file
     * systems start fallocate anew after each signal, so with frequent signals it might never finish. */
    if (errno != EOPNOTSUPP && errno != EINTR) {
        err = failed(file->disk, "fallocate", file->name.text, 0, errno);
    }
    /* A failed fallocate might have allocated part of the space. Release that space, so that it stays available for
     * small groups. */
    if ((err == ERR_NO_SPACE || err == ERR_UNSUPPORTED) && log_file_truncate(file, 0) != ERR_OK) {
        return ERR_IO;
    }
    return err;
}

static enum err sync_dir(struct log_disk *disk)
{
    long result = TEMP_FAILURE_RETRY(disk->io->sync_dir(disk->io->context, disk->dir));

    return result == 0 ? ERR_OK : sync_failed(disk, "fsync", ".");
}

enum err log_file_publish(struct log_file *file, const char *name)
{
    struct log_disk *disk = file->disk;
    char from[PATH_MAX];
    char to[PATH_MAX];
    enum err err = log_file_sync(file);

    if (err != ERR_OK) {
        return err;
    }
    if (!make_path(disk, file->name.text, from) || !make_path(disk, name, to)) {
        return failed(disk, "rename", name, 0, ENAMETOOLONG);
    }
    if (TEMP_FAILURE_RETRY(disk->io->rename(disk->io->context, from, to)) != 0) {
        return failed(disk, "rename", name, 0, errno);
    }
    (void)snprintf(file->name.text, sizeof(file->name.text), "%s", name);
    return sync_dir(disk);
}

enum err log_disk_unlink(struct log_disk *disk, const char *name)
{
    char path[PATH_MAX];

    if (!make_path(disk, name, path)) {
        return failed(disk, "unlink", name, 0, ENAMETOOLONG);
    }
    if (TEMP_FAILURE_RETRY(disk->io->unlink(disk->io->context, path)) != 0 && errno != ENOENT) {
        return failed(disk, "unlink", name, 0, errno);
    }
    return sync_dir(disk);
}

enum err log_disk_list(struct log_disk *disk, void (*each)(void *arg, const char *name), void *arg)
{
    /* Retrying after EINTR is safe. Only the opening of the directory can be interrupted, so no name is listed twice. */
    long result = TEMP_FAILURE_RETRY(disk->io->list(disk->io->context, disk->dir, each, arg));

    return result == 0 ? ERR_OK : failed(disk, "readdir", ".", 0, errno);
}

enum err log_disk_space(struct log_disk *disk, uint64_t *out_total, uint64_t *out_free)
{
    long result =
        TEMP_FAILURE_RETRY(disk->io->space(disk->io->context, disk->dir, out_total, out_free));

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
                   failure->name.text, failure->offset, reason);
}

bool log_disk_has_lost_data(const struct log_disk *disk)
{
    int code = disk->failure.errno_value;

    return code == EIO || code == ENOENT || code == 0;
}
