/* SPDX-License-Identifier: Apache-2.0
 *
 * The HTTP port of a replica: metrics, health checks and a status page. It is read-only, and all requests are
 * anonymous. Event loop thread only.
 */
#pragma once

#include <stdbool.h>
#include <uv.h>

#include "common/base/err.h"

struct http;
struct replica;

#define HTTP_NAMES_MAX 4u

struct http_names {
    const char *name[HTTP_NAMES_MAX]; /* host names accepted in the Host header; NULL: unused */
};

/* The names are copied. Returns NULL if libmicrohttpd cannot start. */
struct http *http_new(uv_loop_t *loop, struct replica *replica, const struct http_names *names);
/* Callback for ports_start, with the struct http as `arg`. Serves a new connection and takes ownership of `fd`. */
void http_accept(void *arg, int fd);
/* Closes all handles, so that the loop can end; accepts NULL. Call http_free after the loop has ended. */
void http_close(struct http *http);
void http_free(struct http *http);

/* True if a Host header names an IP address, localhost, or one of `names`. This check prevents DNS rebinding. That
 * attack would let a foreign web page read our pages. */
bool http_host_is_known(const struct http_names *names, const char *host);
