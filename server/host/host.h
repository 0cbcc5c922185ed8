/* SPDX-License-Identifier: Apache-2.0
 *
 * What the process and its machine are, for people who ask a replica (the four-letter words).
 * Thread of the loop; it asks the kernel and looks into two folders, which takes less than a
 * millisecond with some hundred files.
 */
#ifndef QUORUMFS_SERVER_HOST_HOST_H
#define QUORUMFS_SERVER_HOST_HOST_H

#include "server/host/config.h"
#include "server/replica.h"

/* Once, before the loop runs: asks the name service, which may take seconds, for the user's name. */
void host_find_user(void);

/* What cannot be found out stays as it is. */
void host_describe(const struct config *config, struct replica_host *out);

#endif
