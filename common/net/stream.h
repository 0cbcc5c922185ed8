/* SPDX-License-Identifier: Apache-2.0
 *
 * One connection as a stream of frames. A stream splits its input into frames, batches its output into one system call
 * per iteration of the event loop, and closes exactly once. The interface is the same for TCP and unix sockets,
 * with or without TLS.
 *
 * All streams of an event loop share a hub. In each iteration, the owner of the loop calls stream_hub_resume, does its own
 * work, calls stream_hub_flush, and then waits for I/O. Call all functions from the loop thread.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>
#include <sys/socket.h>
#include <uv.h>

#include "common/base/buffer.h"
#include "common/base/err.h"
#include "common/net/lookup.h"
#include "common/net/tls.h"
#include "common/wire/frame.h"

struct stream;

TAILQ_HEAD(stream_list, stream);

/* The order in which waiting input is served. */
enum stream_rank {
    STREAM_URGENT,   /* stream_events.is_urgent */
    STREAM_ADMITTED, /* oldest first */
    STREAM_NEW,      /* accepted, but nothing read yet; newest first */
    STREAM_RANKS,
};

struct stream_hub {
    uv_loop_t *loop;
    struct stream_list changed;               /* streams with something to write or to close */
    struct stream_list continued;             /* streams that only go on with a long output */
    struct stream_list waiting[STREAM_RANKS]; /* streams whose input waits for a later iteration */
    struct lookup_list lookups; /* host name lookups; they can outlive their streams */
    uint8_t *read_bytes;        /* shared read buffer for streams without a partial frame */
    struct buffer plain;        /* shared buffer for decrypted input */
    size_t count;               /* streams that are not yet freed */
    bool has_output_backlog;    /* the last stream_hub_flush had no time for all new output */
    bool is_busy;               /* a stream had an event since the last stream_hub_flush began */
    bool is_suspended;          /* set by the owner: only urgent streams deliver frames */
    uint64_t iteration;
    uint64_t
        iteration_ns; /* time budget of each phase of an iteration, normally STREAM_ITERATION_NS */
    uint64_t iteration_end_ns; /* end of the current phase; 0 if the phase has not begun */
};

#define STREAM_ITERATION_NS 3000000u

enum stream_break {
    STREAM_CLOSED,         /* the other side has closed, between two frames */
    STREAM_LOST,           /* the network or the remote machine failed */
    STREAM_CONNECT_FAILED, /* stream_dial only */
    STREAM_MALFORMED,      /* invalid frame, or end of stream within a frame */
    STREAM_FULL,           /* unsent output exceeds SEND_QUEUE_BYTES_MAX */
    STREAM_UNSENDABLE,     /* the output could not be packed or encrypted */
    STREAM_INSECURE,       /* no TLS, a wrong key, or data altered in transit */
};

struct stream_events {
    /* If set, the stream's work is never postponed to a later iteration of the event loop. Links between replicas need this,
     * because a replica treats silence as a failure. */
    bool is_urgent;
    /* Set if this side sends requests and receives answers. The stream then delivers incoming frames even if much
     * output is unsent. SEND_QUEUE_BYTES_MAX does not apply, so the stream's owner must limit the output. */
    bool is_asking;
    /* Looks for a frame at the start of the bytes. If NULL, frame_parse is used. */
    enum frame_state (*cut)(void *arg, const uint8_t *bytes, size_t len, struct frame *out);
    /* Called only after stream_dial. The connection is open and, if a key is used, the peer has proved that it knows
     * the key. */
    void (*connected)(void *arg);
    /* Called when TLS is established after stream_offer_tls or stream_begin_tls. Both sides have proved that they know
     * the key `key_name`. If the name is empty, the peer has presented a certificate instead (stream_subject). */
    void (*secured)(void *arg, const char *key_name);
    /* A whole frame, valid during the call. */
    void (*frame)(void *arg, const struct frame *frame);
    /* Optional. Called by a flush when the kernel has accepted all output. */
    void (*drained)(void *arg);
    /* Reports that the stream has failed. `reason` is a sentence and is valid only during the call. This callback runs
     * at most once, and never after stream_close. Only `closed` follows. The owner must call stream_close, now or
     * later. */
    void (*broken)(void *arg, enum stream_break what, const char *reason);
    /* The stream is closed and freed. This is always the last event. */
    void (*closed)(void *arg);
};

/* The hub must outlive its streams. */
void stream_hub_init(struct stream_hub *hub, uv_loop_t *loop);
void stream_hub_done(struct stream_hub *hub);

/* Serves the postponed input. Input is postponed if its stream is paused or an iteration runs out of time. */
void stream_hub_resume(struct stream_hub *hub);

/* False if this iteration should spend no time on long outputs, because pings or their answers may be waiting. */
bool stream_hub_allows_bulk(const struct stream_hub *hub);

/* Writes the output queued since the last call. Returns true if the event loop must run again without waiting. */
bool stream_hub_flush(struct stream_hub *hub);

/* Takes ownership of the descriptor of a TCP or unix connection. */
struct stream *stream_accept(struct stream_hub *hub, int fd, const struct stream_events *events,
                             void *arg);

struct stream_target {
    const char *host; /* a name, an address, or the path of a unix socket */
    uint16_t port;
    const struct tls_psk *key; /* NULL: not encrypted */
};

/* Starts connecting to the target. Copies `to` and everything that `to` points to.
 * Every failure is reported later through the `broken` callback. Each call takes the next address of a host name. */
struct stream *stream_dial(struct stream_hub *hub, const struct stream_target *to,
                           const struct stream_events *events, void *arg);

/* Call when a dialed stream has reached the right peer. The next stream_dial of its host name uses the same address. */
void stream_note_worked(struct stream *stream);

/* Call when the peer of an accepted stream has proved that it is `host`. A stream_dial of that name can then use the
 * peer's address while the name server is away. */
void stream_note_peer(struct stream *stream, const char *host, uint16_t port);

/* Resolves a host name ahead of time, so that a later stream_dial does not depend on the name server. */
void stream_hub_resolve(struct stream_hub *hub, const char *host, uint16_t port);

/* ---- TLS ---- */

/* Allows the peer to begin the connection with TLS. Call right after stream_accept. `server` must outlive the
 * stream. */
void stream_offer_tls(struct stream *stream, const struct tls_server *server);

/* Switches the connection to TLS. The output that is already queued stays unencrypted, and so does the current input
 * frame. The client side passes a `key`, which is copied. The server side passes a `server`, which must outlive the
 * stream. Further output is held back until the handshake is done. */
void stream_begin_tls(struct stream *stream, const struct tls_psk *key,
                      const struct tls_server *server);

/* Calls tls_subject for the other side. Appends nothing if the stream is not encrypted. */
enum err stream_subject(const struct stream *stream, struct buffer *out);

/* ---- sending ---- */

/* Returns the buffer for outgoing frames. Pack the frames into it, then call stream_send_end. Returns NULL if the
 * stream is ended, broken or full. The caller must then drop the message. */
struct buffer *stream_send_begin(struct stream *stream);
/* `err` is the result of packing the frames. If it is an error, the next flush fails the stream: with STREAM_FULL
 * for ERR_LIMIT, otherwise with STREAM_UNSENDABLE. */
void stream_send_end(struct stream *stream, enum err err);

/* Writes as much queued output as the kernel accepts now. Invokes no callback; the next stream_hub_flush writes the
 * rest and reports errors. */
void stream_send_now(struct stream *stream);

/* Lets the kernel hold only about `bytes` that it has not sent yet. Urgent output then does not wait behind megabytes
 * in the kernel. Has no effect on a unix socket, whose buffer is small. */
void stream_limit_kernel_queue(struct stream *stream, size_t bytes);

/* Frees the output buffers that are empty. */
void stream_trim(struct stream *stream);

/* Bytes queued but not yet taken by the kernel. */
size_t stream_unsent_bytes(const struct stream *stream);
/* True if the kernel has accepted output since the last call, or if no output is pending. */
bool stream_moves(struct stream *stream);

/* stream_pause stops the delivery after the current frame. stream_resume restarts the delivery in the next iteration. */
void stream_pause(struct stream *stream);
void stream_resume(struct stream *stream);

/* Stops delivering frames, and closes the stream once all output is written. There is no timeout. If the peer does not
 * read, the owner must call stream_close. */
void stream_end(struct stream *stream);

/* Closes now. A second call has no effect. */
void stream_close(struct stream *stream);

/* After stream_dial: true if the other host has accepted the connection. */
bool stream_is_reached(const struct stream *stream);

/* After STREAM_INSECURE: true if the other side does not know the key, or has another secret for it. */
bool stream_is_key_refused(const struct stream *stream);

/* The descriptor; -1 while there is none. */
int stream_fd(const struct stream *stream);

/* Writes the peer's address as "127.0.0.1:4711" or "[::1]:4711". Writes "unix" for a unix socket, and "?" if the
 * address is unknown. */
void stream_address(const struct stream *stream, char *to, size_t to_bytes);

/* Writes the IP address that the stream has dialed for a name. Returns false if it has resolved none. */
bool stream_resolved_address(const struct stream *stream, char *to, size_t to_bytes);

bool stream_is_unix(const struct stream *stream);
