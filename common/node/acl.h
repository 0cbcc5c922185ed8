/* SPDX-License-Identifier: Apache-2.0
 *
 * ZooKeeper's access control lists, in binary and in text form. A "line" is one entry of a list. Any thread may call
 * these functions.
 *
 * The binary form is used in rows, commands and answers. It is a sequence of lines, at most ACL_BYTES_MAX in total:
 *
 *     be32 permissions, u8 length of the scheme, scheme, be16 length of the id, id
 *
 * The text form is that of zkCli.sh. Each line is `SCHEME:ID:PERMISSIONS`, where the permissions are some of the
 * letters cdrwa. Lines are separated by commas.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buffer.h"
#include "common/base/err.h"

/* The permission bits, with ZooKeeper's values. */
enum acl_perm {
    ACL_READ = 1,
    ACL_WRITE = 2,
    ACL_CREATE = 4,
    ACL_DELETE = 8,
    ACL_ADMIN = 16,
    ACL_ALL = 31,
};

/* The mode of nodes that ZooKeeper clients create. This mode does not restrict ZooKeeper clients. Only the node's ACL
 * restricts them. If a mount shows such a node as a directory, the mount adds the search (x) bits. */
#define PLAIN_MODE 0644u

/* One line of an ACL. The pointers refer to the encoded list or to the caller's memory. */
struct acl_line {
    uint32_t perms;
    const uint8_t *scheme;
    const uint8_t *id;
    uint8_t scheme_len;
    uint16_t id_len;
};

/* The ACL world:anyone:cdrwa, which is equivalent to having no ACL. */
extern const struct acl_line acl_open;

/* Reads the line at *at and advances *at. False at the end, or if the bytes are malformed. */
bool acl_next(const uint8_t *list, size_t len, size_t *at, struct acl_line *out);

/* Appends a line to the list. On ERR_TOO_BIG the list is unchanged. */
enum err acl_append(struct buffer *list, const struct acl_line *line);

/* True if these bytes are a valid list. */
bool acl_is_valid(const uint8_t *list, size_t len);

/* True if the list is empty or equals acl_open. */
bool acl_is_open(const uint8_t *list, size_t len);

bool acl_is_scheme(const struct acl_line *line, const char *scheme);

/* True if the line's id is world:anyone. */
bool acl_is_anyone(const struct acl_line *line);

/* True if `list` grants all that `other` does, to the same id or to world:anyone. Neither list may be empty. */
bool acl_covers(const uint8_t *list, size_t len, const uint8_t *other, size_t other_len);

/* True if a client is allowed to put this line into an ACL. The allowed lines are world:anyone, digest:USER:HASH,
 * ip:ADDRESS, ip:ADDRESS/BITS, sasl:USER and x509:NAME. NAME is the name in a certificate. */
bool acl_is_allowed(const struct acl_line *line);

/* True if the client's address is in the network of `line`. Both arguments have the scheme ip, and the id of `client`
 * is the address. */
bool acl_is_in_network(const struct acl_line *client, const struct acl_line *line);

/* Parses the text of an ACL, and replaces the content of *out with the result. The ACL must have 1 to ACL_LINES_MAX
 * lines, and at most ACL_BYTES_MAX bytes. Every line must pass acl_is_allowed. Otherwise fails with ERR_ACL_INVALID. */
enum err acl_parse(const char *text, size_t len, struct buffer *out);

/* Appends the text form of a list. An empty list prints as acl_open. */
void acl_print(const uint8_t *list, size_t len, struct buffer *out);
