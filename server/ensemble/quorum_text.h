/* SPDX-License-Identifier: Apache-2.0
 *
 * ZooKeeper's text format for the members of an ensemble, as used in /zookeeper/config and in reconfig requests. Each
 * member has one line:
 *
 *     server.ID=HOST:PORT:PORT:ROLE;HOST:PORT
 *
 * The line holds the port for replicas, the port for elections, the role (participant or observer) and, after the
 * semicolon, the address for clients. Our replicas use one port for both purposes, so the election port is written as 0
 * and ignored when read. (ZooKeeper's parser, which its clients also use, refuses a line with two equal ports.) The
 * functions are pure and may be called on any thread.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buffer.h"
#include "common/base/err.h"
#include "common/base/limits.h"

struct quorum_server {
    uint64_t id;
    bool voter;
    char address[ADDRESS_BYTES_MAX + 1]; /* host:port for replicas */
    char clients[ADDRESS_BYTES_MAX + 1]; /* host:port; "": not given */
};

struct quorum_servers {
    size_t count;
    /* The servers in the order of the text. Their ids and addresses are unique. */
    struct quorum_server server[MEMBERS_MAX];
};

const struct quorum_server *quorum_servers_find(const struct quorum_servers *servers, uint64_t id);

/* Appends the line for one server. */
void quorum_text_put(struct buffer *out, const struct quorum_server *server);

/* Parses a list of servers. Each line ends with a newline or a comma. A line `version=...` is skipped. Fails with
 * ERR_INVALID for a malformed line, an invalid id, address or port, a duplicate id or address, or more than MEMBERS_MAX
 * servers. `error` then gets one sentence. */
enum err quorum_text_read(const uint8_t *text, size_t len, struct quorum_servers *out,
                          struct buffer *error);

/* Parses comma-separated ids into `out`, which has room for MEMBERS_MAX ids. Fails like quorum_text_read. */
enum err quorum_text_read_ids(const uint8_t *text, size_t len, uint64_t *out, size_t *out_count,
                              struct buffer *error);
