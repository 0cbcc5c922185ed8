/* SPDX-License-Identifier: Apache-2.0
 *
 * The output side of a stream: collects output during a turn, encrypts it and hands it to libuv.
 */
#include <sys/param.h>

#include "common/check.h"
#include "common/net/stream_internal.h"

#define KEEP_BYTES    (64u * KIB)  /* larger buffers are freed when they are empty */
#define BACKLOG_BYTES (1u * MIB)   /* above this much unsent output, no frames are delivered */
#define ENCRYPT_BYTES (256u * KIB) /* bytes encrypted at a time */

void stream_forget_large(struct stream *stream)
{
    stream->hub->large_bytes -= stream->large_bytes;
    stream->large_bytes = 0;
}

static bool is_overfull(const struct stream *stream)
{
    return !stream->events->is_asking &&
           stream_unsent_bytes(stream) > SEND_QUEUE_BYTES_MAX + stream->large_bytes;
}

struct buffer *stream_send_begin(struct stream *stream)
{
    if (stream_is_over(stream) || stream->ending || stream->no_memory || stream->is_full) {
        return NULL;
    }
    if (is_overfull(stream)) {
        stream->is_full = true;
        stream_schedule_flush(stream);
        return NULL;
    }
    return &stream->out;
}

void stream_send_large(struct stream *stream, size_t bytes)
{
    stream->large_bytes += bytes;
    stream->hub->large_bytes += bytes;
}

size_t stream_unsent_bytes(const struct stream *stream)
{
    return stream->out.len - stream->out_encrypted + stream->encrypted.len + stream->writing.len -
           stream->written;
}

size_t stream_ordinary_bytes(const struct stream *stream)
{
    size_t bytes = stream_unsent_bytes(stream);

    return bytes - MIN(bytes, stream->large_bytes);
}

bool stream_is_backlogged(const struct stream *stream)
{
    return stream_unsent_bytes(stream) > BACKLOG_BYTES;
}

bool stream_moves(struct stream *stream, bool *out_is_slow)
{
    /* Measure progress by the total number of bytes that the kernel has accepted. The amount of unsent output cannot
     * show progress. That amount stays constant if a client sends a new request after each answer. */
    uint64_t taken = stream->handed_bytes - uv_stream_get_write_queue_size(&stream->uv.stream);
    bool has_taken = taken != stream->seen_bytes;

    *out_is_slow = has_taken && stream_is_backlogged(stream);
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

/* Encrypts the next part of the output. Returns false if there is no memory. */
static bool encrypt_next(struct stream *stream)
{
    struct buffer *out = &stream->out;
    size_t count = MIN(out->len - stream->out_encrypted, ENCRYPT_BYTES);

    if (tls_send(stream->tls, out->data + stream->out_encrypted, count, &stream->encrypted) !=
        ERR_OK) {
        return false;
    }
    stream->out_encrypted += count;
    /* Compact the buffer only after more than half of it has been encrypted. This limits copying. */
    if (stream->out_encrypted > out->len / 2) {
        buffer_consume(out, stream->out_encrypted);
        stream->out_encrypted = 0;
        stream_trim_buffer(out);
    }
    return true;
}

/* True if each answer needs its own TLS record. A peer with a certificate needs this, because it might use ZooKeeper's
 * C client. That client polls the socket instead of asking OpenSSL. So it would miss a second answer in the same
 * record. */
static bool needs_own_records(const struct stream *stream)
{
    return stream->is_secured && tls_key_name(stream->tls)[0] == '\0';
}

void stream_send_end(struct stream *stream, enum err err)
{
    stream->no_memory = stream->no_memory || err != ERR_OK;
    while (!stream->no_memory && needs_own_records(stream) &&
           stream->out_encrypted < stream->out.len) {
        stream->no_memory = !encrypt_next(stream);
    }
    stream_schedule_flush(stream);
}

/* Returns the buffer to write next. Sets no_memory if the output cannot be encrypted. */
static struct buffer *find_next(struct stream *stream)
{
    if (stream->tls == NULL) {
        return &stream->out;
    }
    if (stream->encrypted.len == 0 && stream->is_secured && stream->out.len != 0 &&
        !encrypt_next(stream)) {
        stream->no_memory = true;
    }
    return &stream->encrypted;
}

void stream_send_now(struct stream *stream)
{
    if (!stream->is_connected || stream->is_writing || stream_is_over(stream) ||
        stream->no_memory) {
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

    stream->is_writing = false;
    buffer_clear(&stream->writing);
    stream->written = 0;
    stream_trim_buffer(&stream->writing);
    if (stream_is_over(stream)) {
        return;
    }
    if (status != 0) {
        stream_fail(stream, STREAM_LOST, uv_strerror(status));
    } else {
        stream_flush(stream);
    }
}

/* Starts a write request for the bytes that the kernel has not accepted yet. Swaps buffers to avoid a large copy. */
static void write_rest(struct stream *stream, struct buffer *bytes, size_t written)
{
    struct buffer empty = stream->writing;

    CHECK(!stream->is_writing && empty.len == 0);
    stream->writing = *bytes;
    *bytes = empty;
    stream->write.data = stream;
    stream->written = written;
    uv_buf_t rest = uv_buf_init((char *)stream->writing.data + written,
                                (unsigned)(stream->writing.len - written));
    int status = uv_write(&stream->write, &stream->uv.stream, &rest, 1, on_written);
    if (status != 0) {
        stream_fail(stream, STREAM_LOST, uv_strerror(status));
        return;
    }
    stream->is_writing = true;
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
    while (stream->is_connected && !stream->is_writing && !stream_is_over(stream)) {
        struct buffer *next = find_next(stream);
        if (stream->no_memory) {
            stream_fail(stream, STREAM_NO_MEMORY, "out of memory");
            return;
        }
        if (next->len == 0) {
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
    if (stream->tls != NULL && !stream->has_sent_close) {
        stream->has_sent_close = true;
        tls_end(stream->tls, &stream->encrypted);
        write_all(stream);
    }
    if (stream_unsent_bytes(stream) == 0) {
        stream_close(stream);
    }
}

void stream_flush(struct stream *stream)
{
    if (stream_is_over(stream)) {
        return;
    }
    if (stream->dial_status != 0) {
        stream_fail(stream, STREAM_CONNECT_FAILED, uv_strerror(stream->dial_status));
        return;
    }
    if (stream->no_memory) {
        stream_fail(stream, STREAM_NO_MEMORY, "out of memory");
        return;
    }
    write_all(stream);
    if (stream_is_over(stream)) {
        return;
    }
    if (stream->is_full || is_overfull(stream)) {
        stream_fail(stream, STREAM_FULL, "the other side does not read its messages");
        return;
    }
    if (stream->ending && stream_unsent_bytes(stream) == 0) {
        finish(stream);
        return;
    }
    if (!stream_is_backlogged(stream)) {
        stream_forget_large(stream);
    }
    if (stream->is_backlogged && !stream_is_backlogged(stream)) {
        stream->is_backlogged = false;
        stream_schedule_input(stream);
    }
}
