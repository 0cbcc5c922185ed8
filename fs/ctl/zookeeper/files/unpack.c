/* SPDX-License-Identifier: Apache-2.0
 *
 * Decompresses files into the scratch area. ZooKeeper's option zookeeper.snapshot.compression.method selects gzip,
 * snappy or no compression. zlib reads both plain and gzip files.
 *
 * Java's snappy library writes a header of 16 bytes, then for each block its compressed length
 * (be32) and its compressed bytes.
 */
#include "fs/ctl/zookeeper/files/files.h"

#include <errno.h>
#include <stdbool.h>
#include <string.h>

#include <snappy-c.h>
#include <zlib.h>

#define READ_BYTES (256u * 1024)
/* Maximum size of a snappy block, compressed or not. Java writes blocks of 32 KiB. */
#define BLOCK_BYTES_MAX (64u * 1024 * 1024)

/* The output buffer, a contiguous space in the scratch area. The unused rest is freed at the end. */
struct sink {
    struct scratch *scratch;
    uint8_t *begin;
    size_t len;
    size_t room; /* bytes allocated from the scratch area */
};

/* Reserves `len` more bytes of output. Fails with ERR_NO_SPACE, ERR_IO or ERR_MEMORY. */
static enum err sink_reserve(struct sink *sink, size_t len, uint8_t **out)
{
    while (sink->room - sink->len < len) {
        void *more = NULL;
        TRY(scratch_take(sink->scratch, READ_BYTES, &more));
        if (sink->begin == NULL) {
            sink->begin = more;
        }
        sink->room += READ_BYTES;
    }
    *out = sink->begin + sink->len;
    scratch_use(sink->scratch);
    return ERR_OK;
}

static enum err read_gzip(gzFile file, struct sink *sink)
{
    for (;;) {
        uint8_t *room = NULL;
        TRY(sink_reserve(sink, READ_BYTES, &room));
        int count = gzread(file, room, READ_BYTES);
        if (count <= 0) {
            return count < 0 ? ERR_MALFORMED : ERR_OK;
        }
        sink->len += (size_t)count;
    }
}

/* ---- snappy ---- */

/* Returns false if fewer than `len` bytes remain. */
static bool read_exactly(gzFile file, void *room, size_t len)
{
    return gzread(file, room, (unsigned)len) == (int)len;
}

static enum err unpack_block(const struct buffer *packed, struct sink *sink)
{
    const char *bytes = (const char *)packed->data;
    uint8_t *room = NULL;
    size_t len = 0;

    if (snappy_uncompressed_length(bytes, packed->len, &len) != SNAPPY_OK ||
        len > BLOCK_BYTES_MAX) {
        return ERR_MALFORMED;
    }
    TRY(sink_reserve(sink, len, &room));
    if (snappy_uncompress(bytes, packed->len, (char *)room, &len) != SNAPPY_OK) {
        return ERR_MALFORMED;
    }
    sink->len += len;
    return ERR_OK;
}

/* Consumes a snappy header and returns true, or rewinds the file and returns false. */
static bool is_snappy(gzFile file)
{
    static const uint8_t magic[] = {0x82, 'S', 'N', 'A', 'P', 'P', 'Y', 0};
    uint8_t header[16];

    if (read_exactly(file, header, sizeof(header)) && memcmp(header, magic, sizeof(magic)) == 0) {
        return true;
    }
    (void)gzrewind(file);
    return false;
}

/* Reads the blocks after the header. */
static enum err read_snappy(gzFile file, struct sink *sink)
{
    AUTO(buffer_done) struct buffer packed = {0};
    uint8_t number[4];

    while (read_exactly(file, number, sizeof(number))) {
        size_t len = get_be32(number);
        buffer_clear(&packed);
        if (len > BLOCK_BYTES_MAX || !read_exactly(file, buffer_reserve(&packed, len), len)) {
            return ERR_MALFORMED;
        }
        packed.len = len;
        TRY(unpack_block(&packed, sink));
    }
    return ERR_OK;
}

enum err files_unpack(const char *path, struct scratch *scratch, struct jute_bytes *out)
{
    gzFile file = gzopen(path, "re");
    struct sink sink = {.scratch = scratch};

    if (file == NULL) {
        return err_from_errno(errno);
    }
    enum err err = is_snappy(file) ? read_snappy(file, &sink) : read_gzip(file, &sink);
    scratch_return(scratch, (sink.room - sink.len) / 16 * 16);
    *out = (struct jute_bytes){.data = sink.begin, .len = sink.len};
    (void)gzclose(file);
    return err;
}
