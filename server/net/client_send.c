/* SPDX-License-Identifier: Apache-2.0
 *
 * Sends messages to clients. A short message goes straight to an idle stream. All others wait in the outbox.
 *
 * Invariants:
 *   1. Messages arrive in the order in which they were sent. Only a Pong for a client that takes pieces overtakes
 *      others, so that a download does not delay the client's lease.
 *   2. Answers alone never cause a backlog, because reads wait for client_conn_has_room. So pings are still read.
 *   3. A large answer counts against its iteration even if its connection is closing, because it has been read and
 *      copied. Such a connection can have thousands of queued reads.
 */
#include <string.h>

#include "common/base/clock.h"
#include "common/base/logging.h"
#include "server/clients/client.h"
#include "server/net/client_internal.h"

#define END_MS                    2000u /* time limit for a closing connection to send its output */
#define STREAM_BYTES              (62u * KIB) /* a stream with this much output takes no more messages */
#define ROOM_BYTES                (256u * KIB) /* an outbox with this much takes no more answers to reads */
#define BACKLOG_BYTES             (2u * MIB) /* above ROOM_BYTES and the largest answer to a read */
#define ITERATION_LARGE_BYTES_MAX (2u * MIB) /* an iteration builds about as much as it can send */
#define ZK_HEAD_BYTES             16u /* length, xid and zxid: what differs between replies to the same read */
#define DATA_START_BYTES          256u /* enough of the data of an answer to find it in its frame */

static bool is_open(const struct client_conn *conn)
{
    return conn->state == CONN_SERVED || conn->state == CONN_BACKLOGGED;
}

static void send_at_once(struct client_conn *conn, const uint8_t *bytes, size_t len)
{
    struct buffer *out = stream_send_begin(conn->stream);

    if (out != NULL) {
        buffer_append(out, bytes, len);
        stream_send_end(conn->stream, ERR_OK);
    }
}

static void send_in_order(struct client_conn *conn, const struct outgoing *message)
{
    struct outbox *outbox = &conn->outbox;

    conn->conns->iteration_large_bytes += message->body_len;
    if (!is_open(conn)) {
        return;
    }
    if (outbox_is_empty(outbox) && message->len <= SEND_PIECE_BYTES &&
        stream_unsent_bytes(conn->stream) + message->len <= STREAM_BYTES) {
        send_at_once(conn, message->bytes, message->len);
    } else if (stream_send_begin(conn->stream) != NULL) {
        conn->has_used_outbox = true;
        conn->conns->queued_bytes += message->len - message->body_len;
        if (outbox->own_bytes > SEND_QUEUE_BYTES_MAX) {
            stream_send_end(conn->stream, ERR_LIMIT);
            return;
        }
        outbox_add(outbox, message);
        stream_send_end(conn->stream, ERR_OK);
    }
}

/* Returns the frame with its body: the data of an answer, or else all of a large frame. A wrong guess at the place of
 * the data would only keep clients from sharing it. */
static struct outgoing find_body(const struct buffer *frame, const Wire__ToClient *message)
{
    struct outgoing out = {.bytes = frame->data, .len = frame->len};

    if (frame->len <= SEND_PIECE_BYTES) {
        return out;
    }
    out.body_len = frame->len;
    if (message->body_case == WIRE__TO_CLIENT__BODY_ANSWER &&
        message->answer->data.len > SEND_PIECE_BYTES) {
        const ProtobufCBinaryData *data = &message->answer->data;
        const uint8_t *start = memmem(frame->data, frame->len, data->data, DATA_START_BYTES);
        out.body_at = start != NULL ? (size_t)(start - frame->data) : 0;
        out.body_len = data->len;
    }
    return out;
}

static bool pack(struct client_conn *conn, const Wire__ToClient *message)
{
    buffer_clear(&conn->conns->packed);
    enum err err = wire_frame(&message->base, NULL, 0, &conn->conns->packed);
    if (err != ERR_OK) {
        stream_send_end(conn->stream, err);
    }
    return err == ERR_OK;
}

/* The pong must not name an entry whose events are still in the outbox. */
static void overtake(struct client_conn *conn, Wire__Pong pong)
{
    pong.applied_zxid = 0;
    pong.mark = 0;
    if (pack(conn, WIRE_TO_CLIENT(PONG, .pong = &pong))) {
        send_at_once(conn, conn->conns->packed.data, conn->conns->packed.len);
    }
}

void client_conn_send(struct client_conn *conn, const Wire__ToClient *message)
{
    if (message->body_case == WIRE__TO_CLIENT__BODY_PONG && is_open(conn) && conn->takes_pieces &&
        !outbox_is_empty(&conn->outbox)) {
        overtake(conn, *message->pong);
    } else if (pack(conn, message)) {
        const struct outgoing frame = find_body(&conn->conns->packed, message);
        send_in_order(conn, &frame);
    }
}

void client_conn_send_bytes(struct client_conn *conn, const void *bytes, size_t len)
{
    struct outgoing packet = {.bytes = bytes, .len = len};

    if (len > SEND_PIECE_BYTES) {
        packet.body_at = ZK_HEAD_BYTES;
        packet.body_len = len - ZK_HEAD_BYTES;
    }
    if (len != 0) {
        send_in_order(conn, &packet);
    }
}

bool client_conn_has_room(const struct client_conn *conn, bool for_large)
{
    const struct client_conns *conns = conn->conns;
    bool is_crowded = conns->outboxes.own_bytes > SEND_QUEUES_BYTES_MAX / 2;

    if (!is_open(conn)) {
        return !for_large || !client_conns_are_busy(conns); /* The answer is dropped. */
    }
    if (for_large &&
        (conns->outboxes.body_bytes > LARGE_ANSWERS_BYTES_MAX || client_conns_are_busy(conns))) {
        return false;
    }
    return is_crowded ? outbox_is_empty(&conn->outbox) : conn->outbox.unsent_bytes < ROOM_BYTES;
}

void client_conn_end(struct client_conn *conn, const char *reason)
{
    log_debug("net", "client_ended", "client=%s reason=\"%s\"", conn->origin.address, reason);
    if (conn->state == CONN_LEFT) {
        stream_close(conn->stream); /* The callback `closed` releases the client. */
        return;
    }
    conn->state = CONN_ENDING;
    conn->limit_ms = clock_monotonic_ms() + END_MS;
    if (outbox_is_empty(&conn->outbox)) {
        stream_end(conn->stream);
    } else {
        stream_pause(conn->stream);
    }
}

void client_conn_resume(struct client_conn *conn)
{
    if (conn->state == CONN_SERVED) {
        stream_resume(conn->stream);
    }
}

void client_conn_check_backlog(struct client_conn *conn)
{
    if (conn->state == CONN_SERVED && conn->outbox.unsent_bytes > BACKLOG_BYTES) {
        conn->state = CONN_BACKLOGGED;
        stream_pause(conn->stream);
    }
}

/* Gives the stream about one piece. The other streams then have their turn before the next one. */
static void refill_stream(struct client_conn *conn)
{
    struct buffer *out = NULL;

    while (!outbox_is_empty(&conn->outbox) &&
           stream_unsent_bytes(conn->stream) < SEND_PIECE_BYTES &&
           (out = stream_send_begin(conn->stream)) != NULL) {
        stream_send_end(conn->stream, outbox_take(&conn->outbox, conn->takes_pieces, out));
    }
}

void client_conn_drained(void *arg)
{
    struct client_conn *conn = arg;

    if (!conn->has_used_outbox) {
        return;
    }
    if (outbox_is_empty(&conn->outbox)) {
        conn->has_used_outbox = false;
        stream_trim(conn->stream);
        return;
    }
    refill_stream(conn);
    conn->conns->hub->is_busy = true; /* Reads may be waiting for this room. */
    if (conn->state == CONN_ENDING && outbox_is_empty(&conn->outbox)) {
        stream_end(conn->stream);
    } else if (conn->state == CONN_BACKLOGGED && conn->outbox.unsent_bytes <= BACKLOG_BYTES) {
        conn->state = CONN_SERVED;
        if (conn->client != NULL && !conn->client->was_full) {
            stream_resume(conn->stream);
        }
    }
}

void client_conns_begin_iteration(struct client_conns *conns)
{
    conns->iteration_large_bytes =
        stream_hub_allows_bulk(conns->hub) ? 0 : ITERATION_LARGE_BYTES_MAX;
}

bool client_conns_are_busy(const struct client_conns *conns)
{
    return conns->iteration_large_bytes >= ITERATION_LARGE_BYTES_MAX;
}
