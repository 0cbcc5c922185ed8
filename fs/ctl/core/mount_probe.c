/* SPDX-License-Identifier: Apache-2.0
 *
 * A thread makes the calls, and is left behind if they hang.
 */
#include "fs/ctl/core/mount_probe.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/disk.h"
#include "common/host/thread.h"
#include "fs/client/relay_socket.h"

/* The thread owns it. */
struct reader {
    int socket;
    int flags; /* only a file with O_RDONLY is read */
    char path[PATH_MAX];
};

struct result {
    int error;
    struct mount_probe probe;
};

static void *run_reader(void *arg)
{
    struct reader *reader = arg;
    struct result result = {.error = 0};
    int fd = open(reader->path, reader->flags | O_CLOEXEC);

    if (fd < 0 || (reader->flags == O_RDONLY &&
                   read(fd, result.probe.text, sizeof result.probe.text - 1) < 0)) {
        result.error = errno;
    }
    (void)disk_close(fd, 0);
    (void)send(reader->socket, &result, sizeof result, MSG_NOSIGNAL);
    (void)close(reader->socket);
    free(reader);
    return NULL;
}

static struct result try_file(const char *mountpoint, const char *name, int flags,
                              uint32_t timeout_ms)
{
    struct result result = {.error = ETIMEDOUT};
    int ends[2];
    pthread_t thread;

    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0) {
        return (struct result){.error = errno};
    }
    AUTO_CLOSE int answers = ends[0];
    struct reader *reader = xmalloc(sizeof *reader);
    *reader = (struct reader){.socket = ends[1], .flags = flags};
    (void)snprintf(reader->path, sizeof reader->path, "%s/%s", mountpoint, name);
    if (thread_start(run_reader, reader, &thread) != 0) {
        (void)close(ends[1]);
        free(reader);
        return (struct result){.error = EAGAIN};
    }
    if (poll(&(struct pollfd){.fd = answers, .events = POLLIN}, 1, (int)timeout_ms) == 1) {
        (void)recv(answers, &result, sizeof result, 0);
        (void)pthread_join(thread, NULL);
    } else {
        (void)pthread_detach(thread);
    }
    return result;
}

/* Returns the start of the line's value, or NULL. */
static const char *find_value(const struct mount_probe *probe, const char *name)
{
    size_t len = strlen(name);

    for (const char *line = probe->text; *line != '\0'; line += strspn(line, "\n")) {
        if (strncmp(line, name, len) == 0 && line[len] == ' ') {
            return line + len + 1;
        }
        line += strcspn(line, "\n");
    }
    return NULL;
}

int mount_probe_status(const char *mountpoint, uint32_t timeout_ms, struct mount_probe *out)
{
    const struct result result = try_file(mountpoint, ".quorumfs/status", O_RDONLY, timeout_ms);

    *out = result.probe;
    return result.error;
}

bool mount_probe_get(const struct mount_probe *probe, const char *name, struct buffer *out)
{
    const char *found = find_value(probe, name);

    if (found != NULL) {
        buffer_printf(out, "%.*s", (int)strcspn(found, "\n"), found);
    }
    return found != NULL;
}

bool mount_probe_has(const struct mount_probe *probe, const char *name, const char *value)
{
    const char *found = find_value(probe, name);

    if (found == NULL || value == NULL) {
        return found != NULL;
    }
    return strcspn(found, "\n") == strlen(value) && strncmp(found, value, strlen(value)) == 0;
}

int mount_probe_relay(const char *mountpoint, uint32_t timeout_ms)
{
    return try_file(mountpoint, RELAY_NAME, O_RDWR, timeout_ms).error;
}
