/* SPDX-License-Identifier: Apache-2.0
 *
 * Declarations shared by stream.c (closing, reading), stream_hub.c (iterations), stream_open.c (accepting and dialing) and
 * stream_write.c (sending). Private to these files.
 */
#pragma once

#include "common/base/limits.h"
#include "common/net/stream.h"

/*   OPEN ---> ENDING ---> FAREWELL ---> CLOSING ---> CLOSED
 *     |          |            |            ^
 *     +----------+------------+-> BROKEN --+
 *
 * stream_close leads from each earlier state to CLOSING. No state is entered twice. */
enum stream_life {
    LIFE_OPEN,
    LIFE_ENDING,   /* after stream_end: the remaining output is being written */
    LIFE_FAREWELL, /* TLS only: close_notify is being written */
    LIFE_BROKEN,   /* the stream has failed, and waits for stream_close */
    LIFE_CLOSING,  /* libuv is closing the socket */
    LIFE_CLOSED,
};

/*   DIALING ---> REACHED ---> UP;  an accepted stream begins in UP. */
enum stream_connection {
    CONNECTION_DIALING,
    CONNECTION_REACHED, /* the socket is connected, but `connected` waits for the TLS handshake */
    CONNECTION_UP,
};

/*   PLAIN <--- OFFERED ---> HANDSHAKE ---> SECURED ---> ENDED
 *     |                         ^
 *     +-------> NEXT -----------+ */
enum stream_security {
    SECURITY_PLAIN,
    SECURITY_OFFERED, /* the first byte will show whether the peer uses TLS */
    SECURITY_NEXT,    /* TLS begins after the current frame */
    SECURITY_HANDSHAKE,
    SECURITY_SECURED,
    SECURITY_ENDED, /* the other side has sent close_notify */
};

/* Each state can follow each other one. */
enum stream_input {
    INPUT_STOPPED,
    INPUT_POLLED, /* libuv reads when bytes arrive */
    INPUT_WAITING, /* in hub->waiting, and not polled: libuv would report the socket again and again */
};

/* A failure that the next flush reports, because it was found in a call that must not invoke callbacks. */
enum stream_fault {
    FAULT_NONE,
    FAULT_CONNECT, /* see connect_status */
    FAULT_UNSENDABLE,
    FAULT_FULL, /* the output exceeds SEND_QUEUE_BYTES_MAX */
};

/* Invariants:
 *   1. A write request is under way exactly while `writing` has bytes; later output accumulates in `out`.
 *   2. The struct is freed only when its socket and `resolve.answered` are both closed.
 *   3. After `broken`, stream_end or stream_close no frame is delivered.
 *   4. A partial frame is stored in `in`, decrypted. A stream without a partial frame needs no input buffer.
 *   5. While more than BACKLOG_BYTES are unsent, no incoming frame is delivered, unless events->is_asking is set. So a
 *      peer that does not read its answers cannot cause more answers. Only unsolicited messages can fill the queue.
 *   6. With TLS, output is encrypted from `out` into `encrypted` and then written. Nothing from `out` is sent before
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
    TAILQ_ENTRY(stream) in_waiting;
    struct stream_list *flush_list; /* hub->changed, hub->continued or NULL; linked by in_changed */
    struct tls *tls;                /* NULL unless TLS has begun */
    const struct tls_server *offered_tls; /* for SECURITY_OFFERED */
    struct buffer writing;                /* bytes of the running write request */
    /* leading bytes of `writing` that the kernel accepted before the write request began */
    size_t written;
    struct buffer encrypted; /* bytes ready for the wire */
    struct buffer out;
    size_t out_encrypted; /* leading bytes of `out` that are already in `encrypted` */
    struct buffer in;
    size_t partial_bytes;  /* full length of the frame that has partly arrived, or 0 if unknown */
    uint64_t handed_bytes; /* total bytes passed to the kernel or to libuv */
    uint64_t seen_bytes;   /* total bytes that the kernel had accepted at the last stream_moves */
    int connect_status;    /* a libuv error, for FAULT_CONNECT */
    uint64_t waiting_iteration; /* the iteration in which the stream entered hub->waiting */
    uint64_t waiting_ns;        /* and the time */
    enum stream_life life;
    enum stream_connection connection;
    enum stream_security security;
    enum stream_input input;
    enum stream_fault fault;
    enum stream_rank rank;
    bool is_resolving;  /* the handle `resolve.answered` is open */
    bool is_paused;     /* the owner has called stream_pause */
    bool is_backlogged; /* too much output is unsent, so no frames are delivered */
};

#define STREAM_READ_BYTES (256u * KIB) /* of one read from a socket */

static inline bool stream_is_over(const struct stream *stream)
{
    return stream->life >= LIFE_BROKEN;
}

static inline bool stream_is_secured(const struct stream *stream)
{
    return stream->security >= SECURITY_SECURED;
}

/* ---- stream.c ---- */

/* Schedules the delivery of frames for the next iteration. Delivers nothing during this call. */
void stream_schedule_input(struct stream *stream);

/* Marks the stream as broken and tells the owner why. Only the event `closed` follows. */
void stream_fail(struct stream *stream, enum stream_break what, const char *reason);

/* Starts reading if the stream is connected and is allowed to deliver frames. */
void stream_start_reading(struct stream *stream);

/* Frees the stream and calls `closed`, but only if its socket and `resolve.answered` are both closed. */
void stream_release(struct stream *stream);

/* Serves a stream that has left hub->waiting: delivers its frames, and reads once. */
void stream_take_input(struct stream *stream);

/* ---- stream_hub.c ---- */

/* Schedules the stream for the next flush. */
void stream_schedule_flush(struct stream *stream);
/* Likewise, but behind all streams that have new output. */
void stream_continue_flush(struct stream *stream);
void stream_cancel_flush(struct stream *stream);

/* Changes stream->input, and keeps hub->waiting in step. */
void stream_set_input(struct stream *stream, enum stream_input input);

/* Starts the time budget of the current phase of the iteration, unless it is running already. */
void stream_hub_start_budget(struct stream_hub *hub);

/* True if the current phase of the iteration has used up its time budget. Always false for an urgent stream. */
bool stream_is_time_over(const struct stream *stream);

/* True if the stream's next input must wait for a later iteration. */
bool stream_has_to_wait(const struct stream *stream);

/* ---- stream_open.c ---- */

/* Stops waiting for the host name lookup. Does nothing if the stream is not waiting. */
void stream_stop_resolving(struct stream *stream);

/* ---- stream_write.c ---- */

/* Frees the memory of a buffer that is empty and large. */
void stream_trim_buffer(struct buffer *buffer);

/* True if so much output is unsent that no frames are delivered. */
bool stream_is_backlogged(const struct stream *stream);

/* Writes pending output. Then fails the stream, closes it or resumes its input, as needed. */
void stream_flush(struct stream *stream);
