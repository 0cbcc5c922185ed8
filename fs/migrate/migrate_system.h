/* SPDX-License-Identifier: Apache-2.0
 *
 * Classifies ZooKeeper's system nodes (/zookeeper and the quotas) for migrate.c. Paths are C strings.
 */
#pragma once

#include "fs/migrate/migrate.h"

#define MIGRATE_SYSTEM_PATH "/zookeeper" /* every ensemble has its own */

/* True for /zookeeper and /zookeeper/quota. An ensemble with ZooKeeper clients has them, and they are left
 * unchanged. */
bool migrate_is_system(const char *path);
bool migrate_is_quota(const struct buffer *path);
/* True for a quota's usage node, which each ensemble maintains itself. */
bool migrate_is_count(const struct buffer *path);
bool migrate_is_limit(const struct buffer *path);
/* True if the import runs in the passes of enum migrate_pass. */
bool migrate_has_passes(const struct migration *migration);
/* True if the node and its subtree belong to another pass. */
bool migrate_is_in_other_pass(const struct migration *migration, const struct buffer *path);
/* True for a quota that counts usage now and gets its limits in a later pass. */
bool migrate_is_open_quota(const struct migration *migration, const struct buffer *path);
/* True for a node that is not copied because each ensemble has its own. An import to the same paths does copy
 * quotas. */
bool migrate_is_per_ensemble(const struct migration *migration, const char *from, const char *to);
