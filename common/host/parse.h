/* SPDX-License-Identifier: Apache-2.0
 *
 * Parses numbers, sizes, durations, modes and addresses, and refuses all bad input.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"

/* Parses the whole text as a decimal number in [min, max]. ERR_INVALID leaves *out unchanged. */
enum err parse_u64(const char *text, uint64_t min, uint64_t max, uint64_t *out);

/* Like parse_u64, for a number of bytes such as 4096, 64MB, 1.5G or "10 GiB", in either case. All units are
 * powers of 1024. */
enum err parse_bytes(const char *text, uint64_t min, uint64_t max, uint64_t *out);

/* Like parse_u64, for a duration such as 500ms, 1.5h, 1h30m or "2 days". A number alone counts in steps of unit_ms, and
 * is refused if that is 0. */
enum err parse_duration(const char *text, uint64_t unit_ms, uint64_t min_ms, uint64_t max_ms,
                        uint64_t *out_ms);

/* Parses a duration with units at the start of *at, and advances *at past it and past the blanks after it. If it returns
 * false, *at and *out_ms are undefined. */
bool parse_duration_prefix(const char **at, uint64_t *out_ms);

/* Parses an octal mode such as 0755 or 755. */
enum err parse_mode(const char *text, uint32_t *out);

/* Parses "host:port", "[v6]:port", "host" or "unix:/path". A missing port means default_port. For "unix:/path", the
 * host is the path and the port is 0. Stores the host as a C string in `host`, which has room for host_bytes bytes.
 * Fails with ERR_INVALID for any other text. */
enum err parse_address(const char *text, uint16_t default_port, char *host, size_t host_bytes,
                       uint16_t *out_port);

/* True if `host` is a loopback address. `host` comes from parse_address. A host name that merely begins with "127" does
 * not count, because such a name can resolve to any address. */
bool parse_is_loopback(const char *host);
/* The same for HOST:PORT. */
bool parse_is_loopback_address(const char *address);

/* True if this is a valid key name: 1 to KEY_NAME_BYTES_MAX ASCII letters, digits and .-_@ */
bool parse_is_key_name(const void *text, size_t len);

/* The source of a mount: SERVERS[,key=FILE][,SUBTREE]. */
struct source {
    size_t servers_len; /* SERVERS is the prefix of this length */
    const char *key;    /* the path of a key file; NULL: none */
    size_t key_len;
    const char *subtree; /* runs to the end of the source; NULL: none */
};

/* Splits a mount source into its parts. SUBTREE begins with a slash. After HOST:PORT, the comma before SUBTREE is
 * optional. */
void parse_source(const char *source, struct source *out);
