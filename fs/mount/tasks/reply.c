/* SPDX-License-Identifier: Apache-2.0
 *
 * Packs listings and the targets of symlinks for the kernel.
 */
#include "fs/mount/tasks/reply.h"

#include <errno.h>
#include <poll.h>
#include <sys/param.h>

#include "fs/mount/kernel/device.h"

static char bytes[128u * KIB];

struct dirents dirents_begin(fuse_req_t req, size_t size, off_t offset)
{
    bool plus = device_lists_attrs(task_mount(req)->device);
    return (struct dirents){.req = req, .offset = (uint64_t)offset, .size = size, .plus = plus};
}

/* Returns the size of the entry, and writes it only if `entry` is not NULL. */
static size_t pack(const struct dirents *dirents, const char *name,
                   const struct fuse_entry_param *entry, uint64_t cookie)
{
    char *end = entry != NULL ? bytes + dirents->len : NULL;
    size_t room = sizeof bytes - dirents->len;
    return dirents->plus
               ? fuse_add_direntry_plus(dirents->req, end, room, name, entry, (off_t)cookie)
               : fuse_add_direntry(dirents->req, end, room, name,
                                   entry != NULL ? &entry->attr : NULL, (off_t)cookie);
}

bool dirents_has_room(struct dirents *dirents, const char *name)
{
    dirents->is_full = dirents->is_full || dirents->len + pack(dirents, name, NULL, 0) >
                                               MIN(dirents->size, sizeof bytes);
    return !dirents->is_full;
}

void dirents_add(struct dirents *dirents, const char *name, const struct fuse_entry_param *entry,
                 uint64_t cookie)
{
    if (dirents_has_room(dirents, name)) {
        dirents->len += pack(dirents, name, entry, cookie);
    }
}

void dirents_add_name(struct dirents *dirents, const char *name, uint64_t st_ino, mode_t type,
                      uint64_t cookie)
{
    const struct fuse_entry_param entry = {.attr = {.st_ino = st_ino, .st_mode = type}};
    if (cookie > dirents->offset) {
        dirents_add(dirents, name, &entry, cookie);
    }
}

void dirents_add_dots(struct dirents *dirents, uint64_t st_ino, uint64_t parent_st_ino)
{
    dirents_add_name(dirents, ".", st_ino, S_IFDIR, COOKIE_SELF);
    dirents_add_name(dirents, "..", parent_st_ino, S_IFDIR, COOKIE_PARENT);
}

bool dirents_reply(const struct dirents *dirents)
{
    /* An empty reply would mean the end of the directory. */
    return (dirents->len == 0 && dirents->is_full
                ? fuse_reply_err(dirents->req, EINVAL)
                : fuse_reply_buf(dirents->req, bytes, dirents->len)) == 0;
}

void reply_target(struct task *task, const void *target, size_t len)
{
    if (len == 0 || len >= SHORT_PATH_BYTES_MAX) {
        task_fail(task, ERR_MALFORMED);
    } else {
        (void)fuse_reply_buf(task->req, target, len);
        task_end(task);
    }
}

void reply_flush(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi)
{
    (void)nodeid, (void)fi;
    (void)fuse_reply_err(req, 0);
}

void reply_fsync(fuse_req_t req, fuse_ino_t nodeid, int datasync, struct fuse_file_info *fi)
{
    (void)nodeid, (void)datasync, (void)fi;
    (void)fuse_reply_err(req, 0);
}

void reply_poll(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi,
                struct fuse_pollhandle *handle)
{
    (void)nodeid, (void)fi;
    if (handle != NULL) {
        fuse_pollhandle_destroy(handle);
    }
    (void)fuse_reply_poll(req, POLLIN | POLLRDNORM);
}
