/* SPDX-License-Identifier: Apache-2.0
 *
 * The members of an ensemble as ZooKeeper writes them, in /zookeeper/config and in the requests of
 * its clients to change them: a line each,
 *
 *     server.ID=HOST:PORT:PORT:ROLE;HOST:PORT
 *
 * with the ports for replicas and for elections, the role (participant or observer) and, after the semicolon, the
 * address for clients. Our replicas use one port for both purposes, so the second port is written as 0 and ignored
 * when read. (ZooKeeper's own reader, which its clients share, refuses a line in which the two are the same.) Pure;
 * any thread.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/buffer.h"
#include "common/err.h"
#include "common/limits.h"

struct quorum_server {
    uint64_t id;
    bool voter;
    char address[ADDRESS_BYTES_MAX + 1]; /* host:port for replicas */
    char clients[ADDRESS_BYTES_MAX + 1]; /* host:port; "": not given */
};

struct quorum_servers {
    size_t count;
    /* in the order of the text; ids and addresses differ */
    struct quorum_server server[MEMBERS_MAX];
};

const struct quorum_server *quorum_servers_find(const struct quorum_servers *servers, uint64_t id);

/* Appends the line. ERR_MEMORY, ERR_TOO_BIG. */
enum err quorum_text_put(struct buffer *out, const struct quorum_server *server);

/* Parses lines that end with a newline or a comma, and skips a line `version=...`. ERR_INVALID, with a sentence in
 * `error`: a malformed line, an invalid id, address or port, a duplicate id or address, or more than MEMBERS_MAX
 * servers. ERR_MEMORY. */
enum err quorum_text_read(const uint8_t *text, size_t len, struct quorum_servers *out,
                          struct buffer *error);

/* Reads ids with commas between them into `out`, which has room for MEMBERS_MAX. Errors as above. */
enum err quorum_text_read_ids(const uint8_t *text, size_t len, uint64_t *out, size_t *out_count,
                              struct buffer *error);
