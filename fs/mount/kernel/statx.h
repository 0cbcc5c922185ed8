/* SPDX-License-Identifier: Apache-2.0
 *
 * FUSE_STATX, with which Linux 6.6 and later ask for the birth time. libfuse 3.14 does not know it, so the request is
 * passed on as a GETATTR, which has the same first fields. The reply is converted to a STATX reply.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/uio.h>

struct fuse_in_header;
struct statx_asked;

#define OPCODE_STATX 52u /* newer than the header of Debian 12 */

/* Turns the request into a GETATTR. The reply will carry `birth_ns`, which is 0 if the birth time is unknown. If memory
 * runs out, the request stays a STATX and libfuse refuses it. The kernel then never asks for a birth time again. */
void statx_ask(struct statx_asked **asked, struct fuse_in_header *header, int64_t birth_ns);

/* Call for each reply, with the arguments of writev(2). Returns true if the reply answers a STATX. In that case this
 * function has written the reply, and *out_written holds the result of writev(2). */
bool statx_answer(struct statx_asked **asked, int fd, const struct iovec *iov, int count,
                  ssize_t *out_written);

/* Frees the requests that will never be answered. */
void statx_done(struct statx_asked **asked);
