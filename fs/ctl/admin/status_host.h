/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds out how the mounts of this host are, and what waits in them. It asks no replica.
 */
#pragma once

#include "common/base/array.h"
#include "fs/ctl/core/ctl.h"

/* The states of a mount that does not tell its own. */
#define HOST_MOUNT_STOPPED "not running"
#define HOST_MOUNT_FROZEN  "not answering"

struct host_mount {
    char *path;           /* owned */
    char state[32];       /* as in .quorumfs/status */
    int64_t lost_write_s; /* the date of its last lost write, or 0 */
};

/* A row of fs/mount/control/waits.c. */
struct host_wait {
    uint64_t count;
    uint64_t seconds;
    uint32_t pid;
    uint32_t uid;
    char *call; /* owned; the other texts lie in the same block, and are escaped */
    const char *program;
    const char *path;
};

NAMED_ARRAY(host_mounts, struct host_mount);
NAMED_ARRAY(host_waits, struct host_wait);

struct host_status {
    struct host_mounts mounts;
    struct host_waits waits; /* paused jobs first, then by the length of the wait */
    uint64_t more;           /* calls that the mounts have left out */
};

/* Looks at the running and the configured mounts, for at most `timeout_ms` in all. --mount and --server limit that to their
 * mounts. Call before connecting, and host_status_done afterwards. */
void host_status_read(const struct ctl *ctl, uint32_t timeout_ms, struct host_status *out);
void host_status_done(struct host_status *host);

/* False if the mount cannot pass on changes now. */
bool host_mount_works(const struct host_mount *mount);

/* True if something waits that would not wait on a healthy host. */
bool host_status_is_stuck(const struct host_status *host);

/* Prints the mounts that do not work, and a table of the waits. Returns false if there is nothing to print. An empty line
 * comes first if `is_continued`. */
bool host_status_print(const struct host_status *host, bool is_continued);

/* Adds the keys `mounts`, `waiting` and `waiting_more`. Returns `object`. */
json_t *host_status_add_json(const struct host_status *host, json_t *object);
