/* SPDX-License-Identifier: Apache-2.0
 *
 * One side of a TLS connection as bytes in and bytes out: no socket, no loop. TLS 1.3 with a key that both
 * sides know (RFC 8446, 2.2), which authenticates both. Each connection has secrets of its own (psk_dhe_ke), so
 * that a key which becomes known later opens no recorded one. There are no early data, tickets or
 * resumed sessions: a ticket would outlive its key.
 *
 * A side that accepts may have a certificate too. Then TLS 1.2 and 1.3 are also spoken with those who show one
 * of the same authority. A ticket that such a client has from another server is ignored.
 *
 * One thread at a time for each struct tls.
 */
#ifndef QUORUMFS_NET_TLS_H
#define QUORUMFS_NET_TLS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/buffer.h"
#include "common/err.h"
#include "common/limits.h"

/* The first byte of each TLS connection; no other protocol of ours begins with it. */
#define TLS_FIRST_BYTE 0x16u

struct tls_psk {
    char name[KEY_NAME_BYTES_MAX + 1];
    uint8_t secret[KEY_SECRET_BYTES];
};

/* Whom a side accepts. */
struct tls_server {
    /* Whether there is a key of this name, which anybody may have sent; it is copied to *out. */
    bool (*find)(void *arg, const char *name, struct tls_psk *out);
    void *arg;
    const struct tls_certificates *certificates; /* NULL: only keys; outlives the connections */
};

struct tls_certificates;

/* Reads the certificate (with those between it and the authority behind it), its key, and the certificates of the
 * authorities whose clients are accepted, all as PEM. An authority need not be a root. ERR_CONFIG, also for a key with a
 * pass phrase: `error` gets a sentence with the file. */
enum err tls_certificates_read(const char *certificate, const char *key, const char *authorities,
                               struct tls_certificates **out, struct buffer *error);
/* New connections use those of `from`, which is freed. */
void tls_certificates_replace(struct tls_certificates *certificates, struct tls_certificates *from);
void tls_certificates_free(struct tls_certificates *certificates); /* NULL is fine */

/*     HANDSHAKE ---> SECURED ---> ENDED
 *         |             |
 *         +-------------+-------> FAILED */
enum tls_state {
    TLS_HANDSHAKE, /* nothing can be sent yet */
    TLS_SECURED,   /* both sides have proved the key, or shown a certificate */
    TLS_ENDED,     /* the other side has said that nothing comes any more; one can still send */
    TLS_FAILED,    /* tls_reason tells why; what was put into `out` is still to be sent */
};

struct tls;

/* The side that dials, with its key (copied), and the side that accepts, for which `server` outlives it. NULL: no
 * memory. */
struct tls *tls_new_client(const struct tls_psk *psk);
struct tls *tls_new_server(const struct tls_server *server);
void tls_free(struct tls *tls); /* NULL is fine */

/* Takes all of these bytes from the other side. Appends what they say to `plain`, and to `out` what
 * is to be sent back. A client begins with no bytes. */
enum tls_state tls_take(struct tls *tls, const void *bytes, size_t len, struct buffer *plain,
                        struct buffer *out);

/* Encrypts bytes into `out`; not during the handshake. ERR_MEMORY, ERR_CLOSED: it has failed. */
enum err tls_send(struct tls *tls, const void *bytes, size_t len, struct buffer *out);

/* Tells the other side that nothing comes any more. */
void tls_end(struct tls *tls, struct buffer *out);

/* The name of the key that was proved; "" before TLS_SECURED, and for who has shown a certificate. */
const char *tls_key_name(const struct tls *tls);

/* Appends whom the certificate of the other side names, as Java writes it (RFC 2253), such as "CN=web1,O=Example";
 * nothing if it has shown none. ERR_MEMORY. */
enum err tls_subject(const struct tls *tls, struct buffer *out);

/* Why it has failed, as a sentence for the log of this side. Valid as long as the struct. */
const char *tls_reason(const struct tls *tls);

#endif
