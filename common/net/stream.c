/* SPDX-License-Identifier: Apache-2.0
 *
 * The input side of a stream: turns the bytes of a socket into frames. The states and invariants are in
 * stream_internal.h.
 */
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/net/stream_internal.h"

/* ---- closing ---- */

static void leave_hub(struct stream *stream)
{
    stream_cancel_flush(stream);
    stream_set_input(stream, INPUT_STOPPED);
}

void stream_release(struct stream *stream)
{
    const struct stream_events *events = stream->events;
    void *arg = stream->arg;

    if (stream->life != LIFE_CLOSED || stream->is_resolving) {
        return;
    }
    stream->hub->count--;
    stream->hub->is_busy = true;
    tls_free(stream->tls);
    buffer_done(&stream->writing);
    buffer_done(&stream->encrypted);
    buffer_done(&stream->out);
    buffer_done(&stream->in);
    free(stream);
    events->closed(arg);
}

static void on_closed(uv_handle_t *handle)
{
    struct stream *stream = handle->data;

    stream->life = LIFE_CLOSED;
    stream_release(stream);
}

void stream_close(struct stream *stream)
{
    if (stream->life >= LIFE_CLOSING) {
        return;
    }
    leave_hub(stream);
    stream->life = LIFE_CLOSING;
    stream_stop_resolving(stream);
    uv_close(&stream->uv.handle, on_closed);
}

void stream_fail(struct stream *stream, enum stream_break what, const char *reason)
{
    if (stream_is_over(stream)) {
        return;
    }
    bool was_ending = stream->life != LIFE_OPEN;
    stream->life = LIFE_BROKEN;
    stream->hub->is_busy = true;
    leave_hub(stream);
    if (was_ending) {
        stream_close(stream); /* the owner has called stream_end and needs no `broken` */
        return;
    }
    stream->events->broken(stream->arg, what, reason);
}

/* ---- delivering frames ---- */

static bool may_deliver(const struct stream *stream)
{
    return stream->life == LIFE_OPEN && !stream->is_paused && !stream->is_backlogged;
}

/* True if the stream is allowed to read from its socket. A handshake continues even while the delivery of frames is
 * stopped. */
static bool may_read(const struct stream *stream)
{
    return may_deliver(stream) ||
           (!stream_is_over(stream) && stream->tls != NULL && !stream_is_secured(stream));
}

static enum frame_state cut(struct stream *stream, const uint8_t *bytes, size_t len,
                            struct frame *out)
{
    return stream->events->cut != NULL ? stream->events->cut(stream->arg, bytes, len, out)
                                       : frame_parse(bytes, len, out);
}

/* Delivers whole frames; returns how many bytes they took. */
static size_t cut_frames(struct stream *stream, const uint8_t *bytes, size_t len)
{
    size_t offset = 0;

    stream->partial_bytes = 0;
    while (offset < len && may_deliver(stream) && stream->security != SECURITY_NEXT &&
           !stream_has_to_wait(stream)) {
        struct frame frame = {0};

        switch (cut(stream, bytes + offset, len - offset, &frame)) {
        case FRAME_PARTIAL:
            stream->partial_bytes = frame.total_len;
            return offset;
        case FRAME_MALFORMED:
            stream_fail(stream, STREAM_MALFORMED, "received an invalid frame");
            return offset;
        case FRAME_WHOLE:
            offset += frame.total_len;
            stream_hub_start_budget(stream->hub);
            stream->events->frame(stream->arg, &frame);
            stream->is_backlogged = !stream->events->is_asking && stream_is_backlogged(stream);
            break;
        }
    }
    return offset;
}

/* Grows `in` in one step for the rest of a large frame, because each step copies the buffer. A header alone is not
 * believed. A failure shows when the bytes arrive. */
static void make_room_for_partial(struct stream *stream)
{
    if (stream->in.len >= STREAM_READ_BYTES / 8 && stream->partial_bytes > stream->in.len) {
        (void)buffer_reserve(&stream->in, stream->partial_bytes - stream->in.len);
    }
}

/* Delivers frames from a buffer that all streams share, and copies the remaining bytes into the stream's own `in`. */
static void take_shared(struct stream *stream, const uint8_t *bytes, size_t len)
{
    size_t taken = cut_frames(stream, bytes, len);

    if (stream->life == LIFE_OPEN && taken < len) {
        buffer_append(&stream->in, bytes + taken, len - taken);
    }
}

/* Delivers frames from `in`. */
static void take_own(struct stream *stream)
{
    size_t taken = cut_frames(stream, stream->in.data, stream->in.len);

    if (stream->life != LIFE_OPEN) {
        return;
    }
    buffer_consume(&stream->in, taken);
    stream_trim_buffer(&stream->in);
}

void stream_schedule_input(struct stream *stream)
{
    if (stream->connection != CONNECTION_DIALING && may_read(stream)) {
        stream_set_input(stream, INPUT_WAITING);
    }
}

/* ---- TLS ---- */

/* Fails the stream. Sends the TLS alert only if the kernel accepts it without blocking. */
static void fail_handshake(struct stream *stream)
{
    uv_buf_t alert = uv_buf_init((char *)stream->encrypted.data, (unsigned)stream->encrypted.len);

    if (stream->writing.len == 0 && alert.len != 0) {
        (void)uv_try_write(&stream->uv.stream, &alert, 1);
    }
    stream_fail(stream, STREAM_INSECURE, tls_reason(stream->tls));
}

static void report_secured(struct stream *stream)
{
    stream_schedule_flush(stream); /* send any output held back during the handshake */
    if (stream->connection == CONNECTION_REACHED) {
        stream->connection = CONNECTION_UP;
        stream->events->connected(stream->arg);
    } else {
        stream->events->secured(stream->arg, tls_key_name(stream->tls));
    }
}

enum err stream_subject(const struct stream *stream, struct buffer *out)
{
    return stream->tls != NULL ? tls_subject(stream->tls, out) : ERR_OK;
}

static void take_encrypted(struct stream *stream, const uint8_t *bytes, size_t len)
{
    struct buffer *plain = stream->in.len != 0 ? &stream->in : &stream->hub->plain;

    stream_hub_start_budget(stream->hub);
    enum tls_state state = tls_take(stream->tls, bytes, len, plain, &stream->encrypted);
    if (state == TLS_FAILED) {
        buffer_clear(plain);
        fail_handshake(stream);
        return;
    }
    if (stream->encrypted.len != 0) {
        stream_schedule_flush(stream);
    }
    bool was_secured = stream_is_secured(stream);
    if (state != TLS_HANDSHAKE) {
        stream->security = state == TLS_ENDED ? SECURITY_ENDED : SECURITY_SECURED;
    }
    if (stream_is_secured(stream) && !was_secured) {
        report_secured(stream);
    }
    if (plain == &stream->in) {
        take_own(stream);
    } else {
        take_shared(stream, plain->data, plain->len);
        buffer_clear(plain);
    }
}

/* Switches to TLS. The bytes in stream->in arrived after the last unencrypted frame, so they are already TLS data. */
static void switch_to_tls(struct stream *stream)
{
    struct buffer rest = stream->in;

    stream->security = SECURITY_HANDSHAKE;
    stream->in = (struct buffer){0};
    take_encrypted(stream, rest.data, rest.len);
    buffer_done(&rest);
}

static bool has_hung_up(const struct stream *stream)
{
    uint8_t byte = 0;

    return recv(stream_fd(stream), &byte, 1, MSG_PEEK | MSG_DONTWAIT) == 0;
}

/* The first byte tells whether the other side speaks TLS. A client that has given up waiting costs no handshake. */
static void decide_tls(struct stream *stream, uint8_t first)
{
    stream->security = SECURITY_PLAIN;
    if (first != TLS_FIRST_BYTE) {
        return;
    }
    if (has_hung_up(stream)) {
        stream_fail(stream, STREAM_CLOSED, "closed during the TLS handshake");
        return;
    }
    stream->tls = tls_new_server(stream->offered_tls);
    stream->security = SECURITY_HANDSHAKE;
}

/* ---- reading ---- */

/* True if incoming bytes must be decrypted. */
static bool is_encrypted(const struct stream *stream)
{
    return stream->security >= SECURITY_HANDSHAKE;
}

/* Returns room for STREAM_READ_BYTES. */
static uint8_t *room_to_read(struct stream *stream)
{
    return stream->in.len != 0 && !is_encrypted(stream)
               ? buffer_reserve(&stream->in, STREAM_READ_BYTES)
               : stream->hub->read_bytes;
}

static void on_read_end(struct stream *stream, ssize_t status)
{
    stream_hub_start_budget(stream->hub);
    if (status == UV_EOF && stream->tls != NULL && !stream_is_secured(stream)) {
        stream_fail(stream, STREAM_CLOSED, "closed during the TLS handshake");
    } else if (status == UV_EOF && stream->in.len != 0) {
        stream_fail(stream, STREAM_MALFORMED, "closed in the middle of a frame");
    } else if (status == UV_EOF) {
        stream_fail(stream, STREAM_CLOSED, "closed by the other side");
    } else {
        stream_fail(stream, STREAM_LOST, uv_strerror((int)status));
    }
}

/* Call after frames were delivered: switches to TLS, and pauses or continues reading. */
static void after_delivery(struct stream *stream)
{
    if (!stream_is_over(stream) && stream->security == SECURITY_NEXT) {
        switch_to_tls(stream);
    }
    if (stream_is_over(stream)) {
        return;
    }
    make_room_for_partial(stream);
    if (!may_read(stream)) {
        stream_set_input(stream, INPUT_STOPPED);
        stream_schedule_flush(stream); /* the flush decides whether reading may resume */
    } else if (stream->in.len != 0 && stream_has_to_wait(stream)) {
        stream_schedule_input(stream);
    } else if (stream->security == SECURITY_ENDED) {
        on_read_end(stream, UV_EOF);
    } else {
        stream_start_reading(stream);
    }
}

/* Handles the result of a read into room_to_read: a number of bytes, 0 if none were there, or a libuv error. */
static void take_read(struct stream *stream, const uint8_t *bytes, ssize_t count)
{
    if (count < 0) {
        on_read_end(stream, count);
    }
    if (count <= 0) {
        return;
    }
    stream->hub->is_busy = true;
    stream->rank = stream->rank == STREAM_NEW ? STREAM_ADMITTED : stream->rank;
    if (stream->security == SECURITY_OFFERED) {
        decide_tls(stream, bytes[0]);
    }
    if (stream_is_over(stream)) {
        stream_hub_start_budget(stream->hub);
    } else if (is_encrypted(stream)) {
        take_encrypted(stream, bytes, (size_t)count);
    } else if (stream->in.len != 0) {
        stream->in.len += (size_t)count;
        take_own(stream);
    } else {
        take_shared(stream, bytes, (size_t)count);
    }
}

/* libuv passes a buffer without room on to on_read, as UV_ENOBUFS. One that is not NULL means that the stream waits. */
static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *buf)
{
    struct stream *stream = handle->data;

    (void)suggested;
    *buf = stream_has_to_wait(stream)
               ? uv_buf_init((char *)stream->hub->read_bytes, 0)
               : uv_buf_init((char *)room_to_read(stream), STREAM_READ_BYTES);
}

static void on_read(uv_stream_t *uv_stream, ssize_t count, const uv_buf_t *buf)
{
    struct stream *stream = uv_stream->data;

    if (count == UV_ENOBUFS && buf->base != NULL) {
        stream_set_input(stream, INPUT_WAITING);
    } else if (count != 0 && !stream_is_over(stream)) {
        take_read(stream, (const uint8_t *)buf->base, count);
        after_delivery(stream);
    }
}

/* Reads without libuv, which would serve the waiting sockets in its own order. */
static void read_now(struct stream *stream)
{
    uint8_t *room = room_to_read(stream);
    ssize_t count = read(stream_fd(stream), room, STREAM_READ_BYTES);

    if (count >= 0) {
        take_read(stream, room, count != 0 ? count : UV_EOF);
    } else if (errno != EAGAIN && errno != EINTR) {
        on_read_end(stream, uv_translate_sys_error(errno));
    }
}

void stream_take_input(struct stream *stream)
{
    take_own(stream);
    if (stream->input == INPUT_STOPPED && may_read(stream) && !stream_has_to_wait(stream) &&
        stream->security != SECURITY_NEXT && stream->security != SECURITY_ENDED) {
        read_now(stream);
    }
    after_delivery(stream);
}

void stream_start_reading(struct stream *stream)
{
    if (stream->input != INPUT_STOPPED || stream->connection == CONNECTION_DIALING ||
        !may_read(stream)) {
        return;
    }
    int status = uv_read_start(&stream->uv.stream, on_alloc, on_read);
    if (status == 0) {
        stream_set_input(stream, INPUT_POLLED);
    } else {
        stream_fail(stream, STREAM_LOST, uv_strerror(status));
    }
}

void stream_pause(struct stream *stream)
{
    stream->is_paused = true;
}

void stream_resume(struct stream *stream)
{
    stream->is_paused = false;
    stream_schedule_input(stream);
}

void stream_end(struct stream *stream)
{
    stream->life = stream->life == LIFE_OPEN ? LIFE_ENDING : stream->life;
    if (!may_read(stream)) {
        stream_set_input(stream, INPUT_STOPPED);
    }
    stream_schedule_flush(stream);
}
