/* SPDX-License-Identifier: Apache-2.0
 *
 * One side of a TLS connection. It works on byte buffers, without a socket or event loop. It uses TLS 1.3 with a
 * pre-shared key (RFC 8446, 2.2), which authenticates both sides. Each connection has its own secrets (psk_dhe_ke), so
 * a key that leaks later cannot decrypt recorded traffic. Early data, tickets and resumed sessions are not supported,
 * because a ticket would still grant access after its key was removed.
 *
 * The server side may also have a certificate. It then also accepts TLS 1.2 and 1.3 from clients whose certificate was
 * issued by a configured authority. If such a client offers a ticket from another server, the ticket is ignored.
 *
 * Only one thread at a time may use a struct tls.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buffer.h"
#include "common/base/err.h"
#include "common/base/limits.h"
#include "common/host/validity.h"

/* The first byte of each TLS connection; no other protocol of ours begins with it. */
#define TLS_FIRST_BYTE 0x16u

struct tls_psk {
    char name[KEY_NAME_BYTES_MAX + 1];
    uint8_t secret[KEY_SECRET_BYTES];
};

/* The credentials that a server accepts. */
struct tls_server {
    /* Looks up a key by its name, which is untrusted input. If the key exists, copies it to *out and returns true. */
    bool (*find)(void *arg, const char *name, struct tls_psk *out);
    /* Returns true and copies the second secret of a key that is being replaced. May be NULL. */
    bool (*find_next)(void *arg, const char *name, uint8_t out[static KEY_SECRET_BYTES]);
    void *arg;
    /* The owner's keys may be out of date. A failed handshake then sends no alert, because the client would conclude
     * that its key was removed. */
    bool is_unsure;
    /* If this is NULL, the server accepts only keys. The certificates must outlive the connections. */
    const struct tls_certificates *certificates;
    /* With `certificates`: a client needs neither a key nor a certificate. The owner must authenticate it later. */
    bool accepts_anonymous;
};

/* Lets OpenSSL read its files now. Otherwise it reads them for the first connection. */
void tls_prepare(void);

struct tls_certificates;
struct x509_st; /* X509 of OpenSSL */

struct validity tls_validity_of(const struct x509_st *certificate);

/* Reads three PEM files. `certificate` holds the server's certificate, followed by its intermediates. `key` holds the
 * private key. `authorities` holds the trusted issuers of client certificates; an issuer need not be a root. On
 * failure, returns ERR_CONFIG and writes a sentence with the file name to `error`. A key that needs a pass phrase is
 * such a failure. An expired certificate is none, because clients with keys can still connect. The function logs a
 * warning for each certificate that needs attention (validity.h). */
enum err tls_certificates_read(const char *certificate, const char *key, const char *authorities,
                               struct tls_certificates **out, struct buffer *error);
/* Returns the period in which all of these certificates are valid. Accepts NULL. */
struct validity tls_certificates_validity(const struct tls_certificates *certificates);
/* Moves the content of `from` into `certificates`, and frees `from`. Only new connections use the new certificates. */
void tls_certificates_replace(struct tls_certificates *certificates, struct tls_certificates *from);
void tls_certificates_free(struct tls_certificates *certificates); /* accepts NULL */

/*     HANDSHAKE ---> SECURED ---> ENDED
 *         |             |
 *         +-------------+-------> FAILED */
enum tls_state {
    TLS_HANDSHAKE, /* nothing can be sent yet */
    TLS_SECURED,   /* both sides are authenticated, unless the server accepts_anonymous */
    TLS_ENDED,     /* the other side has sent close_notify; sending is still possible */
    TLS_FAILED,    /* tls_reason tells why; the bytes in `out` should still be sent */
};

struct tls;

/* tls_new_client creates the client side of a connection and copies the key. tls_new_server creates the server side.
 * `server` must outlive the connection. */
struct tls *tls_new_client(const struct tls_psk *psk);
struct tls *tls_new_server(const struct tls_server *server);
void tls_free(struct tls *tls); /* accepts NULL */

/* Processes all of these bytes, which were received from the peer. Appends the plaintext to `plain` and any reply to
 * `out`. A client starts the handshake by passing no bytes. */
enum tls_state tls_take(struct tls *tls, const void *bytes, size_t len, struct buffer *plain,
                        struct buffer *out);

/* Encrypts bytes and appends them to `out`. Must not be called during the handshake. Fails with ERR_CLOSED
 * if the connection has failed. */
enum err tls_send(struct tls *tls, const void *bytes, size_t len, struct buffer *out);

/* Writes close_notify to `out`. */
void tls_end(struct tls *tls, struct buffer *out);

/* Returns the name of the key that authenticated the connection. Returns "" before TLS_SECURED, or if the peer used a
 * certificate. */
const char *tls_key_name(const struct tls *tls);

/* Appends the subject of the peer's certificate in Java's format (RFC 2253), such as "CN=web1,O=Example". Appends
 * nothing if the peer has presented no certificate. Fails with ERR_TOO_BIG, or with ERR_MALFORMED if it has no text form. */
enum err tls_subject(const struct tls *tls, struct buffer *out);

/* The reason for a failure, as a sentence for the local log. Valid as long as the struct. */
const char *tls_reason(const struct tls *tls);

/* True if the handshake has failed because the two sides do not have the same key. */
bool tls_is_key_refused(const struct tls *tls);
