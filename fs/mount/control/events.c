/* SPDX-License-Identifier: Apache-2.0
 *
 * Implements `.quorumfs/events`, a stream with one line for each change below the mount (fs/client/watch_text.h). Paths
 * are relative to the mount's root. Each open file is a separate stream. A stream starts at the time of the open,
 * unless the program names a zxid in the file name or in the first write. The stream then starts after that zxid.
 *
 * A read blocks until the next line, without a timeout. The next batch of changes is requested only when all lines
 * have been read. So a slow reader holds only one batch in memory, and eventually gets a line that reports a gap.
 */
#include "fs/mount/control/own.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "common/base/check.h"
#include "common/host/parse.h"
#include "fs/client/watch.h"
#include "fs/client/watch_text.h"

#define SINCE_WORD "since "

struct stream {
    struct mount *mount;
    struct stream *prev; /* in mount->own->streams */
    struct stream *next;
    struct client_watch *watch; /* NULL before the watch starts and after it ends */
    struct buffer root; /* tree path of the mount's root as of the last change; a C string */
    uint64_t since;
    bool is_started; /* the stream's starting point is fixed */
    bool asks;       /* the request for the root's path is in flight */
    /* The file was closed while `asks` was set. The stream is freed when the answer arrives. */
    bool closed;
    struct buffer text;
    size_t at; /* bytes of text already read */
    enum err err;
    struct task *reader; /* the task that waits for a line, or NULL */
    size_t reader_size;  /* size of the reader's buffer */
    struct fuse_pollhandle *poll;
};

static struct stream *stream_of(const struct fuse_file_info *fi)
{
    return (struct stream *)(uintptr_t)fi->fh;
}

/* ---- lines ---- */

/* Replies with as many whole lines as fit, or with part of a line that is longer than the buffer. */
static void reply_lines(struct stream *stream, fuse_req_t req, size_t size)
{
    const char *text = (const char *)stream->text.data + stream->at;
    size_t len = stream->text.len - stream->at;
    if (len > size) {
        const char *end = memrchr(text, '\n', size);
        len = end != NULL ? (size_t)(end - text) + 1 : size;
    }
    if (fuse_reply_buf(req, text, len) == 0) {
        stream->at += len;
    }
    if (stream->at == stream->text.len) {
        buffer_clear(&stream->text);
        stream->at = 0;
        if (stream->watch != NULL) {
            client_watch_more(stream->watch);
        }
    }
}

static bool has_lines(const struct stream *stream)
{
    return stream->at < stream->text.len;
}

/* Wakes the reader and the poller after new lines or the end of the watch. */
static void wake(struct stream *stream)
{
    struct task *reader = stream->reader;
    if (reader != NULL && (has_lines(stream) || stream->err != ERR_OK)) {
        if (has_lines(stream)) {
            reply_lines(stream, reader->req, stream->reader_size);
            task_end(reader);
        } else {
            task_fail(reader, stream->err);
        }
    }
    own_wake(&stream->poll);
}

static enum err begin(struct stream *stream, uint64_t zxid, uint32_t skip);

static void end_watch(struct stream *stream)
{
    if (stream->watch != NULL) {
        client_watch_end(stream->watch);
        stream->watch = NULL;
    }
}

/* Ends the stream with this error, unless it already has one. */
static void stop(struct stream *stream, enum err err)
{
    end_watch(stream);
    stream->err = stream->err == ERR_OK ? err : stream->err;
}

/* True if `path` is the root of the mount or one of its ancestors. */
static bool leads_to_root(const struct stream *stream, const ProtobufCBinaryData *path)
{
    const struct buffer *root = &stream->root;
    return root->len > 1 && path->len > 0 && path->len <= root->len &&
           memcmp(root->data, path->data, path->len) == 0 &&
           (path->len == root->len || root->data[path->len] == '/');
}

/* Restarts the watch at the new path of the mount's root, after the root or one of its ancestors was renamed. */
static enum err follow_root(struct stream *stream, const Wire__Change *change)
{
    bool leaves = leads_to_root(stream, &change->path);
    const ProtobufCBinaryData *from = leaves ? &change->path : &change->to_path;
    const ProtobufCBinaryData *to = leaves ? &change->to_path : &change->path;
    struct buffer root = {0};

    buffer_append(&root, to->data, to->len);
    buffer_printf(&root, "%s", (const char *)stream->root.data + from->len);
    enum err err = root.err;
    if (err != ERR_OK) {
        buffer_done(&root);
        return err;
    }
    buffer_done(&stream->root);
    stream->root = root;
    end_watch(stream);
    return begin(stream, change->zxid - 1, change->number);
}

/* Handles one change. Returns false if the rest of the batch must be skipped. */
static bool take_change(struct stream *stream, const Wire__Change *change)
{
    const struct inode *root = inode_find(stream->mount, stream->mount->root_ino);
    bool renamed = change->kind == WIRE__EVENT_KIND__EVENT_RENAMED;
    bool leaves = leads_to_root(stream, &change->path);
    if (root != NULL && change->zxid < root->attr.czxid) {
        return true; /* The change concerns an earlier directory at this path. */
    }
    if (renamed && (leaves || leads_to_root(stream, &change->to_path))) {
        if (leaves || change->exchanged) {
            stream->err = follow_root(stream, change);
            return false;
        }
        /* Skip a rename whose destination is the watched path. That rename happened before the stream looked up the
         * root's path, so the path is already correct. */
        return true;
    }
    watch_text_change(change, (const char *)stream->root.data, &stream->text);
    if (leaves && change->kind == WIRE__EVENT_KIND__EVENT_REMOVED) {
        stop(stream, ERR_STALE);
    }
    return stream->err == ERR_OK;
}

static void on_changes(void *arg, Wire__Change *const *changes, size_t count)
{
    struct stream *stream = arg;
    for (size_t i = 0; i < count && take_change(stream, changes[i]); i++) {
    }
    if (!has_lines(stream) && stream->watch != NULL) {
        /* The batch produced no line, so no read will request the next batch. Request it here. */
        client_watch_more(stream->watch);
    }
    wake(stream);
}

static void on_gap(void *arg, uint64_t from, uint64_t to)
{
    struct stream *stream = arg;
    watch_text_gap(from, to, &stream->text);
    wake(stream);
}

static void on_failed(void *arg, enum err err)
{
    struct stream *stream = arg;
    stream->err = err;
    wake(stream);
}

static enum err begin(struct stream *stream, uint64_t zxid, uint32_t skip)
{
    const struct client_watch_options options = {.path = (const char *)stream->root.data,
                                                 .path_len = stream->root.len,
                                                 .recursive = true,
                                                 .has_since = true,
                                                 .since_zxid = zxid,
                                                 .since_skip = skip,
                                                 .changes = on_changes,
                                                 .gap = on_gap,
                                                 .failed = on_failed,
                                                 .arg = stream};
    enum err err = client_watch(stream->mount->client, &options, &stream->watch);
    if (err == ERR_OK) {
        client_watch_more(stream->watch);
    }
    return err;
}

static void stream_free(struct stream *stream)
{
    DL_DELETE(stream->mount->own->streams, stream);
    buffer_done(&stream->root);
    buffer_done(&stream->text);
    free(stream);
}

/* Begins the watch at the current path of the mount's root. `statfs` is the replica's answer that contains this path.
 * It may be NULL (see mount_root_path). */
static void begin_at_root(struct stream *stream, const Wire__Answer *statfs)
{
    const ProtobufCBinaryData root = mount_root_path(stream->mount, statfs);
    buffer_printf(&stream->root, "%.*s", (int)root.len, (const char *)root.data);
    stream->err = begin(stream, stream->since, 0);
}

static void root_answered(void *arg, enum err err, const Wire__Answer *answer)
{
    struct stream *stream = arg;
    stream->asks = false;
    if (stream->closed) {
        stream_free(stream);
        return;
    }
    if (err == ERR_STALE) {
        stream->err = err;
    } else if (err != ERR_CLOSED) {
        begin_at_root(stream, err == ERR_OK ? answer : NULL);
    }
    wake(stream);
}

/* Sets the stream's starting point and starts the watch. Later calls do nothing. */
static void start_once(struct stream *stream)
{
    if (stream->is_started) {
        return;
    }
    stream->is_started = true;
    if (mount_is_whole_tree(stream->mount)) {
        begin_at_root(stream, NULL);
    } else {
        stream->err = mount_ask(stream->mount, REQUEST_STATFS(AT_INO(stream->mount->root_ino)),
                                root_answered, stream);
        stream->asks = stream->err == ERR_OK;
    }
}

/* ---- operations ---- */

/* The stream shows the names in all directories. The file's mode admits root even if it may not list them all. */
static bool may_list_all(fuse_req_t req)
{
    return !task_mount(req)->options->default_permissions ||
           task_is_capable(req, CAP_DAC_OVERRIDE) || task_is_capable(req, CAP_DAC_READ_SEARCH);
}

static void stream_open(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi)
{
    if (!may_list_all(req)) {
        (void)fuse_reply_err(req, EACCES);
        return;
    }
    struct mount *mount = task_mount(req);
    uint64_t number = own_number(nodeid);
    struct stream *stream = xcalloc(1, sizeof *stream);
    stream->mount = mount;
    stream->since = number == 0 ? mount_status(mount).zxid_seen : number - 1;
    DL_APPEND(mount->own->streams, stream);
    if (!own_reply_stream(req, fi, stream, false /* flushes */)) {
        stream_free(stream);
    }
}

static void reader_ended(struct task *task)
{
    stream_of(&task->fi)->reader = NULL;
}

static void stream_read(fuse_req_t req, fuse_ino_t nodeid, size_t size, off_t offset,
                        struct fuse_file_info *fi)
{
    struct stream *stream = stream_of(fi);
    (void)nodeid, (void)offset;
    start_once(stream);
    if (has_lines(stream)) {
        reply_lines(stream, req, size);
        return;
    }
    if (stream->err != ERR_OK) {
        (void)fuse_reply_err(req, err_errno(stream->err));
        return;
    }
    if ((fi->flags & O_NONBLOCK) != 0 || stream->reader != NULL) {
        (void)fuse_reply_err(req, EAGAIN);
        return;
    }
    struct task *task = task_new(req, NULL, sizeof *task);
    task->fi = *fi;
    stream->reader_size = size;
    task->ended = reader_ended;
    stream->reader = task;
}

static void stream_write(fuse_req_t req, fuse_ino_t nodeid, const char *text, size_t len,
                         off_t offset, struct fuse_file_info *fi)
{
    struct stream *stream = stream_of(fi);
    char line[64];
    size_t word = sizeof SINCE_WORD - 1;
    (void)nodeid, (void)offset;
    if (stream->is_started || len >= sizeof line) {
        (void)fuse_reply_err(req, EINVAL);
        return;
    }
    memcpy(line, text, len);
    line[len] = '\0';
    line[strcspn(line, "\n")] = '\0';
    if (strncmp(line, SINCE_WORD, word) != 0 ||
        parse_u64(line + word, 0, UINT64_MAX - 1, &stream->since) != ERR_OK) {
        (void)fuse_reply_err(req, EINVAL);
        return;
    }
    start_once(stream);
    (void)fuse_reply_write(req, len);
}

static void stream_poll(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi,
                        struct fuse_pollhandle *handle)
{
    struct stream *stream = stream_of(fi);
    (void)nodeid;
    start_once(stream);
    own_reply_poll(req, handle, has_lines(stream) || stream->err != ERR_OK, &stream->poll);
}

static void stream_release(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi)
{
    struct stream *stream = stream_of(fi);
    (void)nodeid;
    CHECK(stream->reader == NULL);
    stop(stream, ERR_CLOSED);
    own_wake(&stream->poll);
    if (stream->asks) {
        stream->closed = true;
    } else {
        stream_free(stream);
    }
    (void)fuse_reply_err(req, 0);
}

const struct fuse_lowlevel_ops stream_operations = {
    .open = stream_open,
    .read = stream_read,
    .write = stream_write,
    .poll = stream_poll,
    .release = stream_release,
};

void stream_end_all(struct mount *mount)
{
    struct stream *stream = NULL;
    DL_FOREACH(mount->own->streams, stream)
    {
        stop(stream, ERR_CLOSED);
    }
}
