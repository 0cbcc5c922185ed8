/* SPDX-License-Identifier: Apache-2.0
 *
 * Opens the log of a replica as a start would recover it, without changing its files.
 */
#include "server/host/log_inspect.h"

#include <fcntl.h>
#include <stdio.h>

#define PATH_BYTES (CONFIG_PATH_BYTES + 8u)

/* Recovery rewrites the end of the log. Here new files are /dev/null, and the others are
 * read-only. */
static int look_open(void *context, const char *path, int flags, mode_t mode)
{
    bool is_written = (flags & (O_CREAT | O_TRUNC)) != 0;

    return log_io_system.open(context, is_written ? "/dev/null" : path,
                              is_written ? O_RDWR : O_RDONLY, mode);
}

static ssize_t look_write(void *context, int fd, const void *from, size_t len, off_t offset)
{
    (void)context;
    (void)fd;
    (void)from;
    (void)offset;
    return (ssize_t)len;
}

static int look_sync(void *context, int fd)
{
    (void)context;
    (void)fd;
    return 0;
}

static int look_truncate(void *context, int fd, off_t len)
{
    (void)len;
    return look_sync(context, fd);
}

static int look_allocate(void *context, int fd, off_t offset, off_t len)
{
    (void)offset;
    (void)len;
    return look_sync(context, fd);
}

static int look_rename(void *context, const char *from, const char *to)
{
    (void)context;
    (void)from;
    (void)to;
    return 0;
}

static int look_unlink(void *context, const char *path)
{
    (void)context;
    (void)path;
    return 0;
}

enum err log_inspect_open(const struct config *config, bool give_up_damaged, struct log **out,
                          struct log_state *state, struct buffer *error)
{
    static struct log_io io; /* outlives the log */
    char folder[PATH_BYTES];
    struct log_options options = {.folder = folder,
                                  .io = &io,
                                  .segment_bytes = config_segment_bytes(config),
                                  .give_up_damaged = give_up_damaged};

    io = log_io_system;
    io.open = look_open;
    io.pwrite = look_write;
    io.fdatasync = look_sync;
    io.ftruncate = look_truncate;
    io.fallocate = look_allocate;
    io.rename = look_rename;
    io.unlink = look_unlink;
    io.sync_folder = look_unlink;
    (void)snprintf(folder, sizeof(folder), "%s/log", config->data);
    return log_open(&options, out, state, error);
}
