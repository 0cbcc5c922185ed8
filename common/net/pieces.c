/* SPDX-License-Identifier: Apache-2.0
 *
 * Joins the pieces of a long frame.
 *
 * Invariant: the joined pieces are never longer than the longest message with its header.
 */
#include "common/net/pieces.h"

#include "common/base/limits.h"

static enum err unpack(const struct frame *frame, Wire__ToClient **out)
{
    ProtobufCMessage *message = NULL;
    enum err err =
        wire_unpack(&wire__to_client__descriptor, frame->message, frame->message_len, &message);

    *out = err == ERR_OK ? (Wire__ToClient *)message : NULL;
    return err;
}

static bool is_piece(const Wire__ToClient *message)
{
    return message != NULL && message->body_case == WIRE__TO_CLIENT__BODY_PIECE;
}

static enum err unpack_joined(const struct buffer *pieces, Wire__ToClient **out)
{
    struct frame whole = {0};

    if (frame_parse(pieces->data, pieces->len, &whole) != FRAME_WHOLE ||
        whole.total_len != pieces->len) {
        return ERR_MALFORMED;
    }
    enum err err = unpack(&whole, out);
    if (is_piece(*out)) {
        wire_free(&(*out)->base);
        *out = NULL;
        return ERR_MALFORMED; /* Pieces do not nest. */
    }
    return err;
}

enum err pieces_take(struct buffer *pieces, const struct frame *frame, Wire__ToClient **out_message,
                     bool *out_is_piece)
{
    enum err err = unpack(frame, out_message);

    *out_is_piece = is_piece(*out_message);
    if (!*out_is_piece) {
        return err;
    }
    bool is_last = (*out_message)->piece->is_last;
    wire_free(&(*out_message)->base);
    *out_message = NULL;
    pieces->max = FRAME_HEADER_BYTES + FRAME_BYTES_MAX;
    if (!buffer_has_room(pieces, frame->raw_len)) {
        return ERR_TOO_BIG;
    }
    buffer_append(pieces, frame->raw, frame->raw_len);
    if (is_last) {
        err = unpack_joined(pieces, out_message);
        buffer_done(pieces);
    }
    return err;
}
