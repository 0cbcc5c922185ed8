/* SPDX-License-Identifier: Apache-2.0
 *
 * Walks the source tree and copies each node to the target.
 *
 * Parents are copied before children, with many nodes in flight. Memory is bounded: TASKS_MAX nodes in flight,
 * BUFFERED_BYTES_MAX of their data, and the children's names of the open directories. The deepest directory is finished
 * first.
 *
 * Invariants:
 *   1. A child is created after its parent, and counts in dir->pending until its task ends.
 *   2. A node's sequence number is raised after its last child is created, because each create raises it too.
 *   3. A task is pending at a side, in migration->ready, or in migration->waiting.
 */
#include "fs/migrate/migrate.h"

#include <stdlib.h>
#include <string.h>

#include "common/acl.h"
#include "common/check.h"
#include "common/clock.h"
#include "fs/migrate/migrate_seen.h"
#include "fs/migrate/migrate_system.h"

#define TASKS_MAX          768u
#define BUFFERED_BYTES_MAX (32u * MIB)

/* ---- nodes, tasks, directories ---- */

void migrate_node_done(struct migrate_node *node)
{
    buffer_done(&node->names);
    buffer_done(&node->data);
    buffer_done(&node->acl);
}

static void task_free(struct migrate_task *task)
{
    buffer_done(&task->from);
    buffer_done(&task->to);
    migrate_node_done(&task->node);
    migrate_node_done(&task->there);
    free(task);
}

static void dir_free(struct migrate_dir *dir)
{
    buffer_done(&dir->from);
    buffer_done(&dir->to);
    buffer_done(&dir->names);
    free(dir);
}

static void no_memory(struct migration *migration)
{
    migrate_fail(migration, NULL, NULL, ERR_MEMORY, NULL);
}

int64_t migrate_ns_of_ms(int64_t ms)
{
    int64_t ns = 0;

    return __builtin_mul_overflow(ms, 1000000, &ns) ? 0 : ns;
}

uint32_t migrate_version(int32_t version)
{
    return version > 0 ? (uint32_t)version : 0;
}

void migrate_done(struct migrate_task *task, enum err err)
{
    task->err = err;
    STAILQ_INSERT_TAIL(&task->migration->ready, task, link);
}

static const char *text(const struct buffer *path)
{
    return (const char *)path->data;
}

/* ---- the end of a node ---- */

static void dir_end(struct migration *migration, struct migrate_dir *dir);

static void task_end(struct migration *migration, struct migrate_task *task)
{
    struct migrate_dir *dir = task->dir;
    bool raised = task->step == STEP_RAISE;

    migration->buffered_bytes -= task->node.data.len;
    migration->in_flight--;
    task_free(task);
    if (raised) {
        dir_free(dir);
    } else if (dir != NULL) {
        dir->pending--;
        dir_end(migration, dir);
    }
}

static void raise_numbers(struct migration *migration, struct migrate_dir *dir)
{
    struct migrate_task *task = calloc(1, sizeof *task);

    if (task == NULL) {
        no_memory(migration);
        dir_free(dir);
        return;
    }
    task->migration = migration;
    task->dir = dir;
    task->step = STEP_RAISE;
    migration->in_flight++;
    migration->target->raise(migration->target, task, text(&dir->to), dir->have, dir->creates);
}

/* Finishes a directory after its last child: only its sequence number remains to be raised. */
static void dir_end(struct migration *migration, struct migrate_dir *dir)
{
    bool is_whole = dir->at == dir->names.len && dir->more_names == 0;

    if (dir->pending > 0 || (!is_whole && !migration->failed && !migration->ctl->interrupted)) {
        return;
    }
    SLIST_REMOVE(&migration->dirs, dir, migrate_dir, link);
    if (!migration->dry && !migration->failed && !migration->ctl->interrupted &&
        dir->creates > dir->have) {
        raise_numbers(migration, dir);
    } else {
        dir_free(dir);
    }
}

/* Queues the children of a node that now exists at the target. */
static void descend(struct migration *migration, struct migrate_task *task)
{
    struct migrate_dir *dir = calloc(1, sizeof *dir);

    if (dir == NULL) {
        no_memory(migration);
        task_end(migration, task);
        return;
    }
    *dir = (struct migrate_dir){
        .from = task->from,
        .to = task->to,
        .names = task->node.names,
        .more_names = task->node.more_names,
        .creates = task->node.creates,
        .have = task->there.creates,
    };
    task->from = (struct buffer){0};
    task->to = (struct buffer){0};
    task->node.names = (struct buffer){0};
    SLIST_INSERT_HEAD(&migration->dirs, dir, link);
    task_end(migration, task);
    dir_end(migration, dir);
}

/* Records the node as copied, so that the next import skips it if it is unchanged. */
static void note_copied(struct migration *migration, const struct migrate_task *task)
{
    const char *path = text(&task->from);

    if (migration->seen != NULL &&
        !(migrate_seen_add(migration->seen, migrate_hash_path(path, task->from.len)) &&
          migrate_seen_add(migration->seen, migrate_hash_node(path, &task->node)) &&
          migrate_seen_add(migration->seen, migrate_hash_names(path, &task->node)))) {
        no_memory(migration);
    }
}

static void count(struct migration *migration, struct migrate_task *task)
{
    struct migrate_counts *counts = &migration->counts;

    counts->bytes += task->node.data.len;
    counts->acls += acl_is_open(task->node.acl.data, task->node.acl.len) ? 0 : 1;
    migrate_note_losses(migration, text(&task->from), &task->node);
    note_copied(migration, task);
    if (!task->existed || (task->uncertain && !task->changed)) {
        counts->nodes++;
    } else if (task->changed) {
        counts->changed++;
    } else {
        counts->same++;
    }
    descend(migration, task);
}

/* ---- the steps of a node ---- */

static void refuse(struct migration *migration, struct migrate_task *task)
{
    bool expires = task->err == ERR_UNSUPPORTED && task->node.ttl_ms != 0;

    (void)fprintf(stderr, "quorumctl: %s %s: left out: %s%s (%s)\n", migration->ctl->command->name,
                  text(&task->from), err_text(task->err),
                  expires ? ": a time to live needs -Dzookeeper.extendedTypesEnabled=true" : "",
                  err_name(task->err));
    migrate_note_loss(migration, LOST_NODES, text(&task->from));
    task_end(migration, task);
}

static void step_read(struct migration *migration, struct migrate_task *task)
{
    migration->buffered_bytes += task->node.data_bytes;
    task->step = STEP_READ;
    migration->source->read(migration->source, task, text(&task->from), &task->node);
}

static void fail_source(struct migration *migration, struct migrate_task *task)
{
    migrate_fail(migration, text(&task->from), migration->source->name, task->err,
                 task->err == ERR_ACCESS
                     ? "no permission to read the node or its whole ACL: use --auth"
                     : NULL);
    task_end(migration, task);
}

static void step_target(struct migration *migration, struct migrate_task *task)
{
    task->step = STEP_LOOK_TARGET;
    task->existed = true;
    migration->target->look(migration->target, task, text(&task->to), &task->there);
}

static bool is_copied(const struct migration *migration, const struct migrate_task *task)
{
    return migration->seen != NULL &&
           migrate_seen_has(migration->seen, migrate_hash_node(text(&task->from), &task->node));
}

/* Leaves the target's node as it is and continues with the children. */
static void skip_node(struct migration *migration, struct migrate_task *task)
{
    task->there.creates = task->node.creates;
    descend(migration, task);
}

/* Handles a node that is unchanged since it was copied. Later writes to the target are not overwritten. */
static void after_copied(struct migration *migration, struct migrate_task *task)
{
    task->is_known = true;
    if (migrate_seen_has(migration->seen, migrate_hash_names(text(&task->from), &task->node))) {
        skip_node(migration, task);
    } else {
        step_target(migration, task);
    }
}

static void after_look(struct migration *migration, struct migrate_task *task)
{
    if (task->err == ERR_NO_NODE && (task->dir != NULL || migration->pass != PASS_TREE)) {
        /* The node was removed since its parent was read, or the source has no quotas. */
        task_end(migration, task);
    } else if (task->err != ERR_OK) {
        fail_source(migration, task);
    } else if (migration->pass == PASS_LIMITS && !migrate_is_limit(&task->to)) {
        skip_node(migration, task);
    } else if (task->node.ephemeral || task->node.special) {
        migrate_note_loss(migration, task->node.ephemeral ? LOST_EPHEMERALS : LOST_SPECIAL,
                          text(&task->from));
        migrate_note_gone(migration, text(&task->from), task->from.len);
        task_end(migration, task);
    } else if (is_copied(migration, task)) {
        after_copied(migration, task);
    } else if (migration->buffered_bytes > 0 &&
               migration->buffered_bytes + task->node.data_bytes > BUFFERED_BYTES_MAX) {
        task->step = STEP_WAIT_MEMORY;
        STAILQ_INSERT_TAIL(&migration->waiting, task, link);
    } else {
        step_read(migration, task);
    }
}

static void after_read(struct migration *migration, struct migrate_task *task)
{
    if (migrate_is_open_quota(migration, &task->to)) {
        buffer_clear(&task->node.data);
    }
    /* Replaces the reserved bytes by the real number. */
    migration->buffered_bytes += task->node.data.len;
    migration->buffered_bytes -= task->node.data_bytes;
    if (task->err == ERR_OK && task->node.acl.len == 0) {
        task->node.has_mode = true;
        task->err = acl_append(&task->node.acl, &acl_open);
    }
    if (migration->failed || (task->err == ERR_NO_NODE && task->dir != NULL)) {
        task_end(migration, task);
    } else if (task->err != ERR_OK) {
        fail_source(migration, task);
    } else if (!migration->target->fits(text(&task->to), &task->node)) {
        task->err = ERR_FILE_TOO_BIG;
        refuse(migration, task);
    } else if (migration->dry) {
        count(migration, task);
    } else if (task->to.len == 1 && !migration->target->is_new) { /* The root always exists. */
        step_target(migration, task);
    } else {
        task->step = STEP_MAKE;
        migration->target->make(migration->target, task, text(&task->to), &task->node);
    }
}

static bool is_no_node_for(enum err err)
{
    return err == ERR_FILE_TOO_BIG || err == ERR_INVALID || err == ERR_NAME_TOO_LONG ||
           err == ERR_BAD_NAME || err == ERR_UNSUPPORTED;
}

static bool is_same_stamp(const struct migrate_stamp *a, const struct migrate_stamp *b)
{
    return a->version == b->version && a->aversion == b->aversion && a->birth_ns == b->birth_ns &&
           a->mtime_ns == b->mtime_ns;
}

/* The last step of a node. */
static void step_stamp(struct migration *migration, struct migrate_task *task)
{
    const struct migrate_side *target = migration->target;

    if (target->stamp == NULL ||
        (!task->changed && is_same_stamp(&task->node.stamp, &task->there.stamp))) {
        count(migration, task);
        return;
    }
    task->changed = task->changed || task->existed;
    task->step = STEP_STAMP;
    migration->target->stamp(migration->target, task, text(&task->to), &task->node);
}

/* Keeps the node that the target already has. */
static void keep_target_node(struct migration *migration, struct migrate_task *task)
{
    if (migrate_is_quota(&task->to) && task->node.data.len > 0 && !migrate_is_count(&task->to)) {
        migrate_note_loss(migration, LOST_OWN, text(&task->to));
    }
    skip_node(migration, task);
}

static void after_make(struct migration *migration, struct migrate_task *task)
{
    bool may_be_there =
        migration->merge || task->uncertain || task->dir == NULL || migration->pass == PASS_LIMITS;

    if (migrate_is_open_quota(migration, &task->to) &&
        (task->err == ERR_OK || task->err == ERR_EXISTS)) {
        task_end(migration, task);
        return;
    }
    if (task->err == ERR_OK) {
        if (task->dir != NULL) {
            task->dir->have++;
        }
        step_stamp(migration, task);
    } else if (task->err == ERR_EXISTS && (migrate_is_system(text(&task->to)) ||
                                           (migrate_is_quota(&task->to) && !may_be_there))) {
        keep_target_node(migration, task);
    } else if (task->err == ERR_EXISTS && may_be_there) {
        step_target(migration, task);
    } else if (is_no_node_for(task->err) ||
               (task->err == ERR_LIMIT && migrate_is_count(&task->to))) {
        refuse(migration, task);
    } else if (task->err == ERR_NO_NODE &&
               (migration->seen != NULL || migration->pass == PASS_LIMITS)) {
        /* The node's directory was removed from the target, or the source has created the quota since PASS_QUOTAS. */
        task_end(migration, task);
    } else {
        migrate_fail(migration, text(&task->to), migration->target->name, task->err,
                     task->err == ERR_EXISTS ? "another client has created the node" : NULL);
        task_end(migration, task);
    }
}

static bool is_same(const struct buffer *a, const struct buffer *b)
{
    return a->len == b->len && (a->len == 0 || memcmp(a->data, b->data, a->len) == 0);
}

static bool is_same_data(const struct migrate_node *node, const struct migrate_node *there)
{
    return node->null_data == there->null_data && is_same(&node->data, &there->data);
}

/* Updates data, ACL and stamp in turn, where they differ. */
static void step_change(struct migration *migration, struct migrate_task *task)
{
    struct migrate_side *target = migration->target;

    if (task->step < STEP_SET_DATA && !is_same_data(&task->node, &task->there) &&
        !migrate_is_count(&task->to)) {
        task->step = STEP_SET_DATA;
        task->changed = true;
        target->set_data(target, task, text(&task->to), &task->node);
    } else if (task->step < STEP_SET_ACL && !is_same(&task->node.acl, &task->there.acl)) {
        task->step = STEP_SET_ACL;
        task->changed = true;
        target->set_acl(target, task, text(&task->to), &task->node);
    } else {
        step_stamp(migration, task);
    }
}

/* Handles a node of which only the list of children has changed. */
static void after_known_target(struct migration *migration, struct migrate_task *task)
{
    if (task->err == ERR_NO_NODE) {
        task_end(migration, task); /* The node was removed from the target. */
    } else if (task->err != ERR_OK) {
        migrate_fail(migration, text(&task->to), migration->target->name, task->err, NULL);
        task_end(migration, task);
    } else {
        migrate_find_gone(migration, task);
        if (!migrate_seen_add(migration->seen,
                              migrate_hash_names(text(&task->from), &task->node))) {
            no_memory(migration);
        }
        descend(migration, task);
    }
}

static void after_target(struct migration *migration, struct migrate_task *task)
{
    if (task->is_known) {
        after_known_target(migration, task);
        return;
    }
    if (task->err == ERR_OK && task->step == STEP_LOOK_TARGET && migration->seen != NULL) {
        migrate_find_gone(migration, task);
    }
    if (is_no_node_for(task->err)) {
        refuse(migration, task);
    } else if (task->err != ERR_OK) {
        migrate_fail(migration, text(&task->to), migration->target->name, task->err, NULL);
        task_end(migration, task);
    } else if (task->step == STEP_LOOK_TARGET) {
        task->step = STEP_READ_TARGET;
        migration->target->read(migration->target, task, text(&task->to), &task->there);
    } else if (task->step == STEP_READ_TARGET && migration->pass == PASS_LIMITS &&
               !migration->merge && task->there.data.len > 0) {
        keep_target_node(migration, task);
    } else {
        /* A limits node without data was created by PASS_QUOTAS, so it counts as new. */
        task->existed = migration->pass != PASS_LIMITS || task->there.data.len > 0;
        step_change(migration, task);
    }
}

static void after_stamp(struct migration *migration, struct migrate_task *task)
{
    if (task->err == ERR_UNSUPPORTED) {
        if (migration->target->stamp != NULL) {
            (void)fprintf(stderr,
                          "quorumctl: %s: versions and times are reset because some replicas run "
                          "an older release\n",
                          migration->ctl->command->name);
        }
        migration->target->stamp = NULL;
    } else if (task->err != ERR_OK && task->err != ERR_NO_NODE) {
        migrate_fail(migration, text(&task->to), migration->target->name, task->err, NULL);
        task_end(migration, task);
        return;
    }
    count(migration, task);
}

/* After a failure, names of future sequential nodes may repeat. The summary reports this. */
static void after_raise(struct migration *migration, struct migrate_task *task)
{
    if (task->err != ERR_OK) {
        migrate_note_loss(migration, LOST_NUMBERS, text(&task->dir->to));
        (void)fprintf(stderr, "quorumctl: %s %s: cannot raise its sequence number: %s (%s)\n",
                      migration->ctl->command->name, text(&task->dir->to), err_text(task->err),
                      err_name(task->err));
    }
    task_end(migration, task);
}

static void after_names(struct migration *migration, struct migrate_task *task)
{
    struct migrate_dir *dir = task->dir;

    if (task->err == ERR_OK) {
        buffer_done(&dir->names);
        dir->names = task->node.names;
        dir->more_names = task->node.more_names;
        dir->at = 0;
        task->node.names = (struct buffer){0};
    } else if (task->err != ERR_NO_NODE) {
        migrate_fail(migration, text(&dir->from), migration->source->name, task->err, NULL);
    }
    task_end(migration, task);
}

static void advance(struct migration *migration, struct migrate_task *task)
{
    if (migration->failed && task->step != STEP_READ && task->step != STEP_RAISE) {
        task_end(migration, task);
        return;
    }
    switch (task->step) {
    case STEP_LOOK:
        after_look(migration, task);
        return;
    case STEP_NAMES:
        after_names(migration, task);
        return;
    case STEP_READ:
        after_read(migration, task);
        return;
    case STEP_MAKE:
        after_make(migration, task);
        return;
    case STEP_LOOK_TARGET:
    case STEP_READ_TARGET:
    case STEP_SET_DATA:
    case STEP_SET_ACL:
        after_target(migration, task);
        return;
    case STEP_STAMP:
        after_stamp(migration, task);
        return;
    case STEP_RAISE:
        after_raise(migration, task);
        return;
    case STEP_WAIT_MEMORY:
        break;
    }
    check_failed(__FILE__, __LINE__, "a step that is asked", (int64_t)task->step, 0);
}

/* ---- starting tasks ---- */

static enum err child_path(const struct buffer *dir, const uint8_t *name, size_t len,
                           struct buffer *out)
{
    const char *slash = dir->len > 1 ? "/" : "";

    return buffer_printf(out, "%s%s%.*s", text(dir), slash, (int)len, (const char *)name);
}

static void begin(struct migration *migration, struct migrate_task *task)
{
    task->migration = migration;
    migration->in_flight++;
    migration->source->look(migration->source, task, text(&task->from), &task->node);
}

static bool takes_path(const struct migrate_side *side, const struct buffer *path)
{
    return side->path_bytes_max == 0 || path->len <= side->path_bytes_max;
}

/* Starts the next child of a directory. */
static void begin_child(struct migration *migration, struct migrate_dir *dir)
{
    struct migrate_task *task = calloc(1, sizeof *task);
    size_t len = get_be16(dir->names.data + dir->at);
    const uint8_t *name = dir->names.data + dir->at + 2;

    dir->at += 2 + len;
    if (task == NULL || child_path(&dir->from, name, len, &task->from) != ERR_OK ||
        child_path(&dir->to, name, len, &task->to) != ERR_OK) {
        no_memory(migration);
        if (task != NULL) {
            task_free(task);
        }
        return;
    }
    bool is_lost = migrate_is_per_ensemble(migration, text(&task->from), text(&task->to));
    if (is_lost || migrate_is_in_other_pass(migration, &task->to)) {
        if (is_lost && migration->pass != PASS_LIMITS) { /* PASS_QUOTAS has reported the loss. */
            migrate_note_loss(migration, LOST_OWN, text(&task->from));
        }
        task_free(task);
        dir_end(migration, dir);
        return;
    }
    task->dir = dir;
    dir->pending++;
    if (takes_path(migration->source, &task->from) && takes_path(migration->target, &task->to)) {
        begin(migration, task);
    } else {
        task->migration = migration;
        migration->in_flight++;
        task->err = ERR_NAME_TOO_LONG;
        refuse(migration, task);
    }
}

/* Fetches the next page of names, once all children of the current page have started. */
static void begin_names(struct migration *migration, struct migrate_dir *dir)
{
    struct migrate_task *task = calloc(1, sizeof *task);

    if (task == NULL) {
        no_memory(migration);
        return;
    }
    task->migration = migration;
    task->dir = dir;
    task->step = STEP_NAMES;
    task->node.more_names = dir->more_names;
    dir->more_names = 0;
    dir->pending++;
    migration->in_flight++;
    migration->source->look_further(migration->source, task, text(&dir->from), &task->node);
}

static struct migrate_dir *next_dir(const struct migration *migration)
{
    struct migrate_dir *dir = NULL;

    SLIST_FOREACH(dir, &migration->dirs, link)
    {
        if (dir->at < dir->names.len || dir->more_names != 0) {
            return dir;
        }
    }
    return NULL;
}

static void begin_more(struct migration *migration)
{
    struct migrate_task *task = STAILQ_FIRST(&migration->waiting);

    while (task != NULL &&
           (migration->buffered_bytes == 0 ||
            migration->buffered_bytes + task->node.data_bytes <= BUFFERED_BYTES_MAX)) {
        STAILQ_REMOVE_HEAD(&migration->waiting, link);
        step_read(migration, task);
        task = STAILQ_FIRST(&migration->waiting);
    }
    while (migration->in_flight < TASKS_MAX && STAILQ_EMPTY(&migration->waiting) &&
           !migration->ctl->interrupted && !migration->failed) {
        struct migrate_dir *dir = next_dir(migration);
        if (dir == NULL) {
            return;
        }
        if (dir->at < dir->names.len) {
            begin_child(migration, dir);
        } else {
            begin_names(migration, dir);
        }
    }
}

/* Runs until no task is in flight. */
static void run(struct migration *migration)
{
    while (migration->in_flight > 0) {
        struct migrate_task *task = STAILQ_FIRST(&migration->ready);
        while (task != NULL) {
            STAILQ_REMOVE_HEAD(&migration->ready, link);
            advance(migration, task);
            task = STAILQ_FIRST(&migration->ready);
        }
        begin_more(migration);
        migrate_progress(migration);
        if (migration->in_flight > 0 && STAILQ_EMPTY(&migration->ready)) {
            (void)uv_run(&migration->ctl->loop, UV_RUN_ONCE);
        }
    }
}

/* ---- before the first node ---- */

/* Waits for the only pending task. */
static enum err wait_for(struct migration *migration, const struct migrate_task *task)
{
    while (STAILQ_EMPTY(&migration->ready)) {
        (void)uv_run(&migration->ctl->loop, UV_RUN_ONCE);
    }
    STAILQ_REMOVE_HEAD(&migration->ready, link);
    return task->err;
}

static bool has_names(const struct buffer *names, bool is_root)
{
    static const char system[] = MIGRATE_SYSTEM_PATH;
    size_t system_len = sizeof system - 2;

    for (size_t at = 0; at < names->len;) {
        size_t len = get_be16(names->data + at);
        if (!is_root || len != system_len || memcmp(names->data + at + 2, system + 1, len) != 0) {
            return true;
        }
        at += 2 + len;
    }
    return false;
}

/* Without --merge the target must be missing or empty. */
static void check_target(struct migration *migration)
{
    struct migrate_task task = {.migration = migration};

    migration->target->look(migration->target, &task, migration->to, &task.there);
    enum err err = wait_for(migration, &task);
    bool is_full =
        err == ERR_OK && !migration->merge &&
        (has_names(&task.there.names, migration->to[1] == '\0') || task.there.data_bytes > 0);
    if (err != ERR_OK && err != ERR_NO_NODE) {
        migrate_fail(migration, migration->to, migration->target->name, err, NULL);
    } else if (is_full) {
        migrate_fail(migration, migration->to, migration->target->name, ERR_NOT_EMPTY,
                     "the target is not empty: use --merge");
    }
    migrate_node_done(&task.there);
}

/* Creates the ancestors of the target. */
static void make_parents(struct migration *migration)
{
    struct migrate_task task = {.migration = migration, .step = STEP_MAKE, .node.creates = 1};
    struct buffer path = {0};

    for (const char *slash = strchr(migration->to + 1, '/'); slash != NULL && !migration->failed;
         slash = strchr(slash + 1, '/')) {
        buffer_clear(&path);
        enum err err = buffer_printf(&path, "%.*s", (int)(slash - migration->to), migration->to);
        if (err == ERR_OK) {
            err = acl_append(&task.node.acl, &acl_open);
        }
        if (err == ERR_OK) {
            migration->target->make(migration->target, &task, text(&path), &task.node);
            err = wait_for(migration, &task);
        }
        if (err != ERR_OK && err != ERR_EXISTS) {
            migrate_fail(migration, text(&path), migration->target->name, err, NULL);
        }
        buffer_clear(&task.node.acl);
    }
    buffer_done(&path);
    migrate_node_done(&task.node);
}

static void begin_top(struct migration *migration, const char *from, const char *to)
{
    struct migrate_task *task = NULL;

    if (migration->imports && strcmp(from, to) == 0 &&
        migrate_is_per_ensemble(migration, from, to)) {
        migrate_note_loss(migration, LOST_OWN, from);
        return;
    }
    task = calloc(1, sizeof *task);
    if (task == NULL || buffer_printf(&task->from, "%s", from) != ERR_OK ||
        buffer_printf(&task->to, "%s", to) != ERR_OK) {
        no_memory(migration);
        if (task != NULL) {
            task_free(task);
        }
        return;
    }
    begin(migration, task);
}

static void run_pass(struct migration *migration, enum migrate_pass pass, const char *from,
                     const char *to)
{
    migration->pass = pass;
    if (!migration->failed && !migration->ctl->interrupted) {
        begin_top(migration, from, to);
    }
    run(migration);
    while (!SLIST_EMPTY(&migration->dirs)) { /* left over by a failure or a signal */
        struct migrate_dir *dir = SLIST_FIRST(&migration->dirs);
        SLIST_REMOVE_HEAD(&migration->dirs, link);
        dir_free(dir);
    }
}

enum ctl_exit migrate_run(struct migration *migration)
{
    check_target(migration);
    if (!migration->failed && !migration->dry) {
        make_parents(migration);
    }
    if (migrate_has_passes(migration)) {
        run_pass(migration, PASS_QUOTAS, MIGRATE_SYSTEM_PATH, MIGRATE_SYSTEM_PATH);
    }
    run_pass(migration, PASS_TREE, migration->from, migration->to);
    if (migrate_has_passes(migration) && !migration->without_limits) {
        run_pass(migration, PASS_LIMITS, MIGRATE_SYSTEM_PATH, MIGRATE_SYSTEM_PATH);
    }
    return migration->failed || migration->ctl->interrupted || migration->lost[LOST_NODES].count > 0
               ? CTL_FAILED
               : CTL_OK;
}
