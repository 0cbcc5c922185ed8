/* SPDX-License-Identifier: Apache-2.0
 *
 * The numbers of open files. The operations know an open file by an address (fh); the kernel gets a number instead,
 * which the next program understands, too (handover.h). Looks into each message between the kernel and libfuse.
 *
 * Thread of the loop.
 */
#ifndef QUORUMFS_OPENED_H
#define QUORUMFS_OPENED_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

#include "common/err.h"
#include "fs/mount/base/handover.h"

struct opened;

/* ERR_MEMORY. `handover` must outlive it. */
enum err opened_new(struct handover *handover, struct opened **out);
void opened_free(struct opened *opened);

/* A request of the kernel: puts the address in the place of the number. 1: it goes to libfuse; else it is to be
 * answered with this: 0, or -errno (-ENOSYS: it is newer than this program; -EIO: the file was lost with an earlier program; -ENFILE; -ETIMEDOUT: that one
 * may have done it, and it must not be done twice). */
int opened_request(struct opened *opened, void *message, size_t len);

/* Before and behind an answer to the kernel, iov[0] being its header. A file that was opened gets its number. A change
 * of names or attributes that an earlier program may have made already gets ETIMEDOUT, not EEXIST, ENOENT or ENODATA. */
void opened_answer(struct opened *opened, const struct iovec *iov, int count);
void opened_answered(struct opened *opened, uint64_t unique, bool taken);

/* No file is being opened or closed, no name or attribute being made or removed: the next program would not know whether it was done. */
bool opened_is_idle(const struct opened *opened);

#endif
