/* SPDX-License-Identifier: Apache-2.0
 *
 * Listening sockets.
 *
 * This module calls accept itself instead of using libuv for it. libuv permanently stops accepting if the application
 * leaves one connection unaccepted, and it spins when no descriptor is available.
 */
#include "server/net/listener.h"

#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "common/base/disk.h"
#include "common/base/logging.h"

/* When a replica dies, all its mounts connect to the surviving replicas at once. So the queue must be long. Linux cuts
 * it to net.core.somaxconn, by default 4,096. */
#define BACKLOG                   32768
#define WHAT_BYTES                300u /* buffer size for an address in an error message */
#define PAUSE_MS                  100u
#define ACCEPTS_PER_ITERATION_MAX 64u /* after this many accepts, the loop does other work */

struct listener {
    int fd;
    uv_poll_t poll;
    uv_timer_t pause;  /* delays the next accept after descriptors or memory ran out */
    bool is_failing;   /* suppresses further warnings until an accept succeeds */
    size_t open_count; /* handles that are not closed yet */
    void (*ready)(void *arg, int fd);
    void *arg;
    char path[sizeof(((struct sockaddr_un *)0)->sun_path)]; /* "": TCP */
};

static void on_closed(uv_handle_t *handle)
{
    struct listener *listener = handle->data;

    if (--listener->open_count == 0) {
        free(listener);
    }
}

void listener_close(struct listener *listener)
{
    if (listener == NULL) {
        return;
    }
    if (listener->path[0] != '\0') {
        (void)unlink(listener->path);
    }
    (void)uv_poll_stop(&listener->poll); /* before closing its descriptor */
    (void)close(listener->fd);
    uv_close((uv_handle_t *)&listener->poll, on_closed);
    uv_close((uv_handle_t *)&listener->pause, on_closed);
}

/* ---- accepting ---- */

static void on_ready(uv_poll_t *poll, int status, int events);

static void on_pause_over(uv_timer_t *timer)
{
    struct listener *listener = timer->data;

    (void)uv_poll_start(&listener->poll, UV_READABLE, on_ready);
}

/* Stops polling for a while; otherwise the pending connections would make the loop spin. */
static void pause_accepting(struct listener *listener, int errno_value)
{
    if (!listener->is_failing) {
        log_warn("net", "accept_failed", "error=\"%s\" action=retry retry_ms=%u",
                 strerror(errno_value), PAUSE_MS);
    }
    listener->is_failing = true;
    (void)uv_poll_stop(&listener->poll);
    (void)uv_timer_start(&listener->pause, on_pause_over, PAUSE_MS, 0);
}

/* True if the error concerns only one connection, not the listener (accept(2)). */
static bool is_of_connection(int errno_value)
{
    static const int errors[] = {ECONNABORTED, EINTR,  EPROTO,       ENETDOWN,   ENOPROTOOPT,
                                 EHOSTDOWN,    ENONET, EHOSTUNREACH, EOPNOTSUPP, ENETUNREACH};

    for (size_t i = 0; i < sizeof(errors) / sizeof(errors[0]); i++) {
        if (errors[i] == errno_value) {
            return true;
        }
    }
    return false;
}

static void on_ready(uv_poll_t *poll, int status, int events)
{
    struct listener *listener = poll->data;

    (void)status; /* accept4 gives a more precise error */
    (void)events;
    for (unsigned i = 0; i < ACCEPTS_PER_ITERATION_MAX; i++) {
        int fd = accept4(listener->fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
        if (fd >= 0) {
            listener->is_failing = false;
            listener->ready(listener->arg, fd);
        } else if (errno == EAGAIN) {
            return;
        } else if (!is_of_connection(errno)) {
            pause_accepting(listener, errno);
            return;
        }
    }
}

enum err listener_start(struct listener *listener, void (*ready)(void *arg, int fd), void *arg)
{
    listener->ready = ready;
    listener->arg = arg;
    int status = uv_poll_start(&listener->poll, UV_READABLE, on_ready);
    return status == 0 ? ERR_OK : err_from_errno(-status);
}

/* ---- opening ---- */

/* Takes ownership of a listening descriptor; `path` is "" for TCP. Returns 0 or an errno value. */
static int listener_new(uv_loop_t *loop, int fd, const char *path, struct listener **out)
{
    struct listener *listener = xcalloc(1, sizeof(*listener));
    int status = uv_poll_init(loop, &listener->poll, fd);

    if (status != 0) {
        free(listener);
        (void)close(fd);
        return -status;
    }
    (void)uv_timer_init(loop, &listener->pause); /* cannot fail */
    listener->fd = fd;
    listener->open_count = 2;
    listener->poll.data = listener;
    listener->pause.data = listener;
    (void)snprintf(listener->path, sizeof(listener->path), "%s", path);
    *out = listener;
    return 0;
}

static enum err failed(struct buffer *error, const char *what, int errno_value)
{
    buffer_printf(error, "cannot listen on %s: %s", what, strerror(errno_value));
    return errno_value == EADDRINUSE ? ERR_BUSY : err_from_errno(errno_value);
}

/* ---- TCP ---- */

static int bind_tcp(const struct addrinfo *address, bool takes_both_families)
{
    const int on = 1;
    const int off = 0;
    int fd = socket(address->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

    if (fd < 0) {
        return -1;
    }
    if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) != 0 ||
        (takes_both_families &&
         setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &off, sizeof(off)) != 0) ||
        bind(fd, address->ai_addr, address->ai_addrlen) != 0 || listen(fd, BACKLOG) != 0) {
        return disk_close(fd, -1);
    }
    return fd;
}

static bool has_ipv6(void)
{
    int fd = socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0);

    return disk_close(fd, fd) >= 0 || errno != EAFNOSUPPORT;
}

/* A replica that listens on all addresses must still start after a boot with ipv6.disable=1. */
static const char *host_to_bind(const char *host)
{
    if (strcmp(host, "*") != 0 && strcmp(host, "::") != 0) {
        return host;
    }
    return has_ipv6() ? "::" : "0.0.0.0";
}

/* Creates a bound and listening descriptor. Writes the address to what[], for messages. */
static enum err open_tcp(const char *host, uint16_t port, char what[WHAT_BYTES], int *out_fd,
                         struct buffer *error)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM,
                                   .ai_flags = AI_NUMERICSERV | AI_PASSIVE};
    struct addrinfo *list = NULL;
    char port_text[8];

    (void)snprintf(port_text, sizeof(port_text), "%u", (unsigned)port);
    (void)snprintf(what, WHAT_BYTES, "%s:%u", host, (unsigned)port);
    int status = getaddrinfo(host_to_bind(host), port_text, &hints, &list);
    if (status != 0) {
        buffer_printf(error, "cannot listen on %s: %s", what, gai_strerror(status));
        return ERR_IO;
    }
    *out_fd = bind_tcp(list, strcmp(host, "*") == 0 && list->ai_family == AF_INET6);
    freeaddrinfo(list);
    return *out_fd >= 0 ? ERR_OK : failed(error, what, errno);
}

enum err listener_try_tcp(const char *host, uint16_t port, struct buffer *error)
{
    char what[WHAT_BYTES];
    int fd = -1;
    enum err err = open_tcp(host, port, what, &fd, error);

    if (err == ERR_OK) {
        (void)close(fd);
    }
    return err;
}

enum err listener_open_tcp(uv_loop_t *loop, const char *host, uint16_t port, struct listener **out,
                           struct buffer *error)
{
    char what[WHAT_BYTES];
    int fd = -1;
    TRY(open_tcp(host, port, what, &fd, error));
    int code = listener_new(loop, fd, /* path */ "", out);
    return code == 0 ? ERR_OK : failed(error, what, code);
}

/* ---- unix ---- */

/* Probes an existing socket file. Returns 0 if no process listens on the socket, so the file can be replaced. Otherwise
 * returns an errno value. */
static int is_taken(const struct sockaddr_un *address, long *out_pid)
{
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    struct ucred owner = {.pid = 0};
    socklen_t len = sizeof(owner);
    int result = 0;

    if (fd < 0) {
        return errno;
    }
    if (connect(fd, (const struct sockaddr *)address, sizeof(*address)) == 0) {
        result = EADDRINUSE;
        (void)getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &owner, &len);
        *out_pid = owner.pid;
    } else if (errno != ECONNREFUSED && errno != ENOENT) {
        result = errno;
    }
    return disk_close(fd, result);
}

/* Returns 0 if the path is available for a new socket, or else an errno value. */
static int check_path(const struct sockaddr_un *address, long *out_pid)
{
    struct stat attr = {0};

    if (lstat(address->sun_path, &attr) != 0) {
        return errno == ENOENT ? 0 : errno;
    }
    return S_ISSOCK(attr.st_mode) ? is_taken(address, out_pid) : EEXIST;
}

/* Truncates a path to its directory. Returns false if that directory is the working directory or the root. */
static bool to_dir(char *path)
{
    char *slash = strrchr(path, '/');

    if (slash == NULL || slash == path) {
        return false;
    }
    *slash = '\0';
    return true;
}

/* Returns a bound and listening descriptor, or -1 with errno set. */
static int bind_unix(const struct sockaddr_un *address)
{
    long pid = 0;
    struct sockaddr_un dir = *address;

    if (to_dir(dir.sun_path)) {
        (void)mkdir(dir.sun_path, 0755); /* bind reports any problem */
    }
    errno = check_path(address, &pid);
    if (errno != 0) {
        return -1;
    }
    (void)unlink(address->sun_path);
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return -1;
    }
    if (bind(fd, (const struct sockaddr *)address, sizeof(*address)) != 0 ||
        chmod(address->sun_path, 0666) != 0 || listen(fd, BACKLOG) != 0) {
        return disk_close(fd, -1);
    }
    return fd;
}

/* Returns 0 if a file could be created in the directory of `path`, or else an errno value. If that directory is missing, its
 * parent is checked instead. */
static int try_dir_of(const char *path)
{
    char dir[sizeof(((struct sockaddr_un *)0)->sun_path)];
    const char *top = path[0] == '/' ? "/" : ".";

    (void)snprintf(dir, sizeof(dir), "%s", path);
    bool has_dir = to_dir(dir);
    if (faccessat(AT_FDCWD, has_dir ? dir : top, W_OK | X_OK, AT_EACCESS) == 0) {
        return 0;
    }
    if (errno != ENOENT || !has_dir) {
        return errno;
    }
    if (lstat(dir, &(struct stat){0}) == 0) {
        return ENOENT; /* a link to nothing, which mkdir does not replace */
    }
    return faccessat(AT_FDCWD, to_dir(dir) ? dir : top, W_OK | X_OK, AT_EACCESS) == 0 ? 0 : errno;
}

enum err listener_try_unix(const char *path, long *out_pid, struct buffer *error)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};

    *out_pid = 0;
    (void)snprintf(address.sun_path, sizeof(address.sun_path), "%s", path);
    int code = check_path(&address, out_pid);
    code = code == 0 ? try_dir_of(path) : code;
    return code == 0 ? ERR_OK : failed(error, path, code);
}

enum err listener_open_unix(uv_loop_t *loop, const char *path, struct listener **out,
                            struct buffer *error)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};

    if (strlen(path) >= sizeof(address.sun_path)) {
        buffer_printf(error, "cannot listen on %s: longer than %zu bytes", path,
                      sizeof(address.sun_path) - 1);
        return ERR_CONFIG;
    }
    (void)snprintf(address.sun_path, sizeof(address.sun_path), "%s", path);
    int fd = bind_unix(&address);
    if (fd < 0) {
        return failed(error, path, errno);
    }
    int code = listener_new(loop, fd, path, out);
    return code == 0 ? ERR_OK : failed(error, path, code);
}
