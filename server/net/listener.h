/* SPDX-License-Identifier: Apache-2.0
 *
 * A listening socket, TCP or unix. Event loop thread only.
 */
#pragma once

#include <stdint.h>
#include <uv.h>

#include "common/buffer.h"
#include "common/err.h"

struct listener;

/* Binds and listens, but reports no connection before listener_start. `host` is an address or a name. Fails with
 * ERR_BUSY if the port is in use, with ERR_IO if the name cannot be resolved, or with the error of the failed system
 * call. On failure, `error` gets one sentence. */
enum err listener_open_tcp(uv_loop_t *loop, const char *host, uint16_t port, struct listener **out,
                           struct buffer *error);

/* Like listener_open_tcp, but for a unix socket that all local users may use (mode 0666). Replaces a stale socket file,
 * and fails with ERR_BUSY if the socket is in use or with ERR_CONFIG if the path is too long. Creates the socket's
 * folder if the parent of that folder exists. */
enum err listener_open_unix(uv_loop_t *loop, const char *path, struct listener **out,
                            struct buffer *error);

/* These check whether opening the socket would fail, without changing anything. They fail with ERR_BUSY if a process is
 * listening on the address. For a unix socket, *out_pid is then the pid of that process. */
enum err listener_try_tcp(const char *host, uint16_t port, struct buffer *error);
enum err listener_try_unix(const char *path, long *out_pid, struct buffer *error);

/* `ready` takes ownership of the descriptor of each new connection. When descriptors or memory run out, connections
 * wait and the accept is retried. */
enum err listener_start(struct listener *listener, void (*ready)(void *arg, int fd), void *arg);

/* Stops listening, removes the socket file, and frees the listener in a later turn. Accepts NULL. */
void listener_close(struct listener *listener);
