/* SPDX-License-Identifier: Apache-2.0
 *
 * Escapes names that ZooKeeper does not allow, and unescapes them.
 */
#include "server/zk/zk_name.h"

#include <stdbool.h>
#include <string.h>

#include "common/base/limits.h"
#include "server/tree/tree.h"

static const char digits[] = "0123456789abcdef";

static int value_of(uint8_t digit)
{
    const char *at = digit != '\0' ? strchr(digits, digit) : NULL;

    return at != NULL ? (int)(at - digits) : -1;
}

/* Decodes %xx into `to`, which has room for `len` bytes. Returns the length, or 0 if the name has no escape or is not a
 * valid escaped name. */
static size_t decode(const uint8_t *name, size_t len, uint8_t *to)
{
    size_t count = 0;
    bool any = false;

    for (size_t i = 0; i < len; i++) {
        int high = name[i] == '%' && len - i > 2 ? value_of(name[i + 1]) : -1;
        int low = high >= 0 ? value_of(name[i + 2]) : -1;
        if (name[i] != '%') {
            to[count++] = name[i];
            continue;
        }
        if (low < 0) {
            return 0;
        }
        to[count++] = (uint8_t)(high << 4 | low);
        any = true;
        i += 2;
    }
    return any && memchr(to, '/', count) == NULL && memchr(to, '\0', count) == NULL ? count : 0;
}

/* True if ZooKeeper forbids the name. Also true if the name could be mistaken for the escaped form of another name. */
static bool needs_escape(const uint8_t *name, size_t len)
{
    uint8_t inner[NAME_BYTES_MAX];

    /* The loop ends because each round shortens the name. */
    while (len <= sizeof(inner)) {
        if (!tree_zookeeper_name_is_valid(name, len)) {
            return true;
        }
        if (memchr(name, '%', len) == NULL) {
            return false;
        }
        len = decode(name, len, inner);
        if (len == 0) {
            return false;
        }
        name = inner;
    }
    return false;
}

/* Returns the length in bytes of the first character of `name`, or 0 if that character must be escaped. */
static size_t allowed_at(const uint8_t *name, size_t len)
{
    for (size_t count = 1; count <= 3 && count <= len; count++) {
        if (tree_zookeeper_name_is_valid(name, count)) {
            return name[0] == '%' ? 0 : count;
        }
    }
    return 0;
}

/* ---- escaping ---- */

static bool is_plain(const uint8_t *bytes, size_t len)
{
    for (size_t i = 0; i < len; i++) {
        if (bytes[i] < 0x20 || bytes[i] >= 0x7f || bytes[i] == '%') {
            return false;
        }
    }
    return true;
}

size_t zk_name_len(const uint8_t *name, size_t len)
{
    size_t shown = len;

    if (is_plain(name, len) || !needs_escape(name, len)) {
        return len;
    }
    for (size_t i = 0; i < len;) {
        size_t allowed = allowed_at(name + i, len - i);
        shown += allowed == 0 ? 2 : 0;
        i += allowed != 0 ? allowed : 1;
    }
    return shown;
}

void zk_put_raw(struct jute_out *out, const void *bytes, size_t len)
{
    if (out->err == ERR_OK) {
        buffer_append(out->buffer, bytes, len);
        out->err = out->buffer->err;
    }
}

static void put_escaped(struct jute_out *out, const uint8_t *name, size_t len)
{
    for (size_t i = 0; i < len && out->err == ERR_OK;) {
        size_t allowed = allowed_at(name + i, len - i);
        uint8_t escape[3] = {'%', (uint8_t)digits[name[i] >> 4], (uint8_t)digits[name[i] & 15]};
        if (allowed != 0) {
            zk_put_raw(out, name + i, allowed);
            i += allowed;
        } else {
            zk_put_raw(out, escape, sizeof(escape));
            i++;
        }
    }
}

/* Writes a name without a length prefix. */
static void put_name(struct jute_out *out, const uint8_t *name, size_t len)
{
    if (needs_escape(name, len)) {
        put_escaped(out, name, len);
    } else {
        zk_put_raw(out, name, len);
    }
}

void zk_name_put(struct jute_out *out, const uint8_t *name, size_t len)
{
    if (is_plain(name, len)) {
        jute_put_bytes(out, name, len);
        return;
    }
    jute_put_int(out, (int32_t)zk_name_len(name, len));
    put_name(out, name, len);
}

static size_t name_end(const uint8_t *path, size_t len, size_t begin)
{
    const uint8_t *slash = memchr(path + begin, '/', len - begin);

    return slash != NULL ? (size_t)(slash - path) : len;
}

void zk_path_put(struct jute_out *out, const uint8_t *path, size_t len)
{
    size_t len_at = out->buffer->len;

    if (is_plain(path, len)) {
        jute_put_bytes(out, path, len);
        return;
    }
    jute_put_int(out, 0);
    for (size_t at = 0; at < len && out->err == ERR_OK;) {
        size_t end = name_end(path, len, at + 1); /* start after the slash */
        zk_put_raw(out, "/", 1);
        put_name(out, path + at + 1, end - at - 1);
        at = end;
    }
    if (out->err == ERR_OK) {
        put_be32(out->buffer->data + len_at, (uint32_t)(out->buffer->len - len_at - 4));
    }
}

/* ---- unescaping ---- */

#define ESCAPED_BYTES_MAX (NAME_BYTES_MAX * 3)

/* Unescapes a name. Returns `name` itself or bytes in `memory`. */
static struct node_name unescaped_name(const uint8_t *name, size_t len,
                                       uint8_t memory[static ESCAPED_BYTES_MAX])
{
    size_t count = len <= ESCAPED_BYTES_MAX ? decode(name, len, memory) : 0;

    return count != 0 && count <= NAME_BYTES_MAX && needs_escape(memory, count)
               ? (struct node_name){.len = count, .bytes = memory}
               : (struct node_name){.len = len, .bytes = name};
}

uint64_t zk_name_cookie(const uint8_t *name, size_t len)
{
    uint8_t memory[ESCAPED_BYTES_MAX];

    return tree_cookie(memchr(name, '%', len) != NULL
                           ? unescaped_name(name, len, memory)
                           : (struct node_name){.len = len, .bytes = name});
}

struct jute_bytes zk_path_unescaped(struct jute_bytes path, struct buffer *memory)
{
    if (path.len == 0 || path.data[0] != '/' || memchr(path.data, '%', path.len) == NULL) {
        return path;
    }
    buffer_clear(memory);
    for (size_t at = 0; at < path.len;) {
        size_t end = name_end(path.data, path.len, at + 1);
        uint8_t scratch[ESCAPED_BYTES_MAX];
        struct node_name name = unescaped_name(path.data + at + 1, end - at - 1, scratch);
        buffer_append_u8(memory, '/');
        buffer_append(memory, name.bytes, name.len);
        at = end;
    }
    return (struct jute_bytes){.data = memory->data, .len = memory->len};
}
