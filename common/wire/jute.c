/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads and writes Jute, the encoding of ZooKeeper's packets. Owns no memory.
 */
#include "common/wire/jute.h"

static const uint8_t *take(struct jute_in *in, size_t len)
{
    const uint8_t *at = in->at;

    if (in->bad || in->left < len) {
        in->bad = true;
        return NULL;
    }
    in->at += len;
    in->left -= len;
    return at;
}

bool jute_bool(struct jute_in *in)
{
    const uint8_t *at = take(in, 1);

    return at != NULL && *at != 0;
}

int32_t jute_int(struct jute_in *in)
{
    const uint8_t *at = take(in, 4);

    return at != NULL ? (int32_t)get_be32(at) : 0;
}

int64_t jute_long(struct jute_in *in)
{
    const uint8_t *at = take(in, 8);

    return at != NULL ? (int64_t)get_be64(at) : 0;
}

struct jute_bytes jute_bytes(struct jute_in *in)
{
    int32_t len = jute_int(in);
    struct jute_bytes bytes = {.data = (const uint8_t *)""};

    if (len == -1) {
        return (struct jute_bytes){.data = NULL, .is_null = true};
    }
    in->bad = in->bad || len < 0;
    if (!in->bad && len > 0) {
        bytes.data = take(in, (size_t)len);
        bytes.len = (size_t)len;
    }
    return in->bad ? (struct jute_bytes){.data = (const uint8_t *)""} : bytes;
}

size_t jute_count(struct jute_in *in, size_t least)
{
    int32_t count = jute_int(in);

    if (count == -1) {
        return 0;
    }
    in->bad = in->bad || count < 0 || (size_t)count > in->left / least;
    return in->bad ? 0 : (size_t)count;
}

/* After the first item that does not fit, nothing more is written. */
static bool has_room(struct jute_out *out, size_t len)
{
    if (out->err == ERR_OK && !buffer_has_room(out->buffer, len)) {
        out->buffer->err = ERR_TOO_BIG;
        out->err = ERR_TOO_BIG;
    }
    return out->err == ERR_OK;
}

void jute_put_bool(struct jute_out *out, bool value)
{
    if (has_room(out, 1)) {
        buffer_append_u8(out->buffer, value ? 1 : 0);
    }
}

void jute_put_int(struct jute_out *out, int32_t value)
{
    if (has_room(out, sizeof value)) {
        buffer_append_be32(out->buffer, (uint32_t)value);
    }
}

void jute_put_long(struct jute_out *out, int64_t value)
{
    if (has_room(out, sizeof value)) {
        buffer_append_be64(out->buffer, (uint64_t)value);
    }
}

void jute_put_bytes(struct jute_out *out, const void *bytes, size_t len)
{
    if (out->err == ERR_OK && len > INT32_MAX) {
        out->err = ERR_TOO_BIG;
    }
    jute_put_int(out, (int32_t)len);
    if (has_room(out, len)) {
        buffer_append(out->buffer, bytes, len);
    }
}

void jute_put_null(struct jute_out *out)
{
    jute_put_int(out, -1);
}
