/* SPDX-License-Identifier: Apache-2.0
 *
 * The file with the key of a host without a replica, as `quorumctl key add` prints it:
 *
 *     # quorumfs key web1
 *     name = web1
 *     secret = BASE64
 *
 * The syntax is that of common/ini.h; `name` and `secret` are case-insensitive. Thread: any.
 */
#pragma once

#include <stdint.h>

#include "common/buffer.h"
#include "common/err.h"
#include "common/limits.h"

/* Reads a key file, which only its owner may access. `name` gets a C string. ERR_CONFIG: `error` gets a sentence that
 * begins with the file and, if there is one, the line at fault, and never shows the secret; `name` and `secret` are
 * unchanged. */
enum err key_file_read(const char *path, char name[KEY_NAME_BYTES_MAX + 1],
                       uint8_t secret[KEY_SECRET_BYTES], struct buffer *error);

/* Appends the text of such a file. ERR_MEMORY. */
enum err key_file_write(const char *name, const uint8_t secret[KEY_SECRET_BYTES],
                        struct buffer *out);
