/* SPDX-License-Identifier: Apache-2.0
 *
 * Declarations shared by tls.c and tls_certificates.c. Private to these files.
 */
#pragma once

#include <openssl/ssl.h>

#include "net/tls.h"

struct tls_certificates {
    SSL_CTX *context;
};

/* Returns a server context for pre-shared keys, to be freed with SSL_CTX_free. NULL: no memory. */
SSL_CTX *tls_make_server_context(void);

/* Appends a name as Java's X500Principal.getName does. ERR_MEMORY. */
enum err tls_append_name(const X509_NAME *name, struct buffer *out);
