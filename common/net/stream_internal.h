/* SPDX-License-Identifier: Apache-2.0
 *
 * Declarations shared by stream.c (closing, reading, the hub), stream_open.c (accepting and dialing), stream_write.c
 * (sending). Private to these files.
 */
#pragma once

#include "common/limits.h"
#include "common/net/stream.h"

/* Invariants:
 *   1. At most one write request is under way; later output accumulates in `out`.
 *   2. The struct is freed only when its socket and `resolve.answered` are both closed.
 *   3. After `broken`, stream_end or stream_close no frame is delivered.
 *   4. A partial frame is stored in `in`, decrypted. A stream without a partial frame needs no input buffer.
 *   5. While more than BACKLOG_BYTES are unsent, no incoming frame is delivered, unless events->is_asking is set. So a
 *      peer that does not read its answers cannot cause more answers. Only unsolicited messages can fill the queue.
 *   6. A turn has three phases: resumed input, output and new input. Each phase ends after hub->turn_ns, and its
 *      remaining work is done in the next turn, oldest first. Urgent streams are exempt from this limit.
 *   7. With TLS, output is encrypted from `out` into `encrypted` and then written. Nothing from `out` is sent before
 *      both sides are authenticated. */
struct stream {
    struct stream_hub *hub;
    const struct stream_events *events;
    void *arg;
    union {
        uv_handle_t handle;
        uv_stream_t stream;
        uv_pipe_t pipe;
        uv_tcp_t tcp;
    } uv;
    uv_connect_t connect;
    struct lookup_waiter resolve;
    uv_write_t write;
    TAILQ_ENTRY(stream) in_changed;
    TAILQ_ENTRY(stream) in_resumed;
    struct tls *tls; /* NULL unless TLS has begun */
    /* set until the first byte shows whether the peer uses TLS */
    const struct tls_server *offers_tls;
    struct buffer writing; /* bytes of the running write request */
    /* leading bytes of `writing` that the kernel accepted before the write request began */
    size_t written;
    struct buffer encrypted; /* bytes ready for the wire */
    struct buffer out;
    size_t out_encrypted; /* leading bytes of `out` that are already in `encrypted` */
    struct buffer in;
    size_t partial_bytes;  /* full length of the frame that has partly arrived, or 0 if unknown */
    size_t large_bytes;    /* bytes declared with stream_send_large */
    uint64_t handed_bytes; /* total bytes passed to the kernel or to libuv */
    uint64_t seen_bytes;   /* total bytes that the kernel had accepted at the last stream_moves */
    int dial_status;       /* an error of stream_dial, reported at the next flush */
    uint64_t resumed_turn; /* the turn in which the stream entered hub->resumed */
    bool is_unix;
    bool resolving; /* the handle `resolve.answered` is open */
    bool is_connected;
    bool is_dialed;          /* opened by stream_dial, and `connected` has not been called yet */
    bool is_tls_next;        /* TLS begins after the current frame */
    bool is_secured;         /* the handshake is done */
    bool has_sent_close;     /* we have sent TLS close_notify */
    bool has_received_close; /* the other side has sent close_notify */
    bool is_reading;
    bool is_writing;
    bool is_changed;      /* in hub->changed */
    bool is_resumed;      /* in hub->resumed */
    bool is_read_skipped; /* the read was postponed to a later turn (has_to_wait) */
    bool is_paused;       /* the owner has called stream_pause */
    bool is_backlogged;   /* too much output is unsent, so no frames are delivered */
    bool no_memory;       /* There was no memory for output, so the next flush fails the stream. */
    /* The output exceeds SEND_QUEUE_BYTES_MAX, so the next flush fails the stream. */
    bool is_full;
    bool ending;
    bool broken;
    bool closing;
    bool closed;
};

/* ---- stream.c ---- */

bool stream_is_over(const struct stream *stream);

/* Schedules the stream for the next flush. */
void stream_schedule_flush(struct stream *stream);

/* Schedules the delivery of frames for the next turn. Delivers nothing during this call. */
void stream_schedule_input(struct stream *stream);

/* Marks the stream as broken and tells the owner why. Only the event `closed` follows. */
void stream_fail(struct stream *stream, enum stream_break what, const char *reason);

/* Starts reading if the stream is connected and is allowed to deliver frames. */
void stream_start_reading(struct stream *stream);

/* Frees the stream and calls `closed`, but only if its socket and `resolve.answered` are both closed. */
void stream_release(struct stream *stream);

/* True if the current phase of the turn has used up its time budget (hub->turn_ns). Always false for an urgent
 * stream. */
bool stream_is_time_over(const struct stream *stream);

/* ---- stream_open.c ---- */

/* Stops waiting for the host name lookup. Does nothing if the stream is not waiting. */
void stream_stop_resolving(struct stream *stream);

/* ---- stream_write.c ---- */

/* Frees the memory of a buffer that is empty and large. */
void stream_trim_buffer(struct buffer *buffer);

/* Writes pending output. Then fails the stream, closes it or resumes its input, as needed. */
void stream_flush(struct stream *stream);

/* Stops counting the bytes of stream_send_large separately. */
void stream_forget_large(struct stream *stream);
