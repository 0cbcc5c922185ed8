/* SPDX-License-Identifier: Apache-2.0
 *
 * Declarations shared by client_conn.c, which accepts and reads the connections of clients, and client_send.c, which
 * writes to them. Private to these files.
 */
#pragma once

#include "server/net/client_conn.h"
#include "server/net/large_request.h"
#include "server/net/outbox.h"
#include "server/net/set_watches.h"

enum protocol {
    PROTOCOL_UNKNOWN, /* nothing received yet */
    PROTOCOL_NATIVE,
    PROTOCOL_ZOOKEEPER, /* packets with a be32 length prefix */
    PROTOCOL_WORD,      /* a four-letter word */
};

/*   SERVED <---> BACKLOGGED;  both lead to ENDING and to LEFT. */
enum conn_state {
    CONN_SERVED,
    CONN_BACKLOGGED, /* nothing is read until the client has read more of its messages */
    CONN_ENDING,     /* the connection closes when its outbox is sent */
    CONN_LEFT,       /* the client has disconnected, and its session is being closed */
};

struct client_conn {
    LIST_ENTRY(client_conn) link;
    TAILQ_ENTRY(client_conn) in_silent;
    enum conn_state state;
    bool is_refused; /* the client is remote and unencrypted, and the configuration forbids that */
    bool is_encrypted;    /* its TLS handshake is complete */
    bool is_silent;       /* in conns->silent: no complete message received yet */
    bool takes_pieces;    /* ClientHello.takes_pieces */
    bool has_used_outbox; /* since the outbox and the stream were last both empty */
    struct client_conns *conns;
    struct stream *stream;
    struct client *client;
    struct client_origin origin;
    struct tls_server tls;
    uint64_t secrets_zxid; /* tree_secrets.zxid of the key in the handshake */
    enum protocol protocol;
    struct set_watches set_watches;
    struct large_request large;
    struct outbox outbox;
    uint32_t too_large; /* length of a packet refused as too large; 0: none */
    uint64_t limit_ms;  /* deadline for closing the connection; 0: none */
    /* when the send queue last made progress or was empty, or 0 if not known yet */
    uint64_t moved_ms;
};

struct client_conns {
    struct stream_hub *hub;
    struct replica *replica;
    LIST_HEAD(, client_conn) all;
    TAILQ_HEAD(, client_conn) silent; /* the oldest first */
    size_t count;
    size_t count_max;
    struct outboxes outboxes;
    struct buffer packed;         /* the message that is being sent */
    size_t queued_bytes;          /* added to outboxes since the last sweep, without bodies */
    size_t iteration_large_bytes; /* large answers since client_conns_begin_iteration */
    const struct tls_certificates *certificates; /* NULL: none */
    enum plain_clients plain;
};

/* ---- client_send.c ---- */

/* Call after each message of the client. Stops reading if the client does not read its answers. */
void client_conn_check_backlog(struct client_conn *conn);

/* The callback `drained` of the stream. */
void client_conn_drained(void *arg);
