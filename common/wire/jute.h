/* SPDX-License-Identifier: Apache-2.0
 *
 * Jute, the encoding of ZooKeeper's packets. Numbers are big-endian, and a boolean is one byte. Byte strings and text
 * are preceded by their length (be32), and a vector by its element count. A length or count of -1 means null. Any
 * thread may call these functions.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buffer.h"

/* ---- reading ----
 * The first field that is missing, or whose length is impossible, sets `bad`; from then on all
 * fields are zero and empty. So the caller reads a whole packet and checks once. */

struct jute_in {
    const uint8_t *at;
    size_t left;
    bool bad;
};

/* Points into the packet. */
struct jute_bytes {
    const uint8_t *data; /* not NULL unless is_null */
    size_t len;
    bool is_null;
};

static inline struct jute_in jute_in(const uint8_t *bytes, size_t len)
{
    return (struct jute_in){.at = bytes, .left = len};
}

bool jute_bool(struct jute_in *in);
int32_t jute_int(struct jute_in *in);
int64_t jute_long(struct jute_in *in);
struct jute_bytes jute_bytes(struct jute_in *in);
/* Reads the element count of a vector. A null vector has the count 0. `least` (> 0) is the minimum size of an element
 * in bytes. Sets `bad` if the packet is too short for that many elements. So the packet size limits any loop over the
 * elements. */
size_t jute_count(struct jute_in *in, size_t least);

/* ---- writing ----
 * The first failure (memory, the maximum of the buffer) stays in `err`, and nothing is written any
 * more. */

struct jute_out {
    struct buffer *buffer;
    enum err err;
};

void jute_put_bool(struct jute_out *out, bool value);
void jute_put_int(struct jute_out *out, int32_t value);
void jute_put_long(struct jute_out *out, int64_t value);
void jute_put_bytes(struct jute_out *out, const void *bytes, size_t len);
void jute_put_null(struct jute_out *out); /* writes null instead of bytes, text or a vector */
