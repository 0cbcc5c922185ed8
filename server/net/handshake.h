/* SPDX-License-Identifier: Apache-2.0
 *
 * The first two messages of a connection between replicas, the same in both directions: a hello (identity and
 * nonce), then the proof of the shared key:
 *
 *     HMAC-SHA256(key, role byte of the sender, hello of the dialer, hello of the acceptor)
 *
 * with the hellos in packed form. The nonces prevent replay, and the role byte prevents reflection. The proofs cover
 * both hellos, so an intermediary cannot alter them, for example to turn off encryption. If both sides encrypt, TLS
 * follows, with a secret derived in the same way from a role byte of its own.
 *
 * A replica may know a second, older key, so that the key can be rotated host by host. It sends a proof for each
 * key, and both sides use the dialer's newest key that they share. Not thread safe.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/buffer.h"
#include "common/err.h"
#include "common/frame.h"
#include "net/tls.h"
#include "server/replica.h"

#define HANDSHAKE_KEYS_MAX 2u
#define HANDSHAKE_TLS_NAME "peer" /* the key's name in TLS */

struct handshake_key {
    const uint8_t *bytes;
    size_t len;
};

/* The keys of this replica, shared by all its connections. */
struct handshake_self {
    struct handshake_key key[HANDSHAKE_KEYS_MAX]; /* the newest first */
    size_t key_count;
};

struct handshake {
    bool is_dialer;
    struct buffer own;   /* our hello, packed */
    struct buffer other; /* the peer's hello, packed; empty: not received yet */
    /* From the peer's hello. Trust it only after handshake_take reports done. */
    struct replica_hello said;
    bool is_bulk;
    bool is_encrypting; /* both sides encrypt: TLS follows the proofs */
    size_t key;         /* index of the agreed key among our keys */
};

void handshake_done(struct handshake *handshake);

/* Appends the frame of our hello; is_bulk: a connection for a snapshot. ERR_MEMORY. */
enum err handshake_begin(struct handshake *handshake, const struct replica_hello *own,
                         bool is_dialer, bool is_bulk, struct buffer *out);

/* Handles a frame from the peer. In reply to its hello, appends our proof to `out`. *out_done: the peer has proved
 * the key. ERR_MALFORMED, ERR_PROTOCOL_VERSION, ERR_STRANGER (wrong proof), ERR_MEMORY. */
enum err handshake_take(struct handshake *handshake, const struct handshake_self *self,
                        const struct frame *frame, struct buffer *out, bool *out_done);

/* The key for TLS on this connection, after the proofs. ERR_MEMORY. */
enum err handshake_tls_key(const struct handshake *handshake, const struct handshake_self *self,
                           struct tls_psk *out);
