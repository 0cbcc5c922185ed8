/* SPDX-License-Identifier: Apache-2.0
 *
 * FUSE_STATX, with which Linux 6.6 and later ask for the birth time. libfuse 3.14 does not know it, so the request is
 * passed on as a GETATTR, which has the same first fields. The reply is converted to a STATX reply.
 */
#pragma once

#include <stdint.h>
#include <sys/types.h>

struct fuse_attr_out;

#define OPCODE_STATX 52u /* newer than the header of Debian 12 */

/* Writes the reply to a STATX from the reply to its GETATTR. `birth_ns` is 0 if the birth time is unknown. Returns the
 * result of writev(2). */
ssize_t statx_write(int fd, uint64_t unique, const struct fuse_attr_out *known, int64_t birth_ns);
