/* SPDX-License-Identifier: Apache-2.0
 *
 * A place is a location in ZooKeeper: zk://HOST:PORT[,HOST:PORT...]/PATH. The struct also holds the last reports of
 * those servers. One thread.
 */
#pragma once

#include "fs/ctl/ctl.h"

#define MIGRATE_HOSTS_MAX 32u /* servers that are watched for restarts */

struct migrate_place {
    struct buffer hosts; /* `hosts` and `path` are C strings; the owner frees them */
    struct buffer path;
    uint64_t zxid;                        /* the newest zxid of any server */
    uint64_t clients;                     /* the total of all servers */
    uint64_t received[MIGRATE_HOSTS_MAX]; /* each server's last count of packets; 0: no answer */
    bool was_asked;                       /* the servers have been queried before */
    /* When a server was last seen to appear, disappear or restart; 0: never. `reported_ms`: the last value reported to
     * the user. */
    uint64_t restarted_ms;
    uint64_t reported_ms;
};

/* False: reported on stderr, CTL_USAGE. */
bool migrate_place_parse(const struct ctl *ctl, const char *argument, struct migrate_place *out);
/* Updates `zxid` and `clients` with the four-letter word srvr. ERR_UNSUPPORTED: the servers do not report them;
 * ERR_CLOSED: no server answers. */
enum err migrate_place_ask(struct migrate_place *place, uint32_t timeout_ms);
