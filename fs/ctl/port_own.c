/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of paths for ZooKeeper's system nodes. See port_own.h.
 */
#include "fs/ctl/port_own.h"

#include <string.h>

#define COUNTS_NAME "/zookeeper_stats"
#define LIMITS_NAME "/zookeeper_limits"
#define QUOTA_PATH  PORT_SYSTEM_PATH "/quota"

static const char *text(const struct buffer *path)
{
    return (const char *)path->data;
}

bool port_is_system(const char *path)
{
    return strcmp(path, PORT_SYSTEM_PATH) == 0 || strcmp(path, QUOTA_PATH) == 0;
}

bool port_is_quota(const struct buffer *path)
{
    return strncmp(text(path), QUOTA_PATH "/", sizeof QUOTA_PATH) == 0;
}

static bool is_quota_named(const struct buffer *path, const char *name)
{
    size_t len = strlen(name);

    return port_is_quota(path) && path->len > len &&
           strcmp(text(path) + path->len - len, name) == 0;
}

bool port_is_count(const struct buffer *path)
{
    return is_quota_named(path, COUNTS_NAME);
}

bool port_is_limit(const struct buffer *path)
{
    return is_quota_named(path, LIMITS_NAME);
}

bool port_has_parts(const struct port *port)
{
    return port->imports && port->from[1] == '\0' && port->to[1] == '\0';
}

bool port_is_elsewhere(const struct port *port, const struct buffer *path)
{
    return port->part == PART_TREE
               ? port_has_parts(port) && strcmp(text(path), PORT_SYSTEM_PATH) == 0
               : port->part == PART_QUOTAS && port->dry && port_is_limit(path);
}

bool port_is_open_quota(const struct port *port, const struct buffer *path)
{
    return port->part == PART_QUOTAS && port_is_limit(path);
}

bool port_is_own(const struct port *port, const char *from, const char *to)
{
    if (port->imports && strcmp(from, to) == 0) {
        return strncmp(from, PORT_SYSTEM_PATH "/", sizeof PORT_SYSTEM_PATH) == 0 &&
               strncmp(from, QUOTA_PATH, sizeof QUOTA_PATH - 1) != 0;
    }
    return strcmp(from, PORT_SYSTEM_PATH) == 0 || strcmp(to, PORT_SYSTEM_PATH) == 0;
}
