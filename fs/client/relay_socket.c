/* SPDX-License-Identifier: Apache-2.0
 *
 * The thread that copies bytes between a socket and a relay file. It ends when either of them ends.
 */
#include "fs/client/relay_socket.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/memory.h"
#include "common/host/thread.h"

#define COPY_BYTES 16384u
/* The client keeps connecting to a frozen mount, and each attempt leaves a waiting thread behind. */
#define THREADS_MAX 8

struct copier {
    int socket;
    char path[];
};

static atomic_int thread_count;

/* Copies the bytes that are available. Returns false at the end of the stream and after an error. */
static bool copy(int from, int to)
{
    char bytes[COPY_BYTES];
    ssize_t len = read(from, bytes, sizeof bytes);

    return len > 0 ? write(to, bytes, (size_t)len) == len : len < 0 && errno == EAGAIN;
}

static void *run(void *arg)
{
    struct copier *copier = arg;
    int file = open(copier->path, O_RDWR | O_CLOEXEC);
    struct pollfd ends[] = {{.fd = copier->socket, .events = POLLIN},
                            {.fd = file, .events = POLLIN}};
    bool is_open = file >= 0;

    while (is_open && TEMP_FAILURE_RETRY(poll(ends, 2, /* timeout */ -1)) > 0) {
        is_open = (ends[0].revents == 0 || copy(copier->socket, file)) &&
                  (ends[1].revents == 0 || copy(file, copier->socket));
    }
    (void)close(copier->socket);
    if (file >= 0) {
        (void)close(file);
    }
    free(copier);
    thread_count--;
    return NULL;
}

/* Starts the thread. Returns false on failure; the caller then still owns `copier`. */
static bool start(struct copier *copier)
{
    if (thread_start(run, copier, /* out_thread */ NULL) != 0) {
        return false;
    }
    thread_count++;
    return true;
}

int relay_socket_open(const char *path)
{
    int ends[2];

    if (thread_count >= THREADS_MAX ||
        socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0) {
        return -1;
    }
    struct copier *copier = xmalloc(sizeof *copier + strlen(path) + 1);
    copier->socket = ends[1];
    memcpy(copier->path, path, strlen(path) + 1);
    if (start(copier)) {
        return ends[0];
    }
    free(copier);
    (void)close(ends[0]);
    (void)close(ends[1]);
    return -1;
}
