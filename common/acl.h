/* SPDX-License-Identifier: Apache-2.0
 *
 * ZooKeeper's access control lists, as bytes and as text. A "line" is one entry of a list. Any thread.
 *
 * As bytes, in rows, commands and answers, a list is a run of lines: be32 permissions, length of the
 * scheme (a byte), scheme, be16 length of the id, id; at most ACL_BYTES_MAX. As text a line is
 * `SCHEME:ID:PERMISSIONS`, the permissions some of the letters cdrwa, and the lines are separated by commas, as in
 * zkCli.sh.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/buffer.h"
#include "common/err.h"

/* The permission bits, with ZooKeeper's values. */
enum acl_perm {
    ACL_READ = 1,
    ACL_WRITE = 2,
    ACL_CREATE = 4,
    ACL_DELETE = 8,
    ACL_ADMIN = 16,
    ACL_ALL = 31,
};

/* The mode of nodes created by ZooKeeper clients, which only ACLs restrict. Mounts add the bits that a directory
 * needs. */
#define PLAIN_MODE 0644u

/* One line; points into the list, or at memory of the caller. */
struct acl_line {
    uint32_t perms;
    const uint8_t *scheme;
    const uint8_t *id;
    uint8_t scheme_len;
    uint16_t id_len;
};

/* world:anyone:cdrwa: the same as no list at all. */
extern const struct acl_line acl_open;

/* Reads the line at *at and advances *at. False at the end, or if the bytes are malformed. */
bool acl_next(const uint8_t *list, size_t len, size_t *at, struct acl_line *out);

/* ERR_MEMORY, ERR_TOO_BIG leave the list as it was. */
enum err acl_append(struct buffer *list, const struct acl_line *line);

/* True if these bytes are a valid list. */
bool acl_is_valid(const uint8_t *list, size_t len);

/* True if the list is empty or equals acl_open. */
bool acl_is_open(const uint8_t *list, size_t len);

bool acl_is_scheme(const struct acl_line *line, const char *scheme);

/* True if the line's id is world:anyone. */
bool acl_is_anyone(const struct acl_line *line);

/* True if a client may put this line into an ACL: world:anyone, an id of digest (USER:HASH), of ip (ADDRESS or
 * ADDRESS/BITS), of sasl (a user) or of x509 (the name in a certificate). */
bool acl_is_allowed(const struct acl_line *line);

/* True if the address in the id of `client` lies in the network of `line`. Both have the scheme ip. */
bool acl_is_in_network(const struct acl_line *client, const struct acl_line *line);

/* Parses text into *out, replacing its content. There must be 1 to ACL_LINES_MAX lines, all allowed.
 * ERR_ACL_INVALID, also for more than ACL_BYTES_MAX; ERR_MEMORY. */
enum err acl_parse(const char *text, size_t len, struct buffer *out);

/* Appends the text of a list. An empty list prints as acl_open. ERR_MEMORY. */
enum err acl_print(const uint8_t *list, size_t len, struct buffer *out);
