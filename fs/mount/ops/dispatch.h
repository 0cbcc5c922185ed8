/* SPDX-License-Identifier: Apache-2.0
 *
 * Routes kernel requests to their handlers.
 */
#pragma once

#define FUSE_USE_VERSION 314
#include <fuse_lowlevel.h>
#include <stdint.h>

struct mount;

/* The operations for libfuse. userdata is the struct mount. */
extern const struct fuse_lowlevel_ops dispatch_table;

/* Returns the birth time of the node with this nodeid, or 0 if it is unknown. This is not in the table, because libfuse
 * has no operation that reports a birth time. */
int64_t dispatch_birth_ns(struct mount *mount, uint64_t nodeid);
