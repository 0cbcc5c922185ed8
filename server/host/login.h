/* SPDX-License-Identifier: Apache-2.0
 *
 * SASL authentication of ZooKeeper clients: DIGEST-MD5 with a file of names and passwords, and GSSAPI (Kerberos)
 * with a keytab. Event loop thread only.
 *
 * Messages about the file of passwords name only the number of a line.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "server/host/config.h"

/* True if a SASL mechanism is configured, or is needed. */
static inline bool login_is_wanted(const struct config *config)
{
    return config->sasl_users[0] != '\0' || config->sasl_keytab[0] != '\0' ||
           config->plain == PLAIN_LOGIN;
}

/* Reads the SASL files. Call once per process, because libsasl2 has global state. `config` must stay valid until exit.
 * Fails with ERR_CONFIG and a sentence in `error`. */
enum err login_begin(const struct config *config, struct buffer *error);

/* Reads the file of names and passwords again, if there is one. After an error it logs the reason, and keeps the old
 * users. */
void login_reload(void);

/* These implement the callbacks of the same names in struct replica_env. */
enum err login_step(void *context, struct login **login, const void *token, size_t len,
                    struct login_answer *out);
void login_free(void *context, struct login *login);
