/* SPDX-License-Identifier: Apache-2.0
 *
 * The input side of a stream: turns the bytes of a socket into frames. Also holds the hub. The invariants are in
 * stream_internal.h.
 */
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/check.h"
#include "common/net/stream_internal.h"

#define READ_BYTES (256u * KIB)

/* ---- state and closing ---- */

bool stream_is_over(const struct stream *stream)
{
    return stream->closing || stream->broken;
}

void stream_schedule_flush(struct stream *stream)
{
    if (!stream->is_changed && !stream->closing) {
        stream->is_changed = true;
        if (stream->events->is_urgent) {
            TAILQ_INSERT_HEAD(&stream->hub->changed, stream, in_changed);
        } else {
            TAILQ_INSERT_TAIL(&stream->hub->changed, stream, in_changed);
        }
    }
}

static void leave_lists(struct stream *stream)
{
    if (stream->is_changed) {
        stream->is_changed = false;
        TAILQ_REMOVE(&stream->hub->changed, stream, in_changed);
    }
    if (stream->is_resumed) {
        stream->is_resumed = false;
        TAILQ_REMOVE(&stream->hub->resumed, stream, in_resumed);
    }
}

void stream_release(struct stream *stream)
{
    const struct stream_events *events = stream->events;
    void *arg = stream->arg;

    if (!stream->closed || stream->resolving) {
        return;
    }
    stream_forget_large(stream);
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

    stream->closed = true;
    stream_release(stream);
}

void stream_close(struct stream *stream)
{
    if (stream->closing) {
        return;
    }
    leave_lists(stream);
    stream->closing = true;
    stream_stop_resolving(stream);
    uv_close(&stream->uv.handle, on_closed);
}

static void stop_reading(struct stream *stream)
{
    if (stream->is_reading) {
        stream->is_reading = false;
        (void)uv_read_stop(&stream->uv.stream);
    }
}

void stream_fail(struct stream *stream, enum stream_break what, const char *reason)
{
    if (stream_is_over(stream)) {
        return;
    }
    stream->broken = true;
    stream->hub->is_busy = true;
    stop_reading(stream);
    leave_lists(stream);
    if (stream->ending) {
        stream_close(stream); /* the owner has called stream_end and needs no `broken` */
        return;
    }
    stream->events->broken(stream->arg, what, reason);
}

/* ---- delivering frames ---- */

static bool may_deliver(const struct stream *stream)
{
    return !stream_is_over(stream) && !stream->ending && !stream->is_paused &&
           !stream->is_backlogged;
}

/* True if the stream is allowed to read from its socket. A handshake continues even while the delivery of frames is
 * stopped. */
static bool may_read(const struct stream *stream)
{
    return may_deliver(stream) ||
           (!stream_is_over(stream) && stream->tls != NULL && !stream->is_secured);
}

/* Uses a cheap clock with a resolution of a few milliseconds. */
static uint64_t now_ns(void)
{
    struct timespec now = {0};

    (void)clock_gettime(CLOCK_MONOTONIC_COARSE, &now);
    return (uint64_t)now.tv_sec * 1000000000u + (uint64_t)now.tv_nsec;
}

bool stream_is_time_over(const struct stream *stream)
{
    const struct stream_hub *hub = stream->hub;

    return !stream->events->is_urgent && hub->turn_end_ns != 0 && now_ns() >= hub->turn_end_ns;
}

/* True if the stream's next frame must wait for a later turn. */
static bool has_to_wait(const struct stream *stream)
{
    return stream_is_time_over(stream) || (stream->hub->is_suspended && !stream->events->is_urgent);
}

/* Starts the time budget of the current phase of the turn, unless it is running already. */
static void start_time_budget(struct stream_hub *hub)
{
    if (hub->turn_end_ns == 0) {
        hub->turn_end_ns = now_ns() + hub->turn_ns;
    }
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
    while (offset < len && may_deliver(stream) && !stream->is_tls_next && !has_to_wait(stream)) {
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
            start_time_budget(stream->hub);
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
    if (stream->in.len >= READ_BYTES / 8 && stream->partial_bytes > stream->in.len) {
        (void)buffer_reserve(&stream->in, stream->partial_bytes - stream->in.len);
    }
}

/* Delivers frames from a buffer that all streams share, and copies the remaining bytes into the stream's own `in`. */
static void take_shared(struct stream *stream, const uint8_t *bytes, size_t len)
{
    size_t taken = cut_frames(stream, bytes, len);

    if (!stream_is_over(stream) && !stream->ending && taken < len &&
        buffer_append(&stream->in, bytes + taken, len - taken) != ERR_OK) {
        stream_fail(stream, STREAM_NO_MEMORY, "out of memory");
    }
}

/* Delivers frames from `in`. */
static void take_own(struct stream *stream)
{
    size_t taken = cut_frames(stream, stream->in.data, stream->in.len);

    if (stream_is_over(stream) || stream->ending) {
        return;
    }
    buffer_consume(&stream->in, taken);
    stream_trim_buffer(&stream->in);
}

void stream_schedule_input(struct stream *stream)
{
    if (!stream->is_resumed && may_deliver(stream)) {
        stream->is_resumed = true;
        stream->resumed_turn = stream->hub->turn;
        TAILQ_INSERT_TAIL(&stream->hub->resumed, stream, in_resumed);
    }
}

/* ---- TLS ---- */

/* Fails the stream. Sends the TLS alert only if the kernel accepts it without blocking. */
static void fail_handshake(struct stream *stream)
{
    uv_buf_t alert = uv_buf_init((char *)stream->encrypted.data, (unsigned)stream->encrypted.len);

    if (!stream->is_writing && alert.len != 0) {
        (void)uv_try_write(&stream->uv.stream, &alert, 1);
    }
    stream_fail(stream, STREAM_INSECURE, tls_reason(stream->tls));
}

static void report_secured(struct stream *stream)
{
    stream->is_secured = true;
    stream_schedule_flush(stream); /* send any output held back during the handshake */
    if (stream->is_dialed) {
        stream->is_dialed = false;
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

    start_time_budget(stream->hub);
    enum tls_state state = tls_take(stream->tls, bytes, len, plain, &stream->encrypted);
    if (state == TLS_FAILED) {
        buffer_clear(plain);
        fail_handshake(stream);
        return;
    }
    if (stream->encrypted.len != 0) {
        stream_schedule_flush(stream);
    }
    stream->has_received_close = state == TLS_ENDED;
    if (!stream->is_secured && state != TLS_HANDSHAKE) {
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

    if (stream->tls == NULL) {
        stream_fail(stream, STREAM_NO_MEMORY, "out of memory");
        return;
    }
    stream->is_tls_next = false;
    stream->in = (struct buffer){0};
    take_encrypted(stream, rest.data, rest.len);
    buffer_done(&rest);
}

/* The first byte tells whether the other side speaks TLS. */
static void decide_tls(struct stream *stream, uint8_t first)
{
    const struct tls_server *server = stream->offers_tls;

    stream->offers_tls = NULL;
    if (first == TLS_FIRST_BYTE) {
        stream->tls = tls_new_server(server);
        if (stream->tls == NULL) {
            stream_fail(stream, STREAM_NO_MEMORY, "out of memory");
        }
    }
}

/* ---- reading ---- */

/* True if incoming bytes must be decrypted. */
static bool is_encrypted(const struct stream *stream)
{
    return stream->tls != NULL && !stream->is_tls_next;
}

static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *buf)
{
    struct stream *stream = handle->data;
    uint8_t *room = stream->hub->read_bytes;

    (void)suggested;
    /* Skip the read if the stream must wait for a later turn. No input is lost. The kernel reports the waiting sockets
     * again, oldest first. */
    stream->is_read_skipped = has_to_wait(stream);
    if (stream->is_read_skipped) {
        *buf = uv_buf_init(NULL, 0);
        return;
    }
    if (stream->in.len != 0 && !is_encrypted(stream)) {
        room = buffer_reserve(&stream->in, READ_BYTES);
    }
    /* If there is no memory, the buffer is empty, and libuv calls on_read with UV_ENOBUFS. */
    *buf = uv_buf_init((char *)room, room == NULL ? 0 : READ_BYTES);
}

static void on_read_end(struct stream *stream, ssize_t status)
{
    start_time_budget(stream->hub);
    if (status == UV_EOF && stream->tls != NULL && !stream->is_secured) {
        stream_fail(stream, STREAM_CLOSED, "closed during the TLS handshake");
    } else if (status == UV_EOF && stream->in.len != 0) {
        stream_fail(stream, STREAM_MALFORMED, "closed in the middle of a frame");
    } else if (status == UV_EOF) {
        stream_fail(stream, STREAM_CLOSED, "closed by the other side");
    } else if (status == UV_ENOBUFS) {
        stream_fail(stream, STREAM_NO_MEMORY, "out of memory");
    } else {
        stream_fail(stream, STREAM_LOST, uv_strerror((int)status));
    }
}

/* Call after frames were delivered: switches to TLS, and pauses or continues reading. */
static void after_delivery(struct stream *stream)
{
    if (!stream_is_over(stream) && stream->is_tls_next) {
        switch_to_tls(stream);
    }
    if (stream_is_over(stream)) {
        return;
    }
    make_room_for_partial(stream);
    if (!may_read(stream)) {
        stop_reading(stream);
        stream_schedule_flush(stream); /* the flush decides whether reading may resume */
    } else if (stream->in.len != 0 && has_to_wait(stream)) {
        stop_reading(stream);
        stream_schedule_input(stream);
    } else if (stream->has_received_close) {
        on_read_end(stream, UV_EOF);
    } else {
        stream_start_reading(stream);
    }
}

static void on_read(uv_stream_t *uv_stream, ssize_t count, const uv_buf_t *buf)
{
    struct stream *stream = uv_stream->data;
    const uint8_t *bytes = (const uint8_t *)buf->base;

    if (stream_is_over(stream) || count == 0 || stream->is_read_skipped) {
        return;
    }
    if (count < 0) {
        on_read_end(stream, count);
        return;
    }
    stream->hub->is_busy = true;
    if (stream->offers_tls != NULL) {
        decide_tls(stream, bytes[0]);
    }
    if (is_encrypted(stream)) {
        take_encrypted(stream, bytes, (size_t)count);
    } else if (stream->in.len != 0) {
        stream->in.len += (size_t)count;
        take_own(stream);
    } else {
        take_shared(stream, bytes, (size_t)count);
    }
    after_delivery(stream);
}

void stream_start_reading(struct stream *stream)
{
    if (stream->is_reading || !stream->is_connected || !may_read(stream)) {
        return;
    }
    int status = uv_read_start(&stream->uv.stream, on_alloc, on_read);
    stream->is_reading = status == 0;
    if (status != 0) {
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
    stream->ending = true;
    if (!may_read(stream)) {
        stop_reading(stream);
    }
    stream_schedule_flush(stream);
}

/* ---- hub ---- */

enum err stream_hub_init(struct stream_hub *hub, uv_loop_t *loop)
{
    *hub = (struct stream_hub){
        .loop = loop, .read_bytes = malloc(READ_BYTES), .turn_ns = STREAM_TURN_NS};
    TAILQ_INIT(&hub->changed);
    TAILQ_INIT(&hub->resumed);
    return hub->read_bytes != NULL ? ERR_OK : ERR_MEMORY;
}

void stream_hub_done(struct stream_hub *hub)
{
    CHECK_OP(hub->count, ==, 0u);
    lookup_list_done(&hub->lookups);
    buffer_done(&hub->plain);
    free(hub->read_bytes);
    hub->read_bytes = NULL;
}

void stream_hub_resume(struct stream_hub *hub)
{
    struct stream *stream = TAILQ_FIRST(&hub->resumed);

    hub->turn_end_ns = 0;
    hub->turn++;
    /* Stop at the first stream that was resumed during this loop. Such streams are at the end of the list and must wait
     * for the next turn. */
    while (stream != NULL && stream->resumed_turn != hub->turn) {
        if (has_to_wait(stream)) {
            stream = TAILQ_NEXT(stream, in_resumed);
            continue;
        }
        TAILQ_REMOVE(&hub->resumed, stream, in_resumed);
        stream->is_resumed = false;
        take_own(stream);
        after_delivery(stream);
        /* Restart from the head of the list, because a callback might have removed any other stream. */
        stream = TAILQ_FIRST(&hub->resumed);
    }
}

bool stream_hub_flush(struct stream_hub *hub)
{
    struct stream *stream = NULL;

    hub->is_busy = false;
    hub->turn_end_ns = 0;
    while ((stream = TAILQ_FIRST(&hub->changed)) != NULL && !stream_is_time_over(stream)) {
        TAILQ_REMOVE(&hub->changed, stream, in_changed);
        stream->is_changed = false;
        start_time_budget(hub);
        stream_flush(stream);
    }
    hub->turn_end_ns = 0;
    return hub->is_busy || !TAILQ_EMPTY(&hub->resumed) || !TAILQ_EMPTY(&hub->changed);
}
