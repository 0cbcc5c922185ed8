/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the servers that the user has not named: the default ones, those that a mount has learned, and those that an
 * earlier run has learned.
 */
#pragma once

#include "fs/client/client.h"
#include "fs/client/roster_file.h"

struct ctl;

/* The socket of a replica from the packages. */
#define FAILOVER_SOCKET_DIR "/run/quorumfs"
#define FAILOVER_SOCKET     FAILOVER_SOCKET_DIR "/quorumd.sock"

/* True if this host is configured for a replica with that socket. */
bool failover_has_replica(void);

/* Returns the servers for a command that names none, unless host.conf applies. */
const char *failover_default_servers(void);

/* Gives the command the servers and the key of host.conf, if that file applies to it. Call after ctl_path. If the file
 * applies but is unusable, prints an error and returns false. */
bool failover_use_host_conf(struct ctl *ctl);

/* Appends the value of a line of a mount's status. Waits at most a second. Returns false if the line has not come. */
bool failover_ask_mount(const char *mountpoint, const char *name, struct buffer *out);

/* Makes a command that runs as a service say so on stderr if it cannot fail over. The command also keeps its roster: in the
 * host's shared file, or else in `directory`, which may be NULL. Call before ctl_connect. */
void failover_enable_for_service(struct ctl *ctl, const char *directory);

/* Returns the option `members` for a new client. It may point into `storage`. Waits at most a second for a mount. */
struct client_members failover_members(struct ctl *ctl, struct buffer *storage);

/* Call after the loop has ended. */
void failover_done(struct ctl *ctl);
