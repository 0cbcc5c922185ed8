/* SPDX-License-Identifier: Apache-2.0
 *
 * Converts between bytes and the messages of wire.proto. This is the only file that includes the generated header.
 * The generated structs are used directly, because our own would only duplicate them.
 *
 * One call of wire_free frees everything that an unpack function returns. Any thread may call these functions.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "common/base/buffer.h"
#include "common/base/err.h"
#include "common/wire/wire.pb-c.h"

/* The bits of Attr.permissions_set. */
#define PERMISSIONS_SET_MODE 1u
#define PERMISSIONS_SET_UID  2u
#define PERMISSIONS_SET_GID  4u

/* Added to the ino of a directory, this bit names the subtree promise on that directory (MirrorRead). */
#define SUBTREE_PROMISE (1ull << 63)

/* Unpacks a message and ignores unknown fields. Fails with ERR_MALFORMED. A message is also malformed if
 * a oneof has no body or an enum has an unknown number. */
enum err wire_unpack(const ProtobufCMessageDescriptor *type, const uint8_t *bytes, size_t len,
                     ProtobufCMessage **out);

/* Like wire_unpack, but fails with ERR_MALFORMED on an unknown field at any depth. Use this for log entries, because
 * all replicas must apply a log entry identically. `level` is the tree's feature level, which decides how much
 * memory a message may need. */
enum err wire_unpack_strict(const ProtobufCMessageDescriptor *type, const uint8_t *bytes,
                            size_t len, uint32_t level, ProtobufCMessage **out);

/* Like wire_unpack_strict, but the message may point into `bytes`. So they must not change while it is in use. */
enum err wire_unpack_in_place(const ProtobufCMessageDescriptor *type, const uint8_t *bytes,
                              size_t len, uint32_t level, ProtobufCMessage **out);

/* Returns the word that users see: "whole", "partial", "failing" or "off". Returns NULL for MIRROR_NONE. */
const char *wire_mirror_health(Wire__MirrorHealth health);

/* Frees the result of an unpack function; accepts NULL. */
void wire_free(ProtobufCMessage *message);

/* Packs the message into `to`. `len` must be its packed size. */
void wire_pack_to(const ProtobufCMessage *message, uint8_t *to, size_t len);

/* Appends the packed message to `out`. On ERR_TOO_BIG, `out` is unchanged. */
enum err wire_pack(const ProtobufCMessage *message, struct buffer *out);

/* Appends one whole frame with the message and raw_len raw bytes. */
enum err wire_frame(const ProtobufCMessage *message, const void *raw, size_t raw_len,
                    struct buffer *out);

/* Builds a message in an expression from the given fields, for example WIRE(Address, address, .ino = 7). Yields a
 * pointer that is valid until the end of the enclosing block. */
#define WIRE(type, name, ...) \
    (&(Wire__##type){.base = PROTOBUF_C_MESSAGE_INIT(&wire__##name##__descriptor), __VA_ARGS__})

/* Like WIRE, for the messages with a oneof. For example: WIRE_TO_CLIENT(PONG, .pong = pong). */
#define WIRE_OP(kind, ...) WIRE(Op, op, .body_case = WIRE__OP__BODY_##kind, __VA_ARGS__)
#define WIRE_TO_CLIENT(kind, ...) \
    WIRE(ToClient, to_client, .body_case = WIRE__TO_CLIENT__BODY_##kind, __VA_ARGS__)
#define WIRE_TO_PEER(kind, ...) \
    WIRE(PeerMessage, peer_message, .body_case = WIRE__PEER_MESSAGE__BODY_##kind, __VA_ARGS__)

/* Returns a bytes field that points to the caller's memory. The bytes are not copied, and wire_free does not free them.
 * Use it only in messages that are built for packing. */
static inline ProtobufCBinaryData wire_bytes(const void *data, size_t len)
{
    ProtobufCBinaryData bytes = {.len = len, .data = (uint8_t *)(uintptr_t)data};
    return bytes;
}

/* Like wire_bytes, for a string without its NUL. */
static inline ProtobufCBinaryData wire_text(const char *text)
{
    return wire_bytes(text, strlen(text));
}

/* Returns the lifetime of a node, which takes two fields. */
static inline Wire__Lifetime wire_lifetime(const Wire__Attr *attr)
{
    return attr->has_lifetime_lock ? WIRE__LIFETIME__LIFETIME_LOCK : attr->lifetime;
}
