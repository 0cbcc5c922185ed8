/* SPDX-License-Identifier: Apache-2.0
 *
 * The listening sockets of a replica, of all kinds, in one table. Event loop thread only.
 */
#pragma once

#include <uv.h>

#include "server/host/config.h"

struct listener;

enum port_kind {
    PORT_CLIENTS, /* mounts, quorumctl and ZooKeeper clients */
    PORT_PEERS,   /* the other replicas */
    PORT_HTTP,    /* browsers and monitoring */
};

#define PORTS_MAX (LISTEN_MAX + 3u)

struct ports {
    size_t count;
    struct port {
        enum port_kind kind;
        struct listener *listener;
    } port[PORTS_MAX];
};

/* Checks that no two of the replica's addresses overlap. For example, 127.0.0.1 and 0.0.0.0 overlap if they have the
 * same port. On an overlap, fails with ERR_BUSY and a sentence in `error`. The check works even while a replica is
 * listening on these ports. Blocks while names are resolved. */
enum err ports_check_overlap(const struct config *config, struct buffer *error);
/* Binds all configured addresses, and records the TCP ports in the lock file. Accepts no connection yet. On failure,
 * `error` gets one sentence, and the sockets already opened stay open. */
enum err ports_open(struct ports *ports, uv_loop_t *loop, const struct config *config, int lock_fd,
                    struct buffer *error);
/* Starts accepting connections of this kind. Calls `ready` with the descriptor of each new connection
 * (listener_start). */
enum err ports_start(struct ports *ports, enum port_kind kind, void (*ready)(void *arg, int fd),
                     void *arg);
/* Refuses new connections of this kind from now on. */
void ports_close_kind(struct ports *ports, enum port_kind kind);
void ports_close(struct ports *ports);
