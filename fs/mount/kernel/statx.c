/* SPDX-License-Identifier: Apache-2.0
 *
 * Converts STATX requests to GETATTR, and their replies back.
 */
#include "fs/mount/kernel/statx.h"

#include <linux/fuse.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include "common/table.h"
#include "fs/mount/kernel/intercept.h"

#define NS_PER_S 1000000000

/* The reply. The kernel's struct fuse_statx has the layout of struct statx. */
struct statx_out {
    uint64_t valid;
    uint32_t valid_nsec;
    uint32_t flags;
    uint64_t spare[2];
    struct statx stat;
};

/* A request that has not been answered. */
struct statx_asked {
    UT_hash_handle hh;
    uint64_t unique;
    int64_t birth_ns;
};

void statx_ask(struct statx_asked **asked, struct fuse_in_header *header, int64_t birth_ns)
{
    struct statx_asked *request = calloc(1, sizeof *request);
    if (request == NULL) {
        return;
    }
    request->unique = header->unique;
    request->birth_ns = birth_ns;
    HASH_ADD(hh, *asked, unique, sizeof request->unique, request);
    if (request->hh.tbl == NULL) {
        free(request);
        return;
    }
    header->opcode = FUSE_GETATTR;
}

static struct statx_timestamp time_of(uint64_t seconds, uint32_t ns)
{
    return (struct statx_timestamp){.tv_sec = (int64_t)seconds, .tv_nsec = ns};
}

static struct statx_timestamp birth_of(int64_t ns)
{
    int64_t rest = ns % NS_PER_S;
    rest = rest < 0 ? rest + NS_PER_S : rest;
    return time_of((uint64_t)((ns - rest) / NS_PER_S), (uint32_t)rest);
}

static struct statx_out convert(const struct fuse_attr_out *known, int64_t birth_ns)
{
    const struct fuse_attr *attr = &known->attr;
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
                 .stx_btime = birth_of(birth_ns),
                 .stx_ctime = time_of(attr->ctime, attr->ctimensec),
                 .stx_mtime = time_of(attr->mtime, attr->mtimensec),
                 .stx_rdev_major = major(attr->rdev),
                 .stx_rdev_minor = minor(attr->rdev)},
    };
}

bool statx_answer(struct statx_asked **asked, int fd, const struct iovec *iov, int count,
                  ssize_t *out_written)
{
    const struct fuse_out_header *header = iov[0].iov_base;
    struct statx_asked *request = NULL;
    HASH_FIND(hh, *asked, &header->unique, sizeof header->unique, request);
    if (request == NULL) {
        return false;
    }
    int64_t birth_ns = request->birth_ns;
    HASH_DEL(*asked, request);
    free(request);
    if (count != 2 || iov[1].iov_len != sizeof(struct fuse_attr_out)) {
        return false; /* an error */
    }
    struct statx_out out = convert(iov[1].iov_base, birth_ns);
    struct fuse_out_header longer = *header;
    longer.len = (uint32_t)(sizeof longer + sizeof out);
    const struct iovec parts[] = {{.iov_base = &longer, .iov_len = sizeof longer},
                                  {.iov_base = &out, .iov_len = sizeof out}};
    *out_written = intercept_bypass(fd, parts, 2);
    return true;
}

void statx_done(struct statx_asked **asked)
{
    struct statx_asked *request = NULL;
    struct statx_asked *next = NULL;
    HASH_ITER(hh, *asked, request, next)
    {
        HASH_DEL(*asked, request);
        free(request);
    }
}
