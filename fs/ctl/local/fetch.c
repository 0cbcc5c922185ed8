/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps each chunk of data in a file whose name tells the node and its version. See fetch.h.
 */
#include "fs/ctl/local/fetch.h"

#include <sys/param.h>
#include <unistd.h>

#include "common/base/disk.h"
#include "common/base/limits.h"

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
    return files_format(out, "%s/%" PRIx64 "-%" PRIx64 "-%" PRIx64 "-%" PRIx64 "-%zu",
                        fetch->folder, attr->ino, attr->mzxid, (uint64_t)attr->birth_ns,
                        (uint64_t)attr->mtime_ns, chunk);
}

void fetch_begin(struct fetch *fetch, struct workdir *workdir)
{
    if (workdir_path(workdir, "data", fetch->folder)) {
        (void)mkdir(fetch->folder, S_IRWXU);
        fetch->needed = omap_new();
    }
}

static enum err take_chunk(void *arg, size_t chunk, enum err err, const Wire__Answer *answer)
{
    char name[PATH_MAX];

    if (err == ERR_OK && answer->attr != NULL &&
        answer->data.len == chunk_bytes(answer->attr, chunk) &&
        name_chunk(arg, answer->attr, chunk, name) &&
        !files_write_checked(name, answer->data.data, answer->data.len)) {
        return ERR_IO;
    }
    return err;
}

static enum err ask_for_node(struct fetch *fetch, struct pipeline *pipeline,
                             struct subtree *subtree, const struct subtree_node *node)
{
    char name[PATH_MAX];
    enum err err = subtree_join(subtree->top, node->path, &subtree->path);

    for (size_t i = 0;
         err == ERR_OK && i < count_chunks(node) && name_chunk(fetch, &node->attr, i, name); i++) {
        err = omap_put(fetch->needed, files_name(name), strlen(files_name(name)), "", 0);
        if (access(name, F_OK) != 0) {
            Wire__Address *at = AT_PAST(subtree->path.data, subtree->path.len, subtree->zxid);
            pipeline_add(
                pipeline,
                REQUEST_DATA(at, .offset = i * DATA_CHUNK_BYTES, .bytes_max = DATA_CHUNK_BYTES), i,
                chunk_bytes(&node->attr, i));
        }
    }
    return err;
}

enum err fetch_missing(struct fetch *fetch, struct subtree *subtree)
{
    struct pipeline pipeline = {.ctl = subtree->ctl, .take = take_chunk, .arg = fetch};
    enum err err = ERR_OK;

    for (size_t i = 0; err == ERR_OK && fetch->needed != NULL && i < subtree->count; i++) {
        err = ask_for_node(fetch, &pipeline, subtree, &subtree->nodes[i]);
    }
    return pipeline_wait(&pipeline) == ERR_CANCELED ? ERR_CANCELED : err;
}

enum err fetch_data(const struct fetch *fetch, struct subtree *subtree,
                    const struct subtree_node *node, struct buffer *out)
{
    char name[PATH_MAX];
    bool is_kept = fetch->needed != NULL;

    buffer_clear(out);
    for (size_t i = 0; is_kept && i < count_chunks(node); i++) {
        is_kept = name_chunk(fetch, &node->attr, i, name) && files_read_checked(name, out);
    }
    return is_kept && out->len == node->attr.data_bytes ? ERR_OK : subtree_data(subtree, node, out);
}

static int remove_unless_needed(void *arg, int folder, const char *name)
{
    if (omap_get(arg, name, strlen(name)) == NULL) {
        (void)unlinkat(folder, name, 0);
    }
    return 0;
}

void fetch_end(struct fetch *fetch, bool removes_all)
{
    if (fetch->needed == NULL) {
        return;
    }
    if (removes_all) {
        files_remove_all(fetch->folder);
    } else {
        (void)disk_for_each(fetch->folder, remove_unless_needed, fetch->needed);
    }
    omap_free(fetch->needed);
    *fetch = (struct fetch){0};
}
