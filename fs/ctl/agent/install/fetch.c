/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps each chunk of data in a file whose name tells the node and its version. See fetch.h.
 */
#include "fs/ctl/agent/install/fetch.h"

#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/base/array.h"
#include "common/base/disk.h"
#include "common/base/limits.h"
#include "fs/ctl/agent/install/blocking.h"

#define DATA_NAME   "data"
#define QUEUE_BYTES (4u * MIB) /* downloads wait in memory until there are this many */

/* One call of fetch_missing. */
struct download {
    struct fetch *fetch;
    struct subtree *subtree;
    struct pipeline pipeline;
    ARRAY(struct chunk) missing;
    struct buffer
        queue; /* for each file to write: its name, a 0, the length in 64 bits, the data */
};

struct chunk {
    const struct subtree_node *node;
    size_t index;
};

static size_t count_chunks(const struct subtree_node *node)
{
    return node->target == NULL
               ? howmany(MIN(node->attr.data_bytes, FILE_BYTES_LIMIT), DATA_CHUNK_BYTES)
               : 0;
}

static size_t chunk_bytes(const Wire__Attr *attr, size_t chunk)
{
    return MIN(attr->data_bytes - chunk * DATA_CHUNK_BYTES, DATA_CHUNK_BYTES);
}

/* The times tell versions apart if another or a restored ensemble uses the same numbers. */
static bool name_chunk(const struct fetch *fetch, const Wire__Attr *attr, size_t chunk,
                       char out[static PATH_MAX])
{
    return files_format(out, "%s/%" PRIx64 "-%" PRIx64 "-%" PRIx64 "-%" PRIx64 "-%zu", fetch->dir,
                        attr->ino, attr->mzxid, (uint64_t)attr->birth_ns, (uint64_t)attr->mtime_ns,
                        chunk);
}

void fetch_begin(struct fetch *fetch, struct workdir *workdir)
{
    if (workdir_path(workdir, DATA_NAME, fetch->dir)) {
        (void)mkdir(fetch->dir, S_IRWXU);
        fetch->needed = omap_new();
    }
}

static bool find_missing(void *arg)
{
    struct download *download = arg;
    struct fetch *fetch = download->fetch;
    char name[PATH_MAX];

    for (size_t n = 0; n < download->subtree->count; n++) {
        const struct subtree_node *node = &download->subtree->nodes[n];
        for (size_t i = 0; i < count_chunks(node) && name_chunk(fetch, &node->attr, i, name); i++) {
            omap_put(fetch->needed, files_name(name), strlen(files_name(name)), "", 0);
            if (!node->attr.stays_open && access(name, F_OK) != 0) {
                ARRAY_APPEND(&download->missing, (struct chunk){node, i});
            }
        }
    }
    return true;
}

static enum err take_chunk(void *arg, size_t chunk, enum err err, const Wire__Answer *answer)
{
    struct download *download = arg;
    struct buffer *queue = &download->queue;
    char name[PATH_MAX];

    if (err != ERR_OK || answer->attr == NULL ||
        answer->data.len != chunk_bytes(answer->attr, chunk) ||
        !name_chunk(download->fetch, answer->attr, chunk, name)) {
        return err;
    }
    buffer_append(queue, name, strlen(name) + 1);
    buffer_append_be64(queue, answer->data.len);
    buffer_append(queue, answer->data.data, answer->data.len);
    return ERR_OK;
}

static bool write_queue(void *arg)
{
    const struct buffer *queue = arg;

    for (size_t at = 0; at < queue->len;) {
        const char *name = (const char *)queue->data + at;
        at += strlen(name) + 1;
        size_t len = get_be64(queue->data + at);
        at += sizeof(uint64_t);
        if (!files_write_checked(name, queue->data + at, len)) {
            return false;
        }
        at += len;
    }
    return true;
}

/* The answers that arrive meanwhile go to a new queue. */
static bool flush(struct download *download)
{
    AUTO(buffer_done) struct buffer queue = download->queue;

    download->queue = (struct buffer){0};
    return blocking_call(download->subtree->ctl, write_queue, &queue);
}

static void ask_for_chunk(struct download *download, struct chunk chunk)
{
    struct subtree *subtree = download->subtree;

    subtree_join(subtree->top, chunk.node->path, &subtree->path);
    pipeline_add(&download->pipeline,
                 REQUEST_DATA(AT_JOINED(subtree), .offset = chunk.index * DATA_CHUNK_BYTES,
                              .bytes_max = DATA_CHUNK_BYTES),
                 chunk.index, chunk_bytes(&chunk.node->attr, chunk.index));
}

enum err fetch_missing(struct fetch *fetch, struct subtree *subtree)
{
    struct download download = {
        .fetch = fetch,
        .subtree = subtree,
        .pipeline = {.ctl = subtree->ctl, .take = take_chunk, .arg = &download}};

    if (fetch->needed == NULL) {
        return ERR_OK;
    }
    (void)blocking_call(subtree->ctl, find_missing, &download);
    for (size_t i = 0; i < download.missing.count; i++) {
        ask_for_chunk(&download, download.missing.items[i]);
        if (download.queue.len >= QUEUE_BYTES && !flush(&download)) {
            break;
        }
    }
    bool is_canceled = pipeline_wait(&download.pipeline) == ERR_CANCELED;
    (void)flush(&download);
    ARRAY_DONE(&download.missing);
    return is_canceled ? ERR_CANCELED : ERR_OK;
}

bool fetch_read(const struct fetch *fetch, const struct subtree_node *node, struct buffer *out)
{
    char name[PATH_MAX];

    buffer_clear(out);
    if (fetch->needed == NULL) {
        return false;
    }
    for (size_t i = 0; i < count_chunks(node); i++) {
        if (!name_chunk(fetch, &node->attr, i, name) ||
            !files_read_checked(name, DATA_CHUNK_BYTES, out)) {
            return false;
        }
    }
    return out->len == node->attr.data_bytes;
}

static int remove_unless_needed(void *arg, int dir, const char *name)
{
    if (omap_get(arg, name, strlen(name)) == NULL) {
        (void)unlinkat(dir, name, 0);
    }
    return 0;
}

void fetch_end(struct fetch *fetch, bool removes_all)
{
    if (fetch->needed == NULL) {
        return;
    }
    if (removes_all) {
        files_remove_all(fetch->dir);
    } else {
        (void)disk_for_each(fetch->dir, remove_unless_needed, fetch->needed);
    }
    omap_free(fetch->needed);
    *fetch = (struct fetch){0};
}
