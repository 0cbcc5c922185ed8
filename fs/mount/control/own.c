/* SPDX-License-Identifier: Apache-2.0
 *
 * The directory of the mount's own files. Routes each request to its file. To add a file, add a row to `files`.
 */
#include "fs/mount/control/own.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/host/parse.h"
#include "fs/mount/kernel/device.h"
#include "fs/mount/tasks/reply.h"

/* One of the mount's own files. Either `text` or `operations` is set. */
struct own_file {
    const char *name;
    mode_t mode;
    void (*text)(struct task *task);            /* called on open; ends with own_reply_text */
    const struct fuse_lowlevel_ops *operations; /* operations on the file once it is open */
    bool is_private;                            /* each lookup returns a new inode */
};

static const struct own_file files[] = {
    {.name = "", .mode = S_IFDIR | 0555}, /* the directory */
    {.name = "status", .mode = S_IFREG | 0444, .text = status_text},
    {.name = "metrics", .mode = S_IFREG | 0444, .text = metrics_text},
    {.name = "members", .mode = S_IFREG | 0444, .text = members_text},
    /* The mode is 0600, because this file also shows changes in directories for which other users lack read
     * permission. */
    {.name = "events", .mode = S_IFREG | 0600, .operations = &stream_operations},
    /* All users are allowed to open this file, because permissions are checked for each line. The kernel locks an inode
     * during a write, and a write to this file lasts until its command is done. So each lookup gets its own inode, and
     * writers do not block each other. */
    {.name = "ctl", .mode = S_IFREG | 0666, .operations = &ctl_operations, .is_private = true},
    /* This file is in every directory instead, because a container may see only a part of the mount. */
    {.name = RELAY_NAME, .mode = S_IFREG | 0666, .operations = &relay_operations},
};

#define FILE_COUNT (sizeof files / sizeof files[0] - 1) /* the rows before the relay */

/* A program can append a zxid to this name. It then gets an `events` stream that starts after that zxid. */
#define SINCE_NAME "events?since="

/* The nodeid of an own file has the bit OWN_NODEID set. Its low bits hold the file's index in `files`, and the bits
 * above them hold a number (own_number). */
#define INDEX_BITS 4
#define INDEX_MASK ((1u << INDEX_BITS) - 1)
#define NUMBER_MAX ((1ull << (62 - INDEX_BITS)) - 1)

static const struct own_file *file_of(fuse_ino_t nodeid)
{
    return &files[nodeid & INDEX_MASK];
}

uint64_t own_number(fuse_ino_t nodeid)
{
    return (nodeid & ~OWN_NODEID) >> INDEX_BITS;
}

static fuse_ino_t nodeid_of(const struct own_file *file, uint64_t number)
{
    return OWN_NODEID | number << INDEX_BITS | (fuse_ino_t)(file - files);
}

fuse_ino_t own_dir(uint64_t number)
{
    return nodeid_of(&files[0], number & NUMBER_MAX);
}

/* Returns the file with this name, or NULL. */
static const struct own_file *find(const char *name)
{
    for (size_t i = 1; i < FILE_COUNT; i++) {
        if (strcmp(files[i].name, name) == 0) {
            return &files[i];
        }
    }
    return NULL;
}

/* ---- names and attributes ---- */

static struct stat stat_of(fuse_ino_t nodeid)
{
    mode_t mode = file_of(nodeid)->mode;
    return (struct stat){
        .st_ino = nodeid, .st_mode = mode, .st_nlink = S_ISDIR(mode) ? 2 : 1, .st_blksize = 4096};
}

static void own_lookup(fuse_req_t req, fuse_ino_t parent, const char *name)
{
    const struct own_file *file = parent == OWN_NODEID ? find(name) : &files[0];
    uint64_t number = 0;
    if (file != NULL && file->is_private) {
        number = task_mount(req)->requests & NUMBER_MAX;
    } else if (file == NULL && strncmp(name, SINCE_NAME, sizeof SINCE_NAME - 1) == 0 &&
               parse_u64(name + sizeof SINCE_NAME - 1, 0, NUMBER_MAX - 1, &number) == ERR_OK) {
        file = find("events");
        number++; /* The number 0 means "none", so store zxid + 1. */
    }
    if (file == NULL) {
        (void)fuse_reply_err(req, ENOENT);
        return;
    }
    struct fuse_entry_param entry = {.ino = nodeid_of(file, number),
                                     .attr_timeout = CACHE_SECONDS,
                                     .entry_timeout = number == 0 ? CACHE_SECONDS : 0.0};
    entry.attr = stat_of(entry.ino);
    (void)fuse_reply_entry(req, &entry);
}

void own_lookup_relay(fuse_req_t req, fuse_ino_t parent)
{
    enum face face = FACE_DIR;
    const struct inode *dir = inode_of_nodeid(task_mount(req), parent, &face);
    if (dir == NULL) {
        (void)fuse_reply_err(req, ESTALE);
        return;
    }
    struct fuse_entry_param entry = {.ino = nodeid_of(&files[FILE_COUNT], dir->ino + 1),
                                     .attr_timeout = CACHE_SECONDS};
    entry.attr = stat_of(entry.ino);
    (void)fuse_reply_entry(req, &entry);
}

static void own_getattr(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi)
{
    const struct stat attr = stat_of(nodeid);
    (void)fi;
    (void)fuse_reply_attr(req, &attr, CACHE_SECONDS);
}

static void own_readdir(fuse_req_t req, fuse_ino_t nodeid, size_t size, off_t offset,
                        struct fuse_file_info *fi)
{
    (void)nodeid, (void)fi;
    struct dirents dirents = dirents_begin(req, size, offset);
    dirents_add_dots(&dirents, OWN_NODEID, OWN_NODEID);
    for (size_t i = 1; i < FILE_COUNT; i++) {
        dirents_add_name(&dirents, files[i].name, nodeid_of(&files[i], 0), files[i].mode,
                         COOKIE_PARENT + i);
    }
    (void)dirents_reply(&dirents);
}

/* ---- text files ---- */

void own_reply_text(struct task *task, struct buffer *text, enum err err)
{
    if (err != ERR_OK) {
        buffer_done(text);
        task_fail(task, err);
        return;
    }
    struct buffer *copy = xmalloc(sizeof *copy);
    *copy = *text;
    task->fi.fh = (uint64_t)(uintptr_t)copy;
    task->fi.direct_io = 1;
    task->fi.noflush = 1;
    if (fuse_reply_open(task->req, &task->fi) != 0) {
        buffer_done(copy);
        free(copy);
    }
    task_end(task);
}

static void text_open(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi)
{
    if ((fi->flags & O_ACCMODE) != O_RDONLY) {
        (void)fuse_reply_err(req, EACCES);
        return;
    }
    struct task *task = task_new(req, NULL, sizeof *task);
    task->fi = *fi;
    file_of(nodeid)->text(task);
}

static void text_read(fuse_req_t req, fuse_ino_t nodeid, size_t size, off_t offset,
                      struct fuse_file_info *fi)
{
    const struct buffer *text = (const struct buffer *)(uintptr_t)fi->fh;
    size_t from = (size_t)offset < text->len ? (size_t)offset : text->len;
    size_t rest = text->len - from;
    (void)nodeid;
    (void)fuse_reply_buf(req, (const char *)text->data + from, rest < size ? rest : size);
}

static void text_release(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi)
{
    struct buffer *text = (struct buffer *)(uintptr_t)fi->fh;
    (void)nodeid;
    buffer_done(text);
    free(text);
    (void)fuse_reply_err(req, 0);
}

const struct fuse_lowlevel_ops text_operations = {
    .open = text_open,
    .read = text_read,
    .release = text_release,
};

bool own_reply_stream(fuse_req_t req, struct fuse_file_info *fi, void *handle, bool flushes)
{
    fi->fh = (uint64_t)(uintptr_t)handle;
    fi->direct_io = 1;
    fi->nonseekable = 1;
    fi->noflush = flushes ? 0 : 1;
    device_mark_stream(task_mount(req)->device);
    return fuse_reply_open(req, fi) == 0;
}

void own_reply_poll(fuse_req_t req, struct fuse_pollhandle *handle, bool is_ready,
                    struct fuse_pollhandle **poller)
{
    if (handle != NULL && *poller != NULL) {
        fuse_pollhandle_destroy(*poller);
    }
    *poller = handle != NULL ? handle : *poller;
    (void)fuse_reply_poll(req, is_ready ? POLLIN | POLLRDNORM : 0);
}

void own_wake(struct fuse_pollhandle **poller)
{
    if (*poller != NULL) {
        (void)fuse_lowlevel_notify_poll(*poller);
        fuse_pollhandle_destroy(*poller);
        *poller = NULL;
    }
}

const struct fuse_lowlevel_ops *own_operations(fuse_ino_t nodeid)
{
    const struct own_file *file = file_of(nodeid);
    return file->operations != NULL ? file->operations : &text_operations;
}

/* ---- operations common to all files ---- */

static void own_getxattr(fuse_req_t req, fuse_ino_t nodeid, const char *name, size_t size)
{
    (void)nodeid, (void)size, (void)name;
    (void)fuse_reply_err(req, ENODATA);
}

static void own_listxattr(fuse_req_t req, fuse_ino_t nodeid, size_t size)
{
    (void)nodeid;
    (void)(size == 0 ? fuse_reply_xattr(req, 0) : fuse_reply_buf(req, NULL, 0));
}

const struct fuse_lowlevel_ops own_files = {
    .lookup = own_lookup,
    .getattr = own_getattr,
    .readdir = own_readdir,
    .flush = reply_flush,
    .fsync = reply_fsync,
    .poll = reply_poll,
    .getxattr = own_getxattr,
    .listxattr = own_listxattr,
};
