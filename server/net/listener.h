/* SPDX-License-Identifier: Apache-2.0
 *
 * A listening socket, TCP or unix. Event loop thread only.
 */
#pragma once

#include <stdint.h>
#include <uv.h>

#include "common/base/buffer.h"
#include "common/base/err.h"

struct listener;

/* Binds and listens. Connections are not reported until listener_start is called. `host` is an address or a name. Fails
 * with ERR_BUSY if the port is in use, and with ERR_IO if the name cannot be resolved. If a system call fails, returns
 * its error. On failure, `error` gets one sentence. */
enum err listener_open_tcp(uv_loop_t *loop, const char *host, uint16_t port, struct listener **out,
                           struct buffer *error);

/* Like listener_open_tcp, but for a unix socket. The socket is open to all local users (mode 0666). A stale socket file
 * is replaced. A missing directory for the socket is created if its parent exists. Fails with ERR_BUSY if the socket is in
 * use, and with ERR_CONFIG if the path is too long. */
enum err listener_open_unix(uv_loop_t *loop, const char *path, struct listener **out,
                            struct buffer *error);

/* These functions check whether the socket could be opened. They change nothing. They fail with ERR_BUSY if a process
 * is listening on the address. For a unix socket, *out_pid is then the pid of that process. */
enum err listener_try_tcp(const char *host, uint16_t port, struct buffer *error);
enum err listener_try_unix(const char *path, long *out_pid, struct buffer *error);

/* Starts to accept connections. The callback `ready` takes ownership of each new descriptor. If descriptors or memory
 * run out, the connections wait and the accept is retried. */
enum err listener_start(struct listener *listener, void (*ready)(void *arg, int fd), void *arg);

/* Stops listening, removes the socket file, and frees the listener in a later iteration. Accepts NULL. */
void listener_close(struct listener *listener);
