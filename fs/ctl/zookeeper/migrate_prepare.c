/* SPDX-License-Identifier: Apache-2.0
 *
 * What an import or export does before its first node: the checks, and the directories above the target.
 *
 * An import is refused if its target is not empty and --merge is missing, or if it cannot read the top node of its source.
 * It then changes nothing, not even the zxid.
 *
 * On a closed ensemble, --merge first looks up each node of the target at the source. It is refused if the source has
 * deleted a node that an earlier import copied. Nodes of mounts and quorumctl do not count, and stay, unless they have a
 * ZooKeeper ACL.
 */
#include <string.h>

#include "common/node/acl.h"
#include "fs/ctl/zookeeper/migrate.h"

static void check_target(struct migrate_task *task)
{
    struct migration *migration = task->migration;
    const char *to = migration->to;
    const char *side = migration->target->name;
    enum err err = migrate_ask_now(task, migration->target, OP_LOOK, strlen(to));

    migration->was_empty = err != ERR_OK || migrate_is_empty(&task->there, to[1] == '\0');
    if (err != ERR_OK && err != ERR_NO_NODE) {
        migrate_fail(migration, to, side, err, NULL);
    } else if (!migration->was_empty && !migration->merge) {
        migrate_fail(migration, to, side, ERR_NOT_EMPTY,
                     "the target is not empty: use --merge to copy into it anyway");
    }
}

static void check_source(struct migrate_task *task)
{
    struct migration *migration = task->migration;
    size_t len = strlen(migration->from);
    enum err err = migrate_ask_now(task, migration->source, OP_LOOK, len);

    if (err == ERR_OK && task->node.owner == 0 && !task->node.special) {
        err = migrate_ask_now(task, migration->source, OP_READ, len);
    }
    if (err != ERR_OK) {
        migrate_fail(migration, migration->from, migration->source->name, err,
                     migrate_source_hint(err));
    }
}

bool migrate_check(struct migration *migration)
{
    struct migrate_task task = {.migration = migration};

    check_target(&task);
    if (!migrate_is_stopped(migration) &&
        !migrate_skips_top(migration, migration->from, migration->to)) {
        check_source(&task);
    }
    migrate_task_done(&task);
    if (!migrate_is_stopped(migration)) {
        migrate_sessions_check(migration);
    }
    if (migration->is_closed && !migration->was_empty) {
        migrate_find_stale(migration);
    }
    return !migrate_is_stopped(migration);
}

void migrate_make_ancestors(struct migration *migration)
{
    struct migrate_task task = {.migration = migration, .node.creates = 1};
    const char *to = migration->to;

    (void)acl_append(&task.node.acl, &acl_open);
    for (const char *slash = strchr(to + 1, '/');
         slash != NULL && !migration->failed && !migration->dry; slash = strchr(slash + 1, '/')) {
        enum err err = migrate_ask_now(&task, migration->target, OP_MAKE, (size_t)(slash - to));
        if (err != ERR_OK && err != ERR_EXISTS) {
            migrate_fail(migration, task.path, migration->target->name, err, NULL);
        }
    }
    migrate_task_done(&task);
}
