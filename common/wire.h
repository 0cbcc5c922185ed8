/* SPDX-License-Identifier: Apache-2.0
 *
 * Converts between bytes and the messages of wire.proto. This is the only file that includes the generated header.
 * The generated structs are used directly, because our own would only duplicate them.
 *
 * One call of wire_free frees everything that an unpack function returns. Any thread.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "common/buffer.h"
#include "common/err.h"
#include "common/wire.pb-c.h"

/* The bits of Attr.rights_set. */
#define RIGHTS_SET_MODE 1u
#define RIGHTS_SET_UID  2u
#define RIGHTS_SET_GID  4u

/* Unpacks. Unknown fields are tolerated. ERR_MALFORMED (also: no body in the oneof of an envelope,
 * an unknown enum number), ERR_MEMORY. */
enum err wire_unpack(const ProtobufCMessageDescriptor *type, const uint8_t *bytes, size_t len,
                     ProtobufCMessage **out);

/* Like wire_unpack, but an unknown field at any depth is ERR_MALFORMED: for log entries, which all replicas must apply
 * alike. */
enum err wire_unpack_strict(const ProtobufCMessageDescriptor *type, const uint8_t *bytes,
                            size_t len, ProtobufCMessage **out);

/* Frees the result of an unpack function; accepts NULL. */
void wire_free(ProtobufCMessage *message);

/* Appends the packed message to `out`. ERR_MEMORY, ERR_TOO_BIG leave it as it was. */
enum err wire_pack(const ProtobufCMessage *message, struct buffer *out);

/* Appends one whole frame with the message and raw_len raw bytes. */
enum err wire_frame(const ProtobufCMessage *message, const void *raw, size_t raw_len,
                    struct buffer *out);

/* A message as an expression, with the fields that are set: WIRE(Address, address, .ino = 7).
 * A pointer, valid until the end of the block in which it stands. */
#define WIRE(type, name, ...) \
    (&(Wire__##type){.base = PROTOBUF_C_MESSAGE_INIT(&wire__##name##__descriptor), __VA_ARGS__})

/* The messages with a oneof, likewise: WIRE_TO_CLIENT(PONG, .pong = pong). */
#define WIRE_OP(kind, ...) WIRE(Op, op, .body_case = WIRE__OP__BODY_##kind, __VA_ARGS__)
#define WIRE_TO_CLIENT(kind, ...) \
    WIRE(ToClient, to_client, .body_case = WIRE__TO_CLIENT__BODY_##kind, __VA_ARGS__)
#define WIRE_TO_PEER(kind, ...) \
    WIRE(PeerMessage, peer_message, .body_case = WIRE__PEER_MESSAGE__BODY_##kind, __VA_ARGS__)

/* A bytes field that points at memory of the caller (not copied, not freed by wire_free: only for
 * packing). */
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
