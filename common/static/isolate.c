/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps a static program from loading code of its host. NSS modules and OpenSSL's providers need the host's C library,
 * and would crash beside ours. So names come only from files and DNS, and openssl.cnf is not read.
 */
#include <nss.h>
#include <openssl/crypto.h>
#include <stddef.h>

#include "common/base/check.h"

__attribute__((constructor)) static void isolate(void)
{
    static const char *const from_files[] = {"passwd", "group", "initgroups", "services",
                                             "protocols"};

    CHECK(__nss_configure_lookup("hosts", "files dns") == 0);
    for (size_t i = 0; i < sizeof from_files / sizeof from_files[0]; i++) {
        CHECK(__nss_configure_lookup(from_files[i], "files") == 0);
    }
    CHECK(OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG, NULL) == 1);
}
