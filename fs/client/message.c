/* SPDX-License-Identifier: Apache-2.0
 *
 * Converts between messages and the frames of link.c. Calls bypass this module: call.c keeps their
 * frames in order to resend them.
 */
#include "fs/client/message.h"

void message_send(struct link *link, const Wire__ToReplica *message)
{
    struct buffer frame = {0};

    if (wire_frame(&message->base, NULL, 0, &frame) == ERR_OK) {
        link_send(link, frame.data, frame.len);
    } else {
        link_fail(link);
    }
    buffer_done(&frame);
}

const char *message_take(const struct frame *frame, Wire__ToClient **out)
{
    ProtobufCMessage *message = NULL;
    enum err err =
        wire_unpack(&wire__to_client__descriptor, frame->message, frame->message_len, &message);

    if (err != ERR_OK) {
        return err == ERR_MEMORY ? "out of memory" : "malformed message";
    }
    *out = (Wire__ToClient *)message;
    return NULL;
}
