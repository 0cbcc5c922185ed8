/* SPDX-License-Identifier: Apache-2.0
 *
 * Names and paths of the tree. Names are bytes without '/' and NUL, not "." and ".."; each caller passes its length
 * limit, NAME_BYTES_MAX at most. Paths are absolute: "/" or "/name/name", without a trailing slash.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"

/* Checks one name. Fails with ERR_BAD_NAME or ERR_NAME_TOO_LONG. */
enum err path_name_check(const uint8_t *name, size_t len, size_t name_max);

/* Checks each name in the path. Fails with ERR_BAD_NAME or ERR_NAME_TOO_LONG. */
enum err path_check(const char *path, size_t len, size_t name_max);

/* Reads the next name of a validated path into *out_name. Starts at *offset, and advances *offset. Returns 1 if there
 * was a name, and 0 at the end. */
int path_next(const char *path, size_t len, size_t *offset, const char **out_name,
              size_t *out_name_len);

/* True if `path` is `top` or lies below it. The root may be given as "/" or as empty. */
bool path_is_within(const void *path, size_t len, const void *top, size_t top_len);
