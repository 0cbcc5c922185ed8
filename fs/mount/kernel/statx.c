/* SPDX-License-Identifier: Apache-2.0
 *
 * Converts the reply to a GETATTR into one to a STATX.
 */
#include "fs/mount/kernel/statx.h"

#include <linux/fuse.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include "fs/mount/base/timer.h"
#include "fs/mount/kernel/intercept.h"

/* The reply. The kernel's struct fuse_statx has the layout of struct statx. */
struct statx_out {
    uint64_t valid;
    uint32_t valid_nsec;
    uint32_t flags;
    uint64_t spare[2];
    struct statx stat;
};

static struct statx_timestamp time_of(uint64_t seconds, uint32_t ns)
{
    return (struct statx_timestamp){.tv_sec = (int64_t)seconds, .tv_nsec = ns};
}

static struct statx_out convert(const struct fuse_attr_out *known, int64_t birth_ns)
{
    const struct fuse_attr *attr = &known->attr;
    const struct timespec birth = timespec_of(birth_ns);
    return (struct statx_out){
        .valid = known->attr_valid,
        .valid_nsec = known->attr_valid_nsec,
        .stat = {.stx_mask = STATX_BASIC_STATS | (birth_ns != 0 ? STATX_BTIME : 0),
                 .stx_blksize = attr->blksize,
                 .stx_nlink = attr->nlink,
                 .stx_uid = attr->uid,
                 .stx_gid = attr->gid,
                 .stx_mode = (uint16_t)attr->mode,
                 .stx_ino = attr->ino,
                 .stx_size = attr->size,
                 .stx_blocks = attr->blocks,
                 .stx_atime = time_of(attr->atime, attr->atimensec),
                 .stx_btime = time_of((uint64_t)birth.tv_sec, (uint32_t)birth.tv_nsec),
                 .stx_ctime = time_of(attr->ctime, attr->ctimensec),
                 .stx_mtime = time_of(attr->mtime, attr->mtimensec),
                 .stx_rdev_major = major(attr->rdev),
                 .stx_rdev_minor = minor(attr->rdev)},
    };
}

ssize_t statx_write(int fd, uint64_t unique, const struct fuse_attr_out *known, int64_t birth_ns)
{
    struct statx_out out = convert(known, birth_ns);
    struct fuse_out_header header = {.len = sizeof header + sizeof out, .unique = unique};
    const struct iovec parts[] = {{.iov_base = &header, .iov_len = sizeof header},
                                  {.iov_base = &out, .iov_len = sizeof out}};
    return intercept_bypass(fd, parts, 2);
}
