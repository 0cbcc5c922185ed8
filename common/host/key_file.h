/* SPDX-License-Identifier: Apache-2.0
 *
 * A key file authenticates a host that runs no replica. `quorumctl key add` prints it in this form:
 *
 *     # quorumfs key web1
 *     name = web1
 *     secret = BASE64
 *
 * The syntax is that of common/host/ini.h; `name` and `secret` are case-insensitive. Any thread may call these functions.
 */
#pragma once

#include <stdint.h>

#include "common/base/buffer.h"
#include "common/base/err.h"
#include "common/base/limits.h"

/* Reads a key file. Refuses a file that group or others can access. `name` receives a C string. On failure, returns
 * ERR_CONFIG, leaves `name` and `secret` unchanged, and writes a sentence to `error`. The sentence begins with the file
 * name and the faulty line, if any. It never shows the secret. */
enum err key_file_read(const char *path, char name[KEY_NAME_BYTES_MAX + 1],
                       uint8_t secret[KEY_SECRET_BYTES], struct buffer *error);

/* The same for the content of a file. The sentence begins with `origin`. */
enum err key_file_parse(const char *origin, const struct buffer *bytes,
                        char name[KEY_NAME_BYTES_MAX + 1], uint8_t secret[KEY_SECRET_BYTES],
                        struct buffer *error);

/* Appends the text of a key file to `out`. */
void key_file_write(const char *name, const uint8_t secret[KEY_SECRET_BYTES], struct buffer *out);

struct key_fingerprint {
    char text[17];
};

/* Returns hexadecimal digits that tell secrets apart, and that everybody may see. They are empty if OpenSSL fails. */
struct key_fingerprint key_file_fingerprint(const uint8_t secret[KEY_SECRET_BYTES]);
