/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of paths for ZooKeeper's system nodes. See migrate_system.h.
 */
#include "fs/migrate/migrate_system.h"

#include <string.h>

#define COUNTS_NAME "/zookeeper_stats"
#define LIMITS_NAME "/zookeeper_limits"
#define QUOTA_PATH  MIGRATE_SYSTEM_PATH "/quota"

static const char *text(const struct buffer *path)
{
    return (const char *)path->data;
}

bool migrate_is_system(const char *path)
{
    return strcmp(path, MIGRATE_SYSTEM_PATH) == 0 || strcmp(path, QUOTA_PATH) == 0;
}

bool migrate_is_quota(const struct buffer *path)
{
    return strncmp(text(path), QUOTA_PATH "/", sizeof QUOTA_PATH) == 0;
}

static bool is_quota_named(const struct buffer *path, const char *name)
{
    size_t len = strlen(name);

    return migrate_is_quota(path) && path->len > len &&
           strcmp(text(path) + path->len - len, name) == 0;
}

bool migrate_is_count(const struct buffer *path)
{
    return is_quota_named(path, COUNTS_NAME);
}

bool migrate_is_limit(const struct buffer *path)
{
    return is_quota_named(path, LIMITS_NAME);
}

bool migrate_has_passes(const struct migration *migration)
{
    return migration->imports && migration->from[1] == '\0' && migration->to[1] == '\0';
}

bool migrate_is_in_other_pass(const struct migration *migration, const struct buffer *path)
{
    return migration->pass == PASS_TREE
               ? migrate_has_passes(migration) && strcmp(text(path), MIGRATE_SYSTEM_PATH) == 0
               : migration->pass == PASS_QUOTAS && migration->dry && migrate_is_limit(path);
}

bool migrate_is_open_quota(const struct migration *migration, const struct buffer *path)
{
    return migration->pass == PASS_QUOTAS && migrate_is_limit(path);
}

bool migrate_is_per_ensemble(const struct migration *migration, const char *from, const char *to)
{
    if (migration->imports && strcmp(from, to) == 0) {
        return strncmp(from, MIGRATE_SYSTEM_PATH "/", sizeof MIGRATE_SYSTEM_PATH) == 0 &&
               strncmp(from, QUOTA_PATH, sizeof QUOTA_PATH - 1) != 0;
    }
    return strcmp(from, MIGRATE_SYSTEM_PATH) == 0 || strcmp(to, MIGRATE_SYSTEM_PATH) == 0;
}
