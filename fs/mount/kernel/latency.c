/* SPDX-License-Identifier: Apache-2.0
 *
 * Measures the latency of FUSE requests. Most requests are answered before their handler returns. Only the remaining
 * requests are tracked in a table.
 */
#include "fs/mount/kernel/latency.h"

#include "fs/mount/kernel/statx.h"
#include <linux/fuse.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <uv.h>

static const char *const names[LATENCY_KINDS] = {
    [FUSE_LOOKUP] = "lookup",
    [FUSE_GETATTR] = "getattr",
    [FUSE_SETATTR] = "setattr",
    [FUSE_READLINK] = "readlink",
    [FUSE_SYMLINK] = "symlink",
    [FUSE_MKNOD] = "mknod",
    [FUSE_MKDIR] = "mkdir",
    [FUSE_UNLINK] = "unlink",
    [FUSE_RMDIR] = "rmdir",
    [FUSE_RENAME] = "rename",
    [FUSE_LINK] = "link",
    [FUSE_OPEN] = "open",
    [FUSE_READ] = "read",
    [FUSE_WRITE] = "write",
    [FUSE_STATFS] = "statfs",
    [FUSE_RELEASE] = "release",
    [FUSE_FSYNC] = "fsync",
    [FUSE_SETXATTR] = "setxattr",
    [FUSE_GETXATTR] = "getxattr",
    [FUSE_LISTXATTR] = "listxattr",
    [FUSE_REMOVEXATTR] = "removexattr",
    [FUSE_FLUSH] = "flush",
    [FUSE_OPENDIR] = "opendir",
    [FUSE_READDIR] = "readdir",
    [FUSE_RELEASEDIR] = "releasedir",
    [FUSE_FSYNCDIR] = "fsyncdir",
    [FUSE_GETLK] = "getlk",
    [FUSE_SETLK] = "setlk",
    [FUSE_SETLKW] = "setlkw",
    [FUSE_ACCESS] = "access",
    [FUSE_CREATE] = "create",
    [FUSE_POLL] = "poll",
    [FUSE_FALLOCATE] = "fallocate",
    [FUSE_READDIRPLUS] = "readdirplus",
    [FUSE_LSEEK] = "lseek",
    [FUSE_COPY_FILE_RANGE] = "copy_file_range",
};

static void waiting_free(struct latency *latency, struct latency_request *waiting)
{
    HASH_DEL(latency->waiting, waiting);
    free(waiting);
}

void latency_done(struct latency *latency)
{
    while (latency->waiting != NULL) {
        waiting_free(latency, latency->waiting);
    }
}

void latency_begin(struct latency *latency, uint32_t opcode, uint64_t unique)
{
    uint32_t kind = opcode == FUSE_RENAME2   ? FUSE_RENAME
                    : opcode == OPCODE_STATX ? FUSE_GETATTR
                                             : opcode;
    bool is_known = latency_name(kind) != NULL;

    latency->current = (struct latency_request){.unique = is_known ? unique : 0,
                                                .opcode = opcode,
                                                .kind = kind,
                                                .since_ns = is_known ? uv_hrtime() : 0};
}

/* Returns the offset of the first name in the body of a request, or SIZE_MAX if it has none. */
static size_t name_offset(uint32_t opcode)
{
    switch (opcode) {
    case FUSE_LOOKUP:
    case FUSE_UNLINK:
    case FUSE_RMDIR:
    case FUSE_SYMLINK:
        return 0;
    case FUSE_MKNOD:
    case FUSE_CREATE:
    case FUSE_RENAME2:
        return sizeof(struct fuse_create_in); /* All three have this size. */
    case FUSE_MKDIR:
    case FUSE_RENAME:
    case FUSE_LINK:
        return sizeof(struct fuse_mkdir_in); /* likewise */
    default:
        return SIZE_MAX;
    }
}

void latency_describe(struct latency *latency, const struct fuse_in_header *header, size_t body_len)
{
    const char *body = (const char *)(header + 1);
    size_t offset = name_offset(header->opcode);
    bool has_name = offset < body_len && memchr(body + offset, '\0', body_len - offset) != NULL;

    latency->current.tid = (pid_t)header->pid;
    latency->current.uid = header->uid;
    latency->current.nodeid = header->nodeid;
    latency->current.name = has_name ? body + offset : NULL;
}

void latency_end(struct latency *latency)
{
    if (latency->current.unique == 0) {
        return;
    }
    const char *name = latency->current.name;
    size_t name_bytes = name != NULL ? strlen(name) + 1 : 0;
    struct latency_request *waiting = xmalloc(sizeof *waiting + name_bytes);
    *waiting = latency->current;
    if (name != NULL) {
        waiting->name = memcpy(waiting + 1, name, name_bytes);
    }
    HASH_ADD(hh, latency->waiting, unique, sizeof waiting->unique, waiting);
    latency->current.unique = 0;
}

static void count_answered(struct latency *latency, const struct latency_request *request)
{
    histogram_add(&latency->kinds[request->kind].time, (uv_hrtime() - request->since_ns) / 1000);
}

uint32_t latency_answered(struct latency *latency, uint64_t unique)
{
    struct latency_request *waiting = NULL;

    if (unique == latency->current.unique) {
        count_answered(latency, &latency->current);
        latency->kinds[latency->current.kind].from_memory++;
        latency->current.unique = 0;
        return latency->current.opcode;
    }
    HASH_FIND(hh, latency->waiting, &unique, sizeof unique, waiting);
    uint32_t opcode = waiting != NULL ? waiting->opcode : 0;
    if (waiting != NULL) {
        count_answered(latency, waiting);
        waiting_free(latency, waiting);
    }
    return opcode;
}

const struct latency_kind *latency_of(const struct latency *latency, uint32_t kind)
{
    return kind < LATENCY_KINDS && histogram_count(&latency->kinds[kind].time) != 0
               ? &latency->kinds[kind]
               : NULL;
}

const char *latency_name(uint32_t kind)
{
    return kind < LATENCY_KINDS ? names[kind] : NULL;
}

size_t latency_waiting(const struct latency *latency)
{
    return HASH_COUNT(latency->waiting);
}
