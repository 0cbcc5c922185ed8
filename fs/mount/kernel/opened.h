/* SPDX-License-Identifier: Apache-2.0
 *
 * Translates the file handles (fh) in the messages between the kernel and libfuse. The operations identify an open file
 * by an address. The kernel gets a number instead, which stays valid for the next process (handover.h).
 *
 * Loop thread only.
 */
#pragma once

#include <sys/uio.h>

#include "common/err.h"
#include "fs/mount/base/handover.h"

struct opened;

/* ERR_MEMORY. `handover` must outlive *out. */
enum err opened_new(struct handover *handover, struct opened **out);
void opened_free(struct opened *opened);

#define OPENED_PASS 1

/* Replaces the file number in a request with the address. Returns OPENED_PASS if libfuse is to handle the request.
 * Otherwise returns the reply, 0 or -errno. -ENOSYS: the request is newer than this program; -EIO: the file was lost
 * with a previous process; -ENFILE; -ETIMEDOUT: the previous process may have executed a request that must not run
 * twice. */
int opened_request(struct opened *opened, void *message, size_t len);

/* Call these before and after writing a reply; iov[0] is its header. A newly opened file gets its number. If a resent
 * request changes names or attributes, its EEXIST, ENOENT or ENODATA becomes ETIMEDOUT, because the previous process
 * may already have made the change. */
void opened_answer(struct opened *opened, const struct iovec *iov, int count);
void opened_answered(struct opened *opened, uint64_t unique, bool is_delivered);

/* True if no open, close, or creation or removal of a name or attribute is in flight. The next process could not tell
 * whether such a request was executed. */
bool opened_is_idle(const struct opened *opened);
