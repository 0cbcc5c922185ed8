/* SPDX-License-Identifier: Apache-2.0
 *
 * A read-only key-value store over a snapshot's rows; see snapshot_rows.h. The rows arrive sorted and are appended to a file.
 * Memory holds the first key of each block, so a lookup searches only one block.
 *
 * Invariant: a scan has its own read buffer (window), so its callback may look up other rows.
 */
#include "fs/ctl/copy/restore/snapshot_rows.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/array.h"
#include "common/base/check.h"
#include "common/base/limits.h"
#include "common/base/omap.h"
#include "fs/ctl/core/ctl.h"
#include "server/checkpoints/backup.h"

#define ROW_HEAD_BYTES 8u
#define BLOCK_BYTES    (32u * KIB)
#define WINDOWS        16u /* a power of two */

/* A part of the file in memory. */
struct window {
    uint64_t at;
    struct buffer bytes;
};

struct block {
    uint64_t at; /* offset in the file */
    /* offset of the block's first key in `keys`; a key is stored as be32(length) and its bytes */
    size_t key;
};

struct saved {
    FILE *file;
    uint64_t bytes;
    ARRAY(struct block) blocks;
    struct buffer keys;
    /* Read buffers for `get`, one for each kind of row. The first byte of a key is its kind and selects the buffer.
     * Rows of one kind tend to be read in order, so the next row is usually in that buffer already. */
    struct window for_get[WINDOWS];
    struct window for_scan;
    struct tree *tree;
    enum err err; /* error from writing the file */
};

struct row {
    const uint8_t *key;
    size_t key_len;
    const uint8_t *value;
    size_t value_len;
};

/* ---- writing ---- */

static void write_bytes(struct saved *saved, const void *bytes, size_t len)
{
    if (len != 0 && saved->err == ERR_OK && fwrite(bytes, 1, len, saved->file) != len) {
        saved->err = err_from_errno(errno);
    }
    saved->bytes += len;
}

static void put(void *context, const void *key, size_t key_len, const void *value, size_t value_len)
{
    struct saved *saved = context;
    struct block block = {.at = saved->bytes, .key = saved->keys.len};
    uint8_t head[ROW_HEAD_BYTES];

    if (saved->blocks.count == 0 ||
        saved->bytes - saved->blocks.items[saved->blocks.count - 1].at >= BLOCK_BYTES) {
        ARRAY_APPEND(&saved->blocks, block);
        buffer_append_be32(&saved->keys, (uint32_t)key_len);
        buffer_append(&saved->keys, key, key_len);
    }
    put_be32(head, (uint32_t)key_len);
    put_be32(head + 4, (uint32_t)value_len);
    write_bytes(saved, head, sizeof head);
    write_bytes(saved, key, key_len);
    write_bytes(saved, value, value_len);
}

/* ---- reading ---- */

/* Returns `len` bytes of the file, which are valid until the window is used again. Aborts on an error, because the tree
 * code cannot handle a failed read. */
static const uint8_t *read_window(const struct saved *saved, struct window *window, uint64_t at,
                                  size_t len)
{
    struct buffer *bytes = &window->bytes;
    bool is_there = at >= window->at && at + len <= window->at + bytes->len;

    if (!is_there) {
        size_t wanted = len > BLOCK_BYTES ? len : BLOCK_BYTES;
        size_t left = (size_t)(saved->bytes - at);
        wanted = wanted < left ? wanted : left;
        buffer_clear(bytes);
        (void)buffer_reserve(bytes, wanted);
        window->at = at;
        while (bytes->len < wanted) {
            ssize_t count = pread(fileno(saved->file), bytes->data + bytes->len,
                                  wanted - bytes->len, (off_t)(at + bytes->len));
            CHECK(count > 0);
            bytes->len += (size_t)count;
        }
    }
    return bytes->data + (at - window->at);
}

/* Reads the row at `at`. Returns the offset of the next row. */
static uint64_t row_at(const struct saved *saved, struct window *window, uint64_t at,
                       struct row *out)
{
    const uint8_t *head = read_window(saved, window, at, ROW_HEAD_BYTES);
    size_t key_len = get_be32(head);
    size_t value_len = get_be32(head + 4);
    size_t len = ROW_HEAD_BYTES + key_len + value_len;

    head = read_window(saved, window, at, len);
    *out = (struct row){.key = head + ROW_HEAD_BYTES,
                        .key_len = key_len,
                        .value = head + ROW_HEAD_BYTES + key_len,
                        .value_len = value_len};
    return at + len;
}

/* Returns the offset of the last block whose first key is <= `key`. */
static uint64_t find_block(const struct saved *saved, const uint8_t *key, size_t key_len)
{
    const struct block *blocks = saved->blocks.items;
    size_t from = 0;
    size_t to = saved->blocks.count;

    while (to - from > 1) {
        size_t middle = from + (to - from) / 2;
        const uint8_t *first = saved->keys.data + blocks[middle].key;
        if (omap_compare(first + 4, get_be32(first), key, key_len) <= 0) {
            from = middle;
        } else {
            to = middle;
        }
    }
    return saved->blocks.count != 0 ? blocks[from].at : 0;
}

/* Finds the first row whose key is >= `key`. Returns the offset just after that row, or 0 if there is no such row. */
static uint64_t seek(const struct saved *saved, struct window *window, const uint8_t *key,
                     size_t key_len, struct row *out)
{
    uint64_t at = find_block(saved, key, key_len);

    while (at < saved->bytes) {
        at = row_at(saved, window, at, out);
        if (omap_compare(out->key, out->key_len, key, key_len) >= 0) {
            return at;
        }
    }
    return 0;
}

static bool get(void *context, const void *key, size_t key_len, struct buffer *out)
{
    struct saved *saved = context;
    struct window *window = &saved->for_get[*(const uint8_t *)key % WINDOWS];
    struct row row;

    buffer_clear(out);
    if (seek(saved, window, key, key_len, &row) == 0 ||
        omap_compare(row.key, row.key_len, key, key_len) != 0) {
        return false;
    }
    CHECK(buffer_has_room(out, row.value_len));
    buffer_append(out, row.value, row.value_len);
    return true;
}

static void scan(void *context, const void *from, size_t from_len, size_t prefix_len,
                 bool (*each)(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                              size_t value_len),
                 void *arg)
{
    struct saved *saved = context;
    struct row row;
    uint64_t next = seek(saved, &saved->for_scan, from, from_len, &row);

    while (next != 0 && row.key_len >= prefix_len && memcmp(row.key, from, prefix_len) == 0 &&
           each(arg, row.key, row.key_len, row.value, row.value_len)) {
        next = next < saved->bytes ? row_at(saved, &saved->for_scan, next, &row) : 0;
    }
}

static void put_nothing(void *context, const void *key, size_t key_len, const void *value,
                        size_t value_len)
{
    (void)context;
    (void)key;
    (void)key_len;
    (void)value;
    (void)value_len;
}

static void remove_nothing(void *context, const void *key, size_t key_len)
{
    (void)context;
    (void)key;
    (void)key_len;
}

/* ---- opening and closing ---- */

/* Unpacks the snapshot's rows into an unlinked temporary file, and creates the tree that reads from that file. */
static enum err load(struct saved *saved, const char *path, void (*each_mib)(void *arg), void *arg,
                     struct buffer *error)
{
    const char *local = ctl_temporary_dir("/var/tmp");
    int fd = open(local, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
    struct kv kv = {.context = saved, .put = put};

    if (fd < 0) {
        buffer_printf(error, "cannot create a temporary file in %s (TMPDIR): %s", local,
                      strerror(errno));
        return ERR_IO;
    }
    saved->file = memory_or_end(fdopen(fd, "w+b"));
    TRY(backup_read(path, &kv, each_mib, arg, NULL, error));
    if (saved->err == ERR_OK && fflush(saved->file) != 0) {
        saved->err = err_from_errno(errno);
    }
    if (saved->err != ERR_OK) {
        buffer_printf(error, "cannot unpack the snapshot in %s (TMPDIR): %s", local,
                      err_text(saved->err));
        return saved->err;
    }
    kv = (struct kv){.context = saved,
                     .get = get,
                     .get_durable = get,
                     .put = put_nothing,
                     .remove = remove_nothing,
                     .scan = scan};
    saved->tree = tree_new(&kv);
    return saved->tree != NULL ? ERR_OK : ERR_CORRUPT;
}

enum err saved_open(const char *path, void (*each_mib)(void *arg), void *arg, struct saved **out,
                    struct buffer *error)
{
    *out = xcalloc(1, sizeof **out);
    enum err err = load(*out, path, each_mib, arg, error);

    if (err != ERR_OK && error->len == 0) {
        buffer_printf(error, "%s: %s", path, err_text(err));
    }
    return err;
}

struct tree *saved_tree(const struct saved *saved)
{
    return saved->tree;
}

void saved_close(struct saved *saved)
{
    if (saved == NULL) {
        return;
    }
    tree_free(saved->tree);
    if (saved->file != NULL) {
        (void)fclose(saved->file);
    }
    ARRAY_DONE(&saved->blocks);
    buffer_done(&saved->keys);
    for (size_t i = 0; i < WINDOWS; i++) {
        buffer_done(&saved->for_get[i].bytes);
    }
    buffer_done(&saved->for_scan.bytes);
    free(saved);
}
