/* SPDX-License-Identifier: Apache-2.0
 *
 * Messages of wire.proto as expressions, for tests. They add to the requests of fs/client/request.h:
 *
 *     fixture_setattr(fixture, "/f", SETATTR_OP(.set_mode = true, .mode = 0600));
 *     fixture_apply(fixture, REQUEST_REMOVE(AT("/f"), .owned = true)->op);
 *
 * Each is a pointer, valid until the end of the enclosing block. Bytes are not copied.
 */
#pragma once

#include <string.h>

#include "fs/client/request.h"

/* The address of a path that ends with a zero byte. Evaluates `text` twice. */
#define AT(text) AT_PATH(text, strlen(text))

/* Envelopes around one message, such as OP(CREATE, create, message). */
#define TO_CLIENT(kind, field, message) \
    WIRE(ToClient, to_client, .body_case = WIRE__TO_CLIENT__BODY_##kind, .field = (message))
#define PART(kind, field, message) \
    WIRE(Part, part, .body_case = WIRE__PART__BODY_##kind, .field = (message))
#define OP(kind, field, message) \
    WIRE(Op, op, .body_case = WIRE__OP__BODY_##kind, .field = (message))

/* Repeats the macro of fs/client/link.h, whose system headers clash with names in the tree. */
#define TO_REPLICA(kind, field_, message) \
    WIRE(ToReplica, to_replica, .body_case = WIRE__TO_REPLICA__BODY_##kind, .field_ = (message))

#define CREATE_OP(...)  WIRE(CreateOp, create_op, __VA_ARGS__)
#define LOCK_OP(...)    WIRE(LockOp, lock_op, __VA_ARGS__)
#define QUOTA_OP(...)   WIRE(QuotaOp, quota_op, __VA_ARGS__)
#define REMOVE_OP(...)  WIRE(RemoveOp, remove_op, __VA_ARGS__)
#define SETATTR_OP(...) WIRE(SetattrOp, setattr_op, __VA_ARGS__)
#define UPLOAD_OP(...)  WIRE(UploadOp, upload_op, __VA_ARGS__)
#define WRITE_OP(...)   WIRE(WriteOp, write_op, __VA_ARGS__)
#define XATTR_OP(...)   WIRE(XattrOp, xattr_op, __VA_ARGS__)
