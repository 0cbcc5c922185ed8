/* SPDX-License-Identifier: Apache-2.0
 *
 * Writes a backup (backup.h). Runs outside the event loop thread.
 */
#include "server/checkpoints/backup.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <sys/param.h>
#include <sys/statvfs.h>
#include <unistd.h>
#include <zlib.h>

#include "common/base/disk.h"
#include "common/base/limits.h"
#include "common/base/version.h"
#include "server/checkpoints/inspect.h"
#include "server/log/log.h"

/* <fcntl.h> defines unused macros with these names. */
#undef LOCK_READ
#undef LOCK_WRITE
#include "server/tree/key_rows.h"
#include "server/tree/tree.h"

#define ROW_HEAD_BYTES 8u
#define GZIP_BYTES     (256u * KIB)

struct writing {
    const struct backup_work *work;
    gzFile file;
    uint64_t free_bytes_min; /* the backup gives up if the disk has less */
    size_t unchecked;        /* row bytes written since the last free space check */
    uint64_t count;
    bool keeps_limits;    /* of the keys, if their secrets are left out */
    struct buffer marked; /* those rows, as they go into the file */
    enum err err;
};

static enum err gzip_error(gzFile file)
{
    int code = Z_OK;

    (void)gzerror(file, &code);
    if (code == Z_MEM_ERROR) {
        memory_exhausted();
    }
    return code == Z_ERRNO && err_from_errno(errno) == ERR_NO_SPACE ? ERR_NO_SPACE : ERR_IO;
}

static void write_bytes(struct writing *writing, const void *bytes, size_t len)
{
    if (writing->err == ERR_OK && len != 0 &&
        gzwrite(writing->file, bytes, (unsigned)len) != (int)len) {
        writing->err = gzip_error(writing->file);
    }
}

/* A backup can take space from the log: its file may be on the same disk, and its checkpoint keeps garbage. So it gives
 * up long before the disk is full. On a disk that is nearly full already, it may take only a little. */
static uint64_t free_bytes_min(const char *dir)
{
    struct statvfs disk;

    if (statvfs(dir, &disk) != 0) {
        return 0;
    }
    uint64_t low =
        MIN((uint64_t)disk.f_blocks * disk.f_frsize / LOG_SPACE_PART, LOG_LOW_SPACE_BYTES);
    return MIN(2 * low, (uint64_t)disk.f_bavail * disk.f_frsize / 4 * 3);
}

static bool has_room(const struct writing *writing)
{
    struct statvfs disk;

    return statvfs(writing->work->store, &disk) != 0 ||
           (uint64_t)disk.f_bavail * disk.f_frsize >= writing->free_bytes_min;
}

static void mark_row(struct writing *writing, const uint8_t *key, size_t key_len,
                     const uint8_t *value, size_t value_len)
{
    static const uint8_t zeros[KEY_SECRET_BYTES];
    struct buffer *marked = &writing->marked;
    uint8_t head[ROW_HEAD_BYTES + 1] = {[ROW_HEAD_BYTES] = BACKUP_KEY_MARK};

    put_be32(head, (uint32_t)key_len + 1);
    put_be32(head + 4, (uint32_t)value_len);
    buffer_append(marked, head, sizeof head);
    buffer_append(marked, key, key_len);
    buffer_append(marked, value, value_len);
    tree_key_row_drop_secret(key, key_len, marked->data + marked->len - value_len, value_len,
                             zeros);
    writing->count++;
}

static bool write_row(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                      size_t value_len)
{
    struct writing *writing = arg;
    uint8_t head[ROW_HEAD_BYTES];

    if (!writing->work->with_keys && tree_row_is_secret(key, key_len)) {
        if (writing->keeps_limits) {
            mark_row(writing, key, key_len, value, value_len);
        }
        return writing->err == ERR_OK;
    }
    put_be32(head, (uint32_t)key_len);
    put_be32(head + 4, (uint32_t)value_len);
    write_bytes(writing, head, sizeof(head));
    write_bytes(writing, key, key_len);
    write_bytes(writing, value, value_len);
    writing->count++;
    writing->unchecked += key_len + value_len;
    if (writing->unchecked >= MIB) {
        writing->unchecked = 0;
        if (writing->err == ERR_OK && disk_flow(writing->work->fd) != 0) {
            writing->err = err_from_errno(errno);
        }
        writing->err = writing->err == ERR_OK && !has_room(writing) ? ERR_NO_SPACE : writing->err;
    }
    if (atomic_load(writing->work->stop)) {
        writing->err = ERR_CANCELED;
    }
    return writing->err == ERR_OK;
}

static void write_head(struct writing *writing, struct tree *tree)
{
    AUTO(buffer_done) struct buffer head = {0};
    const struct lineage lineage = tree_origin(tree).lineage;
    const uint8_t *id = lineage.is_known ? lineage.id : writing->work->ensemble;
    buffer_printf(
        &head,
        BACKUP_FIRST_LINE "release %s\nfeature_level %" PRIu32 "\nindex %" PRIu64 "\nterm %" PRIu64
                          "\ntime_ns %" PRId64 "\nnodes %" PRIu64 "\ndata_bytes %" PRIu64
                          "\nhas_keys %d\nlineage %016" PRIx64 "%016" PRIx64 "\n\n",
        version_text, tree_feature_level(tree), tree_applied_index(tree), tree_applied_term(tree),
        tree_applied_time_ns(tree), tree_node_count(tree), tree_data_bytes(tree),
        writing->work->with_keys ? 1 : 0, get_be64(id), get_be64(id + 8));
    write_bytes(writing, head.data, head.len);
}

static enum err write_rows(void *arg, struct tree *tree, const struct kv *kv)
{
    struct writing *writing = arg;
    uint8_t end[ROW_HEAD_BYTES + 8] = {0};

    writing->keeps_limits = tree_feature_level(tree) >= FEATURE_AWAITED_SECRETS;
    write_head(writing, tree);
    if (writing->err == ERR_OK) {
        kv->scan(kv->context, "", 0, 0, write_row, writing);
    }
    if (*kv->has_failed) {
        return ERR_CORRUPT; /* With its end, the stream would pass for a whole backup. */
    }
    write_bytes(writing, writing->marked.data, writing->marked.len);
    put_be64(end + ROW_HEAD_BYTES, writing->count);
    write_bytes(writing, end, sizeof(end));
    return writing->err;
}

enum err backup_write(const struct backup_work *work)
{
    int fd = fcntl(work->fd, F_DUPFD_CLOEXEC, 0); /* gzclose closes it */
    if (fd < 0) {
        return err_from_errno(errno);
    }
    struct writing writing = {.work = work,
                              .free_bytes_min = free_bytes_min(work->store),
                              .file = memory_or_end(gzdopen(fd, "wb1"))};
    (void)gzbuffer(writing.file, GZIP_BYTES);
    enum err err = inspect_store(work->store, write_rows, &writing);
    buffer_done(&writing.marked);
    if (gzclose(writing.file) != Z_OK && err == ERR_OK) {
        err = err_from_errno(errno);
    }
    /* EINVAL means a pipe. */
    return err == ERR_OK && fsync(work->fd) != 0 && errno != EINVAL ? err_from_errno(errno) : err;
}
