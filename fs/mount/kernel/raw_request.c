/* SPDX-License-Identifier: Apache-2.0
 *
 * See raw_request.h.
 */
#include "fs/mount/kernel/raw_request.h"

#include <fcntl.h>
#include <string.h>

#define SETATTR_KILL_SUIDGID \
    (1u << 11) /* FATTR_KILL_SUIDGID, which <linux/fuse.h> of Debian 12 lacks */

bool raw_request_kills_privilege(const struct fuse_in_header *header, size_t len,
                                 uint32_t init_flags)
{
    const uint32_t opcode = header->opcode;
    const void *body = header + 1;
    const bool is_root = header->uid == 0;
    if (opcode == FUSE_SETXATTR && (init_flags & FUSE_SETXATTR_EXT) == 0) {
        return !is_root;
    }
    if (opcode == FUSE_WRITE && len >= sizeof(struct fuse_write_in)) {
        const struct fuse_write_in *in = body;
        return (in->write_flags & FUSE_WRITE_KILL_SUIDGID) != 0;
    }
    if (opcode == FUSE_SETATTR && len >= sizeof(struct fuse_setattr_in)) {
        const struct fuse_setattr_in *in = body;
        return (in->valid & SETATTR_KILL_SUIDGID) != 0;
    }
    if (opcode == FUSE_SETXATTR && len >= sizeof(struct fuse_setxattr_in)) {
        const struct fuse_setxattr_in *in = body;
        return (in->setxattr_flags & FUSE_SETXATTR_ACL_KILL_SGID) != 0;
    }
    if (opcode == FUSE_OPEN && len >= sizeof(struct fuse_open_in)) {
        const struct fuse_open_in *in = body;
        if ((init_flags & FUSE_HANDLE_KILLPRIV_V2) == 0) {
            return (in->flags & O_TRUNC) != 0 && !is_root;
        }
        return (in->open_flags & FUSE_OPEN_KILL_SUIDGID) != 0;
    }
    return false;
}

bool raw_request_is_renamed_lookup(const struct fuse_in_header *header, size_t len)
{
    size_t body_len = len - sizeof *header;
    return header->opcode == FUSE_LOOKUP &&
           strnlen((const char *)(header + 1), body_len) + 1 != body_len;
}

size_t raw_request_shorten_setxattr(struct fuse_in_header *header, size_t body_len)
{
    const size_t more = sizeof(struct fuse_setxattr_in) - FUSE_COMPAT_SETXATTR_IN_SIZE;
    char *body = (char *)(header + 1);
    memmove(body + FUSE_COMPAT_SETXATTR_IN_SIZE, body + sizeof(struct fuse_setxattr_in),
            body_len - sizeof(struct fuse_setxattr_in));
    header->len -= (uint32_t)more;
    return header->len;
}
