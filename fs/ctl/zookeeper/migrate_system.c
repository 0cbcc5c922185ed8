/* SPDX-License-Identifier: Apache-2.0
 *
 * The nodes that belong to an ensemble itself. They are not copied, except for quotas, which get passes of their own.
 *
 * Only an import of the whole tree copies the quotas, and it keeps existing ones unless --merge is given. ClickHouse
 * Keeper's api_version, feature_flags and availability_zone in /keeper are system nodes too.
 */
#include <string.h>

#include "fs/ctl/zookeeper/migrate.h"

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

bool migrate_is_system(const char *path)
{
    return strcmp(path, MIGRATE_SYSTEM_PATH) == 0 || strcmp(path, MIGRATE_QUOTA_PATH) == 0;
}

bool migrate_is_quota(const char *path)
{
    return strncmp(path, MIGRATE_QUOTA_PATH "/", sizeof MIGRATE_QUOTA_PATH) == 0;
}

bool migrate_is_quota_named(const char *path, const char *name)
{
    return migrate_is_quota(path) && strcmp(strrchr(path, '/'), name) == 0;
}

bool migrate_has_passes(const struct migration *migration)
{
    return migration->imports && migrate_is_whole_tree(migration);
}

bool migrate_is_open_quota(const struct migrate_task *task)
{
    return task->migration->pass == PASS_QUOTAS &&
           migrate_is_quota_named((const char *)task->to.data, MIGRATE_LIMITS_NAME);
}

bool migrate_is_in_other_pass(const struct migrate_task *task)
{
    if (task->migration->pass == PASS_TREE) {
        return migrate_has_passes(task->migration) &&
               strcmp((const char *)task->to.data, MIGRATE_SYSTEM_PATH) == 0;
    }
    return task->migration->dry && migrate_is_open_quota(task);
}
