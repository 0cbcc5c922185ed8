/* SPDX-License-Identifier: Apache-2.0
 *
 * Fuzzes the joining of a long answer from its pieces. A random checksum would never match, so the input is a script
 * that builds valid frames. Each step is one byte for its kind, one for a length, and that many bytes of data.
 *
 * A client must get exactly the frame that was cut, whatever comes between its pieces. Any other pieces must give an error.
 */
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/net/pieces.h"

#define TO_CLIENT(kind, field, message) \
    WIRE(ToClient, to_client, .body_case = WIRE__TO_CLIENT__BODY_##kind, .field = (message))

enum step {
    STEP_ANSWER,  /* queues an answer with the data */
    STEP_NESTED,  /* queues a piece, which must not be a part of other pieces */
    STEP_ANY,     /* queues a frame whose message is the data */
    STEP_PIECE,   /* sends as many queued bytes as the data has */
    STEP_LAST,    /* sends all queued bytes as the last piece */
    STEP_PONG,    /* sends a whole message between the pieces */
    STEP_NOISE,   /* queues the data without a frame */
    STEP_MESSAGE, /* sends a frame whose message is the data */
    STEPS,
};

struct script {
    struct buffer queued; /* the long frame, including the part that was sent */
    size_t sent;
    struct buffer pieces;
};

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void append_frame(struct buffer *out, const uint8_t *message, size_t len)
{
    size_t start = 0;

    CHECK(frame_begin(out, &start) == ERR_OK);
    buffer_append(out, message, len);
    CHECK(frame_end(out, start, 0) == ERR_OK);
}

static void append_message(struct buffer *out, const Wire__ToClient *message)
{
    CHECK(wire_frame(&message->base, NULL, 0, out) == ERR_OK);
}

/* Returns the message of the queued bytes, or NULL unless they are exactly one frame of a message that is no piece. */
static ProtobufCMessage *expected_message(const struct buffer *queued)
{
    ProtobufCMessage *message = NULL;
    struct frame frame;

    if (frame_parse(queued->data, queued->len, &frame) != FRAME_WHOLE ||
        frame.total_len != queued->len ||
        wire_unpack(&wire__to_client__descriptor, frame.message, frame.message_len, &message) !=
            ERR_OK) {
        return NULL;
    }
    if (((Wire__ToClient *)message)->body_case == WIRE__TO_CLIENT__BODY_PIECE) {
        wire_free(message);
        return NULL;
    }
    return message;
}

static void check_same(const ProtobufCMessage *a, const ProtobufCMessage *b)
{
    struct buffer packed = {0};

    CHECK(wire_pack(a, &packed) == ERR_OK);
    size_t len = packed.len;
    CHECK(wire_pack(b, &packed) == ERR_OK);
    CHECK(packed.len == 2 * len && memcmp(packed.data, packed.data + len, len) == 0);
    buffer_done(&packed);
}

/* Gives the client a frame with this message and these raw bytes. */
static enum err take(struct script *script, struct frame frame, Wire__ToClient **out,
                     bool *out_is_piece)
{
    enum err err = pieces_take(&script->pieces, &frame, out, out_is_piece);

    CHECK(*out == NULL || (err == ERR_OK && (*out)->body_case != WIRE__TO_CLIENT__BODY_PIECE));
    return err;
}

/* The functions that send return false if the connection has ended. */
static bool send_piece(struct script *script, size_t len, bool is_last)
{
    struct buffer packed = {0};
    Wire__ToClient *message = NULL;
    bool is_piece = false;

    CHECK(wire_pack(&TO_CLIENT(PIECE, piece, WIRE(Piece, piece, .is_last = is_last))->base,
                    &packed) == ERR_OK);
    const struct frame frame = {.message = packed.data,
                                .message_len = packed.len,
                                .raw = len != 0 ? script->queued.data + script->sent : NULL,
                                .raw_len = len};
    enum err err = take(script, frame, &message, &is_piece);
    buffer_done(&packed);
    script->sent += len;
    ProtobufCMessage *expected = is_last ? expected_message(&script->queued) : NULL;
    CHECK(is_piece && (message != NULL) == (expected != NULL));
    CHECK((err == ERR_OK) == (!is_last || expected != NULL));
    if (expected != NULL) {
        check_same(&message->base, expected);
        wire_free(&message->base);
        wire_free(expected);
        buffer_clear(&script->queued);
        script->sent = 0;
    }
    return err == ERR_OK;
}

static bool send_message(struct script *script, const uint8_t *bytes, size_t len)
{
    Wire__ToClient *message = NULL;
    bool is_piece = false;
    enum err err =
        take(script, (struct frame){.message = bytes, .message_len = len}, &message, &is_piece);

    CHECK(is_piece || ((err == ERR_OK) == (message != NULL) && script->pieces.len == script->sent));
    if (message != NULL) {
        wire_free(&message->base);
    }
    return err == ERR_OK && !is_piece; /* The script does not follow a piece that it has not cut. */
}

static bool send_pong(struct script *script)
{
    struct buffer packed = {0};

    CHECK(wire_pack(&TO_CLIENT(PONG, pong, WIRE(Pong, pong, .ping = 1))->base, &packed) == ERR_OK);
    CHECK(send_message(script, packed.data, packed.len));
    buffer_done(&packed);
    return true;
}

static bool play(struct script *script, enum step step, const uint8_t *data, size_t len)
{
    struct buffer *queued = &script->queued;

    switch (step) {
    case STEP_ANSWER:
        append_message(
            queued, TO_CLIENT(ANSWER, answer, WIRE(Answer, answer, .data = wire_bytes(data, len))));
        break;
    case STEP_NESTED:
        append_message(queued, TO_CLIENT(PIECE, piece, WIRE(Piece, piece, .is_last = len != 0)));
        break;
    case STEP_ANY:
        append_frame(queued, data, len);
        break;
    case STEP_PIECE:
        return send_piece(script, MIN(len, queued->len - script->sent), /* is_last */ false);
    case STEP_LAST:
        return send_piece(script, queued->len - script->sent, /* is_last */ true);
    case STEP_PONG:
        return send_pong(script);
    case STEP_NOISE:
        buffer_append(queued, data, len);
        return true;
    case STEP_MESSAGE:
    case STEPS:
        return send_message(script, data, len);
    }
    return true;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct script script = {.sent = 0};
    bool is_open = true;

    for (size_t at = 0; is_open && at + 2 <= size;) {
        size_t len = MIN(data[at + 1], size - at - 2);
        is_open = play(&script, (enum step)(data[at] % STEPS), data + at + 2, len);
        at += 2 + len;
    }
    buffer_done(&script.queued);
    buffer_done(&script.pieces);
    return 0;
}
