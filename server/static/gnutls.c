/* SPDX-License-Identifier: Apache-2.0
 *
 * Takes the place of GnuTLS in the static quorumd. Debian's libmicrohttpd refers to it, but GnuTLS cannot be linked
 * statically, and the status page never turns on that library's TLS (MHD_USE_TLS). If another version of libmicrohttpd
 * needs more functions, the link fails and names them.
 */
#include <stdlib.h>

#include "common/base/check.h"

/* libmicrohttpd calls these two at the start and the end of every program. */
int gnutls_global_init(void);
void gnutls_global_deinit(void);

int gnutls_global_init(void)
{
    return 0;
}

void gnutls_global_deinit(void)
{
}

void *(*gnutls_malloc)(size_t bytes) = malloc;

static void never_called(void)
{
    CHECK(!"libmicrohttpd has called GnuTLS");
}

#define ABSENT(name) void gnutls_##name(void) __attribute__((alias("never_called")))

ABSENT(alpn_set_protocols);
ABSENT(bye);
ABSENT(certificate_allocate_credentials);
ABSENT(certificate_free_credentials);
ABSENT(certificate_server_set_request);
ABSENT(certificate_set_dh_params);
ABSENT(certificate_set_retrieve_function2);
ABSENT(certificate_set_retrieve_function3);
ABSENT(certificate_set_x509_key_mem);
ABSENT(certificate_set_x509_key_mem2);
ABSENT(certificate_set_x509_trust_mem);
ABSENT(cipher_get);
ABSENT(credentials_set);
ABSENT(deinit);
ABSENT(dh_params_deinit);
ABSENT(dh_params_import_pkcs3);
ABSENT(dh_params_init);
ABSENT(handshake);
ABSENT(init);
ABSENT(priority_deinit);
ABSENT(priority_init);
ABSENT(priority_set);
ABSENT(protocol_get_version);
ABSENT(psk_allocate_server_credentials);
ABSENT(psk_free_server_credentials);
ABSENT(psk_set_server_credentials_function);
ABSENT(record_check_pending);
ABSENT(record_get_direction);
ABSENT(record_recv);
ABSENT(record_send);
ABSENT(session_get_ptr);
ABSENT(session_set_ptr);
ABSENT(strerror);
ABSENT(transport_set_int2);
