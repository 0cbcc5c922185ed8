/* SPDX-License-Identifier: Apache-2.0
 *
 * Declarations shared by tls.c and tls_certificates.c. Private to these files.
 */
#pragma once

#include <openssl/ssl.h>

#include "common/net/tls.h"

/* The cipher suites of TLS 1.3 with SHA-256, which is the digest of our pre-shared keys. */
#define TLS_KEY_SUITES "TLS_AES_128_GCM_SHA256:TLS_CHACHA20_POLY1305_SHA256"

struct tls_certificates {
    SSL_CTX *context;
    struct validity validity;
};

/* Returns a server context for pre-shared keys, or NULL if OpenSSL fails. Free it with SSL_CTX_free. */
SSL_CTX *tls_make_server_context(void);

/* Appends a name in the format of Java's X500Principal.getName. Fails like tls_subject. */
enum err tls_append_name(const X509_NAME *name, struct buffer *out);
