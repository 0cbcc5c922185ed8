/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the filter of a mount's relay: whatever a user writes, a request reaches the replica only with that user's
 * identity, and with no path outside the relay's directory.
 */
#include "common/base/check.h"
#include "common/node/path.h"
#include "common/wire/frame.h"
#include "fs/mount/control/relay_filter.h"

#define USER 1000u

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const Wire__Address *address_of(const Wire__Request *request)
{
    if (request->body_case == WIRE__REQUEST__BODY_OP) {
        return request->op->body_case == WIRE__OP__BODY_CREATE ? request->op->create->at : NULL;
    }
    if (request->body_case == WIRE__REQUEST__BODY_LOOKUP) {
        return request->lookup->at;
    }
    return request->body_case == WIRE__REQUEST__BODY_DATA ? request->data->at : NULL;
}

static void check_passed(const struct buffer *bytes)
{
    ProtobufCMessage *unpacked = NULL;
    struct frame frame;

    CHECK(frame_parse(bytes->data, bytes->len, &frame) == FRAME_WHOLE);
    CHECK(wire_unpack_strict(&wire__to_replica__descriptor, frame.message, frame.message_len,
                             &unpacked) == ERR_OK);
    const Wire__ToReplica *message = (const Wire__ToReplica *)unpacked;
    if (message->body_case == WIRE__TO_REPLICA__BODY_REQUEST) {
        const Wire__Request *request = message->request;
        const Wire__Address *at = address_of(request);
        CHECK(request->identity->uid == USER && !request->identity->trusted);
        CHECK(at == NULL || path_is_within(at->path.data, at->path.len, "/team", 5));
    }
    wire_free(unpacked);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct relay_scope scope = {.identity = WIRE(Identity, identity, .uid = USER),
                                      .host = "host",
                                      .top = wire_text("/team"),
                                      .lockable_ino = 7};
    struct buffer to_replica = {0};
    struct buffer to_caller = {0};
    ProtobufCMessage *message = NULL;

    if (wire_unpack(&wire__to_replica__descriptor, data, size, &message) == ERR_OK) {
        (void)relay_filter(&scope, (const Wire__ToReplica *)message, &to_replica, &to_caller);
    }
    if (to_replica.len != 0) {
        check_passed(&to_replica);
    }
    wire_free(message);
    buffer_done(&to_replica);
    buffer_done(&to_caller);
    return 0;
}
