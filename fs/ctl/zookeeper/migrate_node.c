/* SPDX-License-Identifier: Apache-2.0
 *
 * The parts of struct migrate_node that all sources fill in the same way: the names of the children, and the stamp.
 */
#include <string.h>

#include "fs/ctl/zookeeper/migrate.h"

#define NS_PER_MS 1000000

void migrate_add_name(struct migrate_node *node, const void *name, size_t len)
{
    buffer_append_be16(&node->names, (uint16_t)len);
    buffer_append(&node->names, name, len);
}

const char *migrate_next_name(const struct buffer *names, size_t *at, size_t *out_len)
{
    const uint8_t *entry = names->data + *at;

    *out_len = get_be16(entry);
    *at += 2 + *out_len;
    return (const char *)entry + 2;
}

/* Converts milliseconds to nanoseconds. Returns 0 on overflow. */
static int64_t ns_of_ms(int64_t ms)
{
    int64_t ns = 0;

    return __builtin_mul_overflow(ms, NS_PER_MS, &ns) ? 0 : ns;
}

struct migrate_stamp migrate_stamp(int32_t version, int32_t aversion, int64_t ctime_ms,
                                   int64_t mtime_ms)
{
    /* Negative versions become 0. For example, /zookeeper/config has -1, because no client has set it. */
    return (struct migrate_stamp){.version = version > 0 ? (uint32_t)version : 0,
                                  .aversion = aversion > 0 ? (uint32_t)aversion : 0,
                                  .birth_ns = ns_of_ms(ctime_ms),
                                  .mtime_ns = ns_of_ms(mtime_ms)};
}

bool migrate_is_empty(const struct migrate_node *node, bool is_root)
{
    for (size_t at = 0, len = 0; at < node->names.len;) {
        const char *name = migrate_next_name(&node->names, &at, &len);
        if (!is_root || len != strlen(MIGRATE_SYSTEM_NAME) ||
            memcmp(name, MIGRATE_SYSTEM_NAME, len) != 0) {
            return false;
        }
    }
    return node->data_bytes == 0;
}

static void node_done(struct migrate_node *node)
{
    buffer_done(&node->names);
    buffer_done(&node->data);
    buffer_done(&node->acl);
}

void migrate_task_done(struct migrate_task *task)
{
    buffer_done(&task->from);
    buffer_done(&task->to);
    node_done(&task->node);
    node_done(&task->there);
}
