/* SPDX-License-Identifier: Apache-2.0
 *
 * A place is a location in ZooKeeper: zk://HOST:PORT[,HOST:PORT...]/PATH. The struct also holds what those servers
 * reported at the last query. It is not thread-safe.
 */
#pragma once

#include "fs/ctl/core/ctl.h"

#define MIGRATE_HOSTS_MAX 32u /* maximum number of servers that are monitored for restarts */

struct migrate_place {
    struct buffer hosts; /* the servers; this and `path` are C strings, freed by the caller */
    struct buffer path;
    uint64_t zxid;    /* the newest zxid of any server */
    uint64_t clients; /* number of clients, summed over all servers */
    /* for each server, 1 + its packet counter at the last query; 0 if it did not answer */
    uint64_t received[MIGRATE_HOSTS_MAX];
    bool had_zookeeper; /* a server that is not quorumfs has answered at some time */
    bool had_quorumfs;  /* so has a replica of quorumfs */
    bool was_asked;     /* the servers have been queried before */
    /* restarted_ms is the last time at which a server appeared, disappeared or restarted, or 0 if that never happened.
     * After the user has been notified, reported_ms is set to restarted_ms. So each restart is reported only once. */
    uint64_t restarted_ms;
    uint64_t reported_ms;
};

/* Parses a zk:// location. On failure, prints an error and returns false; the caller then exits with CTL_USAGE. */
bool migrate_place_parse(const struct ctl *ctl, const char *argument, struct migrate_place *out);
/* Updates `zxid` and `clients` by sending ZooKeeper's "srvr" command to the servers. Fails with ERR_UNSUPPORTED if the
 * servers do not report these values, and with ERR_CLOSED if no server answers. */
enum err migrate_place_ask(struct migrate_place *place, uint32_t timeout_ms);
