/* SPDX-License-Identifier: Apache-2.0
 *
 * Names and paths of the tree. Names are bytes without '/' and NUL, not "." and ".."; each caller passes its length
 * limit, NAME_BYTES_MAX at most. Paths are absolute: "/" or "/name/name", without a trailing slash.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"

/* ERR_OK, ERR_BAD_NAME or ERR_NAME_TOO_LONG. */
enum err path_name_check(const uint8_t *name, size_t len, size_t name_max);

/* Checks each name of the path. ERR_OK, ERR_BAD_NAME or ERR_NAME_TOO_LONG. */
enum err path_check(const char *path, size_t len, size_t name_max);

/* Outputs the name after *offset in a checked path, and advances *offset. Returns 0 at the end, else 1. */
int path_next(const char *path, size_t len, size_t *offset, const char **out_name,
              size_t *out_name_len);

/* Splits a checked path other than "/" into parent path length ("/a/b" -> 2; "/a" -> 1: "/") and
 * name. */
void path_split(const char *path, size_t len, size_t *out_parent_len, const char **out_name,
                size_t *out_name_len);

/* True if `path` is `top` or lies below it. The root may be given as "/" or as empty. */
bool path_is_within(const void *path, size_t len, const void *top, size_t top_len);
