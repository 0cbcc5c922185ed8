/* SPDX-License-Identifier: Apache-2.0
 *
 * The short form of a name that is longer than NAME_MAX: the start of the name, a tilde, and the name's cookie. Native
 * clients can address the node by that form.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/limits.h"

/* Writes the short form as a C string, and returns its length. A name that is not too long is its own short form. */
size_t short_name_of(const void *name, size_t len, char out[static SHORT_NAME_BYTES_MAX + 1]);

/* True if the names are equal, or if one is the short form of the other. */
bool short_name_matches(const void *a, size_t a_len, const void *b, size_t b_len);

/* Extracts the cookie from a short form. Returns false if the name does not look like one. */
bool short_name_parse_cookie(const uint8_t *name, size_t len, uint64_t *out);
