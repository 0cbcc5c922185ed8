/* SPDX-License-Identifier: Apache-2.0
 *
 * Classifies ZooKeeper's system nodes (/zookeeper and the quotas) for port.c. Paths are C strings.
 */
#ifndef QUORUMFS_CTL_PORT_OWN_H
#define QUORUMFS_CTL_PORT_OWN_H

#include "fs/ctl/port.h"

#define PORT_SYSTEM_PATH "/zookeeper" /* every ensemble has its own */

/* True for /zookeeper and /zookeeper/quota. An ensemble with ZooKeeper clients has them, and they are left
 * unchanged. */
bool port_is_system(const char *path);
bool port_is_quota(const struct buffer *path);
/* True for a quota's usage node, which each ensemble maintains itself. */
bool port_is_count(const struct buffer *path);
bool port_is_limit(const struct buffer *path);
/* True if the import runs in the passes of enum port_part. */
bool port_has_parts(const struct port *port);
/* True if the node and its subtree belong to another pass. */
bool port_is_elsewhere(const struct port *port, const struct buffer *path);
/* True for a quota that counts usage now and gets its limits in a later pass. */
bool port_is_open_quota(const struct port *port, const struct buffer *path);
/* True for a node that is not copied because each ensemble has its own. An import to the same paths does copy
 * quotas. */
bool port_is_own(const struct port *port, const char *from, const char *to);

#endif
