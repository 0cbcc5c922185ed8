/* SPDX-License-Identifier: Apache-2.0
 *
 * Translates the file handles (fh) in the messages between the kernel and libfuse. The request handlers identify an
 * open file by a memory address. The kernel gets a number instead, which stays valid if a new mount process takes over
 * (handover.h).
 *
 * Loop thread only.
 */
#pragma once

#include <sys/uio.h>

#include "fs/mount/base/handover.h"

/* Starts zeroed, except for `handover`. */
struct opened {
    struct handover *handover;
    struct request *requests;
};

void opened_done(struct opened *opened);

#define UNIQUE_RESENT (1ull << 63) /* marks the number of a request that the kernel sends again */

#define OPENED_PASS 1

/* Replaces the file number in a request with the address of the handle. Returns OPENED_PASS if libfuse is to handle the
 * request. Otherwise returns the reply to send, which is 0 or -errno:
 * -ENOSYS if the request is newer than this program,
 * -EIO if the file was lost with a previous process,
 * -ENFILE if the file cannot be recorded,
 * -ETIMEDOUT if the previous process may have executed a request that must not run twice: an append, a change of a name, a
 * create with O_EXCL, or the creation or removal of an attribute. */
int opened_request(struct opened *opened, void *message, size_t len);

/* Call opened_answer before writing a reply, and opened_answered afterwards. iov[0] is the header of the reply. If the
 * reply opens a file, the file gets its number. */
void opened_answer(struct opened *opened, const struct iovec *iov, int count);
void opened_answered(struct opened *opened, uint64_t unique, bool is_delivered);

/* True if no request in flight opens, closes or appends to a file, and none creates or removes a name or an attribute.
 * A restart must wait for such requests. The new mount process could not determine whether they were executed. */
bool opened_is_idle(const struct opened *opened);
