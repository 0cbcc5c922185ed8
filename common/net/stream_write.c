/* SPDX-License-Identifier: Apache-2.0
 *
 * The output side of a stream: collects output during an iteration, encrypts it and hands it to libuv.
 */
#include <sys/param.h>

#include "common/base/check.h"
#include "common/net/stream_internal.h"

#define KEEP_BYTES    (64u * KIB)  /* larger buffers are freed when they are empty */
#define BACKLOG_BYTES (1u * MIB)   /* above this much unsent output, no frames are delivered */
#define ENCRYPT_BYTES (256u * KIB) /* bytes encrypted at a time */

static bool is_overfull(const struct stream *stream)
{
    return !stream->events->is_asking && stream_unsent_bytes(stream) > SEND_QUEUE_BYTES_MAX;
}

struct buffer *stream_send_begin(struct stream *stream)
{
    if (stream->life != LIFE_OPEN || stream->fault != FAULT_NONE) {
        return NULL;
    }
    if (is_overfull(stream)) {
        stream->fault = FAULT_FULL;
        stream_schedule_flush(stream);
        return NULL;
    }
    return &stream->out;
}

size_t stream_unsent_bytes(const struct stream *stream)
{
    return stream->out.len - stream->out_encrypted + stream->encrypted.len + stream->writing.len -
           stream->written;
}

bool stream_is_backlogged(const struct stream *stream)
{
    return stream_unsent_bytes(stream) > BACKLOG_BYTES;
}

bool stream_moves(struct stream *stream)
{
    /* Measure progress by the total number of bytes that the kernel has accepted. The amount of unsent output cannot
     * show progress. That amount stays constant if a client sends a new request after each answer. */
    uint64_t taken = stream->handed_bytes - uv_stream_get_write_queue_size(&stream->uv.stream);
    bool has_taken = taken != stream->seen_bytes;

    stream->seen_bytes = taken;
    return has_taken || stream_unsent_bytes(stream) == 0;
}

/* ---- writing ---- */

void stream_trim_buffer(struct buffer *buffer)
{
    if (buffer->len == 0 && buffer->capacity > KEEP_BYTES) {
        buffer_done(buffer);
    }
}

void stream_trim(struct stream *stream)
{
    if (stream->out.len == 0) {
        buffer_done(&stream->out);
    }
    if (stream->encrypted.len == 0) {
        buffer_done(&stream->encrypted);
    }
}

/* Encrypts the next part of the output. */
static void encrypt_next(struct stream *stream)
{
    struct buffer *out = &stream->out;
    size_t count = MIN(out->len - stream->out_encrypted, ENCRYPT_BYTES);

    if (tls_send(stream->tls, out->data + stream->out_encrypted, count, &stream->encrypted) !=
        ERR_OK) {
        stream->fault = FAULT_UNSENDABLE;
        return;
    }
    stream->out_encrypted += count;
    /* Compact the buffer only after more than half of it has been encrypted. This limits copying. */
    if (stream->out_encrypted > out->len / 2) {
        buffer_consume(out, stream->out_encrypted);
        stream->out_encrypted = 0;
        stream_trim_buffer(out);
    }
}

/* True if each answer needs its own TLS record. A peer with a certificate needs this, because it might use ZooKeeper's
 * C client. That client polls the socket instead of asking OpenSSL. So it would miss a second answer in the same
 * record. */
static bool needs_own_records(const struct stream *stream)
{
    return stream_is_secured(stream) && tls_key_name(stream->tls)[0] == '\0';
}

void stream_send_end(struct stream *stream, enum err err)
{
    if (err != ERR_OK && stream->fault == FAULT_NONE) {
        stream->fault = err == ERR_LIMIT ? FAULT_FULL : FAULT_UNSENDABLE;
    }
    while (stream->fault == FAULT_NONE && needs_own_records(stream) &&
           stream->out_encrypted < stream->out.len) {
        encrypt_next(stream);
    }
    stream_schedule_flush(stream);
}

/* Returns the buffer to write next. Sets FAULT_UNSENDABLE if the output cannot be encrypted. */
static struct buffer *find_next(struct stream *stream)
{
    if (stream->tls == NULL) {
        return &stream->out;
    }
    if (stream->encrypted.len == 0 && stream_is_secured(stream) && stream->out.len != 0) {
        encrypt_next(stream);
    }
    return &stream->encrypted;
}

static bool may_write(const struct stream *stream)
{
    return stream->connection != CONNECTION_DIALING && stream->writing.len == 0 &&
           !stream_is_over(stream) && stream->fault == FAULT_NONE;
}

void stream_send_now(struct stream *stream)
{
    if (!may_write(stream)) {
        return;
    }
    struct buffer *next = find_next(stream);
    uv_buf_t all = uv_buf_init((char *)next->data, (unsigned)next->len);
    int written = next->len != 0 ? uv_try_write(&stream->uv.stream, &all, 1) : 0;

    if (written > 0) {
        stream->handed_bytes += (size_t)written;
        buffer_consume(next, (size_t)written);
        stream_trim_buffer(next);
    }
}

static void on_written(uv_write_t *request, int status)
{
    struct stream *stream = request->data;

    buffer_done(&stream->writing);
    stream->written = 0;
    if (stream_is_over(stream)) {
        return;
    }
    if (status != 0) {
        stream_fail(stream, STREAM_LOST, uv_strerror(status));
    } else if (stream->rank == STREAM_URGENT) {
        stream_flush(stream);
    } else if (stream->flush_list == NULL) {
        stream_continue_flush(stream); /* Thousands of sockets can have room at once. */
    }
}

/* Starts a write request for the bytes that the kernel has not accepted yet. Takes over their buffer to avoid a large
 * copy. The peer is slow, so the stream keeps no other buffer meanwhile. */
static void write_rest(struct stream *stream, struct buffer *bytes, size_t written)
{
    CHECK(stream->writing.data == NULL);
    stream->writing = *bytes;
    *bytes = (struct buffer){0};
    stream_trim(stream);
    stream->write.data = stream;
    stream->written = written;
    uv_buf_t rest = uv_buf_init((char *)stream->writing.data + written,
                                (unsigned)(stream->writing.len - written));
    int status = uv_write(&stream->write, &stream->uv.stream, &rest, 1, on_written);
    if (status != 0) {
        stream_fail(stream, STREAM_LOST, uv_strerror(status));
    }
}

static void write_now(struct stream *stream, struct buffer *bytes)
{
    uv_buf_t all = uv_buf_init((char *)bytes->data, (unsigned)bytes->len);
    int status = uv_try_write(&stream->uv.stream, &all, 1);

    if (status < 0 && status != UV_EAGAIN) {
        stream_fail(stream, STREAM_LOST, uv_strerror(status));
        return;
    }
    size_t written = status > 0 ? (size_t)status : 0;
    stream->handed_bytes += bytes->len;
    if (written < bytes->len) {
        write_rest(stream, bytes, written);
    } else {
        buffer_clear(bytes);
        stream_trim_buffer(bytes);
    }
}

static void write_all(struct stream *stream)
{
    while (may_write(stream)) {
        struct buffer *next = find_next(stream);
        if (next->len == 0 || stream->fault != FAULT_NONE) {
            return;
        }
        write_now(stream, next);
        if (next == &stream->encrypted && stream_is_time_over(stream)) {
            stream_schedule_flush(stream);
            return;
        }
    }
}

/* Closes once all output is written. With TLS it first sends close_notify. */
static void finish(struct stream *stream)
{
    if (stream->tls != NULL && stream->life == LIFE_ENDING) {
        stream->life = LIFE_FAREWELL;
        tls_end(stream->tls, &stream->encrypted);
        write_all(stream);
    }
    if (stream_unsent_bytes(stream) == 0) {
        stream_close(stream);
    }
}

static void report_fault(struct stream *stream)
{
    switch (stream->fault) {
    case FAULT_NONE:
        break;
    case FAULT_CONNECT:
        stream_fail(stream, STREAM_CONNECT_FAILED, uv_strerror(stream->connect_status));
        break;
    case FAULT_UNSENDABLE:
        stream_fail(stream, STREAM_UNSENDABLE, "a message is too large, or TLS has failed");
        break;
    case FAULT_FULL:
        stream_fail(stream, STREAM_FULL, "the other side does not read its messages");
        break;
    }
}

void stream_flush(struct stream *stream)
{
    write_all(stream);
    if (stream->fault == FAULT_NONE && is_overfull(stream)) {
        stream->fault = FAULT_FULL;
    }
    report_fault(stream);
    if (stream_is_over(stream)) {
        return;
    }
    if (stream->is_backlogged && !stream_is_backlogged(stream)) {
        stream->is_backlogged = false;
        stream_schedule_input(stream);
    }
    if (stream_unsent_bytes(stream) != 0) {
        return;
    }
    if (stream->life != LIFE_OPEN) {
        finish(stream);
    } else if (stream->events->drained != NULL) {
        stream->events->drained(stream->arg);
        if (stream->flush_list != NULL && !stream_is_over(stream)) {
            stream_continue_flush(stream);
        }
    }
}
