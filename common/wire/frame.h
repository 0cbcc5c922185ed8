/* SPDX-License-Identifier: Apache-2.0
 *
 * Frames of the native protocol, between clients and replicas and between replicas.
 *
 *     offset 0  4 bytes  magic D1 'Q' 'F' 01 (the last is the frame format)
 *            4  be32     length of the message (protobuf)
 *            8  be32     length of the raw bytes after it
 *           12  be32     zero
 *           16  be64     XXH3-64 over the first 16 bytes, the message and the raw bytes
 *           24           message, raw bytes
 *
 * The first byte, 0xD1, distinguishes a frame from ZooKeeper's protocol (0x00), its four-letter commands (a-z) and TLS
 * (0x16).
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/buffer.h"
#include "common/base/err.h"

#define FRAME_HEADER_BYTES 24u
#define PROTOCOL_VERSION   1u /* of the messages in the frames (ClientHello.version) */

/* One checked frame; points into the bytes that were parsed. */
struct frame {
    const uint8_t *message;
    size_t message_len;
    const uint8_t *raw;
    size_t raw_len;
    size_t total_len; /* including the header: the bytes to consume */
};

enum frame_state {
    FRAME_WHOLE,   /* *out is set */
    FRAME_PARTIAL, /* more bytes are needed; only out->total_len is set, to the length known so far */
    /* the magic, zero field or checksum is wrong, or a length exceeds FRAME_BYTES_MAX or FRAME_RAW_BYTES_MAX */
    FRAME_MALFORMED,
};

/* Parses a frame at the start of `bytes`. Reports a wrong magic or length as soon as those bytes have arrived. */
enum frame_state frame_parse(const uint8_t *bytes, size_t len, struct frame *out);

/* Begins a frame at the end of `out`. Reserves space for the header, and stores the header's offset in *out_start. The
 * caller appends the message and any raw bytes, and then calls frame_end. */
enum err frame_begin(struct buffer *out, size_t *out_start);

/* Fills in the header of the frame that begins at `start`. The last raw_len bytes of the frame are its raw bytes. If
 * the frame exceeds the limits, truncates the buffer at `start` and fails with ERR_TOO_BIG. */
enum err frame_end(struct buffer *out, size_t start, size_t raw_len);
