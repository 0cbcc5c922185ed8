/* SPDX-License-Identifier: Apache-2.0
 *
 * In the images of UBI, AlmaLinux and Amazon Linux, each tool of coreutils is a `#!` line for one program. So the kernel shows
 * `mkdir L` as
 *
 *     /usr/bin/coreutils --coreutils-prog-shebang=mkdir /usr/bin/mkdir L
 */
#pragma once

#include <stddef.h>

/* `line` has `len` bytes, in which a NUL ends each argument. Returns how many of them stand before the tool's name, here `mkdir L`.
 * Returns 0 for any other command line. */
size_t coreutils_prefix_len(const char *line, size_t len);
