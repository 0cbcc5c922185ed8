/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads those parts of a kernel request that libfuse drops or does not expect. The body follows the header in memory.
 */
#pragma once

#include <linux/fuse.h>
#include <stdbool.h>
#include <stddef.h>

/* Reads the flags for clearing suid and sgid, which libfuse does not pass on. Before Linux 5.13, SETXATTR has no such
 * flag, and before 5.11 OPEN has none. Only root then keeps these bits. `len` is that of the body, and `init_flags` are
 * the kernel's. */
bool raw_request_kills_privilege(const struct fuse_in_header *header, size_t len,
                                 uint32_t init_flags);

/* True for a LOOKUP whose name does not have the stated length. The kernel has renamed the dentry while its request was
 * queued (docs/internals/mount.md, "Renamed lookups"). After an error it looks up the name that the program has asked for. */
bool raw_request_is_renamed_lookup(const struct fuse_in_header *header, size_t len);

/* Converts SETXATTR to the older, shorter header that libfuse expects. Returns the new length. */
size_t raw_request_shorten_setxattr(struct fuse_in_header *header, size_t body_len);
