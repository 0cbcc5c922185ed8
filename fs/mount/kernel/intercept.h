/* SPDX-License-Identifier: Apache-2.0
 *
 * Shows the mount the messages that libfuse writes to the FUSE device (docs/internals/mount.md, "Own FUSE transport"). The
 * program defines writev(2), so the dynamic linker binds the calls of libfuse to this module. Calls for any other
 * descriptor go on to the C library. A process can intercept one descriptor.
 */
#pragma once

#include <sys/uio.h>

/* Makes every writev(2) to `fd` call `writer` instead, in the thread of the caller. `writer` returns the result. */
void intercept_begin(int fd, ssize_t (*writer)(void *arg, const struct iovec *iov, int count),
                     void *arg);

/* Must be called before the descriptor is closed, because its number may then be reused. */
void intercept_end(void);

/* The writev(2) of the C library. Any thread. */
ssize_t intercept_bypass(int fd, const struct iovec *iov, int count);
