/* SPDX-License-Identifier: Apache-2.0
 *
 * The nodes that belong to an ensemble itself, and are not copied.
 */
#include <string.h>

#include "fs/ctl/migrate/migrate.h"

/* True for the nodes in which ClickHouse Keeper describes itself. ClickHouse reads them when it connects, and then sends
 * requests that only Keeper knows. */
static bool describes_keeper(const char *path)
{
    return strcmp(path, "/keeper/api_version") == 0 || strcmp(path, "/keeper/feature_flags") == 0 ||
           strcmp(path, "/keeper/availability_zone") == 0;
}

/* True for /zookeeper and its descendants, and for Keeper's nodes. These nodes are not copied, because each ensemble
 * maintains its own. Quotas are an exception: an import copies them if its source and target paths are the same. */
bool migrate_is_per_ensemble(const struct migration *migration, const char *from, const char *to)
{
    if (describes_keeper(from) || describes_keeper(to)) {
        return true;
    }
    if (migration->imports && strcmp(from, to) == 0) {
        return strncmp(from, MIGRATE_SYSTEM_PATH "/", sizeof MIGRATE_SYSTEM_PATH) == 0 &&
               strncmp(from, MIGRATE_QUOTA_PATH, sizeof MIGRATE_QUOTA_PATH - 1) != 0;
    }
    return strcmp(from, MIGRATE_SYSTEM_PATH) == 0 || strcmp(to, MIGRATE_SYSTEM_PATH) == 0;
}

bool migrate_skips_top(const struct migration *migration, const char *from, const char *to)
{
    return migration->imports && strcmp(from, to) == 0 &&
           migrate_is_per_ensemble(migration, from, to);
}
